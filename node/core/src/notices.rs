//! Publishes notices, which are events that tell a tenant what happened to its destinations. The task runs on the
//! leader, and notices go only to routes that subscribe to them. A new leader rechecks the recent past, but publishes
//! no duplicates, because each notice's idempotency key is derived from the occurrence that it reports.

use std::collections::HashSet;
use std::time::Duration;

use futures::future::join_all;
use pushrail_api::v1;
use pushrail_machine::command::{Command, RecordCertificateWarning};
use pushrail_machine::query::notices::{
    Notice, NoticeCandidates, NoticeDetails, expiring_certificates, find,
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
use crate::operations::Operations;
use crate::operations::error::ApiError;
use crate::operations::publish::ANSWER_WITHIN;
use crate::telemetry::chain;

/// How often the leader checks for new notices.
const INTERVAL: Duration = Duration::from_secs(3);
/// How far into the past a new leader looks for notices to publish. This is longer than a cluster is normally without a
/// leader.
const LOOKS_BACK: Span = Span::from_secs(10 * 60);
/// How long after the end of a minute the attempt counters for that minute are considered complete.
const SETTLES: Span = Span::from_secs(5);
/// The maximum number of published notices to remember. If a forgotten notice is published again, its idempotency key
/// prevents a duplicate.
const TOLD_MAX: usize = 10_000;
/// The maximum number of notices in one publish call.
const TOGETHER_MAX: usize = 100;

/// The leader's progress in publishing notices, which determines what its next check covers.
struct Watch {
    term: u64,
    since: Timestamp,
    candidates: NoticeCandidates,
    /// Whether `candidates` includes every destination that has changed after the time `since`. This is false for a new
    /// leader, and after hints were missed.
    has_all_candidates: bool,
    told: HashSet<(TenantId, String)>,
}

/// Publishes notices while this node is the leader, until the future is dropped. Returns only on a fatal error, with
/// the reason. If `operator` names a tenant, that tenant also receives the notices of all other tenants.
pub(crate) async fn run(operations: Operations, operator: Option<TenantId>) -> String {
    let mut watch: Option<Watch> = None;
    let mut changes = operations.replica().subscribe_changes();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let hints = changes.take();
        let now = operations.replica().lease().state_now();
        let works = now > Timestamp::ZERO && !operations.replica().is_awaiting_resume();
        let Some(leadership) = operations.replica().leadership().filter(|_| works) else {
            watch = None;
            continue;
        };
        let begun = watch.take().filter(|watch| watch.term == leadership.term);
        let mut present = begun.unwrap_or_else(|| Watch {
            term: leadership.term,
            since: now.minus(LOOKS_BACK),
            candidates: NoticeCandidates::default(),
            has_all_candidates: false,
            told: HashSet::new(),
        });
        present.has_all_candidates &= hints.is_some();
        for hint in hints.unwrap_or_default() {
            if let Hint::Health { destination: of, at } = hint {
                present.candidates.add(of, at);
            }
        }
        match look(&operations, operator.as_ref(), &mut present, now).await {
            Ok(()) => {}
            Err(Interrupted::Refused) => debug!("notices were not accepted by the Raft log; retrying"),
            Err(Interrupted::Store(error)) => return chain(&error),
        }
        watch = Some(present);
    }
}

/// Why a check did not finish.
enum Interrupted {
    /// The log is not accepting commands right now.
    Refused,
    /// The state cannot be read.
    Store(StoreError),
}

async fn look(
    operations: &Operations,
    operator: Option<&TenantId>,
    watch: &mut Watch,
    now: Timestamp,
) -> Result<(), Interrupted> {
    let minutes_until = now.minus(SETTLES);
    let view = operations.replica().view();
    let (mut candidates, has_all, since) = (watch.candidates.clone(), watch.has_all_candidates, watch.since);
    let found = tokio::task::spawn_blocking(move || {
        if !has_all {
            // Hints may have been missed, so read the changed destinations from the state. Start slightly before
            // `since`: a hint arrives only after its entry is applied, so hints for entries just before `since` may be
            // missing too.
            candidates.add_all(&view, since.minus(SETTLES))?;
        }
        let mut notices = find(&view, &candidates, since, minutes_until)?;
        notices.extend(expiring_certificates(&view, now, TOGETHER_MAX)?);
        Ok((notices, candidates, query::clock(&view)?))
    });
    let found: Result<(Vec<Notice>, NoticeCandidates, Timestamp), StoreError> =
        propagate_panic(found.await).ok_or(Interrupted::Refused)?;
    let (notices, mut candidates, clock) = found.map_err(Interrupted::Store)?;
    let mut events = Vec::new();
    for notice in &notices {
        let key = key(notice);
        for tenant in
            std::iter::once(&notice.tenant).chain(operator.filter(|tenant| **tenant != notice.tenant))
        {
            let told = watch.told.contains(&(tenant.clone(), key.clone()));
            if !told && operations.wants_notices(tenant).map_err(Interrupted::Store)? {
                events.push(event(tenant, &key, notice));
            }
        }
    }
    for together in events.chunks(TOGETHER_MAX) {
        let results = operations
            .notify(together.to_vec(), Instant::now() + ANSWER_WITHIN)
            .await;
        for (event, result) in together.iter().zip(results) {
            match result {
                // `KeyConflict` means that the notice's idempotency key is in use: the notice was already published,
                // with different counts in its payload.
                Ok(_) | Err(ApiError::KeyConflict { .. } | ApiError::NotFound { .. }) => {}
                Err(ApiError::Invalid(why)) => {
                    warn!(
                        ?why,
                        event_type = event.event_type,
                        "skipping a notice that is not a valid event"
                    )
                }
                Err(_) => return Err(Interrupted::Refused),
            }
            if let Ok(tenant) = event.tenant.parse() {
                watch.told.insert((tenant, event.idempotency_key.clone()));
            }
        }
    }
    if watch.told.len() > TOLD_MAX {
        watch.told.clear();
    }
    candidates.remove_checked(minutes_until);
    (watch.since, watch.candidates, watch.has_all_candidates) = (clock, candidates, true);
    record_warnings(operations, &notices).await
}

/// Records that the warnings about client certificates among these notices need not be published again.
///
/// Order: this runs after the notices are published. If the leader fails in between, the next leader publishes them
/// again, and their idempotency keys prevent duplicates.
async fn record_warnings(operations: &Operations, notices: &[Notice]) -> Result<(), Interrupted> {
    let deadline = Instant::now() + ANSWER_WITHIN;
    let proposals = notices.iter().filter_map(|notice| {
        let NoticeDetails::CertificateExpiring {
            destination_ref: of,
            expires,
        } = notice.details
        else {
            return None;
        };
        let (partition, tenant, destination) = of;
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
        .ok_or(Interrupted::Refused)
}

/// Returns a notice's idempotency key. The key is unique across tenants, because the operator's tenant receives the
/// notices of all tenants.
fn key(notice: &Notice) -> String {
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

fn event(tenant: &TenantId, key: &str, notice: &Notice) -> v1::NewEvent {
    let (event_type, more) = match &notice.details {
        NoticeDetails::Failing { failures, last } => {
            let why = last.map(convert::health::failure).unwrap_or_default();
            (
                "pushrail.destination.failing",
                json!({ "failures": failures, "why": why }),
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
            let more = json!({ "cause": cause.to_lowercase(), "count": count });
            ("pushrail.dead_letter.created", more)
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
    if let (Value::Object(payload), Value::Object(more)) = (&mut payload, more) {
        payload.extend(more);
    }
    v1::NewEvent {
        tenant: tenant.to_string(),
        event_type: event_type.to_owned(),
        payload: payload.to_string().into(),
        idempotency_key: shortened(key),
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
fn shortened(key: &str) -> String {
    match key.len() <= pushrail_model::limits::IDEMPOTENCY_KEY_BYTES_MAX {
        true => key.to_owned(),
        false => format!("pushrail/{:032x}", xxhash_rust::xxh3::xxh3_128(key.as_bytes())),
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
    fn a_notice_says_what_happened_to_what() {
        let dead = NoticeDetails::DeadLetters {
            cause: Cause::TooLarge,
            count: 7,
        };
        let notice = notice("hook", dead);
        let event = event(&"ops".parse().unwrap(), &key(&notice), &notice);

        assert_eq!(
            (event.tenant.as_str(), event.event_type.as_str()),
            ("ops", "pushrail.dead_letter.created")
        );
        let payload: Value = serde_json::from_slice(&event.payload).unwrap();
        let wanted = json!({
            "tenant": "acme", "destination": "hook", "kind": "webhook", "cause": "too_large", "count": 7,
        });
        assert_eq!(payload, wanted);
    }

    #[test]
    fn long_ids_have_a_key_that_fits() {
        let long = "d".repeat(128);
        let notice = notice(&long, NoticeDetails::Recovered);
        let mut other = notice.clone();
        other.tenant = "t".repeat(128).parse().unwrap();

        let keys =
            [&notice, &other].map(|notice| event(&notice.tenant, &key(notice), notice).idempotency_key);
        assert!(keys.iter().all(|key| key.len() <= 256), "{keys:?}");
        assert_ne!(keys[0], keys[1]);
    }
}
