//! The cluster page, which lists the nodes and shows the leader and any nodes that lag behind.

use pushrail_api::v1::{ClusterStatusRequest, ClusterStatusResponse, Member};

use crate::frame::Outcome;
use crate::view::marks::{Figures, Shape};
use crate::view::table::{Cell, ListPage, Row, Table};
use crate::view::words;
use crate::visit::Visit;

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

pub(super) async fn show(visit: &Visit) -> Outcome {
    let status = visit.call(ClusterStatusRequest {}).await?;
    let (leader, warning) = match status.leader_node {
        0 => (
            "none".to_owned(),
            "The cluster has no leader, so no events are accepted or delivered.".to_owned(),
        ),
        node => (format!("node {node}"), warning(&status)),
    };
    let figures = [
        ("Leader", leader),
        ("Committed entries", words::number(status.committed_index)),
        ("Unassigned shards", status.shards_unowned.to_string()),
        ("This node", status.answering_node.to_string()),
        ("Raft log on this node", words::bytes(status.log_bytes)),
    ];
    let figures = Figures(figures.map(|(name, value)| (name, value, String::new())).into());
    let table = Table::new(COLUMNS, status.members.iter().map(row))
        .empty("Nodes appear here after the cluster is initialized. For instructions, run:")
        .command("pushrail cluster init --help".to_owned());
    ListPage {
        title: "Cluster",
        warning,
        figures,
        table,
        refreshes: true,
        ..Default::default()
    }
    .show()
}

fn warning(status: &ClusterStatusResponse) -> String {
    if status.awaits_resume {
        "The cluster was restored from a backup. No events are accepted or delivered until you resume it."
            .to_owned()
    } else if status.disk_reserve_reached {
        "Too many nodes are low on disk space, so new events are rejected. Deliveries continue.".to_owned()
    } else {
        words::capital(&status.clocks_apart)
    }
}

fn row(member: &Member) -> Row {
    let addresses = member.addresses.clone().unwrap_or_default();
    let state = match (member.live, member.copying) {
        (None, _) => Shape::Waiting.says("unknown"),
        (_, Some(copy)) => Shape::Retrying.says(format!(
            "copying data: {} of {}",
            words::bytes(copy.sent_bytes),
            words::bytes(copy.total_bytes)
        )),
        (Some(false), _) => Shape::Dead.says("unreachable"),
        _ if member.disk_free_bytes < member.disk_reserve_bytes => Shape::Retrying.says("disk nearly full"),
        _ if member.removing => Shape::Waiting.says("leaving"),
        _ if member.joining => Shape::Retrying.says("joining"),
        _ if member.drained => Shape::Waiting.says("drained"),
        _ if member.leader => Shape::Delivered.says("leader"),
        _ => Shape::Delivered.says("follower"),
    };
    Row::of([
        Cell::text(addresses.node),
        Cell::State(state),
        Cell::Text(addresses.client),
        Cell::Text(words::number(member.lag_entries)),
        Cell::Text(words::length(member.last_seen)),
        Cell::text(member.shards_owned),
        Cell::Text(words::number(member.queue_depth)),
        Cell::Text(words::length(member.oldest_due_age)),
        Cell::Text(member.disk_free_bytes.map(words::bytes).unwrap_or_default()),
    ])
}
