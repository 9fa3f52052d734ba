//! Queries for API keys and denied requests.

use pushrail_model::api_key::{ApiKey, DenialSummary};
use pushrail_model::ids::{ApiKeyId, NodeId, TenantId};
use pushrail_model::limits;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{ApiKeyKey, DeniedRequestsKey, TableKey, prefix};
use crate::store::{Direction, KeyRange, StoreError, StoreReader, prefix_end};
use crate::tables;

/// The first bytes of the keys in the `Meta` table: `KEYS_TAG` for API keys, and `DENIED_TAG` for denied requests.
const KEYS_TAG: u8 = 6;
const DENIED_TAG: u8 = 7;
const MINUTE: Span = Span::from_secs(60);

/// Returns the API key with this id.
pub fn find(read: &dyn StoreReader, id: &ApiKeyId) -> Result<Option<ApiKey>, StoreError> {
    tables::get(read, &ApiKeyKey { id: id.clone() })
}

/// Returns all API keys, sorted by id.
pub fn list_all(read: &dyn StoreReader) -> Result<Vec<ApiKey>, StoreError> {
    let rows = tables::read_rows::<ApiKeyKey>(read, KeyRange::prefix(&[KEYS_TAG]), usize::MAX)?;
    Ok(rows.into_iter().map(|(_, key)| key).collect())
}

/// Returns the API keys that are limited to this tenant.
pub(crate) fn list_for_tenant(read: &dyn StoreReader, tenant: &TenantId) -> Result<Vec<ApiKey>, StoreError> {
    let mut keys = list_all(read)?;
    keys.retain(|key| key.tenant.as_ref() == Some(tenant));
    Ok(keys)
}

/// The requests that a node denied in one minute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeniedRequestCount {
    /// The start of the minute.
    pub minute: Timestamp,
    /// The node that denied the requests.
    pub node: NodeId,
    /// The summary of the requests.
    pub denied: DenialSummary,
}

/// Returns records of denied requests, newest first, each with its storage key. `from` is the last storage key of the
/// previous page.
pub fn list_denied_requests(
    read: &dyn StoreReader,
    now: Timestamp,
    from: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<(Vec<u8>, DeniedRequestCount)>, StoreError> {
    let range = KeyRange {
        start: first_unexpired_denial_key(now),
        end: from.map(<[u8]>::to_vec).or_else(|| prefix_end(&[DENIED_TAG])),
        direction: Direction::Descending,
    };
    let rows = tables::read_rows::<DeniedRequestsKey>(read, range, limit)?;
    let row = |(key, denied): (DeniedRequestsKey, DenialSummary)| {
        let minute = Timestamp(u64::from(key.minute).saturating_mul(MINUTE.0));
        let row = DeniedRequestCount {
            minute,
            node: key.node,
            denied,
        };
        (key.encode(), row)
    };
    Ok(rows.into_iter().map(row).collect())
}

/// Whether any record of denied requests has expired.
pub fn has_expired_denials(read: &dyn StoreReader, now: Timestamp) -> Result<bool, StoreError> {
    let Some((start, end)) = expired_denials_range(now) else {
        return Ok(false);
    };
    let range = KeyRange {
        start,
        end: Some(end),
        direction: Direction::Ascending,
    };
    Ok(!tables::read_rows::<DeniedRequestsKey>(read, range, 1)?.is_empty())
}

/// Returns the number of whole minutes since the Unix epoch.
pub fn epoch_minute(at: Timestamp) -> u32 {
    u32::try_from(at.0 / MINUTE.0).unwrap_or(u32::MAX)
}

fn first_unexpired_denial_key(now: Timestamp) -> Vec<u8> {
    prefix(&[&DENIED_TAG, &epoch_minute(now.minus(limits::DENIAL_RETENTION))])
}

/// Returns the key range of the expired records of denied requests.
pub(crate) fn expired_denials_range(now: Timestamp) -> Option<(Vec<u8>, Vec<u8>)> {
    let start = vec![DENIED_TAG];
    let end = first_unexpired_denial_key(now);
    (start < end).then_some((start, end))
}
