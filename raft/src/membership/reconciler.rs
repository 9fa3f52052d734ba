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
use crate::membership::reconciler::step::{
    MembershipState, MembershipStep, count_ready_voters_since, ready_nodes,
};
use crate::state::local::LocalState;
use crate::time::clock::Clock;
use crate::time::leader_clock::LeaderClock;
use crate::types::TypeConfig;

mod step;

pub(crate) use step::retiring_nodes;

/// The interval between checks of the membership.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The timeout for one step, after which the membership is evaluated again.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// If the successor has not taken over after this long, the leadership transfer is requested again.
const TRANSFER_RETRY_AFTER: Duration = Duration::from_secs(2);

/// The task that changes the membership while this node is the leader.
pub(crate) struct MembershipReconciler {
    pub(crate) state: LocalState,
    pub(crate) lease_table: Arc<LeaseTable>,
    pub(crate) time: Arc<LeaderClock>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) stop: CancellationToken,
}

impl MembershipReconciler {
    /// Checks the membership periodically until the node stops.
    pub(crate) async fn run(self) {
        let mut tick = tokio::time::interval(CHECK_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut transferred_at: Option<Instant> = None;
        let mut considered: Option<(BTreeSet<NodeId>, Instant)> = None;
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                () = self.stop.cancelled() => return,
            }
            // Until the entries of earlier terms are applied, the state may lack the latest requested membership.
            let leadership = self.lease_table.current_leadership();
            if !leadership.is_some_and(|(term, _)| self.time.is_term_started(term)) {
                continue;
            }
            let members = match self.read_membership() {
                Ok(members) => members,
                // Try again at the next tick. If the error is permanent, another reader of the state stops the node.
                Err(error) => {
                    tracing::warn!(%error, "failed to read the list of cluster members");
                    continue;
                }
            };
            let Some(step) = members.next_step() else { continue };
            let me = NodeId(*self.state.raft().node_id());
            match &step {
                MembershipStep::SetVoters(voters) if !voters.contains(&me) => {
                    if transferred_at.is_none_or(|at| at.elapsed() >= TRANSFER_RETRY_AFTER) {
                        transferred_at = Some(Instant::now());
                        self.transfer_leadership(voters).await;
                    }
                }
                MembershipStep::SetVoters(voters) => {
                    let now = self.clock.monotonic();
                    let same = considered.take().filter(|(before, _)| before == voters);
                    let (_, since) = considered.insert(same.unwrap_or_else(|| (voters.clone(), now)));
                    // Change the voters only after a majority of the new voters has sent a fresh report, because a node
                    // that has just died still counts as ready. If the new voters had no live majority, the change
                    // could not be undone.
                    if count_ready_voters_since(&self.lease_table.members(), voters, *since)
                        > voters.len() / 2
                    {
                        considered = None;
                        self.execute_step(step).await;
                    }
                }
                MembershipStep::FinishJoint
                | MembershipStep::UpsertNodes(_)
                | MembershipStep::RemoveNodes(_) => self.execute_step(step).await,
            }
        }
    }

    fn read_membership(&self) -> Result<MembershipState, StoreError> {
        let current = membership::effective_membership(self.state.raft());
        let view = self.state.view();
        let now = self.clock.monotonic();
        let nodes: BTreeMap<_, _> = membership::members(self.state.raft()).into_iter().collect();
        let desired = query::members::desired_members(&view)?;
        // Shard ownership only matters for members that are leaving.
        let leaving = desired
            .iter()
            .any(|(node, member)| member.is_retired() && nodes.contains_key(node));
        let assignment = if leaving {
            query::assignment::list_all(&view)?
        } else {
            Vec::new()
        };
        Ok(MembershipState {
            nodes,
            voters: current.voter_ids().map(NodeId).collect(),
            joint: current.membership().get_joint_config().len() > 1,
            ready: ready_nodes(&self.lease_table.members(), now),
            owners: assignment.into_iter().map(|(_, owned)| owned.owner).collect(),
            desired,
        })
    }

    /// Transfers leadership to one of `voters` before this leader leaves the cluster.
    async fn transfer_leadership(&self, voters: &BTreeSet<NodeId>) {
        let raft = self.state.raft();
        let mut others = candidates::list_candidates(raft, &self.lease_table, self.clock.monotonic());
        others.retain(|candidate| voters.contains(&candidate.node) && candidate.is_up_to_date());
        if let Some(candidate) = candidates::best_candidate(&others) {
            tracing::info!(candidate = %candidate.node, "this leader is leaving the cluster; handing over leadership");
            // This fails only if the Raft core has stopped, which other tasks detect.
            raft.trigger().transfer_leader(candidate.node.0).await.ok();
        }
    }

    async fn execute_step(&self, step: MembershipStep) {
        let seen = *membership::effective_membership(self.state.raft()).log_id();
        let nodes = |nodes: &BTreeSet<NodeId>| -> BTreeSet<u64> { nodes.iter().map(|node| node.0).collect() };
        let change: ChangeMembers<u64, NodeAddresses> = match &step {
            MembershipStep::FinishJoint => ChangeMembers::AddVoterIds(BTreeSet::new()),
            MembershipStep::UpsertNodes(updates) => {
                let updates = updates.iter();
                ChangeMembers::SetNodes(updates.map(|(node, at)| (node.0, at.clone())).collect())
            }
            MembershipStep::SetVoters(voters) => ChangeMembers::ReplaceAllVoters(nodes(voters)),
            MembershipStep::RemoveNodes(removed) => ChangeMembers::RemoveNodes(nodes(removed)),
        };
        let unchanged = Precondition::<TypeConfig>::LastMembershipLogId {
            last_membership_log_id: seen,
        };
        tracing::info!(%step, "changing the membership");
        let changing = self.state.raft().change_membership_if(change, false, [unchanged]);
        match timeout(STEP_TIMEOUT, changing).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::warn!(%error, %step, "failed to change the membership; retrying"),
            Err(_) => tracing::warn!(%step, "the membership change is taking a long time; retrying"),
        }
    }
}
