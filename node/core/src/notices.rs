//! Publishes notices, which are events that tell a tenant what happened to its destinations. The task runs on the
//! leader, and notices go only to routes that subscribe to them. A new leader rechecks the recent past, but publishes
//! no duplicates, because each notice's idempotency key is derived from the occurrence that it reports.

use std::collections::HashSet;
use std::time::Duration;

use futures::future::join_all;
use pushrail_api::v1;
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
use serde_json::{Value, json};
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::convert;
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
}

/// Publishes notices while this node is the leader, until the future is dropped. Returns only on a fatal error, with
/// the reason. If `operator` names a tenant, that tenant also receives the notices of all other tenants.
pub(crate) async fn run(operations: ApiOperations, operator: Option<TenantId>) -> String {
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
        });
        current.has_all_candidates &= hints.is_some();
        for hint in hints.unwrap_or_default() {
            if let Hint::Health {
                destination: destination_ref,
                at,
            } = hint
            {
                current.candidates.add(destination_ref, at);
            }
        }
        match publish_new_notices(&operations, operator.as_ref(), &mut current, now).await {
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
    let mut events = Vec::new();
    for notice in &notices {
        let key = idempotency_key(notice);
        for tenant in
            std::iter::once(&notice.tenant).chain(operator.filter(|tenant| **tenant != notice.tenant))
        {
            let published = progress.published.contains(&(tenant.clone(), key.clone()));
            if !published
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
                progress.published.insert((tenant, event.idempotency_key.clone()));
            }
        }
    }
    if progress.published.len() > PUBLISHED_KEYS_MAX {
        progress.published.clear();
    }
    candidates.remove_checked(minutes_until);
    (progress.since, progress.candidates, progress.has_all_candidates) = (clock, candidates, true);
    record_certificate_warnings(operations, &notices).await
}

/// Records that the warnings about client certificates among these notices need not be published again.
///
/// Order: this runs after the notices are published. If the leader fails in between, the next leader publishes them
/// again, and their idempotency keys prevent duplicates.
async fn record_certificate_warnings(
    operations: &ApiOperations,
    notices: &[Notice],
) -> Result<(), NoticeCheckError> {
    let deadline = Instant::now() + PUBLISH_TIMEOUT;
    let proposals = notices.iter().filter_map(|notice| {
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
        Some(operations.propose(Command::RecordCertificateWarning(warning), deadline))
    });
    let results = join_all(proposals.collect::<Vec<_>>()).await;
    results
        .iter()
        .all(Result::is_ok)
        .then_some(())
        .ok_or(NoticeCheckError::Rejected)
}

/// Returns a notice's idempotency key. The key is unique across tenants, because the operator's tenant receives the
/// notices of all tenants.
fn idempotency_key(notice: &Notice) -> String {
    let Notice {
        tenant,
        destination,
        at,
        details: happened,
        ..
    } = notice;
    match happened {
        NoticeDetails::Failing { .. } => format!("pushrail/failing/{tenant}/{destination}/{}", at.0),
        NoticeDetails::Recovered => format!("pushrail/recovered/{tenant}/{destination}/{}", at.0),
        // The numbers distinguish the destination from a deleted one that had the same id.
        NoticeDetails::CertificateExpiring {
            destination_ref: (_, owner, number),
            expires,
        } => {
            format!(
                "pushrail/certificate/{tenant}/{}/{}/{}",
                owner.0, number.0, expires.0
            )
        }
        NoticeDetails::DeadLetters { cause, .. } => {
            format!("pushrail/dead/{tenant}/{destination}/{cause:?}/{}", at.0)
        }
        NoticeDetails::Disabled { change } | NoticeDetails::Replayed { change, .. } => {
            format!("pushrail/{change}")
        }
    }
}

fn notice_to_event(tenant: &TenantId, key: &str, notice: &Notice) -> v1::NewEvent {
    let (event_type, extra_fields) = match &notice.details {
        NoticeDetails::Failing { failures, last } => {
            let reason = last.map(convert::health::describe_failure).unwrap_or_default();
            (
                "pushrail.destination.failing",
                json!({ "failures": failures, "why": reason }),
            )
        }
        NoticeDetails::Recovered => ("pushrail.destination.recovered", json!({})),
        NoticeDetails::Disabled { .. } => ("pushrail.destination.disabled", json!({})),
        NoticeDetails::CertificateExpiring { expires, .. } => {
            let expires = convert::rfc3339(*expires);
            (
                "pushrail.destination.certificate_expiring",
                json!({ "expires": expires }),
            )
        }
        NoticeDetails::DeadLetters { cause, count } => {
            let cause = convert::cause(*cause).as_str_name().trim_start_matches("CAUSE_");
            let extra_fields = json!({ "cause": cause.to_lowercase(), "count": count });
            ("pushrail.dead_letter.created", extra_fields)
        }
        NoticeDetails::Replayed { job, count, .. } => {
            let job = job.map(|job| job.to_string());
            ("pushrail.replay.finished", json!({ "job": job, "count": count }))
        }
    };
    let mut payload = json!({
        "tenant": notice.tenant.as_str(),
        "destination": notice.destination,
        "kind": notice.kind,
    });
    if let (Value::Object(payload), Value::Object(extra_fields)) = (&mut payload, extra_fields) {
        payload.extend(extra_fields);
    }
    v1::NewEvent {
        tenant: tenant.to_string(),
        event_type: event_type.to_owned(),
        payload: payload.to_string().into(),
        idempotency_key: hash_if_too_long(key),
        attributes: [
            ("tenant".to_owned(), notice.tenant.to_string()),
            ("destination".to_owned(), notice.destination.clone()),
        ]
        .into_iter()
        .filter(|(_, text)| !text.is_empty())
        .collect(),
        time: convert::moment(notice.at),
        ..v1::NewEvent::default()
    }
}

/// Replaces a notice's idempotency key with its hash if the key exceeds the length limit, which long ids can cause.
fn hash_if_too_long(key: &str) -> String {
    if key.len() <= pushrail_model::limits::IDEMPOTENCY_KEY_BYTES_MAX {
        key.to_owned()
    } else {
        format!("pushrail/{:032x}", xxhash_rust::xxh3::xxh3_128(key.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::outcome::Cause;

    use super::*;

    fn notice(destination: &str, happened: NoticeDetails) -> Notice {
        Notice {
            tenant: "acme".parse().unwrap(),
            destination: destination.to_owned(),
            kind: "webhook".to_owned(),
            at: Timestamp(1_000_000),
            details: happened,
        }
    }

    #[test]
    fn notice_names_event_and_destination() {
        let dead = NoticeDetails::DeadLetters {
            cause: Cause::TooLarge,
            count: 7,
        };
        let notice = notice("hook", dead);
        let event = notice_to_event(&"ops".parse().unwrap(), &idempotency_key(&notice), &notice);

        assert_eq!(
            (event.tenant.as_str(), event.event_type.as_str()),
            ("ops", "pushrail.dead_letter.created")
        );
        let payload: Value = serde_json::from_slice(&event.payload).unwrap();
        let expected = json!({
            "tenant": "acme", "destination": "hook", "kind": "webhook", "cause": "too_large", "count": 7,
        });
        assert_eq!(payload, expected);
    }

    #[test]
    fn long_ids_fit_idempotency_key_limit() {
        let long = "d".repeat(128);
        let notice = notice(&long, NoticeDetails::Recovered);
        let mut other = notice.clone();
        other.tenant = "t".repeat(128).parse().unwrap();

        let keys = [&notice, &other]
            .map(|notice| notice_to_event(&notice.tenant, &idempotency_key(notice), notice).idempotency_key);
        assert!(keys.iter().all(|key| key.len() <= 256), "{keys:?}");
        assert_ne!(keys[0], keys[1]);
    }
}
