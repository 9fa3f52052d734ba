//! Publishes notices, which are events that tell a tenant what happened to its destinations. The task runs on the
//! leader, and notices go only to routes that subscribe to them. A new leader rechecks the recent past, but publishes
//! no duplicates, because each notice's idempotency key is derived from the occurrence that it reports.

mod alerts;
mod event;

use std::collections::HashSet;
use std::time::Duration;

use futures::future::join_all;
use pushrail_machine::command::{Command, RecordCertificateWarning};
use pushrail_machine::query::notices::{
    Notice, NoticeCandidates, NoticeDetails, certificate_expiry_notices, find,
};
use pushrail_machine::query::{self};
use pushrail_machine::store::StoreError;
use pushrail_model::hint::Hint;
use pushrail_model::ids::TenantId;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::supervisor::propagate_panic;
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::notices::alerts::AlertProgress;
use crate::notices::event::{idempotency_key, notice_to_event};
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::publish::PUBLISH_TIMEOUT;
use crate::telemetry::error_chain;

/// How often the leader checks for new notices.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How far into the past a new leader looks for notices to publish. This is longer than a cluster is normally without a
/// leader.
const LOOKBACK: Span = Span::from_secs(10 * 60);
/// How long after the end of a minute the attempt counters for that minute are considered complete.
const SETTLE_DELAY: Span = Span::from_secs(5);
/// The maximum number of published notices to remember. If a forgotten notice is published again, its idempotency key
/// prevents a duplicate.
const PUBLISHED_KEYS_MAX: usize = 10_000;
/// The maximum number of notices in one publish call.
const BATCH_NOTICES_MAX: usize = 100;

/// The leader's progress in publishing notices, which determines what its next check covers.
struct NoticeProgress {
    term: u64,
    since: Timestamp,
    candidates: NoticeCandidates,
    /// Whether `candidates` includes every destination that has changed after the time `since`. This is false for a new
    /// leader, and after hints were missed.
    has_all_candidates: bool,
    published: HashSet<(TenantId, String)>,
    alerts: AlertProgress,
}

/// Publishes notices while this node is the leader, until the future is dropped. Returns only on a fatal error, with
/// the reason. If `operator` names a tenant, that tenant also receives the notices of all other tenants.
pub(crate) async fn run(operations: ApiOperations, operator: Option<TenantId>, sends_email: bool) -> String {
    let mut progress: Option<NoticeProgress> = None;
    let mut changes = operations.replica().subscribe_change_hints();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let hints = changes.take_hints();
        let now = operations.replica().lease().state_time_now();
        let is_active = now > Timestamp::ZERO && !operations.replica().is_paused_after_restore();
        let Some(leadership) = operations.replica().leader_view().filter(|_| is_active) else {
            progress = None;
            continue;
        };
        let existing = progress
            .take()
            .filter(|progress| progress.term == leadership.term);
        let mut current = existing.unwrap_or_else(|| NoticeProgress {
            term: leadership.term,
            since: now.minus(LOOKBACK),
            candidates: NoticeCandidates::default(),
            has_all_candidates: false,
            published: HashSet::new(),
            alerts: AlertProgress::default(),
        });
        current.has_all_candidates &= hints.is_some();
        for hint in hints.unwrap_or_default() {
            match hint {
                Hint::Health { destination, at } => {
                    current.candidates.add(destination, at);
                    current.alerts.add(destination);
                }
                Hint::Destination { queue } => current.alerts.add(queue.destination_ref()),
                Hint::Due { .. } | Hint::Shard(_) => {}
            }
        }
        let alerted = current
            .alerts
            .check(&operations, operator.as_ref(), sends_email, now)
            .await;
        let published = publish_new_notices(&operations, operator.as_ref(), &mut current, now).await;
        match alerted.and(published) {
            Ok(()) => {}
            Err(NoticeCheckError::Rejected) => debug!("notices were not accepted by the Raft log; retrying"),
            Err(NoticeCheckError::Store(error)) => return error_chain(&error),
        }
        progress = Some(current);
    }
}

/// Why a check did not finish.
enum NoticeCheckError {
    /// The log is not accepting commands right now.
    Rejected,
    /// The state cannot be read.
    Store(StoreError),
}

async fn publish_new_notices(
    operations: &ApiOperations,
    operator: Option<&TenantId>,
    progress: &mut NoticeProgress,
    now: Timestamp,
) -> Result<(), NoticeCheckError> {
    let minutes_until = now.minus(SETTLE_DELAY);
    let view = operations.replica().view();
    let mut candidates = progress.candidates.clone();
    let has_all = progress.has_all_candidates;
    let since = progress.since;
    let found = tokio::task::spawn_blocking(move || {
        if !has_all {
            // Hints may have been missed, so read the changed destinations from the state. Start slightly before
            // `since`: a hint arrives only after its entry is applied, so hints for entries just before `since` may be
            // missing too.
            candidates.add_all_with_attempts_since(&view, since.minus(SETTLE_DELAY))?;
        }
        let mut notices = find(&view, &candidates, since, minutes_until)?;
        notices.extend(certificate_expiry_notices(&view, now, BATCH_NOTICES_MAX)?);
        Ok((notices, candidates, query::cluster_time(&view)?))
    });
    let found: Result<(Vec<Notice>, NoticeCandidates, Timestamp), StoreError> =
        propagate_panic(found.await).ok_or(NoticeCheckError::Rejected)?;
    let (notices, mut candidates, clock) = found.map_err(NoticeCheckError::Store)?;
    publish(operations, operator, &mut progress.published, &notices).await?;
    candidates.remove_checked(minutes_until);
    (progress.since, progress.candidates, progress.has_all_candidates) = (clock, candidates, true);
    record_certificate_warnings(operations, &notices).await
}

/// Publishes notices to the tenants that subscribe to them, except for those in `published`.
async fn publish(
    operations: &ApiOperations,
    operator: Option<&TenantId>,
    published: &mut HashSet<(TenantId, String)>,
    notices: &[Notice],
) -> Result<(), NoticeCheckError> {
    let mut events = Vec::new();
    for notice in notices {
        let key = idempotency_key(notice);
        for tenant in
            std::iter::once(&notice.tenant).chain(operator.filter(|tenant| **tenant != notice.tenant))
        {
            let is_published = published.contains(&(tenant.clone(), key.clone()));
            if !is_published
                && operations
                    .subscribes_to_notices(tenant)
                    .map_err(NoticeCheckError::Store)?
            {
                events.push(notice_to_event(tenant, &key, notice));
            }
        }
    }
    for batch in events.chunks(BATCH_NOTICES_MAX) {
        let results = operations
            .publish_notices(batch.to_vec(), Instant::now() + PUBLISH_TIMEOUT)
            .await;
        for (event, result) in batch.iter().zip(results) {
            match result {
                // `KeyConflict` means that the notice's idempotency key is in use: the notice was already published,
                // with different counts in its payload.
                Ok(_) | Err(ApiError::KeyConflict { .. } | ApiError::NotFound { .. }) => {}
                Err(ApiError::Invalid(reason)) => {
                    warn!(
                        why = ?reason,
                        event_type = event.event_type,
                        "skipping a notice that is not a valid event"
                    )
                }
                Err(_) => return Err(NoticeCheckError::Rejected),
            }
            if let Ok(tenant) = event.tenant.parse() {
                published.insert((tenant, event.idempotency_key.clone()));
            }
        }
    }
    if published.len() > PUBLISHED_KEYS_MAX {
        published.clear();
    }
    Ok(())
}

/// Records that the warnings about client certificates among these notices need not be published again.
///
/// Order: this runs after the notices are published. If the leader fails in between, the next leader publishes them
/// again, and their idempotency keys prevent duplicates.
async fn record_certificate_warnings(
    operations: &ApiOperations,
    notices: &[Notice],
) -> Result<(), NoticeCheckError> {
    let commands = notices.iter().filter_map(|notice| {
        let NoticeDetails::CertificateExpiring {
            destination_ref,
            expires,
        } = notice.details
        else {
            return None;
        };
        let (partition, tenant, destination) = destination_ref;
        let warning = RecordCertificateWarning {
            partition,
            tenant,
            destination,
            expires,
        };
        Some(Command::RecordCertificateWarning(warning))
    });
    propose_all(operations, commands.collect()).await
}

async fn propose_all(operations: &ApiOperations, commands: Vec<Command>) -> Result<(), NoticeCheckError> {
    let deadline = Instant::now() + PUBLISH_TIMEOUT;
    let proposals = commands
        .into_iter()
        .map(|command| operations.propose(command, deadline));
    let results = join_all(proposals.collect::<Vec<_>>()).await;
    results
        .iter()
        .all(Result::is_ok)
        .then_some(())
        .ok_or(NoticeCheckError::Rejected)
}
