//! Formats the benchmark results as a table and as JSON.

use std::time::Duration;

use serde::Serialize;

use crate::bench::machine::MachineBaseline;
use crate::bench::receiver::HandshakeCounts;
use crate::session::CommandOutput;
use crate::table::format_table;

const HEADERS: &[&str] = &[
    "mode",
    "published/s",
    "delivered/s",
    "p50 ms",
    "p99 ms",
    "cpu ms",
    "memory",
];
const LEGEND: &str = "\
P50, P99  time from the call to its response; for latency, to the event's arrival at the receiver
CPU       time per event, for the nodes, the callers and the receiver together (with --nodes)
MEMORY    highest peak of any node, without its script processes (with --nodes)";

/// The results of one run.
#[derive(Serialize)]
pub(super) struct BenchReport {
    /// The number of nodes that the benchmark started, or `None` for an existing cluster.
    pub(super) nodes: Option<u32>,
    pub(super) payload_bytes: usize,
    pub(super) machine: MachineBaseline,
    pub(super) modes: Vec<ModeResult>,
}

/// The result of one mode.
#[derive(Serialize)]
pub(super) struct ModeResult {
    pub(super) mode: String,
    pub(super) seconds: f64,
    pub(super) published: usize,
    pub(super) delivered: usize,
    pub(super) published_per_second: Option<f64>,
    pub(super) delivered_per_second: Option<f64>,
    pub(super) acknowledged_ms: Option<Percentiles>,
    pub(super) received_ms: Option<Percentiles>,
    pub(super) cpu_ms_per_event: Option<f64>,
    pub(super) node_cpu_ms_per_event: Option<f64>,
    pub(super) node_memory_bytes: Option<u64>,
    pub(super) child_memory_bytes: Option<u64>,
    pub(super) tls_handshakes: Option<HandshakeCounts>,
}

/// Latencies in milliseconds.
#[derive(Clone, Copy, Serialize)]
pub(super) struct Percentiles {
    p50: f64,
    p90: f64,
    p99: f64,
    max: f64,
}

impl Percentiles {
    /// Computes the percentiles by the nearest-rank method. Returns `None` if `times` is empty.
    pub(super) fn from_samples(mut times: Vec<Duration>) -> Option<Self> {
        times.sort_unstable();
        let at = |percent: usize| {
            Some(times[(times.len() * percent).div_ceil(100).checked_sub(1)?].as_secs_f64() * 1e3)
        };
        Some(Self {
            p50: at(50)?,
            p90: at(90)?,
            p99: at(99)?,
            max: at(100)?,
        })
    }
}

impl BenchReport {
    pub(super) fn to_output(&self) -> CommandOutput {
        let MachineBaseline {
            cores,
            fdatasync_per_second,
            http_requests_per_second,
        } = self.machine;
        CommandOutput {
            text: format!(
                "{}\n{LEGEND}\nThis machine: {cores} cores, {fdatasync_per_second:.0} fdatasync/s, \
                 {http_requests_per_second:.0} bare HTTP requests/s over loopback\n",
                format_table(HEADERS, self.modes.iter().map(table_row))
            ),
            json: serde_json::json!(self),
            names: self.modes.iter().map(|measured| measured.mode.clone()).collect(),
        }
    }
}

fn table_row(measured: &ModeResult) -> Vec<String> {
    let number = |value: Option<f64>, digits: usize| value.map(|value| format!("{value:.digits$}"));
    let latency = measured.received_ms.or(measured.acknowledged_ms);
    let cells = [
        Some(measured.mode.clone()),
        number(measured.published_per_second, 0),
        number(measured.delivered_per_second, 0),
        number(latency.map(|latency| latency.p50), 1),
        number(latency.map(|latency| latency.p99), 1),
        number(measured.cpu_ms_per_event, 3),
        measured
            .node_memory_bytes
            .map(|bytes| format!("{} MiB", bytes >> 20)),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_nearest_rank() {
        let compute = |count| Percentiles::from_samples((1..=count).rev().map(Duration::from_secs).collect());
        let seconds = |count| {
            compute(count).map(|found| [found.p50, found.p90, found.p99, found.max].map(|ms| ms / 1e3))
        };

        assert_eq!(seconds(200), Some([100.0, 180.0, 198.0, 200.0]));
        assert_eq!(seconds(1), Some([1.0; 4]));
        assert_eq!(seconds(0), None);
    }
}
