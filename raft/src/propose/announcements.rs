//! Counts the commands that are about to be proposed. While the count is above zero, the batcher reserves one of its
//! in-flight batches, so that it can send these commands as soon as they arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of commands that this node has announced and is about to propose.
#[derive(Clone, Debug, Default)]
pub(crate) struct Announcements(Arc<AtomicUsize>);

impl Announcements {
    pub(crate) fn add(&self) -> Announcement {
        self.0.fetch_add(1, Ordering::Relaxed);
        Announcement(self.clone())
    }

    pub(crate) fn any(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

/// A guard that announces an upcoming command until it is dropped. Dropping it does not wake the batcher, but the
/// command's arrival does.
#[derive(Debug)]
#[must_use]
pub struct Announcement(Announcements);

impl Drop for Announcement {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}
