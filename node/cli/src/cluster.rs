//! `pushrail cluster`: the subcommands that need only the public API, such as `init` and `status`. `backup` and
//! `restore` are in `node/server`.

pub(crate) mod fetch;
mod members;
mod raise_format;
mod resume;
mod verify;

use clap::Subcommand;
use pushrail_api::v1::{
    ClusterStatusResponse, Copying, DeliveryLimit, InitClusterRequest, Member, MemberAddresses,
};
use serde_json::json;

use crate::cluster::fetch::{fetch_status, is_uninitialized};
use crate::doctor::health;
use crate::doctor::report::DoctorReport;
use crate::doctor::unreported::{ASK_UPGRADED_NODE, describe_partial_view};
use crate::error::CliError;
use crate::resource::{StateFreshness, token_log_index};
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::{format_pairs, format_table};
use crate::{format, json as to_json, times};

const INIT_EXAMPLES: &str = "\
Examples:
  pushrail cluster init --server 10.0.0.1:7400 \\
    --member 1=10.0.0.1:7401,10.0.0.1:7400,10.0.0.1:7402 \\
    --member 2=10.0.0.2:7401,10.0.0.2:7400,10.0.0.2:7402 \\
    --member 3=10.0.0.3:7401,10.0.0.3:7400,10.0.0.3:7402";
const STATUS_EXAMPLES: &str = "\
Examples:
  pushrail cluster status --server 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400";
const ADD_EXAMPLES: &str = "\
Examples:
  pushrail cluster add --member 4=10.0.0.4:7401,10.0.0.4:7400,10.0.0.4:7402";
const REPLACE_EXAMPLES: &str = "\
Examples:
  pushrail cluster replace 2 --yes --member 4=10.0.0.4:7401,10.0.0.4:7400,10.0.0.4:7402";

/// The subcommands of `pushrail cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Initialize a new cluster from running nodes. Repeating this command has no effect
    #[command(after_help = INIT_EXAMPLES)]
    Init {
        /// A node's ID and its peer, client and HTTP addresses, each as a host:port that the other nodes can reach.
        /// Repeat the flag for each member
        #[arg(long = "member", value_name = "NODE=PEER,CLIENT,HTTP", required = true, value_parser = parse_member_arg)]
        members: Vec<MemberAddresses>,
    },
    /// Show the leader, the members and their shards
    #[command(after_help = STATUS_EXAMPLES)]
    Status,
    /// Add a running node. It must have an unused ID and an empty data directory
    #[command(after_help = ADD_EXAMPLES)]
    Add(members::MemberArgs),
    /// Permanently remove a running or dead member. Its ID cannot be reused
    Remove(members::RemoveArgs),
    /// Replace a running or dead member with a new node, once the new node has caught up
    #[command(after_help = REPLACE_EXAMPLES)]
    Replace(members::ReplaceArgs),
    /// Update the addresses of a member
    Update(members::MemberArgs),
    /// Finish an upgrade by switching to the newest data format that all nodes support. This cannot be undone
    RaiseFormat,
    /// Show what a cluster that was restored from a backup would send, and let it start delivering
    #[command(display_order = 100)]
    Resume(resume::ResumeArgs),
    /// Check that all nodes have the same data. A node that differs from the majority shuts down
    #[command(display_order = 101)]
    Verify(verify::VerifyArgs),
}

/// Parses a member in the form `NODE=PEER,CLIENT,HTTP`.
pub fn parse_member_arg(text: &str) -> Result<MemberAddresses, String> {
    let syntax_error = || {
        "expected NODE=PEER,CLIENT,HTTP, such as 1=127.0.0.1:7401,127.0.0.1:7400,127.0.0.1:7402".to_owned()
    };
    let (node, addresses) = text.split_once('=').ok_or_else(syntax_error)?;
    let node: u64 = node.trim().parse().map_err(|_| syntax_error())?;
    let addresses: Vec<&str> = addresses.split(',').map(str::trim).collect();
    let [peer, client, http] = addresses.as_slice() else {
        return Err(syntax_error());
    };
    if node == 0 || addresses.iter().any(|address| !address.contains(':')) {
        return Err(syntax_error());
    }
    Ok(MemberAddresses {
        node,
        peer: (*peer).to_owned(),
        client: (*client).to_owned(),
        http: (*http).to_owned(),
    })
}

/// Runs a subcommand of `pushrail cluster`.
pub async fn run(session: &mut Session, command: ClusterCommand) -> Result<(), CliError> {
    match command {
        ClusterCommand::Init { members } => {
            let count = members.len();
            let response = session.client.init_cluster(InitClusterRequest { members }).await;
            let response = response.with_action(|| format!("initialize a {count}-node cluster"))?;
            session.print_output(&CommandOutput {
                text: format_pairs(&[
                    ("cluster", response.cluster.clone()),
                    ("members", count.to_string()),
                ]),
                json: json!({ "cluster": response.cluster, "token": response.token, "token_index": token_log_index(&response.token) }),
                names: vec![response.cluster.clone()],
            })
        }
        ClusterCommand::Status => {
            let status = fetch_status(&session.client).await;
            let status = status.with_action(|| "get the cluster status".to_owned())?;
            session.print_output(&CommandOutput {
                text: format_status(&status),
                json: to_json::from_cluster_status(&status),
                names: status
                    .members
                    .iter()
                    .map(|member| member.node_id().to_string())
                    .collect(),
            })?;
            if let Some(problem) = describe_partial_view(&status) {
                session.warn(&format!("{problem}; {ASK_UPGRADED_NODE}"));
            }
            session.print_state_freshness(&StateFreshness::new(&status.applied, status.age));
            Ok(())
        }
        ClusterCommand::Add(args) => members::add_member(session, args).await,
        ClusterCommand::Remove(remove) => members::remove_member(session, remove).await,
        ClusterCommand::Replace(replace) => members::replace_member(session, replace).await,
        ClusterCommand::Update(args) => members::update_member(session, args).await,
        ClusterCommand::Resume(args) => resume::run(session, args).await,
        ClusterCommand::Verify(args) => verify::run(session, args).await,
        ClusterCommand::RaiseFormat => raise_format::run(session).await,
    }
}

fn format_status(status: &ClusterStatusResponse) -> String {
    if is_uninitialized(status) {
        return format!(
            "node {} is running, but belongs to no cluster yet\nif it is joining a cluster (`pushrail cluster \
             add`) or replacing a lost node, wait until it has received the data; to see its progress, run this \
             command with --server set to an existing member\nto create a new cluster, see: pushrail cluster \
             init --help\n",
            status.answering_node
        );
    }
    let leader = match status.leader_node {
        0 => "unknown".to_owned(),
        node => format!("node {node}"),
    };
    let log_bytes = usize::try_from(status.log_bytes).unwrap_or(usize::MAX);
    let mut text = format_pairs(&[
        ("cluster", status.cluster.clone()),
        ("leader", format!("{leader}, term {}", status.term)),
        ("committed", format!("index {}", status.committed_index)),
        ("unowned", format!("{} of 1024 shards", status.shards_unowned)),
        ("data format", describe_data_format(status)),
        ("answered by", format!("node {}", status.answering_node)),
        (
            "its log",
            format!(
                "{} entries, {}",
                status.log_entries,
                format::format_bytes(log_bytes)
            ),
        ),
        (
            "snapshot",
            match status.snapshot_index {
                0 => "none: the log is still short".to_owned(),
                index => format!("up to index {index}"),
            },
        ),
    ]);
    if status.members.iter().all(|member| member.live.is_none()) {
        text.push_str(&format!(
            "\nno leader with a majority responded, so this status shows only the local view of node {}\n",
            status.answering_node
        ));
    }
    if !status.clocks_apart.is_empty() {
        text.push_str(&format!("\nwrites are rejected: {}\n", status.clocks_apart));
    }
    if status.awaits_resume {
        text.push_str(
            "\nthe cluster was restored: no events are accepted or delivered until you run `pushrail cluster \
             resume`\n",
        );
    }
    if status.disk_reserve_reached {
        text.push_str(
            "\npublishing is blocked: too few live nodes have free disk space above their reserve \
             (disk.reserve)\n",
        );
    }
    let mut report = DoctorReport::default();
    health::check(&mut report, &status.members);
    for problem in report.problems() {
        text.push_str(&format!("\n{problem}\n"));
    }
    for member in status.members.iter().filter(|member| member.live == Some(true)) {
        for limit in member.delivery_limits().filter_map(describe_delivery_limit) {
            text.push_str(&format!(
                "\nnode {}: deliveries are waiting for {limit}\n",
                member.node_id()
            ));
        }
    }
    text.push('\n');
    text + &format_members(status)
}

fn describe_delivery_limit(limit: DeliveryLimit) -> Option<&'static str> {
    Some(match limit {
        DeliveryLimit::Unspecified => return None,
        DeliveryLimit::Concurrency => "attempts in flight; raise delivery.concurrency, or set it to auto",
        DeliveryLimit::OpenFiles => "file descriptors; raise the node's limit on open files",
        DeliveryLimit::Memory => "memory, which the requests in flight are using",
        DeliveryLimit::Unrecorded => "earlier attempts to finish and be recorded (delivery.unrecorded_max)",
        DeliveryLimit::Scripts => "the processes that run transforms",
        DeliveryLimit::Connections => {
            "DNS lookups, connections or a driver process; the node's log has details"
        }
        DeliveryLimit::Cpu => "CPU time",
    })
}

fn format_members(status: &ClusterStatusResponse) -> String {
    let length =
        |length| times::duration_from_proto(length).map_or_else(|| "-".to_owned(), times::format_duration);
    let known_text = |text: &str| if text.is_empty() { "-" } else { text }.to_owned();
    let rows = status.members.iter().map(|member| {
        let addresses = member.addresses.clone().unwrap_or_default();
        let role = match member {
            Member { removing: true, .. } => "leaving",
            Member { joining: true, .. } => "joining",
            Member { leader: true, .. } => "leader",
            Member { .. } => "follower",
        };
        // A member's log position is known only if the member has reported to the leader, or if it is the node that
        // answered this status request. Otherwise show "-".
        let was_seen = member.last_seen.is_some() || addresses.node == status.answering_node;
        let known = |value: u64| {
            if was_seen {
                value.to_string()
            } else {
                "-".to_owned()
            }
        };
        let live = match (member.copying, member.live) {
            _ if member.withdrawn().is_some() => "withdrawn".to_owned(),
            (Some(copying), _) => format_snapshot_progress(copying),
            (None, Some(true)) if member.drained => "drained".to_owned(),
            (None, Some(true)) => "live".to_owned(),
            (None, Some(false)) => "silent".to_owned(),
            (None, None) => "?".to_owned(),
        };
        let round_trips = member.links().iter().map(|link| link.round_trip);
        let round_trip = round_trips.max_by_key(|time| times::duration_from_proto(*time));
        vec![
            addresses.node.to_string(),
            role.to_owned(),
            live,
            length(member.last_seen),
            member
                .clock_ahead
                .map_or_else(|| "-".to_owned(), times::format_signed_duration),
            known(member.applied_index),
            known(member.lag_entries),
            length(member.lease_remaining),
            member.shards_owned.to_string(),
            if member.last_seen.is_some() {
                member.queue_depth.to_string()
            } else {
                "-".to_owned()
            },
            length(member.oldest_due_age),
            addresses.client,
            addresses.peer,
            addresses.http,
            member
                .disk_free_bytes
                .map_or_else(|| "-".to_owned(), format::format_disk_bytes),
            known_text(&member.version),
            known_text(&member.commit),
            member
                .deliveries_per_second
                .map_or_else(|| "-".to_owned(), |rate| rate.to_string()),
            length(member.health.as_ref().and_then(|health| health.sync_delay)),
            length(round_trip.flatten()),
        ]
    });
    let heads = [
        "node",
        "role",
        "state",
        "seen",
        "clock",
        "applied",
        "lag",
        "lease",
        "shards",
        "queued",
        "oldest due",
        "client",
        "peer",
        "http",
        "disk free",
        "version",
        "commit",
        "deliveries/s",
        "sync",
        "round trip",
    ];
    format_table(&heads, rows)
}

/// Returns the progress of a member that is receiving a copy of the state.
fn format_snapshot_progress(copying: Copying) -> String {
    let percent = copying.sent_bytes.saturating_mul(100) / copying.total_bytes.max(1);
    format!("copying {}%", percent.min(100))
}

/// Describes the cluster's data format. If only some nodes support a newer format, the text names the nodes that still
/// need an upgrade. If all nodes support it, the text gives the command that switches to it.
fn describe_data_format(status: &ClusterStatusResponse) -> String {
    let current = status.format;
    let newest = status.members.iter().map(|member| member.format).max();
    let Some(newest) = newest.filter(|newest| *newest > current) else {
        return current.to_string();
    };
    let behind = status.members.iter().filter(|member| member.format <= current);
    let behind: Vec<String> = behind
        .map(|member| format!("node {}", member.node_id()))
        .collect();
    if behind.is_empty() {
        format!(
            "{current}; all nodes support format {newest}: run `pushrail cluster raise-format` to finish the \
             upgrade"
        )
    } else {
        format!(
            "{current}; format {newest} requires upgrading {}",
            behind.join(" and ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_member_id_and_addresses() {
        let parsed = parse_member_arg("2=10.0.0.2:7401,10.0.0.2:7400,10.0.0.2:7402").unwrap();

        assert_eq!(parsed.node, 2);
        assert_eq!(parsed.peer, "10.0.0.2:7401");
        assert_eq!(parsed.client, "10.0.0.2:7400");
        assert_eq!(parsed.http, "10.0.0.2:7402");
        for invalid in ["", "1", "x=a:1,b:2,c:3", "0=a:1,b:2,c:3", "1=a:1,b:2", "1=a,b,c"] {
            assert!(parse_member_arg(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn formats_three_node_status_table() {
        let seconds = |seconds| Some(prost_types::Duration { seconds, nanos: 0 });
        let status = ClusterStatusResponse {
            cluster: "00ff".to_owned(),
            leader_node: 1,
            term: 4,
            committed_index: 120,
            answering_node: 2,
            members: vec![
                Member {
                    addresses: Some(parse_member_arg("1=h:1,h:2,h:3").unwrap()),
                    leader: true,
                    live: Some(true),
                    applied_index: 120,
                    shards_owned: 1024,
                    queue_depth: 7,
                    deliveries_per_second: Some(250),
                    lease_remaining: seconds(2),
                    last_seen: seconds(0),
                    oldest_due_age: seconds(63),
                    clock_ahead: seconds(0),
                    format: 2,
                    version: "0.2.0".to_owned(),
                    commit: "1a2b3c4".to_owned(),
                    ..Member::default()
                },
                Member {
                    addresses: Some(parse_member_arg("2=i:1,i:2,i:3").unwrap()),
                    live: Some(false),
                    last_seen: seconds(9),
                    applied_index: 100,
                    lag_entries: 20,
                    clock_ahead: seconds(-3600),
                    format: 1,
                    ..Member::default()
                },
            ],
            clocks_apart: "the clocks of the nodes differ".to_owned(),
            format: 1,
            log_bytes: 1536,
            log_entries: 121,
            ..ClusterStatusResponse::default()
        };

        assert_eq!(
            format_status(&status),
            "\
cluster      00ff
leader       node 1, term 4
committed    index 120
unowned      0 of 1024 shards
data format  1; format 2 requires upgrading node 2
answered by  node 2
its log      121 entries, 1.5 KiB
snapshot     none: the log is still short

writes are rejected: the clocks of the nodes differ

NODE  ROLE      STATE   SEEN   CLOCK  APPLIED  LAG  LEASE  SHARDS  QUEUED  OLDEST DUE  CLIENT  PEER  HTTP  DISK FREE  VERSION  COMMIT   DELIVERIES/S  SYNC  ROUND TRIP
1     leader    live    0 ms   0 ms   120      0    2.0 s  1024    7       1 m 3 s     h:2     h:1   h:3   -          0.2.0    1a2b3c4  250           -     -
2     follower  silent  9.0 s  -1 h   100      20   -      0       0       -           i:2     i:1   i:3   -          -        -        -             -     -
"
        );
    }
}
