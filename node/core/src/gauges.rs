//! Periodically updates the metrics and the counts in the cluster's status that are derived from the state and the
//! store.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ::metrics::gauge;
use metrics_exporter_prometheus::PrometheusHandle;
use pushrail_adapters::registry;
use pushrail_machine::query;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::destination::Destination;
use pushrail_model::hint::{DestinationRef, Hint};
use pushrail_model::time::Timestamp;
use pushrail_raft::hints::ChangeSubscription;
use pushrail_raft::replica::Replica;
use pushrail_raft::supervisor::propagate_panic;
use tracing::{error, warn};

use crate::keyring::{Keyring, SealState};
use crate::metrics as names;
use crate::telemetry::error_chain;

/// How often the metrics are updated.
const UPDATE_INTERVAL: Duration = Duration::from_secs(5);
/// The number of rows per read.
const PAGE_ROWS: usize = 1000;

/// The number of keyless destinations while the issuer is off, as of the last update. Clones share the value.
#[derive(Clone, Default)]
pub(crate) struct KeylessDestinationCount(Arc<AtomicU64>);

impl KeylessDestinationCount {
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Updates the metrics periodically, until the future is dropped.
pub(crate) async fn run(
    replica: Replica,
    keyring: Arc<Keyring>,
    keyless: KeylessDestinationCount,
    handle: &'static PrometheusHandle,
) {
    let mut totals = DestinationTotals::new(replica.subscribe_change_hints());
    loop {
        // Moves collected samples into the histograms' buckets.
        handle.run_upkeep();
        let task_replica = replica.clone();
        let keyring = Arc::clone(&keyring);
        // Use a blocking thread, because reading the store may block.
        let updated = tokio::task::spawn_blocking(move || {
            update_store_metrics(&task_replica)?;
            totals.update(&task_replica, &keyring).map(|()| totals)
        });
        totals = match propagate_panic(updated.await) {
            Some(Ok(totals)) => {
                let count = totals.keyless.as_ref().map_or(0, HashSet::len);
                keyless.0.store(count as u64, Ordering::Relaxed);
                totals
            }
            Some(Err(error)) => {
                warn!(error = %error_chain(&error), "failed to read the state to update the metrics");
                DestinationTotals::new(replica.subscribe_change_hints())
            }
            None => DestinationTotals::new(replica.subscribe_change_hints()),
        };
        tokio::time::sleep(UPDATE_INTERVAL).await;
    }
}

fn update_store_metrics(replica: &Replica) -> Result<(), StoreError> {
    let properties = replica.poll_store_metrics()?;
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
    gauge!(names::AWAITS_RESUME).set(u8::from(replica.is_paused_after_restore()));
    Ok(())
}

/// Totals over all destinations. All destinations are read at the start, and whenever hints were missed. Otherwise,
/// only the destinations that change are read again.
struct DestinationTotals {
    changes: ChangeSubscription,
    dead_letters: HashMap<DestinationRef, u64>,
    /// For each destination, the worst encryption state of its credentials, and whether any of them conflicts with this
    /// node's keys.
    credentials: HashMap<DestinationRef, (SealState, bool)>,
    /// The keyless destinations. Finding them requires decrypting every credential, so they are tracked only while the
    /// issuer is off after having been on.
    keyless: Option<HashSet<DestinationRef>>,
}

impl DestinationTotals {
    fn new(changes: ChangeSubscription) -> Self {
        Self {
            changes,
            dead_letters: HashMap::new(),
            credentials: HashMap::new(),
            keyless: None,
        }
    }

    fn update(&mut self, replica: &Replica, keyring: &Keyring) -> Result<(), StoreError> {
        let mut hints = self.changes.take_hints();
        let view = replica.view();
        let issuer = query::issuer(&view)?;
        if issuer.is_enabled() || issuer.version == 0 {
            self.keyless = None;
        } else if self.keyless.is_none() || hints.is_none() {
            (self.keyless, hints) = (Some(HashSet::new()), None);
        }
        match hints {
            Some(hints) => hints
                .into_iter()
                .try_for_each(|hint| self.recount_changed(&view, keyring, hint))?,
            None => self.recount_all(&view, keyring)?,
        }
        gauge!(names::DEAD_LETTERS).set(self.dead_letters.values().sum::<u64>() as f64);

        let mut counts = [0_u64; SealState::ALL.len()];
        for (seal_state, _) in self.credentials.values() {
            counts[*seal_state as usize] += 1;
        }
        counts[SealState::Retiring as usize] += count_retiring_event_keys(&view, keyring)?;
        let locked = counts[SealState::Locked as usize];
        let signing_keys = issuer.keys;
        for key in &signing_keys {
            counts[keyring.seal_state(&key.sealed) as usize] += 1;
        }
        for seal_state in SealState::ALL {
            gauge!(names::CREDENTIALS, "state" => seal_state.metric_label())
                .set(counts[seal_state as usize] as f64);
        }
        if locked > 0 && locked != keyring.locked_destination_count() {
            error!(
                destinations = locked,
                "some destinations' credentials are encrypted with keys that this node does not have in \
                 credentials.keys_file; deliveries to those destinations are delayed while this node owns their \
                 shards"
            );
        }
        let key_conflicts = signing_keys
            .iter()
            .any(|key| keyring.conflicts_with_credential(&key.sealed));
        keyring.set_has_key_conflict(
            key_conflicts || self.credentials.values().any(|(_, conflicts)| *conflicts),
        );
        keyring.set_locked_destination_count(locked);
        replica.report_undecryptable_credentials(locked);
        Ok(())
    }

    fn recount_all(&mut self, view: &dyn StoreReader, keyring: &Keyring) -> Result<(), StoreError> {
        self.dead_letters = query::counts::dead_letters_by_destination(view)?
            .into_iter()
            .collect();
        self.credentials.clear();
        let mut after = None;
        loop {
            let (rows, next) = query::config::all_destinations(view, after.as_deref(), PAGE_ROWS)?;
            for (partition, tenant, destination) in rows {
                let destination_ref = (partition, tenant, destination.number);
                self.recount_destination(view, keyring, destination_ref, &destination)?;
            }
            after = next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    fn recount_changed(
        &mut self,
        view: &dyn StoreReader,
        keyring: &Keyring,
        hint: Hint,
    ) -> Result<(), StoreError> {
        match hint {
            Hint::Health {
                destination: destination_ref,
                ..
            } => match query::counts::for_destination(
                view,
                destination_ref.0,
                destination_ref.1,
                destination_ref.2,
            )?
            .dead
            {
                0 => drop(self.dead_letters.remove(&destination_ref)),
                dead => drop(self.dead_letters.insert(destination_ref, dead)),
            },
            Hint::Destination { queue } => {
                let destination_ref = queue.destination_ref();
                let destination = query::config::destination_by_number(
                    view,
                    destination_ref.0,
                    destination_ref.1,
                    destination_ref.2,
                )?;
                self.credentials.remove(&destination_ref);
                if let Some(keyless) = &mut self.keyless {
                    keyless.remove(&destination_ref);
                }
                if let Some(destination) = destination.filter(|destination| !destination.is_removed()) {
                    self.recount_destination(view, keyring, destination_ref, &destination)?;
                }
            }
            Hint::Due { .. } | Hint::Shard(_) => {}
        }
        Ok(())
    }

    fn recount_destination(
        &mut self,
        view: &dyn StoreReader,
        keyring: &Keyring,
        destination_ref: DestinationRef,
        destination: &Destination,
    ) -> Result<(), StoreError> {
        self.credentials
            .insert(destination_ref, credential_seal_state(keyring, destination));
        if let Some(keyless) = &mut self.keyless
            && let Some(tenant) = query::config::tenant_by_number(view, destination_ref.0, destination_ref.1)?
            && let Ok((spec, _)) = keyring.decrypt_destination_spec(&tenant.id, destination, Timestamp::ZERO)
            && registry::field_requiring_issuer(&spec).is_some()
        {
            keyless.insert(destination_ref);
        }
        Ok(())
    }
}

fn credential_seal_state(keyring: &Keyring, destination: &Destination) -> (SealState, bool) {
    let current = &destination.spec.credential;
    let previous = destination.previous.iter().map(|previous| &previous.credential);
    let states = previous.clone().map(|stored| keyring.seal_state(stored));
    (
        states.fold(keyring.seal_state(current), SealState::max),
        previous
            .chain([current])
            .any(|stored| keyring.conflicts_with_credential(stored)),
    )
}

/// Counts the private events whose keys are still encrypted with a retiring key. A retiring key is any key in the
/// keyring except the first. Counting stops after the first page that has such an event, so the result is a lower
/// bound. Zero means that no private event needs a retiring key.
fn count_retiring_event_keys(view: &dyn StoreReader, keyring: &Keyring) -> Result<u64, StoreError> {
    if !keyring.is_rotating() {
        return Ok(0);
    }
    let mut after = None;
    loop {
        let mut keys = query::working_keys::list_decryption_keys(view, after.as_ref(), PAGE_ROWS)?;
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
