//! The `clock` fault, which makes a node's wall clock jump.

use std::time::Duration;

use async_trait::async_trait;

use crate::chance::Chance;
use crate::cluster::Target;
use crate::faults::{Broken, Fault, Struck, broken, hold};
use crate::world::World;

/// The possible jumps in seconds, with their descriptions.
const JUMPS: [(u64, &str); 5] = [
    (3, "3 seconds"),
    (60, "a minute"),
    (3_600, "an hour"),
    (86_400, "a day"),
    (31_536_000, "a year"),
];

/// Sets one node's wall clock to a wrong time, and later corrects it.
pub(super) struct Clock;

#[async_trait]
impl Fault for Clock {
    fn name(&self) -> &'static str {
        "clock"
    }

    fn about(&self) -> &'static str {
        "moves one node's wall clock forward or back by between 3 seconds and a year, and then corrects it"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let Some(struck) = Struck::choose(world, chance, &[Target::Leader, Target::Follower]).await else {
            return Ok(());
        };
        let (seconds, words) = chance.pick(&JUMPS).unwrap_or_default();
        let by = Duration::from_secs(seconds);
        let (ahead, behind, way) = if chance.one_in(2) {
            (by, Duration::ZERO, "ahead")
        } else {
            (Duration::ZERO, by, "behind")
        };
        let text = format!("the clock of {} is {words} {way}", struck.named());
        let _under_way = world.begin_fault(self.name(), text);
        for node in &struck.nodes {
            node.shim().set_clock(ahead, behind).map_err(broken)?;
        }
        hold(chance, 3_000, 8_000).await;
        for node in &struck.nodes {
            node.shim()
                .set_clock(Duration::ZERO, Duration::ZERO)
                .map_err(broken)?;
        }
        Ok(())
    }
}
