//! Measures fairness between two tenants on one node. One tenant has 100,000 due deliveries to a destination that never
//! responds. The other tenant's median latency must grow by less than 20%, and its p99 latency must less than double.

#![allow(clippy::print_stdout, reason = "a bench prints what it measured")]

use std::process::ExitCode;
use std::time::Duration;

use harness::fairness::{FairnessConfig, measure_fairness};

fn main() -> ExitCode {
    let arguments: Vec<usize> = std::env::args().filter_map(|arg| arg.parse().ok()).collect();
    let number = |index: usize, default: usize| arguments.get(index).copied().unwrap_or(default);
    let config = FairnessConfig {
        backlog: number(0, 100_000),
        rounds: number(1, 5),
        events: number(2, 400),
        concurrency: u32::try_from(number(3, 256)).expect("a concurrency"),
        attempt_timeout: Duration::from_secs(number(4, 20) as u64),
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let measured = runtime.block_on(measure_fairness(config));

    let ms = |latency: Duration| latency.as_secs_f64() * 1e3;
    println!(
        "{config:?}: {} requests hung, {} left",
        measured.hung, measured.remaining
    );
    println!("{:>10} {:>10} {:>10} {:>8}", "", "alone/ms", "beside/ms", "ratio");
    let mut ratios = Vec::new();
    for percent in [50, 90, 99] {
        let alone = measured.alone.percentile(percent);
        let contended = measured.contended.percentile(percent);
        let ratio = contended.as_secs_f64() / alone.as_secs_f64().max(f64::EPSILON);
        println!(
            "{:>10} {:>10.2} {:>10.2} {ratio:>8.2}",
            format!("p{percent}"),
            ms(alone),
            ms(contended)
        );
        ratios.push(ratio);
    }
    let met = matches!(ratios.as_slice(), [median, _, p99] if *median < 1.2 && *p99 < 2.0);
    println!("{}", if met { "met" } else { "NOT met" });
    if met { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
