//! The `latency` fault, which simulates nodes in distant regions.

use std::time::Duration;

use async_trait::async_trait;

use crate::context::RunContext;
use crate::faults::{Fault, FaultError, lasting};
use crate::rng::SeededRng;

/// Gives all links the same long round-trip time.
pub(super) struct LatencyFault;

#[async_trait]
impl Fault for LatencyFault {
    fn name(&self) -> &'static str {
        "latency"
    }

    fn description(&self) -> &'static str {
        "makes all round trips between nodes take 100 to 300 ms"
    }

    fn is_lasting(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let round_trip = rng.duration_between(Duration::from_millis(100), Duration::from_millis(300));
        let text = format!("round trips between nodes take {} ms", round_trip.as_millis());
        let mut active = context.begin_fault(self.name(), text);
        context.cluster.network().set_round_trip(round_trip);
        lasting::hold(context, rng, &mut active, &[]).await;
        context.cluster.network().heal();
        Ok(())
    }
}
