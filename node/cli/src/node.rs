//! `pushrail node`: drains and resumes a node.

use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use pushrail_api::v1::{DrainNodeRequest, DrainNodeResponse, ResumeNodeRequest};
use pushrail_api::{Client, ClientError, failure};
use serde_json::json;

use crate::connection_args::ConnectionArgs;
use crate::error::{CliError, ExitKind};
use crate::pending::PendingRequest;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::times;

/// How often the progress of a drain is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Drain or resume a node
#[derive(Debug, Args)]
pub struct NodeArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: NodeCommand,
}

/// The subcommands of `pushrail node`.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Move a node's shards and leadership to other nodes. It stays drained until it is resumed or restarted
    Drain {
        #[command(flatten)]
        selector: NodeSelector,
        /// How long to wait for the drain to finish
        #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = times::parse_nonzero_duration)]
        within: Duration,
    },
    /// Put a node back into service that is drained, or that withdrew because of a fault that has ended
    Resume {
        #[command(flatten)]
        selector: NodeSelector,
    },
}

/// The argument that selects the node to drain or resume.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct NodeSelector {
    /// The node's ID; required if --server lists several nodes
    #[arg(value_name = "NODE", value_parser = clap::value_parser!(u64).range(1..))]
    node: Option<u64>,
}

pub(crate) async fn run(session: &mut Session, verb: NodeCommand) -> Result<(), CliError> {
    match verb {
        NodeCommand::Drain { selector, within } => drain(session, selector, within).await,
        NodeCommand::Resume { selector } => {
            let action = || selector.describe_action("resume");
            let resume = async |client: Client, node| client.resume_node(ResumeNodeRequest { node }).await;
            let (_, response) = selector.call_node(session, action, resume).await?;
            if !response.withdrawn_reason.is_empty() {
                let message = format!("it stays withdrawn, because {}", response.withdrawn_reason);
                return Err(CliError::new(action(), message)
                    .with_advice("fix the cause; the node then returns by itself"));
            }
            print_state(session, response.node, "in service", false)
        }
    }
}

async fn drain(session: &Session, selector: NodeSelector, within: Duration) -> Result<(), CliError> {
    let until = Instant::now() + within;
    let action = || selector.describe_action("drain");
    let drain = async |client: Client, node| client.drain_node(DrainNodeRequest { node }).await;
    let (client, mut response) = selector.call_node(session, action, drain).await?;
    let node = response.node;
    session.set_pending_request(Some(PendingRequest::Drain { node }));
    let mut last_printed = None;
    while !response.done {
        if last_printed != Some((response.leader, response.shards_owned)) {
            last_printed = Some((response.leader, response.shards_owned));
            session.print_note(&format_progress(&response));
        }
        if Instant::now() >= until {
            let message = format!(
                "timed out after {}, still waiting for {}",
                times::format_duration(within),
                response.waits_for
            );
            let error = CliError::new(format!("drain node {node}"), message);
            return Err(session.add_pending_request_note(error.with_exit_kind(ExitKind::TimedOut)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        match client
            .drain_node(DrainNodeRequest { node })
            .await
            .with_action(action)
        {
            Ok(seen) => response = seen,
            // The drain continues even if a poll fails during a leader change or because the node is busy, so keep
            // polling.
            Err(error) if error.is_transient() && Instant::now() < until => {}
            Err(error) => return Err(session.add_pending_request_note(error)),
        }
    }
    session.set_pending_request(None);
    print_state(session, node, "drained", true)
}

fn format_progress(response: &DrainNodeResponse) -> String {
    let leads = if response.leader { "is the leader and " } else { "" };
    let s = if response.shards_owned == 1 { "" } else { "s" };
    format!(
        "node {} {leads}has {} shard{s} to hand over",
        response.node, response.shards_owned
    )
}

fn print_state(session: &Session, node: u64, state: &str, drained: bool) -> Result<(), CliError> {
    session.print_output(&CommandOutput {
        text: format!("node {node} is {state}\n"),
        json: json!({ "node": node, "drained": drained }),
        names: vec![node.to_string()],
    })
}

impl NodeSelector {
    fn describe_action(self, verb: &str) -> String {
        match self.node {
            Some(node) => format!("{verb} node {node}"),
            None => format!("{verb} the node"),
        }
    }

    /// Sends a call to the node that the user selected. If the user gave a node ID, this tries each address in
    /// `--server` until one accepts the call. Only the node with that ID accepts it. If the user gave no ID, `--server`
    /// must have exactly one address.
    async fn call_node<T>(
        self,
        session: &Session,
        action: impl Fn() -> String,
        send: impl AsyncFn(Client, u64) -> Result<T, ClientError>,
    ) -> Result<(Client, T), CliError> {
        let several = session.client.others().next().is_some();
        if self.node.is_none() && several {
            let message =
                "--server or PUSHRAIL_SERVER lists several nodes, but this command applies to only one node";
            return Err(CliError::usage(action(), message)
                .with_suggested_command("the same command with the node's ID as an argument"));
        }
        let node = self.node.unwrap_or_default();
        let mut clients = vec![session.client.clone()];
        clients.extend(session.client.others());
        for client in clients {
            match send(client.clone(), node).await {
                Ok(response) => return Ok((client, response)),
                Err(error) if is_wrong_node(&error) => {}
                Err(error) => return Err(CliError::from_client_error(action(), &error)),
            }
        }
        let error = CliError::usage(action(), "none of the nodes that responded has this ID");
        Err(error.with_suggested_command("the same command with that node's address in --server"))
    }
}

/// Whether the call was rejected because it reached a node other than the one that it names.
fn is_wrong_node(error: &ClientError) -> bool {
    match error {
        ClientError::Refused { status, .. } => failure::violations(status)
            .iter()
            .any(|violation| violation.field == "node"),
        ClientError::NoAddress
        | ClientError::BadAddress { .. }
        | ClientError::TooLarge { .. }
        | ClientError::Unreachable { .. }
        | ClientError::BadAuthorities { .. }
        | ClientError::Unanswered { .. } => false,
    }
}
