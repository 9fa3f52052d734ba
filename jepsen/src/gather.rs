//! After the last fault, waits until the cluster is idle and then reads the outcome of all deliveries from every node.
//! Outcomes that were read while the cluster was still busy would soon be outdated, and would prove nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use prost::Message as _;
use pushrail_api::{Client, ClientError, v1};
use xxhash_rust::xxh3::Xxh3Default;

use crate::history::{Attempt, Delivery, Micros, Record, Replica, Rest};
use crate::judge::count;
use crate::plan::TENANTS;
use crate::progress::{Look, Unmet, while_it_moves};
use crate::world::World;

/// The extra time that the cluster gets to deliver its backlog after the last fault, as a multiple of the run's length.
const TIMES_LONGER: u32 = 2;
/// The maximum number of times that the nodes' data is read. The read is repeated if the receivers got requests during
/// it, or if the nodes returned different data.
const READINGS: u32 = 3;
/// How long the cluster must make no progress before the test prints a message about it. This is longer than any retry
/// delay, so that a normal wait for a retry is not reported.
const SAID_AFTER: Duration = Duration::from_secs(10);
/// The page size for list requests.
const PAGE: u32 = 1_000;

/// Waits until the cluster is idle, records every node's deliveries and attempts, and stores the outcome in `rest`.
/// `time` is the length of the run.
pub async fn gather(world: &World, time: Duration, rest: &mut Rest) {
    rest.healed = world.recorder.now();
    match settle(world, time, rest).await {
        Ok(()) => {}
        Err(Unmet::Still(why)) => {
            rest.done.get_or_insert(world.recorder.now());
            rest.waiting = why.lines().map(str::to_owned).collect();
        }
        Err(Unmet::Unknown(why)) => (rest.done, rest.untold) = (None, Some(why)),
    }
}

async fn settle(world: &World, time: Duration, rest: &mut Rest) -> Result<(), Unmet> {
    for reading in 1.. {
        world.begins("waiting for all nodes to catch up");
        let level = world.cluster.is_level().await;
        level.map_err(|unmet| match unmet {
            // An unfinished membership change may leave an extra node that never catches up. That does not violate
            // Pushrail's guarantees, so report the outcome as unknown.
            Unmet::Still(why) if rest.broke_off.is_some() && !world.has_failed() => Unmet::Unknown(why),
            unmet @ (Unmet::Still(_) | Unmet::Unknown(_)) => unmet,
        })?;
        let waited = wait(world, time).await;
        if let Err(Unmet::Unknown(_)) = waited {
            return waited;
        }
        rest.done = Some(world.recorder.now());
        rest.nodes = world.cluster.ids();
        world.begins("the cluster is idle; reading all deliveries and attempts from every node");
        let came = world.receiver.came();
        let (records, replicas) = read(world).await.map_err(Unmet::Unknown)?;
        let is_still = world.receiver.came() == came;
        let hashes: BTreeSet<&str> = replicas.iter().map(|replica| replica.hash.as_str()).collect();
        let is_whole = hashes.len() == 1 && replicas.iter().all(|replica| replica.failed.is_none());
        if (is_still && is_whole) || reading == READINGS || waited.is_err() {
            let replicas = replicas.into_iter().map(Record::Replica);
            for record in records.into_iter().chain(replicas) {
                world.recorder.write(&record);
            }
            if waited.is_ok() && !is_still {
                let why = "the receivers were still getting requests while the deliveries and attempts were being read \
                     from the nodes, so those records may be incomplete".to_owned();
                return Err(Unmet::Unknown(why));
            }
            return waited;
        }
    }
    Ok(())
}

/// Waits until no deliveries are scheduled. Gives up if the cluster stops making progress.
async fn wait(world: &World, time: Duration) -> Result<(), Unmet> {
    let client = &world.cluster.everyone().map_err(Unmet::Unknown)?;
    let mut patience = world.cluster.patience();
    if !world.has_failed() {
        patience.most += time * TIMES_LONGER;
    }
    while_it_moves(patience, |still| async move {
        let waiting = waiting(world, client).await.map_err(|error| error.to_string())?;
        if waiting.is_empty() {
            return Ok(Look::Done(()));
        }
        let (owed, taken) = (
            waiting.iter().map(|(number, _)| number).sum::<usize>(),
            world.receiver.taken(),
        );
        let mut line =
            format!("waiting for deliveries to finish: {owed} pending, {taken} events accepted by receivers");
        if still > SAID_AFTER {
            let (still, most) = (still.as_secs(), patience.still.as_secs());
            line.push_str(&format!(
                "; no progress for {still} s, giving up after {most} s without progress"
            ));
        }
        world.now_does(line);
        let missing = waiting
            .iter()
            .map(|(number, place)| format!("{} to {place}", count(*number, "delivery")));
        let missing: Vec<String> = missing.collect();
        Ok(Look::Moves {
            missing: missing.join("\n"),
            state: (waiting, world.receiver.came()),
        })
    })
    .await
}

/// Returns the destinations that have scheduled deliveries, with their counts.
async fn waiting(world: &World, client: &Client) -> Result<Vec<(usize, String)>, ClientError> {
    let mut waiting = Vec::new();
    for tenant in TENANTS {
        for place in &world.places {
            let request = v1::GetDestinationRequest {
                tenant: tenant.to_owned(),
                destination: place.destination.to_owned(),
                consistency: Some(linearizable()),
            };
            let found = client
                .get_destination(request)
                .await?
                .destination
                .unwrap_or_default();
            let scheduled = found.counts.unwrap_or_default().scheduled;
            if scheduled > 0 {
                let number = usize::try_from(scheduled).unwrap_or(usize::MAX);
                waiting.push((number, format!("{tenant}/{}", place.destination)));
            }
        }
    }
    Ok(waiting)
}

/// Reads all deliveries and attempts from every node. Returns the full records from one node, and a hash of each node's
/// records so that the nodes can be compared.
async fn read(world: &World) -> Result<(Vec<Record>, Vec<Replica>), String> {
    let everyone = world.cluster.everyone()?;
    let request = v1::ListTenantsRequest {
        consistency: Some(linearizable()),
        ..Default::default()
    };
    let listed = everyone.list_tenants(request).await;
    let state = listed.map_err(|error| error.to_string())?.applied;
    let mut told = None;
    let mut replicas = Vec::new();
    for node in world.cluster.ids() {
        let Some(client) = world.cluster.client(node) else {
            continue;
        };
        world.now_does(format!("reading all deliveries and attempts from node {node}"));
        let mut reading = Reading {
            client,
            state: &state,
            records: told.is_none().then(Vec::new),
            rows: 0,
            hash: Xxh3Default::new(),
        };
        let read = reading.all().await;
        if read.is_ok() && told.is_none() {
            told = reading.records;
        }
        replicas.push(Replica {
            node,
            rows: reading.rows,
            hash: format!("{:032x}", reading.hash.digest128()),
            failed: read.err().map(|error| error.to_string()),
        });
    }
    Ok((told.unwrap_or_default(), replicas))
}

struct Reading<'a> {
    client: Client,
    state: &'a str,
    /// The deliveries and attempts to write to the history. Only one node's records are written, so this field is
    /// `None` for the other nodes.
    records: Option<Vec<Record>>,
    rows: u64,
    hash: Xxh3Default,
}

impl Reading<'_> {
    async fn all(&mut self) -> Result<(), ClientError> {
        for tenant in TENANTS {
            self.tenant(tenant).await?;
        }
        Ok(())
    }

    async fn tenant(&mut self, tenant: &str) -> Result<(), ClientError> {
        let mut request = v1::ListDeliveriesRequest {
            tenant: tenant.to_owned(),
            order: i32::from(v1::Order::OldestFirst),
            page_size: PAGE,
            consistency: Some(self.consistency()),
            ..Default::default()
        };
        loop {
            let page = self.client.list_deliveries(request.clone()).await?;
            for delivery in page.deliveries {
                self.take(&delivery.encode_to_vec(), || {
                    Record::Delivery(a_delivery(tenant, &delivery))
                });
            }
            if page.next_page_token.is_empty() {
                break;
            }
            request.page_token = page.next_page_token;
        }
        let mut request = v1::ListAttemptsRequest {
            tenant: tenant.to_owned(),
            order: i32::from(v1::Order::OldestFirst),
            page_size: PAGE,
            consistency: Some(self.consistency()),
            ..Default::default()
        };
        loop {
            let page = self.client.list_attempts(request.clone()).await?;
            for attempt in page.attempts {
                self.take(&attempt.encode_to_vec(), || {
                    Record::Attempt(an_attempt(tenant, &attempt))
                });
            }
            if page.next_page_token.is_empty() {
                return Ok(());
            }
            request.page_token = page.next_page_token;
        }
    }

    fn take(&mut self, row: &[u8], record: impl FnOnce() -> Record) {
        self.rows += 1;
        self.hash.update(row);
        if let Some(records) = &mut self.records {
            records.push(record());
        }
    }

    fn consistency(&self) -> v1::Consistency {
        v1::Consistency {
            level: Some(v1::consistency::Level::AtLeast(self.state.to_owned())),
        }
    }
}

/// Returns the consistency level at which a read sees every write that was acknowledged before the read began.
pub(crate) fn linearizable() -> v1::Consistency {
    v1::Consistency {
        level: Some(v1::consistency::Level::Linearizable(
            v1::consistency::Linearizable {},
        )),
    }
}

fn a_delivery(tenant: &str, delivery: &v1::Delivery) -> Delivery {
    Delivery {
        tenant: tenant.to_owned(),
        destination: delivery.destination.clone(),
        event: delivery.event.clone(),
        delivery: delivery.delivery.clone(),
        state: word(delivery.state().as_str_name(), "DELIVERY_STATE_"),
        reason: if delivery.death_reason() == v1::DeathReason::Unspecified {
            String::new()
        } else {
            word(delivery.death_reason().as_str_name(), "DEATH_REASON_")
        },
    }
}

fn an_attempt(tenant: &str, attempt: &v1::Attempt) -> Attempt {
    let after = match attempt
        .verdict
        .as_ref()
        .and_then(|verdict| verdict.verdict.as_ref())
    {
        Some(v1::verdict::Verdict::Retry(retry)) => retry.after,
        Some(v1::verdict::Verdict::Settle(_) | v1::verdict::Verdict::Bury(_)) | None => None,
    };
    Attempt {
        tenant: tenant.to_owned(),
        destination: attempt.destination.clone(),
        event: attempt.event.clone(),
        run: attempt.run,
        number: attempt.number,
        node: attempt.node,
        started: attempt.started.map(micros).unwrap_or_default(),
        delivered: attempt.failure.is_none(),
        status: attempt.status,
        why: attempt.detail.clone(),
        effective: attempt.effective,
        next_due: attempt.next_due.map(micros),
        retry_after: after
            .and_then(|after| Duration::try_from(after).ok())
            .and_then(|after| Micros::try_from(after.as_micros()).ok()),
        together: attempt.exchange.as_ref().map_or(1, |exchange| exchange.events),
        refusals: attempt.refusals.len(),
    }
}

fn micros(at: prost_types::Timestamp) -> u64 {
    let seconds = u64::try_from(at.seconds).unwrap_or_default();
    seconds * 1_000_000 + u64::try_from(at.nanos / 1_000).unwrap_or_default()
}

fn word(name: &str, prefix: &str) -> String {
    name.trim_start_matches(prefix).to_lowercase()
}
