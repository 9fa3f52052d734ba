//! Something that happened, as the caller told us.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::ids::{DestinationNo, EventId, InvalidId, LogIndex, NodeId, TenantNo};
use crate::limits;
use crate::payload::{Payload, WorkingKey};
use crate::route::{DecisionReason, RoutingDecision};
use crate::time::Timestamp;

/// An event's name, such as `order.paid`: segments of `[A-Za-z0-9_-]` with dots between.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventType(Box<str>);

impl EventType {
    /// The name itself.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for EventType {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let segments = || text.split('.');
        let known = |b: u8| b.is_ascii_alphanumeric() || b == b'_' || b == b'-';
        if text.len() > limits::EVENT_TYPE_BYTES_MAX
            || segments().count() > limits::EVENT_TYPE_SEGMENTS_MAX
            || !segments().all(|segment| !segment.is_empty() && segment.bytes().all(known))
        {
            return Err(InvalidId {
                kind: "event type",
                rule: "1 to 16 segments of A-Z, a-z, 0-9, _ and -, dots between, at most 256 bytes",
                value: text.chars().take(80).collect(),
            });
        }
        Ok(Self(text.into()))
    }
}

impl fmt::Display for EventType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// How a repeat of a publish is recognised. Hashes are made by the node that took it with a key of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdempotencyKey {
    /// The caller's key.
    pub key: String,
    /// Hash of the key: what the row is found by.
    pub key_hash: u128,
    /// Hash of type, content type and payload: what *same content* means.
    pub content_hash: u128,
}

/// What a caller may say of an event beside its type and payload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// Short texts by name: for receivers, and to find it by.
    pub attributes: BTreeMap<String, String>,
    /// Destinations that keep an order keep it among events of the same key; empty: none.
    pub ordering_key: String,
    /// When it happened; `None`: when it was accepted.
    pub time: Option<Timestamp>,
    /// Nothing is sent before; `None`: it is due at once.
    pub deliver_at: Option<Timestamp>,
    /// Nothing is sent after, but for replays; `None`: its retries end with the policy's.
    pub expires_at: Option<Timestamp>,
}

/// An event on its way into the state: everything about it decided, but its place in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEvent {
    /// Whose it is.
    pub tenant: TenantNo,
    /// Its type.
    pub event_type: EventType,
    /// What the payload is.
    pub content_type: String,
    /// The body.
    pub payload: Payload,
    /// The caller's key against repeats.
    pub idempotency: Option<IdempotencyKey>,
    /// The tenant's routing revision that the decisions below were made under.
    pub routing_revision: LogIndex,
    /// Every decision, those against it too.
    pub decisions: Vec<RoutingDecision>,
    /// The destinations chosen, each once; a delivery's place is its place here.
    pub destinations: Vec<DestinationNo>,
    /// The node that took it.
    pub received_by: NodeId,
    /// What the caller said of it beside type and payload.
    pub details: Details,
    /// Why filters could not be evaluated: one for each such decision, in their order.
    pub filter_errors: Vec<String>,
    /// The key to a sealed payload. It is stored apart from the event.
    pub working_key: Option<WorkingKey>,
}

impl NewEvent {
    /// Each decision, with the error of its filter where that failed.
    pub fn decisions_with_errors(&self) -> impl Iterator<Item = (&RoutingDecision, Option<&str>)> {
        let mut errors = self.filter_errors.iter().map(String::as_str);
        self.decisions.iter().map(move |decision| {
            let failed = decision.reason == DecisionReason::FilterFailed;
            (decision, failed.then(|| errors.next().unwrap_or_default()))
        })
    }

    /// Why nobody knows whether it is meant for this destination: a filter failed, and no other route matched.
    pub fn filter_error(&self, destination: DestinationNo) -> Option<&str> {
        let own = || {
            self.decisions_with_errors()
                .filter(|(decision, _)| decision.destination == destination)
        };
        let matched = own().any(|(decision, _)| decision.reason == DecisionReason::Matched);
        own().find_map(|(_, error)| error).filter(|_| !matched)
    }
}

/// An event as it is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Its public id.
    pub id: EventId,
    /// What the node made of it.
    pub new: NewEvent,
    /// When it was accepted, in the state's time.
    pub accepted: Timestamp,
    /// When its payload went, if it has: the event stands for the record alone.
    pub stripped: Option<Timestamp>,
}
