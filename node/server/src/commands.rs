//! The command line of `pushrail`: the commands that need a node's internals, joined with the client commands of
//! `pushrail_cli`.

mod backup;
mod certs;
mod completion;
mod config;
mod doctor_directory;
mod man;
mod restore;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Command, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use pushrail_cli::connection_args::ConnectionArgs;
use pushrail_cli::error::CliError;
use pushrail_cli::session::Session;
use pushrail_cli::{cluster, doctor, missing_flags, profile, run_on_single_thread};
use pushrail_core::config::load::NodeFlags;
use pushrail_core::serve;

use crate::relay;
use crate::sandbox;
use crate::version;

/// Pushrail delivers your product's events to your customers' systems, at least once.
#[derive(Debug, Parser)]
#[command(name = "pushrail", version = version::TEXT, propagate_version = true)]
#[command(after_help = "\
To try Pushrail on this machine, run `pushrail sandbox`.

Exit codes:
  0 success, 1 failure, 2 invalid usage, 3 not found, 4 not allowed, 5 conflict,
  6 unavailable, 7 partial success, 124 timeout, 130 interrupted

Additional exit codes of `pushrail serve`:
  65 damaged data, 70 internal error, 74 disk error, 77 removed from the cluster")]
struct Cli {
    /// The command.
    #[command(subcommand)]
    verb: RootCommand,
}

#[derive(Debug, Subcommand)]
enum RootCommand {
    /// Run a node
    #[command(after_help = "\
Examples:
  pushrail serve --single-node
  pushrail serve --node-id 1 --data-dir ./data
  pushrail serve --config /etc/pushrail/node.toml

Without --single-node, a new node waits until you run `pushrail cluster init` or `pushrail cluster add`.")]
    Serve(NodeFlags),
    /// Try Pushrail locally with three nodes and a test receiver in one process
    #[command(after_help = "\
Examples:
  pushrail sandbox
  pushrail sandbox --keep ./sandbox")]
    Sandbox(sandbox::SandboxFlags),
    /// Manage the cluster and its members
    Cluster(ClusterArgs),
    /// Diagnose a cluster, a stopped node's data directory or a backup, and suggest fixes
    #[command(after_help = "\
Examples:
  pushrail doctor
  pushrail doctor --before-stopping 2
  pushrail doctor --data-dir /var/backups/pushrail")]
    Doctor(DoctorArgs),
    #[command(flatten)]
    Client(pushrail_cli::ClientCommand),
    /// Publish the events that your application inserts into an outbox table
    Relay(relay::RelayArgs),
    /// Check or print a node's configuration
    Config(config::ConfigArgs),
    /// Generate a private CA and TLS certificates for the nodes
    Certs(certs::CertsArgs),
    /// Print a shell completion script
    Completion(completion::CompletionArgs),
    /// Write the manual pages
    Man(man::ManArgs),
}

#[derive(Debug, Args)]
struct ClusterArgs {
    #[command(flatten)]
    connection: ConnectionArgs,
    #[command(subcommand)]
    verb: ClusterSubcommand,
}

#[derive(Debug, Subcommand)]
enum ClusterSubcommand {
    #[command(flatten)]
    Client(cluster::ClusterCommand),
    /// Back up the running cluster to a local directory or to S3, and verify the backup
    #[command(after_help = "\
Examples:
  pushrail cluster backup --to /var/backups/pushrail
  pushrail cluster backup --to s3://acme-backups/pushrail --keep 14 --recipients-file recipients.txt
  pushrail cluster backup --to s3://acme-backups/pushrail --keep 14 --incremental

For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. For a compatible store, also set
AWS_ENDPOINT_URL. Without --incremental, the backup is first verified in TMPDIR, which needs room for a copy.")]
    Backup(backup::BackupArgs),
    /// Create the first node of a new cluster from a backup or a stopped node's data directory. This command
    /// contacts no node
    #[command(after_help = "\
Examples:
  pushrail cluster restore --from /var/backups/pushrail --data-dir /var/lib/pushrail \\
    --member 1=10.0.0.1:7401,10.0.0.1:7400,10.0.0.1:7402 --keys-file /etc/pushrail/keys
  pushrail cluster restore --from s3://acme-backups/pushrail --list
  pushrail cluster restore --from s3://acme-backups/pushrail --identity-file identity.txt \\
    --data-dir /var/lib/pushrail --member 1=10.0.0.1:7401,10.0.0.1:7400,10.0.0.1:7402 --keys-file /etc/pushrail/keys")]
    Restore(restore::RestoreArgs),
}

#[derive(Debug, Args)]
struct DoctorArgs {
    /// Check this backup or stopped node's data directory instead of the running cluster
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Check only that it is safe to stop this node: all other nodes must be healthy and able to reach each other
    #[arg(long, value_name = "NODE", conflicts_with = "data_dir")]
    before_stopping: Option<u64>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Runs the command that the process's arguments name, and returns its exit code.
pub fn main() -> ExitCode {
    // A node runs scripts and third-party drivers in child processes of this same binary. The first argument identifies
    // such a child.
    match std::env::args_os().nth(1).unwrap_or_default().to_str() {
        Some(pushrail_scripts::WORKER_ARGUMENT) => return pushrail_scripts::run_script_process(),
        Some(pushrail_adapters::drivers::WORKER_ARGUMENT) => {
            return pushrail_adapters::drivers::run_driver_process();
        }
        Some(_) | None => {}
    }
    if let Err(error) = profile::reexec_with_selected_profile(std::env::args_os().collect()) {
        return error.print_to_stderr();
    }
    let matches = ignore_value_case(Cli::command()).try_get_matches();
    let matches = matches.unwrap_or_else(|error| missing_flags::suggest_wider_command(error).exit());
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let outcome = match cli.verb {
        RootCommand::Serve(flags) => serve::process::main(&flags, version::build_info()),
        RootCommand::Sandbox(flags) => sandbox::main(&flags),
        RootCommand::Cluster(noun) => {
            let connection = match noun.verb {
                ClusterSubcommand::Restore(_) => noun.connection.for_offline_command(),
                ClusterSubcommand::Client(_) | ClusterSubcommand::Backup(_) => noun.connection,
            };
            run_on_single_thread(connection, |session| Box::pin(run_cluster(session, noun.verb)))
        }
        RootCommand::Doctor(doctor) => {
            let connection = match doctor.data_dir {
                Some(_) => doctor.connection.for_offline_command(),
                None => doctor.connection,
            };
            run_on_single_thread(connection, |session| {
                Box::pin(run_doctor(session, doctor.data_dir, doctor.before_stopping))
            })
        }
        RootCommand::Client(verb) => pushrail_cli::run(verb),
        RootCommand::Relay(noun) => run_on_single_thread(noun.connection, |session| {
            Box::pin(relay::run(session, noun.source))
        }),
        RootCommand::Config(noun) => config::run(noun.verb),
        RootCommand::Certs(certs) => certs::run(&certs),
        RootCommand::Completion(completion) => completion::run(&completion),
        RootCommand::Man(man) => man::run(&man),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error.print_to_stderr(),
    }
}

/// Makes the values of all multiple-choice arguments case-insensitive, as they are in the HTTP API.
fn ignore_value_case(command: Command) -> Command {
    let command = command.mut_args(|arg| {
        let has_choices = arg.get_action().takes_values() && !arg.get_possible_values().is_empty();
        arg.ignore_case(has_choices)
    });
    command.mut_subcommands(ignore_value_case)
}

async fn run_cluster(session: &mut Session, verb: ClusterSubcommand) -> Result<(), CliError> {
    match verb {
        ClusterSubcommand::Client(verb) => cluster::run(session, verb).await,
        ClusterSubcommand::Backup(args) => backup::run(session, args).await,
        ClusterSubcommand::Restore(args) => restore::run(session, args).await,
    }
}

async fn run_doctor(
    session: &mut Session,
    data_dir: Option<PathBuf>,
    before_stopping: Option<u64>,
) -> Result<(), CliError> {
    let report = match (data_dir, before_stopping) {
        (Some(dir), _) => doctor_directory::check_directory(&dir),
        (None, Some(node)) => doctor::diagnose_before_stopping(&session.client, node).await?,
        (None, None) => doctor::diagnose(&session.client).await?,
    };
    doctor::print_report_and_fail_on_error(session, &report)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Cli::try_parse_from(line.split_whitespace())
    }

    #[test]
    fn cli_definition_is_valid() {
        ignore_value_case(Cli::command()).debug_assert();
    }

    #[test]
    fn parses_all_documented_commands() {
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
            "pushrail deliveries recover --tenant acme --destination hook --resume --refilter --wait",
            "pushrail deliveries backfill --tenant acme --destination hook --since 7d --dry-run",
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
            "pushrail relay postgres --table app.outbox --database-url-file url --http-listen 127.0.0.1:7410",
            "pushrail completion zsh",
            "pushrail man target/man",
        ] {
            parse(line).unwrap_or_else(|error| panic!("{line}\n{error}"));
        }
    }

    #[test]
    fn mistyped_command_gets_suggestion() {
        let error = parse("pushrail tenants creat acme").unwrap_err().to_string();

        assert!(error.contains("'create'"), "{error}");
    }

    #[test]
    fn retry_waits_conflict_with_backoff_flags() {
        let line = "pushrail destinations create --tenant a --url https://e.com --retry-waits 1s --retries 3";

        assert!(parse(line).is_err());
    }
}
