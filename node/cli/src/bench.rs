//! `pushrail bench`: measures a cluster through the public API, using its own tenant and receiver.

mod load;
mod machine;
mod modes;
mod nodes;
mod receiver;
mod report;
mod tenant;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum as _};
use pushrail_api::Client;
use pushrail_model::units::{allowed_sizes, parse_size};
use tokio::signal::unix::{SignalKind, signal};

use crate::bench::modes::{Mode, Run};
use crate::bench::nodes::Nodes;
use crate::bench::receiver::Receiver;
use crate::bench::report::{Measured, Report};
use crate::bench::tenant::Tenant;
use crate::connection_args::{ConnectionArgs, Format, number};
use crate::error::CliError;
use crate::pending::Pending;
use crate::session::Session;
use crate::times;

/// Measure publishing and delivery
#[derive(Debug, Args)]
#[command(args_override_self = true)]
#[command(after_help = "\
It loads the cluster as much as it can, which slows other tenants. Each mode creates a tenant and removes it again;
its events stay on the disks for a day.")]
pub struct Bench {
    #[command(flatten)]
    pub(crate) options: Options,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// What is measured, and where.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// What to measure [default: all]
    #[arg(value_name = "MODE")]
    modes: Vec<Mode>,
    /// Start this many fresh nodes on this machine for each mode, instead of using --server; adds CPU and memory
    #[arg(long, value_name = "NUMBER", value_parser = number(1, 5))]
    nodes: Option<u32>,
    /// The binary that these nodes run, to compare versions [default: this one]
    #[arg(long, value_name = "PATH", requires = "nodes")]
    program: Option<PathBuf>,
    /// A directory on the disk to measure; fresh nodes keep their data there
    #[arg(long, value_name = "DIR", default_value = "/var/tmp")]
    dir: PathBuf,
    /// How long each mode publishes
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = time)]
    time: Duration,
    /// Calls at a time [default: 64, with batches 8]
    #[arg(long, value_name = "NUMBER", value_parser = number(1, 4096))]
    callers: Option<u32>,
    /// Events in a batch
    #[arg(long, value_name = "NUMBER", default_value = "100", value_parser = number(1, 1000))]
    batch: u32,
    /// Size of a payload
    #[arg(long, value_name = "SIZE", default_value = "1KiB", value_parser = size)]
    size: usize,
    /// Webhooks; each event goes to one of them
    #[arg(long, value_name = "NUMBER", default_value = "1", value_parser = number(1, 200))]
    destinations: u32,
    /// Deliveries that wait before `drain`
    #[arg(long, value_name = "NUMBER", default_value = "60000", value_parser = number(1, 10_000_000))]
    backlog: u32,
    /// Events a second for `latency`
    #[arg(long, value_name = "NUMBER", default_value = "50", value_parser = number(1, 10_000))]
    rate: u32,
    /// Give each event an idempotency key
    #[arg(long)]
    idempotency_keys: bool,
    /// Give each route a filter that all events pass
    #[arg(long)]
    filters: bool,
    /// Where the receiver listens: an address of this machine that the nodes may reach (delivery.allowed_networks)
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

fn time(text: &str) -> Result<Duration, String> {
    let time = times::span_above_nothing(text)?;
    // Every latency is kept in memory.
    (time <= Duration::from_secs(600))
        .then_some(time)
        .ok_or_else(|| "at most 10m".to_owned())
}

fn size(text: &str) -> Result<usize, String> {
    let (min, max) = (load::PAYLOAD_BYTES_MIN, 1024 * 1024);
    let size = parse_size(text).filter(|size| (min..=max).contains(size));
    size.ok_or_else(|| format!("allowed is {}", allowed_sizes(min, max)))
}

pub(crate) async fn run(session: &mut Session, options: Options) -> Result<(), CliError> {
    if options.json {
        session.format = Format::Json;
    }
    let mut terminated = signal(SignalKind::terminate()).map_err(failed("listen for signals"))?;
    tokio::select! {
        report = measure_all(session, &options) => session.show(&report?.output()),
        // Dropping the measurement stops its nodes.
        _ = terminated.recv() => Err(session.with_pending(CliError::interrupted())),
    }
}

async fn measure_all(session: &Session, options: &Options) -> Result<Report, CliError> {
    let machine = machine::measure(options).await?;
    let modes = if options.modes.is_empty() {
        Mode::value_variants()
    } else {
        &options.modes
    };
    let mut measured = Vec::new();
    for &mode in modes {
        session.note(&format!("measuring {}", mode.name()));
        let tenant = Tenant::new(options);
        measured.push(match options.nodes {
            Some(count) => {
                let nodes = Nodes::start(count, options).await?;
                measure(&nodes.client, Some(&nodes), &tenant, mode, options).await?
            }
            None => {
                session.set_pending(Some(Pending::Tenant(tenant.id.clone())));
                let result = measure(&session.client, None, &tenant, mode, options).await;
                let removed = tenant.remove(&session.client).await;
                result.and_then(|measured| removed.map(|()| measured))?
            }
        });
        session.set_pending(None);
    }
    Ok(Report {
        nodes: options.nodes,
        payload_bytes: options.size,
        machine,
        modes: measured,
    })
}

async fn measure(
    client: &Client,
    nodes: Option<&Nodes>,
    tenant: &Tenant,
    mode: Mode,
    options: &Options,
) -> Result<Measured, CliError> {
    let receiver = Receiver::start(options.listen).await?;
    tenant.create(client, receiver.address).await?;
    let run = Run {
        client,
        nodes,
        tenant,
        receiver: &receiver,
        options,
    };
    Box::pin(run.measure(mode)).await
}

/// Makes the error of a step on this machine.
fn failed<E: std::fmt::Display>(tried: impl Into<String>) -> impl FnOnce(E) -> CliError {
    move |error| CliError::failed(tried, error.to_string())
}
