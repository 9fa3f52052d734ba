//! Deliberate bugs that `pushrail-faulty` can switch on, so that the failure suite can show that it finds them. Test
//! builds have the feature `faulty`. Release builds do not, and cannot have these bugs.

mod boast;

pub(crate) use boast::boast;

/// A bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The leader counts an entry as kept by a node that it has only sent it to.
    AckBeforeCommit,
    /// An entry counts as kept that was written and not synced.
    AckBeforeFsync,
    /// What some attempts brought is never put on record.
    LoseOutcome,
    /// A node sends although its lease is over.
    NoLease,
    /// A node sends to paused destinations.
    IgnorePause,
}

impl Bug {
    /// Each of them, by the name that it is asked for with.
    pub const ALL: [(&'static str, Self); 5] = [
        ("ack-before-commit", Self::AckBeforeCommit),
        ("ack-before-fsync", Self::AckBeforeFsync),
        ("lose-outcome", Self::LoseOutcome),
        ("no-lease", Self::NoLease),
        ("ignore-pause", Self::IgnorePause),
    ];
}

static PRESENT: std::sync::OnceLock<Bug> = std::sync::OnceLock::new();

/// Gives this process a bug, for good. The first one counts.
#[cfg(feature = "faulty")]
pub fn give(bug: Bug) {
    PRESENT.set(bug).ok();
}

/// Whether this process has the bug. Without the feature, the compiler removes the code that depends on it.
#[inline]
pub fn has(bug: Bug) -> bool {
    cfg!(feature = "faulty") && PRESENT.get() == Some(&bug)
}
