//! The `clock` fault, which makes a node's wall clock jump.

use std::time::Duration;

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, TargetNodes, machine_error, sleep_random};
use crate::rng::SeededRng;

/// The possible jumps in seconds, with their descriptions.
const JUMPS: [(u64, &str); 5] = [
    (3, "3 seconds"),
    (60, "a minute"),
    (3_600, "an hour"),
    (86_400, "a day"),
    (31_536_000, "a year"),
];

/// Sets one node's wall clock to a wrong time, and later corrects it.
pub(super) struct ClockFault;

#[async_trait]
impl Fault for ClockFault {
    fn name(&self) -> &'static str {
        "clock"
    }

    fn description(&self) -> &'static str {
        "moves one node's wall clock forward or back by between 3 seconds and a year, and then corrects it"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let Some(targeted) =
            TargetNodes::choose(context, rng, &[FaultTarget::Leader, FaultTarget::Follower]).await
        else {
            return Ok(());
        };
        let (seconds, description) = rng.pick(&JUMPS).unwrap_or_default();
        let offset = Duration::from_secs(seconds);
        let (ahead, behind, direction) = if rng.one_in(2) {
            (offset, Duration::ZERO, "ahead")
        } else {
            (Duration::ZERO, offset, "behind")
        };
        let text = format!(
            "the clock of {} is {description} {direction}",
            targeted.describe_ids_first()
        );
        let _under_way = context.begin_fault(self.name(), text);
        for node in &targeted.nodes {
            node.shim().set_clock(ahead, behind).map_err(machine_error)?;
        }
        sleep_random(rng, 3_000, 8_000).await;
        for node in &targeted.nodes {
            node.shim()
                .set_clock(Duration::ZERO, Duration::ZERO)
                .map_err(machine_error)?;
        }
        Ok(())
    }
}
