//! Runs on the leader and moves the Raft membership, one step at a time, toward the desired membership recorded in the
//! state. A new leader continues where the previous one stopped.
//!
//! Invariant: after every step, the responsive voters still form a majority. A member leaves only once it owns no
//! shards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::ChangeMembers;
use openraft::raft::Precondition;
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::NodeId;
use pushrail_model::member::NodeAddresses;
use tokio::time::{MissedTickBehavior, timeout};
use tokio_util::sync::CancellationToken;

use crate::leadership::candidates;
use crate::lease::table::LeaseTable;
use crate::membership;
use crate::membership::steward::step::{Members, Step, heard_since, ready};
use crate::state::own::OwnState;
use crate::time::clock::Clock;
use crate::time::timekeeper::Timekeeper;
use crate::types::TypeConfig;

mod step;

pub(crate) use step::retiring;

/// The interval between checks of the membership.
const LOOK: Duration = Duration::from_millis(250);
/// The timeout for one step, after which the membership is evaluated again.
const STEP: Duration = Duration::from_secs(10);
/// If the successor has not taken over after this long, the leadership transfer is requested again.
const HANDED: Duration = Duration::from_secs(2);

/// The task that changes the membership while this node is the leader.
pub(crate) struct Steward {
    pub(crate) state: OwnState,
    pub(crate) lease_table: Arc<LeaseTable>,
    pub(crate) time: Arc<Timekeeper>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) stop: CancellationToken,
}

impl Steward {
    /// Checks the membership periodically until the node stops.
    pub(crate) async fn run(self) {
        let mut tick = tokio::time::interval(LOOK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut handed: Option<Instant> = None;
        let mut considered: Option<(BTreeSet<NodeId>, Instant)> = None;
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                () = self.stop.cancelled() => return,
            }
            // Until the entries of earlier terms are applied, the state may lack the latest requested membership.
            let led = self.lease_table.leading();
            if !led.is_some_and(|(term, _)| self.time.has_begun(term)) {
                continue;
            }
            let members = match self.members() {
                Ok(members) => members,
                // Try again at the next tick. If the error is permanent, another reader of the state stops the node.
                Err(error) => {
                    tracing::warn!(%error, "failed to read the list of cluster members");
                    continue;
                }
            };
            let Some(step) = members.next() else { continue };
            let me = NodeId(*self.state.raft().node_id());
            match &step {
                Step::Vote(voters) if !voters.contains(&me) => {
                    if handed.is_none_or(|at| at.elapsed() >= HANDED) {
                        handed = Some(Instant::now());
                        self.hand_over(voters).await;
                    }
                }
                Step::Vote(voters) => {
                    let now = self.clock.monotonic();
                    let same = considered.take().filter(|(before, _)| before == voters);
                    let (_, since) = considered.insert(same.unwrap_or_else(|| (voters.clone(), now)));
                    // Change the voters only after a majority of the new voters has sent a fresh report, because a node
                    // that has just died still counts as ready. If the new voters had no live majority, the change
                    // could not be undone.
                    if heard_since(&self.lease_table.members(), voters, *since) > voters.len() / 2 {
                        considered = None;
                        self.take(step).await;
                    }
                }
                Step::Finish | Step::Place(_) | Step::Forget(_) => self.take(step).await,
            }
        }
    }

    fn members(&self) -> Result<Members, StoreError> {
        let present = membership::present(self.state.raft());
        let view = self.state.view();
        let now = self.clock.monotonic();
        let nodes: BTreeMap<_, _> = membership::members(self.state.raft()).into_iter().collect();
        let wishes = query::members::desired_members(&view)?;
        // Shard ownership only matters for members that are leaving.
        let leaving = wishes
            .iter()
            .any(|(node, wish)| wish.is_retired() && nodes.contains_key(node));
        let assignment = if leaving {
            query::assignment::list_all(&view)?
        } else {
            Vec::new()
        };
        Ok(Members {
            nodes,
            voters: present.voter_ids().map(NodeId).collect(),
            joint: present.membership().get_joint_config().len() > 1,
            ready: ready(&self.lease_table.members(), now),
            owners: assignment.into_iter().map(|(_, owned)| owned.owner).collect(),
            wishes,
        })
    }

    /// Transfers leadership to one of `voters` before this leader leaves the cluster.
    async fn hand_over(&self, voters: &BTreeSet<NodeId>) {
        let raft = self.state.raft();
        let mut others = candidates::others(raft, &self.lease_table, self.clock.monotonic());
        others.retain(|candidate| voters.contains(&candidate.node) && candidate.is_level());
        if let Some(candidate) = candidates::best(&others) {
            tracing::info!(candidate = %candidate.node, "this leader is leaving the cluster; handing over leadership");
            // This fails only if the Raft core has stopped, which other tasks detect.
            raft.trigger().transfer_leader(candidate.node.0).await.ok();
        }
    }

    async fn take(&self, step: Step) {
        let seen = *membership::present(self.state.raft()).log_id();
        let nodes = |nodes: &BTreeSet<NodeId>| -> BTreeSet<u64> { nodes.iter().map(|node| node.0).collect() };
        let change: ChangeMembers<u64, NodeAddresses> = match &step {
            Step::Finish => ChangeMembers::AddVoterIds(BTreeSet::new()),
            Step::Place(places) => {
                let places = places.iter();
                ChangeMembers::SetNodes(places.map(|(node, at)| (node.0, at.clone())).collect())
            }
            Step::Vote(voters) => ChangeMembers::ReplaceAllVoters(nodes(voters)),
            Step::Forget(gone) => ChangeMembers::RemoveNodes(nodes(gone)),
        };
        let unchanged = Precondition::<TypeConfig>::LastMembershipLogId {
            last_membership_log_id: seen,
        };
        tracing::info!(%step, "changing the membership");
        let changing = self.state.raft().change_membership_if(change, false, [unchanged]);
        match timeout(STEP, changing).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::warn!(%error, %step, "failed to change the membership; retrying"),
            Err(_) => tracing::warn!(%step, "the membership change is taking a long time; retrying"),
        }
    }
}
