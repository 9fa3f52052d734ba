//! `pushrail relay postgres`: publishes the rows of an outbox table, and deletes them once they are acknowledged.
//!
//! Invariant: the table is the relay's only durable state, and a row's UUID is its idempotency key. The relay can
//! therefore be killed at any point without losing or repeating an event.

mod database;
mod holds;
mod in_flight;
mod outbox;
mod pacing;
mod probes;
mod publish;
mod rounds;
mod session;
mod table;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use pushrail_cli::connection_args::ConnectionArgs;
use pushrail_cli::error::CliError;
use pushrail_cli::session::Session;
use pushrail_core::config::{LogConfig, LogFormat};
use pushrail_core::telemetry;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::relay::database::DatabaseConfig;
use crate::relay::probes::ProbeServer;
use crate::relay::rounds::Relay;
use crate::relay::table::TableName;

/// How long the calls in flight may continue after SIGTERM. It is less than the 10 s that Docker waits.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct RelayArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) source: RelaySource,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RelaySource {
    /// Publish the rows of an outbox table in PostgreSQL, and delete them afterwards
    #[command(after_help = "\
Examples:
  pushrail relay postgres --print-schema
  pushrail relay postgres --database-url-file /etc/pushrail/database-url --http-listen 127.0.0.1:7410")]
    Postgres(RelayOptions),
}

#[derive(Debug, Args)]
pub(crate) struct RelayOptions {
    /// Print the SQL that creates the outbox table, and exit
    #[arg(long)]
    print_schema: bool,
    /// Name of the outbox table, optionally with its schema
    #[arg(long, value_name = "NAME", default_value = "pushrail_outbox", value_parser = TableName::parse)]
    table: TableName,
    /// File that contains the database's URL, such as postgres://user:password@host/database. You can also set
    /// DATABASE_URL
    #[arg(long, value_name = "FILE")]
    database_url_file: Option<PathBuf>,
    /// Use each row's created_at as its event's time. By default, that is the time when the event is published
    #[arg(long)]
    created_at_as_time: bool,
    /// Serve /healthz and /metrics on this address
    #[arg(long, value_name = "ADDRESS")]
    http_listen: Option<SocketAddr>,
}

/// Runs the relay until the process receives SIGTERM.
pub(crate) async fn run(session: &mut Session, source: RelaySource) -> Result<(), CliError> {
    let RelaySource::Postgres(options) = source;
    if options.print_schema {
        return session.write_stdout(
            options
                .table
                .render_sql(include_str!("relay/schema.sql"))
                .as_bytes(),
        );
    }
    let database = DatabaseConfig::parse(database_url(&options)?.trim(), |name| std::env::var(name).ok())
        .map_err(|reason| CliError::usage("use the database URL", reason))?;
    let mut terminate = signal(SignalKind::terminate())
        .map_err(|error| CliError::new("handle SIGTERM", error.to_string()))?;
    let probes = ProbeServer::default();
    if let Some(address) = options.http_listen {
        let served = probes.serve(address).await;
        served.map_err(|error| CliError::new(format!("listen on {address}"), error.to_string()))?;
    }
    telemetry::start_logging(&LogConfig {
        format: LogFormat::Auto,
        level: "info".to_owned(),
    });
    let stop = CancellationToken::new();
    let relay = Relay {
        client: &session.client,
        database: &database,
        table: &options.table,
        created_at_as_time: options.created_at_as_time,
        probes: &probes,
        stop: &stop,
    };
    let stopped = async {
        terminate.recv().await;
        stop.cancel();
        tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
    };
    tokio::select! {
        () = Box::pin(relay.run()) => {}
        () = stopped => {}
    }
    Ok(())
}

/// Reads the database's URL. It is never an argument, because every process on the machine can read those.
fn database_url(options: &RelayOptions) -> Result<String, CliError> {
    match &options.database_url_file {
        Some(path) => std::fs::read_to_string(path)
            .map_err(|error| CliError::new(format!("read {}", path.display()), error.to_string())),
        None => std::env::var("DATABASE_URL").map_err(|_| {
            CliError::usage("start the relay", "no database URL was given")
                .with_advice("set DATABASE_URL, or pass --database-url-file")
        }),
    }
}
