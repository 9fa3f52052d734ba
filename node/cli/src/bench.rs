//! `pushrail bench`: measures a cluster through the public API, using its own tenants and receiver.

mod http;
mod load;
mod machine;
mod modes;
mod nodes;
mod receiver;
mod report;
mod tenants;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, ValueEnum as _};
use pushrail_api::Client;
use pushrail_model::units::{describe_size_range, parse_size};
use tokio::signal::unix::{SignalKind, signal};

use crate::bench::modes::{BenchMode, BenchRun};
use crate::bench::nodes::LocalCluster;
use crate::bench::receiver::BenchReceiver;
use crate::bench::report::{BenchReport, ModeResult};
use crate::bench::tenants::BenchTenants;
use crate::connection_args::{ConnectionArgs, OutputFormat, range_parser};
use crate::error::CliError;
use crate::pending::PendingRequest;
use crate::session::Session;
use crate::times;

/// Measure publishing and delivery
#[derive(Debug, Args)]
#[command(args_override_self = true)]
#[command(after_help = "\
The benchmark loads the cluster fully, which slows down other tenants. Each mode creates its own tenants and deletes \
them afterwards. Their events stay on disk for a day.

Examples:
  pushrail bench --nodes 3
  pushrail bench deliver --nodes 3 --production --tls
  pushrail bench deliver latency --nodes 3 --many-tenants --rate 300")]
pub struct BenchArgs {
    #[command(flatten)]
    pub(crate) options: BenchOptions,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The benchmark's options.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("tenant_workload").args(["production", "many_tenants"]))]
#[command(group = ArgGroup::new("scripts").multiple(true))]
pub(crate) struct BenchOptions {
    /// What to measure [default: all]
    #[arg(value_name = "MODE")]
    modes: Vec<BenchMode>,
    /// Start this many local nodes for each benchmark mode instead of using --server, and report their CPU and memory
    /// usage
    #[arg(long, value_name = "NUMBER", value_parser = range_parser(1, 5))]
    nodes: Option<u32>,
    /// The binary to run for the nodes that --nodes starts. Use it to compare versions [default: this binary]
    #[arg(long, value_name = "PATH", requires = "nodes", conflicts_with = "listen")]
    program: Option<PathBuf>,
    /// A directory on the disk whose speed is measured. With --nodes, the nodes store their data there
    #[arg(long, value_name = "DIR", default_value = "/var/tmp")]
    dir: PathBuf,
    /// How long each mode publishes
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_run_time)]
    time: Duration,
    /// Publish for this long before each measurement, so that connections are open and scripts are compiled
    #[arg(long, value_name = "DURATION", value_parser = parse_run_time)]
    warm_up: Option<Duration>,
    /// Number of concurrent calls [default: 64, or 8 with batches]
    #[arg(long, value_name = "NUMBER", value_parser = range_parser(1, 4096))]
    callers: Option<u32>,
    /// Number of events in a batch
    #[arg(long, value_name = "NUMBER", default_value = "100", value_parser = range_parser(1, 1000))]
    batch: u32,
    /// Size of a payload
    #[arg(long, value_name = "SIZE", default_value = "1KiB", value_parser = parse_payload_size)]
    size: usize,
    /// Publish as a product does: with the SDKs' HTTP calls, an API key and idempotency keys, for many tenants whose
    /// webhooks all succeed. Requires --nodes
    #[arg(long, requires = "nodes", conflicts_with_all = ["destinations", "listen"])]
    production: bool,
    /// Publish over gRPC for many tenants with one webhook each. Of every 100 webhooks, 94 respond after 100 ms, 5 fail and 1
    /// hangs, so 94% of the events are delivered. Requires --nodes
    #[arg(long, requires = "nodes", conflicts_with_all = ["destinations", "listen"])]
    many_tenants: bool,
    /// Number of tenants for --production or --many-tenants
    #[arg(long, value_name = "NUMBER", default_value = "2000", value_parser = range_parser(1, 100_000))]
    #[arg(requires = "tenant_workload")]
    tenants: u32,
    /// How long the webhooks of --production or --many-tenants take to respond, up to 10s
    #[arg(long, value_name = "DURATION", default_value = "100ms", value_parser = parse_receiver_delay)]
    #[arg(requires = "tenant_workload", conflicts_with_all = ["destinations", "listen"])]
    receiver_delay: Duration,
    /// Number of webhooks that receive each event, for --production
    #[arg(long, value_name = "NUMBER", default_value = "1", value_parser = range_parser(1, 100))]
    #[arg(requires = "production", conflicts_with_all = ["many_tenants", "destinations", "listen"])]
    fan_out: u32,
    /// Percentage of the tenants whose webhooks never respond, for --production
    #[arg(long, value_name = "PERCENT", default_value = "0", value_parser = range_parser(0, 99))]
    #[arg(requires = "production", conflicts_with_all = ["many_tenants", "destinations", "listen"])]
    hanging: u32,
    /// Use TLS for publishing and for the webhooks. Requires --nodes
    #[arg(long, requires = "nodes", conflicts_with = "listen")]
    tls: bool,
    /// Use HTTPS for the webhooks. Requires --nodes
    #[arg(long, requires = "nodes", conflicts_with = "listen")]
    tls_receiver: bool,
    /// Number of webhooks to create for the benchmark's tenant. Each event goes to one of them
    #[arg(long, value_name = "NUMBER", default_value = "1", value_parser = range_parser(1, 200))]
    destinations: u32,
    /// Number of pending events at the start of the `drain` mode
    #[arg(long, value_name = "NUMBER", default_value = "60000", value_parser = range_parser(1, 10_000_000))]
    backlog: u32,
    /// Events per second for `latency`
    #[arg(long, value_name = "NUMBER", default_value = "50", value_parser = range_parser(1, 10_000))]
    rate: u32,
    /// Give each event an idempotency key
    #[arg(long)]
    idempotency_keys: bool,
    /// Give each route a different filter that all events pass
    #[arg(long, group = "scripts")]
    filters: bool,
    /// Give each webhook a different transform
    #[arg(long, group = "scripts")]
    transforms: bool,
    /// Sort a list in each filter and transform. Such scripts need runtimes with frozen built-in objects
    #[arg(long, requires = "scripts")]
    mutating_scripts: bool,
    /// The address on which the benchmark's webhook receiver listens, if you do not use --nodes. The nodes must be able
    /// to reach this address, and their `delivery.allowed_networks` setting must allow it
    #[arg(
        long,
        value_name = "ADDRESS",
        default_value = "127.0.0.1:0",
        conflicts_with = "nodes"
    )]
    listen: SocketAddr,
    /// The same as -o json
    #[arg(long)]
    json: bool,
}

impl BenchOptions {
    /// Whether each webhook or group of webhooks has a tenant of its own.
    fn has_many_tenants(&self) -> bool {
        self.production || self.many_tenants
    }
}

fn parse_receiver_delay(text: &str) -> Result<Duration, String> {
    // A longer delay would approach the timeout of an attempt.
    pushrail_api::duration::parse(text)
        .filter(|delay| *delay <= Duration::from_secs(10))
        .ok_or_else(|| "expected a duration from 0s to 10s, such as 100ms".to_owned())
}

fn parse_run_time(text: &str) -> Result<Duration, String> {
    let time = times::parse_nonzero_duration(text)?;
    // Limit the duration, because the benchmark keeps every measured latency in memory.
    (time <= Duration::from_secs(600))
        .then_some(time)
        .ok_or_else(|| "expected a duration of at most 10m".to_owned())
}

fn parse_payload_size(text: &str) -> Result<usize, String> {
    let min = load::PAYLOAD_BYTES_MIN;
    let max = 1024 * 1024;
    let size = parse_size(text).filter(|size| (min..=max).contains(size));
    size.ok_or_else(|| format!("allowed sizes: {}", describe_size_range(min, max)))
}

pub(crate) async fn run(session: &mut Session, options: BenchOptions) -> Result<(), CliError> {
    if options.json {
        session.format = OutputFormat::Json;
    }
    let mut terminated = signal(SignalKind::terminate()).map_err(cli_error_mapper("listen for signals"))?;
    tokio::select! {
        report = measure_all_modes(session, &options) => session.print_output(&report?.to_output()),
        // Dropping the benchmark's future stops the nodes that it started.
        _ = terminated.recv() => Err(session.add_pending_request_note(CliError::interrupted())),
    }
}

async fn measure_all_modes(session: &Session, options: &BenchOptions) -> Result<BenchReport, CliError> {
    let machine = machine::measure_baseline(options).await?;
    let modes = if options.modes.is_empty() {
        BenchMode::value_variants()
    } else {
        &options.modes
    };
    let mut measured = Vec::new();
    for &mode in modes {
        session.print_note(&format!("measuring {}", mode.name()));
        let tenants = BenchTenants::new(options);
        let uses_tls = options.tls || options.tls_receiver;
        let webhooks = tenants.webhooks.len();
        let receiver =
            BenchReceiver::start(options.listen, uses_tls, webhooks, options.receiver_delay).await?;
        measured.push(match options.nodes {
            Some(count) => {
                let nodes = LocalCluster::start(count, options, receiver.certificate.as_deref()).await?;
                measure_mode(&nodes.client, Some(&nodes), &tenants, &receiver, mode, options).await?
            }
            None => {
                session.set_pending_request(Some(PendingRequest::Tenant(tenants.name.clone())));
                let result = measure_mode(&session.client, None, &tenants, &receiver, mode, options).await;
                let removed = tenants.remove(&session.client).await;
                result.and_then(|measured| removed.map(|()| measured))?
            }
        });
        session.set_pending_request(None);
    }
    Ok(BenchReport {
        nodes: options.nodes,
        payload_bytes: options.size,
        machine,
        modes: measured,
    })
}

async fn measure_mode(
    client: &Client,
    nodes: Option<&LocalCluster>,
    tenants: &BenchTenants,
    receiver: &BenchReceiver,
    mode: BenchMode,
    options: &BenchOptions,
) -> Result<ModeResult, CliError> {
    tenants.create(client, receiver).await?;
    let run = BenchRun {
        client,
        nodes,
        tenants,
        receiver,
        options,
    };
    Box::pin(run.measure(mode)).await
}

/// Returns a function that converts a local error to a `CliError`. `action` describes the step that failed.
fn cli_error_mapper<E: std::fmt::Display>(action: impl Into<String>) -> impl FnOnce(E) -> CliError {
    move |error| CliError::new(action, error.to_string())
}
