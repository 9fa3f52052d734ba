//! Keeps a tenant's data apart from that of deleted tenants with the same name. This is needed for change log records
//! and request ids, which are stored under the tenant's name and remain after the tenant is deleted. All other data is
//! stored under the tenant's number, which is never reused.

use std::time::Duration;

use pushrail_machine::query::{changes, config, removals};
use pushrail_machine::store::{Direction, StoreError, StoreReader};
use pushrail_model::change::{Action, Change};
use pushrail_model::ids::{ChangeId, TenantId};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_128;

use crate::operations::ApiOperations;

/// How long the deletion of a tenant waits for the background removal of its destinations to finish.
const REMOVALS_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The maximum number of unfinished destination removals that one poll reads.
const REMOVALS_READ_MAX: usize = 1024;

/// Filters out the change log records that belong to a deleted tenant with the same name. The caller must already have
/// excluded the records from before `tenant` was created.
pub(crate) fn exclude_deleted_tenant_changes(
    view: &dyn StoreReader,
    tenant: &Tenant,
    rows: Vec<(ChangeId, Change)>,
) -> Result<Vec<(ChangeId, Change)>, StoreError> {
    // Changes of an earlier tenant with the same name can have the same timestamp as this tenant's creation. Find the
    // change that records the creation, and compare change ids instead of timestamps.
    let is_creation = |change: &Change| change.details.action == Action::TenantCreated;
    let creation = last_change(
        view,
        &tenant.id,
        tenant.created..tenant.created.plus(Span(1)),
        is_creation,
    )?;
    let mut own = Vec::new();
    for (id, change) in rows {
        if creation.is_none_or(|creation| id.0 >= creation.0)
            && !is_from_deleted_tenant(view, tenant, &change)?
        {
            own.push((id, change));
        }
    }
    Ok(own)
}

/// Returns whether a change records background work for a destination that this tenant never had. Such a change belongs
/// to a deleted tenant with the same name.
fn is_from_deleted_tenant(
    view: &dyn StoreReader,
    tenant: &Tenant,
    change: &Change,
) -> Result<bool, StoreError> {
    let is_background = matches!(
        change.details.action,
        Action::DeliveriesCancelled | Action::DeadLettersExpired | Action::JobCancelled | Action::JobDone
    );
    match change.details.object.parse() {
        Ok(id) if is_background => Ok(config::current_or_removed_destination(view, tenant, &id)?.is_none()),
        Ok(_) | Err(_) => Ok(false),
    }
}

/// If a deleted tenant had the same name as the current one, rewrites the request id so that it is specific to the
/// current tenant. The id then cannot collide with any id that the deleted tenant used.
pub(crate) fn scope_request_id_to_tenant(
    view: &dyn StoreReader,
    name: &TenantId,
    request_id: &mut String,
) -> Result<(), StoreError> {
    // Leave an id that is too long unchanged, so that validation rejects it later.
    if request_id.is_empty() || request_id.len() > limits::REQUEST_ID_BYTES_MAX {
        return Ok(());
    }
    let Some(tenant) = config::tenant(view, name)? else {
        return Ok(());
    };
    if last_change(view, name, Timestamp::ZERO..tenant.created, |_| true)?.is_some() {
        request_id.push_str(&format!("@{}", tenant.created.0));
        if request_id.len() > limits::REQUEST_ID_BYTES_MAX {
            *request_id = format!("{:032x}", xxh3_128(request_id.as_bytes()));
        }
    }
    Ok(())
}

fn last_change(
    view: &dyn StoreReader,
    name: &TenantId,
    time: std::ops::Range<Timestamp>,
    keep: impl Fn(&Change) -> bool,
) -> Result<Option<ChangeId>, StoreError> {
    let filter = changes::ChangeQuery {
        tenant: Some(name.clone()),
        since: time.start,
        until: time.end,
        direction: Direction::Descending,
    };
    let page = changes::list(view, &filter, None, keep, |_| true)?;
    Ok(page.rows.first().map(|(id, _)| *id))
}

impl ApiOperations {
    /// Waits briefly until the removal of a tenant's destinations is recorded in the change log.
    ///
    /// Without this wait, a new tenant could take the same name before the record is written. The record would be
    /// hidden from the new tenant, and would leave a gap in that tenant's export of the change log.
    pub(super) async fn await_destination_removals(
        &self,
        name: &TenantId,
        deadline: Instant,
    ) -> Result<(), StoreError> {
        let now = Instant::now();
        let until = now + REMOVALS_TIMEOUT.min(deadline.saturating_duration_since(now) / 4);
        while Instant::now() < until && has_pending_destination_removals(&self.replica().view(), name)? {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

fn has_pending_destination_removals(view: &dyn StoreReader, name: &TenantId) -> Result<bool, StoreError> {
    let Some(tenant) = config::tenant(view, name)? else {
        return Ok(false);
    };
    let steps = removals::next_destination_steps(view, REMOVALS_READ_MAX)?;
    let tenant_key = (Partition::for_tenant(name), tenant.number);
    Ok(steps
        .iter()
        .any(|step| (step.partition, step.tenant) == tenant_key))
}
