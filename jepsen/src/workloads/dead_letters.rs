//! The `letters` workload, which replays or discards dead letters in small groups.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::{Client, ClientError, random_id, v1};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::context::RunContext;
use crate::history::{CommandKind, DestinationCommand, HistoryRecord};
use crate::plan::{REFUNDS, TENANTS, WAREHOUSE};
use crate::rng::SeededRng;
use crate::workloads::Workload;

/// The pause between two commands.
const PAUSE: Duration = Duration::from_millis(700);
/// The maximum number of dead letters per command.
const DEAD_LETTERS_MAX: u32 = 50;

/// Replays and discards dead letters.
pub(super) struct DeadLetterWorkload;

#[async_trait]
impl Workload for DeadLetterWorkload {
    fn name(&self) -> &'static str {
        "letters"
    }

    fn description(&self) -> &'static str {
        "replays and discards dead letters"
    }

    async fn run(&self, context: Arc<RunContext>, mut rng: SeededRng, stop: CancellationToken) {
        while timeout(PAUSE, stop.cancelled()).await.is_err() {
            let tenant = rng.pick(&TENANTS).unwrap_or_default();
            let Some((_, client)) = context.cluster.random_client(&mut rng) else {
                continue;
            };
            let kind = if rng.one_in(3) {
                CommandKind::Discard
            } else {
                CommandKind::Replay
            };
            let started_at = context.recorder.now();
            let destination = rng.pick(&[REFUNDS, WAREHOUSE]).unwrap_or_default();
            let (deliveries, acknowledged) = replay_or_discard_page(&client, tenant, destination, kind).await;
            if !deliveries.is_empty() {
                context.recorder.write(&HistoryRecord::Order(DestinationCommand {
                    began: started_at,
                    ended: context.recorder.now(),
                    tenant: tenant.to_owned(),
                    destination: destination.to_owned(),
                    what: kind,
                    acknowledged,
                    deliveries,
                    secret: None,
                }));
            }
        }
    }
}

/// Replays or discards one page of dead letters. Returns the affected deliveries, and whether the command was
/// acknowledged. If it was not acknowledged, it may have affected any delivery on the page, so all of them are
/// returned.
async fn replay_or_discard_page(
    client: &Client,
    tenant: &str,
    destination: &str,
    kind: CommandKind,
) -> (Vec<String>, bool) {
    let request = v1::ListDeadLettersRequest {
        tenant: tenant.to_owned(),
        destination: destination.to_owned(),
        page_size: DEAD_LETTERS_MAX,
        ..Default::default()
    };
    // Treat an error as an empty list. The dead letters remain, and a later call picks them up.
    let found = client.list_dead_letters(request).await.unwrap_or_default();
    let deliveries: Vec<String> = found
        .dead_letters
        .into_iter()
        .map(|letter| letter.delivery)
        .collect();
    if deliveries.is_empty() {
        return (deliveries, false);
    }
    let done = match kind {
        CommandKind::Discard => discard(client, tenant, &deliveries).await,
        CommandKind::Replay | CommandKind::Pause | CommandKind::Resume | CommandKind::Rotate => {
            replay(client, tenant, &deliveries).await
        }
    };
    match done {
        Ok(affected) => (affected, true),
        Err(_) => (deliveries, false),
    }
}

async fn discard(client: &Client, tenant: &str, deliveries: &[String]) -> Result<Vec<String>, ClientError> {
    let request = v1::DiscardDeadLettersRequest {
        tenant: tenant.to_owned(),
        deliveries: deliveries.to_vec(),
        request_id: random_id("order"),
    };
    let results = client.discard_dead_letters(request).await?.results;
    let affected = results
        .into_iter()
        .filter(|result| result.outcome() == v1::discard_result::Outcome::Discarded);
    Ok(affected.map(|result| result.delivery).collect())
}

async fn replay(client: &Client, tenant: &str, deliveries: &[String]) -> Result<Vec<String>, ClientError> {
    let request = v1::ReplayDeadLettersRequest {
        tenant: tenant.to_owned(),
        deliveries: deliveries.to_vec(),
        request_id: random_id("order"),
        retransform: false,
        refilter: false,
    };
    let results = client.replay_dead_letters(request).await?.results;
    let affected = results
        .into_iter()
        .filter(|result| result.outcome() == v1::replay_result::Outcome::Started);
    Ok(affected.map(|result| result.delivery).collect())
}
