//! Typed access to tables: maps each key type to its value type, and encodes and decodes both. Each table is written
//! only by the module that owns it, such as `lifecycle`, `attempts` or a command's handler.

pub(crate) mod api_keys;
pub(crate) mod certificate_warnings;
pub(crate) mod change_heads;
pub(crate) mod cluster;
pub(crate) mod counts;
pub(crate) mod event_types;
pub(crate) mod events;
pub(crate) mod expunges;
pub(crate) mod former_settings;
pub(crate) mod idempotency;
pub(crate) mod index_reach;
pub(crate) mod issuer;
pub(crate) mod names;
pub(crate) mod portal;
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

use crate::codec::{DecodeError, Wire, decode, encode};
use crate::keys::{
    AssignmentKey, AttemptByTenantKey, AttemptKey, ChangeByTimeKey, ChangeKey, DeadLetterExpiryKey,
    DeadLetterKey, DestinationKey, DueKey, EventIndexKey, FailedAttemptKey, FormerRouteKey, JobKey,
    KeptKeyExpiryKey, Key, OrderedKey, ReplayKey, RequestExpiryKey, RouteKey, RunningJobKey, TenantKey,
};
use crate::store::{KeyRange, Read, StoreError, Table};
use crate::txn::Txn;

/// A key whose row has a value.
pub(crate) trait Row: Key {
    /// The type of the value.
    type Value: Wire<Message: Message + Default>;
}

/// A key whose row has no value, such as an index entry. Only the row's presence matters.
pub(crate) trait Mark: Key {}

macro_rules! rows {
    ($($key:ty => $value:ty),+ $(,)?) => {
        $(impl Row for $key { type Value = $value; })+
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
    FormerRouteKey => Route,
    ChangeKey => Change,
}

impl Mark for KeptKeyExpiryKey {}
impl Mark for RequestExpiryKey {}
impl Mark for DueKey {}
impl Mark for OrderedKey {}
impl Mark for DeadLetterExpiryKey {}
impl Mark for AttemptByTenantKey {}
impl Mark for RunningJobKey {}
impl Mark for ChangeByTimeKey {}
impl Mark for EventIndexKey {}
impl Mark for FailedAttemptKey {}

/// Returns the value at `key`.
pub(crate) fn get<K: Row>(read: &dyn Read, key: &K) -> Result<Option<K::Value>, StoreError> {
    let key = key.encode();
    match read.get(K::TABLE, &key)? {
        Some(value) => value_of::<K>(&key, value).map(Some),
        None => Ok(None),
    }
}

/// Whether there is a row at `key`.
pub(crate) fn exists<K: Key>(read: &dyn Read, key: &K) -> Result<bool, StoreError> {
    Ok(read.get(K::TABLE, &key.encode())?.is_some())
}

/// Sets the value at `key`.
pub(crate) fn put<K: Row>(txn: &mut Txn<'_>, key: &K, value: &K::Value) {
    txn.put(K::TABLE, key.encode(), encode(value));
}

/// Sets a row that has no value.
pub(crate) fn mark<K: Mark>(txn: &mut Txn<'_>, key: &K) {
    txn.put(K::TABLE, key.encode(), Bytes::new());
}

/// Removes the row at `key`.
pub(crate) fn delete<K: Key>(txn: &mut Txn<'_>, key: &K) {
    txn.delete(K::TABLE, key.encode());
}

/// Calls `visit` for each row in `range`, until it returns `Break`.
pub(crate) fn scan<K: Row>(
    read: &dyn Read,
    range: KeyRange,
    mut visit: impl FnMut(K, K::Value) -> Result<ControlFlow<()>, StoreError>,
) -> Result<(), StoreError> {
    if range.is_empty() {
        return Ok(());
    }
    read.scan(K::TABLE, range, &mut |key, value| {
        let value = value_of::<K>(key, Bytes::copy_from_slice(value))?;
        visit(key_of(key)?, value)
    })
}

/// Calls `visit` for each row in `ranges`; see [`Read::scan_ranges`].
pub(crate) fn scan_ranges<K: Row>(
    read: &dyn Read,
    ranges: &[KeyRange],
    mut visit: impl FnMut(K, K::Value),
) -> Result<(), StoreError> {
    read.scan_ranges(K::TABLE, ranges, &mut |key, value| {
        visit(key_of(key)?, value_of::<K>(key, Bytes::copy_from_slice(value))?);
        Ok(more(true))
    })
}

/// Calls `visit` for each key in `range`, until it returns `Break`.
pub(crate) fn scan_keys<K: Key>(
    read: &dyn Read,
    range: KeyRange,
    mut visit: impl FnMut(K) -> Result<ControlFlow<()>, StoreError>,
) -> Result<(), StoreError> {
    if range.is_empty() {
        return Ok(());
    }
    read.scan(K::TABLE, range, &mut |key, _| visit(key_of(key)?))
}

/// Returns the first `limit` rows of `range`.
pub(crate) fn rows<K: Row>(
    read: &dyn Read,
    range: KeyRange,
    limit: usize,
) -> Result<Vec<(K, K::Value)>, StoreError> {
    let mut rows = Vec::new();
    if limit > 0 {
        scan(read, range, |key, value| {
            rows.push((key, value));
            Ok(more(rows.len() < limit))
        })?;
    }
    Ok(rows)
}

/// Returns `Continue` if `wanted` is true, and `Break` otherwise.
pub(crate) fn more(wanted: bool) -> ControlFlow<()> {
    if wanted {
        ControlFlow::Continue(())
    } else {
        ControlFlow::Break(())
    }
}

/// Decodes a stored key.
pub(crate) fn key_of<K: Key>(key: &[u8]) -> Result<K, StoreError> {
    K::decode(key).ok_or_else(|| damaged(K::TABLE, key, "the key does not have this table's key format"))
}

fn value_of<K: Row>(key: &[u8], value: Bytes) -> Result<K::Value, StoreError> {
    decode(value).map_err(|error| unreadable(K::TABLE, key, &error))
}

/// Returns the error for a row whose value cannot be decoded.
pub(crate) fn unreadable(table: Table, key: &[u8], error: &DecodeError) -> StoreError {
    let (key, what) = (hex(key), error.in_full());
    if error.is_of_later_version() {
        StoreError::UnknownRow { table, key, what }
    } else {
        StoreError::Damaged { table, key, what }
    }
}

/// Returns the error for a row that is inconsistent or missing.
pub(crate) fn damaged(table: Table, key: &[u8], what: &str) -> StoreError {
    StoreError::Damaged {
        table,
        key: hex(key),
        what: what.to_owned(),
    }
}

fn hex(key: &[u8]) -> String {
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
    fn a_row_of_a_later_version_is_not_called_damaged() {
        // The first row has an unknown field 99 and no known state, as if a later version had added a delivery state.
        // The second row has a `place` that is out of range.
        let tomorrow = decode::<pushrail_model::delivery::Delivery>(Bytes::from_static(&[0x9a, 0x06, 0]));
        let damaged =
            decode::<pushrail_model::delivery::Delivery>(Bytes::from_static(&[0x08, 0xff, 0xff, 0xff, 0x7f]));

        let error = unreadable(Table::Deliveries, &[1], &tomorrow.unwrap_err());
        assert!(matches!(error, StoreError::UnknownRow { .. }), "{error}");
        let error = unreadable(Table::Deliveries, &[1], &damaged.unwrap_err());
        assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
    }
}
