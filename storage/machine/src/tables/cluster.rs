//! The cluster's own rows: the state's clock, its identity, the numbers that tenants get.

use pushrail_model::ids::{LogIndex, TenantNo};
use pushrail_model::member::MemberWish;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::keys::{ClockKey, ClusterKey, FormatKey, MemberKey, NextTenantKey, RestoredKey, VerificationKey};
use crate::store::{Read, StoreError};
use crate::tables::{Row, get};

/// The cluster's identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterRow {
    /// Random: nodes of different clusters never mix.
    pub cluster: u128,
    /// Seed of the hashes that nodes make of idempotency keys and contents.
    pub hash_key: u64,
    /// When it was initialised, in the state's time.
    pub created: Timestamp,
}

/// Says that the cluster was restored, and is not resumed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The cluster that the data come from.
    pub source: u128,
    /// The time of their last entry. Everything that the restored cluster does is later.
    pub data_time: Timestamp,
}

/// An entry at which the nodes compare their states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verification {
    /// Its place in the log.
    pub index: LogIndex,
    /// Its time.
    pub at: Timestamp,
}

/// The state's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Clock(pub(crate) Timestamp);

/// The format of the data, and how ids stand to places in the log. Absent: the first format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Format {
    pub(crate) format: u32,
    /// Of the leader that the last entry came from.
    pub(crate) term: u64,
    /// What is added to an entry's index in the ids of its events and changes.
    pub(crate) id_offset: u64,
}

/// What a partition's next tenant gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NextTenant {
    /// Its number.
    pub(crate) number: TenantNo,
    /// The highest version that a removed tenant of the partition has had, or anything that was removed from one: the
    /// next one begins above.
    pub(crate) spent_version: u64,
}

message!(
    ClusterRow = Cluster {
        cluster: (cluster_high, cluster_low),
        hash_key,
        created
    }
);
message!(Clock = Clock { 0: now });
message!(
    Format = Format {
        format,
        term,
        id_offset
    }
);
message!(
    NextTenant = NextTenant {
        number,
        spent_version
    }
);
message!(
    Restored = Restored {
        source: (source_high, source_low),
        data_time
    }
);
message!(Verification = Verification { index, at });

impl Row for RestoredKey {
    type Value = Restored;
}

impl Row for VerificationKey {
    type Value = Verification;
}

impl Row for ClockKey {
    type Value = Clock;
}

impl Row for ClusterKey {
    type Value = ClusterRow;
}

impl Row for FormatKey {
    type Value = Format;
}

impl Row for MemberKey {
    type Value = MemberWish;
}

impl Row for NextTenantKey {
    type Value = NextTenant;
}

/// What the next tenant of `partition` gets.
pub(crate) fn next_tenant(read: &dyn Read, partition: Partition) -> Result<NextTenant, StoreError> {
    let next = get(read, &NextTenantKey { partition })?;
    Ok(next.unwrap_or(NextTenant {
        number: TenantNo(1),
        spent_version: 0,
    }))
}

/// The state's time; zero before the first entry.
pub(crate) fn clock(read: &dyn Read) -> Result<Timestamp, StoreError> {
    Ok(get(read, &ClockKey {})?.map_or(Timestamp::ZERO, |Clock(now)| now))
}
