//! Runs three nodes through the simulated days. By day, they receive events and have the default time for erasures. At
//! night, they restart with short intervals, so that erasures and the comparison finish before the clocks advance.

use std::future::ready;

use harness::eventually::eventually;

use crate::backups::Backups;
use crate::ledger::Ledger;
use crate::nodes::{Files, MEASURED, Nodes};
use crate::report::{Report, format_number};
use crate::requirements::{COLUMNS, Day, Finding, Measurements, ROW_BYTES_PER_EVENT};
use crate::timings::{self, Timings};
use crate::workload::Workload;
use crate::{MIB, Options, TIMEOUT, plot};

const ALL: [u64; 3] = [1, 2, 3];
/// The node that has the outages and loses its disk, and the other nodes.
const FAILING: u64 = 3;
const HEALTHY: [u64; 2] = [1, 2];
/// The disk space for sizes that no setting shrinks: two log files, and the headroom that a snapshot needs.
const FIXED_BYTES: f64 = 32.0 * MIB;
const TIMING_ROUNDS: u32 = 5;
/// The lines that a node logs about its work.
const ERASED: &[&str] = &["erased data was removed from the disk", "Payloads"];
const KEYS_ERASED: &[&str] = &["erased data was removed from the disk", "Keys"];
const WAITING: &[&str] = &["erasure is waiting for a lagging node"];
const COMPARED: &[&str] = &["finished comparing"];
const COMPARING: &[&str] = &["starting a comparison"];
const COPIED: &[&str] = &["snapshot installed"];

struct Simulation<'a> {
    options: &'a Options,
    nodes: Nodes,
    workload: Workload,
    backups: Backups,
    ledger: Ledger,
    measurements: Measurements,
    /// The state's files at the last backup.
    backed_up: Files,
    /// The snapshots that the measured node has installed.
    copies: usize,
    day: u32,
    today: Day,
}

pub(crate) async fn run(options: &Options, report: &mut Report) -> Vec<Finding> {
    let mut simulation = Simulation::start(options).await;
    report.add_line(&format!(
        "{} events a day for {} tenants, kept for {} days.",
        options.events_per_day,
        simulation.workload.endpoints.len(),
        options.retention
    ));
    report.start_table(["day"].into_iter().chain(COLUMNS.map(|(title, _)| title)));
    for number in 1..=options.days {
        let day = simulation.run_day(number).await;
        report.add_row(
            [number.to_string()]
                .into_iter()
                .chain(COLUMNS.map(|(_, value)| format_number(value(&day)))),
        );
        let days = &mut simulation.measurements.days;
        days.push(day);
        let charts = COLUMNS.map(|(title, value)| (title, days.iter().map(value).collect()));
        std::fs::write(options.out.join("plot.svg"), plot::render(&charts)).unwrap();
    }
    let stored = simulation.account_for_events().await;
    report.add_line(&format!(
        "\nAll {} events were delivered. Each node and the restored backup have exactly the {stored} that have not \
         expired. Each disk had {:.0} MiB.",
        simulation.workload.published,
        disk_bytes(&simulation.measurements) / MIB
    ));
    simulation.run_unbroken().await;
    let memory: Vec<_> = simulation
        .measurements
        .memory
        .iter()
        .map(|bytes| format!("{:.0}", bytes / MIB))
        .collect();
    report.add_line(&format!(
        "Memory in the unbroken run, in MiB: {}.",
        memory.join(", ")
    ));
    simulation.measurements.judge()
}

impl<'a> Simulation<'a> {
    async fn start(options: &'a Options) -> Self {
        let measurements = Measurements {
            retention_days: options.retention as usize,
            events_per_day: options.events_per_day as usize,
            ..Measurements::default()
        };
        let backups = Backups::start(options).await;
        let mut nodes = Nodes::new(options, "node", 3).await;
        for id in ALL {
            nodes.replace_disk(id, disk_bytes(&measurements));
        }
        nodes.cluster.faults(MEASURED).count_io().unwrap();
        nodes.configure("disk.reserve=1MiB");
        // Nodes that stop together would otherwise wait several seconds for each other.
        nodes.configure("shutdown.limit=1s");
        // At this rate, a round of the scrub spans several restarts.
        let rate = f64::from(options.events_per_day) * ROW_BYTES_PER_EVENT / 6.0;
        nodes.configure(&format!("state.scrub_bytes_per_second={rate:.0}B"));
        nodes.form_cluster().await;
        // Versions without eras reject this setting.
        if nodes.metric(MEASURED, "state_eras").await.is_some() {
            nodes.configure("state.memory_bytes=4MiB");
        }
        let tenants = (measurements.events_per_day / 100).clamp(20, 2000);
        let workload = Workload::create(&nodes.api(), tenants, options.retention).await;
        nodes.stop().await;
        Self {
            options,
            nodes,
            workload,
            backups,
            ledger: Ledger::default(),
            measurements,
            backed_up: Files::default(),
            copies: 0,
            day: 0,
            today: Day::default(),
        }
    }

    /// Runs one day. The nodes are stopped before and after it.
    async fn run_day(&mut self, day: u32) -> Day {
        self.day = day;
        let before = self.nodes.io_counts();
        self.run_daytime().await;
        self.run_night().await;
        let after = self.nodes.io_counts();
        let files = self.nodes.files();
        let retention = self.options.retention;
        if day == retention / 10 {
            self.nodes.copy_disks();
        }
        if day == retention && retention >= 10 {
            self.measure_timings().await;
        }
        Day {
            read: (after.read - before.read) as f64,
            written: (after.written - before.written) as f64,
            sent: (after.sent - before.sent) as f64,
            file_count: files.count(),
            disk: files.bytes(),
            state: files.into_state().bytes(),
            ..std::mem::take(&mut self.today)
        }
    }

    async fn run_daytime(&mut self) {
        let disk_bytes = disk_bytes(&self.measurements);
        self.nodes.resize_disks(disk_bytes);
        self.nodes
            .configure(&format!("disk.reserve={:.0}B", disk_bytes / 10.0));
        let yesterday = self.nodes.files();
        // Each morning begins earlier than the last, so that the machine's speed does not decide what expires by day.
        let hour = 2.0 - 2.0 * f64::from(self.day) / f64::from(self.options.days);
        self.start_by_day(hour, &ALL).await;
        self.publish_hours(12).await;
        self.nodes.wait_until_sealed(&yesterday).await;
        self.today.backup = self.backups.back_up(self.nodes.cluster.node(MEASURED));
        let files = self.nodes.files().into_state();
        self.today.is_first_backup = self.backed_up.count() == 0.0;
        self.today.new_files = files.bytes_since(&self.backed_up);
        self.backed_up = files;
        self.publish_hours(6).await;
        if self.day % 10 == 2 {
            self.run_outage().await;
        } else {
            self.publish_hours(6).await;
        }
        if self.day == self.options.days * 4 / 5 {
            self.nodes.wait_for_catch_up().await;
            self.nodes.cluster.kill(FAILING);
            self.nodes.replace_disk(FAILING, disk_bytes);
            self.today.copies_after_disk_loss = Some(self.rejoin().await);
        }
        self.stop().await;
    }

    /// Keeps a node away for six hours, with three elections. The outage includes the time at which the other nodes
    /// begin to erase the keys of the morning's private events.
    async fn run_outage(&mut self) {
        let [waits, passes] = [WAITING, KEYS_ERASED].map(|line| self.nodes.count_log_lines(MEASURED, line));
        for hour in [8.5, 14.1, 14.5] {
            self.stop().await;
            self.start_by_day(hour, &HEALTHY).await;
            self.publish_hours(2).await;
        }
        // An erasure that ignored the absent node would purge the log only after a grace period.
        if self.nodes.metric(MEASURED, "key_erasure_pending").await.is_some() {
            eventually("the erasure waits or finishes", TIMEOUT, || {
                let has_decided = self.nodes.count_log_lines(MEASURED, WAITING) > waits
                    || self.nodes.count_log_lines(MEASURED, KEYS_ERASED) > passes;
                ready(has_decided.then_some(()).ok_or_else(String::new))
            })
            .await;
        }
        self.today.copies_after_outage = Some(self.rejoin().await);
    }

    /// Starts the failed node, and returns the number of full copies that it needed.
    async fn rejoin(&mut self) -> f64 {
        let before = self.nodes.count_log_lines(FAILING, COPIED);
        self.nodes.start(&[FAILING]).await;
        self.nodes.cluster.wait_until_ready().await;
        (self.nodes.count_log_lines(FAILING, COPIED) - before) as f64
    }

    async fn run_night(&mut self) {
        self.nodes.configure("raft.erase_within=4s");
        self.nodes.configure("state.verify_every=20s");
        self.nodes.set_clocks(self.day, 22.0);
        let comparisons = self.nodes.count_log_lines(MEASURED, COMPARED);
        let started = self.nodes.count_log_lines(MEASURED, COMPARING);
        self.nodes.start(&ALL).await;
        let expired = self.day.saturating_sub(self.options.retention);
        self.ledger
            .expire(&self.nodes.api(), &self.workload, expired)
            .await;
        self.wait_for_log(MEASURED, COMPARED, comparisons).await;
        let read = self.nodes.metric(MEASURED, "verification_read_bytes_total").await;
        // A slow night has several comparisons.
        let started = self.nodes.count_log_lines(MEASURED, COMPARING) - started;
        self.today.compared = read.map(|bytes| bytes / started as f64);
        for name in [
            "key_erasure_pending",
            "erasure_pending",
            "state_mismatch",
            "state_unsealed_eras",
        ] {
            self.nodes.wait_for_all(name, |value| value == 0.0).await;
        }
        // An era can include the first events of the next day, and then expires a day later.
        let eras_max = f64::from(self.options.retention + 1);
        self.nodes
            .wait_for_all("state_eras", |eras| eras <= eras_max)
            .await;
        if self.day % 5 == 3 {
            self.erase_one_event().await;
        }
        self.today.events_stored = self.nodes.metric(MEASURED, "state_event_bytes").await;
        self.stop().await;
    }

    async fn erase_one_event(&mut self) {
        let passes = ALL.map(|id| self.nodes.count_log_lines(id, ERASED));
        let before = self.rewritten_bytes().await;
        let age = self.day.min(self.options.retention) / 2;
        self.ledger
            .erase_one(&self.nodes.api(), &self.workload, self.day - age)
            .await;
        for (id, passes) in ALL.into_iter().zip(passes) {
            self.wait_for_log(id, ERASED, passes).await;
        }
        self.today.erasure = Some(self.rewritten_bytes().await - before);
    }

    /// Counts all writes if the binary has no metric for those of erasures. The node is otherwise idle.
    async fn rewritten_bytes(&mut self) -> f64 {
        let counted = self.nodes.metric(MEASURED, "erasure_rewritten_bytes_total").await;
        counted.unwrap_or(self.nodes.io_counts().written as f64)
    }

    /// Times the copies with a tenth of the data and the full disks in turns, because the machine's speed varies.
    async fn measure_timings(&mut self) {
        let (mut tenth, mut full) = (Vec::new(), Vec::new());
        for round in 0..TIMING_ROUNDS {
            let hour = 22.5 + f64::from(round) / 20.0;
            self.nodes.mount_copies();
            tenth.push(self.time_day(self.day / 10, hour).await);
            self.nodes.unmount_copies();
            full.push(self.time_day(self.day, hour).await);
        }
        self.measurements.timings = Some([tenth, full].map(|rounds| timings::medians(&rounds)));
        // A round of the scrub may have ended in a process that was killed.
        self.measurements.scrubs.push((0.0, true));
    }

    /// Times the nodes once, with the data that they had at the end of `day`.
    async fn time_day(&mut self, day: u32, hour: f64) -> Timings {
        self.configure_daytime();
        self.nodes.set_clocks(day, hour);
        self.nodes.start(&ALL).await;
        let events = self.workload.published * day as usize / self.day as usize;
        // An untimed pass opens the files, as on a node that has been running. Otherwise, the order of the searches
        // would decide which of them open files. The cache is too small to keep the rows.
        timings::searches(&mut self.nodes, &self.workload, events).await;
        let mut times = timings::searches(&mut self.nodes, &self.workload, events).await;
        // The first page of a scan has a constant limit on rows, which a tenth of this data does not reach.
        times.retain(|(name, _)| !name.ends_with("(scan)"));
        times.push(timings::start_up(&mut self.nodes, FAILING).await);
        times.push(timings::failover(&mut self.nodes).await);
        self.nodes.stop().await;
        times
    }

    /// Checks the events of every node and of a last backup, and returns their number. Leaves the nodes running.
    async fn account_for_events(&mut self) -> usize {
        // In the unbroken run that follows, nothing expires, and only this limit shortens the log.
        self.nodes
            .resize_disks(disk_bytes(&self.measurements) * f64::from(self.options.days));
        self.nodes.configure("raft.log_entries_max=1000");
        self.start_by_day(23.0, &ALL).await;
        for api in self.nodes.cluster.apis() {
            self.ledger.assert_stored(&api, &self.workload).await;
        }
        self.backups.back_up(self.nodes.cluster.node(MEASURED));
        let mut restored = Nodes::new(self.options, "restored", 1).await;
        self.backups.restore(restored.cluster.node(MEASURED));
        restored.set_clocks(self.day, 23.5);
        restored.start(&[MEASURED]).await;
        self.ledger.assert_stored(&restored.api(), &self.workload).await
    }

    /// Publishes a fifth of all events again without a restart, because restarts hide growing memory.
    async fn run_unbroken(&mut self) {
        for _ in 0..self.options.days / 5 {
            self.publish_hours(24).await;
            self.measurements.memory.push(self.nodes.memory_bytes());
        }
        self.nodes.cluster.assert_no_crashes();
    }

    async fn start_by_day(&mut self, hour: f64, ids: &[u64]) {
        self.configure_daytime();
        self.nodes.set_clocks(self.day, hour);
        self.nodes.start(ids).await;
    }

    fn configure_daytime(&mut self) {
        self.nodes.configure("raft.erase_within=24h");
        self.nodes.configure("state.verify_every=0s");
    }

    /// Publishes this many hours' worth of events.
    async fn publish_hours(&mut self, hours: usize) {
        let count = self.measurements.events_per_day * hours / 24;
        let events = self.workload.publish(&self.nodes.api(), count).await;
        self.ledger.add(self.day, events);
    }

    /// Records the counters that a restart resets, and stops the nodes.
    async fn stop(&mut self) {
        let nodes = &mut self.nodes;
        nodes.wait_for_catch_up().await;
        self.today.memory = self.today.memory.max(nodes.memory_bytes());
        // The night's erasure does not wait for a node that is slow to start. A snapshot then replaces that node's files,
        // so its backups and its scrub begin again.
        let copies = nodes.count_log_lines(MEASURED, COPIED);
        let was_replaced = std::mem::replace(&mut self.copies, copies) != copies;
        if was_replaced {
            self.backed_up = Files::default();
        }
        let scrubbed = nodes.metric(MEASURED, "scrub_bytes_total").await;
        let rounds = nodes.metric(MEASURED, "scrub_rounds_total").await;
        self.measurements
            .scrubs
            .push((scrubbed.unwrap_or(0.0), was_replaced || rounds > Some(0.0)));
        let written = nodes.metric(MEASURED, "state_event_written_bytes_total").await;
        let files = nodes.files();
        nodes.stop().await;
        // The metric misses the last flush, so all files of that flush count as event files.
        let flushed = nodes.files().into_state().bytes_since(&files);
        self.today.events_written =
            written.map(|bytes| bytes + flushed + self.today.events_written.unwrap_or(0.0));
    }

    /// Waits until a node has logged a line more than `before` times.
    async fn wait_for_log(&mut self, id: u64, line: &[&str], before: usize) {
        eventually(line[0], TIMEOUT, || {
            self.nodes.cluster.assert_no_crashes();
            let count = self.nodes.count_log_lines(id, line) - before;
            ready((count > 0).then_some(()).ok_or(format!("not on node {id}")))
        })
        .await;
    }
}

/// Returns the size of a disk: 1.4 times the live data, plus a day of log, which is purged only at night.
fn disk_bytes(measurements: &Measurements) -> f64 {
    let log = measurements.events_per_day as f64 * ROW_BYTES_PER_EVENT;
    let daily = measurements.daily_bytes(|day| Some(day.state)).unwrap_or(log);
    1.4 * daily * measurements.retention_days as f64 + log + FIXED_BYTES
}
