//! Exports this node's health as metrics.

use std::time::Duration;

use ::metrics::gauge;
use pushrail_model::ids::NodeId;

use crate::metrics;
use crate::status::health::{Fault, NodeHealth};

pub(super) fn export_health(health: &NodeHealth, members: usize, lag_entries: u64) {
    for fault in Fault::ALL {
        gauge!(metrics::NODE_FAULT, "cause" => fault.name()).set(u8::from(health.fault == Some(fault)));
        gauge!(metrics::NODE_WITHDRAWN, "cause" => fault.name())
            .set(u8::from(health.withdrawn == Some(fault)));
    }
    gauge!(metrics::RAFT_SYNC_DELAY_SECONDS).set(health.sync_delay);
    gauge!(metrics::RAFT_APPLIED_LAG_SECONDS).set(health.lag);
    gauge!(metrics::RAFT_APPLIED_LAG_ENTRIES).set(lag_entries as f64);
    for (peer, round_trip) in &health.links {
        export_link(*peer, *round_trip);
    }
    let unreachable = health.links.values().filter(|link| link.is_none()).count();
    gauge!(metrics::MEMBERS).set(members as f64);
    gauge!(metrics::MEMBERS_LIVE).set(members.saturating_sub(unreachable) as f64);
}

/// Sets the gauges of a former member to zero, because a series cannot be removed.
pub(super) fn clear_link(peer: NodeId) {
    export_link(peer, Some(Duration::ZERO));
}

fn export_link(peer: NodeId, round_trip: Option<Duration>) {
    gauge!(metrics::PEER_UNREACHABLE, "peer" => peer.to_string()).set(u8::from(round_trip.is_none()));
    gauge!(metrics::PEER_ROUND_TRIP_SECONDS, "peer" => peer.to_string()).set(round_trip.unwrap_or_default());
}
