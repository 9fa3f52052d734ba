//! Decides how much of the log this node can afford to keep for other members.

use crate::config::{LogLimits, LogSize};
use crate::disk::DiskSpace;
use crate::log::store::LogExtent;

/// The resources that the log may use.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogBudget {
    pub(super) limits: LogLimits,
    /// The maximum number of files. The log keeps all its files open.
    pub(super) files_max: u64,
    /// The space on the log's disk, if it is known.
    pub(super) disk: Option<DiskSpace>,
}

impl LogBudget {
    /// Returns the size above which the entries that no member needs are purged.
    pub(super) fn target(&self) -> LogSize {
        let LogLimits { target, max } = self.limits;
        LogSize {
            bytes: target.bytes.min(max.bytes),
            entries: target.entries.min(max.entries),
        }
    }

    /// Returns the budget for the entries that follow a snapshot. A maximum below the default does not apply to them,
    /// because a transfer that outlasts the log would have to be repeated forever.
    pub(super) fn for_transfer(mut self) -> Self {
        let default = LogLimits::default().max;
        self.limits.max.bytes = self.limits.max.bytes.max(default.bytes);
        self.limits.max.entries = self.limits.max.entries.max(default.entries);
        self
    }

    /// Returns the name of a limit that the entries from `index` on exceed, or `None` if they can be kept.
    pub(super) fn exceeded_limit(&self, extent: &LogExtent, index: u64) -> Option<&'static str> {
        let older = extent.files.iter().take_while(|file| file.last < Some(index));
        let files = extent.files.len() - older.clone().count();
        let bytes = extent.bytes.saturating_sub(older.map(|file| file.bytes).sum());
        let entries = extent.end.saturating_sub(index);
        // The log leaves as much space above the reserve as it uses, for compactions and for the growth of the state.
        let is_crowded = |disk: DiskSpace| bytes > disk.free_bytes.saturating_sub(disk.reserve_bytes);
        if bytes <= self.target().bytes && entries <= self.target().entries {
            None
        } else if bytes > self.limits.max.bytes {
            Some("raft.log_bytes_max")
        } else if entries > self.limits.max.entries {
            Some("raft.log_entries_max")
        } else if files as u64 > self.files_max {
            Some("open files")
        } else {
            self.disk.is_some_and(is_crowded).then_some("free disk space")
        }
    }
}
