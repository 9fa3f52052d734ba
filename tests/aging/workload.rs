//! The tenants and their events. An event's content follows from its number, so checks need no copy of it.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use harness::api_client::{ApiClient, WebhookSpec, incompressible_bytes};
use harness::audit::{WebhookEndpoint, wait_until_drained};
use harness::receiver::WebhookReceiver;
use pushrail_api::v1;
use serde_json::json;
use tonic::Status;

use crate::TIMEOUT;
use crate::nodes::{DAY_SECONDS, retry};

pub(crate) const DESTINATION: &str = "hook";
pub(crate) const EVENT_TYPE: &str = "order.paid";
/// The name of the destination that receives batches, and the type of its events.
const BULK: &str = "bulk";
const PAYLOAD_BYTES: usize = 1024;
/// The incompressible part of a payload. It exceeds the 512 bytes from which the store uses blob files.
const RANDOM_BYTES: usize = 560;
/// The recipient of private events. The test never decrypts them.
const RECIPIENT: &str = "age1ejvh2sgun7844d4lsxtm9htcqlwmpank5g2fvhv8adlvsg7xm9wswflkkn";
/// The number of concurrent single publishes, and of concurrent batches.
const CALLERS: usize = 32;
const BATCH_CALLERS: usize = 4;
const BATCH_EVENTS: usize = 400;

pub(crate) struct Workload {
    pub(crate) endpoints: Vec<WebhookEndpoint>,
    pub(crate) receiver: Arc<WebhookReceiver>,
    /// The number of the next event.
    pub(crate) published: usize,
}

impl Workload {
    /// Describes tenants whose webhooks point at `receiver`, without creating them.
    pub(crate) fn new(receiver: WebhookReceiver, tenants: usize, published: usize) -> Self {
        let receiver = Arc::new(receiver);
        let endpoints = (0..tenants).map(|index| WebhookEndpoint {
            tenant: format!("tenant-{index}"),
            destination: DESTINATION.to_owned(),
            receiver: Arc::clone(&receiver),
            path: format!("/{index}"),
        });
        Self {
            endpoints: endpoints.collect(),
            receiver,
            published,
        }
    }

    /// Creates tenants with one webhook each. Every twentieth tenant has private payloads.
    pub(crate) async fn create(api: &ApiClient, tenants: usize, retention_days: u32) -> Self {
        let workload = Self::new(WebhookReceiver::start().await, tenants, 0);
        let period = Some(prost_types::Duration {
            seconds: i64::from(retention_days * DAY_SECONDS),
            nanos: 0,
        });
        for (index, WebhookEndpoint { tenant, path, .. }) in workload.endpoints.iter().enumerate() {
            let request = v1::CreateTenantRequest {
                tenant: tenant.clone(),
                retention: Some(v1::Retention {
                    events: period,
                    attempts: period,
                    ..Default::default()
                }),
                recipients: Vec::from_iter(workload.is_private(index).then(|| RECIPIENT.to_owned())),
                request_id: tenant.clone(),
                ..Default::default()
            };
            let webhook = WebhookSpec::new(tenant, DESTINATION, &workload.receiver.url(path));
            retry("create a tenant", async || {
                api.tenants().create(request.clone()).await
            })
            .await;
            retry("create a webhook", async || api.create_webhook(&webhook).await).await;
            retry("create a route", async || {
                api.create_route(tenant, EVENT_TYPE, DESTINATION).await
            })
            .await;
        }
        workload
    }

    /// Gives each tenant a second destination, which receives batches of CloudEvents.
    pub(crate) async fn create_bulk_destinations(&self, api: &ApiClient) {
        let settings =
            json!({"url": self.receiver.url("/bulk"), "mode": "batch", "batch": {"wait": "500ms"}});
        for WebhookEndpoint { tenant, .. } in &self.endpoints {
            let request = v1::CreateDestinationRequest {
                tenant: tenant.clone(),
                destination: BULK.to_owned(),
                kind: "cloudevents".to_owned(),
                settings: settings.to_string(),
                request_id: format!("{tenant}-{BULK}"),
                ..Default::default()
            };
            retry("create a destination", async || {
                api.destinations().create(request.clone()).await
            })
            .await;
            retry("create a route", async || {
                api.create_route(tenant, BULK, BULK).await
            })
            .await;
        }
    }

    /// Publishes single events, checks that they arrive, and returns their numbers by id.
    pub(crate) async fn publish(&mut self, api: &ApiClient, count: usize) -> HashMap<String, usize> {
        let numbers = self.take_numbers(count);
        let publish = async |number: usize| {
            let call = async || api.publish(self.event(number)).await;
            let id = retry("publish an event", call).await.event;
            if number.is_multiple_of(97) {
                assert_eq!(retry("repeat an idempotency key", call).await.event, id);
            }
            (id, number)
        };
        let events: HashMap<_, _> = stream::iter(numbers)
            .map(publish)
            .buffer_unordered(CALLERS)
            .collect()
            .await;
        assert_eq!(events.len(), count, "every event has its own id");
        wait_until_drained(api, &self.endpoints, TIMEOUT).await.unwrap();
        let mut missing = events.clone();
        for request in self.receiver.requests() {
            if let Some(number) = missing.remove(&request.webhook_id) {
                assert_eq!(request.path, self.endpoint(number).path);
                assert_eq!(request.body, payload(number));
            }
        }
        assert!(missing.is_empty(), "events did not arrive: {missing:?}");
        self.receiver.clear_requests();
        events
    }

    /// Publishes events in batches, and waits until their deliveries have finished. `bulk_percent` of each tenant's
    /// events go to its bulk destination.
    pub(crate) async fn publish_batches(&mut self, api: &ApiClient, count: usize, bulk_percent: usize) {
        let event = |this: &Self, number: usize| {
            let mut event = this.event(number);
            if number / this.endpoints.len() % 100 < bulk_percent {
                BULK.clone_into(&mut event.event_type);
            }
            event
        };
        let numbers: Vec<usize> = self.take_numbers(count).collect();
        let publish = async |batch: &[usize]| {
            let events = batch.iter().map(|number| event(self, *number)).collect();
            let response = api
                .publisher()
                .publish_batch(v1::PublishBatchRequest { events })
                .await?;
            for result in response.into_inner().results {
                if let Some(v1::publish_result::Result::Error(error)) = result.result {
                    return Err(Status::unknown(error.message));
                }
            }
            Ok(())
        };
        stream::iter(numbers.chunks(BATCH_EVENTS))
            .for_each_concurrent(BATCH_CALLERS, |batch| {
                retry("publish a batch", async move || publish(batch).await)
            })
            .await;
        let bulk = self
            .endpoints
            .iter()
            .filter(|_| bulk_percent > 0)
            .map(|endpoint| WebhookEndpoint {
                destination: BULK.to_owned(),
                ..endpoint.clone()
            });
        let all: Vec<_> = bulk.chain(self.endpoints.clone()).collect();
        wait_until_drained(api, &all, TIMEOUT).await.unwrap();
        self.receiver.clear_requests();
    }

    fn take_numbers(&mut self, count: usize) -> Range<usize> {
        self.published += count;
        self.published - count..self.published
    }

    fn event(&self, number: usize) -> v1::NewEvent {
        v1::NewEvent {
            tenant: self.endpoint(number).tenant.clone(),
            event_type: EVENT_TYPE.to_owned(),
            content_type: "application/octet-stream".to_owned(),
            payload: payload(number).into(),
            idempotency_key: idempotency_key(number),
            attributes: [("order".to_owned(), number.to_string())].into(),
            ..Default::default()
        }
    }

    pub(crate) fn endpoint(&self, number: usize) -> &WebhookEndpoint {
        &self.endpoints[number % self.endpoints.len()]
    }

    pub(crate) fn is_private(&self, number: usize) -> bool {
        number % self.endpoints.len() % 20 == 1
    }
}

pub(crate) fn payload(number: usize) -> Vec<u8> {
    let mut payload = incompressible_bytes(number as u64, RANDOM_BYTES);
    payload.resize(PAYLOAD_BYTES, b' ');
    payload
}

/// Returns a unique key. The keys are scattered, as those of real clients are.
pub(crate) fn idempotency_key(number: usize) -> String {
    format!("{:016x}", (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}
