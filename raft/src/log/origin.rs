//! Records which data directory a log's files belong to, and during which run of the node they were written. Without
//! checking this, a node would accept an older copy of its log, or another cluster's files that have matching indexes
//! and terms.

/// A data directory's ID and boot numbers. Each start of the node has a new boot number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// A random ID generated when the directory was created.
    pub(crate) directory: u64,
    /// The boot number from the last time that the node started and opened both the log and the state.
    pub(crate) completed: u64,
    /// The boot number of the previous start, even if that start failed before it opened the log.
    pub(crate) begun: u64,
    /// The boot number of this start.
    pub(crate) now: u64,
}

/// The reason that a file does not match this directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Stranger {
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

impl Origin {
    /// Returns the number that is stored in files written during this start: the directory ID plus the boot number.
    pub(crate) fn mark(&self) -> u64 {
        self.directory.wrapping_add(self.now)
    }

    /// Checks that a file was written by the last run of the node that started successfully, or by a later run that
    /// failed to start. `found` is the value of `Origin::mark` that is stored in the file.
    pub(crate) fn check(&self, found: u64) -> Result<(), Stranger> {
        let start = found.wrapping_sub(self.directory);
        if (self.completed..=self.begun).contains(&start) {
            Ok(())
        } else if start < self.completed {
            Err(Stranger::Older)
        } else if start - self.begun <= u64::from(u32::MAX) {
            Err(Stranger::Newer)
        } else {
            Err(Stranger::Foreign)
        }
    }
}

#[cfg(test)]
impl Origin {
    /// Returns the origin of a directory that has never been restarted.
    pub(crate) fn fixed(directory: u64) -> Self {
        Self {
            directory,
            completed: 1,
            begun: 1,
            now: 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_this_directory_wrote_last_is_its_own() {
        let origin = Origin {
            directory: u64::MAX - 2,
            completed: 7,
            begun: 9,
            now: 10,
        };
        let written = |start| origin.check(Origin { now: start, ..origin }.mark());

        assert_eq!(written(7), Ok(()));
        assert_eq!(written(9), Ok(()), "a start that died on its way");
        assert_eq!(written(6), Err(Stranger::Older));
        assert_eq!(written(10), Err(Stranger::Newer));
        assert_eq!(
            origin.check(Origin::fixed(1 << 40).mark()),
            Err(Stranger::Foreign)
        );
    }
}
