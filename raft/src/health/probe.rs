//! Exchanges health reports with the other members, and measures the round trip to each.
//!
//! Both the request and the response carry a report, so a node whose disk blocks its peer service is still heard. The
//! call is `Introduce`, to which every released version responds.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use pushrail_model::ids::NodeId;
use pushrail_model::time::Span;
use tokio::time::{sleep, timeout};
use tonic::Request;

use crate::health::HealthTable;
use crate::peer::connections::{ConnectionPurpose, PeerRegistry};
use crate::peer::message_headers::MessageHeaders;
use crate::status::health::{Fault, NodeHealth, OutboundStatus};
use crate::wire::proto;

const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout of a probe. It allows for a new TLS connection over a slow network.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// A report expires after this long, and a link is broken once its probes have failed for this long.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// A link's round trip is the shortest of this many, which leaves out connecting and waiting for a CPU.
const ROUND_TRIPS: usize = 6;

/// What this node knows about another member.
#[derive(Debug, Default)]
pub(super) struct PeerRecord {
    report: Option<(NodeHealth, Instant)>,
    round_trips: VecDeque<Duration>,
    failing_since: Option<Instant>,
    is_unreachable: bool,
    can_vote: bool,
}

impl PeerRecord {
    pub(super) fn recent_health(&self, now: Instant) -> Option<&NodeHealth> {
        let (health, at) = self.report.as_ref()?;
        (now - *at < SILENCE_MAX).then_some(health)
    }

    /// Returns the member's health if it responds and takes part in elections. A member that runs an older version has
    /// the health `assumed`.
    pub(super) fn health_if_available(&self, assumed: &NodeHealth, now: Instant) -> Option<NodeHealth> {
        if !self.can_vote || self.failing_since.is_some() {
            return None;
        }
        match self.report {
            Some(_) => self.recent_health(now).cloned(),
            None => Some(assumed.clone()),
        }
    }

    /// Whether either the round trip is known, or that the member is unreachable.
    pub(super) fn is_link_known(&self) -> bool {
        self.is_unreachable || !self.round_trips.is_empty()
    }

    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.round_trips
            .iter()
            .min()
            .copied()
            .filter(|_| !self.is_unreachable)
    }

    fn record_probe(&mut self, response: Option<proto::Introduction>, sent: Instant, now: Instant) {
        let Some(response) = response else {
            // One failure is never enough, because this process may have been suspended during the probe.
            self.is_unreachable = self.failing_since.is_some_and(|since| now - since >= SILENCE_MAX);
            self.failing_since.get_or_insert(sent);
            return;
        };
        self.failing_since = None;
        self.is_unreachable = false;
        self.can_vote = !response.cannot_vote;
        self.report = response
            .health
            .as_ref()
            .map(|health| (health_from_proto(health), now));
        self.round_trips.push_front(now - sent);
        self.round_trips.truncate(ROUND_TRIPS);
    }
}

/// Probes `node` until the future is dropped.
pub(super) async fn run_probe_loop(node: NodeId, peers: Arc<PeerRegistry>, table: Arc<HealthTable>) {
    loop {
        let sent = Instant::now();
        let response = send_probe(node, &peers, &table.local()).await;
        if let Some(record) = table.lock().peers.get_mut(&node) {
            record.record_probe(response, sent, Instant::now());
        }
        sleep(PROBE_INTERVAL).await;
    }
}

async fn send_probe(node: NodeId, peers: &PeerRegistry, local: &NodeHealth) -> Option<proto::Introduction> {
    let address = peers.peer_address(node)?;
    let mut client = peers.client(node, &address, ConnectionPurpose::Probe).ok()?;
    let health = Some(health_to_proto(local));
    let call = client.introduce(peers.build_request(node, proto::IntroduceRequest { health }));
    let response = timeout(PROBE_TIMEOUT, call).await.ok()?.ok()?.into_inner();
    let clusters = peers.cluster_id().zip(response.cluster.as_ref());
    if response.node != node.0 || clusters.is_some_and(|(ours, theirs)| format!("{ours:032x}") != *theirs) {
        peers.mark_wrong_server(node, ConnectionPurpose::Probe);
        return None;
    }
    Some(response)
}

/// If `request` is a probe by another member, records the member's report and returns this node's.
pub(crate) fn handle_probe(
    request: &Request<proto::IntroduceRequest>,
    peers: &PeerRegistry,
    table: &HealthTable,
) -> Option<proto::NodeHealth> {
    let health = request.get_ref().health.as_ref()?;
    let headers = MessageHeaders::read(request.metadata()).ok()?;
    if headers.cluster != peers.cluster_id() {
        return None;
    }
    let mut state = table.lock();
    state.peers.get_mut(&headers.source)?.report = Some((health_from_proto(health), Instant::now()));
    Some(health_to_proto(&state.local))
}

fn health_to_proto(health: &NodeHealth) -> proto::NodeHealth {
    let name = |fault: Option<Fault>| fault.map_or("", Fault::name).to_owned();
    let micros = |duration| Span::from_duration(duration).0;
    let links = health.links.iter().map(|(node, round_trip)| proto::PeerLink {
        node: node.0,
        round_trip: round_trip.map(micros),
    });
    proto::NodeHealth {
        fault: name(health.fault),
        withdrawn: name(health.withdrawn),
        sync_delay: micros(health.sync_delay),
        apply_delay: micros(health.apply_delay),
        lag: micros(health.lag),
        snapshot_missing_bytes: health.snapshot_missing_bytes,
        outbound_works: match health.outbound {
            OutboundStatus::Unknown => None,
            OutboundStatus::Working => Some(true),
            OutboundStatus::Failing => Some(false),
        },
        links: links.collect(),
    }
}

fn health_from_proto(health: &proto::NodeHealth) -> NodeHealth {
    let fault = |name: &str| Fault::ALL.into_iter().find(|fault| fault.name() == name);
    let duration = |micros| Span(micros).as_duration();
    let links = health.links.iter();
    NodeHealth {
        fault: fault(&health.fault),
        withdrawn: fault(&health.withdrawn),
        sync_delay: duration(health.sync_delay),
        apply_delay: duration(health.apply_delay),
        lag: duration(health.lag),
        snapshot_missing_bytes: health.snapshot_missing_bytes,
        outbound: match health.outbound_works {
            None => OutboundStatus::Unknown,
            Some(true) => OutboundStatus::Working,
            Some(false) => OutboundStatus::Failing,
        },
        links: links
            .map(|link| (NodeId(link.node), link.round_trip.map(duration)))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_peer_is_not_available() {
        let now = Instant::now();
        let healthy = NodeHealth::default();
        let response = proto::Introduction {
            health: Some(health_to_proto(&healthy)),
            ..proto::Introduction::default()
        };
        let mut peer = PeerRecord::default();

        peer.record_probe(Some(response), now, now);
        assert!(peer.health_if_available(&healthy, now).is_some());
        assert!(peer.health_if_available(&healthy, now + SILENCE_MAX).is_none());

        peer.record_probe(None, now, now);
        assert!(peer.health_if_available(&healthy, now).is_none());
    }
}
