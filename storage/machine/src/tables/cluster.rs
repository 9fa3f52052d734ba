//! The cluster-wide rows, such as the clock, the cluster's identity and the next tenant numbers.

use bytes::Bytes;
use pushrail_model::ids::{LogIndex, TenantNo};
use pushrail_model::member::DesiredMember;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::keys::{
    ClockKey, ClusterKey, FormatKey, MemberKey, NextTenantKey, RestoreOriginKey, VerificationKey,
    VerificationRoundKey,
};
use crate::store::{StoreError, StoreReader};
use crate::tables::{RowKey, get};

/// The cluster's identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterRow {
    /// The cluster's random id, which keeps a node from communicating with the nodes of another cluster.
    pub cluster: u128,
    /// The seed that nodes use to hash idempotency keys and event contents.
    pub hash_key: u64,
    /// When the cluster was initialised, in cluster time.
    pub created: Timestamp,
}

/// Marks a cluster that was restored and has not been resumed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreOrigin {
    /// The id of the cluster that the data came from.
    pub source: u128,
    /// The time of the last log entry in the restored data. Everything that the restored cluster does has a later
    /// timestamp.
    pub data_time: Timestamp,
}

/// An entry at which the nodes compare their states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationPoint {
    /// The entry's index.
    pub index: LogIndex,
    /// The entry's time.
    pub at: Timestamp,
    /// The size of the slice that is compared, or 0 for the whole state.
    pub slice_bytes: u64,
}

/// The progress of a round: a series of comparisons whose slices together cover the whole state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerificationRound {
    /// When the round started.
    pub started: Timestamp,
    /// The last comparison in which all members agreed, or 0 if there was none.
    pub agreed_index: LogIndex,
    /// When that agreement was recorded, or the start of the round if there was none.
    pub agreed_at: Timestamp,
    /// Where the next slice starts. See [`crate::digest::slice_digest`].
    pub position: Bytes,
    /// The bytes of keys and values that this round has covered.
    pub bytes: u64,
    /// The bytes that the previous round covered before its last slice.
    pub previous_bytes: u64,
}

impl VerificationRound {
    pub(crate) fn new(now: Timestamp) -> Self {
        Self {
            started: now,
            agreed_index: LogIndex(0),
            agreed_at: now,
            position: Bytes::new(),
            bytes: 0,
            previous_bytes: 0,
        }
    }
}

/// The cluster time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockRow(pub(crate) Timestamp);

/// The data format, and the mapping from log indexes to ids. Without this row, the data format is 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FormatRow {
    pub(crate) format: u32,
    /// The term of the last applied entry.
    pub(crate) term: u64,
    /// The offset that is added to a log entry's index to form the ids of its events and change log entries.
    pub(crate) id_offset: u64,
}

/// The initial values for a partition's next tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NextTenant {
    /// The tenant's number.
    pub(crate) number: TenantNo,
    /// The highest version ever used by a removed tenant of this partition, or by one of that tenant's objects. A new
    /// tenant's versions start above this value.
    pub(crate) spent_version: u64,
}

message!(
    ClusterRow = Cluster {
        cluster: (cluster_high, cluster_low),
        hash_key,
        created
    }
);
message!(ClockRow = Clock { 0: now });
message!(
    FormatRow = Format {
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
    RestoreOrigin = Restored {
        source: (source_high, source_low),
        data_time
    }
);
message!(
    VerificationPoint = Verification {
        index,
        at,
        slice_bytes
    }
);
message!(
    VerificationRound = VerificationRound {
        started,
        agreed_index,
        agreed_at,
        position,
        bytes,
        previous_bytes
    }
);

impl RowKey for VerificationRoundKey {
    type Value = VerificationRound;
}

impl RowKey for RestoreOriginKey {
    type Value = RestoreOrigin;
}

impl RowKey for VerificationKey {
    type Value = VerificationPoint;
}

impl RowKey for ClockKey {
    type Value = ClockRow;
}

impl RowKey for ClusterKey {
    type Value = ClusterRow;
}

impl RowKey for FormatKey {
    type Value = FormatRow;
}

impl RowKey for MemberKey {
    type Value = DesiredMember;
}

impl RowKey for NextTenantKey {
    type Value = NextTenant;
}

/// Returns the initial values for the next tenant of `partition`.
pub(crate) fn next_tenant_initial_values(
    read: &dyn StoreReader,
    partition: Partition,
) -> Result<NextTenant, StoreError> {
    let next = get(read, &NextTenantKey { partition })?;
    Ok(next.unwrap_or(NextTenant {
        number: TenantNo(1),
        spent_version: 0,
    }))
}

/// Returns the cluster time, which is zero before the first entry.
pub(crate) fn cluster_time(read: &dyn StoreReader) -> Result<Timestamp, StoreError> {
    Ok(get(read, &ClockKey {})?.map_or(Timestamp::ZERO, |ClockRow(now)| now))
}
