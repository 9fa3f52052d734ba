//! The two traits every kind of destination has, and what goes in and comes out of an attempt. An adapter only
//! reports what it saw; what that means is decided by its table, in [`crate::rules`].

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use pushrail_model::event::Details;
use pushrail_model::ids::{AttemptNumber, DeliveryId};
use pushrail_model::limits;
use pushrail_model::outcome::Observed;
use pushrail_model::time::{Span, Timestamp};

use crate::http::shown::{Head, ShownRequest};
use crate::net::Net;
use crate::settings::values::{Given, Values};
use crate::settings::{Credential, Invalid};
use crate::spec::{Batch, Spec};
use crate::webhooks::overrides::Overrides;

/// The detail of a delivered attempt that found the event's id at the destination, and left that copy unchanged.
pub const EXISTED: &str = "existed, content not compared";

/// A kind of destination: what it is, as data. One static each, all listed in [`crate::registry`].
pub trait Adapter: Send + Sync {
    /// What it is.
    fn spec(&self) -> &'static Spec;

    /// Makes a destination ready to send. No I/O. Each field has been checked as it is declared; what remains is what
    /// several say together.
    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>>;

    /// Makes what a caller may leave out of a credential, such as a signing secret. What is there stays.
    fn fill_credential(&self, credential: Credential) -> Credential {
        credential
    }

    /// The number of requests at a time for a destination whose concurrency is the general default.
    fn default_concurrency(&self) -> u32 {
        limits::DESTINATION_CONCURRENCY_DEFAULT
    }

    /// Returns the parts of a secret field that are sent on their own, so that replies mask them too.
    fn secret_parts(&self, _credential: &Values) -> Vec<String> {
        Vec::new()
    }

    /// The fields that nodes of data format 2 do not know, such as `settings.mandatory`.
    fn format_3_fields(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns a field that nodes of data format 2 know, if they reject or misread its value here.
    fn format_3_value(&self, _given: &Given) -> Option<&'static str> {
        None
    }
}

/// A configured destination, ready to send; kept by the caller as long as settings and credential stay the same.
#[async_trait]
pub trait Link: Send + Sync {
    /// How many events go together here.
    fn batch(&self) -> Batch {
        Batch::SINGLE
    }

    /// How much longer than the time limits of [`Net`] a request may take, because it waits for a driver process.
    fn extra_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Makes one attempt for these events, at most as many as [`Link::batch`] allows, within the time limits of [`Net`].
    /// It may take several requests, such as a lookup or a second upload, but the node schedules all retries.
    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply;

    /// What [`Link::send`] would send, for a person to look at; `None`: this kind has nothing to show.
    fn show(&self, _batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        None
    }

    /// The cheapest call that proves the target, and the credential where the kind can.
    async fn probe(&self) -> Reply;
}

/// All that an adapter needs for one attempt.
#[derive(Clone)]
pub struct Dispatch<'a> {
    /// The event's public id: the same over all attempts and replays.
    pub event_id: String,
    /// The delivery's public id.
    pub delivery: DeliveryId,
    /// The attempt's number within its run, from 1.
    pub number: AttemptNumber,
    /// Whose event it is.
    pub tenant: &'a str,
    /// The event's type.
    pub event_type: &'a str,
    /// What the payload is.
    pub content_type: &'a str,
    /// The payload, or what a transform made of it.
    pub body: Bytes,
    /// Whether the body is the result of a transform. Drivers in the child process do not get this.
    pub is_transformed: bool,
    /// What a transform changed of a webhook's request.
    pub overrides: Option<&'a Overrides>,
    /// What its publisher said of it beside type and payload.
    pub details: &'a Details,
    /// When the event was accepted, in the state's time.
    pub created: Timestamp,
    /// When this attempt begins, by the wall clock: what receivers compare with theirs.
    pub now: Timestamp,
}

impl Dispatch<'_> {
    /// When it happened: as its publisher says, or else when it was accepted.
    pub fn time(&self) -> Timestamp {
        self.details.time.unwrap_or(self.created)
    }
}

/// What came back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reply {
    /// What was seen on the wire, for the record. Its detail never holds credentials, payload or headers.
    pub observed: Observed,
    /// What went wrong, where the status alone does not say it.
    pub fault: Option<Fault>,
    /// How long it took.
    pub took: Span,
    /// The answer's head, where there was one: for whoever tests a destination, and no part of the record.
    pub head: Option<Head>,
    /// What it says of single events, in their order; empty: the same of all.
    pub events: Vec<EventReply>,
}

/// What an answer says of one event of a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventReply {
    /// What went wrong with it; `None`: nothing.
    pub fault: Option<Fault>,
    /// The same in words.
    pub detail: String,
}

impl Reply {
    /// Returns the response's protocol and headers, as a test of the destination shows them.
    pub fn shown_head(&self) -> (String, Vec<(String, String)>) {
        let shown = self.head.as_ref().map(|head| (head.protocol(), head.headers()));
        shown.unwrap_or_default()
    }

    /// A request that failed without an answer.
    pub fn failed(fault: Fault, detail: &str) -> Self {
        Self {
            observed: Observed {
                detail: detail_of(detail),
                ..Observed::default()
            },
            fault: Some(fault),
            ..Self::default()
        }
    }

    /// What it says of the event at this place.
    #[must_use]
    pub fn of(&self, place: usize) -> Self {
        let mut reply = Self {
            events: Vec::new(),
            ..self.clone()
        };
        if let Some(event) = self.events.get(place) {
            reply.fault.clone_from(&event.fault);
            reply.observed.detail = detail_of(&event.detail);
        }
        reply
    }

    /// An event whose time was over before it could be sent.
    pub fn expired(why: &str) -> Self {
        Self::failed(Fault::Expired, why)
    }

    /// An adapter that panicked; the caller caught it.
    pub fn panicked() -> Self {
        Self::failed(
            Fault::Panicked,
            "the adapter failed inside; this is a defect of Pushrail",
        )
    }

    /// A destination whose settings or credential this node's version of the kind refuses.
    pub fn unopened(invalid: &[Invalid]) -> Self {
        let fields: Vec<String> = invalid.iter().map(Invalid::to_string).collect();
        Self::failed(Fault::Unopened, &fields.join("; "))
    }
}

/// What went wrong with a request, as the adapter saw it. A row of the kind's table says what it means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The provider's own code, which stands in the answer and beats its status.
    Code(String),
    /// The provider's own code for one event of a batch: the status says nothing of that event.
    EventCode(String),
    /// Its time was over.
    Expired,
    /// The event cannot be put into a request of this kind.
    Unsendable,
    /// The guard refused every address of the target.
    AddressRefused,
    /// The target's name could not be resolved.
    Dns,
    /// No connection.
    Connect,
    /// No connection in time.
    ConnectTimeout,
    /// No secure connection.
    Tls,
    /// No answer in time.
    Timeout,
    /// The connection broke, or something else than the protocol came, before an answer was there.
    Broken,
    /// Settings or credential do not fit this node's version of the kind.
    Unopened,
    /// The adapter failed inside.
    Panicked,
    /// The driver process crashed or hung while it served only this destination.
    Crashed,
    /// The request was cut short for a reason that may not be this destination's. It does not count as an attempt.
    Interrupted,
}

/// Makes words fit for the record: one line of at most [`limits::DETAIL_BYTES_MAX`], without control characters.
pub(crate) fn detail_of(words: &str) -> String {
    let mut detail = String::new();
    for letter in words.chars() {
        let letter = if letter.is_control() { ' ' } else { letter };
        if detail.len() + letter.len_utf8() > limits::DETAIL_BYTES_MAX {
            break;
        }
        detail.push(letter);
    }
    detail
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_detail_is_one_bounded_line() {
        let detail = detail_of(&format!("a\r\nb{}", "ä".repeat(limits::DETAIL_BYTES_MAX)));

        assert!(detail.starts_with("a  bä"));
        assert!(detail.len() <= limits::DETAIL_BYTES_MAX);
    }
}
