//! The `reads` workload, which reads acknowledged data at each consistency level and from every node.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use pushrail_api::{Client, ClientError, v1};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::context::{AckedEvent, RunContext};
use crate::history::{ConsistencyLevel, HistoryRecord, ReadCall, ReadOutcome};
use crate::plan::{LEDGER, TENANTS};
use crate::recorder::payload_hash;
use crate::rng::SeededRng;
use crate::workloads::Workload;

/// The number of concurrent readers. Several are needed so that reads continue while some readers wait for a node that
/// is down.
const READERS: usize = 6;
/// The pause between two reads of one reader.
const PAUSE: Duration = Duration::from_millis(100);

/// Reads events and destinations.
pub(super) struct ReadWorkload;

#[async_trait]
impl Workload for ReadWorkload {
    fn name(&self) -> &'static str {
        "reads"
    }

    fn description(&self) -> &'static str {
        "reads events and destinations at each consistency level, from every node"
    }

    async fn run(&self, context: Arc<RunContext>, mut rng: SeededRng, stop: CancellationToken) {
        let readers = (0..READERS).map(|_| run_reader(&context, rng.fork(), &stop));
        join_all(readers.collect::<Vec<_>>()).await;
    }
}

/// Runs one reader.
async fn run_reader(context: &RunContext, mut rng: SeededRng, stop: &CancellationToken) {
    while timeout(PAUSE, stop.cancelled()).await.is_err() {
        let acked = context.random_acked_event(&mut rng);
        let (Some((node, client)), Some(acked)) = (context.cluster.random_client(&mut rng), acked) else {
            continue;
        };
        let levels = [
            ConsistencyLevel::Local,
            ConsistencyLevel::AtLeast,
            ConsistencyLevel::Linearizable,
        ];
        let level = rng.pick(&levels).unwrap_or(ConsistencyLevel::Local);
        let tenant = if rng.one_in(4) { rng.pick(&TENANTS) } else { None };
        let started_at = context.recorder.now();
        let outcome = match tenant {
            Some(tenant) => read_destination(&client, tenant).await,
            None => read_event(&client, &acked, level).await,
        };
        context.recorder.write(&HistoryRecord::Read(ReadCall {
            began: started_at,
            ended: context.recorder.now(),
            node,
            level: if tenant.is_some() {
                ConsistencyLevel::Linearizable
            } else {
                level
            },
            tenant: tenant.map_or(acked.tenant, str::to_owned),
            saw: outcome.unwrap_or_else(|error| ReadOutcome::Nothing(error.to_string())),
        }));
    }
}

async fn read_event(
    client: &Client,
    acked: &AckedEvent,
    level: ConsistencyLevel,
) -> Result<ReadOutcome, ClientError> {
    let request = v1::GetEventRequest {
        tenant: acked.tenant.clone(),
        event: acked.event.clone(),
        consistency: Some(to_api_consistency(level, &acked.token)),
    };
    let found = match client.get_event(request).await {
        Ok(response) => Some(payload_hash(&response.event.unwrap_or_default().payload)),
        Err(error) if is_not_found(&error) => None,
        Err(error) => return Err(error),
    };
    Ok(ReadOutcome::Event {
        event: acked.event.clone(),
        published: acked.body.clone(),
        found,
    })
}

fn is_not_found(error: &ClientError) -> bool {
    error
        .status()
        .is_some_and(|status| status.code() == tonic::Code::NotFound)
}

async fn read_destination(client: &Client, tenant: &str) -> Result<ReadOutcome, ClientError> {
    let request = v1::GetDestinationRequest {
        tenant: tenant.to_owned(),
        destination: LEDGER.to_owned(),
        consistency: Some(to_api_consistency(ConsistencyLevel::Linearizable, "")),
    };
    let found = client
        .get_destination(request)
        .await?
        .destination
        .unwrap_or_default();
    Ok(ReadOutcome::Destination {
        paused: found.state() == v1::DestinationState::Paused,
        destination: found.destination,
    })
}

fn to_api_consistency(level: ConsistencyLevel, token: &str) -> v1::Consistency {
    use v1::consistency::{Level as ApiLevel, Linearizable, Local};
    v1::Consistency {
        level: Some(match level {
            ConsistencyLevel::Local => ApiLevel::Local(Local {}),
            ConsistencyLevel::AtLeast => ApiLevel::AtLeast(token.to_owned()),
            ConsistencyLevel::Linearizable => ApiLevel::Linearizable(Linearizable {}),
        }),
    }
}
