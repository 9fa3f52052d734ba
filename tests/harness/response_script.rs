//! Scripts that decide how the test receiver responds on a path. A script chooses a response based on the number of
//! earlier requests. Common scripts have named constructors.

use std::sync::Arc;
use std::time::Duration;

/// How many requests arrived before the current request.
#[derive(Clone, Copy, Debug)]
pub struct RequestCounts {
    /// The number of earlier requests to the path.
    pub for_path: usize,
    /// The number of earlier requests with this event's `webhook-id`.
    pub for_event: usize,
}

/// One response.
#[derive(Clone, Debug)]
pub enum ScriptedResponse {
    /// A status, with headers and a body.
    Status {
        /// The status.
        status: u16,
        /// Extra headers.
        headers: Vec<(&'static str, String)>,
        /// The body.
        body: String,
    },
    /// Responds with a status and an empty body, after a delay.
    Delayed {
        /// The status.
        status: u16,
        /// How long the request is held.
        after: Duration,
    },
    /// Holds the request until the receiver releases it, and then responds with this status.
    Hold(u16),
    /// A status and an endless body.
    Endless {
        /// The status.
        status: u16,
        /// The pause between two chunks of 4 KiB.
        pause: Duration,
    },
    /// Breaks the connection without a response.
    HangUp,
}

impl ScriptedResponse {
    /// Creates a response with this status, a short body and no extra headers.
    pub fn status(status: u16) -> Self {
        Self::Status {
            status,
            headers: Vec::new(),
            body: format!("answered {status}"),
        }
    }
}

/// A script that chooses the response to each request on one path of the test receiver.
#[derive(Clone)]
pub struct ResponseScript(Arc<dyn Fn(&RequestCounts) -> ScriptedResponse + Send + Sync>);

impl ResponseScript {
    /// Creates a script from a function that chooses each response.
    pub fn from_fn(script: impl Fn(&RequestCounts) -> ScriptedResponse + Send + Sync + 'static) -> Self {
        Self(Arc::new(script))
    }

    /// Always responds with this status.
    pub fn always(status: u16) -> Self {
        Self::from_fn(move |_| ScriptedResponse::status(status))
    }

    /// Responds with `status` to the first `times` requests of each event, and then with 200.
    pub fn fail_first(times: usize, status: u16) -> Self {
        Self::from_fn(move |seen| ScriptedResponse::status(if seen.for_event < times { status } else { 200 }))
    }

    /// Responds with `status` and a `Retry-After` to the first `times` requests of each event, and then with 200.
    pub fn fail_with_retry_after(times: usize, status: u16, retry_after: &str) -> Self {
        let retry_after = retry_after.to_owned();
        Self::from_fn(move |seen| {
            if seen.for_event >= times {
                return ScriptedResponse::status(200);
            }
            ScriptedResponse::Status {
                status,
                headers: vec![("retry-after", retry_after.clone())],
                body: String::from("later, please"),
            }
        })
    }

    /// Breaks the connection for the first `times` requests of each event, and then responds with 200.
    pub fn hang_up_first(times: usize) -> Self {
        Self::from_fn(move |seen| {
            if seen.for_event < times {
                ScriptedResponse::HangUp
            } else {
                ScriptedResponse::status(200)
            }
        })
    }

    /// Responds with a status and an endless body.
    pub fn endless_body(status: u16, pause: Duration) -> Self {
        Self::from_fn(move |_| ScriptedResponse::Endless { status, pause })
    }

    /// Responds with 200 after a delay.
    pub fn respond_after(after: Duration) -> Self {
        Self::from_fn(move |_| ScriptedResponse::Delayed { status: 200, after })
    }

    /// Does not respond until the receiver releases the request.
    pub fn hold_until_released() -> Self {
        Self::from_fn(|_| ScriptedResponse::Hold(200))
    }

    pub(crate) fn choose_response(&self, seen: &RequestCounts) -> ScriptedResponse {
        (self.0)(seen)
    }
}

impl Default for ResponseScript {
    /// Responds with 200.
    fn default() -> Self {
        Self::always(200)
    }
}
