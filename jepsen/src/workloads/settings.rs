//! The `settings` workload, which pauses and resumes destinations and rotates their secrets.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::{Client, ClientError, random_id, v1};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::chance::Chance;
use crate::history::{Order, Record, What};
use crate::plan::{LEDGER, TENANTS};
use crate::workloads::Workload;
use crate::world::World;

/// The delay before an unacknowledged command is retried.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a command is retried. This is longer than any period in which the cluster has no majority.
const GIVES_UP: Duration = Duration::from_secs(120);
/// How long Pushrail keeps signing with the previous secret after a rotation. The receiver only learns the new secret
/// from the response to the rotation, so this time must be longer than that response can take to arrive.
const OVERLAP_SECONDS: i64 = 60;

/// Pauses and resumes destinations, and rotates their secrets.
pub(super) struct Settings;

#[async_trait]
impl Workload for Settings {
    fn name(&self) -> &'static str {
        "settings"
    }

    fn about(&self) -> &'static str {
        "pauses and resumes destinations, and rotates their secrets"
    }

    async fn run(&self, world: Arc<World>, mut chance: Chance, stop: CancellationToken) {
        while !stop.is_cancelled() {
            let tenant = chance.pick(&TENANTS).unwrap_or_default();
            if chance.one_in(4) {
                order(&world, tenant, What::Rotate).await;
            } else {
                order(&world, tenant, What::Pause).await;
                rest(&mut chance, &stop, 500, 3_000).await;
                order(&world, tenant, What::Resume).await;
            }
            rest(&mut chance, &stop, 200, 1_000).await;
        }
    }
}

async fn rest(chance: &mut Chance, stop: &CancellationToken, least: u64, most: u64) {
    let rest = chance.between(Duration::from_millis(least), Duration::from_millis(most));
    // Sleep, but wake up early if the workload is stopped.
    timeout(rest, stop.cancelled()).await.ok();
}

/// Retries a command until it is acknowledged or rejected, or `GIVES_UP` elapses. Then records the result.
async fn order(world: &World, tenant: &str, what: What) {
    let began = world.recorder.now();
    let request_id = random_id("order");
    let tried = timeout(GIVES_UP, async {
        loop {
            let Ok(client) = world.cluster.everyone() else {
                return None;
            };
            match call(&client, tenant, what, &request_id).await {
                Ok(secret) => return Some(secret),
                // The rotation was rejected because too many previous secrets are still valid, so give up.
                Err(error) if is_refused(&error) => return None,
                Err(_) => sleep(PAUSE).await,
            }
        }
    })
    .await;
    let acknowledged = tried.ok().flatten();
    let secret = acknowledged.as_ref().and_then(Option::as_deref);
    world.recorder.write(&Record::Order(Order {
        began,
        ended: world.recorder.now(),
        tenant: tenant.to_owned(),
        destination: LEDGER.to_owned(),
        what,
        acknowledged: acknowledged.is_some(),
        deliveries: Vec::new(),
        secret: secret.and_then(|secret| world.receiver.add_secret(tenant, LEDGER, secret)),
    }));
}

fn is_refused(error: &ClientError) -> bool {
    error
        .status()
        .is_some_and(|status| status.code() == tonic::Code::FailedPrecondition)
}

async fn call(
    client: &Client,
    tenant: &str,
    what: What,
    request_id: &str,
) -> Result<Option<String>, ClientError> {
    let (tenant, destination, request_id) = (tenant.to_owned(), LEDGER.to_owned(), request_id.to_owned());
    match what {
        What::Pause => {
            let request = v1::PauseDestinationRequest {
                tenant,
                destination,
                request_id,
            };
            client.pause_destination(request).await?;
        }
        What::Resume | What::Replay | What::Discard => {
            let request = v1::ResumeDestinationRequest {
                tenant,
                destination,
                request_id,
            };
            client.resume_destination(request).await?;
        }
        What::Rotate => {
            let request = v1::RotateCredentialRequest {
                tenant,
                destination,
                request_id,
                overlap: Some(prost_types::Duration {
                    seconds: OVERLAP_SECONDS,
                    nanos: 0,
                }),
                ..Default::default()
            };
            let rotated = client.rotate_credential(request).await?;
            return Ok(secret(&rotated.credential));
        }
    }
    Ok(None)
}

/// Extracts the signing secret from a newly issued credential.
pub(crate) fn secret(credential: &str) -> Option<String> {
    let credential: serde_json::Value = serde_json::from_str(credential).ok()?;
    Some(credential.get("secret")?.as_str()?.to_owned())
}
