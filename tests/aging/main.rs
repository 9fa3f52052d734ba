//! The test of age, which `tests/age` runs. It checks that routine work costs in proportion to what changed, and not to
//! what is stored.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may fail loudly, and prints its results"
)]

mod backups;
mod days;
mod fill;
mod ledger;
mod nodes;
mod plot;
mod report;
mod requirements;
mod timings;
mod workload;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, value_parser};

/// The timeout for every condition. It only ends a run that is stuck, so it allows for a starved machine.
const TIMEOUT: Duration = Duration::from_secs(300);
const MIB: f64 = 1024.0 * 1024.0;

/// Runs three nodes through simulated days, and checks what their routine work costs
#[derive(Parser)]
#[command(bin_name = "tests/age")]
struct Options {
    /// Number of days
    #[arg(long, default_value_t = 45, value_parser = value_parser!(u32).range(5..))]
    days: u32,
    /// Days for which events and attempts are kept
    #[arg(long, value_name = "DAYS", default_value_t = 30, value_parser = value_parser!(u32).range(2..=365))]
    retention: u32,
    /// Events to publish each day
    #[arg(long, value_name = "EVENTS", default_value_t = 20_000, value_parser = value_parser!(u32).range(600..))]
    events_per_day: u32,
    /// Instead, fill one node with events (default: 20 million), spread over the retention period, and measure it
    #[arg(long, value_name = "EVENTS", num_args = 0..=1, default_missing_value = "20000000")]
    #[arg(conflicts_with_all = ["days", "events_per_day"], value_parser = value_parser!(u32).range(1000..))]
    fill: Option<u32>,
    /// Directory for the report, the plot and the logs
    #[arg(long, value_name = "DIR", env = "AGE_OUT")]
    out: PathBuf,
    /// The binary to test (default: a release build of the working tree)
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

impl Options {
    fn program(&self) -> PathBuf {
        let program = self
            .binary
            .clone()
            .unwrap_or_else(harness::process::pushrail_binary);
        program.canonicalize().expect("the binary to test exists")
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let mut options = Options::parse();
    std::fs::create_dir_all(&options.out).unwrap();
    options.out = options.out.canonicalize().unwrap();
    let mut report = report::Report::create(&options.out);
    let findings = match options.fill {
        Some(events) => Box::pin(fill::run(&options, events, &mut report)).await,
        None => Box::pin(days::run(&options, &mut report)).await,
    };
    report.start_table(["result", "requirement", "measured", "limit"]);
    for finding in &findings {
        report.add_row(finding.cells());
    }
    println!("\nThe report and the logs are in {}", options.out.display());
    ExitCode::from(u8::from(findings.iter().any(requirements::Finding::has_failed)))
}
