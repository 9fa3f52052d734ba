//! Reports what is unknown about members without a health report, and what their progress in the log shows. Versions
//! before 0.3.0 neither send such reports nor pass them on.
//!
//! Invariant: a missing report alone is only a warning, because an error would block every upgrade from those versions.

use std::time::Duration;

use pushrail_api::Client;
use pushrail_api::v1::{ClusterStatusResponse, Member};

use crate::cluster::fetch::fetch_status;
use crate::doctor::health::CHECK_LOAD;
use crate::doctor::report::DoctorReport;
use crate::error::CliError;
use crate::session::ErrorContext as _;

/// The remedy for a partial view.
pub(crate) const ASK_UPGRADED_NODE: &str = "ask an upgraded node, by listing all nodes in --server";

/// How often the members' progress is read.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// This gives a member 4 s to apply an entry and report it, which is twice the lag that counts as a fault.
const POLLS_MAX: u32 = 8;

/// Whether only nodes before version 0.3.0 responded. A newer node always includes its own health.
pub(super) fn is_partial_view(members: &[Member]) -> bool {
    !members.is_empty() && members.iter().all(|member| member.health.is_none())
}

/// Describes what a partial view omits. Returns `None` if the view is not partial.
pub(crate) fn describe_partial_view(status: &ClusterStatusResponse) -> Option<String> {
    is_partial_view(&status.members).then(|| {
        format!(
            "this view is partial: node {} runs a version before 0.3.0, which does not show stalled disks or \
             network faults",
            status.answering_node
        )
    })
}

/// Warns about a partial view, and about each member that could not be checked, except for the one that is `stopping`.
pub(super) fn check(report: &mut DoctorReport, status: &ClusterStatusResponse, stopping: Option<u64>) {
    if let Some(problem) = describe_partial_view(status) {
        report.add_warning(problem, ASK_UPGRADED_NODE);
    }
    for node in unchecked_voters(status, stopping).map(Member::node_id) {
        report.add_warning(
            format!("could not check the disk and the network of node {node}, because there is no health report from it"),
            "this is expected while nodes run a version before 0.3.0. Before you stop another node, make sure that \
             publishing works and that `sync` returns promptly on this node's machine",
        );
    }
}

/// Reports an error for each unchecked member that does not soon apply the entries that are committed in `status`.
pub(super) async fn check_progress(
    report: &mut DoctorReport,
    client: &Client,
    status: &ClusterStatusResponse,
    stopping: u64,
) -> Result<(), CliError> {
    let index = highest_committed_index(status);
    let mut behind = nodes_behind(status, index, stopping);
    for _ in 0..POLLS_MAX {
        if behind.is_empty() {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let latest = fetch_status(client)
            .await
            .with_action(|| "examine the cluster".to_owned())?;
        let caught_up = latest
            .members
            .iter()
            .filter(|member| member.applied_index >= index);
        behind.retain(|node| caught_up.clone().all(|member| member.node_id() != *node));
    }
    for node in behind {
        report.add_error(
            format!("node {node} stays seconds behind in the Raft log, so its disk may have stalled"),
            CHECK_LOAD,
        );
    }
    Ok(())
}

/// A stalled leader can report a lower index than its followers have applied.
fn highest_committed_index(status: &ClusterStatusResponse) -> u64 {
    let applied = status.members.iter().map(|member| member.applied_index);
    applied.fold(status.committed_index, u64::max)
}

fn nodes_behind(status: &ClusterStatusResponse, index: u64, stopping: u64) -> Vec<u64> {
    let behind = unchecked_voters(status, Some(stopping)).filter(|member| member.applied_index < index);
    behind.map(Member::node_id).collect()
}

/// Members without a lease are skipped, because other checks report them.
fn unchecked_voters(status: &ClusterStatusResponse, stopping: Option<u64>) -> impl Iterator<Item = &Member> {
    let voters = status
        .members
        .iter()
        .filter(|member| !member.joining && !member.removing);
    voters
        .filter(move |member| Some(member.node_id()) != stopping)
        .filter(|member| member.health.is_none() && member.lease_remaining.is_some())
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::{MemberAddresses, MemberHealth};

    use super::*;

    /// Returns the status of three members, of which the first `upgraded` report their health.
    fn mixed_cluster(upgraded: u64) -> ClusterStatusResponse {
        let member = |node| Member {
            addresses: Some(MemberAddresses {
                node,
                ..MemberAddresses::default()
            }),
            lease_remaining: Duration::from_secs(2).try_into().ok(),
            health: (node <= upgraded).then(MemberHealth::default),
            ..Member::default()
        };
        ClusterStatusResponse {
            members: (1..=3).map(member).collect(),
            ..ClusterStatusResponse::default()
        }
    }

    #[test]
    fn warns_about_what_it_cannot_see() {
        for (upgraded, stopping, expected) in [
            (3, None, vec![]),
            (2, Some(3), vec![]),
            (
                2,
                Some(1),
                vec!["could not check the disk and the network of node 3"],
            ),
            (0, Some(1), vec!["view is partial", "node 2", "node 3"]),
        ] {
            let mut report = DoctorReport::default();

            check(&mut report, &mixed_cluster(upgraded), stopping);

            assert_eq!(
                (report.error_count(), report.problems().count()),
                (0, expected.len())
            );
            for (problem, expected) in report.problems().zip(expected) {
                assert!(problem.contains(expected), "{problem}");
            }
        }
    }

    #[test]
    fn finds_unchecked_member_behind_its_peers() {
        let mut status = mixed_cluster(1);
        status.members[1].applied_index = 9;

        let index = highest_committed_index(&status);

        assert_eq!(nodes_behind(&status, index, 1), [3]);
        assert!(nodes_behind(&status, index, 3).is_empty());
    }
}
