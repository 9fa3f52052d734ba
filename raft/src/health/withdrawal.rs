//! Decides when a node with a fault gives up its work, and when it returns. The logic is pure.
//!
//! Invariant: a node withdraws only if a connected majority is doing clearly better, so a fault that most nodes share
//! withdraws none of them.

use std::time::{Duration, Instant};

use pushrail_model::ids::NodeId;

use crate::status::health::{Fault, NodeHealth, OutboundStatus};

/// A peer is clearly better if this node's delay is at least this many times the peer's.
const BETTER_FACTOR: u32 = 3;
/// How long a node must be free of faults before it returns for the first time. Each relapse doubles it.
const PROBATION: Duration = Duration::from_secs(5);
/// The first probation after a network fault. It is longer, because a relapse fails customers' deliveries.
const OUTBOUND_PROBATION: Duration = Duration::from_secs(30);
const PROBATION_MAX: Duration = Duration::from_secs(300);
/// After this long in service, a node's next fault no longer counts as a relapse.
const RELAPSE_WINDOW: Duration = Duration::from_secs(900);
/// How long the others must lack a healthy majority before a node that is still slow returns. Nodes on probation
/// return at once, which may restore that majority.
const NEEDED_AFTER: Duration = Duration::from_secs(5);
/// A node with this much delay could deliver nothing in time, so it stays withdrawn while any other node works.
const STUCK: Duration = Duration::from_secs(10);

/// What a node knows when it decides.
pub(super) struct Observation<'a> {
    pub(super) local: &'a NodeHealth,
    /// Whether the latest measurement shows the fault. A fault is still reported for a few seconds after its end.
    pub(super) is_faulty_now: bool,
    /// The other voters that respond and may vote.
    pub(super) peers: &'a [(NodeId, NodeHealth)],
    /// The number of voters in the cluster.
    pub(super) voters: usize,
}

/// Whether a node is withdrawn, and its history of faults.
#[derive(Debug, Default)]
pub(super) struct Withdrawal {
    cause: Option<Fault>,
    probation: Duration,
    healthy_since: Option<Instant>,
    needed_since: Option<Instant>,
    last_withdrawn: Option<Instant>,
}

impl Withdrawal {
    /// Returns the fault because of which the node is withdrawn, or `None` if it is in service.
    pub(super) fn decide(&mut self, seen: &Observation<'_>, now: Instant) -> Option<Fault> {
        let healthy_for = held_for(&mut self.healthy_since, seen.local.fault.is_none(), now);
        let needed_for = held_for(
            &mut self.needed_since,
            self.cause.is_some() && seen.is_needed(),
            now,
        );
        let should_return = match healthy_for {
            Some(healthy_for) => healthy_for >= self.probation || needed_for.is_some(),
            None => needed_for >= Some(NEEDED_AFTER),
        };
        if let Some(fault) = seen.reason_to_withdraw() {
            if self.cause.is_none() {
                self.probation = self.next_probation(fault, now);
            }
            self.cause = Some(fault);
            self.needed_since = None;
        } else if should_return {
            self.cause = None;
        }
        if self.cause.is_some() {
            self.last_withdrawn = Some(now);
        }
        self.cause
    }

    pub(super) fn end_probation(&mut self) {
        self.probation = Duration::ZERO;
    }

    fn next_probation(&self, fault: Fault, now: Instant) -> Duration {
        let first = if fault.delays_state() {
            PROBATION
        } else {
            OUTBOUND_PROBATION
        };
        if self.last_withdrawn.is_some_and(|at| now - at < RELAPSE_WINDOW) {
            return (self.probation * 2).clamp(first, PROBATION_MAX);
        }
        first
    }
}

impl Observation<'_> {
    fn reason_to_withdraw(&self) -> Option<Fault> {
        let fault = self.local.fault.filter(|_| self.is_faulty_now)?;
        let can_hand_over = if fault.delays_state() {
            self.has_majority(|peer| self.is_much_faster(peer))
        } else {
            self.has_majority(|peer| peer.fault.is_none())
                && self.any_peer(|peer| peer.outbound == OutboundStatus::Working)
        };
        can_hand_over.then_some(fault)
    }

    /// Whether the cluster would be better off if this withdrawn node returned.
    fn is_needed(&self) -> bool {
        let works = |peer: &NodeHealth| peer.withdrawn.is_none() && peer.fault.is_none();
        match self.local.fault {
            None => !self.has_majority(works),
            Some(Fault::OutboundNetwork) => !self.any_peer(works),
            Some(_) => {
                let is_better = |peer: &NodeHealth| works(peer) || self.is_much_faster(peer);
                if longest_delay(self.local) >= STUCK {
                    return !self.any_peer(is_better);
                }
                !self.has_majority(is_better)
            }
        }
    }

    fn is_much_faster(&self, peer: &NodeHealth) -> bool {
        longest_delay(peer).saturating_mul(BETTER_FACTOR) <= longest_delay(self.local)
    }

    fn any_peer(&self, predicate: impl Fn(&NodeHealth) -> bool) -> bool {
        self.peers.iter().any(|(_, peer)| predicate(peer))
    }

    /// Whether one healthy peer reaches enough other healthy peers to lead without this node.
    fn has_majority(&self, is_healthy: impl Fn(&NodeHealth) -> bool) -> bool {
        let healthy = || self.peers.iter().filter(|(_, peer)| is_healthy(peer));
        let reaches = |from: &NodeHealth, to: &NodeId| from.links.get(to) != Some(&None);
        healthy().any(|(leader_id, leader)| {
            let connected = healthy().filter(|(id, peer)| reaches(leader, id) && reaches(peer, leader_id));
            connected.count() * 2 > self.voters
        })
    }
}

fn longest_delay(health: &NodeHealth) -> Duration {
    health.sync_delay.max(health.apply_delay).max(health.lag)
}

/// Returns for how long `condition` has been true without interruption, or `None` if it is false.
fn held_for(since: &mut Option<Instant>, condition: bool, now: Instant) -> Option<Duration> {
    *since = condition.then(|| since.unwrap_or(now));
    since.map(|since| now - since)
}

#[cfg(test)]
mod tests;
