//! Queries for delivery counts. They read stored counters and never scan the deliveries.

use pushrail_model::hint::DestinationRef;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::{Partition, ShardId};

use crate::keys::{DestinationCountsKey, ShardCountKey};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;
use crate::tables::counts::ShardCount;

pub use crate::tables::counts::DestinationCounts;

/// Returns the number of a destination's deliveries in each state.
pub fn for_destination(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    destination: DestinationNo,
) -> Result<DestinationCounts, StoreError> {
    let key = DestinationCountsKey {
        partition,
        tenant,
        destination,
    };
    Ok(tables::get(read, &key)?.unwrap_or_default())
}

/// Returns the number of scheduled deliveries in a shard.
pub fn scheduled_in_shard(read: &dyn StoreReader, shard: ShardId) -> Result<u64, StoreError> {
    let ShardCount(scheduled) = tables::get(read, &ShardCountKey { shard })?.unwrap_or_default();
    Ok(scheduled)
}

/// Returns the number of scheduled deliveries for each shard that ever had one.
pub fn scheduled_by_shard(read: &dyn StoreReader) -> Result<Vec<(ShardId, u64)>, StoreError> {
    let rows = tables::read_rows::<ShardCountKey>(read, KeyRange::prefix(&[]), usize::MAX)?;
    let counts = rows
        .into_iter()
        .map(|(key, ShardCount(scheduled))| (key.shard, scheduled));
    Ok(counts.collect())
}

/// Returns every destination that has dead letters, and how many it has. Reads one row per destination.
pub fn dead_letters_by_destination(read: &dyn StoreReader) -> Result<Vec<(DestinationRef, u64)>, StoreError> {
    let mut found = Vec::new();
    tables::scan(
        read,
        KeyRange::prefix(&[]),
        |key: DestinationCountsKey, counts| {
            if counts.dead > 0 {
                found.push(((key.partition, key.tenant, key.destination), counts.dead));
            }
            Ok(tables::continue_if(true))
        },
    )?;
    Ok(found)
}
