//! Describes what a delivery waits for, in the same words for the command line and the console.

use crate::v1::WaitReason;
use crate::v1::next_step::Step;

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

impl crate::v1::ExplainedDelivery {
    /// Returns the earlier event that this delivery waits for, if that can be a dead letter.
    pub fn possibly_dead_predecessor(&self) -> Option<&str> {
        let Step::Waiting(waiting) = self.next.as_ref()?.step.as_ref()? else {
            return None;
        };
        let can_be_dead = waiting.until.is_none() && self.destination.as_ref()?.hold_behind_dead;
        can_be_dead.then_some(waiting.event.as_str())
    }

    /// Returns the `earlier` event's dead letter at this delivery's destination, if there is one.
    pub fn dead_letter_in<'a>(
        &self,
        earlier: &'a crate::v1::ExplainEventResponse,
    ) -> Option<&'a crate::v1::Delivery> {
        let own = self.delivery.as_ref()?;
        let mut others = earlier
            .deliveries
            .iter()
            .filter_map(|item| item.delivery.as_ref());
        others.find(|other| {
            other.destination == own.destination && other.state() == crate::v1::DeliveryState::Dead
        })
    }
}
