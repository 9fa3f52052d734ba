//! The encoding of new and stored events.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use pushrail_model::event::{Event, EventDetails, EventType, IdempotencyKey, NewEvent};
use pushrail_model::ids::EventId;
use pushrail_model::payload::{Encoding, Payload, TransformResult, WorkingKey};
use pushrail_model::route::{DecisionReason, RoutingDecision};
use pushrail_model::time::Timestamp;
use pushrail_model::trace::TraceContext;

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, WireMessage, choice, message, message_fields};

choice!(Encoding = Encoding { Identity, Lz4, Age });
choice!(
    DecisionReason = DecisionReason {
        Matched,
        AlreadyChosen,
        TypeDiffers,
        FilterFalse,
        FilterFailed,
        RouteDisabled
    }
);

message!(
    RoutingDecision = RoutingDecision {
        route,
        destination,
        reason,
        backfill,
    }
);
message!(
    IdempotencyKey = IdempotencyKey {
        key,
        key_hash: (key_hash_high, key_hash_low),
        content_hash: (content_hash_high, content_hash_low),
    }
);
message!(
    Payload = Payload {
        encoding,
        bytes,
        plain_bytes,
    }
);
message!(
    TraceContext = TraceContext {
        trace_id: (trace_id_high, trace_id_low),
        span_id,
        flags,
        state,
    }
);
message!(WorkingKey = WorkingKey { sealed, recipients });
message!(TransformResult = Transformed { body, request });

/// Encodes the value of an event's row. The event's log position is omitted, because it is in the row's key.
/// Invariant: the row never contains `working_key`, the key that decrypts a private event.
pub(crate) fn encode_event(new: &NewEvent, accepted: Timestamp, stripped: Option<Timestamp>) -> Bytes {
    let row = proto::Event {
        new: Some(proto::NewEvent {
            working_key: None,
            ..new.to_wire()
        }),
        accepted: accepted.0,
        stripped: stripped.to_field(),
    };
    row.encode_to_vec().into()
}

/// Decodes the output of [`encode_event`].
pub(crate) fn decode_event(id: EventId, bytes: Bytes) -> Result<Event, DecodeError> {
    let row = proto::Event::decode(bytes)?;
    Ok(Event {
        id,
        new: WireField::from_field(row.new, "event")?,
        accepted: Timestamp(row.accepted),
        stripped: row.stripped.map(Timestamp),
    })
}

/// Decodes only the event type from the output of [`encode_event`], without copying the payload.
pub(crate) fn decode_event_type(row: &[u8]) -> Result<EventType, DecodeError> {
    let head = proto::EventHead::decode(row)?;
    WireField::from_field(head.new.unwrap_or_default().event_type, "event type")
}

impl WireMessage for NewEvent {
    type Message = proto::NewEvent;

    fn to_wire(&self) -> proto::NewEvent {
        proto::NewEvent {
            tenant: self.tenant.to_field(),
            event_type: self.event_type.to_field(),
            content_type: self.content_type.clone(),
            payload_encoding: self.payload.encoding.to_field(),
            payload: self.payload.bytes.clone(),
            payload_plain_bytes: self.payload.plain_bytes,
            idempotency: self.idempotency.to_field(),
            routing_revision: self.routing_revision.to_field(),
            decisions: self.decisions.to_field(),
            destinations: self.destinations.to_field(),
            received_by: self.received_by.to_field(),
            filter_errors: self.filter_errors.clone(),
            working_key: self.working_key.to_field(),
            attributes: self.details.attributes.to_field(),
            ordering_key: self.details.ordering_key.clone(),
            time: self.details.time.to_field(),
            deliver_at: self.details.deliver_at.to_field(),
            expires_at: self.details.expires_at.to_field(),
            trace: self.details.trace.as_deref().map(WireMessage::to_wire),
        }
    }

    fn from_wire(message: proto::NewEvent) -> Result<Self, DecodeError> {
        Ok(Self {
            tenant: WireField::from_field(message.tenant, "tenant")?,
            event_type: WireField::from_field(message.event_type, "event type")?,
            content_type: message.content_type,
            payload: Payload {
                encoding: WireField::from_field(message.payload_encoding, "payload encoding")?,
                bytes: message.payload,
                plain_bytes: message.payload_plain_bytes,
            },
            idempotency: WireField::from_field(message.idempotency, "idempotency key")?,
            routing_revision: WireField::from_field(message.routing_revision, "routing revision")?,
            decisions: WireField::from_field(message.decisions, "decisions")?,
            destinations: WireField::from_field(message.destinations, "destinations")?,
            received_by: WireField::from_field(message.received_by, "received_by")?,
            filter_errors: message.filter_errors,
            working_key: WireField::from_field(message.working_key, "working key")?,
            details: EventDetails {
                attributes: WireField::from_field(message.attributes, "attributes")?,
                ordering_key: message.ordering_key,
                time: WireField::from_field(message.time, "time")?,
                deliver_at: WireField::from_field(message.deliver_at, "deliver_at")?,
                expires_at: WireField::from_field(message.expires_at, "expires_at")?,
                trace: message
                    .trace
                    .map(TraceContext::from_wire)
                    .transpose()?
                    .map(Arc::new),
            },
        })
    }
}

message_fields!(NewEvent);
