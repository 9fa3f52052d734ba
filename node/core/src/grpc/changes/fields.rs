//! Compares an object before and after a change, field by field. Secrets are never included.

use pushrail_api::v1::FieldChange;
use pushrail_model::change::{Action, Change, ObjectState};
use pushrail_model::job::{JobKind, JobState, JobWindow};
use pushrail_model::outcome::Cause;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::units::format_duration;

use crate::convert::{self, destination, rfc3339};

/// Fields that the first release did not have.
const FIELDS_ADDED_LATER: &[&str] = &[
    "filter",
    "disabled",
    "transform",
    "recipients",
    "display_name",
    "labels",
    "rate_limit",
    "hold_behind_dead",
    "disable_after",
    "quota.events_per_second",
    "quota.bytes_per_second",
    "quota.deliveries_waiting",
];

/// Returns the fields that differ before and after a change, in the order in which they appear in the object's API
/// message.
pub(super) fn diff_fields(change: &Change) -> Vec<FieldChange> {
    let details = &change.details;
    let before = details.before.as_ref().map(object_fields).unwrap_or_default();
    let after = details.after.as_ref().map(object_fields).unwrap_or_default();
    let longer = if after.is_empty() { &before } else { &after };
    let mut changed: Vec<FieldChange> = (0..longer.len())
        .map(|index| FieldChange {
            field: longer[index].0.to_owned(),
            before: before.get(index).map(|(_, value)| value.clone()),
            after: after.get(index).map(|(_, value)| value.clone()),
            secret: false,
        })
        .filter(|field| field.before != field.after && !is_empty_field_of_later_release(field))
        .collect();
    if details.refilter && details.before.is_none() {
        changed.push(FieldChange {
            field: "refilter".to_owned(),
            before: None,
            after: Some("true".to_owned()),
            secret: false,
        });
    }
    match details.action {
        Action::DestinationCreated | Action::DestinationRemoved => {
            changed.push(secret_field_change("credential"))
        }
        Action::ContactsUpdated => changed.push(secret_field_change("contacts")),
        Action::CredentialRotated => {
            changed.push(secret_field_change("credential"));
            if (details.overlap_before, details.overlap_until) != (None, None) {
                changed.push(FieldChange {
                    field: "credential_overlap_until".to_owned(),
                    before: details.overlap_before.map(rfc3339),
                    after: details.overlap_until.map(rfc3339),
                    secret: false,
                });
            }
        }
        Action::TenantCreated
        | Action::TenantUpdated
        | Action::TenantRemoved
        | Action::TenantRemovalStarted
        | Action::DestinationUpdated
        | Action::DestinationPaused
        | Action::DestinationResumed
        | Action::DeliveriesCancelled
        | Action::RouteCreated
        | Action::RouteUpdated
        | Action::RouteRemoved
        | Action::DeadLettersReplayed
        | Action::DeadLettersDiscarded
        | Action::DeadLettersExpired
        | Action::JobStarted
        | Action::JobDone
        | Action::JobCancelled
        | Action::JobPaused
        | Action::JobResumed
        | Action::DeliveriesRetransformed
        | Action::EventExpunged
        | Action::ExpungeStarted
        | Action::ExpungeDone
        | Action::DeliveriesReplayed
        | Action::DeliveriesRetried
        | Action::DestinationDisabled
        | Action::EventTypeCreated
        | Action::EventTypeUpdated
        | Action::EventTypeRemoved
        | Action::MemberAdded
        | Action::ClusterResumed
        | Action::PortalUpdated
        | Action::IssuerUpdated
        | Action::IssuerKeyRotated
        | Action::MemberMoved
        | Action::MemberRemoved
        | Action::ApiKeyCreated
        | Action::ApiKeyRevoked => {}
    }
    changed
}

/// Whether a field was added after the first release and is empty. Such fields are omitted, so that old changes are
/// displayed as before.
fn is_empty_field_of_later_release(field: &FieldChange) -> bool {
    let is_empty = |value: &Option<String>| value.as_deref().unwrap_or_default().is_empty();
    FIELDS_ADDED_LATER.contains(&field.field.as_str()) && is_empty(&field.before) && is_empty(&field.after)
}

/// Formats a limit. The result is empty for 0, which means no limit.
fn format_limit(limit: u64) -> String {
    match limit {
        0 => String::new(),
        limit => limit.to_string(),
    }
}

/// Formats the hash that represents a large document. The result is empty if there is no document.
fn short_hash(hash: &str) -> String {
    hash.get(..12)
        .map(|start| format!("sha256:{start}"))
        .unwrap_or_default()
}

fn secret_field_change(field: &str) -> FieldChange {
    FieldChange {
        field: field.to_owned(),
        before: None,
        after: None,
        secret: true,
    }
}

/// Returns the fields of an object, always in the same order.
fn object_fields(image: &ObjectState) -> Vec<(&'static str, String)> {
    match image {
        ObjectState::Tenant {
            description,
            retention,
            quota,
            recipients,
            profile,
        } => vec![
            ("description", description.clone()),
            ("retention.attempts", format_span(retention.attempts())),
            ("retention.events", format_span(retention.events())),
            ("retention.dead_letters", format_span(retention.dead_letters())),
            (
                "retention.idempotency_keys",
                format_span(retention.idempotency_keys()),
            ),
            (
                "quota.events_per_second",
                format_limit(quota.events_per_second.into()),
            ),
            ("quota.bytes_per_second", format_limit(quota.bytes_per_second)),
            ("quota.deliveries_waiting", format_limit(quota.deliveries_waiting)),
            ("recipients", recipients.join(", ")),
            ("display_name", profile.display_name.clone()),
            ("labels", destination::format_labels(&profile.labels)),
        ],
        ObjectState::Destination { spec, state } => destination::change_log_fields(spec, state),
        ObjectState::Route {
            patterns,
            disabled,
            destination,
            filter,
        } => vec![
            ("pattern", patterns.to_strings().join(", ")),
            ("destination", destination.to_string()),
            ("filter", filter.clone()),
            ("disabled", if *disabled { "true" } else { "" }.to_owned()),
        ],
        ObjectState::ApiKey(key) => vec![
            ("role", convert::role_name(key.role).to_owned()),
            (
                "tenant",
                key.tenant.as_ref().map(ToString::to_string).unwrap_or_default(),
            ),
            ("description", key.description.clone()),
            ("expires", key.expires.map(rfc3339).unwrap_or_default()),
        ],
        ObjectState::EventType(registered) => vec![
            ("description", registered.description.clone()),
            ("schema", short_hash(&registered.schema_hash)),
            ("example", short_hash(&registered.example_hash)),
            ("deprecated", registered.deprecated.to_string()),
        ],
        ObjectState::Portal(settings) => {
            let logo = settings.logo.as_ref();
            let logo = logo.map(|logo| format!("{} {}", logo.content_type, logo.digest));
            vec![
                ("name", settings.name.clone()),
                ("logo", logo.unwrap_or_default()),
                ("accent", settings.accent.clone()),
                ("theme", format!("{:?}", settings.theme).to_lowercase()),
                ("kinds", settings.kinds.join(", ")),
                ("filters", settings.filters.to_string()),
                ("transforms", settings.transforms.to_string()),
            ]
        }
        ObjectState::Issuer { url, keys } => vec![("url", url.clone()), ("keys", keys.join(", "))],
        ObjectState::Member { addresses } => vec![
            ("peer", addresses.peer.clone()),
            ("client", addresses.client.clone()),
            ("http", addresses.http.clone()),
        ],
        ObjectState::Job {
            kind,
            cause,
            state,
            total,
            taken,
            passed,
            window,
            event_type,
            retransform,
        } => job_fields(*kind, *cause, *state, *total)
            .into_iter()
            .chain([("taken", taken.to_string()), ("passed", passed.to_string())])
            .chain(window.iter().flat_map(job_window_fields))
            .chain(
                event_type
                    .iter()
                    .map(|patterns| ("event_type", patterns.to_string())),
            )
            .chain(retransform.then(|| ("retransform", "true".to_owned())))
            .collect(),
    }
}

fn job_fields(
    kind: JobKind,
    cause: Option<Cause>,
    state: JobState,
    total: Option<u64>,
) -> [(&'static str, String); 4] {
    let kind = match kind {
        JobKind::Replay => "replay",
        JobKind::Discard => "discard",
        JobKind::Retry => "retry",
        JobKind::Recover => "recover",
        JobKind::Backfill => "backfill",
    };
    let state = match state {
        JobState::Running => "running",
        JobState::Done => "done",
        JobState::Cancelled => "cancelled",
        JobState::Paused => "paused",
    };
    // Use the same name for a cause as the API does.
    let cause_name = |cause| {
        let name = convert::cause(cause).as_str_name();
        name.trim_start_matches("CAUSE_").to_lowercase()
    };
    let cause = cause.map_or_else(|| "any".to_owned(), cause_name);
    [
        ("kind", kind.to_owned()),
        ("cause", cause),
        ("state", state.to_owned()),
        (
            "total",
            total.map_or_else(|| "unknown".to_owned(), |total| total.to_string()),
        ),
    ]
}

/// Returns the fields of a job that replays a time range.
fn job_window_fields(window: &JobWindow) -> [(&'static str, String); 3] {
    let until = match window.until {
        Timestamp::MAX => "its beginning".to_owned(),
        until => rfc3339(until),
    };
    [
        ("since", rfc3339(window.since)),
        ("until", until),
        ("failed_only", window.failed_only.to_string()),
    ]
}

/// Formats a duration in the largest unit that divides it evenly.
fn format_span(span: Span) -> String {
    format_duration(span.as_duration())
}

#[cfg(test)]
mod tests {
    use pushrail_model::change::{Actor, ChangeDetails};
    use pushrail_model::destination::{DestinationSpec, DestinationState};

    use super::*;

    fn destination_state(concurrency: u32) -> Option<ObjectState> {
        Some(ObjectState::Destination {
            spec: Box::new(DestinationSpec {
                kind: "webhook".to_owned(),
                settings: "{}".into(),
                concurrency,
                ..DestinationSpec::default()
            }),
            state: DestinationState::Active,
        })
    }

    fn change_with_details(details: ChangeDetails) -> Change {
        Change {
            at: Timestamp(1),
            actor: Actor::default(),
            request_id: String::new(),
            details,
            link: None,
        }
    }

    #[test]
    fn lists_changed_fields_with_both_values() {
        let details = ChangeDetails {
            before: destination_state(1),
            after: destination_state(2),
            ..ChangeDetails::new(&"acme".parse().unwrap(), "hook", Action::DestinationUpdated)
        };

        let fields = diff_fields(&change_with_details(details));

        assert_eq!(
            fields,
            [FieldChange {
                field: "concurrency".to_owned(),
                before: Some("1".to_owned()),
                after: Some("2".to_owned()),
                secret: false,
            }]
        );
    }

    #[test]
    fn lists_secret_without_value() {
        let created = ChangeDetails {
            after: destination_state(1),
            ..ChangeDetails::new(&"acme".parse().unwrap(), "hook", Action::DestinationCreated)
        };
        let rotated = ChangeDetails {
            overlap_until: Some(Timestamp(1_790_000_000_000_000)),
            ..ChangeDetails::new(&"acme".parse().unwrap(), "hook", Action::CredentialRotated)
        };
        let ended = ChangeDetails {
            overlap_before: rotated.overlap_until,
            ..ChangeDetails::new(&"acme".parse().unwrap(), "hook", Action::CredentialRotated)
        };

        let created = diff_fields(&change_with_details(created));
        let rotated = diff_fields(&change_with_details(rotated));
        let ended = diff_fields(&change_with_details(ended));

        assert_eq!(created.last(), Some(&secret_field_change("credential")));
        assert!(created.iter().all(|field| field.before.is_none()));
        assert_eq!(rotated.first(), Some(&secret_field_change("credential")));
        assert_eq!(
            rotated.last().unwrap().after.as_deref(),
            Some("2026-09-21T14:13:20Z")
        );
        let ended = ended.last().unwrap();
        assert_eq!(
            (&ended.before, &ended.after),
            (&rotated.last().unwrap().after, &None)
        );
    }

    #[test]
    fn finished_job_reports_its_totals() {
        let job = |state, taken| {
            Some(ObjectState::Job {
                kind: JobKind::Discard,
                cause: Some(Cause::TooLarge),
                state,
                total: Some(9),
                taken,
                passed: 0,
                window: None,
                event_type: None,
                retransform: false,
            })
        };
        let ended = ChangeDetails {
            before: job(JobState::Running, 0),
            after: job(JobState::Done, 9),
            ..ChangeDetails::new(&"acme".parse().unwrap(), "hook", Action::JobDone)
        };
        let begun = ChangeDetails {
            after: job(JobState::Running, 0),
            ..ChangeDetails::new(&"acme".parse().unwrap(), "hook", Action::JobStarted)
        };

        let changed_fields = |details| -> Vec<(String, String)> {
            let fields = diff_fields(&change_with_details(details)).into_iter();
            fields
                .map(|field| (field.field, field.after.unwrap_or_default()))
                .collect()
        };
        let pairs = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
            pairs
                .iter()
                .map(|(field, after)| ((*field).to_owned(), (*after).to_owned()))
                .collect()
        };

        assert_eq!(changed_fields(ended), pairs(&[("state", "done"), ("taken", "9")]));
        assert_eq!(
            changed_fields(begun),
            pairs(&[
                ("kind", "discard"),
                ("cause", "too_large"),
                ("state", "running"),
                ("total", "9"),
                ("taken", "0"),
                ("passed", "0"),
            ])
        );
    }
}
