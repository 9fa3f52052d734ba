//! The key of every table: fixed big-endian parts, so that keys sort as their parts do. A name at the end is the
//! rest of the key. Keys of tenant data begin with partition or shard and tenant (the attempt and expiry tables:
//! after the day or hour), so that no query can cross tenants by mistake.

mod part;
pub(crate) mod related;

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{
    ApiKeyId, AttemptNumber, BatchNumber, BootId, DestinationId, DestinationNo, Epoch, EventSeq, JobNo,
    NodeId, RouteId, RouteNo, Run, TenantId, TenantNo,
};
use pushrail_model::outcome::Cause;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::time::Timestamp;

use crate::store::Table;

use crate::keys::part::Part;
pub(crate) use crate::keys::part::{Ended, FailureGroup, prefix};

/// A key of one table.
pub(crate) trait Key: Sized {
    /// The table.
    const TABLE: Table;

    /// As bytes.
    fn encode(&self) -> Vec<u8>;

    /// From bytes; `None` where they are no such key.
    fn decode(key: &[u8]) -> Option<Self>;
}

/// Makes a struct of parts the key of a table, in the order of its parts; a tag is a first byte of its own.
macro_rules! key_of {
    ($table:ident, $key:ident { $($part:ident),* } $(tag $tag:literal)?) => {
        impl Key for $key {
            const TABLE: Table = Table::$table;

            fn encode(&self) -> Vec<u8> {
                let mut key = Vec::with_capacity(64);
                $(key.push($tag);)?
                $(self.$part.write(&mut key);)*
                key
            }

            fn decode(mut rest: &[u8]) -> Option<Self> {
                let parts = &mut rest;
                $((u8::read(parts)? == $tag).then_some(())?;)?
                let key = Self { $($part: Part::read(parts)?),* };
                parts.is_empty().then_some(key)
            }
        }
    };
}

macro_rules! key {
    ($(#[$doc:meta])* $table:ident, $key:ident { $($part:ident: $type:ty),* $(,)? } $(tag $tag:literal)?) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) struct $key {
            $(pub(crate) $part: $type,)*
        }

        key_of!($table, $key { $($part),* } $(tag $tag)?);
    };
}

key!(
    /// The state's clock.
    Meta, ClockKey {} tag 1
);
key!(
    /// The cluster's identity.
    Meta, ClusterKey {} tag 2
);
key!(
    /// The number that a partition's next tenant gets.
    Meta, NextTenantKey { partition: Partition } tag 3
);
key!(
    /// The format of the data.
    Meta, FormatKey {} tag 4
);
key!(
    /// What was asked for of a member of the cluster.
    Meta, MemberKey { node: NodeId } tag 5
);
key!(
    /// A key for the API.
    Meta, ApiKeyKey { id: ApiKeyId } tag 6
);
key!(
    /// Requests that a node refused in a minute since the epoch; the key that they came with, or nothing.
    Meta, DeniedKey { minute: u32, node: NodeId, key: String } tag 7
);
key!(
    /// What a tenant with a quota published lately.
    Meta, QuotaUseKey { partition: Partition, tenant: TenantNo } tag 8
);
key!(
    /// The cluster was restored, and is not resumed yet.
    Meta, RestoredKey {} tag 80
);
key!(
    /// The last comparison of the nodes' states.
    Meta, VerificationKey {} tag 81
);
key!(
    /// A tenant.
    Tenants, TenantKey { partition: Partition, tenant: TenantNo }
);
key!(
    /// A tenant's name.
    TenantNames, TenantNameKey { id: TenantId }
);
key!(
    /// A destination.
    Destinations, DestinationKey { partition: Partition, tenant: TenantNo, destination: DestinationNo }
);
key!(
    /// A destination's name.
    DestinationNames, DestinationNameKey { partition: Partition, tenant: TenantNo, id: DestinationId }
);
key!(
    /// A route.
    Routes, RouteKey { partition: Partition, tenant: TenantNo, id: RouteId }
);
key!(
    /// Who owns a shard.
    Assignment, AssignmentKey { shard: ShardId }
);
key!(
    /// A replay.
    Replays, ReplayKey { partition: Partition, tenant: TenantNo, request_id: String }
);
key!(
    /// A node's present boot.
    Sessions, SessionKey { node: NodeId }
);
key!(
    /// A batch that was answered.
    SessionBatches, SessionBatchKey { node: NodeId, boot: BootId, number: BatchNumber }
);
key!(
    /// An idempotency key that is taken, by its hash.
    Idempotency, KeptKeyKey { partition: Partition, tenant: TenantNo, hash: u128 }
);
key!(
    /// The hour after which an idempotency key may go.
    IdempotencyExpiry, KeptKeyExpiryKey { hour: u32, partition: Partition, tenant: TenantNo, hash: u128 }
);
key!(
    /// An event.
    Events, EventKey { partition: Partition, tenant: TenantNo, seq: EventSeq }
);
key_of!(
    Deliveries,
    DeliveryKey {
        partition,
        tenant,
        destination,
        seq
    }
);
key!(
    /// When a delivery is next to be tried.
    Due, DueKey {
        shard: ShardId,
        tenant: TenantNo,
        destination: DestinationNo,
        due: Timestamp,
        seq: EventSeq,
    }
);
key!(
    /// A dead letter.
    DeadLetters, DeadLetterKey {
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        died: Timestamp,
        seq: EventSeq,
    }
);
key!(
    /// The day after which a dead letter may go.
    DeadLetterExpiry, DeadLetterExpiryKey {
        day: u32,
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        died: Timestamp,
        seq: EventSeq,
    }
);
key!(
    /// Up to where a tenant's events are gone.
    EventCursors, EventCursorKey { partition: Partition, tenant: TenantNo }
);
key!(
    /// An event that outlives its retention.
    RetainedEvents, RetainedKey { partition: Partition, tenant: TenantNo, seq: EventSeq }
);
key!(
    /// A destination's counters.
    DestinationCounts, DestinationCountsKey {
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
    }
);
key!(
    /// What came of a destination's attempts in a minute of an hour.
    MinuteCounts, MinuteCountsKey {
        hour: u32,
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        minute: u8,
    }
);
key!(
    /// An open delivery among those of its ordering key.
    Ordered, OrderedKey {
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        order_group: u64,
        seq: EventSeq,
    }
);
key!(
    /// A shard's counter.
    ShardCounts, ShardCountKey { shard: ShardId }
);
key!(
    /// An attempt's identity: what the attempt log finds it and its repeats by.
    Attempts, AttemptKey {
        day: u32,
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        start: Timestamp,
        seq: EventSeq,
        run: Run,
        number: AttemptNumber,
        epoch: Epoch,
    }
);
key!(
    /// The same attempt among all of its tenant.
    AttemptsByTenant, AttemptByTenantKey {
        day: u32,
        partition: Partition,
        tenant: TenantNo,
        start: Timestamp,
        destination: DestinationNo,
        seq: EventSeq,
        run: Run,
        number: AttemptNumber,
        epoch: Epoch,
    }
);
key!(
    /// The attempts of a tenant that one entry recorded, in the order of the log.
    AttemptsByRecord, AttemptsByRecordKey {
        day: u32,
        partition: Partition,
        tenant: TenantNo,
        at: Timestamp,
        index: u64,
    }
);
key!(
    /// Since when attempts are listed by their record.
    Meta, RecordOrderKey {} tag 30
);
key!(
    /// The last change of a tenant's chain; by its name, as the changes themselves.
    Meta, ChangeHeadKey { partition: Partition, tenant: TenantId } tag 31
);

key!(
    /// How far the dead letters have been counted by their causes.
    Meta, CauseCountingKey {} tag 20
);
key!(
    /// How many dead letters of a destination failed of a cause.
    CauseCounts, CauseCountKey {
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        cause: Cause,
    }
);
key!(
    /// A job over dead letters.
    Jobs, JobKey { partition: Partition, tenant: TenantNo, job: JobNo }
);
key!(
    /// The same job, while it runs.
        RunningJobs, RunningJobKey { partition: Partition, tenant: TenantNo, job: JobNo }
);
key!(
    /// A route as it was before it was changed or removed.
    FormerRoutes, FormerRouteKey { partition: Partition, tenant: TenantNo, route: RouteNo }
);
key!(
    /// A name that a removed destination bore.
    FormerDestinations, FormerDestinationKey { partition: Partition, tenant: TenantNo, id: DestinationId }
);
key!(
    /// A request on settings: what it asked of which object, by names, so that it is found after these have gone.
    Requests, RequestKey {
        partition: Partition,
        tenant: Ended<TenantId>,
        sort: u8,
        object: Ended<String>,
        act: u8,
        id: String,
    }
);
key!(
    /// The hour after which a request may be forgotten.
    RequestExpiry, RequestExpiryKey {
        hour: u32,
        partition: Partition,
        tenant: Ended<TenantId>,
        sort: u8,
        object: Ended<String>,
        act: u8,
        id: String,
    }
);
key!(
    /// A removed destination that still has open deliveries.
    Removals, RemovalKey { partition: Partition, tenant: TenantNo, destination: DestinationNo }
);
key!(
    /// A change: by the tenant's name, so that what was done to one that is gone is still found.
    Changes, ChangeKey { partition: Partition, tenant: Ended<TenantId>, at: Timestamp, seq: EventSeq }
);
key!(
    /// The same change among all.
    ChangesByTime, ChangeByTimeKey { at: Timestamp, seq: EventSeq, partition: Partition, tenant: TenantId }
);
key!(
    /// An event by one thing that it is found by.
    EventIndex, EventIndexKey { partition: Partition, tenant: TenantNo, hash: u64, seq: EventSeq }
);
key!(
    /// An attempt that failed, or that was delivered with a status that is none of success.
    FailedAttempts, FailedAttemptKey {
        day: u32,
        partition: Partition,
        tenant: TenantNo,
        failure: FailureGroup,
        start: Timestamp,
        destination: DestinationNo,
        seq: EventSeq,
        run: Run,
        number: AttemptNumber,
        epoch: Epoch,
    }
);
key!(
    /// How far the indexes reach back.
    Meta, IndexReachKey {} tag 60
);
key!(
    /// What a transform returned, by the attempt that ran it.
    Transformed, TransformedKey {
        partition: Partition,
        tenant: TenantNo,
        seq: EventSeq,
        destination: DestinationNo,
        run: Run,
        number: AttemptNumber,
        epoch: Epoch,
    }
);
key!(
    /// The key to a private event.
    WorkingKeys, HeldKeyKey { partition: Partition, tenant: TenantNo, seq: EventSeq }
);
key!(
    /// The last entry that erased rows of one type.
    Meta, ErasureKey { what: u8 } tag 70
);
key!(
    /// The latest erasure of a tenant's payloads.
    Meta, ExpungeKey { partition: Partition, tenant: TenantNo } tag 71
);

#[cfg(test)]
mod tests;
