//! The steps that all lasting faults share. Such a fault starts on a healthy cluster, leaves a majority healthy, and
//! outlasts the time in which the cluster must resume its work.

use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::FaultTarget;
use crate::context::{ActiveFaultGuard, RunContext};
use crate::faults::{FaultError, format_node_ids, sleep_random, wait_until_caught_up};
use crate::rng::SeededRng;
use crate::rules::progress::delivery_limit;

/// How long a node still counts as faulty after its last slow operation.
const RECOVERY: Duration = Duration::from_secs(5);
/// How long a fault outlasts the limit for deliveries. Those that become due in this first part of it are checked.
const OVERTIME: Duration = Duration::from_secs(10);

/// Waits until no earlier fault affects any node.
pub(crate) async fn wait_until_healthy(context: &RunContext) -> Result<(), FaultError> {
    sleep(RECOVERY.min(context.time_left())).await;
    wait_until_caught_up(context).await
}

/// Picks the leader or a follower, and on five nodes sometimes a second node. Returns their IDs and a description.
pub(super) async fn choose_minority(context: &RunContext, rng: &mut SeededRng) -> (Vec<u64>, String) {
    let target = if rng.one_in(3) {
        FaultTarget::Follower
    } else {
        FaultTarget::Leader
    };
    let mut ids = context.cluster.select_targets(target, rng).await;
    let mut text = format!("{} ({})", format_node_ids(&ids), target.description());
    let mut others = context.cluster.ids();
    others.retain(|id| !ids.contains(id));
    if others.len() >= 4
        && rng.one_in(2)
        && let Some(second) = rng.pick(&others)
    {
        ids.push(second);
        text.push_str(&format!(" and node {second}"));
    }
    (ids, text)
}

/// Records that all nodes except `impaired` are healthy, and waits until the cluster must have resumed its work or the
/// run ends. In a run with two versions the wait is brief, because the older one may not promise any time.
pub(super) async fn hold(
    context: &RunContext,
    rng: &mut SeededRng,
    active: &mut ActiveFaultGuard,
    impaired: &[u64],
) {
    if context.cluster.programs().len() > 1 {
        return hold_briefly(rng).await;
    }
    active.fault.impaired = Some(impaired.to_vec());
    let length = Duration::from_micros(delivery_limit(&active.fault)) + OVERTIME;
    sleep(length.min(context.time_left())).await;
}

/// Waits about as long as a node needs to notice a fault, so that the fault may end in the middle of a handover.
pub(super) async fn hold_briefly(rng: &mut SeededRng) {
    sleep_random(rng, 3_000, 10_000).await;
}
