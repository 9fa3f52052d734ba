//! Records which data directory a log's files belong to, and during which run of the node they were written. Without
//! checking this, a node would accept an older copy of its log, or another cluster's files that have matching indexes
//! and terms.

/// A data directory's ID and boot numbers. Each start of the node has a new boot number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogOrigin {
    /// A random ID generated when the directory was created.
    pub(crate) directory: u64,
    /// The boot number from the last time that the node started and opened both the log and the state.
    pub(crate) completed_boot: u64,
    /// The boot number of the previous start, even if that start failed before it opened the log.
    pub(crate) previous_boot: u64,
    /// The boot number of this start.
    pub(crate) now: u64,
}

/// The reason that a file does not match this directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OriginMismatch {
    /// The file belongs to another directory.
    #[error(
        "belongs to a different data directory than the file `identity` next to it; put the original files back if you \
         still have them"
    )]
    Foreign,
    /// The file is an outdated copy.
    #[error(
        "is an older copy from before the node's last start: data acknowledged since then is lost on this node"
    )]
    Older,
    /// The file is newer than the directory's identity record.
    #[error(
        "is newer than the file `identity` next to it, which is an older copy; put the latest file back if you still \
         have it"
    )]
    Newer,
}

impl LogOrigin {
    /// Returns the number that is stored in files written during this start: the directory ID plus the boot number.
    pub(crate) fn file_stamp(&self) -> u64 {
        self.directory.wrapping_add(self.now)
    }

    /// Checks that a file was written by the last run of the node that started successfully, or by a later run that
    /// failed to start. `found` is the value of `LogOrigin::file_stamp` that is stored in the file.
    pub(crate) fn check_file_stamp(&self, found: u64) -> Result<(), OriginMismatch> {
        let start = found.wrapping_sub(self.directory);
        if (self.completed_boot..=self.previous_boot).contains(&start) {
            Ok(())
        } else if start < self.completed_boot {
            Err(OriginMismatch::Older)
        } else if start - self.previous_boot <= u64::from(u32::MAX) {
            Err(OriginMismatch::Newer)
        } else {
            Err(OriginMismatch::Foreign)
        }
    }
}

#[cfg(test)]
impl LogOrigin {
    /// Returns the origin of a directory that has never been restarted.
    pub(crate) fn never_restarted(directory: u64) -> Self {
        Self {
            directory,
            completed_boot: 1,
            previous_boot: 1,
            now: 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_own_latest_file_stamp() {
        let origin = LogOrigin {
            directory: u64::MAX - 2,
            completed_boot: 7,
            previous_boot: 9,
            now: 10,
        };
        let written = |start| origin.check_file_stamp(LogOrigin { now: start, ..origin }.file_stamp());

        assert_eq!(written(7), Ok(()));
        assert_eq!(written(9), Ok(()), "a start that died on its way");
        assert_eq!(written(6), Err(OriginMismatch::Older));
        assert_eq!(written(10), Err(OriginMismatch::Newer));
        assert_eq!(
            origin.check_file_stamp(LogOrigin::never_restarted(1 << 40).file_stamp()),
            Err(OriginMismatch::Foreign)
        );
    }
}
