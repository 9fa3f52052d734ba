//! Reports what a restored cluster would send once it is resumed. It reads only counters, never individual deliveries.

use std::cmp::Reverse;

use pushrail_api::v1::{DestinationBacklog, PreviewResumeResponse};
use pushrail_machine::query::upkeep::{expired_dead_letters, tenant_retentions};
use pushrail_machine::query::{self, api_keys, config, counts, jobs};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::time::Timestamp;

use crate::convert;

/// Limits three things: the destinations fetched per read, the destinations in the response, and the jobs that are
/// counted.
const ROWS_MAX: usize = 1000;

pub(super) fn build_resume_preview(
    view: &dyn StoreReader,
    now: Timestamp,
) -> Result<PreviewResumeResponse, StoreError> {
    let Some(restored) = query::restore_origin(view)? else {
        return Ok(PreviewResumeResponse::default());
    };
    let mut keys = api_keys::list_all(view)?;
    keys.retain(|key| key.created <= restored.data_time && !key.is_expired(now));
    let mut preview = PreviewResumeResponse {
        awaits_resume: true,
        source_cluster: format!("{:032x}", restored.source),
        data_time: convert::moment(restored.data_time),
        dead_letters_expire: !expired_dead_letters::plan_dead_letter_expiry(
            view,
            &tenant_retentions(view)?,
            now,
            &mut Vec::new(),
        )?
        .is_empty(),
        running_jobs: u32::try_from(jobs::list_running(view, None, ROWS_MAX)?.len()).unwrap_or(u32::MAX),
        api_keys: keys.iter().map(|key| key.id.to_string()).collect(),
        ..PreviewResumeResponse::default()
    };
    let mut after = None;
    loop {
        let (rows, next) = config::all_destinations(view, after.as_deref(), ROWS_MAX)?;
        for (partition, tenant, destination) in rows {
            let counts = counts::for_destination(view, partition, tenant, destination.number)?;
            let paused = destination.state.is_on_hold();
            preview.dead_letters += counts.dead;
            if paused {
                preview.deliveries_paused += counts.scheduled
            } else {
                preview.deliveries += counts.scheduled
            }
            if counts.scheduled > 0
                && let Some(tenant) = config::tenant_by_number(view, partition, tenant)?
            {
                preview.destinations.push(DestinationBacklog {
                    tenant: tenant.id.to_string(),
                    destination: destination.id.to_string(),
                    kind: destination.spec.kind,
                    deliveries: counts.scheduled,
                    paused,
                });
            }
        }
        preview
            .destinations
            .sort_by_key(|backlog| Reverse(backlog.deliveries));
        preview.destinations.truncate(ROWS_MAX);
        after = next;
        if after.is_none() {
            return Ok(preview);
        }
    }
}
