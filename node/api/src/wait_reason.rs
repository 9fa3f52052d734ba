//! Describes what a delivery waits for, in the same words for the command line and the console.

use crate::v1::WaitReason;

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
