//! Notices when this node is running but cannot do its work, and withdraws it if the other members can take over.
//!
//! Invariant: nothing here reads the disk, or takes a lock that is held during disk I/O. The tasks have their own
//! runtime, because a hung disk can block the threads of the Raft core.

mod detector;
mod gauges;
pub(crate) mod monitor;
pub(crate) mod probe;
mod withdrawal;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::ids::NodeId;

use crate::health::probe::PeerRecord;
use crate::health::withdrawal::Withdrawal;
use crate::status::health::{ClusterHealth, NodeHealth, OutboundStatus};

/// The latest health of this node and its peers.
#[derive(Default)]
pub(crate) struct HealthTable(Mutex<HealthState>);

#[derive(Default)]
struct HealthState {
    local: NodeHealth,
    withdrawal: Withdrawal,
    // One record for each other member.
    peers: BTreeMap<NodeId, PeerRecord>,
}

impl HealthTable {
    /// Returns this node's health.
    pub(crate) fn local(&self) -> NodeHealth {
        self.lock().local.clone()
    }

    /// Returns the health of all members.
    pub(crate) fn cluster(&self) -> ClusterHealth {
        let now = Instant::now();
        let state = self.lock();
        let peers = state.peers.iter();
        let peers = peers.filter_map(|(node, peer)| Some((*node, peer.recent_health(now)?.clone())));
        ClusterHealth {
            local: state.local.clone(),
            peers: peers.collect(),
        }
    }

    /// Returns how long a sync takes on the slowest node whose vote this node needs to be elected, including its own.
    pub(crate) fn election_sync_delay(&self) -> Duration {
        let now = Instant::now();
        let state = self.lock();
        let reports = state.peers.values().filter_map(|peer| peer.recent_health(now));
        let mut delays: Vec<Duration> = reports.map(|health| health.sync_delay).collect();
        delays.sort();
        delays.truncate(state.peers.len().div_ceil(2));
        delays.into_iter().fold(state.local.sync_delay, Duration::max)
    }

    /// Records whether this node can connect to destinations.
    pub(crate) fn report_outbound(&self, outbound: OutboundStatus) {
        self.lock().local.outbound = outbound;
    }

    /// Lets a withdrawn node return as soon as it has no fault.
    pub(crate) fn end_probation(&self) {
        self.lock().withdrawal.end_probation();
    }

    fn lock(&self) -> MutexGuard<'_, HealthState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
