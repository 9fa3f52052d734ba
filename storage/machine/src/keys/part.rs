//! The encoding of key parts. Numbers are big-endian, so their bytes sort numerically. A string is stored as UTF-8 and
//! takes up the rest of the key.

use pushrail_model::event::EventType;
use pushrail_model::ids::{
    ApiKeyId, AttemptNumber, BatchNumber, BootId, DestinationId, DestinationNo, Epoch, EventSeq, JobNo,
    NodeId, RouteId, RouteNo, Run, TenantId, TenantNo,
};
use pushrail_model::outcome::Cause;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::time::Timestamp;

use crate::codec::wire::WireField as _;

/// A part of a key: a fixed-size value, or a string that ends the key.
pub(crate) trait KeyPart: Sized {
    /// Appends the part to `key`.
    fn write(&self, key: &mut Vec<u8>);

    /// Reads the part from the front of `rest`, and advances `rest`.
    fn read(rest: &mut &[u8]) -> Option<Self>;
}

/// Encodes the leading parts of a key, as a prefix for scans.
pub(crate) fn prefix(parts: &[&dyn PrefixPart]) -> Vec<u8> {
    let mut key = Vec::with_capacity(24);
    for part in parts {
        part.append(&mut key);
    }
    key
}

/// An object-safe form of `KeyPart`, for [`prefix`].
pub(crate) trait PrefixPart {
    /// Appends the part to `key`.
    fn append(&self, key: &mut Vec<u8>);
}

impl<T: KeyPart> PrefixPart for T {
    fn append(&self, key: &mut Vec<u8>) {
        self.write(key);
    }
}

macro_rules! number_parts {
    ($($type:ty),+) => {$(
        impl KeyPart for $type {
            fn write(&self, key: &mut Vec<u8>) {
                key.extend_from_slice(&self.to_be_bytes());
            }

            fn read(rest: &mut &[u8]) -> Option<Self> {
                let (bytes, after) = rest.split_first_chunk()?;
                *rest = after;
                Some(Self::from_be_bytes(*bytes))
            }
        }
    )+};
}

number_parts!(u8, u16, u32, u64, u128);

macro_rules! newtype_parts {
    ($($type:ident),+) => {$(
        impl KeyPart for $type {
            fn write(&self, key: &mut Vec<u8>) {
                self.0.write(key);
            }

            fn read(rest: &mut &[u8]) -> Option<Self> {
                Some(Self(KeyPart::read(rest)?))
            }
        }
    )+};
}

newtype_parts!(
    TenantNo,
    DestinationNo,
    RouteNo,
    NodeId,
    BootId,
    BatchNumber,
    Epoch,
    Run,
    AttemptNumber,
    JobNo,
    Timestamp
);

macro_rules! checked_parts {
    ($($type:ident),+) => {$(
        impl KeyPart for $type {
            fn write(&self, key: &mut Vec<u8>) {
                self.number().write(key);
            }

            fn read(rest: &mut &[u8]) -> Option<Self> {
                Self::new(KeyPart::read(rest)?)
            }
        }
    )+};
}

checked_parts!(Partition, ShardId);

macro_rules! name_parts {
    ($($type:ty),+) => {$(
        impl KeyPart for $type {
            fn write(&self, key: &mut Vec<u8>) {
                key.extend_from_slice(self.as_str().as_bytes());
            }

            fn read(rest: &mut &[u8]) -> Option<Self> {
                std::str::from_utf8(std::mem::take(rest)).ok()?.parse().ok()
            }
        }
    )+};
}

name_parts!(ApiKeyId, DestinationId, EventType, RouteId, String);

impl KeyPart for TenantId {
    fn write(&self, key: &mut Vec<u8>) {
        key.extend_from_slice(self.as_str().as_bytes());
    }

    fn read(rest: &mut &[u8]) -> Option<Self> {
        match std::mem::take(rest) {
            // The change log uses an empty tenant id for changes that concern the whole cluster.
            [] => Some(Self::cluster_scope()),
            name => std::str::from_utf8(name).ok()?.parse().ok(),
        }
    }
}

/// A string in the middle of a key. It is terminated by a zero byte, which no id contains.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TerminatedString<T>(pub(crate) T);

impl<T: KeyPart> KeyPart for TerminatedString<T> {
    fn write(&self, key: &mut Vec<u8>) {
        self.0.write(key);
        key.push(0);
    }

    fn read(rest: &mut &[u8]) -> Option<Self> {
        let end = rest.iter().position(|&byte| byte == 0)?;
        let (mut name, after) = rest.split_at_checked(end)?;
        *rest = after.get(1..)?;
        KeyPart::read(&mut name).map(Self)
    }
}

impl KeyPart for EventSeq {
    fn write(&self, key: &mut Vec<u8>) {
        key.extend_from_slice(&self.to_bytes());
    }

    fn read(rest: &mut &[u8]) -> Option<Self> {
        let (bytes, after) = rest.split_first_chunk()?;
        *rest = after;
        Some(Self::from_bytes(*bytes))
    }
}

/// The cause and status code under which an attempt is listed in the index of failed attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FailureGroup {
    /// The cause of the failure, or `None` if the attempts were delivered.
    pub(crate) cause: Option<Cause>,
    /// The response's status code, or 0 if there was none.
    pub(crate) status: u16,
}

impl KeyPart for FailureGroup {
    fn write(&self, key: &mut Vec<u8>) {
        match self.cause {
            Some(cause) => cause.write(key),
            None => key.push(0),
        }
        self.status.write(key);
    }

    fn read(rest: &mut &[u8]) -> Option<Self> {
        let cause = match rest.first()? {
            0 => u8::read(rest).map(|_| None),
            _ => Cause::read(rest).map(Some),
        };
        Some(Self {
            cause: cause?,
            status: KeyPart::read(rest)?,
        })
    }
}

// Invariant: keys store a cause as its protobuf enum number, which never changes.
impl KeyPart for Cause {
    fn write(&self, key: &mut Vec<u8>) {
        key.push(self.to_field().to_le_bytes()[0]);
    }

    fn read(rest: &mut &[u8]) -> Option<Self> {
        Self::from_field(u8::read(rest)?.into(), "cause").ok()
    }
}
