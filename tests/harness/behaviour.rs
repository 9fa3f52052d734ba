//! Scripts that decide how the test receiver responds on a path. A script chooses a response based on the number of
//! earlier requests. Common scripts have named constructors.

use std::sync::Arc;
use std::time::Duration;

/// How many requests arrived before the current request.
#[derive(Clone, Copy, Debug)]
pub struct Seen {
    /// The number of earlier requests to the path.
    pub of_path: usize,
    /// The number of earlier requests with this event's `webhook-id`.
    pub of_event: usize,
}

/// One response.
#[derive(Clone, Debug)]
pub enum Answer {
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
    Late {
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

impl Answer {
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
pub struct Behaviour(Arc<dyn Fn(&Seen) -> Answer + Send + Sync>);

impl Behaviour {
    /// Creates a script from a function that chooses each response.
    pub fn of(script: impl Fn(&Seen) -> Answer + Send + Sync + 'static) -> Self {
        Self(Arc::new(script))
    }

    /// Always responds with this status.
    pub fn always(status: u16) -> Self {
        Self::of(move |_| Answer::status(status))
    }

    /// Responds with `status` to the first `times` requests of each event, and then with 200.
    pub fn first(times: usize, status: u16) -> Self {
        Self::of(move |seen| Answer::status(if seen.of_event < times { status } else { 200 }))
    }

    /// Responds with `status` and a `Retry-After` to the first `times` requests of each event, and then with 200.
    pub fn asks_to_wait(times: usize, status: u16, retry_after: &str) -> Self {
        let retry_after = retry_after.to_owned();
        Self::of(move |seen| {
            if seen.of_event >= times {
                return Answer::status(200);
            }
            Answer::Status {
                status,
                headers: vec![("retry-after", retry_after.clone())],
                body: String::from("later, please"),
            }
        })
    }

    /// Breaks the connection for the first `times` requests of each event, and then responds with 200.
    pub fn hangs_up(times: usize) -> Self {
        Self::of(move |seen| {
            if seen.of_event < times {
                Answer::HangUp
            } else {
                Answer::status(200)
            }
        })
    }

    /// Responds with a status and an endless body.
    pub fn endless(status: u16, pause: Duration) -> Self {
        Self::of(move |_| Answer::Endless { status, pause })
    }

    /// Responds with 200 after a delay.
    pub fn slow(after: Duration) -> Self {
        Self::of(move |_| Answer::Late { status: 200, after })
    }

    /// Does not respond until the receiver releases the request.
    pub fn hold() -> Self {
        Self::of(|_| Answer::Hold(200))
    }

    pub(crate) fn answer(&self, seen: &Seen) -> Answer {
        (self.0)(seen)
    }
}

impl Default for Behaviour {
    /// Responds with 200.
    fn default() -> Self {
        Self::always(200)
    }
}
