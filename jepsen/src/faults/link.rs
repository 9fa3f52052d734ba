//! The `link` fault, which cuts the link between two nodes. Both still reach all other nodes.

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, lasting};
use crate::rng::SeededRng;

/// Cuts one link in both directions.
pub(super) struct LinkFault;

#[async_trait]
impl Fault for LinkFault {
    fn name(&self) -> &'static str {
        "link"
    }

    fn description(&self) -> &'static str {
        "cuts the link between a follower and one other node"
    }

    fn is_lasting(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let cluster = &context.cluster;
        let followers = cluster.select_targets(FaultTarget::Follower, rng).await;
        let mut others = cluster.ids();
        others.retain(|id| !followers.contains(id));
        let (Some(&follower), Some(other)) = (followers.first(), rng.pick(&others)) else {
            return Ok(());
        };
        let text = format!("the link between node {follower} (a follower) and node {other} is cut");
        let mut active = context.begin_fault(self.name(), text);
        cluster.network().cut_between(follower, other);
        // Either end may be the one that cannot reach the leader. The other end completes the majority.
        lasting::hold(context, rng, &mut active, &[follower, other]).await;
        cluster.network().heal();
        Ok(())
    }
}
