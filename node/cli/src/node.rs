//! `pushrail node`: drains and resumes a node.

use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use pushrail_api::v1::{DrainNodeRequest, DrainNodeResponse, ResumeNodeRequest};
use pushrail_api::{Client, ClientError, failure};
use serde_json::json;

use crate::connection_args::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::pending::Pending;
use crate::session::{Output, Session, Trying as _};
use crate::times;

/// How often the progress of a drain is checked.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Drain or resume a node
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail node`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Move a node's shards and leadership to other nodes. It stays drained until it is resumed or restarted
    Drain {
        #[command(flatten)]
        which: Which,
        /// How long to wait for the drain to finish
        #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = times::span_above_nothing)]
        within: Duration,
    },
    /// Put a drained node back into service
    Resume {
        #[command(flatten)]
        which: Which,
    },
}

/// The argument that selects the node to drain or resume.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Which {
    /// The node's ID; required if --server lists several nodes
    #[arg(value_name = "NODE", value_parser = clap::value_parser!(u64).range(1..))]
    node: Option<u64>,
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    match verb {
        Verb::Drain { which, within } => drain(session, which, within).await,
        Verb::Resume { which } => {
            let tried = || which.tried("resume");
            let resume = async |client: Client, node| client.resume_node(ResumeNodeRequest { node }).await;
            let (_, answer) = which.ask(session, tried, resume).await?;
            shown(session, answer.node, "in service", false)
        }
    }
}

async fn drain(session: &Session, which: Which, within: Duration) -> Result<(), CliError> {
    let until = Instant::now() + within;
    let tried = || which.tried("drain");
    let drain = async |client: Client, node| client.drain_node(DrainNodeRequest { node }).await;
    let (client, mut answer) = which.ask(session, tried, drain).await?;
    let node = answer.node;
    session.set_pending(Some(Pending::Drain { node }));
    let mut told = None;
    while !answer.done {
        if told != Some((answer.leader, answer.shards_owned)) {
            told = Some((answer.leader, answer.shards_owned));
            session.note(&progress(&answer));
        }
        if Instant::now() >= until {
            let wrong = format!(
                "timed out after {}, still waiting for {}",
                times::length(within),
                answer.waits_for
            );
            let error = CliError::failed(format!("drain node {node}"), wrong);
            return Err(session.with_pending(error.exiting(Exit::TimeOut)));
        }
        tokio::time::sleep(LOOK_EVERY).await;
        match client.drain_node(DrainNodeRequest { node }).await.trying(tried) {
            Ok(seen) => answer = seen,
            // The drain continues even if a poll fails during a leader change or because the node is busy, so keep
            // polling.
            Err(error) if error.may_pass() && Instant::now() < until => {}
            Err(error) => return Err(session.with_pending(error)),
        }
    }
    session.set_pending(None);
    shown(session, node, "drained", true)
}

fn progress(answer: &DrainNodeResponse) -> String {
    let leads = if answer.leader { "is the leader and " } else { "" };
    let s = if answer.shards_owned == 1 { "" } else { "s" };
    format!(
        "node {} {leads}has {} shard{s} to hand over",
        answer.node, answer.shards_owned
    )
}

fn shown(session: &Session, node: u64, state: &str, drained: bool) -> Result<(), CliError> {
    session.show(&Output {
        text: format!("node {node} is {state}\n"),
        json: json!({ "node": node, "drained": drained }),
        names: vec![node.to_string()],
    })
}

impl Which {
    fn tried(self, verb: &str) -> String {
        match self.node {
            Some(node) => format!("{verb} node {node}"),
            None => format!("{verb} the node"),
        }
    }

    /// Sends a call to the node that the user selected. If the user gave a node ID, this tries each address in
    /// `--server` until one accepts the call. Only the node with that ID accepts it. If the user gave no ID, `--server`
    /// must have exactly one address.
    async fn ask<T>(
        self,
        session: &Session,
        tried: impl Fn() -> String,
        ask: impl AsyncFn(Client, u64) -> Result<T, ClientError>,
    ) -> Result<(Client, T), CliError> {
        let several = session.client.others().next().is_some();
        if self.node.is_none() && several {
            let wrong =
                "--server or PUSHRAIL_SERVER lists several nodes, but this command applies to only one node";
            return Err(
                CliError::usage(tried(), wrong).helping("the same command with the node's ID as an argument")
            );
        }
        let node = self.node.unwrap_or_default();
        let mut clients = vec![session.client.clone()];
        clients.extend(session.client.others());
        for client in clients {
            match ask(client.clone(), node).await {
                Ok(answer) => return Ok((client, answer)),
                Err(error) if is_another(&error) => {}
                Err(error) => return Err(CliError::of(tried(), &error)),
            }
        }
        let error = CliError::usage(tried(), "none of the nodes that responded has this ID");
        Err(error.helping("the same command with that node's address in --server"))
    }
}

/// Whether the call was rejected because it reached a node other than the one that it names.
fn is_another(error: &ClientError) -> bool {
    match error {
        ClientError::Refused { status, .. } => {
            failure::violations(status).iter().any(|one| one.field == "node")
        }
        ClientError::NoAddress
        | ClientError::BadAddress { .. }
        | ClientError::TooLarge { .. }
        | ClientError::Unreachable { .. }
        | ClientError::BadAuthorities { .. }
        | ClientError::Unanswered { .. } => false,
    }
}
