//! The cluster page, which lists the nodes and shows the leader and any nodes that have a fault.

use pushrail_api::member_health::broken_links;
use pushrail_api::v1::{ClusterStatusRequest, ClusterStatusResponse, Member};

use crate::page_layout::PageResult;
use crate::request::ConsoleRequest;
use crate::view::display;
use crate::view::table::{Cell, ListPage, Row, Table};
use crate::view::widgets::{BadgeStyle, HeadlineMetrics};

const COLUMNS: &[(&str, &str)] = &[
    ("Node", ""),
    ("State", ""),
    ("Address", "soft wide"),
    ("Lag (entries)", "num"),
    ("Last seen", "num wide"),
    ("Shards", "num wide"),
    ("Waiting", "num"),
    ("Oldest due", "num wide"),
    ("Disk free", "num wide"),
];

pub(super) async fn show(request: &ConsoleRequest) -> PageResult {
    let status = request.call_api(ClusterStatusRequest {}).await?;
    let own = status
        .members
        .iter()
        .find(|member| member.node_id() == status.answering_node);
    let (leader, warning) = match status.leader_node {
        0 if own.and_then(Member::withdrawn).is_some() => (
            "unknown".to_owned(),
            "This node has withdrawn because of a fault. Open the console on another node.".to_owned(),
        ),
        0 => (
            "none".to_owned(),
            "The cluster has no leader, so no events are accepted or delivered.".to_owned(),
        ),
        node => (format!("node {node}"), cluster_warning(&status)),
    };
    let metrics = [
        ("Leader", leader),
        (
            "Committed entries",
            display::format_number(status.committed_index),
        ),
        ("Unassigned shards", status.shards_unowned.to_string()),
        ("This node", status.answering_node.to_string()),
        ("Raft log on this node", display::format_bytes(status.log_bytes)),
    ];
    let metrics = HeadlineMetrics(metrics.map(|(name, value)| (name, value, String::new())).into());
    let broken = broken_links(&status.members);
    let table = Table::new(
        COLUMNS,
        status.members.iter().map(|member| member_row(member, &broken)),
    )
    .with_empty_message("Nodes appear here after the cluster is initialized. For instructions, run:")
    .with_command_when_empty("pushrail cluster init --help".to_owned());
    ListPage {
        title: "Cluster",
        warning,
        metrics,
        table,
        refreshes: true,
        ..Default::default()
    }
    .show()
}

fn cluster_warning(status: &ClusterStatusResponse) -> String {
    if status.awaits_resume {
        "The cluster was restored from a backup. No events are accepted or delivered until you resume it."
            .to_owned()
    } else if status.disk_reserve_reached {
        "Too many nodes are low on disk space, so new events are rejected. Deliveries continue.".to_owned()
    } else {
        display::capitalize(&status.clocks_apart)
    }
}

/// Describes a member's fault, or else its broken links.
fn describe_fault_or_broken_links(member: &Member, broken: &[(u64, u64)]) -> Option<String> {
    if member.snapshot_missing_bytes().is_some() {
        return Some("snapshot does not fit".to_owned());
    }
    if let Some(fault) = member.withdrawn() {
        return Some(format!("withdrawn: {}", fault.summary()));
    }
    if let Some(fault) = member.fault() {
        return Some(fault.summary().to_owned());
    }
    let own = broken.iter().filter(|(from, _)| *from == member.node_id());
    let nodes: Vec<String> = own.map(|(_, to)| format!("node {to}")).collect();
    (!nodes.is_empty()).then(|| format!("cannot reach {}", nodes.join(", ")))
}

fn member_row(member: &Member, broken: &[(u64, u64)]) -> Row {
    let addresses = member.addresses.clone().unwrap_or_default();
    let state = match (member.live, member.copying) {
        (None, _) => BadgeStyle::Waiting.badge("unknown"),
        (_, Some(copy)) => BadgeStyle::Retrying.badge(format!(
            "copying data: {} of {}",
            display::format_bytes(copy.sent_bytes),
            display::format_bytes(copy.total_bytes)
        )),
        (Some(false), _) => BadgeStyle::Dead.badge("unreachable"),
        _ if member.disk_free_bytes < member.disk_reserve_bytes => {
            BadgeStyle::Retrying.badge("disk nearly full")
        }
        _ if member.removing => BadgeStyle::Waiting.badge("leaving"),
        _ if member.joining => BadgeStyle::Retrying.badge("joining"),
        _ if member.drained => BadgeStyle::Waiting.badge("drained"),
        _ if member.leader => BadgeStyle::Delivered.badge("leader"),
        _ => BadgeStyle::Delivered.badge("follower"),
    };
    let state =
        describe_fault_or_broken_links(member, broken).map_or(state, |fault| BadgeStyle::Dead.badge(fault));
    Row::new([
        Cell::text(addresses.node),
        Cell::State(state),
        Cell::Text(addresses.client),
        Cell::Text(display::format_number(member.lag_entries)),
        Cell::Text(display::format_duration(member.last_seen)),
        Cell::text(member.shards_owned),
        Cell::Text(display::format_number(member.queue_depth)),
        Cell::Text(display::format_duration(member.oldest_due_age)),
        Cell::Text(
            member
                .disk_free_bytes
                .map(display::format_bytes)
                .unwrap_or_default(),
        ),
    ])
}
