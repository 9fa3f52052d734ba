//! The faults that can be injected, one per file. Each fault picks its target nodes, stays active for a few seconds,
//! and then undoes its effects.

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

/// The timeout for a node to stop gracefully.
const STOPS_WITHIN: Duration = Duration::from_secs(40);

/// The reason that no more faults can be injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Broken {
    /// The cluster did not finish an operation in time. The checks at the end of the run decide whether the delay
    /// violated one of Pushrail's guarantees.
    Late(String),
    /// The test machine failed, which says nothing about the cluster.
    Machine(String),
}

/// A fault that can be injected into a cluster.
#[async_trait]
pub trait Fault: Send + Sync {
    /// Returns the fault's name on the command line.
    fn name(&self) -> &'static str;

    /// Returns a one-line description.
    fn about(&self) -> &'static str;

    /// Returns whether no other fault may be active together with this one. That is the case if this fault needs a
    /// working majority of the nodes, or if Pushrail's guarantees do not cover this fault combined with another.
    fn is_alone(&self) -> bool {
        false
    }

    /// Injects the fault once and then undoes it. Does nothing if another fault is using the nodes that this fault
    /// needs.
    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken>;
}

/// Returns all faults.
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

/// The nodes that a fault targets, locked for that fault's exclusive use.
struct Struck {
    target: Target,
    ids: Vec<u64>,
    nodes: Vec<Claimed>,
}

impl Struck {
    /// Picks one of `targets` at random and locks the matching nodes. Returns `None` if another fault has already
    /// locked any of them.
    async fn choose(world: &World, chance: &mut Chance, targets: &[Target]) -> Option<Self> {
        let target = chance.pick(targets)?;
        let ids = world.cluster.victims(target, chance).await;
        let nodes = world.cluster.claim(&ids)?;
        Some(Self { target, ids, nodes })
    }

    /// Returns a description of the nodes, such as `node 2 (the leader)`.
    fn named(&self) -> String {
        format!("{} ({})", names(&self.ids), self.target.words())
    }

    /// Returns a description of the nodes, such as `the leader, node 2`.
    fn who(&self) -> String {
        format!("{}, {}", self.target.words(), names(&self.ids))
    }
}

/// Sleeps for a random time between `least` and `most` milliseconds. A fault calls this to stay active for that time.
async fn hold(chance: &mut Chance, least: u64, most: u64) {
    sleep(chance.between(Duration::from_millis(least), Duration::from_millis(most))).await;
}

/// Formats IDs like `node 2` or `nodes 1, 3`.
fn names(ids: &[u64]) -> String {
    let all: Vec<String> = ids.iter().map(u64::to_string).collect();
    let s = if ids.len() == 1 { "" } else { "s" };
    format!("node{s} {}", all.join(", "))
}

/// Waits until all nodes have caught up.
async fn level(world: &World) -> Result<(), Broken> {
    let level = world.cluster.is_level().await;
    level.map_err(|unmet| Broken::Late(unmet.to_string()))
}

fn broken(error: io::Error) -> Broken {
    Broken::Machine(format!("cannot manage a node's process or files: {error}"))
}
