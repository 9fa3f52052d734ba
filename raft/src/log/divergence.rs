//! Detects when this node's log has diverged from the leader's.
//!
//! The Raft core assumes, without checking, that committed entries never change and that an entry's ID determines its
//! content. Neither holds if some nodes' directories were rolled back to older copies, and a node would then continue
//! with a diverged state. This module checks each append request before it reaches the core.

use openraft::raft::AppendEntriesRequest;

use crate::error::{FailureCause, FatalError};
use crate::log::record::PayloadRecord;
use crate::log::store::LogStore;
use crate::state::local::LocalState;
use crate::types::{LogId, TypeConfig};

/// This node's log and state, for comparison with append requests.
#[derive(Clone)]
pub(crate) struct DivergenceDetector {
    log: LogStore,
    state: LocalState,
}

impl DivergenceDetector {
    pub(crate) fn new(log: LogStore, state: LocalState) -> Self {
        Self { log, state }
    }

    /// Whether `request` is consistent with this node's log. If it is not, the node stops. `previous_checksum` is the
    /// leader's checksum of the entry that precedes the request.
    pub(crate) fn check_append(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
        previous_checksum: Option<u32>,
    ) -> bool {
        let last = self.log.last_log_id().map_or(0, |id| id.index);
        // Every later leader has all committed entries in its log. Only a deposed leader can have different entries at
        // those indexes, and the Raft core rejects its requests.
        let applied = self.state.applied_index().0;
        let from_leader = self.log.vote().is_none_or(|vote| request.vote >= vote);
        let settled = from_leader.then_some(applied);
        let previous = request.prev_log_id.map(|id| (id, previous_checksum));
        let entries = request.entries.iter().map(|entry| {
            let sum = || PayloadRecord::from_payload(entry.payload.clone()).checksum();
            (entry.log_id, (entry.log_id.index <= last).then(sum))
        });
        let diverged = previous
            .into_iter()
            .chain(entries)
            .take_while(|(remote, _)| remote.index <= last)
            .find(|(remote, sum)| !self.is_compatible_entry(*remote, *sum, settled));
        let Some((remote, _)) = diverged else { return true };
        self.log.report_failure(divergence_error(remote.index));
        false
    }

    /// Whether the leader's entry `remote` matches the local entry at its index, or may still replace the local entry.
    /// Entries up to index `settled` can no longer be replaced.
    fn is_compatible_entry(&self, remote: LogId, sum: Option<u32>, settled: Option<u64>) -> bool {
        match self.log.entry_at(remote.index) {
            Some((local, payload)) if local == remote => sum.is_none_or(|sum| sum == payload.checksum()),
            Some(_) => Some(remote.index) > settled,
            None => Some(remote.index) > settled || self.may_have_been_purged(remote),
        }
    }

    /// Whether the leader's entry `remote` could be one of the entries that this node has purged. Only the ID of the
    /// last purged entry is known, and no earlier entry can have a later term.
    fn may_have_been_purged(&self, remote: LogId) -> bool {
        match self.log.last_purged_id() {
            Some(purged) if remote.index == purged.index => remote == purged,
            Some(purged) if remote.index < purged.index => remote <= purged,
            Some(_) | None => true,
        }
    }
}

/// Returns the `FatalError` to report when the leader's entry at `index` differs from this node's committed entry.
pub(crate) fn divergence_error(index: u64) -> FatalError {
    FatalError {
        cause: FailureCause::Diverged,
        reason: format!(
            "entry {index} of this node's Raft log differs from the leader's: the data directory of this node \
             or of other nodes was replaced with an older copy"
        ),
    }
}

/// Returns the checksum of `entry`'s payload in this node's log.
pub(crate) fn payload_checksum_at(log: &LogStore, entry: Option<LogId>) -> Option<u32> {
    let (_, payload) = log.entry_at(entry?.index)?;
    Some(payload.checksum())
}
