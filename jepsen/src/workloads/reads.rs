//! The `reads` workload, which reads acknowledged data at each consistency level and from every node.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use pushrail_api::{Client, ClientError, v1};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::chance::Chance;
use crate::history::{Level, Read, Record, Saw};
use crate::plan::{LEDGER, TENANTS};
use crate::recorder::hash;
use crate::workloads::Workload;
use crate::world::{Known, World};

/// The number of concurrent readers. Several are needed so that reads continue while some readers wait for a node that
/// is down.
const READERS: usize = 6;
/// The pause between two reads of one reader.
const PAUSE: Duration = Duration::from_millis(100);

/// Reads events and destinations.
pub(super) struct Reads;

#[async_trait]
impl Workload for Reads {
    fn name(&self) -> &'static str {
        "reads"
    }

    fn about(&self) -> &'static str {
        "reads events and destinations at each consistency level, from every node"
    }

    async fn run(&self, world: Arc<World>, mut chance: Chance, stop: CancellationToken) {
        let readers = (0..READERS).map(|_| read(&world, chance.split(), &stop));
        join_all(readers.collect::<Vec<_>>()).await;
    }
}

/// Runs one reader.
async fn read(world: &World, mut chance: Chance, stop: &CancellationToken) {
    while timeout(PAUSE, stop.cancelled()).await.is_err() {
        let known = world.any_known(&mut chance);
        let (Some((node, client)), Some(known)) = (world.cluster.any(&mut chance), known) else {
            continue;
        };
        let levels = [Level::Local, Level::AtLeast, Level::Linearizable];
        let level = chance.pick(&levels).unwrap_or(Level::Local);
        let tenant = if chance.one_in(4) {
            chance.pick(&TENANTS)
        } else {
            None
        };
        let began = world.recorder.now();
        let saw = match tenant {
            Some(tenant) => destination(&client, tenant).await,
            None => event(&client, &known, level).await,
        };
        world.recorder.write(&Record::Read(Read {
            began,
            ended: world.recorder.now(),
            node,
            level: if tenant.is_some() {
                Level::Linearizable
            } else {
                level
            },
            tenant: tenant.map_or(known.tenant, str::to_owned),
            saw: saw.unwrap_or_else(|error| Saw::Nothing(error.to_string())),
        }));
    }
}

async fn event(client: &Client, known: &Known, level: Level) -> Result<Saw, ClientError> {
    let request = v1::GetEventRequest {
        tenant: known.tenant.clone(),
        event: known.event.clone(),
        consistency: Some(consistency(level, &known.token)),
    };
    let found = match client.get_event(request).await {
        Ok(answer) => Some(hash(&answer.event.unwrap_or_default().payload)),
        Err(error) if is_not_found(&error) => None,
        Err(error) => return Err(error),
    };
    Ok(Saw::Event {
        event: known.event.clone(),
        published: known.body.clone(),
        found,
    })
}

fn is_not_found(error: &ClientError) -> bool {
    error
        .status()
        .is_some_and(|status| status.code() == tonic::Code::NotFound)
}

async fn destination(client: &Client, tenant: &str) -> Result<Saw, ClientError> {
    let request = v1::GetDestinationRequest {
        tenant: tenant.to_owned(),
        destination: LEDGER.to_owned(),
        consistency: Some(consistency(Level::Linearizable, "")),
    };
    let found = client
        .get_destination(request)
        .await?
        .destination
        .unwrap_or_default();
    Ok(Saw::Destination {
        paused: found.state() == v1::DestinationState::Paused,
        destination: found.destination,
    })
}

fn consistency(level: Level, token: &str) -> v1::Consistency {
    use v1::consistency::{Level as Wanted, Linearizable, Local};
    v1::Consistency {
        level: Some(match level {
            Level::Local => Wanted::Local(Local {}),
            Level::AtLeast => Wanted::AtLeast(token.to_owned()),
            Level::Linearizable => Wanted::Linearizable(Linearizable {}),
        }),
    }
}
