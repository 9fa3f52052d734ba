//! Turns the state of one cluster into the initial state of a new cluster, which waits for `ResumeCluster`.
//!
//! Invariant: until the new cluster is resumed, no node owns a shard, so no attempt starts, and all retry windows are
//! paused.

use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::{Epoch, LogIndex, NodeId};
use pushrail_model::shard::Ownership;

use crate::command::Entry;
use crate::context::ApplyContext;
use crate::keys::{
    ClusterKey, DestinationKey, MemberKey, RestoreOriginKey, SessionBatchKey, SessionKey, TableKey,
    VerificationRoundKey,
};
use crate::query::{self, ClusterRow, RestoreOrigin};
use crate::store::{KeyRange, StoreError};
use crate::txn::Txn;
use crate::{format, id_offset, tables};

/// The placeholder owner of a restored cluster's shards. No member has this id. The shards are assigned to this
/// placeholder because deleting their assignments would also lose their epochs.
pub const NO_OWNER: NodeId = NodeId(0);

/// Converts the state of the cluster `source` into the state of the new `cluster`. The changes are made as if a log
/// entry with this `term` and `index` had made them.
pub fn restore(
    txn: &mut Txn<'_>,
    source: ClusterRow,
    cluster: u128,
    term: u64,
    index: LogIndex,
) -> Result<(), StoreError> {
    let data_time = query::cluster_time(txn)?;
    // Keep the hash key, because stored idempotency keys are looked up with it.
    tables::put(txn, &ClusterKey {}, &ClusterRow { cluster, ..source });
    tables::put(
        txn,
        &RestoreOriginKey {},
        &RestoreOrigin {
            source: source.cluster,
            data_time,
        },
    );
    // Delete all rows that are keyed by node id, because the new cluster's nodes may reuse the old nodes' ids.
    for node in query::members::desired_members(txn)?.into_keys() {
        tables::delete(txn, &MemberKey { node });
    }
    clear_table::<SessionKey>(txn)?;
    clear_table::<SessionBatchKey>(txn)?;
    // The new nodes have compared nothing yet, and the age of the backup must not make their first round late.
    tables::delete(txn, &VerificationRoundKey {});

    let entry = Entry {
        index,
        term,
        time: data_time,
        batches: Vec::new(),
    };
    let current = format::current(txn)?;
    let id_offset = id_offset::ensure_offset_for_entry(txn, term, index, data_time)?;
    let mut context = ApplyContext::new(txn, &entry, data_time, id_offset, current);
    context.advance_clock();
    // Raise the data format to 2. In format 1, the new cluster would reuse the event ids that the source cluster issued
    // after the backup.
    format::raise(&mut context, FORMAT_V2)?;
    for (shard, ownership) in query::assignment::list_all(context.txn)? {
        let unowned = Ownership {
            owner: NO_OWNER,
            epoch: Epoch(ownership.epoch.0 + 1),
            moving_to: None,
        };
        context.put_shard_ownership(shard, &unowned);
    }
    for (key, mut destination) in
        tables::read_rows::<DestinationKey>(context.txn, KeyRange::prefix(&[]), usize::MAX)?
    {
        destination.held_since.get_or_insert(data_time);
        context.put_destination(key.partition, key.tenant, &destination);
    }
    context.write_deferred_rows().map(drop)
}

fn clear_table<K: TableKey>(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    let mut keys: Vec<K> = Vec::new();
    tables::scan_keys(txn, KeyRange::prefix(&[]), |key| {
        keys.push(key);
        Ok(tables::continue_if(true))
    })?;
    for key in &keys {
        tables::delete(txn, key);
    }
    Ok(())
}
