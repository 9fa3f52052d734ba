//! `pushrail cluster add|remove|replace|update`: requests a membership change and waits for it. The cluster completes
//! the change even if the command exits early.

use std::time::Duration;

use clap::Args;
use pushrail_api::v1::{
    AddMemberRequest, ClusterStatusResponse, Member, MemberAddresses, RemoveMemberRequest,
    ReplaceMemberRequest, UpdateMemberRequest,
};
use serde_json::json;

use crate::change_args::Confirm;
use crate::cluster::{copied, member, node, status};
use crate::error::CliError;
use crate::pending::Pending;
use crate::resource::index;
use crate::session::{Output, Session, Trying as _};

/// How often the command polls the cluster's status while it waits for a membership change.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The number of consecutive status polls that may fail, for example during an election or a restart.
const LOOKS_FAILED_MAX: u32 = 20;

/// A node and its addresses.
#[derive(Debug, Args)]
pub struct Put {
    /// The node's ID and its peer, client and HTTP addresses, each as a host:port that the other nodes can reach
    #[arg(long, value_name = "NODE=PEER,CLIENT,HTTP", value_parser = member)]
    member: MemberAddresses,
    #[command(flatten)]
    patience: Patience,
}

/// The member to remove.
#[derive(Debug, Args)]
pub struct Remove {
    /// ID of the node to remove
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
    #[command(flatten)]
    confirm: Confirm,
    #[command(flatten)]
    patience: Patience,
}

/// The member to replace and its successor.
#[derive(Debug, Args)]
pub struct Replace {
    /// ID of the node to replace
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
    #[command(flatten)]
    confirm: Confirm,
    #[command(flatten)]
    put: Put,
}

/// The `--no-wait` flag of the commands that change the cluster's members.
#[derive(Clone, Copy, Debug, Args)]
struct Patience {
    /// Do not wait until the change is complete
    #[arg(long)]
    no_wait: bool,
}

/// The condition under which a membership change is complete.
#[derive(Clone, Debug)]
enum Goal {
    /// The joining node is a voter, and the leaving node is no longer a member.
    Members { joins: Option<u64>, leaves: Option<u64> },
    /// The member has these new addresses and is live.
    Reached(MemberAddresses),
}

pub(super) async fn add(session: &mut Session, put: Put) -> Result<(), CliError> {
    let joins = put.member.node;
    let request = AddMemberRequest {
        member: Some(put.member),
    };
    let tried = format!("add node {joins} to the cluster");
    let answer = session
        .client
        .add_member(request)
        .await
        .trying(|| tried.clone())?;
    let goal = Goal::Members {
        joins: Some(joins),
        leaves: None,
    };
    done(session, &tried, &goal, put.patience, &answer.token).await
}

pub(super) async fn remove(session: &mut Session, remove: Remove) -> Result<(), CliError> {
    let tried = format!("remove node {} from the cluster", remove.node);
    remove.confirm.check(&tried)?;
    let request = RemoveMemberRequest { node: remove.node };
    let answer = session.client.remove_member(request).await;
    let answer = answer.trying(|| tried.clone())?;
    let goal = Goal::Members {
        joins: None,
        leaves: Some(remove.node),
    };
    done(session, &tried, &goal, remove.patience, &answer.token).await
}

pub(super) async fn replace(session: &mut Session, replace: Replace) -> Result<(), CliError> {
    let (leaves, joins) = (replace.node, replace.put.member.node);
    let tried = format!("replace node {leaves} with node {joins}");
    replace.confirm.check(&tried)?;
    let request = ReplaceMemberRequest {
        node: leaves,
        successor: Some(replace.put.member),
    };
    let answer = session.client.replace_member(request).await;
    let answer = answer.trying(|| tried.clone())?;
    let goal = Goal::Members {
        joins: Some(joins),
        leaves: Some(leaves),
    };
    done(session, &tried, &goal, replace.put.patience, &answer.token).await
}

pub(super) async fn update(session: &mut Session, put: Put) -> Result<(), CliError> {
    let tried = format!("update the addresses of node {}", put.member.node);
    let request = UpdateMemberRequest {
        member: Some(put.member.clone()),
    };
    let answer = session.client.update_member(request).await;
    let answer = answer.trying(|| tried.clone())?;
    done(
        session,
        &tried,
        &Goal::Reached(put.member),
        put.patience,
        &answer.token,
    )
    .await
}

/// Waits until the membership change is complete, unless `--no-wait` was given, and prints the result.
async fn done(
    session: &mut Session,
    tried: &str,
    goal: &Goal,
    patience: Patience,
    token: &str,
) -> Result<(), CliError> {
    let mut members = None;
    if !patience.no_wait {
        session.set_pending(Some(Pending::Members));
        let seen = watch(session, tried, goal).await;
        let seen = seen.map_err(|error| session.with_pending(error))?;
        session.set_pending(None);
        members = Some(seen.members.iter().map(node).collect::<Vec<u64>>());
    }
    let names: Vec<String> = members.iter().flatten().map(ToString::to_string).collect();
    let text = match &members {
        Some(_) => format!("done; the members are {}\n", names.join(", ")),
        None => "accepted; `pushrail cluster status` shows the progress\n".to_owned(),
    };
    session.show(&Output {
        text,
        json: json!({ "done": members.is_some(), "members": members, "token": token, "token_index": index(token) }),
        names,
    })
}

async fn watch(session: &Session, tried: &str, goal: &Goal) -> Result<ClusterStatusResponse, CliError> {
    let (mut failed, mut told) = (0, String::new());
    loop {
        match status(&session.client).await.trying(|| tried.to_owned()) {
            // Without a leader, the status has no current data about the members, so count this poll as failed.
            Ok(status) if status.leader_node == 0 && failed < LOOKS_FAILED_MAX => failed += 1,
            Ok(status) => {
                failed = 0;
                let Some(left) = goal.left(&status) else {
                    return Ok(status);
                };
                if told != left {
                    session.note(&left);
                    told = left;
                }
            }
            Err(error) if failed < LOOKS_FAILED_MAX && error.may_pass() => failed += 1,
            Err(error) => return Err(error),
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

impl Goal {
    /// Describes the remaining steps, or returns `None` if the change is complete.
    fn left(&self, status: &ClusterStatusResponse) -> Option<String> {
        let find = |wanted: u64| status.members.iter().find(|member| node(member) == wanted);
        match self {
            Self::Members { joins, leaves } => {
                let joining = joins.and_then(|joins| joining(joins, find(joins), status.committed_index));
                let leaving = leaves
                    .and_then(find)
                    .map(|member| leaving(member, joining.is_some()));
                let left: Vec<String> = joining.into_iter().chain(leaving).collect();
                (!left.is_empty()).then(|| left.join("; "))
            }
            Self::Reached(wanted) => {
                let member = find(wanted.node);
                let there = member.is_some_and(|member| {
                    member.addresses.as_ref() == Some(wanted) && member.live == Some(true)
                });
                (!there).then(|| format!("waiting for node {} to respond at {}", wanted.node, wanted.peer))
            }
        }
    }
}

fn joining(joins: u64, member: Option<&Member>, committed: u64) -> Option<String> {
    match member {
        Some(member) if !member.joining => None,
        Some(Member {
            copying: Some(copying),
            ..
        }) => Some(format!("node {joins} is joining: {}", copied(*copying))),
        Some(member) if member.last_seen.is_some() => Some(format!(
            "node {joins} is catching up: {} of {committed} log entries applied",
            member.applied_index.min(committed)
        )),
        Some(_) | None => Some(format!("node {joins} is joining: no response yet")),
    }
}

fn leaving(member: &Member, waits: bool) -> String {
    let leaves = node(member);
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

    fn at(node: u64) -> MemberAddresses {
        member(&format!("{node}=h:1,h:2,h:3")).unwrap()
    }

    fn status(members: Vec<Member>) -> ClusterStatusResponse {
        ClusterStatusResponse {
            leader_node: 1,
            committed_index: 90,
            members,
            ..ClusterStatusResponse::default()
        }
    }

    #[test]
    fn progress_names_the_pending_nodes_until_the_change_is_complete() {
        let goal = Goal::Members {
            joins: Some(4),
            leaves: Some(2),
        };
        let old = Member {
            addresses: Some(at(2)),
            shards_owned: 300,
            ..Member::default()
        };
        let new = Member {
            addresses: Some(at(4)),
            joining: true,
            applied_index: 30,
            last_seen: Some(prost_types::Duration::default()),
            ..Member::default()
        };
        let votes = Member {
            joining: false,
            ..new.clone()
        };
        let left = |members| goal.left(&status(members));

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
