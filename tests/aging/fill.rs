//! Fills one node with events, and measures it beside a node with a tenth of them and an empty one. The nodes use real
//! disks and default sizes. Their data is kept, so a later run continues the fill, or only measures again.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::{Instant, SystemTime};

use harness::ports::ReservedPort;
use harness::receiver::WebhookReceiver;
use harness::response_script::{ResponseScript, ScriptedResponse};

use crate::nodes::{MEASURED, Nodes};
use crate::report::{Report, format_number};
use crate::requirements::{Finding, compare_timings};
use crate::timings::{self, Timings};
use crate::workload::Workload;
use crate::{MIB, Options};

const TENANTS: usize = 200;
/// The most events that are published before their deliveries are awaited. The receiver keeps them in memory.
const ROUND_EVENTS: usize = 170_000;
/// The share of the fill's events that is delivered in batches. One request for each event would double its time.
const BULK_PERCENT: usize = 95;
/// The number of events for each measurement of throughput. All of them go to webhooks.
const MEASURED_EVENTS: usize = 30_000;

struct FilledNode {
    nodes: Nodes,
    workload: Workload,
    progress_path: PathBuf,
    /// The hour of the simulated day. Each run uses a later one, so that the clock never goes back.
    hour: f64,
}

/// The origin of the clocks, the hour, the receiver's port, and the number of events.
type Progress = (SystemTime, f64, u16, usize);

pub(crate) async fn run(options: &Options, events: u32, report: &mut Report) -> Vec<Finding> {
    let events = events as usize;
    let mut filled = Vec::new();
    // The tenth has the same daily volume for a tenth of the days, so it also has fewer eras.
    let days = options.retention;
    for (name, events, days) in [
        ("empty", 0, 1),
        ("tenth", events / 10, days.div_ceil(10)),
        ("full", events, days),
    ] {
        let mut node = FilledNode::open(options, name, events, days).await;
        node.fill(name, events, days).await;
        filled.push(node);
    }
    // Order: measure after all fills, so that the machine is in the same condition for each node.
    let mut results = Vec::new();
    for node in &mut filled {
        results.push(node.measure(MEASURED_EVENTS.min(events / 10)).await);
        node.save_progress();
    }
    let (times, resources): (Vec<_>, Vec<_>) = results.into_iter().unzip();
    for (title, columns) in [("measurement", &resources), ("time (ms)", &times)] {
        report.start_table([title, "empty", "tenth", "full"]);
        for (row, (name, _)) in columns[0].iter().enumerate() {
            let values = columns.iter().map(|column| format_number(Some(column[row].1)));
            report.add_row([(*name).to_owned()].into_iter().chain(values));
        }
    }
    compare_timings(&times[1], &times[2])
}

impl FilledNode {
    /// Creates a stopped node, or finds the one that an earlier run left.
    async fn open(options: &Options, name: &str, events: usize, days: u32) -> Self {
        let mut nodes = Nodes::new(options, name, 1).await;
        let data = options.out.join(format!("fill/{events}-in-{days}-days"));
        let progress_path = data.with_extension("json");
        symlink(&data, nodes.cluster.node(MEASURED).data_dir()).unwrap();
        let (workload, hour) = if let Ok(saved) = fs::read(&progress_path) {
            let (origin, hour, port, published): Progress = serde_json::from_slice(&saved).unwrap();
            nodes.origin = origin;
            let receiver = WebhookReceiver::start_on(ReservedPort::from_reserved(port)).await;
            (Workload::new(receiver, TENANTS, published), hour + 1.0)
        } else {
            _ = fs::remove_dir_all(&data);
            fs::create_dir_all(&data).unwrap();
            nodes.form_cluster().await;
            let workload = Workload::create(&nodes.api(), TENANTS, options.retention).await;
            workload.create_bulk_destinations(&nodes.api()).await;
            nodes.stop().await;
            (workload, 1.0)
        };
        // A few deliveries fail, so that the searches for failures have results.
        let script = ResponseScript::from_fn(|seen| {
            ScriptedResponse::status(if seen.for_path % 100 == 99 { 400 } else { 200 })
        });
        for endpoint in &workload.endpoints {
            workload.receiver.set_script(&endpoint.path, script.clone());
        }
        let node = Self {
            nodes,
            workload,
            progress_path,
            hour,
        };
        node.save_progress();
        node
    }

    /// Publishes the events that the node lacks, and leaves it stopped.
    async fn fill(&mut self, name: &str, events: usize, days: u32) {
        for day in 1..=days {
            let Self { nodes, workload, .. } = self;
            nodes.set_clocks(day, self.hour);
            let target = events * day as usize / days as usize;
            if workload.published >= target {
                continue;
            }
            let started_at = Instant::now();
            nodes.start(&[MEASURED]).await;
            while self.workload.published < target {
                let count = ROUND_EVENTS.min(target - self.workload.published);
                self.workload
                    .publish_batches(&self.nodes.api(), count, BULK_PERCENT)
                    .await;
                self.save_progress();
            }
            let nodes = &mut self.nodes;
            nodes
                .wait_for_all("state_unsealed_eras", |eras| eras == 0.0)
                .await;
            nodes
                .wait_for_all("rocksdb_background_jobs", |jobs| jobs == 0.0)
                .await;
            println!(
                "{name}, day {day}: {target} events, {:.0} MiB of disk, {:.0} MiB of memory, {:.0?}",
                nodes.files().bytes() / MIB,
                nodes.memory_bytes() / MIB,
                started_at.elapsed()
            );
            nodes.stop().await;
        }
    }

    fn save_progress(&self) {
        let port = self.workload.receiver.address().port();
        let progress: Progress = (self.nodes.origin, self.hour, port, self.workload.published);
        let partial = self.progress_path.with_extension("partial");
        fs::write(&partial, serde_json::to_vec(&progress).unwrap()).unwrap();
        fs::rename(partial, &self.progress_path).unwrap();
    }

    /// Returns the node's timings, and its other measurements. Each throughput is measured with `events` more events.
    async fn measure(&mut self, events: usize) -> (Timings, Vec<(&'static str, f64)>) {
        let Self { nodes, workload, .. } = self;
        let mut resources = vec![
            ("events", workload.published as f64),
            ("files", nodes.files().count()),
            ("disk (MiB)", nodes.files().bytes() / MIB),
            ("state (MiB)", nodes.files().into_state().bytes() / MIB),
        ];
        nodes.start(&[MEASURED]).await;
        let mut times = vec![timings::start_up(nodes, MEASURED).await];
        nodes.cluster.wait_until_ready().await;
        resources.push(("memory after start-up (MiB)", nodes.memory_bytes() / MIB));
        times.extend(timings::searches(nodes, workload, workload.published).await);
        let rate = |started_at: Instant| events as f64 / started_at.elapsed().as_secs_f64();
        let started_at = Instant::now();
        workload.publish(&nodes.api(), events).await;
        resources.push(("deliveries per second, single publishes", rate(started_at)));
        let started_at = Instant::now();
        workload.publish_batches(&nodes.api(), events, 0).await;
        resources.push(("deliveries per second, batches", rate(started_at)));
        resources.push(("memory after the load (MiB)", nodes.memory_bytes() / MIB));
        nodes.stop().await;
        (times, resources)
    }
}
