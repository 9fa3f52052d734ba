//! Identifiers: names that callers choose, numbers that the state machine assigns, and public ids built from them.
//! Invariant: the text form of an id never changes, because `apply` stores and hashes it.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::base32;
use crate::limits;
use crate::shard::Partition;

/// A string is not a valid id of the expected kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{value}` is not a valid {kind}: expected {rule}")]
pub struct InvalidId {
    /// The expected kind of id, such as `tenant id` or `event id`.
    pub kind: &'static str,
    /// The rule that the string violates.
    pub rule: &'static str,
    /// The string, truncated to a readable length.
    pub value: String,
}

fn invalid_id_error(kind: &'static str, rule: &'static str, value: &str) -> InvalidId {
    InvalidId {
        kind,
        rule,
        value: value.chars().take(80).collect(),
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $type:ident, $kind:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $type(Arc<str>);

        impl $type {
            /// Returns the id as a string.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $type {
            type Err = InvalidId;

            /// Parses an id. The allowed characters cover the ids that products commonly use. `.` and `..` are rejected
            /// because they have a special meaning in paths.
            fn from_str(text: &str) -> Result<Self, InvalidId> {
                let rule = "1 to 128 ASCII letters, digits, `-`, `_` or `.` (but not `.` or `..` alone)";
                let known = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
                let fits = (1..=limits::NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(known);
                if !fits || matches!(text, "." | "..") {
                    return Err(invalid_id_error($kind, rule, text));
                }
                Ok(Self(text.into()))
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

name!(
    /// A tenant's public id, chosen by the caller or generated.
    TenantId,
    "tenant id"
);
impl TenantId {
    /// Returns the empty id, which the change log uses for changes to the cluster itself. Callers cannot use it.
    pub fn cluster_scope() -> Self {
        Self(Arc::from(""))
    }
}

name!(
    /// A destination's public id, unique within its tenant.
    DestinationId,
    "destination id"
);
name!(
    /// A route's public id, unique within its tenant.
    RouteId,
    "route id"
);
name!(
    /// An API key's public id.
    ApiKeyId,
    "API key id"
);

macro_rules! number {
    ($(#[$doc:meta])* $type:ident, $inner:ty) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $type(pub $inner);

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number!(
    /// A tenant's number in storage keys. It is unique within the partition and never reused.
    TenantNo, u32
);
number!(
    /// A destination's number in storage keys. It is unique within the tenant and never reused.
    DestinationNo, u32
);
number!(
    /// A route's number in routing decisions. It is unique within the tenant and never reused.
    RouteNo, u32
);
number!(
    /// A node's id, which is never reused.
    NodeId, u64
);
number!(
    /// An index in the replicated log.
    LogIndex, u64
);
number!(
    /// Identifies one start of a node's process. The id is higher each time the node starts.
    BootId, u64
);
number!(
    /// The sequence number of a batch of commands that a node proposes. It restarts at 1 whenever the node starts.
    BatchNumber, u64
);
number!(
    /// A counter that increases whenever a shard is assigned to an owner.
    Epoch, u64
);
number!(
    /// The number of a delivery's run, a series of attempts. It starts at 1 and increases with each replay.
    Run, u32
);
number!(
    /// An attempt's number within its run, from 1.
    AttemptNumber, u32
);

number!(
    /// A job's number within its tenant, starting at 1.
    JobNo, u64
);

/// A job's public id, `job_…`: its number within its tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub JobNo);

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "job_{}", self.0)
    }
}

impl FromStr for JobId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let number = text.strip_prefix("job_").and_then(|digits| digits.parse().ok());
        let number = number.filter(|number| format!("job_{number}") == text);
        number
            .map(|number| Self(JobNo(number)))
            .ok_or_else(|| invalid_id_error("job id", "`job_` followed by a number", text))
    }
}

/// An event's position in the log: the index of its entry, and its position among that entry's events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventSeq {
    /// The index of the entry that accepted the event.
    pub index: u64,
    /// The event's position among the events of that entry, starting at 0.
    pub position: u32,
}

impl EventSeq {
    /// A position that sorts before every event.
    pub const ZERO: Self = Self {
        index: 0,
        position: 0,
    };

    /// Returns the big-endian encoding that keys use.
    pub fn to_bytes(self) -> [u8; 12] {
        let mut out = [0; 12];
        out[..8].copy_from_slice(&self.index.to_be_bytes());
        out[8..].copy_from_slice(&self.position.to_be_bytes());
        out
    }

    /// Decodes the output of [`EventSeq::to_bytes`].
    pub fn from_bytes(bytes: [u8; 12]) -> Self {
        let [a, b, c, d, e, f, g, h, i, j, k, l] = bytes;
        Self {
            index: u64::from_be_bytes([a, b, c, d, e, f, g, h]),
            position: u32::from_be_bytes([i, j, k, l]),
        }
    }
}

/// An event's public id, `evt_…`. It encodes the partition and the log position, so ids sort in order of acceptance and
/// an event can be looked up without an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventId {
    /// The tenant's partition.
    pub partition: Partition,
    /// The event's position in the log.
    pub seq: EventSeq,
}

impl EventId {
    fn to_bytes(self) -> [u8; 14] {
        let mut out = [0; 14];
        out[..2].copy_from_slice(&self.partition.number().to_be_bytes());
        out[2..].copy_from_slice(&self.seq.to_bytes());
        out
    }

    fn from_slice(bytes: &[u8]) -> Option<Self> {
        let (partition, seq) = bytes.split_first_chunk::<2>()?;
        let seq: [u8; 12] = seq.try_into().ok()?;
        Some(Self {
            partition: Partition::new(u16::from_be_bytes(*partition))?,
            seq: EventSeq::from_bytes(seq),
        })
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "evt_{}", base32::encode(&self.to_bytes()))
    }
}

impl FromStr for EventId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        text.strip_prefix("evt_")
            .and_then(base32::decode::<14>)
            .and_then(|bytes| Self::from_slice(&bytes))
            .ok_or_else(|| invalid_id_error("event id", "`evt_` followed by 23 base32 characters", text))
    }
}

/// A delivery's public id, `dlv_…`. It encodes the event and an index into the event's list of destinations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeliveryId {
    /// The event to deliver.
    pub event: EventId,
    /// The index of the delivery's destination in the event's list of destinations, starting at 0.
    pub destination_index: u16,
}

impl DeliveryId {
    fn to_bytes(self) -> [u8; 16] {
        let mut out = [0; 16];
        out[..14].copy_from_slice(&self.event.to_bytes());
        out[14..].copy_from_slice(&self.destination_index.to_be_bytes());
        out
    }

    fn from_slice(bytes: &[u8]) -> Option<Self> {
        let (event, destination_index) = bytes.split_at_checked(14)?;
        Some(Self {
            event: EventId::from_slice(event)?,
            destination_index: u16::from_be_bytes(destination_index.try_into().ok()?),
        })
    }
}

impl fmt::Display for DeliveryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "dlv_{}", base32::encode(&self.to_bytes()))
    }
}

impl FromStr for DeliveryId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        text.strip_prefix("dlv_")
            .and_then(base32::decode::<16>)
            .and_then(|bytes| Self::from_slice(&bytes))
            .ok_or_else(|| invalid_id_error("delivery id", "`dlv_` followed by 26 base32 characters", text))
    }
}

/// An attempt's public id, `att_…`. It encodes the delivery, the run, the attempt number and the shard's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AttemptId {
    /// The delivery that was attempted.
    pub delivery: DeliveryId,
    /// The run that the attempt belongs to.
    pub run: Run,
    /// The attempt's number within the run.
    pub number: AttemptNumber,
    /// The shard's epoch at the time of the attempt.
    pub epoch: Epoch,
}

impl AttemptId {
    /// Parses `text` as an attempt id, and returns the id of the attempt's event.
    pub(crate) fn parse_event_id(text: &str) -> Option<EventId> {
        let bytes = base32::decode::<32>(text.strip_prefix("att_")?)?;
        EventId::from_slice(&bytes[..14])
    }
}

impl fmt::Display for AttemptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = [0; 32];
        bytes[..16].copy_from_slice(&self.delivery.to_bytes());
        bytes[16..20].copy_from_slice(&self.run.0.to_be_bytes());
        bytes[20..24].copy_from_slice(&self.number.0.to_be_bytes());
        bytes[24..].copy_from_slice(&self.epoch.0.to_be_bytes());
        write!(f, "att_{}", base32::encode(&bytes))
    }
}

/// The public id of a change log entry, `chg_…`. It encodes the log position, so ids sort chronologically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChangeId(pub EventSeq);

impl fmt::Display for ChangeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "chg_{}", base32::encode(&self.0.to_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_ids_round_trip_through_strings() {
        let event = EventId {
            partition: Partition::for_tenant(&"acme".parse().unwrap()),
            seq: EventSeq {
                index: 77_000,
                position: 12,
            },
        };
        let delivery = DeliveryId {
            event,
            destination_index: 3,
        };

        assert_eq!(event.to_string().parse::<EventId>(), Ok(event));
        assert_eq!(delivery.to_string().parse::<DeliveryId>(), Ok(delivery));
        assert_eq!(event.to_string().len(), 27);
        assert_eq!("job_17".parse::<JobId>(), Ok(JobId(JobNo(17))));
        for invalid in ["job_", "job_017", "job_+1", "17", "evt_17"] {
            assert!(invalid.parse::<JobId>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn names_accept_common_id_formats() {
        let longest = "x".repeat(128);
        for valid in ["acme-1", "cus_9s6XKzk", "Acme.eu", "...", "-", "7", &longest] {
            assert_eq!(valid.parse::<TenantId>().unwrap().as_str(), valid);
        }
        for invalid in ["", ".", "..", "a b", "a/b", "a:b", "ä", "a\0", &"x".repeat(129)] {
            assert!(invalid.parse::<TenantId>().is_err(), "{invalid}");
        }
    }
}
