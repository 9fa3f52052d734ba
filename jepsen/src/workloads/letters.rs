//! The `letters` workload, which replays or discards dead letters in small groups.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::{Client, ClientError, random_id, v1};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::chance::Chance;
use crate::history::{Order, Record, What};
use crate::plan::{REFUNDS, TENANTS, WAREHOUSE};
use crate::workloads::Workload;
use crate::world::World;

/// The pause between two commands.
const PAUSE: Duration = Duration::from_millis(700);
/// The maximum number of dead letters per command.
const LETTERS: u32 = 50;

/// Replays and discards dead letters.
pub(super) struct Letters;

#[async_trait]
impl Workload for Letters {
    fn name(&self) -> &'static str {
        "letters"
    }

    fn about(&self) -> &'static str {
        "replays and discards dead letters"
    }

    async fn run(&self, world: Arc<World>, mut chance: Chance, stop: CancellationToken) {
        while timeout(PAUSE, stop.cancelled()).await.is_err() {
            let tenant = chance.pick(&TENANTS).unwrap_or_default();
            let Some((_, client)) = world.cluster.any(&mut chance) else {
                continue;
            };
            let what = if chance.one_in(3) {
                What::Discard
            } else {
                What::Replay
            };
            let began = world.recorder.now();
            let destination = chance.pick(&[REFUNDS, WAREHOUSE]).unwrap_or_default();
            let (deliveries, acknowledged) = order(&client, tenant, destination, what).await;
            if !deliveries.is_empty() {
                world.recorder.write(&Record::Order(Order {
                    began,
                    ended: world.recorder.now(),
                    tenant: tenant.to_owned(),
                    destination: destination.to_owned(),
                    what,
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
async fn order(client: &Client, tenant: &str, destination: &str, what: What) -> (Vec<String>, bool) {
    let request = v1::ListDeadLettersRequest {
        tenant: tenant.to_owned(),
        destination: destination.to_owned(),
        page_size: LETTERS,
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
    let done = match what {
        What::Discard => discard(client, tenant, &deliveries).await,
        What::Replay | What::Pause | What::Resume | What::Rotate => replay(client, tenant, &deliveries).await,
    };
    match done {
        Ok(taken) => (taken, true),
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
    let taken = results
        .into_iter()
        .filter(|result| result.outcome() == v1::discard_result::Outcome::Discarded);
    Ok(taken.map(|result| result.delivery).collect())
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
    let taken = results
        .into_iter()
        .filter(|result| result.outcome() == v1::replay_result::Outcome::Started);
    Ok(taken.map(|result| result.delivery).collect())
}
