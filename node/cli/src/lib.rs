//! Implements the commands that are clients of the public API. They print data to stdout and everything else to stderr.
//! Scripts can detect failures by the exit code ([`error::ExitKind`]).

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod cluster;
pub mod connection_args;
pub mod doctor;
pub mod error;
pub mod format;
pub mod missing_flags;
pub mod ports;
pub mod profile;
pub mod session;
pub mod table;

mod attempts;
mod bench;
mod change_args;
mod changes;
mod contacts;
mod count;
mod deliveries;
mod destinations;
mod dlq;
mod emails;
mod event_types;
mod events;
mod explain;
mod export;
mod expunge;
mod filter_args;
mod follow;
mod free_text;
mod identity;
mod import;
mod input;
mod issuer;
mod jobs;
mod json;
mod keys;
mod kinds;
mod listen;
mod node;
mod node_release;
mod pending;
mod portal;
mod preview;
mod publish;
mod quota_args;
mod replay_args;
mod resource;
mod retention_args;
mod routes;
mod search;
mod stats;
mod stdout;
mod tenants;
mod times;

use clap::Subcommand;

use crate::error::CliError;
use crate::session::Session;

/// A client command.
#[derive(Debug, Subcommand)]
pub enum ClientCommand {
    /// Drain or resume a node
    Node(node::NodeArgs),
    /// Manage tenants
    Tenants(tenants::TenantsArgs),
    /// Manage destinations
    Destinations(destinations::DestinationsArgs),
    /// Manage routes from event types to destinations
    Routes(routes::RoutesArgs),
    /// Manage the catalogue of event types that tenants can subscribe to
    EventTypes(event_types::EventTypesArgs),
    /// Publish events
    Publish(publish::PublishArgs),
    /// List, show, explain and replay events
    Events(events::EventsArgs),
    /// Stream a tenant's events to this machine, and print them or forward them to a local URL
    Listen(listen::ListenArgs),
    /// List, retry and replay deliveries
    Deliveries(deliveries::DeliveriesArgs),
    /// List, follow and export delivery attempts
    Attempts(attempts::AttemptsArgs),
    /// Show delivery counts, success rate and latency
    Stats(stats::StatsArgs),
    /// Manage dead letters, which are deliveries that failed permanently or ran out of retries
    #[command(alias = "dead-letters")]
    Dlq(dlq::DlqArgs),
    /// Manage background jobs that replay, retry or discard many deliveries
    Jobs(jobs::JobsArgs),
    /// List, export and verify the change log, which records who changed what and when
    Changes(changes::ChangesArgs),
    /// Show the destination types and their settings
    #[command(alias = "destination-types")]
    Kinds(kinds::KindsArgs),
    /// Manage API keys and portal links
    Keys(keys::KeysArgs),
    /// Manage the portal's appearance and the features that it offers to your customers
    Portal(portal::PortalArgs),
    /// Manage the addresses that get emails about a tenant's destinations
    Contacts(contacts::ContactsArgs),
    /// List the emails to tenants' contacts
    Emails(emails::EmailsArgs),
    /// Manage the OpenID Connect issuer, which lets destinations access a cloud without a stored key
    Issuer(issuer::IssuerArgs),
    /// Copy the configuration of another webhook service, such as Svix
    Import(import::ImportArgs),
    /// Benchmark publishing and delivery, on a cluster or on temporary local nodes
    Bench(bench::BenchArgs),
}

/// Runs a client command.
pub fn run(command: ClientCommand) -> Result<(), CliError> {
    match command {
        ClientCommand::Node(noun) => {
            run_on_single_thread(noun.connection, |session| Box::pin(node::run(session, noun.verb)))
        }
        ClientCommand::Tenants(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(tenants::run(session, noun.verb))
        }),
        ClientCommand::Destinations(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(destinations::run(session, noun.verb))
        }),
        ClientCommand::Routes(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(routes::run(session, noun.verb))
        }),
        ClientCommand::EventTypes(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(event_types::run(session, noun.verb))
        }),
        ClientCommand::Publish(publish) => run_on_single_thread(publish.connection, |session| {
            Box::pin(publish::run(session, publish.options))
        }),
        ClientCommand::Events(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(events::run(session, noun.verb))
        }),
        ClientCommand::Listen(listen) => run_on_single_thread(listen.connection, |session| {
            Box::pin(listen::run(session, listen.options))
        }),
        ClientCommand::Deliveries(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(deliveries::run(session, noun.verb))
        }),
        ClientCommand::Attempts(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(attempts::run(session, noun.verb))
        }),
        ClientCommand::Stats(stats) => run_on_single_thread(stats.connection, |session| {
            Box::pin(stats::run(session, stats.options))
        }),
        ClientCommand::Dlq(noun) => {
            run_on_single_thread(noun.connection, |session| Box::pin(dlq::run(session, noun.verb)))
        }
        ClientCommand::Jobs(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(dlq::jobs::run(session, noun.verb))
        }),
        ClientCommand::Changes(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(changes::run(session, noun.verb))
        }),
        ClientCommand::Kinds(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(kinds::run(session, noun.verb))
        }),
        ClientCommand::Keys(noun) => {
            run_on_single_thread(noun.connection, |session| Box::pin(keys::run(session, noun.verb)))
        }
        ClientCommand::Portal(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(portal::run(session, noun.verb))
        }),
        ClientCommand::Contacts(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(contacts::run(session, noun.verb))
        }),
        ClientCommand::Emails(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(emails::run(session, noun.verb))
        }),
        ClientCommand::Issuer(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(issuer::run(session, noun.verb))
        }),
        ClientCommand::Import(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(import::run(session, noun.verb))
        }),
        ClientCommand::Bench(bench) => run_on_single_thread(bench.connection, |session| {
            Box::pin(bench::run(session, bench.options))
        }),
    }
}

/// The boxed future that runs a command.
pub type CommandFuture<'a> = std::pin::Pin<Box<dyn Future<Output = Result<(), CliError>> + 'a>>;

/// Runs a client command on one thread. Ctrl-C interrupts it at any point.
pub fn run_on_single_thread(
    connection: connection_args::ConnectionArgs,
    work: impl for<'a> FnOnce(&'a mut Session) -> CommandFuture<'a>,
) -> Result<(), CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| CliError::new("start", error.to_string()))?;
    runtime.block_on(async {
        let mut session = Session::open(&connection)?;
        run_until_interrupted(tokio::signal::ctrl_c(), &mut session, work).await
    })
}

/// Runs `work`. If `interrupted` resolves first, returns an error that describes any pending request.
async fn run_until_interrupted(
    interrupted: impl Future,
    session: &mut Session,
    work: impl for<'a> FnOnce(&'a mut Session) -> CommandFuture<'a>,
) -> Result<(), CliError> {
    let outcome = tokio::select! {
        // Order: poll `work` before `interrupted`, because the first poll of `interrupted` installs the Ctrl-C handler.
        // If a command starts by blocking on stdin, the handler is then not yet installed, so Ctrl-C can still kill the
        // process. This order also ensures that a finished command is not reported as interrupted.
        biased;
        outcome = work(session) => Some(outcome),
        _ = interrupted => None,
    };
    outcome.unwrap_or_else(|| Err(session.add_pending_request_note(CliError::interrupted())))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(subcommand)]
        verb: ClientCommand,
    }

    type CommandFn = Box<dyn for<'a> FnOnce(&'a mut Session) -> CommandFuture<'a>>;

    fn parse(line: &str) -> Result<TestCli, clap::Error> {
        TestCli::try_parse_from(line.split_whitespace())
    }

    /// Runs a command against a server that never responds, interrupts it immediately, and returns its error.
    async fn run_and_interrupt(line: &str) -> CliError {
        let silent_server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let line = format!("{line} --server {}", silent_server.local_addr().unwrap());
        let verb = parse(&line).unwrap().verb;
        let (connection, work): (_, CommandFn) = if let ClientCommand::Publish(publish) = verb {
            (
                publish.connection,
                Box::new(|session| Box::pin(publish::run(session, publish.options))),
            )
        } else if let ClientCommand::Tenants(noun) = verb {
            (
                noun.connection,
                Box::new(|session| Box::pin(tenants::run(session, noun.verb))),
            )
        } else if let ClientCommand::Dlq(noun) = verb {
            (
                noun.connection,
                Box::new(|session| Box::pin(dlq::run(session, noun.verb))),
            )
        } else {
            panic!("{verb:?} is not supported by this test");
        };
        let mut session = Session::open(&connection).unwrap();
        run_until_interrupted(std::future::ready(()), &mut session, work)
            .await
            .unwrap_err()
    }

    #[test]
    fn help_lists_connection_flags_last() {
        for command in ["destinations create", "dlq list", "publish"] {
            let Err(help) = parse(&format!("pushrail {command} --help")) else {
                panic!("{command} printed no help");
            };

            let help = help.to_string();
            let (own, shared) = help.split_once("Connection options:").unwrap();
            assert!(
                own.contains("--tenant <") && !own.contains("--server <"),
                "{help}"
            );
            assert!(
                shared.contains("--server <") && !shared.contains("--tenant <"),
                "{help}"
            );
        }
    }

    #[tokio::test]
    async fn interrupted_write_suggests_safe_retry() {
        let batch = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(batch.path(), "{\"type\":\"a\",\"data\":1}\n").unwrap();
        let batch = format!(
            "pushrail publish --tenant acme --batch-file {}",
            batch.path().display()
        );

        for (line, key) in [
            (
                "pushrail publish --tenant acme --type a --data 1",
                "--idempotency-key cli-",
            ),
            (batch.as_str(), "--idempotency-key cli-"),
            ("pushrail tenants create acme", "--request-id req-"),
            ("pushrail dlq replay --tenant acme dlv_1", "--request-id req-"),
            (
                "pushrail tenants create acme --request-id mine",
                "--request-id mine: ",
            ),
        ] {
            let error = run_and_interrupt(line).await;

            let text = error.render();
            assert_eq!(error.exit_kind(), error::ExitKind::Interrupted, "{line}: {text}");
            assert!(text.contains("may have been accepted"), "{line}: {text}");
            assert!(
                text.contains(&format!("try: the same command with {key}")),
                "{line}: {text}"
            );
        }
        let read = run_and_interrupt("pushrail tenants list").await;
        assert_eq!(read.render(), "error: cannot finish the command: interrupted\n");
    }

    #[tokio::test]
    async fn discarding_dead_letters_requires_confirmation() {
        for line in [
            "pushrail dlq discard --tenant acme dlv_1",
            "pushrail dlq discard --tenant acme --all --destination hook",
        ] {
            let rejected = run_and_interrupt(line).await;
            let confirmed = run_and_interrupt(&format!("{line} --yes")).await;

            assert_eq!(rejected.exit_kind(), error::ExitKind::Usage, "{line}");
            assert_eq!(
                rejected.render(),
                "error: cannot discard dead letters: this is irreversible and needs confirmation\n\
                 \x20 try: the same command with --yes\n"
            );
            assert_eq!(confirmed.exit_kind(), error::ExitKind::Interrupted, "{line}");
        }
    }
}
