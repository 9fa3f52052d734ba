//! Events, as callers publish them and as they are stored.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::ids::{DestinationNo, EventId, InvalidId, LogIndex, NodeId, TenantNo};
use crate::limits;
use crate::payload::{Payload, WorkingKey};
use crate::route::{DecisionReason, NOTICE_PREFIX, RoutingDecision};
use crate::time::Timestamp;
use crate::trace::TraceContext;

/// An event's type, such as `order.paid`: dot-separated segments of `[A-Za-z0-9_-]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventType(Box<str>);

impl EventType {
    /// Returns the type as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for EventType {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let segments = || text.split('.');
        let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b == b'_' || b == b'-';
        if text.len() > limits::EVENT_TYPE_BYTES_MAX
            || segments().count() > limits::EVENT_TYPE_SEGMENTS_MAX
            || !segments().all(|segment| !segment.is_empty() && segment.bytes().all(is_allowed))
        {
            return Err(InvalidId {
                kind: "event type",
                rule: "1 to 16 dot-separated segments of A-Z, a-z, 0-9, _ and -, up to 256 bytes in total",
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

/// An idempotency key, which identifies a repeated publish request. The node that receives the request computes both
/// hashes, using the cluster's hash key as the seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdempotencyKey {
    /// The caller's key.
    pub key: String,
    /// The hash of the key, used to look up its row.
    pub key_hash: u128,
    /// The hash of the type, content type and payload, used to check that a repeated request has the same content.
    pub content_hash: u128,
}

/// The optional fields of an event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventDetails {
    /// Key-value attributes. They are sent to receivers, and can be used to search for the event.
    pub attributes: BTreeMap<String, String>,
    /// The ordering key, or empty if the event has none. Destinations that preserve order receive events with the same
    /// key in order.
    pub ordering_key: String,
    /// When the event occurred. Defaults to the time at which it was accepted.
    pub time: Option<Timestamp>,
    /// The earliest time of delivery. If `None`, the event is due immediately.
    pub deliver_at: Option<Timestamp>,
    /// When the event expires. After this time, it is sent only if it is replayed. If `None`, only the retry policy
    /// limits retries.
    pub expires_at: Option<Timestamp>,
    /// The span in which the event was published. It is not part of the event's content, and needs data format 3.
    pub trace: Option<Arc<TraceContext>>,
}

/// An event that has been validated and routed, and is ready to be stored. It has no id yet, because the id comes from
/// its position in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEvent {
    /// The tenant.
    pub tenant: TenantNo,
    /// The event type.
    pub event_type: EventType,
    /// The media type of the payload.
    pub content_type: String,
    /// The body.
    pub payload: Payload,
    /// The caller's idempotency key, if any.
    pub idempotency: Option<IdempotencyKey>,
    /// The revision of the tenant's routes that was used to compute `decisions`.
    pub routing_revision: LogIndex,
    /// The decision of every route, including routes that did not match.
    pub decisions: Vec<RoutingDecision>,
    /// The selected destinations, without duplicates. A delivery's `index` is its position in this list. A backfill
    /// appends to the list, and nothing else changes it.
    pub destinations: Vec<DestinationNo>,
    /// The node that received the event.
    pub received_by: NodeId,
    /// The optional fields.
    pub details: EventDetails,
    /// The error messages of failed filters: one for each `FilterFailed` decision, in the same order.
    pub filter_errors: Vec<String>,
    /// The key that decrypts the payload, if the payload is encrypted. The key is stored separately from the event.
    pub working_key: Option<WorkingKey>,
}

impl NewEvent {
    /// Whether this is a notice, which is an event that Pushrail published itself.
    pub fn is_notice(&self) -> bool {
        let key = self
            .idempotency
            .as_ref()
            .map_or("", |idempotency| idempotency.key.as_str());
        self.event_type.as_str().starts_with(NOTICE_PREFIX) && key.starts_with("pushrail/")
    }

    /// Returns each decision together with its filter's error message, if the filter failed.
    pub fn decisions_with_filter_errors(&self) -> impl Iterator<Item = (&RoutingDecision, Option<&str>)> {
        let mut errors = self.filter_errors.iter().map(String::as_str);
        self.decisions.iter().map(move |decision| {
            let failed = decision.reason == DecisionReason::FilterFailed;
            (decision, failed.then(|| errors.next().unwrap_or_default()))
        })
    }

    /// Returns the error message of a failed filter on one of the routes to `destination`. Returns `None` if no such
    /// filter failed, or if another route to `destination` matched.
    pub fn filter_error(&self, destination: DestinationNo) -> Option<&str> {
        let own = || {
            self.decisions_with_filter_errors()
                .filter(|(decision, _)| decision.destination == destination)
        };
        let matched = own().any(|(decision, _)| decision.reason == DecisionReason::Matched);
        own().find_map(|(_, error)| error).filter(|_| !matched)
    }
}

/// A stored event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The public id.
    pub id: EventId,
    /// The event as it was prepared by the node that received the publish request.
    pub new: NewEvent,
    /// When the event was accepted, in cluster time.
    pub accepted: Timestamp,
    /// When the payload was deleted, leaving only the event's metadata. `None` while the payload is still stored.
    pub stripped: Option<Timestamp>,
}
