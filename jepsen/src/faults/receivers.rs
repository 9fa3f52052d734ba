//! The `receivers` fault, which makes receivers fail, hang or drop connections.

use async_trait::async_trait;

use crate::context::RunContext;
use crate::faults::{Fault, FaultError, sleep_random};
use crate::plan::DESTINATIONS;
use crate::receiver::FailureMode;
use crate::rng::SeededRng;

/// Makes the receivers of one destination, or of all destinations, misbehave.
pub(super) struct ReceiverFault;

#[async_trait]
impl Fault for ReceiverFault {
    fn name(&self) -> &'static str {
        "receivers"
    }

    fn description(&self) -> &'static str {
        "makes the receivers of one or all destinations respond with 503, hang, or drop connections"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let modes = [
            (FailureMode::Fails, "respond with 503"),
            (FailureMode::Hangs, "hang"),
            (FailureMode::Disconnects, "drop connections"),
        ];
        let (mode, description) = rng.pick(&modes).unwrap_or_default();
        let spec = rng.pick(&DESTINATIONS).filter(|_| !rng.one_in(4));
        let destination = spec.map(|spec| spec.destination);
        let subject = destination.map_or_else(
            || "all receivers".to_owned(),
            |name| format!("the receivers of {name}"),
        );
        let _under_way = context.begin_fault(self.name(), format!("{subject} {description}"));
        context.receiver.set_failure_mode(destination, mode);
        sleep_random(rng, 2_000, 6_000).await;
        context
            .receiver
            .set_failure_mode(destination, FailureMode::Healthy);
        Ok(())
    }
}
