//! Converts what a member reports about its own health to the API's messages.

use pushrail_api::v1::{MemberHealth, NodeFault, PeerLink};
use pushrail_raft::status::health::{Fault, NodeHealth};

use crate::convert;

pub(super) fn health_to_proto(health: &NodeHealth) -> MemberHealth {
    let links = health.links.iter().map(|(node, round_trip)| PeerLink {
        node: node.0,
        round_trip: round_trip.and_then(convert::length),
    });
    MemberHealth {
        fault: fault_to_proto(health.fault).into(),
        withdrawn: fault_to_proto(health.withdrawn).into(),
        sync_delay: convert::length(health.sync_delay),
        apply_delay: convert::length(health.apply_delay),
        lag: convert::length(health.lag),
        snapshot_missing_bytes: health.snapshot_missing_bytes,
        links: links.collect(),
    }
}

pub(super) fn fault_to_proto(fault: Option<Fault>) -> NodeFault {
    match fault {
        None => NodeFault::Unspecified,
        Some(Fault::SyncStalled) => NodeFault::SyncStalled,
        Some(Fault::ApplyStalled) => NodeFault::ApplyStalled,
        Some(Fault::Lagging) => NodeFault::Lagging,
        Some(Fault::OutboundNetwork) => NodeFault::OutboundNetwork,
    }
}
