//! Creates a run's tenants, destinations and routes before the first event is published.

use pushrail_api::{Client, ClientError, v1};
use serde_json::json;

use crate::history::{Destination, Record};
use crate::plan::{Habit, Place, RETRIES, TENANTS};
use crate::workloads::secret;
use crate::world::World;

/// Creates all tenants, destinations and routes, and records the destinations in the history.
pub async fn make(world: &World, client: &Client) -> Result<(), ClientError> {
    for tenant in TENANTS {
        let request = v1::CreateTenantRequest {
            tenant: tenant.to_owned(),
            ..Default::default()
        };
        client.create_tenant(request).await?;
        for place in &world.places {
            destination(world, client, tenant, place).await?;
            for family in place.families {
                let request = v1::CreateRouteRequest {
                    tenant: tenant.to_owned(),
                    pattern: format!("{family}.**"),
                    destination: place.destination.to_owned(),
                    ..Default::default()
                };
                client.create_route(request).await?;
            }
            world.recorder.write(&Record::Destination(Destination {
                tenant: tenant.to_owned(),
                destination: place.destination.to_owned(),
                families: place.families.iter().map(|family| (*family).to_owned()).collect(),
            }));
        }
    }
    Ok(())
}

async fn destination(world: &World, client: &Client, tenant: &str, place: &Place) -> Result<(), ClientError> {
    let seconds = |seconds: &u64| prost_types::Duration {
        seconds: i64::try_from(*seconds).unwrap_or_default(),
        nanos: 0,
    };
    let last = place.waits.last().into_iter().cycle();
    let waits = place.waits.iter().chain(last).take(RETRIES).map(seconds);
    let url = world.receiver.url(tenant, place.destination);
    let (settings, credential) = match place.habit {
        Habit::Takes | Habit::Hesitates | Habit::Refuses => (json!({ "url": url }), String::new()),
        Habit::Inserts => {
            let password = format!("of-{tenant}");
            let credential = json!({ "user": "pushrail", "password": password });
            world.receiver.add_secret(tenant, place.destination, &password);
            (json!({ "url": url, "table": "events" }), credential.to_string())
        }
    };
    let request = v1::CreateDestinationRequest {
        tenant: tenant.to_owned(),
        destination: place.destination.to_owned(),
        kind: place.kind().to_owned(),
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
    if let Some(secret) = secret(&created.credential) {
        world.receiver.add_secret(tenant, place.destination, &secret);
    }
    Ok(())
}
