//! Converts between model types and API messages. Every `match` is exhaustive, so a new model variant does not compile
//! until it has a conversion here.

mod attempt;
pub(crate) mod destination;
pub(crate) mod health;

use prost::Message;
use prost_types::Duration;
use pushrail_adapters::payload;
pub(crate) use pushrail_api::convert::{
    answer, cause, failure, length, moment, moment_of, rfc3339, span, span_of,
};
use pushrail_api::v1;
use pushrail_model::api_key::Role;
use pushrail_model::delivery::{Delivery, DeliveryState, FilteringState, NEVER};
use pushrail_model::event::Event;
use pushrail_model::ids::{DeliveryId, TenantId};
use pushrail_model::payload::Payload;
use pushrail_model::quota::Quota;
use pushrail_model::retention::Retention;
use pushrail_model::time::Span;
use pushrail_model::verdict::DeathReason;
use xxhash_rust::xxh3::xxh3_128;

pub(crate) use crate::convert::attempt::attempt_to_proto;

/// Hashes a request, so that a retry of the same request can be recognized. The caller first clears the fields that may
/// differ in a retry.
/// Invariant: the request must contain no credential, because the hash is stored.
pub(crate) fn request_content_hash(request: &impl Message) -> u128 {
    xxh3_128(&request.encode_to_vec())
}

/// Converts a clock offset in microseconds. A negative offset means that the clock is behind.
pub(crate) fn clock_offset_to_proto(micros: i64) -> Duration {
    Duration {
        seconds: micros / 1_000_000,
        nanos: i32::try_from(micros % 1_000_000 * 1000).unwrap_or_default(),
    }
}

/// Converts a tenant's retention periods to their API message. A period that is not set gets its default.
pub(crate) fn retention_to_proto(retention: &Retention) -> v1::Retention {
    v1::Retention {
        attempts: span(retention.attempts()),
        events: span(retention.events()),
        dead_letters: span(retention.dead_letters()),
        idempotency_keys: span(retention.idempotency_keys()),
    }
}

/// Converts the retention periods in a request. A negative duration becomes zero, which validation then rejects as out
/// of range.
pub(crate) fn retention_from_proto(retention: Option<&v1::Retention>) -> Retention {
    let message = retention.copied().unwrap_or_default();
    let span = |length: Option<Duration>| length.map(|length| span_of(&length).unwrap_or(Span::ZERO));
    Retention {
        attempts: span(message.attempts),
        events: span(message.events),
        dead_letters: span(message.dead_letters),
        idempotency_keys: span(message.idempotency_keys),
    }
}

/// Returns a payload for a response. An encrypted payload stays encrypted. Returns `None` if it cannot be decompressed.
pub(crate) fn payload_for_response(stored: &Payload) -> Option<bytes::Bytes> {
    // A deleted payload has no bytes but keeps its recorded length, so it is returned without being decompressed.
    if stored.is_encrypted() || stored.bytes.is_empty() {
        Some(stored.bytes.clone())
    } else {
        payload::decompress(stored).ok()
    }
}

/// Converts an event.
pub(crate) fn event_to_proto(tenant: &TenantId, event: &Event, payload: bytes::Bytes) -> v1::Event {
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
        sealed: event.new.payload.is_encrypted(),
        payload_dropped: event.stripped.and_then(moment),
        attributes: event.new.details.attributes.clone(),
        ordering_key: event.new.details.ordering_key.clone(),
        time: event.new.details.time.and_then(moment),
        deliver_at: event.new.details.deliver_at.and_then(moment),
        expires_at: event.new.details.expires_at.and_then(moment),
    }
}

/// Converts a delivery.
pub(crate) fn delivery_to_proto(id: DeliveryId, destination: &str, delivery: &Delivery) -> v1::Delivery {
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
        death_reason: i32::from(reason.map_or(v1::DeathReason::Unspecified, dead_letter_reason_to_proto)),
        run: delivery.run.0,
        attempts_made: delivery.attempts_made,
        retries_max: delivery.retries_max,
        event_type: String::new(),
        accepted: None,
        discarded_by: delivery.discarded_by.clone(),
        excluded: delivery.filtering == FilteringState::Excluded,
    }
}

/// Converts the reason of a dead letter.
pub(crate) fn dead_letter_reason_to_proto(reason: DeathReason) -> v1::DeathReason {
    match reason {
        DeathReason::Permanent => v1::DeathReason::Permanent,
        DeathReason::AttemptsExhausted => v1::DeathReason::AttemptsExhausted,
        DeathReason::WindowExhausted => v1::DeathReason::WindowExhausted,
    }
}

/// Converts a quota from its API message.
pub(crate) fn quota_from_proto(quota: v1::Quota) -> Quota {
    Quota {
        events_per_second: quota.events_per_second,
        bytes_per_second: quota.bytes_per_second,
        deliveries_waiting: quota.deliveries_waiting,
    }
}

/// Converts a quota to its API message.
pub(crate) fn quota_to_proto(quota: &Quota) -> v1::Quota {
    v1::Quota {
        events_per_second: quota.events_per_second,
        bytes_per_second: quota.bytes_per_second,
        deliveries_waiting: quota.deliveries_waiting,
    }
}

/// Parses a role. Returns `None` if it is unspecified.
pub(crate) fn role_from_proto(role: v1::Role) -> Option<Role> {
    match role {
        v1::Role::Unspecified => None,
        v1::Role::Admin => Some(Role::Admin),
        v1::Role::Operator => Some(Role::Operator),
        v1::Role::Tenant => Some(Role::Tenant),
        v1::Role::Publisher => Some(Role::Publisher),
        v1::Role::Reader => Some(Role::Reader),
        v1::Role::Backend => Some(Role::Backend),
        v1::Role::Metrics => Some(Role::Metrics),
        v1::Role::Backup => Some(Role::Backup),
    }
}

/// Converts a role.
pub(crate) fn role_to_proto(role: Role) -> v1::Role {
    match role {
        Role::Admin => v1::Role::Admin,
        Role::Operator => v1::Role::Operator,
        Role::Tenant => v1::Role::Tenant,
        Role::Publisher => v1::Role::Publisher,
        Role::Reader => v1::Role::Reader,
        Role::Backend => v1::Role::Backend,
        Role::Metrics => v1::Role::Metrics,
        Role::Backup => v1::Role::Backup,
    }
}

/// Returns a role's display name.
pub(crate) fn role_name(role: Role) -> &'static str {
    match role {
        Role::Admin => "admin",
        Role::Operator => "operator",
        Role::Tenant => "tenant",
        Role::Publisher => "publisher",
        Role::Reader => "reader",
        Role::Backend => "backend",
        Role::Metrics => "metrics",
        Role::Backup => "backup",
    }
}
