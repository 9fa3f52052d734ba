//! Publishes numbered events, either as fast as they are acknowledged or at a fixed rate.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use pushrail_api::{Client, v1};
use rand::distr::{Alphanumeric, SampleString as _};

use crate::bench::BenchOptions;
use crate::bench::http::HttpPublisher;
use crate::bench::receiver::BenchReceiver;
use crate::bench::tenants::BenchTenants;
use crate::error::CliError;
use crate::session::ErrorContext as _;

/// The minimum payload size, which leaves room for the JSON fields that every generated event has.
pub(super) const PAYLOAD_BYTES_MIN: usize = 128;
/// The size of a generated text. Each payload is a slice of that text, taken at a random offset. The text is large so
/// that consecutive payloads rarely overlap, because overlapping payloads would compress unrealistically well.
const TEXT_BYTES: usize = 4 * 1024 * 1024;

/// Generates the load for one measurement. Calls are distributed round-robin over all nodes that the client knows.
pub(super) struct LoadGenerator<'a> {
    clients: Vec<Client>,
    /// If set, it publishes instead of `clients`.
    http: Option<&'a HttpPublisher>,
    tenants: &'a BenchTenants,
    receiver: &'a BenchReceiver,
    options: &'a BenchOptions,
    text: Vec<u8>,
    generated: Cell<usize>,
    latencies: RefCell<Vec<Duration>>,
}

impl<'a> LoadGenerator<'a> {
    pub(super) fn new(
        client: &Client,
        http: Option<&'a HttpPublisher>,
        tenants: &'a BenchTenants,
        receiver: &'a BenchReceiver,
        options: &'a BenchOptions,
    ) -> Self {
        // This text compresses to about half its size, like a typical JSON document.
        let mut text = String::new();
        while text.len() < TEXT_BYTES {
            text.push_str(" one item with the number ");
            Alphanumeric.append_string(&mut rand::rng(), &mut text, 16);
        }
        Self {
            clients: client.others().chain([client.clone()]).collect(),
            http,
            tenants,
            receiver,
            options,
            text: text.into_bytes(),
            generated: Cell::new(0),
            latencies: RefCell::default(),
        }
    }

    /// The number of events that it takes to reach every webhook.
    pub(super) fn target_count(&self) -> usize {
        self.tenants.webhooks.len() / self.options.fan_out as usize
    }

    /// The number of events generated so far.
    pub(super) fn event_count(&self) -> usize {
        self.generated.get()
    }

    /// Returns the measured times from each publish call to its acknowledgement, and clears them.
    pub(super) fn take_latencies(&self) -> Vec<Duration> {
        self.latencies.take()
    }

    /// Makes one call for each batch size in `sizes`, with up to `callers` calls in flight.
    pub(super) async fn publish_at_max_rate(
        &self,
        callers: u32,
        sizes: impl Iterator<Item = u32>,
    ) -> Result<(), CliError> {
        let calls =
            stream::iter(sizes.enumerate()).map(|(call_index, size)| self.publish_batch(call_index, size));
        calls.buffer_unordered(callers as usize).try_collect().await
    }

    /// Publishes at a fixed rate. A slow response does not delay the next call, because that would understate the
    /// latency.
    pub(super) async fn publish_at_fixed_rate(&self) -> Result<(), CliError> {
        let started_at = tokio::time::Instant::now();
        let step = Duration::from_secs(1) / self.options.rate;
        let offsets = (0..)
            .map(|call_index| step * call_index)
            .take_while(|offset| *offset < self.options.time);
        let ticks = stream::iter(offsets).then(|offset| tokio::time::sleep_until(started_at + offset));
        ticks
            .enumerate()
            .map(Ok)
            .try_for_each_concurrent(None, |(call_index, ())| self.publish_batch(call_index, 1))
            .await
    }

    async fn publish_batch(&self, call_index: usize, size: u32) -> Result<(), CliError> {
        let client = &self.clients[call_index % self.clients.len()];
        let started_at = Instant::now();
        let action = || "publish".to_owned();
        if let Some(http) = self.http {
            http.publish(call_index, &Vec::from_iter((0..size).map(|_| self.next_event())))
                .await?;
        } else if size == 1 {
            client
                .publish(v1::PublishRequest {
                    event: Some(self.next_event()),
                })
                .await
                .with_action(action)?;
        } else {
            let events = (0..size).map(|_| self.next_event()).collect();
            let response = client
                .publish_batch(v1::PublishBatchRequest { events })
                .await
                .with_action(action)?;
            for result in response.results {
                if let Some(v1::publish_result::Result::Error(status)) = result.result {
                    return Err(CliError::new(action(), status.message));
                }
            }
        }
        self.latencies.borrow_mut().push(started_at.elapsed());
        Ok(())
    }

    fn next_event(&self) -> v1::NewEvent {
        let number = self.generated.replace(self.generated.get() + 1);
        // With many tenants, each tenant first gets one event, and later events go to random tenants. With one tenant,
        // events go to the webhooks in turn.
        let target = if self.options.has_many_tenants() && number >= self.target_count() {
            rand::random_range(0..self.target_count())
        } else {
            number % self.target_count()
        };
        let webhook = &self.tenants.webhooks[target * self.options.fan_out as usize];
        let mut payload = self
            .receiver
            .register_published_event(webhook.behavior, self.options.fan_out)
            .into_bytes();
        payload.extend(br#","total":120,"country":"CH","text":""#);
        let length = self.options.size - payload.len() - 2;
        let start = rand::random_range(0..TEXT_BYTES - length);
        payload.reserve_exact(length + 2);
        payload.extend(&self.text[start..start + length]);
        payload.extend(br#""}"#);
        v1::NewEvent {
            tenant: webhook.tenant.clone(),
            event_type: webhook.event_type.clone(),
            content_type: "application/json".to_owned(),
            payload: payload.into(),
            idempotency_key: if self.options.production {
                // The SDKs' keys are random UUIDs, which are scattered over the store.
                format!("{:036x}", rand::random::<u128>())
            } else if self.options.idempotency_keys {
                number.to_string()
            } else {
                String::new()
            },
            ..Default::default()
        }
    }
}
