//! The benchmark modes: the load that each one generates, and which part of it is timed.

use std::iter;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use pushrail_api::Client;

use crate::bench::Options;
use crate::bench::load::Load;
use crate::bench::nodes::Nodes;
use crate::bench::receiver::Receiver;
use crate::bench::report::{Measured, Percentiles};
use crate::bench::tenants::Tenants;
use crate::error::CliError;

const CALLERS: u32 = 64;
const BATCH_CALLERS: u32 = 8;

/// A kind of load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Mode {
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

impl Mode {
    /// Returns the mode's name on the command line.
    pub(super) fn name(self) -> String {
        self.to_possible_value()
            .expect("no benchmark mode should be hidden from the command line")
            .get_name()
            .to_owned()
    }
}

/// The context of one measurement.
pub(super) struct Run<'a> {
    pub(super) client: &'a Client,
    /// The nodes, if the benchmark started them.
    pub(super) nodes: Option<&'a Nodes>,
    pub(super) tenants: &'a Tenants,
    pub(super) receiver: &'a Receiver,
    pub(super) options: &'a Options,
}

impl Run<'_> {
    pub(super) async fn measure(&self, mode: Mode) -> Result<Measured, CliError> {
        let load = Load::new(self.client, self.tenants, self.receiver, self.options);
        self.prepare(mode, &load).await?;
        load.take_latencies();
        self.receiver.take_handshakes();
        let (published, arrived) = (load.events(), self.receiver.arrived());
        let (began, cpu_before) = (Instant::now(), self.nodes.and_then(Nodes::cpu_time));

        self.work(mode, &load).await?;

        let seconds = began.elapsed().as_secs_f64();
        let cpu = self
            .nodes
            .and_then(|nodes| Some(nodes.cpu_time()?.since(cpu_before?)));
        let (published, delivered) = (load.events() - published, self.receiver.arrived() - arrived);
        let rate = |count: usize| (count > 0).then(|| count as f64 / seconds);
        let per_event = |time: Duration| time.as_secs_f64() * 1e3 / published.max(delivered).max(1) as f64;
        let measured = Measured {
            mode: mode.name(),
            seconds,
            published,
            delivered,
            published_per_second: rate(published),
            delivered_per_second: rate(delivered),
            acknowledged_ms: Percentiles::of(load.take_latencies()),
            // Report the latency to the receiver only in the `latency` mode. Under full load, that latency would only
            // reflect the length of the backlog.
            received_ms: Percentiles::of(self.receiver.latencies(arrived)).filter(|_| mode == Mode::Latency),
            cpu_ms_per_event: cpu.map(|cpu| per_event(cpu.nodes + cpu.benchmark)),
            node_cpu_ms_per_event: cpu.map(|cpu| per_event(cpu.nodes)),
            node_memory_bytes: self.nodes.and_then(Nodes::peak_memory_bytes),
            tls_handshakes: self.receiver.take_handshakes(),
        };
        if self.nodes.is_none() {
            // The next benchmark mode uses the same cluster. Wait until this mode's backlog has been delivered, so that
            // it does not slow down the next mode.
            self.drain().await?;
        }
        Ok(measured)
    }

    async fn prepare(&self, mode: Mode, load: &Load<'_>) -> Result<(), CliError> {
        // Warm up by sending one event to each destination. This confirms that the destination's shard has an owner,
        // and opens the connections.
        load.saturate(CALLERS, iter::repeat_n(1, self.tenants.webhooks.len()))
            .await?;
        self.receiver.await_all().await?;
        if matches!(mode, Mode::Publish | Mode::PublishBatches | Mode::Drain) {
            self.tenants.pause(self.client).await?;
        }
        if mode == Mode::Drain {
            let Options { backlog, batch, .. } = *self.options;
            let sizes = (0..backlog)
                .step_by(batch as usize)
                .map(|made| batch.min(backlog - made));
            load.saturate(BATCH_CALLERS, sizes).await?;
        }
        Ok(())
    }

    async fn work(&self, mode: Mode, load: &Load<'_>) -> Result<(), CliError> {
        let until = Instant::now() + self.options.time;
        let saturate = |callers, size| {
            let sizes = iter::repeat(size).take_while(move |_| Instant::now() < until);
            load.saturate(self.options.callers.unwrap_or(callers), sizes)
        };
        match mode {
            Mode::Publish | Mode::Deliver => saturate(CALLERS, 1).await,
            Mode::PublishBatches | Mode::DeliverBatches => saturate(BATCH_CALLERS, self.options.batch).await,
            Mode::Drain => self.drain().await,
            Mode::Latency => {
                load.steady().await?;
                self.receiver.await_all().await
            }
        }
    }

    async fn drain(&self) -> Result<(), CliError> {
        self.tenants.resume(self.client).await?;
        self.receiver.await_all().await
    }
}
