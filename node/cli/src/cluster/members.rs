//! `pushrail cluster add|remove|replace|update`: requests a membership change and waits for it. The cluster completes
//! the change even if the command exits early.

use std::time::Duration;

use clap::Args;
use pushrail_api::v1::{
    AddMemberRequest, ClusterStatusResponse, Member, MemberAddresses, RemoveMemberRequest,
    ReplaceMemberRequest, UpdateMemberRequest,
};
use serde_json::json;

use crate::change_args::ConfirmFlag;
use crate::cluster::fetch::fetch_status;
use crate::cluster::{format_snapshot_progress, parse_member_arg};
use crate::error::CliError;
use crate::pending::PendingRequest;
use crate::resource::token_log_index;
use crate::session::{CommandOutput, ErrorContext as _, Session};

/// How often the command polls the cluster's status while it waits for a membership change.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of consecutive status polls that may fail, for example during an election or a restart.
const FAILED_POLLS_MAX: u32 = 20;

/// A node and its addresses.
#[derive(Debug, Args)]
pub struct MemberArgs {
    /// The node's ID and its peer, client and HTTP addresses, each as a host:port that the other nodes can reach
    #[arg(long, value_name = "NODE=PEER,CLIENT,HTTP", value_parser = parse_member_arg)]
    member: MemberAddresses,
    #[command(flatten)]
    wait_flag: NoWaitFlag,
}

/// The member to remove.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// ID of the node to remove
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
    #[command(flatten)]
    confirm: ConfirmFlag,
    #[command(flatten)]
    wait_flag: NoWaitFlag,
}

/// The member to replace and its successor.
#[derive(Debug, Args)]
pub struct ReplaceArgs {
    /// ID of the node to replace
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
    #[command(flatten)]
    confirm: ConfirmFlag,
    #[command(flatten)]
    put: MemberArgs,
}

/// The `--no-wait` flag of the commands that change the cluster's members.
#[derive(Clone, Copy, Debug, Args)]
struct NoWaitFlag {
    /// Do not wait until the change is complete
    #[arg(long)]
    no_wait: bool,
}

/// The condition under which a membership change is complete.
#[derive(Clone, Debug)]
enum MembershipGoal {
    /// The joining node is a voter, and the leaving node is no longer a member.
    Members { joins: Option<u64>, leaves: Option<u64> },
    /// The member has these new addresses and is live.
    AddressesUpdated(MemberAddresses),
}

pub(super) async fn add_member(session: &mut Session, put: MemberArgs) -> Result<(), CliError> {
    let joins = put.member.node;
    let request = AddMemberRequest {
        member: Some(put.member),
    };
    let action = format!("add node {joins} to the cluster");
    let response = session
        .client
        .add_member(request)
        .await
        .with_action(|| action.clone())?;
    let goal = MembershipGoal::Members {
        joins: Some(joins),
        leaves: None,
    };
    wait_and_report(session, &action, &goal, put.wait_flag, &response.token).await
}

pub(super) async fn remove_member(session: &mut Session, remove: RemoveArgs) -> Result<(), CliError> {
    let action = format!("remove node {} from the cluster", remove.node);
    remove.confirm.require_yes(&action)?;
    let request = RemoveMemberRequest { node: remove.node };
    let response = session.client.remove_member(request).await;
    let response = response.with_action(|| action.clone())?;
    let goal = MembershipGoal::Members {
        joins: None,
        leaves: Some(remove.node),
    };
    wait_and_report(session, &action, &goal, remove.wait_flag, &response.token).await
}

pub(super) async fn replace_member(session: &mut Session, replace: ReplaceArgs) -> Result<(), CliError> {
    let leaves = replace.node;
    let joins = replace.put.member.node;
    let action = format!("replace node {leaves} with node {joins}");
    replace.confirm.require_yes(&action)?;
    let request = ReplaceMemberRequest {
        node: leaves,
        successor: Some(replace.put.member),
    };
    let response = session.client.replace_member(request).await;
    let response = response.with_action(|| action.clone())?;
    let goal = MembershipGoal::Members {
        joins: Some(joins),
        leaves: Some(leaves),
    };
    wait_and_report(session, &action, &goal, replace.put.wait_flag, &response.token).await
}

pub(super) async fn update_member(session: &mut Session, put: MemberArgs) -> Result<(), CliError> {
    let action = format!("update the addresses of node {}", put.member.node);
    let request = UpdateMemberRequest {
        member: Some(put.member.clone()),
    };
    let response = session.client.update_member(request).await;
    let response = response.with_action(|| action.clone())?;
    wait_and_report(
        session,
        &action,
        &MembershipGoal::AddressesUpdated(put.member),
        put.wait_flag,
        &response.token,
    )
    .await
}

/// Waits until the membership change is complete, unless `--no-wait` was given, and prints the result.
async fn wait_and_report(
    session: &mut Session,
    action: &str,
    goal: &MembershipGoal,
    wait_flag: NoWaitFlag,
    token: &str,
) -> Result<(), CliError> {
    let mut members = None;
    if !wait_flag.no_wait {
        session.set_pending_request(Some(PendingRequest::Members));
        let seen = poll_until_complete(session, action, goal).await;
        let seen = seen.map_err(|error| session.add_pending_request_note(error))?;
        session.set_pending_request(None);
        members = Some(seen.members.iter().map(Member::node_id).collect::<Vec<u64>>());
    }
    let names: Vec<String> = members.iter().flatten().map(ToString::to_string).collect();
    let text = match &members {
        Some(_) => format!("done; the members are {}\n", names.join(", ")),
        None => "accepted; `pushrail cluster status` shows the progress\n".to_owned(),
    };
    session.print_output(&CommandOutput {
        text,
        json: json!({ "done": members.is_some(), "members": members, "token": token, "token_index": token_log_index(token) }),
        names,
    })
}

async fn poll_until_complete(
    session: &Session,
    action: &str,
    goal: &MembershipGoal,
) -> Result<ClusterStatusResponse, CliError> {
    let mut failed = 0;
    let mut last_printed = String::new();
    loop {
        match fetch_status(&session.client)
            .await
            .with_action(|| action.to_owned())
        {
            // Without a leader, the status has no current data about the members, so count this poll as failed.
            Ok(status) if status.leader_node == 0 && failed < FAILED_POLLS_MAX => failed += 1,
            Ok(status) => {
                failed = 0;
                let Some(left) = goal.remaining_steps(&status) else {
                    return Ok(status);
                };
                if last_printed != left {
                    session.print_note(&left);
                    last_printed = left;
                }
            }
            Err(error) if failed < FAILED_POLLS_MAX && error.is_transient() => failed += 1,
            Err(error) => return Err(error),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl MembershipGoal {
    /// Describes the remaining steps, or returns `None` if the change is complete.
    fn remaining_steps(&self, status: &ClusterStatusResponse) -> Option<String> {
        let find = |target: u64| status.members.iter().find(|member| member.node_id() == target);
        match self {
            Self::Members { joins, leaves } => {
                let joining = joins
                    .and_then(|joins| describe_join_progress(joins, find(joins), status.committed_index));
                let leaving = leaves
                    .and_then(find)
                    .map(|member| describe_leave_progress(member, joining.is_some()));
                let left: Vec<String> = joining.into_iter().chain(leaving).collect();
                (!left.is_empty()).then(|| left.join("; "))
            }
            Self::AddressesUpdated(target) => {
                let member = find(target.node);
                let is_updated = member.is_some_and(|member| {
                    member.addresses.as_ref() == Some(target) && member.live == Some(true)
                });
                (!is_updated)
                    .then(|| format!("waiting for node {} to respond at {}", target.node, target.peer))
            }
        }
    }
}

fn describe_join_progress(joins: u64, member: Option<&Member>, committed: u64) -> Option<String> {
    match member {
        Some(member) if !member.joining => None,
        Some(Member {
            copying: Some(copying),
            ..
        }) => Some(format!(
            "node {joins} is joining: {}",
            format_snapshot_progress(*copying)
        )),
        Some(member) if member.last_seen.is_some() => Some(format!(
            "node {joins} is catching up: {} of {committed} log entries applied",
            member.applied_index.min(committed)
        )),
        Some(_) | None => Some(format!("node {joins} is joining: no response yet")),
    }
}

fn describe_leave_progress(member: &Member, waits: bool) -> String {
    let leaves = member.node_id();
    match member.shards_owned {
        _ if waits => format!("node {leaves} will leave afterwards"),
        0 => format!("node {leaves} is leaving"),
        1 => format!("node {leaves} is leaving: 1 shard to move"),
        shards => format!("node {leaves} is leaving: {shards} shards to move"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_addresses(node: u64) -> MemberAddresses {
        parse_member_arg(&format!("{node}=h:1,h:2,h:3")).unwrap()
    }

    fn status_with_members(members: Vec<Member>) -> ClusterStatusResponse {
        ClusterStatusResponse {
            leader_node: 1,
            committed_index: 90,
            members,
            ..ClusterStatusResponse::default()
        }
    }

    #[test]
    fn progress_lists_pending_nodes() {
        let goal = MembershipGoal::Members {
            joins: Some(4),
            leaves: Some(2),
        };
        let old = Member {
            addresses: Some(test_addresses(2)),
            shards_owned: 300,
            ..Member::default()
        };
        let new = Member {
            addresses: Some(test_addresses(4)),
            joining: true,
            applied_index: 30,
            last_seen: Some(prost_types::Duration::default()),
            ..Member::default()
        };
        let votes = Member {
            joining: false,
            ..new.clone()
        };
        let left = |members| goal.remaining_steps(&status_with_members(members));

        assert_eq!(
            left(vec![old.clone()]).unwrap(),
            "node 4 is joining: no response yet; node 2 will leave afterwards"
        );
        assert_eq!(
            left(vec![old.clone(), new]).unwrap(),
            "node 4 is catching up: 30 of 90 log entries applied; node 2 will leave afterwards"
        );
        assert_eq!(
            left(vec![old, votes.clone()]).unwrap(),
            "node 2 is leaving: 300 shards to move"
        );
        assert_eq!(left(vec![votes]), None);
    }
}
