//! Runs one exchange: sends a batch of deliveries in a single request, and returns each delivery's outcome and verdict
//! (what happens to it next). The delivery loop spawns the exchanges.

use std::collections::{HashMap, HashSet};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use metrics::{counter, histogram};
use pushrail_adapters::adapter::{Adapter, OutgoingEvent, SendFault, SendResult};
use pushrail_adapters::send::{GRACE, send_catching_panics};
use pushrail_adapters::settings::InvalidField;
use pushrail_adapters::webhooks::overrides::RequestOverrides;
use pushrail_adapters::{registry, retry_statuses, rules};
use pushrail_machine::query;
use pushrail_machine::query::due::DueDelivery;
use pushrail_model::attempt::{Attempt, BatchRejection, RequestProvenance};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::destination::Destination;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{AttemptNumber, DeliveryId, Epoch, EventSeq, NodeId, Run};
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::retry::Jitter;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};
use pushrail_raft::replica::Replica;
use pushrail_raft::status::DeliveryLimit;
use pushrail_scripts::ScriptRunner;

use crate::delivery::batch_reply::{PerDeliveryReplies, SentBatch, has_unknown_error_code};
use crate::delivery::budget::Reservation;
use crate::delivery::encryption::EventEncryption;
use crate::delivery::fence::FenceGuard;
use crate::delivery::link_cache::OpenDestinationClient;
use crate::delivery::message::DeliveryToRequeue;
use crate::delivery::order;
use crate::delivery::outbound::endpoints::EndpointTable;
use crate::delivery::outgoing::{self, OutgoingContent, WithholdReason};
use crate::delivery::recent_limits::RecentLimits;
use crate::delivery::refilter;
use crate::delivery::sizing::{self, BatchSizer, SizeForecast};
use crate::delivery::unknown_code;
use crate::delivery::verdict::{self, VerdictInput};
use crate::keyring::Keyring;
use crate::metrics::{ATTEMPT_DURATION_SECONDS, ATTEMPTS_TOTAL, PUBLISH_TO_RECEIVER_SECONDS};
use crate::traces;

/// Encoding a larger request would delay the other tasks of its thread. The memory budget limits their number.
const INLINE_REQUEST_BYTES_MAX: usize = 1024 * 1024;
const RETRY_WINDOW_EXPIRED: &str = "the retry window ended while the destination was still failing";

/// The context that all attempts on this node share.
pub(crate) struct AttemptContext {
    pub(crate) node: NodeId,
    pub(crate) replica: Replica,
    pub(crate) attempt_timeout: Duration,
    pub(crate) scripts: ScriptRunner,
    pub(crate) keyring: Arc<Keyring>,
    pub(crate) endpoints: EndpointTable,
    pub(crate) limits: RecentLimits,
}

/// The deliveries to send to a destination in one request, and the data that is needed to send them.
pub(crate) struct AttemptBatch {
    pub(crate) queue: QueueKey,
    /// The deliveries to send. The list is never empty.
    pub(crate) due: Vec<DueDelivery>,
    /// The destination's `OpenDestinationClient` (the handle through which its adapter sends requests), or the errors in the
    /// destination's settings.
    pub(crate) link: Result<OpenDestinationClient, Vec<InvalidField>>,
    /// For each delivery, the rejections of earlier batches that contained it.
    pub(crate) rejections: HashMap<EventSeq, Vec<BatchRejection>>,
    pub(crate) epoch: Epoch,
    /// The time on the replicated state's clock at which the delivery loop decided to start these deliveries.
    pub(crate) decided_at: Timestamp,
    /// Whether the retry window of these deliveries ended while the destination was failing. If so, they become dead
    /// letters without being sent.
    pub(crate) retry_window_expired: bool,
    /// Whether the destination is slowed down because it throttled a request.
    pub(crate) is_slowed: bool,
    /// Whether the data format lets attempts record the destination's version.
    pub(crate) records_version: bool,
}

impl AttemptBatch {
    /// Returns the destination's adapter, or `None` if this version does not know the destination type.
    pub(crate) fn adapter(&self) -> Option<&'static dyn Adapter> {
        registry::find_adapter(&self.due.first()?.destination.spec.kind)
    }

    pub(super) fn delivery_key(&self, due: &DueDelivery) -> DeliveryKey {
        DeliveryKey {
            partition: self.queue.shard.partition(),
            tenant: self.queue.tenant,
            destination: self.queue.destination,
            seq: due.event.id.seq,
        }
    }
}

fn next_attempt_number(due: &DueDelivery) -> AttemptNumber {
    AttemptNumber(due.delivery.attempts_made.saturating_add(1))
}

fn requeue_unsent(due: &DueDelivery) -> DeliveryToRequeue {
    DeliveryToRequeue::new_unsent(due.event.id.seq)
}

/// Makes one attempt for each delivery. Returns the attempts, and the deliveries to requeue without an attempt.
///
/// A delivery is requeued in these cases:
/// - Before it was sent, the lease expired or the destination changed.
/// - Its driver process was replaced.
/// - It did not fit in the request or in the node's memory.
/// - Its batch was rejected because of another event.
/// - An earlier event with the same ordering key failed.
pub(crate) async fn run_attempts(
    context: &AttemptContext,
    job: AttemptBatch,
    fence_guard: FenceGuard,
    memory: &mut Reservation,
) -> (Vec<Attempt>, Vec<DeliveryToRequeue>) {
    let tenant = job.link.as_ref().map_or("", |link| link.tenant.as_str());
    let (fence_guard, (prepared, request_bytes), unchanged) = {
        let mut prepare = pin!(prepare_contents(context, &job, tenant, memory));
        match prepare.as_mut().now_or_never() {
            Some(prepared) => (fence_guard, prepared, true),
            None => {
                // Release the fence guard while waiting for scripts or memory. Otherwise the fence could not advance,
                // which would delay calls that wait for it, such as pausing another destination.
                let (fence_guard, prepared) = fence_guard.release_while_awaiting(prepare).await;
                (
                    fence_guard,
                    prepared,
                    is_destination_and_epoch_unchanged(context, &job),
                )
            }
        }
    };
    let lease = context.replica.lease_for_view_index(fence_guard.index());
    if !lease.is_held() || !unchanged {
        return (Vec::new(), job.due.iter().map(requeue_unsent).collect());
    }
    let start = lease.state_time_now().max(job.decided_at);
    // Order: check the lease and take the start time before dropping the guard. Once the guard is gone, this node may
    // report a newer fence, which promises that no more attempts will start from the state that this attempt uses.
    drop(fence_guard);
    let mut sent = Vec::new();
    let mut unsent = Vec::new();
    let mut behind: Vec<_> = job.due[prepared.len()..].iter().map(requeue_unsent).collect();
    let mut stopped = HashSet::new();
    for (due, outgoing) in job.due.iter().zip(prepared) {
        let group = due.delivery.order_group;
        if group.is_some_and(|group| stopped.contains(&group)) {
            behind.push(requeue_unsent(due));
            continue;
        }
        let expired = verdict::event_expiry(due).is_some_and(|at| at <= start);
        let failed = |reply| attempt_from_reply(context, &job, due, start, Span::ZERO, reply);
        let attempt = match (&job.link, outgoing) {
            _ if expired => {
                failed(SendResult::for_expired_event(
                    "the event's `expires_at` has passed",
                ))
                .await
            }
            _ if job.retry_window_expired => build_window_expiry(context, &job, due, start),
            (Err(invalid), _) => failed(SendResult::for_invalid_config(invalid)).await,
            (Ok(_), Err(reason)) => build_withheld_attempt(context, &job, due, start, &reason),
            (Ok(_), Ok(outgoing)) => {
                sent.push((due, outgoing));
                continue;
            }
        };
        stopped.extend(group.filter(|_| !order::unblocks_next_delivery(due, &attempt)));
        unsent.push(attempt);
    }
    let (attempts, mut returned) = match &job.link {
        Ok(link) if !sent.is_empty() => {
            let mut sending = pin!(send_batch(context, &job, link, start, &sent, unsent));
            if request_bytes <= INLINE_REQUEST_BYTES_MAX {
                sending.await
            } else {
                poll_fn(|task| tokio::task::block_in_place(|| sending.as_mut().poll(task))).await
            }
        }
        Ok(_) | Err(_) => (unsent, Vec::new()),
    };
    returned.extend(behind);
    // The attempts are in the same order as the job's deliveries.
    let mut rest = job.due.iter();
    for attempt in attempts
        .iter()
        .filter(|attempt| !attempt.verdict.is_cancellation())
    {
        if let Some(due) = rest.find(|due| due.event.id.seq == attempt.delivery.seq) {
            record_metrics(&job, due, attempt);
            if let Some(tracer) = traces::tracer() {
                tracer.record_attempt_span(tenant, due, attempt);
            }
        }
    }
    (attempts, returned)
}

/// Returns the content of the job's first deliveries, as many as fit, and the estimated size of their request.
async fn prepare_contents<'a>(
    context: &AttemptContext,
    job: &'a AttemptBatch,
    tenant: &str,
    memory: &mut Reservation,
) -> (Vec<Result<OutgoingContent<'a>, WithholdReason>>, usize) {
    let (forecast, bytes_max) = match &job.link {
        Ok(link) => (link.forecast.as_ref(), link.link.batch_limits().bytes_max),
        Err(_) => (&SizeForecast::default(), usize::MAX),
    };
    let mut sizer = BatchSizer::new(forecast, memory, &job.due, bytes_max);
    if !sizer.reserve_first(&job.due[0]).await {
        context.limits.record(DeliveryLimit::Memory);
        return (Vec::new(), 0);
    }
    let started_at = Instant::now();
    let transform = (sizing::transform_bytes(&job.due[0]) > 0).then(|| context.limits.count_transform());
    let mut withheld = HashMap::new();
    if job.due.iter().any(refilter::needs_refilter) {
        let node = (&context.replica, &context.scripts, context.keyring.as_ref());
        // Box the future, so that it does not increase the task size of attempts that run no filters.
        let filtering = Box::pin(refilter::find_deliveries_to_withhold(
            node, tenant, job.queue, &job.due,
        ));
        withheld.extend(filtering.await);
    }
    let (scripts, keyring) = (&context.scripts, &context.keyring);
    let prepared = outgoing::prepare_batch(scripts, keyring, tenant, &job.due, withheld, &mut sizer).await;
    if prepared.is_empty() {
        context.limits.record(DeliveryLimit::Memory);
    } else if let (Some(_), DeliveryState::Scheduled { due }) = (transform, job.due[0].delivery.state) {
        let late = context.replica.lease().state_time_now().since(due).as_duration();
        context.limits.record_transform(started_at.elapsed(), late);
    }
    (prepared, sizer.finish())
}

/// Whether the destination and the shard's epoch are unchanged since the job was scheduled. The rows are in memory, so
/// reading them needs no blocking thread.
fn is_destination_and_epoch_unchanged(context: &AttemptContext, job: &AttemptBatch) -> bool {
    let QueueKey {
        shard,
        tenant,
        destination,
    } = job.queue;
    let view = context.replica.view();
    let current = query::config::destination_by_number(&view, shard.partition(), tenant, destination);
    let ownership = query::assignment::for_shard(&view, shard).ok().flatten();
    current.is_ok_and(|current| current.as_ref() == job.due.first().map(|due| &due.destination))
        && ownership.is_some_and(|ownership| ownership.epoch == job.epoch)
}

/// Sends one request. Returns the attempts to record, including those in `unsent`, in the order of the job's
/// deliveries. Also returns the deliveries to requeue.
async fn send_batch(
    context: &AttemptContext,
    job: &AttemptBatch,
    link: &OpenDestinationClient,
    start: Timestamp,
    sent: &[(&DueDelivery, OutgoingContent<'_>)],
    unsent: Vec<Attempt>,
) -> (Vec<Attempt>, Vec<DeliveryToRequeue>) {
    let now = context.replica.lease().wall_time_now();
    let batch: Vec<_> = sent
        .iter()
        .map(|(due, outgoing)| build_outgoing_event(link, due, outgoing, now))
        .collect();
    let started_at = Instant::now();
    let reply = send_catching_panics(link.link.as_ref(), &batch, context.attempt_timeout + GRACE).await;
    if reply.fault == Some(SendFault::Interrupted) {
        context.limits.record(DeliveryLimit::Connections);
        let mut returned = sent.iter().map(|(due, _)| requeue_unsent(due)).collect();
        return (
            order::select_attempts_to_record(&job.due, unsent, &mut returned),
            returned,
        );
    }
    if matches!(reply.fault, Some(SendFault::Timeout | SendFault::Broken)) {
        context.endpoints.record_lost_request(job.queue);
    }
    let sent_batch = SentBatch {
        sent: sent.iter().map(|(due, _)| *due).collect(),
        start,
        took: Span::from_duration(started_at.elapsed()),
    };
    let repeats = (reply.fault.is_some() || !reply.events.is_empty())
        && should_split_on_unknown_code(context, job, &reply, &sent_batch).await;
    let PerDeliveryReplies {
        attributed: own,
        mut returned,
    } = sent_batch.split_reply(&reply, repeats, |reply| classify_reply(job, reply));
    let mut all = unsent;
    for (due, reply) in own {
        all.push(attempt_from_reply(context, job, due, start, sent_batch.took, reply).await);
    }
    let mut all = order::select_attempts_to_record(&job.due, all, &mut returned);
    let sent_seqs: HashSet<EventSeq> = sent.iter().map(|(due, _)| due.event.id.seq).collect();
    let attempts = all
        .iter_mut()
        .filter(|attempt| sent_seqs.contains(&attempt.delivery.seq));
    let mut attempts: Vec<&mut Attempt> = attempts.collect();
    sent_batch.link_attempts_to_first(&mut attempts);

    let elsewhere = batch
        .iter()
        .any(|dispatch| dispatch.overrides.is_some_and(RequestOverrides::has_url));
    // The attempts are in the same order as the batch.
    let mut rest = sent.iter();
    for attempt in &mut attempts {
        if let Some((due, outgoing)) = rest.find(|(due, _)| due.event.id.seq == attempt.delivery.seq) {
            let overrides = outgoing.overrides.as_ref();
            attempt.sent = job.records_version.then(|| RequestProvenance {
                destination_version: due.destination.version,
                url_changed: overrides.is_some_and(RequestOverrides::has_url),
                method_changed: overrides.is_some_and(RequestOverrides::has_method),
                headers_changed: overrides.is_some_and(RequestOverrides::has_headers),
            });
            attempt.transformed.clone_from(&outgoing.transformed);
            attempt.transformed_by = outgoing
                .transformed
                .as_ref()
                .map(|_| attempt.to_attempt_ref())
                .or(due.delivery.transformed_by);
        }
        if let (true, Outcome::Failed(failure)) = (elsewhere, &mut attempt.outcome) {
            // The transform sent this request to another URL. A 410 from that URL says nothing about the destination's
            // own URL, so it does not disable the destination.
            failure.disables = false;
        }
    }
    // Encrypt the responses and errors of private events, because they may contain the payload. A connection error
    // normally cannot contain the payload, so it stays unencrypted. If a transform changed the URL, connection errors
    // are encrypted too.
    let unreached = !elsewhere
        && matches!(
            reply.fault,
            Some(
                SendFault::AddressRefused
                    | SendFault::Dns
                    | SendFault::Connect
                    | SendFault::ConnectTimeout
                    | SendFault::Tls
            )
        );
    if let Some((_, private)) = sent
        .iter()
        .rfind(|(due, _)| due.working_key.is_some() && !unreached)
    {
        let rejections = returned
            .iter_mut()
            .filter_map(|attempt| Some(&mut attempt.rejection.as_mut()?.observed));
        for observed in attempts
            .iter_mut()
            .map(|attempt| &mut attempt.observed)
            .chain(rejections)
        {
            private.sealing.encrypt_response(observed);
        }
    }
    (all, returned)
}

/// Whether to split a batch in which several events failed with an unknown error code. The batch is split if the same
/// kind of failure has happened before, or if one of the events has no retry left.
async fn should_split_on_unknown_code(
    context: &AttemptContext,
    job: &AttemptBatch,
    reply: &SendResult,
    batch: &SentBatch<'_>,
) -> bool {
    let mut failed = Vec::new();
    let mut is_final = false;
    for (index, due) in batch.sent.iter().copied().enumerate() {
        let reply = reply.for_event_at_index(index);
        let outcome = classify_reply(job, &reply);
        if matches!(&outcome, Outcome::Failed(failure) if has_unknown_error_code(&reply, failure)) {
            let attempt = build_attempt(
                context,
                job,
                due,
                batch.start,
                batch.took,
                outcome,
                reply.observed,
            );
            is_final |= matches!(attempt.verdict, Verdict::DeadLetter(_));
            failed.push(due);
        }
    }
    failed.len() > 1 && (is_final || unknown_code::has_repeated_unknown_error(context, job, &failed).await)
}

/// Creates the record for a delivery whose retry window ended while it waited for the circuit breaker.
fn build_window_expiry(
    context: &AttemptContext,
    job: &AttemptBatch,
    due: &DueDelivery,
    start: Timestamp,
) -> Attempt {
    let outcome = Outcome::Failed(Failure {
        class: FailureClass::Transient,
        cause: Cause::Expired,
        disables: false,
        slow_down: false,
        why: RETRY_WINDOW_EXPIRED.to_owned(),
    });
    let observed = SendResult::for_expired_event(RETRY_WINDOW_EXPIRED).observed;
    Attempt {
        verdict: Verdict::DeadLetter(DeathReason::WindowExhausted),
        ..build_attempt(context, job, due, start, Span::ZERO, outcome, observed)
    }
}

/// Creates the attempt record for a delivery that is not being sent to the destination.
fn build_withheld_attempt(
    context: &AttemptContext,
    job: &AttemptBatch,
    due: &DueDelivery,
    start: Timestamp,
    reason: &WithholdReason,
) -> Attempt {
    let (failure, detail) = reason.to_failure();
    let mut observed = SendResult::from_fault(SendFault::Unsendable, detail).observed;
    if let (WithholdReason::TransformFailed(_), Ok(sealing)) =
        (reason, EventEncryption::for_delivery(&context.keyring, due))
    {
        sealing.encrypt_response(&mut observed);
    }
    let mut attempt = build_attempt(
        context,
        job,
        due,
        start,
        Span::ZERO,
        Outcome::Failed(failure),
        observed,
    );
    match reason {
        WithholdReason::Cancelled => attempt.verdict = Verdict::Cancel,
        WithholdReason::Excluded => attempt.verdict = Verdict::Exclude,
        WithholdReason::FilterFailed(_)
        | WithholdReason::TransformFailed(_)
        | WithholdReason::Unavailable(_) => {}
    }
    attempt
}

/// Classifies a reply and creates the attempt that records it.
async fn attempt_from_reply(
    context: &AttemptContext,
    job: &AttemptBatch,
    due: &DueDelivery,
    start: Timestamp,
    took: Span,
    reply: SendResult,
) -> Attempt {
    let outcome = classify_reply(job, &reply);
    // Invariant: the duration is zero exactly if nothing was sent. Every data format can store this mark.
    let took = if reply.was_sent() {
        took.max(Span(1))
    } else {
        Span::ZERO
    };
    let mut attempt = build_attempt(context, job, due, start, took, outcome, reply.observed);
    if attempt.verdict == Verdict::DeadLetter(DeathReason::WindowExhausted)
        && let Some(mut now) = current_destination(context, job, due).await
    {
        if job.is_slowed
            && let DeliveryState::Scheduled { due } = due.delivery.state
        {
            // The wait for a slowed destination must not cost the delivery its next retry.
            now.spec.retry.window = now.spec.retry.window.plus(start.since(due));
        }
        attempt.verdict = decide_verdict(due, &now, &attempt);
    }
    if let Outcome::Failed(failure) = &mut attempt.outcome
        && failure.disables
        && let Some(now) = current_destination(context, job, due).await
    {
        // An HTTP 410 response applies to the URL that was called. Disable the destination only if its settings have
        // not changed since the attempt started.
        failure.disables = now.spec.settings == due.destination.spec.settings;
    }
    attempt
}

fn build_outgoing_event<'a>(
    link: &'a OpenDestinationClient,
    due: &'a DueDelivery,
    outgoing: &'a OutgoingContent<'_>,
    now: Timestamp,
) -> OutgoingEvent<'a> {
    let DueDelivery { delivery, event, .. } = due;
    OutgoingEvent {
        event_id: event.id.to_string(),
        delivery: DeliveryId {
            event: event.id,
            destination_index: delivery.destination_index,
        },
        number: next_attempt_number(due),
        tenant: link.tenant.as_str(),
        event_type: event.new.event_type.as_str(),
        content_type: &outgoing.content_type,
        body: outgoing.body.clone(),
        is_transformed: outgoing.transformed.is_some() || due.transformed.is_some(),
        overrides: outgoing.overrides.as_ref(),
        details: &event.new.details,
        created: event.accepted,
        now,
    }
}

fn classify_reply(job: &AttemptBatch, reply: &SendResult) -> Outcome {
    match job.adapter().zip(job.due.first()) {
        Some((adapter, due)) => {
            retry_statuses::classify_send_result(adapter.spec(), &due.destination.spec.settings, reply)
        }
        None => Outcome::Failed(rules::unknown_kind_failure()),
    }
}

fn build_attempt(
    context: &AttemptContext,
    job: &AttemptBatch,
    due: &DueDelivery,
    start: Timestamp,
    took: Span,
    outcome: Outcome,
    observed: Observed,
) -> Attempt {
    let mut attempt = Attempt {
        delivery: job.delivery_key(due),
        destination_index: Some(due.delivery.destination_index),
        event_type: Some(due.event.new.event_type.clone()),
        run: due.delivery.run,
        number: next_attempt_number(due),
        epoch: job.epoch,
        node: context.node,
        start,
        duration: took,
        outcome,
        observed,
        verdict: Verdict::Settle,
        exchange: None,
        rejections: job.rejections.get(&due.event.id.seq).cloned().unwrap_or_default(),
        transformed_by: None,
        sent: None,
        transformed: None,
    };
    attempt.verdict = decide_verdict(due, &due.destination, &attempt);
    attempt
}

/// Decides an attempt's verdict with the retry policy of `destination`, which may be newer than `due.destination`.
fn decide_verdict(due: &DueDelivery, destination: &Destination, attempt: &Attempt) -> Verdict {
    let ended = attempt.start.plus(attempt.duration);
    let mut verdict = verdict::decide(
        &attempt.outcome,
        &VerdictInput {
            policy: &destination.spec.retry,
            number: attempt.number,
            window_used: verdict::retry_window_used(&due.delivery, destination, ended),
            retry_after: attempt.observed.retry_after,
            jitter: Jitter::from_random(rand::random()),
        },
    );
    if let (Verdict::Retry { after, .. }, Some(expiry)) = (&mut verdict, verdict::event_expiry(due)) {
        // Schedule the retry no later than the event's expiry. The delivery then becomes a dead letter on time, which
        // unblocks the next event with its ordering key.
        *after = expiry.since(ended).min(*after);
    }
    verdict
}

/// Reads the destination from this node's current state, because it may have changed during the attempt. For example,
/// pausing a destination also pauses the retry window. The caller therefore calls this before it makes a delivery a
/// dead letter for exceeding that window.
async fn current_destination(
    context: &AttemptContext,
    job: &AttemptBatch,
    due: &DueDelivery,
) -> Option<Destination> {
    let view = context.replica.view();
    let queue = job.queue;
    let seq = due.event.id.seq;
    let found = tokio::task::spawn_blocking(move || query::due::load_for_dispatch(&view, queue, seq)).await;
    // If the read fails, return `None`, so that the caller keeps its original verdict.
    found.ok()?.ok()?.map(|due| due.destination)
}

fn record_metrics(job: &AttemptBatch, due: &DueDelivery, attempt: &Attempt) {
    let Attempt {
        outcome,
        start,
        duration: took,
        ..
    } = attempt;
    let kind = job.adapter().map_or("unknown", |adapter| adapter.spec().kind);
    // Replays and backfills are excluded, because they happen long after the event and would distort the latency.
    let is_first = attempt.run == Run(1) && attempt.number == AttemptNumber(1);
    if *outcome == Outcome::Delivered && is_first && due.delivery.tracked_by.is_none() {
        let since = start.plus(*took).since(due.event.accepted);
        histogram!(PUBLISH_TO_RECEIVER_SECONDS, "kind" => kind).record(since.as_duration().as_secs_f64());
    }
    let (outcome, class, cause) = match outcome {
        Outcome::Delivered => ("delivered", "none", "none"),
        Outcome::Failed(Failure { class, cause, .. }) => {
            let class = match class {
                FailureClass::Transient => "transient",
                FailureClass::Permanent => "permanent",
            };
            ("failed", class, rules::cause_name(*cause))
        }
    };
    counter!(ATTEMPTS_TOTAL, "kind" => kind, "outcome" => outcome, "class" => class, "cause" => cause)
        .increment(1);
    if attempt.was_sent() {
        histogram!(ATTEMPT_DURATION_SECONDS, "kind" => kind, "outcome" => outcome)
            .record(took.as_duration().as_secs_f64());
    }
}
