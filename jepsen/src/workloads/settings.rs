//! The `settings` workload, which pauses and resumes destinations and rotates their secrets.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::{Client, ClientError, random_id, v1};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::context::RunContext;
use crate::history::{CommandKind, DestinationCommand, HistoryRecord};
use crate::plan::{LEDGER, TENANTS};
use crate::rng::SeededRng;
use crate::workloads::Workload;

/// The delay before an unacknowledged command is retried.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a command is retried. This is longer than any period in which the cluster has no majority.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long Pushrail keeps signing with the previous secret after a rotation. The receiver only learns the new secret
/// from the response to the rotation, so this time must be longer than that response can take to arrive.
const OVERLAP_SECONDS: i64 = 60;

/// Pauses and resumes destinations, and rotates their secrets.
pub(super) struct SettingsWorkload;

#[async_trait]
impl Workload for SettingsWorkload {
    fn name(&self) -> &'static str {
        "settings"
    }

    fn description(&self) -> &'static str {
        "pauses and resumes destinations, and rotates their secrets"
    }

    async fn run(&self, context: Arc<RunContext>, mut rng: SeededRng, stop: CancellationToken) {
        while !stop.is_cancelled() {
            let tenant = rng.pick(&TENANTS).unwrap_or_default();
            if rng.one_in(4) {
                send_with_retries(&context, tenant, CommandKind::Rotate).await;
            } else {
                send_with_retries(&context, tenant, CommandKind::Pause).await;
                sleep_random(&mut rng, &stop, 500, 3_000).await;
                send_with_retries(&context, tenant, CommandKind::Resume).await;
            }
            sleep_random(&mut rng, &stop, 200, 1_000).await;
        }
    }
}

async fn sleep_random(rng: &mut SeededRng, stop: &CancellationToken, min_ms: u64, max_ms: u64) {
    let rest = rng.duration_between(Duration::from_millis(min_ms), Duration::from_millis(max_ms));
    // Sleep, but wake up early if the workload is stopped.
    timeout(rest, stop.cancelled()).await.ok();
}

/// Retries a command until it is acknowledged or rejected, or `RETRY_TIMEOUT` elapses. Then records the result.
async fn send_with_retries(context: &RunContext, tenant: &str, kind: CommandKind) {
    let started_at = context.recorder.now();
    let request_id = random_id("order");
    let outcome = timeout(RETRY_TIMEOUT, async {
        loop {
            let Ok(client) = context.cluster.cluster_client() else {
                return None;
            };
            match send_command(&client, tenant, kind, &request_id).await {
                Ok(secret) => return Some(secret),
                // The rotation was rejected because too many previous secrets are still valid, so give up.
                Err(error) if is_rejected(&error) => return None,
                Err(_) => sleep(PAUSE).await,
            }
        }
    })
    .await;
    let acknowledged = outcome.ok().flatten();
    let secret = acknowledged.as_ref().and_then(Option::as_deref);
    context.recorder.write(&HistoryRecord::Order(DestinationCommand {
        began: started_at,
        ended: context.recorder.now(),
        tenant: tenant.to_owned(),
        destination: LEDGER.to_owned(),
        what: kind,
        acknowledged: acknowledged.is_some(),
        deliveries: Vec::new(),
        secret: secret.and_then(|secret| context.receiver.add_secret(tenant, LEDGER, secret)),
    }));
}

fn is_rejected(error: &ClientError) -> bool {
    error
        .status()
        .is_some_and(|status| status.code() == tonic::Code::FailedPrecondition)
}

async fn send_command(
    client: &Client,
    tenant: &str,
    kind: CommandKind,
    request_id: &str,
) -> Result<Option<String>, ClientError> {
    let tenant = tenant.to_owned();
    let destination = LEDGER.to_owned();
    let request_id = request_id.to_owned();
    match kind {
        CommandKind::Pause => {
            let request = v1::PauseDestinationRequest {
                tenant,
                destination,
                request_id,
            };
            client.pause_destination(request).await?;
        }
        CommandKind::Resume | CommandKind::Replay | CommandKind::Discard => {
            let request = v1::ResumeDestinationRequest {
                tenant,
                destination,
                request_id,
            };
            client.resume_destination(request).await?;
        }
        CommandKind::Rotate => {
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
            return Ok(extract_secret(&rotated.credential));
        }
    }
    Ok(None)
}

/// Extracts the signing secret from a newly issued credential.
pub(crate) fn extract_secret(credential: &str) -> Option<String> {
    let credential: serde_json::Value = serde_json::from_str(credential).ok()?;
    Some(credential.get("secret")?.as_str()?.to_owned())
}
