//! Samples this node's delays, keeps one probe running for each other member, and acts on the decision to withdraw.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftMetrics;
use pushrail_model::ids::{LogIndex, NodeId};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::health::detector::{DelayDetector, LagMeter};
use crate::health::withdrawal::Observation;
use crate::health::{HealthTable, gauges, probe};
use crate::lease::LeaseTracker;
use crate::log::flush::SyncStopwatches;
use crate::peer::connections::PeerRegistry;
use crate::state::{ApplyProgress, StateStopwatches};
use crate::status::health::{Fault, NodeHealth, OutboundStatus};
use crate::types::{StoredMembership, TypeConfig};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// The delay that a leader assumes for a peer whose version reports none. Such peers cannot elect a leader if their
/// disks are slow too, so the leader hands over to them only when it is nearly stuck.
const ASSUMED_OLD_PEER_DELAY: Duration = Duration::from_secs(2);

/// The task that monitors this node's health. It holds no handle to the log or the state.
pub(crate) struct HealthMonitor {
    pub(crate) table: Arc<HealthTable>,
    pub(crate) peers: Arc<PeerRegistry>,
    pub(crate) lease: Arc<LeaseTracker>,
    pub(crate) syncs: Arc<SyncStopwatches>,
    pub(crate) state_io: Arc<StateStopwatches>,
    pub(crate) progress: watch::Receiver<ApplyProgress>,
    pub(crate) core: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
}

#[derive(Default)]
struct Detectors {
    sync: DelayDetector,
    apply: DelayDetector,
    lag: DelayDetector,
    lag_meter: LagMeter,
}

impl HealthMonitor {
    /// Monitors the node until `stop` is cancelled.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let mut detectors = Detectors::default();
        let mut probes = BTreeMap::new();
        while !stop.is_cancelled() {
            let membership = Arc::clone(&self.core.borrow_watched().membership_config);
            self.update_probes(&mut probes, &membership);
            let before = self.table.local();
            let lag_entries = self.sample(&mut detectors, &before);
            let health = self.decide(&detectors, &membership);
            if health.withdrawn != before.withdrawn {
                self.lease.set_withdrawal_cause(health.withdrawn);
            }
            log_changes(&before, &health);
            gauges::export_health(&health, membership.nodes().count(), lag_entries);
            stop.run_until_cancelled(sleep(SAMPLE_INTERVAL)).await;
        }
    }

    fn update_probes(
        &self,
        probes: &mut BTreeMap<NodeId, AbortOnDropHandle<()>>,
        membership: &StoredMembership,
    ) {
        let mut state = self.table.lock();
        probes.retain(|node, _| {
            let is_member = membership.get_node(&node.0).is_some();
            if !is_member {
                state.peers.remove(node);
                gauges::clear_link(*node);
            }
            is_member
        });
        let members = membership.nodes().map(|(node, _)| NodeId(*node));
        for node in members.filter(|node| *node != self.peers.local_id()) {
            state.peers.entry(node).or_default();
            probes.entry(node).or_insert_with(|| {
                let probing = probe::run_probe_loop(node, Arc::clone(&self.peers), Arc::clone(&self.table));
                AbortOnDropHandle::new(tokio::spawn(probing))
            });
        }
    }

    /// Takes one sample of each delay. Returns the number of committed entries that this node has not applied.
    fn sample(&self, detectors: &mut Detectors, before: &NodeHealth) -> u64 {
        let now = Instant::now();
        let committed = self.core.borrow_watched().cluster_committed;
        let committed = LogIndex(committed.map_or(0, |id| id.index)).max(self.lease.leader_commit());
        let progress = *self.progress.borrow();
        let applied = LogIndex(progress.applied.map_or(0, |id| id.index));
        detectors.sync.observe(self.syncs.take_longest_duration(), now);
        detectors.apply.observe(self.state_io.take_longest(), now);
        let lag = detectors.lag_meter.measure(committed, applied, now);
        detectors.lag.observe(lag, now);
        // A node that catches up after a restart is expected to lag, and has no work to give up.
        if before.withdrawn.is_none() && !self.lease.is_granted() {
            detectors.lag.excuse();
        }
        committed.0.saturating_sub(applied.0)
    }

    /// Updates this node's health in the table, and returns it.
    fn decide(&self, detectors: &Detectors, membership: &StoredMembership) -> NodeHealth {
        let now = Instant::now();
        let is_leader = self.core.borrow_watched().state.is_leader();
        let applied = LogIndex(self.progress.borrow().applied.map_or(0, |id| id.index));
        let snapshot_missing_bytes = self.peers.snapshot_transfers().needed.missing_bytes(applied);
        let state = &mut *self.table.lock();
        // Order: a stalled disk also causes lag, so the more specific faults come first.
        let delays = [
            (Fault::SyncStalled, &detectors.sync),
            (Fault::ApplyStalled, &detectors.apply),
            (Fault::Lagging, &detectors.lag),
        ];
        let delay_fault = delays
            .iter()
            .find(|(_, delay)| delay.is_faulty())
            .map(|(fault, _)| *fault);
        let network_fault =
            (state.local.outbound == OutboundStatus::Failing).then_some(Fault::OutboundNetwork);
        let links = state.peers.iter().filter(|(_, peer)| peer.is_link_known());
        state.local = NodeHealth {
            fault: delay_fault.or(network_fault),
            sync_delay: detectors.sync.peak(),
            apply_delay: detectors.apply.peak(),
            lag: detectors.lag.peak(),
            snapshot_missing_bytes,
            links: links.map(|(node, peer)| (*node, peer.round_trip())).collect(),
            ..state.local
        };
        let assumed = NodeHealth {
            sync_delay: if is_leader {
                ASSUMED_OLD_PEER_DELAY
            } else {
                Duration::ZERO
            },
            ..NodeHealth::default()
        };
        let available = membership
            .voter_ids()
            .map(NodeId)
            .filter_map(|node| Some((node, state.peers.get(&node)?.health_if_available(&assumed, now)?)));
        let seen = Observation {
            local: &state.local,
            is_faulty_now: match delay_fault {
                Some(_) => delays.iter().any(|(_, delay)| delay.is_faulty_now()),
                None => network_fault.is_some(),
            },
            peers: &available.collect::<Vec<_>>(),
            voters: membership.voter_ids().count(),
        };
        state.local.withdrawn = state.withdrawal.decide(&seen, now);
        state.local.clone()
    }
}

fn log_changes(before: &NodeHealth, health: &NodeHealth) {
    match (before.withdrawn, health.withdrawn) {
        (None, Some(fault)) => tracing::error!(
            cause = fault.name(),
            why = fault.description(),
            "this node is giving up its work until it recovers"
        ),
        (Some(_), None) => tracing::info!("this node is taking on work again"),
        (None, None) if before.fault.is_none() => {
            if let Some(fault) = health.fault {
                tracing::warn!(
                    cause = fault.name(),
                    why = fault.description(),
                    "this node has a fault, but keeps working because no healthy majority could take over"
                );
            }
        }
        _ => {}
    }
}
