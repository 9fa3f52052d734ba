//! Converts a notice to the event that is published, with an idempotency key that identifies the occurrence.

use pushrail_api::v1;
use pushrail_machine::query::notices::{Notice, NoticeDetails};
use pushrail_model::alert::{Alert, AlertKind};
use pushrail_model::ids::TenantId;
use serde_json::{Value, json};

use crate::convert;

const EXPIRY_HINT: &str = "Recover the destination before the deadline. Afterwards, \
    `pushrail deliveries replay --failed` sends the events that are still stored.";

/// Returns a notice's idempotency key. The key is unique across tenants, because the operator's tenant receives the
/// notices of all tenants.
pub(super) fn idempotency_key(notice: &Notice) -> String {
    let Notice {
        tenant,
        destination,
        at,
        details: happened,
        ..
    } = notice;
    match happened {
        NoticeDetails::Alert(alert) => {
            let name = match alert.kind {
                AlertKind::Degraded => "degraded",
                AlertKind::Failing => "failing",
                AlertKind::Recovered => "recovered",
                AlertKind::Disabling => "disabling",
                AlertKind::Disabled => "disabled",
                AlertKind::DeadLettersExpiring => "expiring",
            };
            format!("pushrail/{name}/{tenant}/{destination}/{}", at.0)
        }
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

pub(super) fn notice_to_event(tenant: &TenantId, key: &str, notice: &Notice) -> v1::NewEvent {
    let (event_type, extra_fields) = match &notice.details {
        NoticeDetails::Alert(alert) => alert_type_and_fields(alert),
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

fn alert_type_and_fields(alert: &Alert) -> (&'static str, Value) {
    let problem = json!({ "failures": alert.failures, "why": convert::health::describe_alert(alert) });
    let (event_type, mut fields) = match alert.kind {
        AlertKind::Degraded => ("pushrail.destination.degraded", problem),
        AlertKind::Failing => ("pushrail.destination.failing", problem),
        AlertKind::Recovered => ("pushrail.destination.recovered", json!({})),
        AlertKind::Disabling => ("pushrail.destination.disabling", problem),
        AlertKind::Disabled => ("pushrail.destination.disabled", problem),
        AlertKind::DeadLettersExpiring => ("pushrail.dead_letter.expiring", json!({ "hint": EXPIRY_HINT })),
    };
    fields["waiting"] = json!(alert.waiting);
    fields["dead_letters"] = json!(alert.dead);
    if let Some(deadline) = alert.deadline {
        fields["deadline"] = json!(convert::rfc3339(deadline));
    }
    (event_type, fields)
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
    use pushrail_model::time::Timestamp;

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
        let notice = notice(
            &long,
            NoticeDetails::DeadLetters {
                cause: Cause::Server,
                count: 1,
            },
        );
        let mut other = notice.clone();
        other.tenant = "t".repeat(128).parse().unwrap();

        let keys = [&notice, &other]
            .map(|notice| notice_to_event(&notice.tenant, &idempotency_key(notice), notice).idempotency_key);
        assert!(keys.iter().all(|key| key.len() <= 256), "{keys:?}");
        assert_ne!(keys[0], keys[1]);
    }
}
