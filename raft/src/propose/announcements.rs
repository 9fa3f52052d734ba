//! Counts the commands that are about to be proposed. While the count is above zero, the batcher reserves one of its
//! in-flight batches, so that it can send these commands as soon as they arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of commands that this node has announced and is about to propose.
#[derive(Clone, Debug, Default)]
pub(crate) struct UpcomingProposals(Arc<AtomicUsize>);

impl UpcomingProposals {
    pub(crate) fn add(&self) -> UpcomingProposalGuard {
        self.0.fetch_add(1, Ordering::Relaxed);
        UpcomingProposalGuard(self.clone())
    }

    pub(crate) fn has_any(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

/// A guard that announces an upcoming command until it is dropped. Dropping it does not wake the batcher, but the
/// command's arrival does.
#[derive(Debug)]
#[must_use]
pub struct UpcomingProposalGuard(UpcomingProposals);

impl Drop for UpcomingProposalGuard {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}
