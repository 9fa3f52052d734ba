//! Gives the rest of the crate access to this node's state: creating views and waiting for an index to be applied.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::ids::LogIndex;
use pushrail_rocks::RocksProperties;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::error::{Failure, ReadError};
use crate::state::machine::Raft;
use crate::state::view::View;
use crate::state::{Progress, State};

/// The state, together with the Raft core that applies entries to it.
#[derive(Clone)]
pub(crate) struct OwnState {
    raft: Raft,
    state: State,
}

impl OwnState {
    pub(crate) fn new(raft: Raft, state: State) -> Self {
        Self { raft, state }
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns a view at the current index. If that fails, the node stops and every read from the view returns an
    /// error.
    pub(crate) fn view(&self) -> View {
        self.state.view().unwrap_or_else(|error| {
            let failure = Failure::of_store(&error);
            let why = failure.why.clone();
            self.state.fail(failure);
            View::new(Arc::new(Unreadable { why }), 0, LogIndex(0))
        })
    }

    /// Returns the applied index.
    pub(crate) fn applied(&self) -> LogIndex {
        let progress = *self.state.progress().borrow();
        LogIndex(progress.applied.map_or(0, |id| id.index))
    }

    /// Returns the number of the current database, which increases whenever the database is replaced.
    pub(crate) fn generation(&self) -> u64 {
        self.state.progress().borrow().generation
    }

    /// Returns a receiver for the state's fatal error.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<Failure>> {
        self.state.failure()
    }

    /// Returns a receiver that tracks the applied index and the generation.
    pub(crate) fn progress(&self) -> watch::Receiver<Progress> {
        self.state.progress()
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
    pub(crate) fn properties(&self) -> Result<RocksProperties, StoreError> {
        self.state.properties()
    }

    /// Waits until `index` is applied.
    pub(crate) async fn await_applied(&self, index: LogIndex, within: Duration) -> Result<(), ReadError> {
        let deadline = Instant::now() + within;
        let mut progress = self.state.progress();
        let reached = progress.wait_for(|progress| progress.applied.map_or(0, |id| id.index) >= index.0);
        match timeout_at(deadline, reached).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ReadError::Stopped),
            Err(_) => Err(ReadError::Behind {
                applied: self.applied(),
                wanted: index,
            }),
        }
    }
}

/// A placeholder for a view that could not be created. Every read fails.
struct Unreadable {
    why: String,
}

impl Unreadable {
    fn error(&self) -> StoreError {
        StoreError::Io {
            operation: "read the state".to_owned(),
            source: std::io::Error::other(self.why.clone()),
        }
    }
}

impl StoreReader for Unreadable {
    fn get(&self, _table: Table, _key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Err(self.error())
    }

    fn scan(&self, _table: Table, _range: KeyRange, _visit: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        Err(self.error())
    }
}
