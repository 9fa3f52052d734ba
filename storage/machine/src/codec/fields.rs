//! Conversions between the model's small types and protobuf fields.

use std::collections::BTreeMap;

use bytes::Bytes;

use pushrail_model::event::EventType;
use pushrail_model::ids::{
    ApiKeyId, AttemptNumber, BatchNumber, BootId, DestinationId, DestinationNo, Epoch, EventId, EventSeq,
    JobNo, LogIndex, NodeId, RouteId, RouteNo, Run, TenantId, TenantNo,
};
use pushrail_model::quota::Quota;
use pushrail_model::retention::Retention;
use pushrail_model::route::Patterns;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::time::{Span, Timestamp};

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, WireFieldPair, invalid_field_error, message};

macro_rules! as_it_is {
    ($($type:ty),+) => {$(
        impl WireField<$type> for $type {
            fn to_field(&self) -> $type {
                self.clone()
            }

            fn from_field(found: $type, _: &'static str) -> Result<Self, DecodeError> {
                Ok(found)
            }
        }
    )+};
}

as_it_is!(bool, u32, u64, String, Bytes);

macro_rules! numbers {
    ($($number:ty: $($type:ident)+;)+) => {$($(
        impl WireField<$number> for $type {
            fn to_field(&self) -> $number {
                self.0
            }

            fn from_field(found: $number, _: &'static str) -> Result<Self, DecodeError> {
                Ok(Self(found))
            }
        }
    )+)+};
}

numbers! {
    u32: TenantNo DestinationNo RouteNo Run AttemptNumber;
    u64: LogIndex NodeId BootId BatchNumber Epoch JobNo Timestamp Span;
}

macro_rules! texts {
    ($($type:ty),+) => {$(
        impl WireField<String> for $type {
            fn to_field(&self) -> String {
                self.to_string()
            }

            fn from_field(found: String, name: &'static str) -> Result<Self, DecodeError> {
                found.parse().map_err(|error| invalid_field_error(name, error))
            }
        }
    )+};
}

texts!(TenantId, ApiKeyId, DestinationId, RouteId, EventType, Patterns);

impl WireField<u32> for u8 {
    fn to_field(&self) -> u32 {
        (*self).into()
    }

    fn from_field(found: u32, name: &'static str) -> Result<Self, DecodeError> {
        Self::try_from(found).map_err(|_| invalid_field_error(name, found))
    }
}

impl WireField<u32> for u16 {
    fn to_field(&self) -> u32 {
        (*self).into()
    }

    fn from_field(found: u32, name: &'static str) -> Result<Self, DecodeError> {
        Self::try_from(found).map_err(|_| invalid_field_error(name, found))
    }
}

impl WireField<u32> for Partition {
    fn to_field(&self) -> u32 {
        self.number().into()
    }

    fn from_field(found: u32, name: &'static str) -> Result<Self, DecodeError> {
        Self::new(WireField::from_field(found, name)?).ok_or_else(|| invalid_field_error(name, found))
    }
}

impl WireField<u32> for ShardId {
    fn to_field(&self) -> u32 {
        self.number().into()
    }

    fn from_field(found: u32, name: &'static str) -> Result<Self, DecodeError> {
        Self::new(WireField::from_field(found, name)?).ok_or_else(|| invalid_field_error(name, found))
    }
}

impl<P, T: WireField<P>> WireField<Option<P>> for Option<T> {
    fn to_field(&self) -> Option<P> {
        self.as_ref().map(WireField::to_field)
    }

    fn from_field(found: Option<P>, name: &'static str) -> Result<Self, DecodeError> {
        found.map(|found| T::from_field(found, name)).transpose()
    }
}

impl<P, T: WireField<P>> WireField<Vec<P>> for Vec<T> {
    fn to_field(&self) -> Vec<P> {
        self.iter().map(WireField::to_field).collect()
    }

    fn from_field(found: Vec<P>, name: &'static str) -> Result<Self, DecodeError> {
        let each = found.into_iter().map(|found| T::from_field(found, name));
        each.collect()
    }
}

/// The log positions are encoded as two parallel lists of numbers, which is more compact than a list of pairs.
impl WireField<Option<proto::EventSeqs>> for Vec<EventSeq> {
    fn to_field(&self) -> Option<proto::EventSeqs> {
        Some(proto::EventSeqs {
            indexes: self.iter().map(|seq| seq.index).collect(),
            positions: self.iter().map(|seq| seq.position).collect(),
        })
    }

    fn from_field(found: Option<proto::EventSeqs>, name: &'static str) -> Result<Self, DecodeError> {
        let found = found.ok_or(DecodeError::Missing { field: name })?;
        if found.indexes.len() != found.positions.len() {
            return Err(invalid_field_error(name, "lists of different lengths"));
        }
        let pairs = found.indexes.into_iter().zip(found.positions);
        let seqs = pairs.map(|(index, position)| EventSeq { index, position });
        Ok(seqs.collect())
    }
}

/// A map of strings is encoded as name-value pairs, sorted by name.
impl WireField<Vec<proto::Attribute>> for BTreeMap<String, String> {
    fn to_field(&self) -> Vec<proto::Attribute> {
        let attributes = self.iter().map(|(name, value)| proto::Attribute {
            name: name.clone(),
            value: value.clone(),
        });
        attributes.collect()
    }

    fn from_field(found: Vec<proto::Attribute>, _: &'static str) -> Result<Self, DecodeError> {
        let attributes = found.into_iter();
        Ok(attributes
            .map(|attribute| (attribute.name, attribute.value))
            .collect())
    }
}

/// The protobuf field is omitted if all retention periods have their defaults.
impl WireField<Option<proto::Retention>> for Retention {
    fn to_field(&self) -> Option<proto::Retention> {
        (*self != Self::default()).then(|| proto::Retention {
            attempts: self.attempts.to_field(),
            events: self.events.to_field(),
            dead_letters: self.dead_letters.to_field(),
            idempotency_keys: self.idempotency_keys.to_field(),
        })
    }

    fn from_field(found: Option<proto::Retention>, _: &'static str) -> Result<Self, DecodeError> {
        let found = found.unwrap_or_default();
        Ok(Self {
            attempts: found.attempts.map(Span),
            events: found.events.map(Span),
            dead_letters: found.dead_letters.map(Span),
            idempotency_keys: found.idempotency_keys.map(Span),
        })
    }
}

/// The protobuf field is omitted if the quota sets no limits.
impl WireField<Option<proto::Quota>> for Quota {
    fn to_field(&self) -> Option<proto::Quota> {
        (*self != Self::default()).then_some(proto::Quota {
            events_per_second: self.events_per_second,
            bytes_per_second: self.bytes_per_second,
            deliveries_waiting: self.deliveries_waiting,
        })
    }

    fn from_field(found: Option<proto::Quota>, _: &'static str) -> Result<Self, DecodeError> {
        let found = found.unwrap_or_default();
        Ok(Self {
            events_per_second: found.events_per_second,
            bytes_per_second: found.bytes_per_second,
            deliveries_waiting: found.deliveries_waiting,
        })
    }
}

/// Protobuf has no 128-bit integer, so a `u128` is encoded as its upper and its lower 64 bits.
impl WireFieldPair<u64, u64> for u128 {
    fn split(&self) -> (u64, u64) {
        let [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p] = self.to_be_bytes();
        (
            u64::from_be_bytes([a, b, c, d, e, f, g, h]),
            u64::from_be_bytes([i, j, k, l, m, n, o, p]),
        )
    }

    fn join(high: u64, low: u64) -> Self {
        (Self::from(high) << 64) | Self::from(low)
    }
}

impl WireFieldPair<u64, u32> for EventSeq {
    fn split(&self) -> (u64, u32) {
        (self.index, self.position)
    }

    fn join(index: u64, position: u32) -> Self {
        Self { index, position }
    }
}

message!(
    EventId = EventId {
        partition,
        seq: (index, position),
    }
);
