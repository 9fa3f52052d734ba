//! Diagnoses nodes that run but cannot work properly, and the network between them, from the members' health reports.

#[cfg(test)]
mod tests;

use std::time::Duration;

use pushrail_api::advice::NO_MAJORITY;
use pushrail_api::member_health::broken_links;
use pushrail_api::v1::{Member, NodeFault};

use crate::doctor::report::DoctorReport;
use crate::format::format_disk_bytes;
use crate::times::{duration_from_proto, format_duration};

/// A sync that takes this long is reported. A healthy disk needs a few milliseconds.
const SYNC_SLOW: Duration = Duration::from_millis(300);
/// A round trip that takes this long is reported. Within one region, it takes a few milliseconds.
const ROUND_TRIP_SLOW: Duration = Duration::from_millis(100);
/// A disk that takes this long is an error even if its node has not withdrawn, because writes time out after 5 s.
const DISK_HUNG: Duration = Duration::from_secs(4);

const CHECK_DISK: &str = "check the disk of the node's data directory for errors, throttling and other load; see \
    \"A node is half-broken\" in the runbook";
pub(super) const CHECK_LOAD: &str = "check the node's CPU, its disk and its connection to the leader; see \"A node is \
    half-broken\" in the runbook";
const CHECK_OUTBOUND: &str = "check DNS, routes, the firewall and the outbound proxy on the node's machine; see \"A \
    node is half-broken\" in the runbook";
const ADD_SPACE: &str = "enlarge that disk, or see \"A snapshot does not fit\" in the runbook";
const CHECK_NETWORK: &str = "check the network, the firewall and the peer certificates of these nodes before you stop \
    any other node; see \"The network is slow or broken\" in the runbook";
const CHECK_LATENCY: &str = "check the network and the load of these nodes; see \"The network is slow or broken\" in \
    the runbook";

/// Reports the members' faults, slow disks, and broken or slow links.
pub(crate) fn check(report: &mut DoctorReport, members: &[Member]) {
    for member in members {
        if let Some((problem, remedy)) = describe_fault(member) {
            if is_severe(member) || member.snapshot_missing_bytes().is_some() {
                report.add_error(problem, remedy);
            } else {
                report.add_warning(problem, remedy);
            }
        }
    }
    if members.iter().any(delivers_without_network) {
        report.add_warning(
            "automatic disabling of destinations is paused while a node with a failing outbound network keeps its work",
            "fix the outbound network; automatic disabling then resumes by itself",
        );
    }
    check_links(report, &broken_links(members));
    check_delays(report, members);
}

/// Reports an error for everything that makes it unsafe to stop `node`. The node's own faults and links do not count.
pub(super) fn check_before_stopping(report: &mut DoctorReport, members: &[Member], node: u64) {
    let others = members
        .iter()
        .filter(|member| member.node_id() != node && !member.joining && !member.removing);
    let others: Vec<Member> = others.cloned().collect();
    for member in &others {
        match describe_fault(member) {
            // Fixing the outbound network of all nodes can require a restart of each.
            Some((problem, remedy)) if delivers_without_network(member) => {
                report.add_warning(problem, remedy);
            }
            Some((problem, remedy)) => report.add_error(problem, remedy),
            None if member.lease_remaining.is_none() => report.add_error(
                format!("node {} has no lease from a leader", member.node_id()),
                "run `pushrail doctor` to find the cause",
            ),
            None => {}
        }
    }
    check_links(report, &broken_links(&others));
    check_delays(report, &others);
}

/// Returns what to do about a missing leader. A restore is no remedy while a majority is only slow or disconnected.
pub(super) fn no_leader_remedy(members: &[Member]) -> &'static str {
    let running = members.iter().filter(|member| member.is_running(members));
    let mut causes = DoctorReport::default();
    check(&mut causes, members);
    if running.count() * 2 > members.len() && causes.problems().next().is_some() {
        "a majority of the nodes is running, so fix the problems with their disks or network that are listed below; \
         the nodes then elect a leader"
    } else {
        NO_MAJORITY
    }
}

/// Whether [`check`] reports a cause for which this member may be silent, behind or without a lease.
pub(super) fn explains_absence(member: &Member, members: &[Member]) -> bool {
    let node = member.node_id();
    member.fault().or(member.withdrawn()).is_some()
        || member.snapshot_missing_bytes().is_some()
        || broken_links(members)
            .iter()
            .any(|&(from, to)| from == node || to == node)
}

fn delivers_without_network(member: &Member) -> bool {
    member.fault() == Some(NodeFault::OutboundNetwork) && member.withdrawn().is_none()
}

/// Returns the problem and the remedy of a member that cannot catch up, has a fault, or has not returned after one.
fn describe_fault(member: &Member) -> Option<(String, String)> {
    let node = member.node_id();
    let health = member.health.as_ref()?;
    if let Some(bytes) = member.snapshot_missing_bytes() {
        let missing = format_disk_bytes(bytes);
        return Some((
            format!("node {node} needs a snapshot that does not fit on its disk, which lacks {missing}"),
            ADD_SPACE.to_owned(),
        ));
    }
    let Some(fault) = member.fault() else {
        let cause = member.withdrawn()?.summary();
        return Some((
            format!("node {node} is still withdrawn after a fault ({cause})"),
            format!(
                "wait up to five minutes for it to return, or run `pushrail node resume {node}` if you have fixed \
                 the cause"
            ),
        ));
    };
    let length = |delay| format_duration(duration_from_proto(delay).unwrap_or_default());
    let (cause, remedy) = match fault {
        NodeFault::SyncStalled => (
            format!(
                "has a stalled disk: a sync has taken {}",
                length(health.sync_delay)
            ),
            CHECK_DISK,
        ),
        NodeFault::ApplyStalled => (
            format!(
                "has a stalled disk: applying log entries has taken {}",
                length(health.apply_delay)
            ),
            CHECK_DISK,
        ),
        NodeFault::Lagging => (
            format!("lags {} behind the leader", length(health.lag)),
            CHECK_LOAD,
        ),
        NodeFault::OutboundNetwork => (
            "has a failing outbound network: nearly all DNS lookups or connections to destinations fail"
                .to_owned(),
            CHECK_OUTBOUND,
        ),
        NodeFault::Unspecified => (
            "has a fault that this version does not know".to_owned(),
            "upgrade this command to the node's version",
        ),
    };
    let effect = match member.withdrawn() {
        Some(_) => "it has withdrawn, and the other nodes take over its work",
        None => "it keeps its work until a healthy majority can take over",
    };
    Some((format!("node {node} {cause}; {effect}"), remedy.to_owned()))
}

/// Whether a member's fault is an error. Nodes that are equally overloaded keep working, which is only a warning.
fn is_severe(member: &Member) -> bool {
    let (Some(health), Some(fault)) = (&member.health, member.fault()) else {
        return false;
    };
    let disk_delay = duration_from_proto(health.sync_delay).max(duration_from_proto(health.apply_delay));
    member.withdrawn().is_some() || fault == NodeFault::OutboundNetwork || disk_delay >= Some(DISK_HUNG)
}

fn check_links(report: &mut DoctorReport, broken: &[(u64, u64)]) {
    for &(from, to) in broken {
        let link = if !broken.contains(&(to, from)) {
            format!("from node {from} to node {to}")
        } else if from < to {
            format!("between node {from} and node {to}")
        } else {
            continue;
        };
        report.add_error(
            format!("the network link {link} is broken, although both nodes are running"),
            CHECK_NETWORK,
        );
    }
}

fn check_delays(report: &mut DoctorReport, members: &[Member]) {
    // A stalled disk is reported as a fault, and can also delay the node's responses.
    let members = members
        .iter()
        .filter(|member| !member.fault().is_some_and(NodeFault::is_disk));
    for member in members.clone() {
        let node = member.node_id();
        let sync = member
            .health
            .as_ref()
            .and_then(|health| duration_from_proto(health.sync_delay));
        if let Some(sync) = sync.filter(|sync| *sync >= SYNC_SLOW) {
            report.add_warning(
                format!(
                    "node {node} has a slow disk: syncs take up to {}",
                    format_duration(sync)
                ),
                CHECK_DISK,
            );
        }
        for other in members.clone().filter(|other| other.node_id() > node) {
            let links = [member.link_to(other.node_id()), other.link_to(node)];
            let times = links
                .into_iter()
                .filter_map(|link| duration_from_proto(link?.round_trip));
            if let Some(time) = times.max().filter(|time| *time >= ROUND_TRIP_SLOW) {
                report.add_warning(
                    format!(
                        "the network between node {node} and node {} is slow: a round trip takes {}",
                        other.node_id(),
                        format_duration(time)
                    ),
                    CHECK_LATENCY,
                );
            }
        }
    }
}
