//! Converts between the model and the API's messages. Every `match` is exhaustive, so that a new variant of the
//! model needs a conversion here.

mod attempt;
pub(crate) mod destination;
pub(crate) mod health;

use prost::Message;
use prost_types::{Duration, Timestamp};
use pushrail_adapters::adapter::Reply;
use pushrail_adapters::http::shown::Head;
use pushrail_adapters::payload;
use pushrail_api::v1;
use pushrail_model::api_key::Role;
use pushrail_model::delivery::{Delivery, DeliveryState, NEVER};
use pushrail_model::event::Event;
use pushrail_model::ids::{DeliveryId, TenantId};
use pushrail_model::outcome::Cause;
use pushrail_model::payload::Payload;
use pushrail_model::quota::Quota;
use pushrail_model::retention::Retention;
use pushrail_model::time::{self, Span};
use pushrail_model::verdict::DeathReason;
use xxhash_rust::xxh3::xxh3_128;

pub(crate) use crate::convert::attempt::{attempt, failure};

/// Hashes a request without the fields that may differ in a repeat. Invariant: it contains no credential, because
/// the hash is stored.
pub(crate) fn content_hash(request: &impl Message) -> u128 {
    xxh3_128(&request.encode_to_vec())
}

/// Converts a time of the state.
pub(crate) fn moment(moment: time::Timestamp) -> Option<Timestamp> {
    Some(Timestamp {
        seconds: i64::try_from(moment.0 / 1_000_000).unwrap_or(i64::MAX),
        nanos: i32::try_from(moment.0 % 1_000_000).unwrap_or_default() * 1000,
    })
}

/// Writes a time as RFC 3339, in UTC.
pub(crate) fn rfc3339(at: time::Timestamp) -> String {
    let micros = i64::try_from(at.0).unwrap_or(i64::MAX);
    jiff::Timestamp::from_microsecond(micros).map_or_else(|_| at.0.to_string(), |at| at.to_string())
}

/// Converts a time in a request; times before 1970 become 1970.
pub(crate) fn moment_of(moment: &Timestamp) -> time::Timestamp {
    let seconds = u64::try_from(moment.seconds).unwrap_or_default();
    let nanos = u64::try_from(moment.nanos).unwrap_or_default();
    time::Timestamp(seconds.saturating_mul(1_000_000).saturating_add(nanos / 1000))
}

/// Converts a duration of the state.
pub(crate) fn span(span: Span) -> Option<Duration> {
    length(span.as_duration())
}

/// Converts a duration.
pub(crate) fn length(length: std::time::Duration) -> Option<Duration> {
    Duration::try_from(length).ok()
}

/// Converts an offset in microseconds; negative means behind.
pub(crate) fn ahead(micros: i64) -> Duration {
    Duration {
        seconds: micros / 1_000_000,
        nanos: i32::try_from(micros % 1_000_000 * 1000).unwrap_or_default(),
    }
}

/// Converts a duration in a request; `None` if it is negative.
pub(crate) fn span_of(length: &Duration) -> Option<Span> {
    std::time::Duration::try_from(*length)
        .ok()
        .map(Span::from_duration)
}

/// Converts a tenant's retention, with the defaults.
pub(crate) fn retention(retention: &Retention) -> v1::Retention {
    v1::Retention {
        attempts: span(retention.attempts()),
        events: span(retention.events()),
        dead_letters: span(retention.dead_letters()),
        idempotency_keys: span(retention.idempotency_keys()),
    }
}

/// Converts a retention in a request; negative durations become zero, which is out of bounds.
pub(crate) fn retention_of(retention: Option<&v1::Retention>) -> Retention {
    let said = retention.copied().unwrap_or_default();
    let span = |length: Option<Duration>| length.map(|length| span_of(&length).unwrap_or(Span::ZERO));
    Retention {
        attempts: span(said.attempts),
        events: span(said.events),
        dead_letters: span(said.dead_letters),
        idempotency_keys: span(said.idempotency_keys),
    }
}

/// A payload as callers get it: a sealed one stays sealed. `None`: it cannot be unpacked.
pub(crate) fn payload(kept: &Payload) -> Option<bytes::Bytes> {
    // One that has gone keeps its length on record.
    match kept.is_sealed() || kept.bytes.is_empty() {
        true => Some(kept.bytes.clone()),
        false => payload::open(kept).ok(),
    }
}

/// Converts an event.
pub(crate) fn event(tenant: &TenantId, event: &Event, payload: bytes::Bytes) -> v1::Event {
    let key = event.new.idempotency.as_ref();
    v1::Event {
        tenant: tenant.to_string(),
        event: event.id.to_string(),
        event_type: event.new.event_type.to_string(),
        content_type: event.new.content_type.clone(),
        payload,
        idempotency_key: key.map(|key| key.key.clone()).unwrap_or_default(),
        accepted: moment(event.accepted),
        door_node: event.new.received_by.0,
        sealed: event.new.payload.is_sealed(),
        payload_dropped: event.stripped.and_then(moment),
        attributes: event.new.details.attributes.clone(),
        ordering_key: event.new.details.ordering_key.clone(),
        time: event.new.details.time.and_then(moment),
        deliver_at: event.new.details.deliver_at.and_then(moment),
        expires_at: event.new.details.expires_at.and_then(moment),
    }
}

/// Converts what a receiver answered to a test; `None`: nothing.
pub(crate) fn answer(reply: &Reply) -> Option<v1::TestAnswer> {
    let head = reply.head.as_ref();
    let headers = head.map(Head::headers).unwrap_or_default().into_iter();
    Some(v1::TestAnswer {
        protocol: head.map(Head::protocol).unwrap_or_default(),
        status: u32::from(reply.observed.status?),
        headers: headers
            .map(|(name, value)| v1::TestHeader { name, value })
            .collect(),
        excerpt: reply.observed.excerpt.clone(),
        excerpt_cut: reply.observed.excerpt_cut,
    })
}

/// Converts a delivery.
pub(crate) fn delivery(id: DeliveryId, destination: &str, delivery: &Delivery) -> v1::Delivery {
    let (state, due, ended, reason) = match delivery.state {
        DeliveryState::Scheduled { due } => (v1::DeliveryState::Scheduled, Some(due), None, None),
        DeliveryState::Delivered { at } => (v1::DeliveryState::Delivered, None, Some(at), None),
        DeliveryState::Dead { at, reason } => (v1::DeliveryState::Dead, None, Some(at), Some(reason)),
        DeliveryState::Expired { at, reason, .. } => {
            (v1::DeliveryState::Expired, None, Some(at), Some(reason))
        }
        DeliveryState::Discarded { at } => (v1::DeliveryState::Discarded, None, Some(at), None),
        DeliveryState::Cancelled { at } => (v1::DeliveryState::Cancelled, None, Some(at), None),
    };
    v1::Delivery {
        delivery: id.to_string(),
        event: id.event.to_string(),
        destination: destination.to_owned(),
        state: i32::from(state),
        due: due.filter(|due| *due != NEVER).and_then(moment),
        ended: ended.and_then(moment),
        death_reason: i32::from(reason.map_or(v1::DeathReason::Unspecified, death)),
        run: delivery.run.0,
        attempts_made: delivery.attempts_made,
        retries_max: delivery.retries_max,
        event_type: String::new(),
        accepted: None,
        discarded_by: delivery.discarded_by.clone(),
    }
}

/// Converts the reason of a dead letter.
pub(crate) fn death(reason: DeathReason) -> v1::DeathReason {
    match reason {
        DeathReason::Permanent => v1::DeathReason::Permanent,
        DeathReason::AttemptsExhausted => v1::DeathReason::AttemptsExhausted,
        DeathReason::WindowExhausted => v1::DeathReason::WindowExhausted,
    }
}

/// Reads a quota.
pub(crate) fn quota(quota: v1::Quota) -> Quota {
    Quota {
        events_per_second: quota.events_per_second,
        bytes_per_second: quota.bytes_per_second,
        deliveries_waiting: quota.deliveries_waiting,
    }
}

/// Converts a quota.
pub(crate) fn quota_message(quota: &Quota) -> v1::Quota {
    v1::Quota {
        events_per_second: quota.events_per_second,
        bytes_per_second: quota.bytes_per_second,
        deliveries_waiting: quota.deliveries_waiting,
    }
}

/// Reads a role; `None`: none was given.
pub(crate) fn role(role: v1::Role) -> Option<Role> {
    match role {
        v1::Role::Unspecified => None,
        v1::Role::Admin => Some(Role::Admin),
        v1::Role::Operator => Some(Role::Operator),
        v1::Role::Tenant => Some(Role::Tenant),
        v1::Role::Publisher => Some(Role::Publisher),
        v1::Role::Reader => Some(Role::Reader),
    }
}

/// Converts a role.
pub(crate) fn role_message(role: Role) -> v1::Role {
    match role {
        Role::Admin => v1::Role::Admin,
        Role::Operator => v1::Role::Operator,
        Role::Tenant => v1::Role::Tenant,
        Role::Publisher => v1::Role::Publisher,
        Role::Reader => v1::Role::Reader,
    }
}

/// A role's name, as people write it.
pub(crate) fn role_name(role: Role) -> &'static str {
    match role {
        Role::Admin => "admin",
        Role::Operator => "operator",
        Role::Tenant => "tenant",
        Role::Publisher => "publisher",
        Role::Reader => "reader",
    }
}

/// Converts a cause.
pub(crate) fn cause(cause: Cause) -> v1::Cause {
    match cause {
        Cause::Duplicate => v1::Cause::Duplicate,
        Cause::Network => v1::Cause::Network,
        Cause::Timeout => v1::Cause::Timeout,
        Cause::Throttle => v1::Cause::Throttle,
        Cause::Server => v1::Cause::Server,
        Cause::Auth => v1::Cause::Auth,
        Cause::Missing => v1::Cause::Missing,
        Cause::Rejected => v1::Cause::Rejected,
        Cause::TooLarge => v1::Cause::TooLarge,
        Cause::FailedWithBatch => v1::Cause::Bystander,
        Cause::Expired => v1::Cause::Expired,
        Cause::Script => v1::Cause::Script,
        Cause::Unknown => v1::Cause::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_and_spans_come_back() {
        let at = time::Timestamp(1_764_000_000_123_456);

        assert_eq!(moment_of(&moment(at).unwrap()), at);
        assert_eq!(span_of(&span(Span(1_500_000)).unwrap()), Some(Span(1_500_000)));
        let negative = Duration {
            seconds: -1,
            nanos: 0,
        };
        assert_eq!(span_of(&negative), None);
    }
}
