//! The settings that destinations had before they were updated. An attempt records only its destination's version, so
//! these rows are needed to find the URL that the attempt used. They are written in data format 3 and later, and are
//! deleted with the tenant.

use bytes::Bytes;

use pushrail_model::destination::Destination;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::keys::{DestinationKey, PreviousSettingsKey, TableKey};
use crate::store::{Direction, KeyRange, StoreError, StoreReader, Table};
use crate::tables::{self, RowKey};
use crate::txn::Txn;

/// The maximum number of rows that the removal of a tenant deletes one by one.
const SINGLE_DELETIONS_MAX: usize = 1024;

/// The settings that an update replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PreviousSettings {
    settings: Bytes,
}

message!(PreviousSettings = FormerSettings { settings });

impl RowKey for PreviousSettingsKey {
    type Value = PreviousSettings;
}

fn settings_key(destination_key: &DestinationKey, version: u64) -> PreviousSettingsKey {
    PreviousSettingsKey {
        partition: destination_key.partition,
        tenant: destination_key.tenant,
        destination: destination_key.destination,
        version,
    }
}

/// Stores the current settings of a destination that an update is about to change.
pub(crate) fn archive_current(
    txn: &mut Txn<'_>,
    destination_key: &DestinationKey,
    destination: &Destination,
) {
    let settings = destination.spec.settings.clone();
    tables::put(
        txn,
        &settings_key(destination_key, destination.version),
        &PreviousSettings { settings },
    );
}

/// Returns the settings that a destination had at `version`, or `None` if they have not changed since.
pub(crate) fn get_at_version(
    read: &dyn StoreReader,
    destination_key: &DestinationKey,
    version: u64,
) -> Result<Option<Bytes>, StoreError> {
    let range = KeyRange {
        start: settings_key(destination_key, version).encode(),
        end: Some(settings_key(destination_key, u64::MAX).encode()),
        direction: Direction::Ascending,
    };
    let mut found = None;
    tables::scan(read, range, |_: PreviousSettingsKey, row: PreviousSettings| {
        found = Some(row.settings);
        Ok(tables::continue_if(false))
    })?;
    Ok(found)
}

/// Deletes the previous settings of all of a tenant's destinations.
pub(crate) fn delete_all_for_tenant(
    txn: &mut Txn<'_>,
    partition: Partition,
    tenant: TenantNo,
) -> Result<(), StoreError> {
    let bound = |destination, version| PreviousSettingsKey {
        partition,
        tenant,
        destination: DestinationNo(destination),
        version,
    };
    let start = bound(0, 0).encode();
    let end = bound(u32::MAX, u64::MAX).encode();
    let range = KeyRange {
        start: start.clone(),
        end: Some(end.clone()),
        direction: Direction::Ascending,
    };
    // Delete row by row if there are few, because each range deletion in `Meta` slows down later reads of that table.
    let mut keys = Vec::new();
    tables::scan_keys(txn, range, |key: PreviousSettingsKey| {
        keys.push(key);
        Ok(tables::continue_if(keys.len() <= SINGLE_DELETIONS_MAX))
    })?;
    if keys.len() > SINGLE_DELETIONS_MAX {
        txn.delete_range(Table::Meta, start, end);
        return Ok(());
    }
    for key in &keys {
        tables::delete(txn, key);
    }
    Ok(())
}

/// Returns the keys of all rows.
pub(crate) fn all_keys(read: &dyn StoreReader) -> Result<Vec<PreviousSettingsKey>, StoreError> {
    let mut keys = Vec::new();
    tables::scan_keys(read, KeyRange::prefix(&[137]), |key: PreviousSettingsKey| {
        keys.push(key);
        Ok(tables::continue_if(true))
    })?;
    Ok(keys)
}
