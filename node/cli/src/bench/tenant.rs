//! Creates and removes the tenant of one measurement, with its webhooks and routes.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::try_join_all;
use pushrail_api::{Client, v1};

use crate::bench::Options;
use crate::error::CliError;
use crate::session::Trying as _;
use crate::times;

/// The shortest retention.
const RETENTION: Duration = Duration::from_secs(24 * 60 * 60);
const FILTER: &str = "data.total > 100 && ['CH', 'DE'].includes(data.country)";

/// A tenant's names.
pub(super) struct Tenant {
    pub(super) id: String,
    /// Each destination gets the events whose type is its name.
    pub(super) destinations: Vec<String>,
    filter: &'static str,
}

impl Tenant {
    /// Chooses names. On fresh nodes they are always the same, so that shards are spread alike in every run.
    pub(super) fn new(options: &Options) -> Self {
        Self {
            id: match options.nodes {
                Some(_) => "bench".to_owned(),
                None => format!("bench-{:016x}", rand::random::<u64>()),
            },
            destinations: (0..options.destinations)
                .map(|number| format!("hook-{number}"))
                .collect(),
            filter: if options.filters { FILTER } else { "" },
        }
    }

    /// Creates tenant, destinations and routes.
    pub(super) async fn create(&self, client: &Client, receiver: SocketAddr) -> Result<(), CliError> {
        let day = Some(times::duration(RETENTION));
        let request = v1::CreateTenantRequest {
            tenant: self.id.clone(),
            description: "Made by pushrail bench".to_owned(),
            retention: Some(v1::Retention {
                attempts: day,
                events: day,
                dead_letters: day,
                ..Default::default()
            }),
            ..Default::default()
        };
        client
            .create_tenant(request)
            .await
            .trying(|| format!("create tenant {}", self.id))?;
        for name in &self.destinations {
            let request = v1::CreateDestinationRequest {
                tenant: self.id.clone(),
                destination: name.clone(),
                kind: "webhook".to_owned(),
                settings: serde_json::json!({ "url": format!("http://{receiver}/") }).to_string(),
                ..Default::default()
            };
            let created = client.create_destination(request).await;
            created.trying(|| format!("create a webhook to the receiver at {receiver} (--listen)"))?;
            let request = v1::CreateRouteRequest {
                tenant: self.id.clone(),
                pattern: name.clone(),
                destination: name.clone(),
                filter: self.filter.to_owned(),
                ..Default::default()
            };
            client
                .create_route(request)
                .await
                .trying(|| "create a route".to_owned())?;
        }
        Ok(())
    }

    /// Pauses all destinations.
    pub(super) async fn pause(&self, client: &Client) -> Result<(), CliError> {
        let calls = self.destinations.iter().map(|name| {
            client.pause_destination(v1::PauseDestinationRequest {
                tenant: self.id.clone(),
                destination: name.clone(),
                ..Default::default()
            })
        });
        try_join_all(calls)
            .await
            .map(drop)
            .trying(|| "pause a destination".to_owned())
    }

    /// Resumes all destinations.
    pub(super) async fn resume(&self, client: &Client) -> Result<(), CliError> {
        let calls = self.destinations.iter().map(|name| {
            client.resume_destination(v1::ResumeDestinationRequest {
                tenant: self.id.clone(),
                destination: name.clone(),
                ..Default::default()
            })
        });
        try_join_all(calls)
            .await
            .map(drop)
            .trying(|| "resume a destination".to_owned())
    }

    /// Removes the tenant with its destinations.
    pub(super) async fn remove(&self, client: &Client) -> Result<(), CliError> {
        for name in &self.destinations {
            let request = v1::DeleteDestinationRequest {
                tenant: self.id.clone(),
                destination: name.clone(),
                ..Default::default()
            };
            // It may never have been created. If it stays, the tenant's removal says so.
            client.delete_destination(request).await.ok();
        }
        let request = v1::DeleteTenantRequest {
            tenant: self.id.clone(),
            ..Default::default()
        };
        client
            .delete_tenant(request)
            .await
            .map(drop)
            .trying(|| format!("remove tenant {}", self.id))
    }
}
