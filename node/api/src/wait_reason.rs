//! Describes what a delivery waits or waited for, in the same words for the command line and the console.

use crate::v1::{Cause, DeathReason, ExplainedDelivery, WaitReason};

impl WaitReason {
    /// Returns a phrase that follows "waiting for", or `None` if the delivery waits only for its due time.
    pub fn description(self) -> Option<&'static str> {
        Some(match self {
            Self::Unspecified => return None,
            Self::CircuitBreaker => "the circuit breaker, which tries one event at a time until one succeeds",
            Self::Throttling => {
                "the receiver's rate limit: it throttled a request, so deliveries are slowed down"
            }
            Self::RateLimit => "the destination's rate limit",
            Self::Batch => "its batch to fill",
            Self::Concurrency => "earlier deliveries, which use up the destination's concurrency",
            Self::Recovery => "a recovery to send earlier events with the same ordering key",
        })
    }
}

impl ExplainedDelivery {
    /// Returns why the delivery died while it waited, if its stored `reason` is misleading. An expired event is stored
    /// as a permanent failure, and the end of the wait at a disabled destination as the end of the retry window.
    pub fn describe_death_while_waiting(&self, reason: DeathReason) -> Option<&'static str> {
        let failure = self.attempts.last()?.failure.as_ref()?;
        match reason {
            _ if failure.cause() != Cause::Expired => None,
            DeathReason::Permanent if self.attempts.iter().all(|attempt| attempt.not_sent) => {
                Some("the event expired unsent")
            }
            DeathReason::Permanent => Some("the event expired before it could be sent again"),
            // Stored records differ only in their message, which the node wrote itself.
            DeathReason::WindowExhausted if failure.why.contains("disabled") => {
                Some("it waited too long at a disabled destination")
            }
            DeathReason::WindowExhausted | DeathReason::AttemptsExhausted | DeathReason::Unspecified => None,
        }
    }
}
