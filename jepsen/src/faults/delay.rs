//! The `delay` fault, which adds latency to the links between nodes.

use std::time::Duration;

use async_trait::async_trait;

use crate::context::RunContext;
use crate::faults::{Fault, FaultError, sleep_random};
use crate::rng::SeededRng;

/// Slows down every link by a random delay.
pub(super) struct DelayFault;

#[async_trait]
impl Fault for DelayFault {
    fn name(&self) -> &'static str {
        "delay"
    }

    fn description(&self) -> &'static str {
        "adds a different random delay to each link between nodes"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let Ok(_links) = context.links.try_lock() else {
            return Ok(());
        };
        let longest = rng.duration_between(Duration::from_millis(20), Duration::from_millis(200));
        let text = format!("every link is delayed by up to {} ms", longest.as_millis());
        let _under_way = context.begin_fault(self.name(), text);
        let ids = context.cluster.ids();
        for from in &ids {
            for to in ids.iter().filter(|to| *to != from) {
                let delay = rng.duration_between(Duration::from_millis(1), longest);
                context.cluster.network().delay_link(*from, *to, delay);
            }
        }
        sleep_random(rng, 3_000, 7_000).await;
        context.cluster.network().heal();
        Ok(())
    }
}
