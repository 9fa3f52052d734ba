//! Typed access to tables: maps each key type to its value type, and encodes and decodes both. Each table is written
//! only by the module that owns it, such as `lifecycle`, `attempts` or a command's handler.

pub(crate) mod api_keys;
pub(crate) mod certificate_warnings;
pub(crate) mod change_heads;
pub(crate) mod cluster;
pub(crate) mod counts;
pub(crate) mod emails;
pub(crate) mod event_types;
pub(crate) mod events;
pub(crate) mod expunges;
pub(crate) mod idempotency;
pub(crate) mod index_coverage;
pub(crate) mod issuer;
pub(crate) mod names;
pub(crate) mod portal;
pub(crate) mod previous_settings;
pub(crate) mod quota;
pub(crate) mod recorded;
pub(crate) mod removed;
pub(crate) mod requests;
pub(crate) mod retained;
pub(crate) mod sessions;
pub(crate) mod transformed;

use std::fmt::Write;
use std::ops::ControlFlow;

use bytes::Bytes;
use prost::Message;

use pushrail_model::attempt::AttemptRecord;
use pushrail_model::change::Change;
use pushrail_model::dead_letter::DeadLetter;
use pushrail_model::delivery::{Delivery, DeliveryKey};
use pushrail_model::destination::Destination;
use pushrail_model::job::Job;
use pushrail_model::replay::ReplayRecord;
use pushrail_model::route::Route;
use pushrail_model::shard::Ownership;
use pushrail_model::tenant::Tenant;

use crate::codec::{DecodeError, WireMessage, decode, encode};
use crate::keys::{
    AssignmentKey, AttemptByTenantKey, AttemptKey, ChangeByTimeKey, ChangeKey, DeadLetterExpiryKey,
    DeadLetterKey, DestinationKey, DueKey, EventIndexKey, FailedAttemptKey, IdempotencyExpiryKey, JobKey,
    OrderingGroupKey, PreviousRouteKey, ReplayKey, RequestExpiryKey, RouteKey, RunningJobKey,
    SortedDeadLetterKey, TableKey, TenantKey, WaitingKey,
};
use crate::store::{KeyRange, StoreError, StoreReader, Table};
use crate::txn::Txn;

/// A key whose row has a value.
pub(crate) trait RowKey: TableKey {
    /// The type of the value.
    type Value: WireMessage<Message: Message + Default>;
}

/// A key whose row has no value, such as an index entry. Only the row's presence matters.
pub(crate) trait MarkerKey: TableKey {}

macro_rules! rows {
    ($($key:ty => $value:ty),+ $(,)?) => {
        $(impl RowKey for $key { type Value = $value; })+
    };
}

rows! {
    TenantKey => Tenant,
    DestinationKey => Destination,
    RouteKey => Route,
    AssignmentKey => Ownership,
    ReplayKey => ReplayRecord,
    DeliveryKey => Delivery,
    DeadLetterKey => DeadLetter,
    AttemptKey => AttemptRecord,
    JobKey => Job,
    PreviousRouteKey => Route,
    ChangeKey => Change,
}

impl MarkerKey for IdempotencyExpiryKey {}
impl MarkerKey for RequestExpiryKey {}
impl MarkerKey for DueKey {}
impl MarkerKey for WaitingKey {}
impl MarkerKey for OrderingGroupKey {}
impl MarkerKey for SortedDeadLetterKey {}
impl MarkerKey for DeadLetterExpiryKey {}
impl MarkerKey for AttemptByTenantKey {}
impl MarkerKey for RunningJobKey {}
impl MarkerKey for ChangeByTimeKey {}
impl MarkerKey for EventIndexKey {}
impl MarkerKey for FailedAttemptKey {}

/// Returns the value at `key`.
pub(crate) fn get<K: RowKey>(read: &dyn StoreReader, key: &K) -> Result<Option<K::Value>, StoreError> {
    let key = key.encode();
    match read.get(K::TABLE, &key)? {
        Some(value) => decode_value::<K>(&key, value).map(Some),
        None => Ok(None),
    }
}

/// Whether there is a row at `key`.
pub(crate) fn exists<K: TableKey>(read: &dyn StoreReader, key: &K) -> Result<bool, StoreError> {
    Ok(read.get(K::TABLE, &key.encode())?.is_some())
}

/// Sets the value at `key`.
pub(crate) fn put<K: RowKey>(txn: &mut Txn<'_>, key: &K, value: &K::Value) {
    txn.put(K::TABLE, key.encode(), encode(value));
}

/// Sets a row that has no value.
pub(crate) fn put_empty_row<K: MarkerKey>(txn: &mut Txn<'_>, key: &K) {
    txn.put(K::TABLE, key.encode(), Bytes::new());
}

/// Removes the row at `key`.
pub(crate) fn delete<K: TableKey>(txn: &mut Txn<'_>, key: &K) {
    txn.delete(K::TABLE, key.encode());
}

/// Calls `visitor` for each row in `range`, until it returns `Break`.
pub(crate) fn scan<K: RowKey>(
    read: &dyn StoreReader,
    range: KeyRange,
    mut visitor: impl FnMut(K, K::Value) -> Result<ControlFlow<()>, StoreError>,
) -> Result<(), StoreError> {
    if range.is_empty() {
        return Ok(());
    }
    read.scan(K::TABLE, range, &mut |key, value| {
        let value = decode_value::<K>(key, Bytes::copy_from_slice(value))?;
        visitor(decode_key(key)?, value)
    })
}

/// Calls `visitor` for each row in `ranges`; see [`StoreReader::scan_ranges`].
pub(crate) fn scan_ranges<K: RowKey>(
    read: &dyn StoreReader,
    ranges: &[KeyRange],
    mut visitor: impl FnMut(K, K::Value),
) -> Result<(), StoreError> {
    read.scan_ranges(K::TABLE, ranges, &mut |key, value| {
        visitor(
            decode_key(key)?,
            decode_value::<K>(key, Bytes::copy_from_slice(value))?,
        );
        Ok(continue_if(true))
    })
}

/// Calls `visitor` for each key in `range`, until it returns `Break`.
pub(crate) fn scan_keys<K: TableKey>(
    read: &dyn StoreReader,
    range: KeyRange,
    mut visitor: impl FnMut(K) -> Result<ControlFlow<()>, StoreError>,
) -> Result<(), StoreError> {
    if range.is_empty() {
        return Ok(());
    }
    read.scan(K::TABLE, range, &mut |key, _| visitor(decode_key(key)?))
}

/// Returns the first `limit` rows of `range`.
pub(crate) fn read_rows<K: RowKey>(
    read: &dyn StoreReader,
    range: KeyRange,
    limit: usize,
) -> Result<Vec<(K, K::Value)>, StoreError> {
    let mut rows = Vec::new();
    if limit > 0 {
        scan(read, range, |key, value| {
            rows.push((key, value));
            Ok(continue_if(rows.len() < limit))
        })?;
    }
    Ok(rows)
}

/// Returns `Continue` if `condition` is true, and `Break` otherwise.
pub(crate) fn continue_if(condition: bool) -> ControlFlow<()> {
    if condition {
        ControlFlow::Continue(())
    } else {
        ControlFlow::Break(())
    }
}

/// Decodes a stored key.
pub(crate) fn decode_key<K: TableKey>(key: &[u8]) -> Result<K, StoreError> {
    K::decode(key)
        .ok_or_else(|| corrupt_row_error(K::TABLE, key, "the key does not have this table's key format"))
}

fn decode_value<K: RowKey>(key: &[u8], value: Bytes) -> Result<K::Value, StoreError> {
    decode(value).map_err(|error| undecodable_row_error(K::TABLE, key, &error))
}

/// Returns the error for a row whose value cannot be decoded.
pub(crate) fn undecodable_row_error(table: Table, key: &[u8], error: &DecodeError) -> StoreError {
    let key = to_hex(key);
    let detail = error.full_message();
    if error.is_from_newer_version() {
        StoreError::UnknownRow { table, key, detail }
    } else {
        StoreError::Damaged { table, key, detail }
    }
}

/// Returns the error for a row that is inconsistent or missing.
pub(crate) fn corrupt_row_error(table: Table, key: &[u8], detail: &str) -> StoreError {
    StoreError::Damaged {
        table,
        key: to_hex(key),
        detail: detail.to_owned(),
    }
}

fn to_hex(key: &[u8]) -> String {
    let mut hex = String::with_capacity(key.len() * 2);
    for byte in key {
        write!(hex, "{byte:02x}").expect("writing to a String cannot fail");
    }
    hex
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_row_is_not_reported_as_damaged() {
        // The first row has an unknown field 99 and no known state, as if a later version had added a delivery state.
        // The second row has an `index` that is out of range.
        let newer = decode::<pushrail_model::delivery::Delivery>(Bytes::from_static(&[0x9a, 0x06, 0]));
        let damaged =
            decode::<pushrail_model::delivery::Delivery>(Bytes::from_static(&[0x08, 0xff, 0xff, 0xff, 0x7f]));

        let error = undecodable_row_error(Table::Deliveries, &[1], &newer.unwrap_err());
        assert!(matches!(error, StoreError::UnknownRow { .. }), "{error}");
        let error = undecodable_row_error(Table::Deliveries, &[1], &damaged.unwrap_err());
        assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
    }
}
