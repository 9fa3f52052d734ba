//! Creates a run's tenants, destinations and routes before the first event is published.

use pushrail_api::{Client, ClientError, v1};
use serde_json::json;

use crate::context::RunContext;
use crate::history::{DestinationRecord, HistoryRecord};
use crate::plan::{DestinationSpec, RETRIES, ReceiverBehavior, TENANTS};
use crate::workloads::extract_secret;

/// Creates all tenants, destinations and routes, and records the destinations in the history.
pub async fn create_all(context: &RunContext, client: &Client) -> Result<(), ClientError> {
    for tenant in TENANTS {
        let request = v1::CreateTenantRequest {
            tenant: tenant.to_owned(),
            ..Default::default()
        };
        client.create_tenant(request).await?;
        for spec in &context.destinations {
            create_destination(context, client, tenant, spec).await?;
            for family in spec.families {
                let request = v1::CreateRouteRequest {
                    tenant: tenant.to_owned(),
                    pattern: format!("{family}.**"),
                    destination: spec.destination.to_owned(),
                    ..Default::default()
                };
                client.create_route(request).await?;
            }
            context
                .recorder
                .write(&HistoryRecord::Destination(DestinationRecord {
                    tenant: tenant.to_owned(),
                    destination: spec.destination.to_owned(),
                    families: spec.families.iter().map(|family| (*family).to_owned()).collect(),
                }));
        }
    }
    Ok(())
}

async fn create_destination(
    context: &RunContext,
    client: &Client,
    tenant: &str,
    spec: &DestinationSpec,
) -> Result<(), ClientError> {
    let seconds = |seconds: &u64| prost_types::Duration {
        seconds: i64::try_from(*seconds).unwrap_or_default(),
        nanos: 0,
    };
    let last = spec.retry_delays.last().into_iter().cycle();
    let waits = spec.retry_delays.iter().chain(last).take(RETRIES).map(seconds);
    let url = context.receiver.url(tenant, spec.destination);
    let (settings, credential) = match spec.behavior {
        ReceiverBehavior::Accepts | ReceiverBehavior::FailsSomeOnce | ReceiverBehavior::RejectsSome => {
            (json!({ "url": url }), String::new())
        }
        ReceiverBehavior::Inserts => {
            let password = format!("of-{tenant}");
            let credential = json!({ "user": "pushrail", "password": password });
            context.receiver.add_secret(tenant, spec.destination, &password);
            (json!({ "url": url, "table": "events" }), credential.to_string())
        }
    };
    let request = v1::CreateDestinationRequest {
        tenant: tenant.to_owned(),
        destination: spec.destination.to_owned(),
        kind: spec.kind().to_owned(),
        settings: settings.to_string(),
        credential,
        retry: Some(v1::RetryPolicy {
            waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
                waits: waits.collect(),
            })),
            floor: Some(seconds(&1)),
            ..Default::default()
        }),
        ..Default::default()
    };
    let created = client.create_destination(request).await?;
    if let Some(secret) = extract_secret(&created.credential) {
        context.receiver.add_secret(tenant, spec.destination, &secret);
    }
    Ok(())
}
