//! Assigns shards that have no owner, and moves shards between nodes to even out their distribution. The balancer runs
//! on the leader. `plan` computes where each shard should be, and `choose_moves` selects the moves that are possible
//! now. Once the shard counts are even, `choose_swaps` swaps shards to spread the delivery load, and the shards of each
//! slot, over the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use pushrail_machine::command::{AssignShards, Command, MoveKind, ShardMove};
use pushrail_machine::query;
use pushrail_model::hint::Hint;
use pushrail_model::ids::{Epoch, NodeId};
use pushrail_model::shard::{Ownership, SHARDS, ShardId};
use pushrail_raft::replica::Replica;
use pushrail_raft::status::{DeliveryLoad, LeaderView, MemberReport, MemberView};
use pushrail_raft::time::clock::Clock;
use tracing::{debug, info};

use crate::shards::load_rebalance::LoadRebalancer;
use crate::shards::plan::plan_moves;
use crate::shards::slots;
use crate::telemetry::error_chain;

/// How often the leader checks the assignment.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The maximum number of moves in one command, so that it is quick to apply.
const MOVES_MAX: usize = 256;
/// The maximum number of shards that are being released at a time. The other shards keep delivering.
const RELEASES_MAX: usize = 128;
/// How long the set of live members must stay unchanged before the balancer moves shards away from healthy nodes.
const STABLE_TIME: Duration = Duration::from_secs(2);
/// How long the first assignment waits for members that have not reported yet.
const FIRST_ASSIGNMENT_WAIT: Duration = Duration::from_secs(1);

/// Balances shards while this node is the leader, until the future is dropped. Returns only on a fatal error, with the
/// reason. The node must then stop.
pub(crate) async fn run(replica: Replica, clock: Arc<dyn Clock>) -> String {
    let mut stability = StabilityTracker::default();
    let mut rebalancer = LoadRebalancer::default();
    let mut changes = replica.subscribe_change_hints();
    let mut assignment: BTreeMap<ShardId, Ownership> = BTreeMap::new();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(leadership) = replica
            .leader_view()
            .filter(|_| !replica.is_paused_after_restore())
        else {
            stability = StabilityTracker::default();
            continue;
        };
        let now = clock.monotonic();
        let live = live_members(&leadership);
        let conditions = BalanceConditions {
            settled: leadership.previous_leases_expired,
            all_reported: leadership
                .members
                .iter()
                .filter(|member| member.voter)
                .all(|member| member.last_seen.is_some() && !is_behind(member)),
            led_for: now.saturating_duration_since(leadership.since),
            stable_for: stability.observe_live_members(&eligible_members(&live, &leadership.members), now),
        };
        let is_shard = |hint: &Hint| matches!(hint, Hint::Shard(_));
        if changes
            .take_hints()
            .is_none_or(|hints| hints.iter().any(is_shard))
        {
            // Read the assignment on a blocking thread. Its rows are few and usually in memory, but the store may
            // block.
            let view = replica.view();
            assignment = match tokio::task::spawn_blocking(move || query::assignment::list_all(&view)).await {
                Ok(Ok(rows)) => rows.into_iter().collect(),
                Ok(Err(error)) => return error_chain(&error),
                Err(error) => return error.to_string(),
            };
        }
        let mut moves = choose_moves(&live, &leadership.members, &assignment, conditions);
        if moves.is_empty() && conditions.is_stable() {
            moves = choose_swaps(&live, &leadership.members, &assignment, &mut rebalancer, now);
        }
        if !moves.is_empty() {
            apply_moves(&replica, leadership.term, &assignment, &moves).await;
        }
    }
}

/// Applies the shard moves. A node whose lease has expired gets no new lease until its shards are reassigned. With a
/// new lease, the node would continue to deliver for those shards, and their next owner would send the same deliveries
/// again.
async fn apply_moves(
    replica: &Replica,
    term: u64,
    assignment: &BTreeMap<ShardId, Ownership>,
    moves: &[ShardMove],
) {
    let losing: BTreeSet<NodeId> = moves
        .iter()
        .filter(|shard_move| shard_move.kind == MoveKind::Give)
        .filter_map(|shard_move| assignment.get(&shard_move.shard))
        .map(|ownership| ownership.owner)
        .collect();
    let Some(giving) = replica.block_leases_for_reassignment(term, &losing) else {
        debug!("a node came back before its shards were reassigned; recomputing the assignment");
        return;
    };
    for moves in moves.chunks(MOVES_MAX) {
        if !propose_moves(replica, term, moves).await {
            await_pending_proposals(replica, term).await;
        }
    }
    // Order: drop the guard only after this node has applied the moves. Until then, it keeps the previous owners from
    // getting a lease.
    drop(giving);
}

/// Waits until every pending proposal has been applied, or until another node becomes the leader.
async fn await_pending_proposals(replica: &Replica, term: u64) {
    let last = replica.status().last_log;
    while replica
        .leader_view()
        .is_some_and(|leadership| leadership.term == term)
        && replica.status().applied < last
    {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Proposes the moves. Returns `true` if the outcome is known: either this node has applied the moves, or they are
/// certainly not in the log.
async fn propose_moves(replica: &Replica, term: u64, moves: &[ShardMove]) -> bool {
    let reassigned = moves
        .iter()
        .filter(|shard_move| shard_move.kind == MoveKind::Give)
        .count();
    let command = Command::AssignShards(AssignShards {
        moves: moves.to_vec(),
    });
    match replica.propose_as_leader(term, command).await {
        Ok(proposed) => {
            info!(given = reassigned, asked = moves.len() - reassigned, index = %proposed.index, "shards assigned");
            // Wait until this node has applied the moves, because the next round must see them.
            replica
                .await_applied(proposed.index, CHECK_INTERVAL * 10)
                .await
                .is_ok()
        }
        Err(error) => {
            debug!(%error, "failed to assign shards; retrying");
            error.is_definitely_rejected()
        }
    }
}

fn live_members(leadership: &LeaderView) -> BTreeSet<NodeId> {
    leadership
        .members
        .iter()
        .filter(|member| member.last_seen.is_some() && !member.lease_expired && !is_behind(member))
        .map(|member| member.node)
        .collect()
}

/// Whether a member must still catch up with the log. A member delivers nothing until it has caught up.
fn is_behind(member: &MemberView) -> bool {
    member.report.as_ref().is_some_and(|report| report.behind)
}

/// Returns the live members that can own shards, which are those that are not drained, stopping or leaving the cluster.
/// If there are no such members, returns the drained members instead.
fn eligible_members(live: &BTreeSet<NodeId>, members: &[MemberView]) -> BTreeSet<NodeId> {
    let members_where = |predicate: fn(&MemberReport) -> bool| -> BTreeSet<NodeId> {
        let members = members
            .iter()
            .filter(|member| live.contains(&member.node) && !member.retiring);
        let matching = members.filter(|member| predicate(&member.report.clone().unwrap_or_default()));
        matching.map(|member| member.node).collect()
    };
    let eligible = members_where(|report| !report.leaving);
    if eligible.is_empty() {
        return members_where(|report| report.drained);
    }
    eligible
}

/// The conditions that determine which moves are allowed.
#[derive(Clone, Copy, Debug)]
struct BalanceConditions {
    settled: bool,
    all_reported: bool,
    led_for: Duration,
    stable_for: Duration,
}

impl BalanceConditions {
    /// Whether the cluster is stable enough to move shards away from healthy nodes.
    fn is_stable(self) -> bool {
        self.settled && self.stable_for >= STABLE_TIME
    }
}

/// Returns the moves towards the plan that can be made now.
fn choose_moves(
    live: &BTreeSet<NodeId>,
    members: &[MemberView],
    assignment: &BTreeMap<ShardId, Ownership>,
    conditions: BalanceConditions,
) -> Vec<ShardMove> {
    let lease_expired: BTreeSet<NodeId> = members
        .iter()
        .filter(|member| member.lease_expired)
        .map(|member| member.node)
        .collect();
    let is_member = |node: NodeId| members.iter().any(|member| member.node == node);
    // Whether a node's lease has expired or the node is no longer a member. The leader can know this only when
    // `settled` is true, which means that every lease from a previous leader has expired or been renewed.
    let has_lost_lease =
        |node: NodeId| conditions.settled && (lease_expired.contains(&node) || !is_member(node));
    // An unresponsive node that may still hold a lease keeps its shards.
    let silent = |node: NodeId| !lease_expired.contains(&node) && !live.contains(&node) && is_member(node);
    let eligible = eligible_members(live, members);
    let locations: BTreeMap<ShardId, NodeId> = assignment
        .iter()
        .map(|(shard, ownership)| {
            let next_node = ownership.moving_to.filter(|node| eligible.contains(node));
            (*shard, next_node.unwrap_or(ownership.owner))
        })
        .collect();
    let mut planned_on = eligible.clone();
    planned_on.extend(locations.values().copied().filter(|node| silent(*node)));

    let already_requested = assignment
        .values()
        .filter(|ownership| ownership.moving_to.is_some())
        .count();
    let mut may_request = if conditions.is_stable() {
        RELEASES_MAX.saturating_sub(already_requested)
    } else {
        0
    };
    let may_begin = conditions.all_reported || conditions.led_for >= FIRST_ASSIGNMENT_WAIT;

    let mut moves = Vec::new();
    for (shard, to) in plan_moves(&planned_on, &locations) {
        if !eligible.contains(&to) {
            continue;
        }
        let ownership = assignment.get(&shard);
        let from_epoch = ownership.map_or(Epoch(0), |ownership| ownership.epoch);
        let how = match ownership {
            None if may_begin => MoveKind::Give,
            Some(ownership) if has_lost_lease(ownership.owner) => MoveKind::Give,
            // Ask a stopping node to release all its shards at once. Any shard that it still owns when it stops would
            // deliver nothing until the node's lease expires.
            Some(ownership) if live.contains(&ownership.owner) && !eligible.contains(&ownership.owner) => {
                MoveKind::Ask
            }
            Some(ownership)
                if live.contains(&ownership.owner) && ownership.owner != to && may_request > 0 =>
            {
                may_request -= 1;
                MoveKind::Ask
            }
            None | Some(_) => continue,
        };
        moves.push(ShardMove {
            shard,
            from_epoch,
            to,
            kind: how,
        });
    }
    // If a shard's owner was asked to release it and the owner's lease has since expired, complete the move.
    for (shard, ownership) in assignment {
        if let Some(to) = ownership.moving_to.filter(|to| eligible.contains(to))
            && has_lost_lease(ownership.owner)
            && !moves.iter().any(|shard_move| shard_move.shard == *shard)
        {
            moves.push(ShardMove {
                shard: *shard,
                from_epoch: ownership.epoch,
                to,
                kind: MoveKind::Give,
            });
        }
    }
    moves
}

/// Returns shard swaps that spread each slot's shards evenly over the nodes. If the slots are already even, returns
/// swaps that relieve an overloaded node.
fn choose_swaps(
    live: &BTreeSet<NodeId>,
    members: &[MemberView],
    assignment: &BTreeMap<ShardId, Ownership>,
    rebalancer: &mut LoadRebalancer,
    now: Instant,
) -> Vec<ShardMove> {
    let eligible = eligible_members(live, members);
    let next_node = |ownership: &Ownership| ownership.moving_to.unwrap_or(ownership.owner);
    let at: BTreeMap<ShardId, NodeId> = assignment
        .iter()
        .map(|(shard, entry)| (*shard, next_node(entry)))
        .collect();
    if at.len() < usize::from(SHARDS) || !at.values().all(|node| eligible.contains(node)) {
        return Vec::new();
    }
    let load = |member: &MemberView| Some((member.node, member.report.as_ref()?.work.load.clone()?));
    let members = members.iter().filter(|member| eligible.contains(&member.node));
    let loads: BTreeMap<NodeId, DeliveryLoad> = members.filter_map(load).collect();
    let mut fixed = rebalancer.pinned_shards(&loads);
    let moving = assignment.iter().filter(|(_, entry)| entry.moving_to.is_some());
    let moving: Vec<ShardId> = moving.map(|(shard, _)| *shard).collect();
    fixed.extend(&moving);
    let mut swaps = slots::plan_swaps(&at, &fixed, RELEASES_MAX.saturating_sub(moving.len()) / 2);
    if swaps.is_empty() && moving.is_empty() {
        swaps = rebalancer.plan_swaps(&at, &loads, now);
    }
    let request_move = |(shard, to)| ShardMove {
        shard,
        from_epoch: assignment[&shard].epoch,
        to,
        kind: MoveKind::Ask,
    };
    swaps.into_iter().flatten().map(request_move).collect()
}

/// Measures how long the same members have been live.
#[derive(Debug, Default)]
struct StabilityTracker {
    live: BTreeSet<NodeId>,
    since: Option<Instant>,
}

impl StabilityTracker {
    fn observe_live_members(&mut self, live: &BTreeSet<NodeId>, now: Instant) -> Duration {
        if self.live != *live {
            self.live.clone_from(live);
            self.since = None;
        }
        now.saturating_duration_since(*self.since.get_or_insert(now))
    }
}

#[cfg(test)]
mod tests;
