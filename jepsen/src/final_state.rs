//! After the last fault, waits until the cluster is idle and then reads the outcome of all deliveries from every node.
//! Outcomes that were read while the cluster was still busy would soon be outdated, and would prove nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use prost::Message as _;
use pushrail_api::{Client, ClientError, v1};
use xxhash_rust::xxh3::Xxh3Default;

use crate::checker::format_count;
use crate::context::RunContext;
use crate::history::{AttemptRecord, DeliveryRecord, HistoryRecord, Micros, ReplicaSummary, SettleRecord};
use crate::plan::TENANTS;
use crate::progress::{PollResult, WaitError, poll_while_progressing};

/// The extra time that the cluster gets to deliver its backlog after the last fault, as a multiple of the run's length.
const BACKLOG_TIME_FACTOR: u32 = 2;
/// The maximum number of times that the nodes' data is read. The read is repeated if the receivers got requests during
/// it, or if the nodes returned different data.
const READS_MAX: u32 = 3;
/// How long the cluster must make no progress before the test prints a message about it. This is longer than any retry
/// delay, so that a normal wait for a retry is not reported.
const STALL_NOTICE_AFTER: Duration = Duration::from_secs(10);
/// The page size for list requests.
const PAGE_SIZE: u32 = 1_000;

/// Waits until the cluster is idle, records every node's deliveries and attempts, and stores the outcome in `rest`.
/// `time` is the length of the run.
pub async fn collect_final_state(context: &RunContext, time: Duration, rest: &mut SettleRecord) {
    rest.healed = context.recorder.now();
    match settle_and_record(context, time, rest).await {
        Ok(()) => {}
        Err(WaitError::Stalled(reason)) => {
            rest.done.get_or_insert(context.recorder.now());
            rest.waiting = reason.lines().map(str::to_owned).collect();
        }
        Err(WaitError::Unknown(reason)) => (rest.done, rest.untold) = (None, Some(reason)),
    }
}

async fn settle_and_record(
    context: &RunContext,
    time: Duration,
    rest: &mut SettleRecord,
) -> Result<(), WaitError> {
    for reading in 1.. {
        context.begin_phase("waiting for all nodes to catch up");
        let level = context.cluster.wait_until_caught_up().await;
        level.map_err(|wait_error| match wait_error {
            // An unfinished membership change may leave an extra node that never catches up. That does not violate
            // Pushrail's guarantees, so report the outcome as unknown.
            WaitError::Stalled(reason) if rest.broke_off.is_some() && !context.has_failed() => {
                WaitError::Unknown(reason)
            }
            wait_error @ (WaitError::Stalled(_) | WaitError::Unknown(_)) => wait_error,
        })?;
        let waited = wait_for_empty_backlog(context, time).await;
        if let Err(WaitError::Unknown(_)) = waited {
            return waited;
        }
        rest.done = Some(context.recorder.now());
        rest.nodes = context.cluster.ids();
        context.begin_phase("the cluster is idle; reading all deliveries and attempts from every node");
        let requests_before = context.receiver.request_count();
        let (records, replicas) = read_all_replicas(context).await.map_err(WaitError::Unknown)?;
        let is_still = context.receiver.request_count() == requests_before;
        let hashes: BTreeSet<&str> = replicas.iter().map(|replica| replica.hash.as_str()).collect();
        let is_whole = hashes.len() == 1 && replicas.iter().all(|replica| replica.failed.is_none());
        if (is_still && is_whole) || reading == READS_MAX || waited.is_err() {
            let replicas = replicas.into_iter().map(HistoryRecord::Replica);
            for record in records.into_iter().chain(replicas) {
                context.recorder.write(&record);
            }
            if waited.is_ok() && !is_still {
                let reason = "the receivers were still getting requests while the deliveries and attempts were being read \
                     from the nodes, so those records may be incomplete".to_owned();
                return Err(WaitError::Unknown(reason));
            }
            return waited;
        }
    }
    Ok(())
}

/// Waits until no deliveries are scheduled. Gives up if the cluster stops making progress.
async fn wait_for_empty_backlog(context: &RunContext, time: Duration) -> Result<(), WaitError> {
    let client = &context.cluster.cluster_client().map_err(WaitError::Unknown)?;
    let mut timeout = context.cluster.wait_limits();
    if !context.has_failed() {
        timeout.total += time * BACKLOG_TIME_FACTOR;
    }
    poll_while_progressing(timeout, |stalled| async move {
        let waiting = backlog_by_destination(context, client)
            .await
            .map_err(|error| error.to_string())?;
        if waiting.is_empty() {
            return Ok(PollResult::Done(()));
        }
        let pending = waiting.iter().map(|(number, _)| number).sum::<usize>();
        let accepted = context.receiver.accepted_count();
        let mut line = format!(
            "waiting for deliveries to finish: {pending} pending, {accepted} events accepted by receivers"
        );
        if stalled > STALL_NOTICE_AFTER {
            let stalled = stalled.as_secs();
            let limit = timeout.stall.as_secs();
            line.push_str(&format!(
                "; no progress for {stalled} s, giving up after {limit} s without progress"
            ));
        }
        context.set_phase(line);
        let missing = waiting
            .iter()
            .map(|(number, destination)| format!("{} to {destination}", format_count(*number, "delivery")));
        let missing: Vec<String> = missing.collect();
        Ok(PollResult::Pending {
            missing: missing.join("\n"),
            state: (waiting, context.receiver.request_count()),
        })
    })
    .await
}

/// Returns the destinations that have scheduled deliveries, with their counts.
async fn backlog_by_destination(
    context: &RunContext,
    client: &Client,
) -> Result<Vec<(usize, String)>, ClientError> {
    let mut waiting = Vec::new();
    for tenant in TENANTS {
        for spec in &context.destinations {
            let request = v1::GetDestinationRequest {
                tenant: tenant.to_owned(),
                destination: spec.destination.to_owned(),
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
                waiting.push((number, format!("{tenant}/{}", spec.destination)));
            }
        }
    }
    Ok(waiting)
}

/// Reads all deliveries and attempts from every node. Returns the full records from one node, and a hash of each node's
/// records so that the nodes can be compared.
async fn read_all_replicas(
    context: &RunContext,
) -> Result<(Vec<HistoryRecord>, Vec<ReplicaSummary>), String> {
    let cluster_client = context.cluster.cluster_client()?;
    let request = v1::ListTenantsRequest {
        consistency: Some(linearizable()),
        ..Default::default()
    };
    let listed = cluster_client.list_tenants(request).await;
    let state = listed.map_err(|error| error.to_string())?.applied;
    let mut first_records = None;
    let mut replicas = Vec::new();
    for node in context.cluster.ids() {
        let Some(client) = context.cluster.client(node) else {
            continue;
        };
        context.set_phase(format!("reading all deliveries and attempts from node {node}"));
        let mut reader = ReplicaReader {
            client,
            state: &state,
            records: first_records.is_none().then(Vec::new),
            rows: 0,
            hash: Xxh3Default::new(),
        };
        let read = reader.read_all_tenants().await;
        if read.is_ok() && first_records.is_none() {
            first_records = reader.records;
        }
        replicas.push(ReplicaSummary {
            node,
            rows: reader.rows,
            hash: format!("{:032x}", reader.hash.digest128()),
            failed: read.err().map(|error| error.to_string()),
        });
    }
    Ok((first_records.unwrap_or_default(), replicas))
}

struct ReplicaReader<'a> {
    client: Client,
    state: &'a str,
    /// The deliveries and attempts to write to the history. Only one node's records are written, so this field is
    /// `None` for the other nodes.
    records: Option<Vec<HistoryRecord>>,
    rows: u64,
    hash: Xxh3Default,
}

impl ReplicaReader<'_> {
    async fn read_all_tenants(&mut self) -> Result<(), ClientError> {
        for tenant in TENANTS {
            self.read_tenant(tenant).await?;
        }
        Ok(())
    }

    async fn read_tenant(&mut self, tenant: &str) -> Result<(), ClientError> {
        let mut request = v1::ListDeliveriesRequest {
            tenant: tenant.to_owned(),
            order: i32::from(v1::Order::OldestFirst),
            page_size: PAGE_SIZE,
            consistency: Some(self.consistency()),
            ..Default::default()
        };
        loop {
            let page = self.client.list_deliveries(request.clone()).await?;
            for delivery in page.deliveries {
                self.add_row(&delivery.encode_to_vec(), || {
                    HistoryRecord::Delivery(to_delivery_record(tenant, &delivery))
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
            page_size: PAGE_SIZE,
            consistency: Some(self.consistency()),
            ..Default::default()
        };
        loop {
            let page = self.client.list_attempts(request.clone()).await?;
            for attempt in page.attempts {
                self.add_row(&attempt.encode_to_vec(), || {
                    HistoryRecord::Attempt(to_attempt_record(tenant, &attempt))
                });
            }
            if page.next_page_token.is_empty() {
                return Ok(());
            }
            request.page_token = page.next_page_token;
        }
    }

    fn add_row(&mut self, row: &[u8], record: impl FnOnce() -> HistoryRecord) {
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

fn to_delivery_record(tenant: &str, delivery: &v1::Delivery) -> DeliveryRecord {
    DeliveryRecord {
        tenant: tenant.to_owned(),
        destination: delivery.destination.clone(),
        event: delivery.event.clone(),
        delivery: delivery.delivery.clone(),
        state: short_enum_name(delivery.state().as_str_name(), "DELIVERY_STATE_"),
        reason: if delivery.death_reason() == v1::DeathReason::Unspecified {
            String::new()
        } else {
            short_enum_name(delivery.death_reason().as_str_name(), "DEATH_REASON_")
        },
    }
}

fn to_attempt_record(tenant: &str, attempt: &v1::Attempt) -> AttemptRecord {
    let after = match attempt
        .verdict
        .as_ref()
        .and_then(|verdict| verdict.verdict.as_ref())
    {
        Some(v1::verdict::Verdict::Retry(retry)) => retry.after,
        Some(v1::verdict::Verdict::Settle(_) | v1::verdict::Verdict::Bury(_)) | None => None,
    };
    AttemptRecord {
        tenant: tenant.to_owned(),
        destination: attempt.destination.clone(),
        event: attempt.event.clone(),
        run: attempt.run,
        number: attempt.number,
        node: attempt.node,
        started: attempt.started.map(to_micros).unwrap_or_default(),
        delivered: attempt.failure.is_none(),
        status: attempt.status,
        why: attempt.detail.clone(),
        effective: attempt.effective,
        next_due: attempt.next_due.map(to_micros),
        retry_after: after
            .and_then(|after| Duration::try_from(after).ok())
            .and_then(|after| Micros::try_from(after.as_micros()).ok()),
        together: attempt.exchange.as_ref().map_or(1, |exchange| exchange.events),
        refusals: attempt.refusals.len(),
    }
}

fn to_micros(at: prost_types::Timestamp) -> u64 {
    let seconds = u64::try_from(at.seconds).unwrap_or_default();
    seconds * 1_000_000 + u64::try_from(at.nanos / 1_000).unwrap_or_default()
}

fn short_enum_name(name: &str, prefix: &str) -> String {
    name.trim_start_matches(prefix).to_lowercase()
}
