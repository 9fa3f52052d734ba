//! Detects when this node's log has diverged from the leader's.
//!
//! The Raft core assumes, without checking, that committed entries never change and that an entry's ID determines its
//! content. Neither holds if some nodes' directories were rolled back to older copies, and a node would then continue
//! with a diverged state. This module checks each append request before it reaches the core.

use openraft::raft::AppendEntriesRequest;

use crate::error::{Cause, Failure};
use crate::log::record::PayloadRecord;
use crate::log::store::LogStore;
use crate::state::own::OwnState;
use crate::types::{LogId, TypeConfig};

/// This node's log and state, for comparison with append requests.
#[derive(Clone)]
pub(crate) struct History {
    log: LogStore,
    state: OwnState,
}

impl History {
    pub(crate) fn new(log: LogStore, state: OwnState) -> Self {
        Self { log, state }
    }

    /// Whether `request` is consistent with this node's log. If it is not, the node stops. `previous_sum` is the
    /// leader's checksum of the entry that precedes the request.
    pub(crate) fn admits(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
        previous_sum: Option<u32>,
    ) -> bool {
        let last = self.log.last().map_or(0, |id| id.index);
        // Every later leader has all committed entries in its log. Only a deposed leader can have different entries at
        // those indexes, and the Raft core rejects its requests.
        let applied = self.state.applied().0;
        let of_leader = self.log.vote().is_none_or(|vote| request.vote >= vote);
        let settled = of_leader.then_some(applied);
        let previous = request.prev_log_id.map(|id| (id, previous_sum));
        let entries = request.entries.iter().map(|entry| {
            let sum = || PayloadRecord::of(entry.payload.clone()).sum();
            (entry.log_id, (entry.log_id.index <= last).then(sum))
        });
        let parted = previous
            .into_iter()
            .chain(entries)
            .take_while(|(theirs, _)| theirs.index <= last)
            .find(|(theirs, sum)| !self.holds(*theirs, *sum, settled));
        let Some((theirs, _)) = parted else { return true };
        self.log.tell_failure(failure(theirs.index));
        false
    }

    /// Whether the leader's entry `theirs` matches the local entry at its index, or may still replace the local entry.
    /// Entries up to index `settled` can no longer be replaced.
    fn holds(&self, theirs: LogId, sum: Option<u32>, settled: Option<u64>) -> bool {
        match self.log.entry_at(theirs.index) {
            Some((ours, payload)) if ours == theirs => sum.is_none_or(|sum| sum == payload.sum()),
            Some(_) => Some(theirs.index) > settled,
            None => Some(theirs.index) > settled || self.may_have_held(theirs),
        }
    }

    /// Whether the leader's entry `theirs` could be one of the entries that this node has purged. Only the ID of the
    /// last purged entry is known, and no earlier entry can have a later term.
    fn may_have_held(&self, theirs: LogId) -> bool {
        match self.log.purged() {
            Some(purged) if theirs.index == purged.index => theirs == purged,
            Some(purged) if theirs.index < purged.index => theirs <= purged,
            Some(_) | None => true,
        }
    }
}

/// Returns the `Failure` to report when the leader's entry at `index` differs from this node's committed entry.
pub(crate) fn failure(index: u64) -> Failure {
    Failure {
        cause: Cause::Parted,
        why: format!(
            "entry {index} of this node's Raft log differs from the leader's: the data directory of this node \
             or of other nodes was replaced with an older copy"
        ),
    }
}

/// Returns the checksum of `entry`'s payload in this node's log.
pub(crate) fn sum_at(log: &LogStore, entry: Option<LogId>) -> Option<u32> {
    let (_, payload) = log.entry_at(entry?.index)?;
    Some(payload.sum())
}
