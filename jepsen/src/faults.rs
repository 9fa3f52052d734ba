//! What can befall a cluster. One file each: a fault chooses whom it befalls, goes on for some seconds, and puts all back.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::sleep;

use crate::chance::Chance;
use crate::cluster::{Claimed, Target};
use crate::world::World;

mod clock;
mod damage;
mod delay;
mod disk;
mod hostile;
mod kill;
mod members;
mod partition;
mod power;
mod receivers;
mod restart;
mod rolling;
mod stop;

/// Longer than a node takes to stop.
const STOPS_WITHIN: Duration = Duration::from_secs(40);

/// Why no more faults can be made after one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Broken {
    /// The cluster has not done yet what it has to. What that means shows when nothing is published any more.
    Late(String),
    /// This machine did not: that says nothing of the cluster.
    Machine(String),
}

/// Something that befalls a cluster.
#[async_trait]
pub trait Fault: Send + Sync {
    /// Its name on the command line.
    fn name(&self) -> &'static str;

    /// What it does, in a line.
    fn about(&self) -> &'static str;

    /// Whether no other fault may go on beside it: it needs a majority, or the promise ends with two at once.
    fn is_alone(&self) -> bool {
        false
    }

    /// Makes it once, from beginning to end; nothing where the nodes that it needs are taken.
    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken>;
}

/// All of them.
pub fn all() -> Vec<Arc<dyn Fault>> {
    vec![
        Arc::new(kill::Kill),
        Arc::new(stop::Stop),
        Arc::new(partition::Partition),
        Arc::new(delay::Delay),
        Arc::new(clock::Clock),
        Arc::new(disk::Disk),
        Arc::new(power::Power),
        Arc::new(damage::Damage),
        Arc::new(members::Members),
        Arc::new(receivers::Receivers),
        Arc::new(hostile::Hostile),
        Arc::new(restart::Restart),
        Arc::new(rolling::Rolling),
    ]
}

/// Nodes that a fault has for itself.
struct Struck {
    target: Target,
    ids: Vec<u64>,
    nodes: Vec<Claimed>,
}

impl Struck {
    /// Chooses one of these targets; `None` where another fault has a node of it.
    async fn choose(world: &World, chance: &mut Chance, targets: &[Target]) -> Option<Self> {
        let target = chance.pick(targets)?;
        let ids = world.cluster.victims(target, chance).await;
        let nodes = world.cluster.claim(&ids)?;
        Some(Self { target, ids, nodes })
    }

    /// `node 2 (the leader)`.
    fn named(&self) -> String {
        format!("{} ({})", names(&self.ids), self.target.words())
    }

    /// `the leader, node 2`.
    fn who(&self) -> String {
        format!("{}, {}", self.target.words(), names(&self.ids))
    }
}

/// Lets a fault go on for a while.
async fn hold(chance: &mut Chance, least: u64, most: u64) {
    sleep(chance.between(Duration::from_millis(least), Duration::from_millis(most))).await;
}

/// `node 2`, or `nodes 1, 3`.
fn names(ids: &[u64]) -> String {
    let all: Vec<String> = ids.iter().map(u64::to_string).collect();
    let s = if ids.len() == 1 { "" } else { "s" };
    format!("node{s} {}", all.join(", "))
}

/// Waits until all nodes are level again.
async fn level(world: &World) -> Result<(), Broken> {
    let level = world.cluster.is_level().await;
    level.map_err(|unmet| Broken::Late(unmet.to_string()))
}

fn broken(error: io::Error) -> Broken {
    Broken::Machine(format!("a node cannot be served: {error}"))
}
