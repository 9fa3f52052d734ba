//! The step of an erasure pass that rewrites the state's files.

use std::path::PathBuf;
use std::time::Duration;

use pushrail_machine::erasure::{self, ErasureKind};
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::format::FORMAT_V4;
use pushrail_rocks::{RewriteStep, RocksStore};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use crate::disk;
use crate::metrics::ERASURE_REWRITTEN_BYTES_TOTAL;
use crate::snapshot::rewritten;
use crate::supervisor::run_blocking;
use crate::tasks::eraser::{DiskEraser, RETRY_MIN};

impl DiskEraser {
    /// Rewrites the state's files. Returns whether the erased rows are gone from disk.
    pub(super) async fn rewrite_state_files(&self) -> Result<bool, StoreError> {
        let store = self.state.current_generation().store.clone();
        let (steps, marked_until) = block_in_place(|| self.plan_rewrite(&store))?;
        let sequence = store.last_commit_sequence();
        let cancel_at = Instant::now() + self.within / 16;
        while !steps.is_empty() && block_in_place(|| store.has_open_view_before(sequence))? {
            if Instant::now() > cancel_at {
                self.state.cancel_verification();
            }
            self.sleep_poll_interval().await;
        }
        for step in steps {
            if !self.run_rewrite_step(&store, step.clone()).await? {
                return Ok(false);
            }
            if let Some(index) = marked_until {
                block_in_place(|| store.finish_erasure_step(&step, index))?;
            }
        }
        Ok(true)
    }

    /// Returns the steps of the rewrite. If they cover only marked ranges, also returns the index of the last erasure.
    fn plan_rewrite(&self, store: &RocksStore) -> Result<(Vec<RewriteStep>, Option<u64>), StoreError> {
        if self.kind == ErasureKind::Keys || query::data_format(store)? < FORMAT_V4 {
            return Ok((store.plan_table_rewrite(self.kind.tables())?, None));
        }
        let clean = rewritten::load(&store.path(), self.kind);
        let last = erasure::last_erasure(store, self.kind)?.map_or(0, |last| last.index.0);
        Ok((store.plan_erasure(clean, last)?, Some(last)))
    }

    async fn run_rewrite_step(&self, store: &RocksStore, step: RewriteStep) -> Result<bool, StoreError> {
        let retry = (self.within / 100).max(RETRY_MIN);
        // Rewrite only if there is enough free space. All nodes rewrite at about the same time, so filling the disk
        // would stop them all.
        let needed_bytes = block_in_place(|| store.estimate_rewrite_bytes(&step))?;
        let free_bytes = block_in_place(|| free_bytes(store));
        if free_bytes < needed_bytes {
            tracing::error!(what = ?self.kind, needed_bytes, free_bytes, "erasure is waiting for free disk space, which it needs to rewrite the files that contain the \
                 erased data");
            sleep(retry).await;
            return Ok(false);
        }
        let store = store.clone();
        let rewritten = run_blocking(move || store.rewrite(&step)).await?;
        if self.kind == ErasureKind::Payloads {
            metrics::counter!(ERASURE_REWRITTEN_BYTES_TOTAL).increment(rewritten.bytes);
        }
        Ok(self.wait_for_deletion(rewritten.replaced, retry).await)
    }

    async fn wait_for_deletion(&self, mut replaced: Vec<PathBuf>, limit: Duration) -> bool {
        let deadline = Instant::now() + limit;
        loop {
            replaced =
                run_blocking(move || replaced.into_iter().filter(|path| path.exists()).collect()).await;
            if replaced.is_empty() {
                return true;
            }
            if Instant::now() > deadline {
                tracing::warn!(
                    files = replaced.len(),
                    "old files that may contain erased data are still on disk; repeating the erasure"
                );
                return false;
            }
            self.sleep_poll_interval().await;
        }
    }
}

/// Returns the free disk space. If the file system does not report it, returns `u64::MAX` so that erasure proceeds.
fn free_bytes(store: &RocksStore) -> u64 {
    disk::free_bytes(&store.path()).unwrap_or(u64::MAX)
}
