//! Deliberate bugs that the `pushrail-faulty` binary can enable, to prove that the failure tests detect them. The bugs
//! need the Cargo feature `faulty`. Only test builds have that feature, so release builds cannot contain the bugs.

mod ack_before_commit;

use pushrail_model::time::Span;

pub(crate) use ack_before_commit::fake_early_acks;

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// The leader treats an entry as stored on a node as soon as it has sent it.
    AckBeforeCommit,
    /// An entry is treated as durable when it is written but not yet synced.
    AckBeforeFsync,
    /// The outcomes of some attempts are never recorded.
    LoseOutcome,
    /// A node keeps delivering after its lease has expired.
    NoLease,
    /// A node sends to paused destinations.
    IgnorePause,
}

impl InjectedBug {
    /// All bugs, with the names that select them.
    pub const ALL: [(&'static str, Self); 5] = [
        ("ack-before-commit", Self::AckBeforeCommit),
        ("ack-before-fsync", Self::AckBeforeFsync),
        ("lose-outcome", Self::LoseOutcome),
        ("no-lease", Self::NoLease),
        ("ignore-pause", Self::IgnorePause),
    ];
}

static ENABLED_BUG: std::sync::OnceLock<InjectedBug> = std::sync::OnceLock::new();

/// Permanently enables a bug in this process. Only the first call has an effect.
#[cfg(feature = "faulty")]
pub fn enable(bug: InjectedBug) {
    ENABLED_BUG.set(bug).ok();
}

/// Whether `bug` is enabled in this process. Without the `faulty` feature this is always false, so the compiler removes
/// the code of the bug.
#[inline]
pub fn is_enabled(bug: InjectedBug) -> bool {
    cfg!(feature = "faulty") && ENABLED_BUG.get() == Some(&bug)
}

/// Returns the shortened length of an era, with which the failure suite sees many eras in one run.
pub(crate) fn era_length() -> Option<Span> {
    let seconds = std::env::var("PUSHRAIL_FAULTY_ERA_SECONDS").ok()?.parse().ok()?;
    (cfg!(feature = "faulty") && seconds > 0).then(|| Span::from_secs(seconds))
}
