//! Verdicts: what happens to a delivery after an attempt. The shard's owner decides the verdict, and the state machine
//! stores it.

use crate::time::Span;

/// Why a delivery is dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeathReason {
    /// The failure was permanent.
    Permanent,
    /// The policy's last retry failed too.
    AttemptsExhausted,
    /// The retry window ended before the next attempt.
    WindowExhausted,
}

/// What happens to a delivery after an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The delivery succeeded and is complete.
    Settle,
    /// The delivery is retried.
    Retry {
        /// The delay, counted from the cluster time at which the attempt is recorded.
        after: Span,
        /// The policy's retry window. If the retry would be after its end, the delivery becomes a dead letter.
        window: Span,
        /// The policy's maximum number of retries, for display only.
        retries_max: u32,
    },
    /// The delivery becomes a dead letter.
    DeadLetter(DeathReason),
    /// The transform cancelled the delivery. Nothing was sent, so no attempt is recorded.
    Cancel,
    /// A replay ran the filters again, and they excluded the event. Nothing was sent, so no attempt is recorded.
    Exclude,
}

impl Verdict {
    /// Whether the verdict cancels the delivery without a recorded attempt.
    pub fn is_cancellation(self) -> bool {
        matches!(self, Self::Cancel | Self::Exclude)
    }
}
