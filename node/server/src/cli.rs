//! The command line: `serve` runs a node; every other command is a client of the public API. Data goes to stdout,
//! everything else to stderr, and scripts read the exit code (`cli::error::Exit`).

use std::process::ExitCode;

use clap::{Parser, Subcommand};

mod attempts;
mod bench;
mod certs;
mod change_args;
mod changes;
mod cluster;
mod completion;
mod config;
mod connection_args;
mod count;
mod deliveries;
mod destinations;
mod dlq;
mod doctor;
mod error;
mod events;
mod explain;
mod export;
mod expunge;
mod filter_args;
mod follow;
mod format;
mod free_text;
mod identity;
mod input;
mod jobs;
mod json;
mod keys;
mod kinds;
mod listen;
mod man;
mod node;
mod pending;
mod preview;
mod profile;
mod publish;
mod quota_args;
mod resource;
mod retention_args;
mod routes;
mod search;
mod session;
mod stats;
mod table;
mod tenants;
mod times;

use crate::cli::error::CliError;
use crate::cli::session::Session;
use crate::config::load::Flags;
use crate::sandbox;

/// Pushrail: events in once, delivered to every destination at least once.
#[derive(Debug, Parser)]
#[command(name = "pushrail", version, propagate_version = true)]
#[command(after_help = "\
Exit codes: 0 ok, 1 failed, 2 usage, 3 not found, 4 not allowed, 5 conflict, 6 unavailable, 7 partly done,
124 time-out, 130 interrupted; of `serve` also 65: data on the disk are damaged, 70: a defect of Pushrail,
74: the disk failed, 77: the cluster has removed the node.")]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub verb: Verb,
}

/// The command.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Run a node
    Serve(Flags),
    /// Try Pushrail: run three nodes in one process, with a page that shows deliveries, until Ctrl-C
    Sandbox(sandbox::Flags),
    /// Manage the cluster and its members
    Cluster(cluster::Noun),
    /// Drain or resume a node
    Node(node::Noun),
    /// Say what is wrong with a cluster, a stopped node's directory or a backup, and what to do
    Doctor(doctor::Doctor),
    /// Manage tenants
    Tenants(tenants::Noun),
    /// Manage destinations
    Destinations(destinations::Noun),
    /// Manage routes from event types to destinations
    Routes(routes::Noun),
    /// Publish events
    Publish(publish::Publish),
    /// List, show, explain and replay events
    Events(events::Noun),
    /// Receive a tenant's events on this machine, as a webhook would bring them
    Listen(listen::Listen),
    /// List deliveries, and send them again
    Deliveries(deliveries::Noun),
    /// List, follow and export delivery attempts
    Attempts(attempts::Noun),
    /// Count deliveries: how many arrived, and how quickly
    Stats(stats::Stats),
    /// Manage dead letters: deliveries that failed for good
    Dlq(dlq::Noun),
    /// Manage jobs: replays, retries and discards of many deliveries
    Jobs(jobs::Noun),
    /// List, export and verify changes of settings: who changed what, when and from where
    Changes(changes::Noun),
    /// Show the kinds of destinations
    Kinds(kinds::Noun),
    /// Manage API keys: who may call what
    Keys(keys::Noun),
    /// Measure publishing and delivery: of a cluster, or of fresh nodes on this machine
    Bench(bench::Bench),
    /// Check or print the configuration
    Config(config::Noun),
    /// Make certificates for a start
    Certs(certs::Certs),
    /// Print a shell's completion script
    Completion(completion::Completion),
    /// Write the manual pages
    Man(man::Man),
}

/// Reads the command line, with what a profile adds to it.
pub fn read() -> Result<Cli, ExitCode> {
    match profile::apply(std::env::args_os().collect()) {
        Ok(()) => Ok(Cli::parse()),
        Err(error) => Err(error.report()),
    }
}

/// Runs a client command and reports the result. `serve` runs a node.
pub fn run(verb: Verb, serve: impl FnOnce(Flags) -> ExitCode) -> ExitCode {
    let outcome = match verb {
        Verb::Serve(args) => return serve(args),
        Verb::Sandbox(flags) => sandbox::main(&flags),
        Verb::Cluster(noun) => run_client(noun.connection, |session| {
            Box::pin(cluster::run(session, noun.verb))
        }),
        Verb::Node(noun) => run_client(noun.connection, |session| Box::pin(node::run(session, noun.verb))),
        Verb::Doctor(doctor) => run_client(doctor.connection, |session| {
            Box::pin(doctor::run(session, doctor.data_dir))
        }),
        Verb::Tenants(noun) => run_client(noun.connection, |session| {
            Box::pin(tenants::run(session, noun.verb))
        }),
        Verb::Destinations(noun) => run_client(noun.connection, |session| {
            Box::pin(destinations::run(session, noun.verb))
        }),
        Verb::Routes(noun) => run_client(noun.connection, |session| {
            Box::pin(routes::run(session, noun.verb))
        }),
        Verb::Publish(publish) => run_client(publish.connection, |session| {
            Box::pin(publish::run(session, publish.what))
        }),
        Verb::Events(noun) => run_client(noun.connection, |session| {
            Box::pin(events::run(session, noun.verb))
        }),
        Verb::Listen(listen) => run_client(listen.connection, |session| {
            Box::pin(listen::run(session, listen.what))
        }),
        Verb::Deliveries(noun) => run_client(noun.connection, |session| {
            Box::pin(deliveries::run(session, noun.verb))
        }),
        Verb::Attempts(noun) => run_client(noun.connection, |session| {
            Box::pin(attempts::run(session, noun.verb))
        }),
        Verb::Stats(stats) => run_client(stats.connection, |session| {
            Box::pin(stats::run(session, stats.what))
        }),
        Verb::Dlq(noun) => run_client(noun.connection, |session| Box::pin(dlq::run(session, noun.verb))),
        Verb::Jobs(noun) => run_client(noun.connection, |session| {
            Box::pin(dlq::jobs::run(session, noun.verb))
        }),
        Verb::Changes(noun) => run_client(noun.connection, |session| {
            Box::pin(changes::run(session, noun.verb))
        }),
        Verb::Kinds(noun) => run_client(noun.connection, |session| {
            Box::pin(kinds::run(session, noun.verb))
        }),
        Verb::Keys(noun) => run_client(noun.connection, |session| Box::pin(keys::run(session, noun.verb))),
        Verb::Bench(bench) => run_client(bench.connection, |session| {
            Box::pin(bench::run(session, bench.options))
        }),
        Verb::Config(noun) => config::run(noun.verb),
        Verb::Certs(certs) => certs::run(&certs),
        Verb::Completion(completion) => completion::run(&completion),
        Verb::Man(man) => man::run(&man),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error.report(),
    }
}

type Work<'a> = std::pin::Pin<Box<dyn Future<Output = Result<(), CliError>> + 'a>>;

/// Runs a client command on one thread; Ctrl-C ends it at any point.
fn run_client(
    connection: connection_args::ConnectionArgs,
    work: impl for<'a> FnOnce(&'a mut Session) -> Work<'a>,
) -> Result<(), CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| CliError::failed("start", error.to_string()))?;
    runtime.block_on(async {
        let mut session = Session::open(&connection)?;
        or_interrupted(tokio::signal::ctrl_c(), &mut session, work).await
    })
}

/// Does the work unless `interrupted` resolves first; then reports what is still pending.
async fn or_interrupted(
    interrupted: impl Future,
    session: &mut Session,
    work: impl for<'a> FnOnce(&'a mut Session) -> Work<'a>,
) -> Result<(), CliError> {
    let outcome = tokio::select! {
        // Order: the work is polled first. So Ctrl-C still ends the process by itself while the work reads stdin,
        // and finished work is not reported as interrupted.
        biased;
        outcome = work(session) => Some(outcome),
        _ = interrupted => None,
    };
    outcome.unwrap_or_else(|| Err(session.with_pending(CliError::interrupted())))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    type Doing = Box<dyn for<'a> FnOnce(&'a mut Session) -> Work<'a>>;

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Cli::try_parse_from(line.split_whitespace())
    }

    #[test]
    fn the_command_line_holds_together() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_documented_verb_is_understood() {
        for line in [
            "pushrail serve --node-id 1 --data-dir d --listen 127.0.0.1:7400 --peer-listen 127.0.0.1:7401 \
             --http-listen 127.0.0.1:7402",
            "pushrail cluster init --member 1=127.0.0.1:1,127.0.0.1:2,127.0.0.1:3 --member 2=h:1,h:2,h:3",
            "pushrail cluster status --server 127.0.0.1:1,127.0.0.1:2 --server 127.0.0.1:3 -o json",
            "pushrail node drain --server 127.0.0.1:1",
            "pushrail node drain 2 --within 5m",
            "pushrail node resume 2",
            "pushrail tenants create acme --description Acme",
            "pushrail tenants --server 127.0.0.1:1 list --limit 5",
            "pushrail destinations create hook --tenant acme --url https://example.com/h --retry-waits 1s,5s",
            "pushrail destinations create --tenant acme --url https://example.com/h --retry-first 2s --retry-factor 3 \
             --retry-cap 1h --retries 5 --retry-window 12h --retry-floor 30s --concurrency 4",
            "pushrail destinations pause hook --tenant acme",
            "pushrail destinations test hook --tenant acme",
            "pushrail routes create --tenant acme --pattern order.* --destination hook",
            "pushrail publish --tenant acme --type order.paid --data {} --idempotency-key k",
            "pushrail publish --tenant acme --type order.paid --data-file -",
            "pushrail publish --tenant acme --batch-file events.ndjson",
            "pushrail events list --tenant acme --type order.* --type user.* --since 2h --oldest-first --limit 5",
            "pushrail events list --tenant acme --attribute order=4711 --idempotency-key k1 --unrouted --wide",
            "pushrail listen --tenant acme --forward-to http://localhost:3000/hook --type order.* --since 10m",
            "pushrail listen --tenant acme --forward-to localhost:3000 --secret-file - --after evt_1 -o json",
            "pushrail events explain evt_1 --tenant acme --consistency linearizable",
            "pushrail events get evt_1 --tenant acme --consistency at-least:tok_1",
            "pushrail attempts list --tenant acme --destination hook --since 2h --until 2026-11-24T10:00:00Z",
            "pushrail attempts list --tenant acme --event evt_1 --oldest-first --all",
            "pushrail attempts list --tenant acme --outcome failed --cause auth --status 401 --type order.paid",
            "pushrail attempts tail --tenant acme --outcome failed --destination hook --type order.paid --since 10m",
            "pushrail attempts export --tenant acme --since 2026-11-01 --until 2026-12-01 --file november.csv --format csv",
            "pushrail deliveries list --tenant acme --destination hook --state dead --since 2h --oldest-first",
            "pushrail destinations list --health failing,degraded",
            "pushrail stats",
            "pushrail stats --tenant acme --destination hook --by destination --every 1m --since 2h",
            "pushrail deliveries retry dlv_1 dlv_2 --tenant acme",
            "pushrail deliveries retry --all --destination hook --tenant acme --wait",
            "pushrail deliveries replay --tenant acme --since 12:00 --until 15:00 --failed --dry-run",
            "pushrail deliveries replay --tenant acme --destination hook --since 2h --rate-limit 50 --wait",
            "pushrail events replay evt_1 --tenant acme --destination hook",
            "pushrail jobs pause job_1 --tenant acme",
            "pushrail jobs resume job_1 --tenant acme",
            "pushrail dlq list --tenant acme",
            "pushrail dlq list --tenant acme --by-cause",
            "pushrail dlq list --tenant acme --cause too-large --status 413",
            "pushrail dlq show dlv_1 --tenant acme",
            "pushrail dlq replay --tenant acme --all --destination hook --cause server --wait",
            "pushrail dlq replay --tenant acme --all --destination hook --dry-run",
            "pushrail dlq discard --tenant acme dlv_1 dlv_2 --yes",
            "pushrail dlq discard --tenant acme --all --destination hook --yes",
            "pushrail dlq jobs list --tenant acme",
            "pushrail dlq jobs get job_1 --tenant acme",
            "pushrail dlq jobs cancel job_1 --tenant acme",
            "pushrail dlq replay --tenant acme dlv_1 dlv_2",
            "pushrail tenants update acme --description Acme --version 2 --actor ann@ops",
            "pushrail tenants delete acme --yes",
            "pushrail destinations update hook --tenant acme --url https://example.com/h --retries 3",
            "pushrail destinations rotate hook --tenant acme --overlap 2h --secret-file -",
            "pushrail destinations delete hook --tenant acme --yes --request-id r1",
            "pushrail routes update all --tenant acme --pattern order.** --destination hook",
            "pushrail routes delete all --tenant acme --yes",
            "pushrail changes list --tenant acme --destination hook --by ann --since 2h --oldest-first --all",
            "pushrail changes export --since 2026-11-01 --file changes.ndjson",
            "pushrail changes verify changes.ndjson",
            "pushrail kinds list",
            "pushrail kinds show webhook",
            "pushrail sandbox --keep sand -o json",
            "pushrail keys create backend --role publisher --tenant acme --ttl 90d",
            "pushrail keys get backend",
            "pushrail keys link --tenant acme --role reader --base-url https://a.example --embed-origin https://b.example",
            "pushrail keys list --tenant acme",
            "pushrail keys revoke backend --yes --api-key-file key",
            "pushrail keys denied --limit 5",
            "pushrail config check --config node.toml",
            "pushrail config print --node-id 1 --data-dir d --set log.level=debug -o toml",
            "pushrail certs --out certs --node 1=node-1.example.com,10.0.0.1 --node 2=10.0.0.2",
            "pushrail bench drain latency --nodes 3 --time 5s --json",
            "pushrail completion zsh",
            "pushrail man target/man",
        ] {
            parse(line).unwrap_or_else(|error| panic!("{line}\n{error}"));
        }
    }

    #[test]
    fn a_wrong_verb_is_met_with_the_right_one() {
        let error = parse("pushrail tenants creat acme").unwrap_err().to_string();

        assert!(error.contains("'create'"), "{error}");
    }

    #[test]
    fn retry_waits_exclude_the_growing_ones() {
        let line = "pushrail destinations create --tenant a --url https://e.com --retry-waits 1s --retries 3";

        assert!(parse(line).is_err());
    }

    /// Ctrl-C right after the verb has begun, in front of a node that takes connections and never says a word.
    async fn interrupted(line: &str) -> CliError {
        let mute = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let line = format!("{line} --server {}", mute.local_addr().unwrap());
        let verb = parse(&line).unwrap().verb;
        let (connection, work): (_, Doing) = if let Verb::Publish(publish) = verb {
            (
                publish.connection,
                Box::new(|session| Box::pin(publish::run(session, publish.what))),
            )
        } else if let Verb::Tenants(noun) = verb {
            (
                noun.connection,
                Box::new(|session| Box::pin(tenants::run(session, noun.verb))),
            )
        } else if let Verb::Dlq(noun) = verb {
            (
                noun.connection,
                Box::new(|session| Box::pin(dlq::run(session, noun.verb))),
            )
        } else {
            panic!("{verb:?} is not asked here");
        };
        let mut session = Session::open(&connection).unwrap();
        or_interrupted(std::future::ready(()), &mut session, work)
            .await
            .unwrap_err()
    }

    #[tokio::test]
    async fn who_interrupts_a_write_is_told_what_makes_a_repeat_harmless() {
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
            let error = interrupted(line).await;

            let text = error.text();
            assert_eq!(error.exit(), error::Exit::Interrupted, "{line}: {text}");
            assert!(text.contains("may have been accepted"), "{line}: {text}");
            assert!(
                text.contains(&format!("try: the same command with {key}")),
                "{line}: {text}"
            );
        }
        let read = interrupted("pushrail tenants list").await;
        assert_eq!(read.text(), "error: cannot wait for an answer: interrupted\n");
    }

    #[tokio::test]
    async fn dead_letters_are_given_up_only_by_who_says_that_it_is_meant() {
        for line in [
            "pushrail dlq discard --tenant acme dlv_1",
            "pushrail dlq discard --tenant acme --all --destination hook",
        ] {
            let refused = interrupted(line).await;
            let meant = interrupted(&format!("{line} --yes")).await;

            assert_eq!(refused.exit(), error::Exit::Usage, "{line}");
            assert_eq!(
                refused.text(),
                "error: cannot discard dead letters: it cannot be undone\n  try: the same command with --yes\n"
            );
            assert_eq!(meant.exit(), error::Exit::Interrupted, "{line}");
        }
    }
}
