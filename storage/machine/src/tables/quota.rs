//! Tracks each tenant's recent use of its quota.

use pushrail_model::quota::{Quota, QuotaUse};

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::QuotaUseKey;
use crate::store::StoreError;
use crate::tables::{self, RowKey};

message!(
    QuotaUse = QuotaUse {
        events_until,
        bytes_until
    }
);

impl RowKey for QuotaUseKey {
    type Value = QuotaUse;
}

/// Adds an accepted event to the tenant's quota usage. This never rejects the event, because nodes enforce the quota
/// before they propose an event.
pub(crate) fn record_usage(
    context: &mut ApplyContext<'_, '_>,
    key: &QuotaUseKey,
    quota: &Quota,
    bytes: u64,
) -> Result<(), StoreError> {
    if (quota.events_per_second, quota.bytes_per_second) == (0, 0) {
        return Ok(());
    }
    let used = tables::get(context.txn, key)?.unwrap_or_default();
    let used = used.with_event(quota, bytes, context.now);
    tables::put(context.txn, key, &used);
    Ok(())
}
