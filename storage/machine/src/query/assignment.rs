//! Queries for the assignment of shards to nodes.

use pushrail_model::shard::{Ownership, ShardId};

use crate::keys::AssignmentKey;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

/// Returns every shard that has an owner, in order.
pub fn list_all(read: &dyn StoreReader) -> Result<Vec<(ShardId, Ownership)>, StoreError> {
    let rows = tables::read_rows::<AssignmentKey>(read, KeyRange::prefix(&[]), usize::MAX)?;
    Ok(rows
        .into_iter()
        .map(|(key, ownership)| (key.shard, ownership))
        .collect())
}

/// Returns a shard's assignment.
pub fn for_shard(read: &dyn StoreReader, shard: ShardId) -> Result<Option<Ownership>, StoreError> {
    tables::get(read, &AssignmentKey { shard })
}
