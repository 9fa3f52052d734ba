//! Creates and removes the tenants of one measurement, with their webhooks and routes.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use pushrail_api::{Client, v1};

use crate::bench::BenchOptions;
use crate::bench::receiver::{BenchReceiver, WebhookBehavior};
use crate::error::CliError;
use crate::session::ErrorContext as _;
use crate::times;

/// The shortest retention period that a tenant can have.
const RETENTION: Duration = Duration::from_secs(24 * 60 * 60);
/// The number of concurrent calls that create, change or delete the webhooks.
const CONCURRENCY: usize = 64;

/// A webhook of the benchmark. It receives an event of its tenant if the event has the webhook's type.
pub(super) struct BenchWebhook {
    number: usize,
    /// The webhook's index among those that receive the same events.
    copy: u32,
    name: String,
    pub(super) tenant: String,
    pub(super) event_type: String,
    pub(super) behavior: WebhookBehavior,
}

/// The tenants of one measurement.
pub(super) struct BenchTenants {
    /// The tenant's id if there is one tenant, or the common prefix of the ids if there are many.
    pub(super) name: String,
    ids: Vec<String>,
    pub(super) webhooks: Vec<BenchWebhook>,
    has_filters: bool,
    has_transforms: bool,
    has_mutating_scripts: bool,
}

impl BenchTenants {
    /// Chooses the names of the tenants and webhooks. If the benchmark starts its own nodes, the names are fixed, so
    /// that every run uses the same shards.
    pub(super) fn new(options: &BenchOptions) -> Self {
        let name = match options.nodes {
            Some(_) => "bench".to_owned(),
            None => format!("bench-{:016x}", rand::random::<u64>()),
        };
        let in_own_tenant = |number: u32| {
            let (tenant, copy) = (number / options.fan_out, number % options.fan_out);
            BenchWebhook {
                number: number as usize,
                copy,
                name: if copy == 0 {
                    "webhook".to_owned()
                } else {
                    format!("webhook-{copy}")
                },
                tenant: format!("{name}-{tenant}"),
                event_type: "webhook".to_owned(),
                behavior: if options.many_tenants {
                    WebhookBehavior::for_tenant(tenant)
                } else if (tenant + 1) * options.hanging % 100 < options.hanging {
                    WebhookBehavior::Hanging
                } else {
                    WebhookBehavior::Slow
                },
            }
        };
        let in_shared_tenant = |number: u32| BenchWebhook {
            number: number as usize,
            copy: 0,
            name: format!("hook-{number}"),
            tenant: name.clone(),
            event_type: format!("hook-{number}"),
            behavior: WebhookBehavior::Instant,
        };
        let webhooks: Vec<BenchWebhook> = if options.has_many_tenants() {
            (0..options.tenants * options.fan_out)
                .map(in_own_tenant)
                .collect()
        } else {
            (0..options.destinations).map(in_shared_tenant).collect()
        };
        let mut ids: Vec<String> = webhooks.iter().map(|webhook| webhook.tenant.clone()).collect();
        ids.dedup();
        Self {
            name,
            ids,
            webhooks,
            has_filters: options.filters,
            has_transforms: options.transforms,
            has_mutating_scripts: options.mutating_scripts,
        }
    }

    /// Returns a webhook's filter and transform, which differ from those of all other webhooks. Either may be empty.
    fn scripts(&self, webhook: &BenchWebhook) -> [String; 2] {
        let sort = if self.has_mutating_scripts { ".sort()" } else { "" };
        let is_listed = format!("['DE', 'CH', '{}']{sort}.includes(data.country)", webhook.number);
        [
            (self.has_filters, format!("data.total > 100 && {is_listed}")),
            (
                self.has_transforms,
                format!("({{number: data.number, listed: {is_listed}, text: data.text}})"),
            ),
        ]
        .map(|(is_used, script)| if is_used { script } else { String::new() })
    }

    /// Creates the tenants, their webhooks and their routes.
    pub(super) async fn create(&self, client: &Client, receiver: &BenchReceiver) -> Result<(), CliError> {
        let day = Some(times::duration_to_proto(RETENTION));
        try_for_each_concurrently(&self.ids, |id| async move {
            let request = v1::CreateTenantRequest {
                tenant: id.clone(),
                description: "Created by pushrail bench".to_owned(),
                retention: Some(v1::Retention {
                    attempts: day,
                    events: day,
                    dead_letters: day,
                    ..Default::default()
                }),
                ..Default::default()
            };
            let created = client.create_tenant(request).await;
            created.with_action(|| format!("create tenant {id}"))
        })
        .await?;
        try_for_each_concurrently(&self.webhooks, |webhook| async move {
            let [filter, transform] = self.scripts(webhook);
            let url = receiver.url(webhook.number, webhook.copy, webhook.behavior);
            let request = v1::CreateDestinationRequest {
                tenant: webhook.tenant.clone(),
                destination: webhook.name.clone(),
                kind: "webhook".to_owned(),
                settings: serde_json::json!({ "url": url }).to_string(),
                transform,
                ..Default::default()
            };
            let created = client.create_destination(request).await;
            let address = receiver.address;
            created.with_action(|| format!("create a webhook to the receiver at {address} (--listen)"))?;
            let request = v1::CreateRouteRequest {
                tenant: webhook.tenant.clone(),
                pattern: webhook.event_type.clone(),
                destination: webhook.name.clone(),
                filter,
                ..Default::default()
            };
            let created = client.create_route(request).await;
            created.with_action(|| "create a route".to_owned())
        })
        .await
    }

    /// Pauses all webhooks.
    pub(super) async fn pause_webhooks(&self, client: &Client) -> Result<(), CliError> {
        try_for_each_concurrently(&self.webhooks, |webhook| async move {
            let request = v1::PauseDestinationRequest {
                tenant: webhook.tenant.clone(),
                destination: webhook.name.clone(),
                ..Default::default()
            };
            let paused = client.pause_destination(request).await;
            paused.with_action(|| "pause a destination".to_owned())
        })
        .await
    }

    /// Resumes all webhooks.
    pub(super) async fn resume_webhooks(&self, client: &Client) -> Result<(), CliError> {
        try_for_each_concurrently(&self.webhooks, |webhook| async move {
            let request = v1::ResumeDestinationRequest {
                tenant: webhook.tenant.clone(),
                destination: webhook.name.clone(),
                ..Default::default()
            };
            let resumed = client.resume_destination(request).await;
            resumed.with_action(|| "resume a destination".to_owned())
        })
        .await
    }

    /// Deletes the tenants and their webhooks.
    pub(super) async fn remove(&self, client: &Client) -> Result<(), CliError> {
        try_for_each_concurrently(&self.webhooks, |webhook| async move {
            let request = v1::DeleteDestinationRequest {
                tenant: webhook.tenant.clone(),
                destination: webhook.name.clone(),
                ..Default::default()
            };
            // Ignore an error, because the webhook may never have been created. If the webhook exists and could not be
            // deleted, the deletion of its tenant fails and reports the problem.
            Ok(client.delete_destination(request).await.ok())
        })
        .await?;
        try_for_each_concurrently(&self.ids, |id| async move {
            let request = v1::DeleteTenantRequest {
                tenant: id.clone(),
                ..Default::default()
            };
            let deleted = client.delete_tenant(request).await;
            deleted.with_action(|| format!("delete tenant {id}"))
        })
        .await
    }
}

/// Makes a call for each item, several at a time, and stops at the first error.
async fn try_for_each_concurrently<'a, T, R, F: Future<Output = Result<R, CliError>>>(
    items: &'a [T],
    call: impl Fn(&'a T) -> F,
) -> Result<(), CliError> {
    let calls = stream::iter(items).map(call).buffer_unordered(CONCURRENCY);
    calls.map_ok(drop).try_collect().await
}
