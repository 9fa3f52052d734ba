//! The faults that can be injected, one per file. Each fault picks its target nodes, stays active for a while,
//! and then undoes its effects.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::sleep;

use crate::cluster::{FaultTarget, NodeGuard};
use crate::context::RunContext;
use crate::rng::SeededRng;

mod clock;
mod damage;
mod delay;
mod disk;
mod hostile;
mod kill;
pub(crate) mod lasting;
mod latency;
mod link;
mod members;
mod outbound;
mod partition;
mod power;
mod receivers;
mod restart;
mod rolling;
mod slow;
mod stall;
pub(crate) mod steps;
mod stop;

/// The timeout for a node to stop gracefully.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// The reason that no more faults can be injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultError {
    /// The cluster did not finish an operation in time. The checks at the end of the run decide whether the delay
    /// violated one of Pushrail's guarantees.
    TimedOut(String),
    /// The test machine failed, which says nothing about the cluster.
    Machine(String),
}

/// A fault that can be injected into a cluster.
#[async_trait]
pub trait Fault: Send + Sync {
    /// Returns the fault's name on the command line.
    fn name(&self) -> &'static str;

    /// Returns a one-line description.
    fn description(&self) -> &'static str;

    /// Returns whether no other fault may be active together with this one. That is the case if this fault needs a
    /// working majority of the nodes, or if Pushrail's guarantees do not cover this fault combined with another.
    fn is_exclusive(&self) -> bool {
        self.is_lasting()
    }

    /// Returns whether the fault can last long enough to check that the cluster resumes its work in spite of it.
    fn is_lasting(&self) -> bool {
        false
    }

    /// Injects the fault once and then undoes it. Does nothing if another fault is using the nodes that this fault
    /// needs.
    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError>;
}

/// Returns all faults.
pub fn all_faults() -> Vec<Arc<dyn Fault>> {
    vec![
        Arc::new(kill::KillFault),
        Arc::new(stop::SuspendFault),
        Arc::new(partition::PartitionFault),
        Arc::new(delay::DelayFault),
        Arc::new(clock::ClockFault),
        Arc::new(disk::DiskFault),
        Arc::new(power::PowerFault),
        Arc::new(damage::DamageFault),
        Arc::new(members::MembershipFault),
        Arc::new(receivers::ReceiverFault),
        Arc::new(hostile::HostileFault),
        Arc::new(restart::RestartFault),
        Arc::new(rolling::RollingRestartFault),
        Arc::new(steps::StepsFault::default()),
        Arc::new(stall::StallFault),
        Arc::new(slow::SlowDisksFault),
        Arc::new(latency::LatencyFault),
        Arc::new(link::LinkFault),
        Arc::new(outbound::OutboundNetworkFault),
    ]
}

/// The nodes that a fault targets, locked for that fault's exclusive use.
struct TargetNodes {
    target: FaultTarget,
    ids: Vec<u64>,
    nodes: Vec<NodeGuard>,
}

impl TargetNodes {
    /// Picks one of `targets` at random and locks the matching nodes. Returns `None` if another fault has already
    /// locked any of them.
    async fn choose(context: &RunContext, rng: &mut SeededRng, targets: &[FaultTarget]) -> Option<Self> {
        let target = rng.pick(targets)?;
        let ids = context.cluster.select_targets(target, rng).await;
        let nodes = context.cluster.try_lock_nodes(&ids)?;
        Some(Self { target, ids, nodes })
    }

    /// Returns a description of the nodes, such as `node 2 (the leader)`.
    fn describe_ids_first(&self) -> String {
        format!("{} ({})", format_node_ids(&self.ids), self.target.description())
    }

    /// Returns a description of the nodes, such as `the leader, node 2`.
    fn describe_role_first(&self) -> String {
        format!("{}, {}", self.target.description(), format_node_ids(&self.ids))
    }
}

/// Sleeps for a random time between `min_ms` and `max_ms` milliseconds. A fault calls this to stay active for that
/// time.
async fn sleep_random(rng: &mut SeededRng, min_ms: u64, max_ms: u64) {
    sleep(rng.duration_between(Duration::from_millis(min_ms), Duration::from_millis(max_ms))).await;
}

/// Formats IDs like `node 2` or `nodes 1, 3`.
fn format_node_ids(ids: &[u64]) -> String {
    let all: Vec<String> = ids.iter().map(u64::to_string).collect();
    let s = if ids.len() == 1 { "" } else { "s" };
    format!("node{s} {}", all.join(", "))
}

/// Waits until all nodes have caught up.
async fn wait_until_caught_up(context: &RunContext) -> Result<(), FaultError> {
    let level = context.cluster.wait_until_caught_up().await;
    level.map_err(|error| FaultError::TimedOut(error.to_string()))
}

fn machine_error(error: io::Error) -> FaultError {
    FaultError::Machine(format!("cannot manage a node's process or files: {error}"))
}
