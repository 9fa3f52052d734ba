//! The `receivers` fault, which makes receivers fail, hang or drop connections.

use async_trait::async_trait;

use crate::chance::Chance;
use crate::faults::{Broken, Fault, hold};
use crate::plan::PLACES;
use crate::receiver::Mood;
use crate::world::World;

/// Makes the receivers of one destination, or of all destinations, misbehave.
pub(super) struct Receivers;

#[async_trait]
impl Fault for Receivers {
    fn name(&self) -> &'static str {
        "receivers"
    }

    fn about(&self) -> &'static str {
        "makes the receivers of one or all destinations respond with 503, hang, or drop connections"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let moods = [
            (Mood::Fails, "respond with 503"),
            (Mood::Hangs, "hang"),
            (Mood::BreaksOff, "drop connections"),
        ];
        let (mood, words) = chance.pick(&moods).unwrap_or_default();
        let place = chance.pick(&PLACES).filter(|_| !chance.one_in(4));
        let destination = place.map(|place| place.destination);
        let whose = destination.map_or_else(
            || "all receivers".to_owned(),
            |name| format!("the receivers of {name}"),
        );
        let _under_way = world.begin_fault(self.name(), format!("{whose} {words}"));
        world.receiver.set_mood(destination, mood);
        hold(chance, 2_000, 6_000).await;
        world.receiver.set_mood(destination, Mood::Usual);
        Ok(())
    }
}
