//! Diagnoses a running cluster from its status and the latest comparison of the nodes' states.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use pushrail_api::Client;
use pushrail_api::advice::NO_CLUSTER;
use pushrail_api::v1::{
    ClusterStatusResponse, GetVerificationRequest, GetVerificationResponse, Member, VerificationOutcome,
};

use crate::cluster::fetch::is_uninitialized;
use crate::doctor::report::DoctorReport;
use crate::doctor::survey::survey;
use crate::doctor::{certificates, health, unreported};
use crate::error::CliError;
use crate::format::format_disk_bytes;
use crate::times;

/// `pushrail doctor` warns if a node is more than this many log entries behind. A healthy node stays below this limit
/// even at full load, because fewer entries than this are in flight.
const LAG_ENTRIES_MAX: u64 = 5000;
/// A delivery that is overdue for longer than this indicates a backlog.
const DUE_AGE_MAX: Duration = Duration::from_secs(300);
/// `pushrail doctor` warns if a node's clock is off by at least this many seconds. A synchronised clock is never that
/// far off.
const CLOCK_OFFSET_SECONDS_MAX: i64 = 2;
const MORE_SPACE: &str =
    "enlarge the disk or remove other files, or shorten the retention periods with `pushrail tenants update`";
const SET_CLOCKS: &str = "synchronise the machines' clocks with NTP";

/// Examines a running cluster through its API.
pub async fn diagnose(client: &Client) -> Result<DoctorReport, CliError> {
    let (status, responses) = survey(client).await?;
    let mut report = DoctorReport::default();
    report.add_fact("answering_node", status.answering_node);
    if is_uninitialized(&status) {
        report.add_error("the node belongs to no cluster", NO_CLUSTER);
        return Ok(report);
    }
    report.add_fact("cluster", &status.cluster);
    report.add_fact(
        "members",
        status.members.iter().map(Member::node_id).collect::<Vec<_>>(),
    );
    report.add_fact("leader", Some(status.leader_node).filter(|node| *node > 0));
    report.add_fact("format", status.format);
    check_cluster(&mut report, &status);
    health::check(&mut report, &status.members);
    unreported::check(&mut report, &status, None);
    let own_reports = check_each_server(&mut report, &responses, &status.cluster);
    for entry in &status.members {
        check_member(&mut report, entry, &status.members);
        // Prefer the node's own report, because a node with an expired peer certificate cannot report to the leader.
        let own = own_reports.iter().find(|own| own.node_id() == entry.node_id());
        certificates::check_expiry(&mut report, own.unwrap_or(entry), SystemTime::now());
        if own.is_none() {
            check_locked_destinations(&mut report, entry.node_id(), entry.locked_destinations);
        }
    }
    match client.get_verification(GetVerificationRequest {}).await {
        Ok(latest) => check_state_verification(&mut report, &latest),
        Err(error) => report.add_warning(
            format!("cannot get the result of the last state comparison: {error}"),
            "use --server to select a node that runs the same version as this command",
        ),
    }
    Ok(report)
}

/// Checks that the cluster keeps working if `node` stops. Problems of that node itself are not reported.
pub async fn diagnose_before_stopping(client: &Client, node: u64) -> Result<DoctorReport, CliError> {
    let (status, _) = survey(client).await?;
    if !status.members.iter().any(|member| member.node_id() == node) {
        let error = CliError::usage(
            format!("check whether node {node} can stop"),
            "the cluster has no such member",
        );
        return Err(error.with_suggested_command("pushrail cluster status"));
    }
    let mut report = DoctorReport::default();
    report.add_fact("before_stopping", node);
    health::check_before_stopping(&mut report, &status.members, node);
    unreported::check(&mut report, &status, Some(node));
    unreported::check_progress(&mut report, client, &status, node).await?;
    check_member_count(&mut report, &status);
    Ok(report)
}

/// Checks the response of each node in `--server` for problems that only that node can report. Returns what each of the
/// cluster's nodes reported about itself.
fn check_each_server(
    report: &mut DoctorReport,
    responses: &[ClusterStatusResponse],
    cluster: &str,
) -> Vec<Member> {
    // If a node is down, the client falls back to another node, so the same node can respond twice. Skip such
    // duplicates.
    let mut seen = BTreeSet::new();
    let mut own_reports = Vec::new();
    for status in responses {
        let node = status.answering_node;
        if status.cluster.is_empty() || !seen.insert((&status.cluster, node)) {
            continue;
        }
        if !cluster.is_empty() && status.cluster != cluster {
            report.add_error(
                format!("node {node} in --server belongs to another cluster, whose ID is {}", status.cluster),
                "list the nodes of only one cluster in --server. After a restore, permanently shut down the old \
                 cluster before you resume the new one",
            );
            continue;
        }
        let own = status.members.iter().find(|entry| entry.node_id() == node);
        own_reports.extend(own.cloned());
        check_locked_destinations(report, node, status.locked_destinations);
        if status.locked_signing_keys > 0 {
            report.add_error(
                format!("node {node} cannot decrypt a signing key of the issuer, which keyless destinations need"),
                "add the missing encryption key to credentials.keys_file, and restart the node; if the key is \
                 lost, run `pushrail issuer rotate --revoke`",
            );
        }
    }
    own_reports
}

fn check_locked_destinations(report: &mut DoctorReport, node: u64, count: u64) {
    if count > 0 {
        report.add_error(
            format!("number of destinations whose credentials node {node} cannot decrypt: {count}"),
            "add the missing encryption key to credentials.keys_file, and restart the node; if the key is lost, \
             rotate the credentials of those destinations",
        );
    }
}

fn check_cluster(report: &mut DoctorReport, status: &ClusterStatusResponse) {
    let node = status.answering_node;
    let own = status.members.iter().find(|member| member.node_id() == node);
    if status.leader_node == 0 && own.and_then(Member::withdrawn).is_some() {
        report.add_error(
            format!("node {node} knows of no leader, but it has withdrawn, so the other nodes may have one"),
            "list all nodes in --server",
        );
    } else if status.leader_node == 0 {
        report.add_error(
            "no leader has a majority, so no events are accepted or delivered",
            health::no_leader_remedy(&status.members),
        );
    }
    if !status.clocks_apart.is_empty() {
        report.add_error(
            format!("writes are rejected: {}", status.clocks_apart),
            SET_CLOCKS,
        );
    }
    if status.disk_reserve_reached {
        report.add_error(
            "publishing is blocked: too few live nodes have more free disk space than the required reserve \
             (`disk.reserve`)",
            "free up disk space on the nodes that have less than the reserve; publishing then resumes \
             automatically",
        );
    }
    if status.awaits_resume {
        report.add_warning(
            "the cluster was restored from a backup, and neither accepts nor delivers events",
            "run `pushrail cluster resume`, unless you are only testing the restore",
        );
    } else if status.shards_unowned > 0 {
        report.add_warning(
            match status.shards_unowned {
                1 => "1 shard has no owner, so its deliveries are waiting".to_owned(),
                shards => format!("{shards} shards have no owner, so their deliveries are waiting"),
            },
            "wait a few seconds for a leader to assign an owner to every shard",
        );
    }
    if status.keyless_destinations_without_issuer > 0 {
        report.add_warning(
            format!(
                "number of keyless destinations that cannot authenticate because the issuer is off: {}",
                status.keyless_destinations_without_issuer
            ),
            "turn the issuer on with `pushrail issuer set --url URL` and its previous URL, or delete those \
             destinations or give them a stored key",
        );
    }
    check_member_count(report, status);
    if status.members.iter().any(|member| member.format > status.format) {
        report.add_warning(
            format!(
                "an upgrade is unfinished: the data format is still {}, so features that need a newer format \
                 are unavailable (in format 1, the Raft log is not being purged either)",
                status.format
            ),
            "start all nodes on the new version, take a backup, and run `pushrail cluster raise-format`",
        );
    }
}

fn check_member_count(report: &mut DoctorReport, status: &ClusterStatusResponse) {
    if status.members.len() == 1 {
        report.add_warning(
            "the cluster is a single node, so it is unavailable while that node is down, and its data has no other copy",
            "take regular backups with `pushrail cluster backup`; to survive the loss of a node, grow to three nodes \
             as the runbook describes",
        );
    } else if status.members.iter().filter(|member| !member.joining).count() < 3 {
        report.add_warning(
            "the cluster has fewer than three voters (nodes that have finished joining), so it stops working if \
             one of them fails",
            "add nodes with `pushrail cluster add`",
        );
    }
}

fn check_member(report: &mut DoctorReport, member: &Member, members: &[Member]) {
    let node = member.node_id();
    if let (Some(free), Some(reserve)) = (member.disk_free_bytes, member.disk_reserve_bytes) {
        let problem = format!(
            "node {node} has {} of free disk space, and its reserve is {} (the minimum that it must keep free)",
            format_disk_bytes(free),
            format_disk_bytes(reserve)
        );
        if free < reserve {
            report.add_error(problem, MORE_SPACE);
        } else if free / 2 < reserve {
            report.add_warning(problem, MORE_SPACE);
        }
    }
    // Without a leader, only the other members' links show that a node is down.
    let is_probed = members.iter().any(|other| other.link_to(node).is_some());
    let is_silent = member
        .live
        .map_or(is_probed && !member.is_running(members), |live| !live);
    let is_explained = health::explains_absence(member, members);
    if is_silent && !is_explained && member.copying.is_none() {
        let remedy = if unreported::is_partial_view(members) {
            format!(
                "start it if it has stopped. It may also be running with a fault that this partial view omits, so \
                 read its /readyz or {}",
                unreported::ASK_UPGRADED_NODE
            )
        } else {
            format!(
                "start it; if that fails, read its log and run `pushrail doctor --data-dir DIR` on its machine. If the \
                 machine is lost, run `pushrail cluster replace {node}`"
            )
        };
        return report.add_error(format!("node {node} is not responding"), remedy);
    }
    let should_work = member.live == Some(true) && !is_explained;
    if member.copying.is_some() || member.joining || member.removing {
        report.add_warning(
            format!(
                "node {node} is {}",
                if member.removing { "leaving" } else { "catching up" }
            ),
            "wait; `pushrail cluster status` shows its progress",
        );
    } else if should_work && member.lag_entries > LAG_ENTRIES_MAX {
        report.add_warning(
            format!(
                "node {node} is {} entries behind in the Raft log",
                member.lag_entries
            ),
            "if this persists, check its disk, its load and its network",
        );
    } else if should_work && member.lease_remaining.is_none() {
        report.add_warning(
            format!("node {node} has no lease from the leader, so it is not delivering events"),
            "if this persists, check its disk, its load and its connection to the leader",
        );
    }
    if member.drained {
        report.add_warning(
            format!("node {node} is drained"),
            format!("run `pushrail node resume {node}`"),
        );
    }
    if let Some(ahead) = member
        .clock_ahead
        .filter(|ahead| ahead.seconds.abs() >= CLOCK_OFFSET_SECONDS_MAX)
    {
        report.add_warning(
            format!(
                "the clock of node {node} is off by {}",
                times::format_signed_duration(ahead)
            ),
            SET_CLOCKS,
        );
    }
    if let Some(age) = times::duration_from_proto(member.oldest_due_age).filter(|age| *age > DUE_AGE_MAX) {
        report.add_warning(
            format!("a delivery on node {node} is overdue by {}", times::format_duration(age)),
            "run `pushrail destinations list --health failing,degraded`, and check the node's log for a missing \
             key that it needs to decrypt credentials",
        );
    }
}

fn check_state_verification(report: &mut DoctorReport, latest: &GetVerificationResponse) {
    report.add_fact("last_comparison", &pushrail_api::json::of(latest)["outcome"]);
    for member in latest.digests.iter().filter(|member| member.differs) {
        report.add_error(
            format!(
                "the state of node {} differed from the majority at log index {}, when the nodes last compared \
                 their data",
                member.node, latest.index
            ),
            "move its data directory aside, start the node on an empty one, and run `pushrail cluster verify`",
        );
    }
    if latest.outcome() == VerificationOutcome::NoMajority {
        report.add_error(
            format!(
                "the nodes' states differed at log index {}, and no majority agreed",
                latest.index
            ),
            "start all nodes, and run `pushrail cluster verify`. If there is still no majority with the same \
             data, take a backup from each node, and restore the backup of the node whose data you trust",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_view_does_not_advise_replacement() {
        let members = [Member {
            live: Some(false),
            ..Member::default()
        }];
        let mut report = DoctorReport::default();

        check_member(&mut report, &members[0], &members);

        let text = report.to_output().text;
        assert_eq!(report.error_count(), 1);
        assert!(
            text.contains("ask an upgraded node") && !text.contains("replace"),
            "{text}"
        );
    }
}
