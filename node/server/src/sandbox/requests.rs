//! The state of the sandbox's receiver: the requests that it got, and the response that it sends. The module `receiver`
//! does the I/O.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The maximum number of requests that are kept.
const REQUESTS_MAX: usize = 200;
/// The maximum number of bytes of a body that are shown.
const BODY_SHOWN_BYTES: usize = 16 * 1024;

/// How the receiver responds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ResponseMode {
    /// Responds with 200, so the event is delivered.
    #[default]
    #[serde(rename = "200")]
    Ok,
    /// Responds with 500, a transient failure that Pushrail retries.
    #[serde(rename = "500")]
    Failing,
    /// Responds with 401, a permanent failure that makes the delivery a dead letter.
    #[serde(rename = "401")]
    Refusing,
    /// Responds with 200 after a delay.
    #[serde(rename = "slow")]
    Slow,
}

impl ResponseMode {
    pub(super) fn status(self) -> u16 {
        match self {
            Self::Ok | Self::Slow => 200,
            Self::Failing => 500,
            Self::Refusing => 401,
        }
    }
}

/// A request as the page shows it.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ReceivedRequest {
    /// The request's sequence number, starting at 1.
    number: u64,
    /// When the request arrived, in RFC 3339 format.
    at: String,
    /// The event's ID, from the `webhook-id` header.
    event: String,
    /// All headers.
    headers: Vec<(String, String)>,
    /// The beginning of the body. Bytes that are not valid UTF-8 are replaced.
    body: String,
    /// Whether `body` is complete.
    whole: bool,
    /// The size of the whole body in bytes.
    bytes: usize,
    /// The response status, or `None` while the response is delayed.
    answered: Option<u16>,
    /// The value of `RequestLog::revision` when this request arrived or got its response. Polls use it to find changed
    /// requests.
    #[serde(skip)]
    changed: u64,
}

/// The response to the page's poll.
#[derive(Debug, Serialize)]
pub(super) struct PollResponse<'a> {
    /// The current revision, which the page sends with its next poll to get only later changes.
    revision: u64,
    /// The total number of requests received.
    total: u64,
    /// The number of the oldest request that is kept.
    oldest: u64,
    /// The currently selected response.
    answer: ResponseMode,
    /// The requests that arrived or changed since the last poll.
    requests: Vec<&'a ReceivedRequest>,
}

/// All requests and the selected response.
#[derive(Debug, Default)]
pub(super) struct RequestLog {
    response_mode: ResponseMode,
    requests: VecDeque<ReceivedRequest>,
    total: u64,
    revision: u64,
}

impl RequestLog {
    /// Sets the response for new requests.
    pub(super) fn set_response_mode(&mut self, response: ResponseMode) {
        self.response_mode = response;
    }

    /// Stores a request; returns its number and the response to send.
    pub(super) fn add(
        &mut self,
        at: String,
        event: String,
        headers: Vec<(String, String)>,
        body: &[u8],
    ) -> (u64, ResponseMode) {
        self.total += 1;
        self.revision += 1;
        let shown = body.get(..BODY_SHOWN_BYTES).unwrap_or(body);
        self.requests.push_back(ReceivedRequest {
            number: self.total,
            at,
            event,
            headers,
            body: String::from_utf8_lossy(shown).into_owned(),
            whole: shown.len() == body.len(),
            bytes: body.len(),
            answered: None,
            changed: self.revision,
        });
        if self.requests.len() > REQUESTS_MAX {
            self.requests.pop_front();
        }
        (self.total, self.response_mode)
    }

    /// Records the response to a request.
    pub(super) fn record_response(&mut self, number: u64, status: u16) {
        self.revision += 1;
        if let Some(request) = self.requests.iter_mut().find(|request| request.number == number) {
            request.answered = Some(status);
            request.changed = self.revision;
        }
    }

    /// Returns the requests that have arrived or changed since `revision`.
    pub(super) fn changes_since(&self, revision: u64) -> PollResponse<'_> {
        PollResponse {
            revision: self.revision,
            total: self.total,
            oldest: self.requests.front().map_or(0, |request| request.number),
            answer: self.response_mode,
            requests: self
                .requests
                .iter()
                .filter(|request| request.changed > revision)
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(requests: &mut RequestLog, body: &[u8]) -> (u64, ResponseMode) {
        requests.add("now".to_owned(), "evt_1".to_owned(), Vec::new(), body)
    }

    #[test]
    fn poll_reports_arrival_and_response() {
        let mut requests = RequestLog::default();
        requests.set_response_mode(ResponseMode::Refusing);

        let (number, response) = add(&mut requests, b"{}");
        let arrival_revision = requests.changes_since(0).revision;
        requests.record_response(number, response.status());

        let update = requests.changes_since(arrival_revision);
        assert_eq!(update.requests.len(), 1);
        assert_eq!(update.requests[0].answered, Some(401));
        assert!(requests.changes_since(update.revision).requests.is_empty());
    }

    #[test]
    fn request_count_and_body_size_are_bounded() {
        let mut requests = RequestLog::default();

        for _ in 0..REQUESTS_MAX + 5 {
            add(&mut requests, &[b'x'; BODY_SHOWN_BYTES + 1]);
        }

        let update = requests.changes_since(0);
        assert_eq!(
            (update.requests.len(), update.oldest, update.total),
            (REQUESTS_MAX, 6, 205)
        );
        assert!(!update.requests[0].whole);
        assert_eq!(update.requests[0].body.len(), BODY_SHOWN_BYTES);
    }
}
