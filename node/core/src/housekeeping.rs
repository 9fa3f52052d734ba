//! Periodically updates the metrics that are derived from the state and the store.

use std::sync::Arc;
use std::time::Duration;

use ::metrics::gauge;
use metrics_exporter_prometheus::PrometheusHandle;
use pushrail_machine::query;
use pushrail_machine::store::{Read, StoreError};
use pushrail_model::ids::LogIndex;
use pushrail_raft::replica::Replica;
use pushrail_raft::supervisor::joined;
use tracing::{error, warn};

use crate::keyring::{Keyring, SealState};
use crate::metrics as names;
use crate::telemetry::chain;

/// How often metrics are updated; after a change this reads a row for each destination.
const INTERVAL: Duration = Duration::from_secs(5);

/// Destinations per read.
const PAGE: usize = 1000;

/// Updates the metrics until it is dropped.
pub(crate) async fn run(replica: Replica, keyring: Arc<Keyring>, handle: &'static PrometheusHandle) {
    let mut seen = LogIndex(0);
    let mut locked_before = 0;
    loop {
        // Moves collected samples into the histograms' buckets.
        handle.run_upkeep();
        let (replica, keyring) = (replica.clone(), Arc::clone(&keyring));
        // The store may block.
        match joined(tokio::task::spawn_blocking(move || update(&replica, &keyring, seen)).await) {
            Some(Ok((index, locked))) => {
                seen = index;
                if let Some(locked) = locked {
                    if locked > 0 && locked != locked_before {
                        error!(
                            destinations = locked,
                            "credentials are sealed by keys that this node has not got; what is owed there waits \
                             while its shards are here (credentials.keys_file)"
                        );
                    }
                    locked_before = locked;
                }
            }
            Some(Err(error)) => warn!(error = %chain(&error), "figures of the state could not be read"),
            None => {}
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Returns the index of the state and, if it has changed, the number of destinations whose credentials cannot be
/// read here.
fn update(
    replica: &Replica,
    keyring: &Keyring,
    seen: LogIndex,
) -> Result<(LogIndex, Option<u64>), StoreError> {
    let properties = replica.store_properties()?;
    gauge!(names::ROCKSDB_MEMTABLE_BYTES).set(properties.memtable_bytes as f64);
    gauge!(names::ROCKSDB_CACHE_BYTES).set(properties.cache_bytes as f64);
    gauge!(names::ROCKSDB_TABLE_BYTES).set(properties.table_bytes as f64);
    gauge!(names::ROCKSDB_BLOB_BYTES).set(properties.blob_bytes as f64);
    gauge!(names::ROCKSDB_COMPACTION_PENDING_BYTES).set(properties.compaction_pending_bytes as f64);
    gauge!(names::ROCKSDB_LEVEL0_FILES).set(properties.level0_files as f64);
    for (level, files) in properties.level_files.iter().enumerate() {
        gauge!(names::ROCKSDB_LEVEL_FILES, "level" => level.to_string()).set(*files as f64);
    }
    gauge!(names::ROCKSDB_BACKGROUND_JOBS).set(properties.background_jobs as f64);
    gauge!(names::ROCKSDB_BACKGROUND_ERRORS).set(properties.background_errors as f64);
    let stalled = properties.write_stopped || properties.delayed_write_rate > 0;
    gauge!(names::ROCKSDB_WRITES_STALLED).set(if stalled { 1.0 } else { 0.0 });
    gauge!(names::AWAITS_RESUME).set(u8::from(replica.awaits_resume()));

    let view = replica.view();
    let mut locked = None;
    if view.applied() != seen || seen == LogIndex(0) {
        gauge!(names::DEAD_LETTERS).set(query::counts::totals(&view)?.dead as f64);
        locked = Some(count_credentials(&view, keyring)?);
    }
    Ok((view.applied(), locked))
}

/// Counts credentials by their key; returns the number of those that cannot be read here.
fn count_credentials(view: &dyn Read, keyring: &Keyring) -> Result<u64, StoreError> {
    let mut counts = [0_u64; SealState::ALL.len()];
    let mut conflict = false;
    let mut after = None;
    loop {
        let (rows, next) = query::config::all_destinations(view, after.as_deref(), PAGE)?;
        for (_, _, destination) in rows {
            let previous = destination.previous.iter().map(|previous| &previous.credential);
            let all = std::iter::once(&destination.spec.credential).chain(previous);
            conflict |= all.clone().any(|stored| keyring.conflicts(stored));
            // The worst state counts for the destination.
            if let Some(seal_state) = all.map(|stored| keyring.seal_state(stored)).max() {
                counts[seal_state as usize] += 1;
            }
        }
        after = next;
        if after.is_none() {
            break;
        }
    }
    counts[SealState::Retiring as usize] += retiring_event_keys(view, keyring)?;
    keyring.set_conflict(conflict);
    keyring.set_locked_destinations(counts[SealState::Locked as usize]);
    for seal_state in SealState::ALL {
        gauge!(names::CREDENTIALS, "state" => seal_state.name()).set(counts[seal_state as usize] as f64);
    }
    Ok(counts[SealState::Locked as usize])
}

/// Counts keys of private events under a retiring key, up to the first page that has some: 0 says that it may go.
fn retiring_event_keys(view: &dyn Read, keyring: &Keyring) -> Result<u64, StoreError> {
    if !keyring.is_rotating() {
        return Ok(0);
    }
    let mut after = None;
    loop {
        let mut keys = query::working_keys::list(view, after.as_ref(), PAGE)?;
        let retiring = keys
            .iter()
            .filter(|key| keyring.seal_state(&key.sealed) == SealState::Retiring)
            .count();
        after = keys.pop();
        if retiring > 0 || after.is_none() {
            return Ok(retiring as u64);
        }
    }
}
