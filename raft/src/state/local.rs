//! Gives the rest of the crate access to this node's state: creating views and waiting for an index to be applied.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::ids::LogIndex;
use pushrail_rocks::RocksProperties;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::error::{FatalError, ReadError};
use crate::state::machine::Raft;
use crate::state::view::StateView;
use crate::state::{ApplyProgress, StateHandle};

/// The state, together with the Raft core that applies entries to it.
#[derive(Clone)]
pub(crate) struct LocalState {
    raft: Raft,
    state: StateHandle,
}

impl LocalState {
    pub(crate) fn new(raft: Raft, state: StateHandle) -> Self {
        Self { raft, state }
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns a view at the current index. If that fails, the node stops and every read from the view returns an
    /// error.
    pub(crate) fn view(&self) -> StateView {
        self.state.view().unwrap_or_else(|error| {
            let failure = FatalError::from_store_error(&error);
            let reason = failure.reason.clone();
            self.state.report_failure(failure);
            StateView::new(Arc::new(FailedView { reason }), 0, LogIndex(0))
        })
    }

    /// Returns the applied index.
    pub(crate) fn applied_index(&self) -> LogIndex {
        let progress = *self.state.watch_progress().borrow();
        LogIndex(progress.applied.map_or(0, |id| id.index))
    }

    /// Returns the number of the current database, which increases whenever the database is replaced.
    pub(crate) fn database_generation(&self) -> u64 {
        self.state.watch_progress().borrow().generation
    }

    /// Returns a receiver for the state's fatal error.
    pub(crate) fn watch_failure(&self) -> watch::Receiver<Option<FatalError>> {
        self.state.watch_failure()
    }

    /// Returns a receiver that tracks the applied index and the generation.
    pub(crate) fn watch_progress(&self) -> watch::Receiver<ApplyProgress> {
        self.state.watch_progress()
    }

    /// Flushes all applied changes to disk.
    pub(crate) fn flush(&self) -> Result<(), StoreError> {
        self.state.flush()
    }

    /// Cancels the compactions that erase data or reclaim space. Order: call this after the last flush.
    pub(crate) fn cancel_rewrites(&self) {
        self.state.cancel_rewrites();
    }

    /// Returns the database's metrics.
    pub(crate) fn poll_store_metrics(&self) -> Result<RocksProperties, StoreError> {
        self.state.poll_store_metrics()
    }

    /// Waits until `index` is applied.
    pub(crate) async fn await_applied(&self, index: LogIndex, within: Duration) -> Result<(), ReadError> {
        let deadline = Instant::now() + within;
        let mut progress = self.state.watch_progress();
        let reached = progress.wait_for(|progress| progress.applied.map_or(0, |id| id.index) >= index.0);
        match timeout_at(deadline, reached).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ReadError::Stopped),
            Err(_) => Err(ReadError::Behind {
                applied: self.applied_index(),
                requested: index,
            }),
        }
    }
}

/// A placeholder for a view that could not be created. Every read fails.
struct FailedView {
    reason: String,
}

impl FailedView {
    fn error(&self) -> StoreError {
        StoreError::Io {
            operation: "read the state".to_owned(),
            source: std::io::Error::other(self.reason.clone()),
        }
    }
}

impl StoreReader for FailedView {
    fn get(&self, _table: Table, _key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Err(self.error())
    }

    fn scan(&self, _table: Table, _range: KeyRange, _request: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        Err(self.error())
    }
}
