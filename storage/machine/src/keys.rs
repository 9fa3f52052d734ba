//! The keys of all tables.
//!
//! A key is a sequence of fixed-size big-endian parts, so keys sort by their first part, then by their second, and so
//! on. A string at the end takes up the rest of the key. Keys of tenant data start with the partition or shard,
//! followed by the tenant, so a query cannot read another tenant's rows by mistake. In attempt and expiry tables, the
//! day or hour comes first, before the partition.

mod part;
pub(crate) mod related;

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::email::EmailKey;
use pushrail_model::event::EventType;
use pushrail_model::ids::{
    ApiKeyId, AttemptNumber, BatchNumber, BootId, DestinationId, DestinationNo, Epoch, EventSeq, JobNo,
    NodeId, RouteId, RouteNo, Run, TenantId, TenantNo,
};
use pushrail_model::outcome::Cause;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::time::Timestamp;

use crate::store::Table;

use crate::keys::part::KeyPart;
pub(crate) use crate::keys::part::{FailureGroup, TerminatedString, prefix};

/// A key of one table.
pub(crate) trait TableKey: Sized {
    /// The table that the key belongs to.
    const TABLE: Table;

    /// Encodes the key.
    fn encode(&self) -> Vec<u8>;

    /// Decodes a key, or returns `None` if the bytes are not a valid key of this type.
    fn decode(key: &[u8]) -> Option<Self>;
}

/// Implements `TableKey` for a struct by encoding its parts in order. An optional tag is written as the first byte.
macro_rules! key_of {
    ($table:ident, $key:ident { $($part:ident),* } $(tag $tag:literal)?) => {
        impl TableKey for $key {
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
                let key = Self { $($part: KeyPart::read(parts)?),* };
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
    /// The cluster time.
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
    /// The data format.
    Meta, FormatKey {} tag 4
);
key!(
    /// The requested state of a cluster member.
    Meta, MemberKey { node: NodeId } tag 5
);
key!(
    /// An API key.
    Meta, ApiKeyKey { id: ApiKeyId } tag 6
);
key!(
    /// The requests that a node denied in one minute. `key` is the id of the API key that the requests used, or empty
    /// if they had no valid key.
    Meta, DeniedRequestsKey { minute: u32, node: NodeId, key: String } tag 7
);
key!(
    /// A registered event type.
    Meta, EventTypeKey { name: EventType } tag 100
);
key!(
    /// The schema and the example of a registered event type.
    Meta, TypeDocumentsKey { name: EventType } tag 101
);
key!(
    /// The counters of the catalogue of event types.
    Meta, TypeCountsKey {} tag 102
);
key!(
    /// A tenant's recent use of its quota.
    Meta, QuotaUseKey { partition: Partition, tenant: TenantNo } tag 8
);
key!(
    /// Marks a cluster that was restored and has not been resumed yet.
    Meta, RestoreOriginKey {} tag 80
);
key!(
    /// The portal's settings.
    Meta, PortalKey {} tag 110
);
key!(
    /// The image of the portal's logo.
    Meta, PortalImageKey {} tag 111
);
key!(
    /// The cluster's OpenID Connect issuer.
    Meta, IssuerKey {} tag 140
);
key!(
    /// The last comparison of the nodes' states.
    Meta, VerificationKey {} tag 81
);
key!(
    /// How far the nodes have compared their states.
    Meta, VerificationRoundKey {} tag 82
);
key!(
    /// A tenant.
    Tenants, TenantKey { partition: Partition, tenant: TenantNo }
);
key!(
    /// Maps a tenant's id to its number.
    TenantNames, TenantNameKey { id: TenantId }
);
key!(
    /// A destination.
    Destinations, DestinationKey { partition: Partition, tenant: TenantNo, destination: DestinationNo }
);
key!(
    /// Maps a destination's id to its number.
    DestinationNames, DestinationNameKey { partition: Partition, tenant: TenantNo, id: DestinationId }
);
key!(
    /// A route.
    Routes, RouteKey { partition: Partition, tenant: TenantNo, id: RouteId }
);
key!(
    /// A shard's assignment.
    Assignment, AssignmentKey { shard: ShardId }
);
key!(
    /// The results of a replay.
    Replays, ReplayKey { partition: Partition, tenant: TenantNo, request_id: String }
);
key!(
    /// The row that is used to detect a node's repeated batches. It holds the node's boot id and the lowest batch
    /// number for which the node awaits a response.
    Sessions, SessionKey { node: NodeId }
);
key!(
    /// The responses to a batch.
    SessionBatches, SessionBatchKey { node: NodeId, boot: BootId, number: BatchNumber }
);
key!(
    /// A stored idempotency key, identified by its hash.
    Idempotency, IdempotencyRecordKey { partition: Partition, tenant: TenantNo, hash: u128 }
);
key!(
    /// Indexes idempotency keys by the hour in which their default retention ends.
    IdempotencyExpiry, IdempotencyExpiryKey { hour: u32, partition: Partition, tenant: TenantNo, hash: u128 }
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
    /// Indexes scheduled deliveries by due time.
    Due, DueKey {
        shard: ShardId,
        tenant: TenantNo,
        destination: DestinationNo,
        due: Timestamp,
        seq: EventSeq,
    }
);
key!(
    /// Indexes scheduled deliveries by `waiting_since`.
    Waiting, WaitingKey { shard: ShardId, tenant: TenantNo, destination: DestinationNo, since: Timestamp, seq: EventSeq }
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
    /// Indexes dead letters by the day on which their default retention ends.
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
    /// The tenant's deletion cursor: the position up to which its expired events have been deleted.
    EventCursors, EventCursorKey { partition: Partition, tenant: TenantNo }
);
key!(
    /// An event that is kept past its retention.
    RetainedEvents, RetainedEventKey { partition: Partition, tenant: TenantNo, seq: EventSeq }
);
key!(
    /// The log position just after the newest event to which a backfill has added a destination, for one tenant.
    Meta, BackfillWatermarkKey { partition: Partition, tenant: TenantNo } tag 120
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
    /// A destination's attempt counters for one minute.
    MinuteCounts, MinuteCountsKey {
        hour: u32,
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        minute: u8,
    }
);
key!(
    /// A scheduled or dead delivery in its ordering group, which consists of the destination's deliveries with the same
    /// ordering key.
    Ordered, OrderingGroupKey {
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        order_group: u64,
        seq: EventSeq,
    }
);
key!(
    /// A dead letter with an ordering key that a job has yet to replay. The tag is higher than any partition, so these
    /// rows follow the ordering groups.
    Ordered, SortedDeadLetterKey {
        partition: Partition,
        tenant: TenantNo,
        job: JobNo,
        order_group: u64,
        seq: EventSeq,
    } tag 255
);
key!(
    /// The number of scheduled deliveries in a shard.
    ShardCounts, ShardCountKey { shard: ShardId }
);
key!(
    /// An attempt in the attempt log. A repeated report of the attempt has the same key.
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
    /// Indexes a tenant's attempts by start time, across destinations.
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
    /// The attempts of a tenant that one log entry recorded. These keys sort in log order.
    AttemptsByRecord, AttemptsByRecordKey {
        day: u32,
        partition: Partition,
        tenant: TenantNo,
        at: Timestamp,
        index: u64,
    }
);
key!(
    /// The time from which attempts are also indexed by the order in which they were recorded.
    Meta, RecordOrderKey {} tag 30
);
key!(
    /// The number and hash of a tenant's latest change log entry. Like the change log itself, this row is keyed by the
    /// tenant's public id, not by the tenant's internal number.
    Meta, ChangeHeadKey { partition: Partition, tenant: TenantId } tag 31
);

key!(
    /// The progress of counting dead letters by cause.
    Meta, CauseCountingKey {} tag 20
);
key!(
    /// The number of a destination's dead letters with one cause.
    CauseCounts, CauseCountKey {
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        cause: Cause,
    }
);
key!(
    /// A job.
    Jobs, JobKey { partition: Partition, tenant: TenantNo, job: JobNo }
);
key!(
    /// Marks a job as running.
        RunningJobs, RunningJobKey { partition: Partition, tenant: TenantNo, job: JobNo }
);
key!(
    /// A route as it was before it was changed or removed.
    FormerRoutes, PreviousRouteKey { partition: Partition, tenant: TenantNo, route: RouteNo }
);
key!(
    /// Maps the id of a removed destination to its number.
    FormerDestinations, RemovedDestinationKey { partition: Partition, tenant: TenantNo, id: DestinationId }
);
key!(
    /// The settings that a destination had up to and including `version`. The next update replaced them.
    Meta, PreviousSettingsKey {
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
        version: u64,
    } tag 137
);
key!(
    /// A client certificate whose tenant has not been warned of its expiry yet.
    Meta, CertificateWarningKey {
        expires: Timestamp,
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
    } tag 160
);
key!(
    /// The stored result of a request that changed settings. The key uses ids instead of internal numbers, so the row
    /// can still be found after the object is removed.
    Requests, RequestKey {
        partition: Partition,
        tenant: TerminatedString<TenantId>,
        sort: u8,
        object: TerminatedString<String>,
        act: u8,
        id: String,
    }
);
key!(
    /// Indexes stored request results by the hour after which they may be deleted.
    RequestExpiry, RequestExpiryKey {
        hour: u32,
        partition: Partition,
        tenant: TerminatedString<TenantId>,
        sort: u8,
        object: TerminatedString<String>,
        act: u8,
        id: String,
    }
);
key!(
    /// A removed destination that still has open deliveries.
    Removals, RemovalKey { partition: Partition, tenant: TenantNo, destination: DestinationNo }
);
key!(
    /// The progress of removing a tenant and all its contents.
    Meta, TenantRemovalKey { partition: Partition, tenant: TenantNo } tag 130
);
key!(
    /// A change log entry. The key uses the tenant's id, so entries are still found after the tenant is removed.
    Changes, ChangeKey { partition: Partition, tenant: TerminatedString<TenantId>, at: Timestamp, seq: EventSeq }
);
key!(
    /// Indexes the change log entries of all tenants by time.
    ChangesByTime, ChangeByTimeKey { at: Timestamp, seq: EventSeq, partition: Partition, tenant: TenantId }
);
key!(
    /// Indexes an event by the hash of one search term.
    EventIndex, EventIndexKey { partition: Partition, tenant: TenantNo, hash: u64, seq: EventSeq }
);
key!(
    /// Indexes attempts that failed, and attempts that counted as delivered although their status was not 2xx.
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
    /// Records which of the stored events and attempts the search indexes cover.
    Meta, IndexCoverageKey {} tag 60
);
key!(
    /// The result of a transform, keyed by the attempt that ran it.
    Transformed, TransformResultKey {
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
    /// The key that decrypts a private event's payload.
    WorkingKeys, WorkingKeyRowKey { partition: Partition, tenant: TenantNo, seq: EventSeq }
);
key!(
    /// The last log entry that erased one kind of data. `what` is an `ErasureKind` value.
    Meta, ErasureKey { what: u8 } tag 70
);
key!(
    /// The latest erasure of a tenant's payloads.
    Meta, ExpungeKey { partition: Partition, tenant: TenantNo } tag 71
);
key!(
    /// A tenant's contact addresses.
    Meta, ContactsKey { partition: Partition, tenant: TenantNo } tag 180
);
key_of!(Meta, EmailKey { partition, tenant, created, number } tag 181);
key!(
    /// Indexes the emails of all tenants by the time at which they were queued.
    Meta, EmailByTimeKey { created: Timestamp, email: EmailKey } tag 182
);
key!(
    /// Indexes pending emails by due time.
    Meta, EmailDueKey { due: Timestamp, email: EmailKey } tag 183
);

// An email's key is the last part of its index keys.
impl KeyPart for EmailKey {
    fn write(&self, key: &mut Vec<u8>) {
        key.extend(self.encode());
    }

    fn read(rest: &mut &[u8]) -> Option<Self> {
        Self::decode(std::mem::take(rest))
    }
}

#[cfg(test)]
mod tests;
