//! Tells the store which day it is, so that it starts an era for each. Also does the quick upkeep of eras, and exports
//! their metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::NodeId;
use pushrail_model::time::Span;
use pushrail_rocks::{FileSizes, RocksStore, TableFamily, added_bytes};
use tokio::task::block_in_place;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::error::FatalError;
use crate::faulty;
use crate::metrics::{
    ERASURE_REWRITTEN_BYTES_TOTAL, STATE_ERAS, STATE_EVENT_BYTES, STATE_EVENT_WRITTEN_BYTES_TOTAL,
    STATE_UNSEALED_ERAS,
};
use crate::state::StateHandle;
use crate::time::clock::Clock;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A node's day begins at one of this many times, so that the nodes do not seal their eras together.
const DAY_STARTS: u64 = 8;

/// Each era's files, and the version at which they were listed.
type EraFiles = BTreeMap<TableFamily, (u64, FileSizes)>;

/// Keeps the store's day current.
pub(crate) struct EraClock {
    pub(crate) node: NodeId,
    pub(crate) state: StateHandle,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) stop: CancellationToken,
}

impl EraClock {
    /// Runs until the node stops.
    pub(crate) async fn run(self) {
        if let Some(Err(error)) = self.stop.run_until_cancelled(self.run_loop()).await {
            self.state.report_failure(FatalError::from_store_error(&error));
            self.stop.cancelled().await;
        }
    }

    async fn run_loop(&self) -> Result<(), StoreError> {
        let day = faulty::era_length().unwrap_or(Span::DAY).0;
        let offset = day / DAY_STARTS * (self.node.0 % DAY_STARTS);
        metrics::counter!(ERASURE_REWRITTEN_BYTES_TOTAL).increment(0);
        let mut files = EraFiles::new();
        let mut listed_generation = None;
        loop {
            // RocksDB's properties need a lock that a flush holds during a sync, which must not delay heartbeats.
            block_in_place(|| {
                let generation = self.state.current_generation();
                let store = &generation.store;
                if query::data_format(store)? >= FORMAT_V4 {
                    store.set_day(self.clock.wall().0.saturating_add(offset) / day);
                }
                store.merge_late_changes()?;
                // This node did not write the files that it finds at its start or in a snapshot.
                if listed_generation.replace(generation.number) != Some(generation.number) {
                    files.clear();
                    list_new_files(store, &mut files)?;
                }
                metrics::counter!(STATE_EVENT_WRITTEN_BYTES_TOTAL)
                    .increment(list_new_files(store, &mut files)?);
                update_gauges(store, &files)
            })?;
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Updates `files`, and returns the size of those that are new.
fn list_new_files(store: &RocksStore, files: &mut EraFiles) -> Result<u64, StoreError> {
    let mut known = std::mem::take(files);
    let mut bytes = 0;
    for era in store
        .families()
        .into_iter()
        .filter(|family| family.era().is_some())
    {
        let version = store.file_version(era)?;
        let (listed_at, mut sizes) = known.remove(&era).unwrap_or_default();
        if listed_at != version {
            let before = std::mem::replace(&mut sizes, store.file_sizes(era)?);
            bytes += added_bytes(&before, &sizes);
        }
        files.insert(era, (version, sizes));
    }
    Ok(bytes)
}

fn update_gauges(store: &RocksStore, files: &EraFiles) -> Result<(), StoreError> {
    let mut unsealed = 0;
    for era in store.finished_eras() {
        unsealed += u32::from(store.blob_file_bytes(era)? > 0);
    }
    let bytes: u64 = files.values().flat_map(|(_, sizes)| sizes.values()).sum();
    metrics::gauge!(STATE_ERAS).set(files.len() as f64);
    metrics::gauge!(STATE_UNSEALED_ERAS).set(unsealed);
    metrics::gauge!(STATE_EVENT_BYTES).set(bytes as f64);
    Ok(())
}
