//! Implements the state machine for the Raft core. It applies entries, returns their results, and builds and installs
//! snapshots on demand.

use std::io;
use std::path::PathBuf;

use futures::{Stream, StreamExt};
use openraft::alias::SnapshotOf;
use openraft::storage::{EntryResponder, RaftStateMachine};
use pushrail_machine::store::StoreError;
use pushrail_rocks::RocksOptions;

use crate::config::ScrubPolicy;
use crate::error::io_error;
use crate::hints::HintSender;
use crate::log::read::load_omitted_payload;
use crate::log::store::LogStore;
use crate::snapshot::{SnapshotBuilder, SnapshotFiles, SnapshotMeta, SnapshotStore, run_blocking_io};
use crate::state::applier::{EntryApplier, payload_bytes};
use crate::state::persist::{FlushPolicy, StateFlusher};
use crate::state::scrub::StateScrubber;
use crate::state::{self, OpenMode, StateHandle};
use crate::types::{LeaderId, LogId, Membership, StoredMembership, TypeConfig};

/// The Raft core, with this crate's state machine.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;
/// A snapshot's data.
pub(crate) type SnapshotData = <StateMachine as RaftStateMachine<TypeConfig>>::SnapshotData;
/// openraft's snapshot type.
pub(crate) type Snapshot = openraft::storage::Snapshot<LeaderId, Membership, SnapshotData>;

/// The target size of a group of entries passed to the applier, which bounds memory use. The applier decides how to
/// split the group into database writes.
const GROUP_BYTES: usize = 2 * 1024 * 1024;

/// The state's paths and maintenance policies.
pub(crate) struct StateOptions {
    pub(crate) dir: PathBuf,
    pub(crate) mode: OpenMode,
    pub(crate) snapshots: PathBuf,
    pub(crate) rocks: RocksOptions,
    pub(crate) flush: FlushPolicy,
    pub(crate) scrub: ScrubPolicy,
}

/// The Raft core's handle to the state.
pub(crate) struct StateMachine {
    applier: EntryApplier,
    state: StateHandle,
    snapshots: SnapshotStore,
    log: Option<LogStore>,
    // The scrub stops when the state machine is dropped.
    _scrub: Option<StateScrubber>,
}

impl StateMachine {
    /// Opens the state. Returns the state machine, which the Raft core uses, and a `StateHandle` handle for all other
    /// components.
    pub(crate) fn open(options: StateOptions, hints: HintSender) -> Result<(Self, StateHandle), StoreError> {
        let state = StateHandle::open(&options.dir, options.mode, options.rocks, hints)?;
        let snapshots = SnapshotStore::open(&options.snapshots, state.clone())?;
        let start = || {
            let persister = StateFlusher::start(state.clone(), options.flush)?;
            let scrub = StateScrubber::start(state.clone(), options.scrub)?;
            Ok((EntryApplier::start(state.clone(), persister)?, scrub))
        };
        let (applier, scrub) = start().map_err(|error: io::Error| {
            io_error("start a background thread for the state store".into(), error)
        })?;
        let machine = Self {
            applier,
            state: state.clone(),
            snapshots,
            log: None,
            _scrub: scrub,
        };
        Ok((machine, state))
    }

    /// Sets the log from which large entries are read when they are applied.
    pub(crate) fn with_log(self, log: LogStore) -> Self {
        Self {
            log: Some(log),
            ..self
        }
    }

    /// Returns the snapshot manager, for sending and receiving snapshots.
    pub(crate) fn snapshot_store(&self) -> &SnapshotStore {
        &self.snapshots
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFiles;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let current = self.state.current_generation();
        let read = || {
            Ok::<_, StoreError>((
                state::read_last_applied(|key| current.store.read_metadata_row(key))?,
                state::read_membership(|key| current.store.read_metadata_row(key))?,
            ))
        };
        self.state.stop_node_on_error(read()).map_err(io::Error::other)
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        let mut group = Vec::new();
        let mut bytes = 0;
        while let Some(next) = entries.next().await {
            let (mut entry, responder) = next?;
            if let Some(log) = &self.log {
                entry = load_omitted_payload(log, entry).await?;
            }
            bytes += payload_bytes(&entry);
            group.push((entry, responder));
            if bytes >= GROUP_BYTES {
                self.applier.apply(std::mem::take(&mut group)).await?;
                bytes = 0;
            }
        }
        if group.is_empty() {
            return Ok(());
        }
        self.applier.apply(group).await
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            snapshots: self.snapshots.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFiles) -> io::Result<()> {
        let snapshots = self.snapshots.clone();
        let meta = meta.clone();
        run_blocking_io(move || snapshots.install(&meta, &snapshot)).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotFiles>>> {
        let snapshots = self.snapshots.clone();
        run_blocking_io(move || snapshots.current_snapshot()).await
    }
}

#[cfg(test)]
mod tests;
