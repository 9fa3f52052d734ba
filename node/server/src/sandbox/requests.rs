//! The state of the sandbox's receiver: the requests that it got, and the response that it sends. The module `receiver`
//! does the I/O.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The maximum number of requests that are kept.
const REMEMBERED: usize = 200;
/// The maximum number of bytes of a body that are shown.
const BODY_SHOWN_BYTES: usize = 16 * 1024;

/// How the receiver responds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Answer {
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

impl Answer {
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
pub(super) struct Request {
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
    /// The value of `Requests::revision` when this request arrived or got its response. Polls use it to find changed
    /// requests.
    #[serde(skip)]
    changed: u64,
}

/// The response to the page's poll.
#[derive(Debug, Serialize)]
pub(super) struct Update<'a> {
    /// The current revision, which the page sends with its next poll to get only later changes.
    revision: u64,
    /// The total number of requests received.
    total: u64,
    /// The number of the oldest request that is kept.
    oldest: u64,
    /// The currently selected response.
    answer: Answer,
    /// The requests that arrived or changed since the last poll.
    requests: Vec<&'a Request>,
}

/// All requests and the selected response.
#[derive(Debug, Default)]
pub(super) struct Requests {
    answer: Answer,
    requests: VecDeque<Request>,
    total: u64,
    revision: u64,
}

impl Requests {
    /// Sets the response for new requests.
    pub(super) fn choose(&mut self, answer: Answer) {
        self.answer = answer;
    }

    /// Stores a request; returns its number and the response to send.
    pub(super) fn add(
        &mut self,
        at: String,
        event: String,
        headers: Vec<(String, String)>,
        body: &[u8],
    ) -> (u64, Answer) {
        self.total += 1;
        self.revision += 1;
        let shown = body.get(..BODY_SHOWN_BYTES).unwrap_or(body);
        self.requests.push_back(Request {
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
        if self.requests.len() > REMEMBERED {
            self.requests.pop_front();
        }
        (self.total, self.answer)
    }

    /// Records the response to a request.
    pub(super) fn answered(&mut self, number: u64, status: u16) {
        self.revision += 1;
        if let Some(request) = self.requests.iter_mut().find(|request| request.number == number) {
            request.answered = Some(status);
            request.changed = self.revision;
        }
    }

    /// Returns the requests that have arrived or changed since `revision`.
    pub(super) fn since(&self, revision: u64) -> Update<'_> {
        Update {
            revision: self.revision,
            total: self.total,
            oldest: self.requests.front().map_or(0, |request| request.number),
            answer: self.answer,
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

    fn add(requests: &mut Requests, body: &[u8]) -> (u64, Answer) {
        requests.add("now".to_owned(), "evt_1".to_owned(), Vec::new(), body)
    }

    #[test]
    fn a_request_is_news_when_it_comes_and_when_it_is_answered() {
        let mut requests = Requests::default();
        requests.choose(Answer::Refusing);

        let (number, answer) = add(&mut requests, b"{}");
        let came = requests.since(0).revision;
        requests.answered(number, answer.status());

        let news = requests.since(came);
        assert_eq!(news.requests.len(), 1);
        assert_eq!(news.requests[0].answered, Some(401));
        assert!(requests.since(news.revision).requests.is_empty());
    }

    #[test]
    fn neither_requests_nor_bodies_fill_the_memory() {
        let mut requests = Requests::default();

        for _ in 0..REMEMBERED + 5 {
            add(&mut requests, &[b'x'; BODY_SHOWN_BYTES + 1]);
        }

        let news = requests.since(0);
        assert_eq!(
            (news.requests.len(), news.oldest, news.total),
            (REMEMBERED, 6, 205)
        );
        assert!(!news.requests[0].whole);
        assert_eq!(news.requests[0].body.len(), BODY_SHOWN_BYTES);
    }
}
