//! The benchmark modes: the load that each one generates, and which part of it is timed.

use std::iter;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use pushrail_api::Client;

use crate::bench::BenchOptions;
use crate::bench::load::LoadGenerator;
use crate::bench::nodes::LocalCluster;
use crate::bench::receiver::BenchReceiver;
use crate::bench::report::{ModeResult, Percentiles};
use crate::bench::tenants::BenchTenants;
use crate::error::CliError;

const CALLERS: u32 = 64;
const BATCH_CALLERS: u32 = 8;

/// A kind of load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum BenchMode {
    /// Publish single events while destinations are paused
    Publish,
    /// Publish in batches while destinations are paused
    PublishBatches,
    /// Publish single events while they are delivered
    Deliver,
    /// Publish in batches while the events are delivered
    DeliverBatches,
    /// Deliver a backlog
    Drain,
    /// Publish at a steady rate, and measure how long each event takes to reach the receiver
    Latency,
}

impl BenchMode {
    /// Returns the mode's name on the command line.
    pub(super) fn name(self) -> String {
        self.to_possible_value()
            .expect("no benchmark mode should be hidden from the command line")
            .get_name()
            .to_owned()
    }
}

/// The context of one measurement.
pub(super) struct BenchRun<'a> {
    pub(super) client: &'a Client,
    /// The nodes, if the benchmark started them.
    pub(super) nodes: Option<&'a LocalCluster>,
    pub(super) tenants: &'a BenchTenants,
    pub(super) receiver: &'a BenchReceiver,
    pub(super) options: &'a BenchOptions,
}

impl BenchRun<'_> {
    pub(super) async fn measure(&self, mode: BenchMode) -> Result<ModeResult, CliError> {
        let http = self.nodes.and_then(|nodes| nodes.http.as_ref());
        let load = LoadGenerator::new(self.client, http, self.tenants, self.receiver, self.options);
        self.prepare(mode, &load).await?;
        load.take_latencies();
        self.receiver.take_tls_handshake_counts();
        let published = load.event_count();
        let arrived = self.receiver.arrived_count();
        let started_at = Instant::now();
        let cpu_before = self.nodes.and_then(LocalCluster::cpu_time);

        self.run_timed_phase(mode, &load).await?;

        let seconds = started_at.elapsed().as_secs_f64();
        let cpu = self
            .nodes
            .and_then(|nodes| Some(nodes.cpu_time()?.since(cpu_before?)));
        let published = load.event_count() - published;
        let delivered = self.receiver.arrived_count() - arrived;
        let rate = |count: usize| (count > 0).then(|| count as f64 / seconds);
        let per_event = |time: Duration| {
            time.as_secs_f64() * 1e3 / published.max(delivered / self.options.fan_out as usize).max(1) as f64
        };
        let measured = ModeResult {
            mode: mode.name(),
            seconds,
            published,
            delivered,
            published_per_second: rate(published),
            delivered_per_second: rate(delivered),
            acknowledged_ms: Percentiles::from_samples(load.take_latencies()),
            // Report the latency to the receiver only in the `latency` mode. Under full load, that latency would only
            // reflect the length of the backlog.
            received_ms: Percentiles::from_samples(self.receiver.latencies(arrived))
                .filter(|_| mode == BenchMode::Latency),
            cpu_ms_per_event: cpu.map(|cpu| per_event(cpu.nodes + cpu.benchmark)),
            node_cpu_ms_per_event: cpu.map(|cpu| per_event(cpu.nodes)),
            node_memory_bytes: self.nodes.and_then(LocalCluster::peak_memory_bytes),
            child_memory_bytes: self.nodes.and_then(LocalCluster::peak_child_memory_bytes),
            tls_handshakes: self.receiver.take_tls_handshake_counts(),
        };
        if self.nodes.is_none() {
            // The next benchmark mode uses the same cluster. Wait until this mode's backlog has been delivered, so that
            // it does not slow down the next mode.
            self.resume_and_drain_backlog().await?;
        }
        Ok(measured)
    }

    async fn prepare(&self, mode: BenchMode, load: &LoadGenerator<'_>) -> Result<(), CliError> {
        // Warm up by sending one event to each destination. This confirms that the destination's shard has an owner,
        // and opens the connections.
        load.publish_at_max_rate(CALLERS, iter::repeat_n(1, load.target_count()))
            .await?;
        if let Some(warm_up) = self.options.warm_up {
            let until = Instant::now() + warm_up;
            let sizes = iter::repeat(1).take_while(|_| Instant::now() < until);
            load.publish_at_max_rate(CALLERS, sizes).await?;
        }
        self.receiver.wait_for_all_events().await?;
        if matches!(
            mode,
            BenchMode::Publish | BenchMode::PublishBatches | BenchMode::Drain
        ) {
            self.tenants.pause_webhooks(self.client).await?;
        }
        if mode == BenchMode::Drain {
            let BenchOptions { backlog, batch, .. } = *self.options;
            let sizes = (0..backlog)
                .step_by(batch as usize)
                .map(|generated| batch.min(backlog - generated));
            load.publish_at_max_rate(BATCH_CALLERS, sizes).await?;
        }
        Ok(())
    }

    async fn run_timed_phase(&self, mode: BenchMode, load: &LoadGenerator<'_>) -> Result<(), CliError> {
        let until = Instant::now() + self.options.time;
        let saturate = |callers, size| {
            let sizes = iter::repeat(size).take_while(move |_| Instant::now() < until);
            load.publish_at_max_rate(self.options.callers.unwrap_or(callers), sizes)
        };
        match mode {
            BenchMode::Publish | BenchMode::Deliver => saturate(CALLERS, 1).await,
            BenchMode::PublishBatches | BenchMode::DeliverBatches => {
                saturate(BATCH_CALLERS, self.options.batch).await
            }
            BenchMode::Drain => self.resume_and_drain_backlog().await,
            BenchMode::Latency => {
                load.publish_at_fixed_rate().await?;
                self.receiver.wait_for_all_events().await
            }
        }
    }

    async fn resume_and_drain_backlog(&self) -> Result<(), CliError> {
        self.tenants.resume_webhooks(self.client).await?;
        self.receiver.wait_for_all_events().await
    }
}
