//! The settings that destinations had before they were updated. An attempt records only its destination's version, so
//! these rows are needed to find the URL that the attempt used. They are written in data format 3 and later, and are
//! deleted with the tenant.

use bytes::Bytes;

use pushrail_model::destination::Destination;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::keys::{DestinationKey, FormerSettingsKey, Key};
use crate::store::{Direction, KeyRange, Read, StoreError, Table};
use crate::tables::{self, Row};
use crate::txn::Txn;

/// The maximum number of rows that the removal of a tenant deletes one by one.
const SINGLE_DELETIONS_MAX: usize = 1024;

/// The settings that an update replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FormerSettings {
    settings: Bytes,
}

message!(FormerSettings = FormerSettings { settings });

impl Row for FormerSettingsKey {
    type Value = FormerSettings;
}

fn key(of: &DestinationKey, version: u64) -> FormerSettingsKey {
    FormerSettingsKey {
        partition: of.partition,
        tenant: of.tenant,
        destination: of.destination,
        version,
    }
}

/// Stores the current settings of a destination that an update is about to change.
pub(crate) fn keep(txn: &mut Txn<'_>, of: &DestinationKey, destination: &Destination) {
    let settings = destination.spec.settings.clone();
    tables::put(txn, &key(of, destination.version), &FormerSettings { settings });
}

/// Returns the settings that a destination had at `version`, or `None` if they have not changed since.
pub(crate) fn at(read: &dyn Read, of: &DestinationKey, version: u64) -> Result<Option<Bytes>, StoreError> {
    let range = KeyRange {
        start: key(of, version).encode(),
        end: Some(key(of, u64::MAX).encode()),
        direction: Direction::Ascending,
    };
    let mut found = None;
    tables::scan(read, range, |_: FormerSettingsKey, row: FormerSettings| {
        found = Some(row.settings);
        Ok(tables::more(false))
    })?;
    Ok(found)
}

/// Deletes the previous settings of all of a tenant's destinations.
pub(crate) fn delete(txn: &mut Txn<'_>, partition: Partition, tenant: TenantNo) -> Result<(), StoreError> {
    let bound = |destination, version| FormerSettingsKey {
        partition,
        tenant,
        destination: DestinationNo(destination),
        version,
    };
    let (start, end) = (bound(0, 0).encode(), bound(u32::MAX, u64::MAX).encode());
    let range = KeyRange {
        start: start.clone(),
        end: Some(end.clone()),
        direction: Direction::Ascending,
    };
    // Delete row by row if there are few, because each range deletion in `Meta` slows down later reads of that table.
    let mut keys = Vec::new();
    tables::scan_keys(txn, range, |key: FormerSettingsKey| {
        keys.push(key);
        Ok(tables::more(keys.len() <= SINGLE_DELETIONS_MAX))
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
pub(crate) fn keys(read: &dyn Read) -> Result<Vec<FormerSettingsKey>, StoreError> {
    let mut keys = Vec::new();
    tables::scan_keys(read, KeyRange::prefix(&[137]), |key: FormerSettingsKey| {
        keys.push(key);
        Ok(tables::more(true))
    })?;
    Ok(keys)
}
