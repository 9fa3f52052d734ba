//! Serializes a change log entry as a JSON object, which is used for hashing and for exports.
//!
//! Invariant: a stored entry always serializes to the same text, or its hash would no longer match. JSON fields
//! therefore never change their name, order or format. Empty fields are omitted, so that new fields can be added. The
//! code below destructures every struct in full, so it fails to compile until a new field is handled here.

mod object;

use std::fmt::Write as _;

use pushrail_model::api_key::ApiKey;
use pushrail_model::change::{Change, ChangeDetails, ObjectState};
use pushrail_model::destination::{DestinationSpec, DestinationState};
use pushrail_model::event_types::RegisteredType;
use pushrail_model::ids::{ChangeId, JobId};
use pushrail_model::member::NodeAddresses;
use pushrail_model::portal::{Logo, PortalSettings};
use pushrail_model::retention::Retention;
use pushrail_model::retry::{RetryDelays, RetryPolicy};
use pushrail_model::tenant::Profile;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::units::format_duration;

use crate::change_record::object::JsonObjectWriter;
use crate::codec::proto;
use crate::codec::wire::WireField as _;

/// Serializes a change log entry as JSON. The entry's own hash is omitted, because the hash is computed from this text.
pub fn to_json(id: ChangeId, change: &Change) -> String {
    let Change {
        at,
        actor,
        // The request id is omitted, because anyone who knows it could repeat the request and receive any credential
        // that was in the original response.
        request_id: _,
        details,
        link,
    } = change;
    let ChangeDetails {
        tenant,
        object,
        action,
        version,
        before,
        after,
        count,
        deliveries,
        overlap_until,
        overlap_before,
        job,
        refilter,
    } = details;
    let mut record = JsonObjectWriter::default();
    record.add_string("change", &id.to_string());
    if let Some(link) = link {
        record.add_number("number", link.number);
        record.add_string("previous", &to_hex(&link.previous));
    }
    record.add_string("at", &format_timestamp(*at));
    record.add_string("tenant", tenant.as_str());
    record.add_string("object", object);
    record.add_string(
        "fact",
        &enum_name::<proto::ChangeAction>(action.to_field(), "CHANGE_ACTION_"),
    );
    record.add_number("version", *version);
    let mut by = JsonObjectWriter::default();
    by.add_string("name", &actor.name);
    by.add_string("address", &actor.address);
    by.add_number("node", actor.received_by.0);
    record.add_object("by", by);
    record.add_object(
        "before",
        before.as_ref().map(serialize_object_state).unwrap_or_default(),
    );
    record.add_object(
        "after",
        after.as_ref().map(serialize_object_state).unwrap_or_default(),
    );
    record.add_number("deliveries_touched", *count);
    record.add_strings("deliveries", deliveries.iter().map(ToString::to_string));
    record.add_string("job", &job.map(|job| JobId(job).to_string()).unwrap_or_default());
    record.add_string(
        "credential_overlap_before",
        &overlap_before.map(format_timestamp).unwrap_or_default(),
    );
    record.add_string(
        "credential_overlap_until",
        &overlap_until.map(format_timestamp).unwrap_or_default(),
    );
    if *refilter {
        record.add_string("refilter", "true");
    }
    record.finish()
}

/// Formats bytes as lower-case hex.
pub fn to_hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        write!(text, "{byte:02x}").expect("writing to a String cannot fail");
    }
    text
}

fn serialize_object_state(state: &ObjectState) -> JsonObjectWriter {
    let mut object = JsonObjectWriter::default();
    match state {
        ObjectState::Tenant {
            description,
            retention,
            quota,
            recipients,
            profile: Profile { display_name, labels },
        } => {
            let Retention {
                attempts,
                events,
                dead_letters,
                idempotency_keys,
            } = retention;
            object.add_string("description", description);
            let mut kept = JsonObjectWriter::default();
            kept.add_duration("attempts", *attempts);
            kept.add_duration("events", *events);
            kept.add_duration("dead_letters", *dead_letters);
            kept.add_duration("idempotency_keys", *idempotency_keys);
            object.add_object("retention", kept);
            let mut limits = JsonObjectWriter::default();
            limits.add_number("events_per_second", quota.events_per_second.into());
            limits.add_number("bytes_per_second", quota.bytes_per_second);
            limits.add_number("deliveries_waiting", quota.deliveries_waiting);
            object.add_object("quota", limits);
            object.add_strings("recipients", recipients.iter().cloned());
            object.add_string("display_name", display_name);
            object.add_map("labels", labels);
        }
        ObjectState::Destination { spec, state } => write_destination(&mut object, spec, state),
        ObjectState::Route {
            patterns,
            disabled,
            destination,
            filter,
        } => {
            object.add_string("pattern", &patterns.to_string());
            object.add_string("destination", destination.as_str());
            object.add_string("filter", filter);
            if *disabled {
                object.add_string("disabled", "true");
            }
        }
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
        } => {
            object.add_string("kind", &enum_name::<proto::JobKind>(kind.to_field(), "JOB_KIND_"));
            if let Some(cause) = cause {
                object.add_string("cause", &enum_name::<proto::Cause>(cause.to_field(), "CAUSE_"));
            }
            object.add_string(
                "state",
                &enum_name::<proto::JobState>(state.to_field(), "JOB_STATE_"),
            );
            object.add_number("total", total.unwrap_or_default());
            object.add_number("taken", *taken);
            object.add_number("passed", *passed);
            if *retransform {
                object.add_string("retransform", "true");
            }
            if let Some(patterns) = event_type {
                object.add_string("event_type", &patterns.to_string());
            }
            if let Some(window) = window {
                object.add_string("since", &format_timestamp(window.since));
                if window.until < Timestamp::MAX {
                    object.add_string("until", &format_timestamp(window.until));
                }
                if window.failed_only {
                    object.add_string("failed_only", "true");
                }
            }
        }
        ObjectState::EventType(RegisteredType {
            description,
            deprecated,
            schema_hash,
            example_hash,
            version: _,
            first_version: _,
            created: _,
        }) => {
            object.add_string("description", description);
            if *deprecated {
                object.add_string("deprecated", "true");
            }
            object.add_string("schema_sha256", schema_hash);
            object.add_string("example_sha256", example_hash);
        }
        ObjectState::Portal(settings) => write_portal(&mut object, settings),
        ObjectState::Issuer { url, keys } => {
            object.add_string("url", url);
            object.add_strings("keys", keys.iter().cloned());
        }
        ObjectState::Member { addresses } => {
            let NodeAddresses { peer, client, http } = addresses;
            object.add_string("peer", peer);
            object.add_string("client", client);
            object.add_string("http", http);
        }
        ObjectState::ApiKey(key) => {
            let ApiKey {
                id: _,
                secret_hash: _,
                role,
                tenant,
                description,
                created: _,
                expires,
            } = key.as_ref();
            object.add_string("role", &enum_name::<proto::Role>(role.to_field(), "ROLE_"));
            object.add_string(
                "tenant",
                tenant.as_ref().map(|id| id.as_str()).unwrap_or_default(),
            );
            object.add_string("description", description);
            object.add_string("expires", &expires.map(format_timestamp).unwrap_or_default());
        }
    }
    object
}

fn write_portal(object: &mut JsonObjectWriter, settings: &PortalSettings) {
    let PortalSettings {
        name: product,
        logo,
        accent,
        theme,
        kinds,
        filters,
        transforms,
        // The change log entry records the version in a separate field.
        version: _,
    } = settings;
    object.add_string("name", product);
    if let Some(Logo {
        content_type,
        size,
        digest,
    }) = logo
    {
        let mut logo = JsonObjectWriter::default();
        logo.add_string("content_type", content_type);
        logo.add_number("size", (*size).into());
        logo.add_string("digest", digest);
        object.add_object("logo", logo);
    }
    object.add_string("accent", accent);
    object.add_string(
        "theme",
        &enum_name::<proto::PortalTheme>(theme.to_field(), "PORTAL_THEME_"),
    );
    object.add_strings("kinds", kinds.iter().cloned());
    object.add_string("filters", &filters.to_string());
    object.add_string("transforms", &transforms.to_string());
}

fn write_destination(object: &mut JsonObjectWriter, spec: &DestinationSpec, state: &DestinationState) {
    let DestinationSpec {
        kind,
        settings,
        credential: _,
        certificate_expires: _,
        retry,
        concurrency,
        rate_limit,
        hold_behind_dead,
        disable_after,
        transform,
        description,
        labels,
    } = spec;
    object.add_string("kind", kind);
    object.add_string("settings", &String::from_utf8_lossy(settings));
    object.add_object("retry", serialize_retry_policy(retry));
    object.add_number("concurrency", (*concurrency).into());
    object.add_number("rate_limit", (*rate_limit).into());
    if *hold_behind_dead {
        object.add_string("hold_behind_dead", "true");
    }
    if let Some(disable_after) = disable_after {
        object.add_number("disable_after", disable_after.0);
    }
    object.add_string("description", description);
    object.add_string("transform", transform);
    object.add_map("labels", labels);
    match state {
        DestinationState::Active => object.add_string("state", "active"),
        DestinationState::Paused => object.add_string("state", "paused"),
        DestinationState::Disabled { why: reason } => {
            object.add_string("state", "disabled");
            object.add_string("why", reason);
        }
        DestinationState::Removed { .. } => object.add_string("state", "removed"),
    }
}

fn serialize_retry_policy(policy: &RetryPolicy) -> JsonObjectWriter {
    let RetryPolicy {
        waits,
        window,
        min_delay,
    } = policy;
    let mut object = JsonObjectWriter::default();
    match waits {
        RetryDelays::Exponential {
            first,
            factor,
            cap,
            retries,
        } => {
            object.add_duration("first", Some(*first));
            object.add_number("factor", (*factor).into());
            object.add_duration("cap", Some(*cap));
            object.add_number("retries", (*retries).into());
        }
        RetryDelays::Explicit(waits) => {
            let waits = waits.iter().map(|wait| format_duration(wait.as_duration()));
            object.add_strings("waits", waits);
        }
    }
    object.add_duration("window", Some(*window));
    object.add_duration("min_delay", Some(*min_delay));
    object
}

/// Returns the protobuf name of an enum value, in lower case and without `prefix`.
/// Invariant: the values of these protobuf enums are never renamed, because their names are hashed.
fn enum_name<E: ProtoEnumName>(number: i32, prefix: &str) -> String {
    let name = E::name(number);
    name.strip_prefix(prefix).unwrap_or(name).to_lowercase()
}

trait ProtoEnumName {
    fn name(number: i32) -> &'static str;
}

macro_rules! named {
    ($($choice:ident),+) => {$(
        impl ProtoEnumName for proto::$choice {
            fn name(number: i32) -> &'static str {
                Self::try_from(number).unwrap_or_default().as_str_name()
            }
        }
    )+};
}

named!(ChangeAction, Cause, JobKind, JobState, PortalTheme, Role);

/// Formats a timestamp as RFC 3339 in UTC, with six fractional digits.
fn format_timestamp(at: Timestamp) -> String {
    let days = at.0 / Span::DAY.0;
    let micros = at.0 % Span::DAY.0;
    let (year, month, day) = date_from_days(days);
    let seconds = micros / 1_000_000;
    format!(
        "{year:04}-{month:02}-{day:02}T{:02}:{:02}:{:02}.{:06}Z",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        micros % 1_000_000
    )
}

/// Converts days since 1970 to year, month and day. The calculation starts each year in March, so that a leap day is
/// the last day of its year. It counts in eras of 400 years, because all such eras have the same number of days.
fn date_from_days(days: u64) -> (u64, u64, u64) {
    let days = days + 719_468;
    let era = days / 146_097;
    let day = days % 146_097;
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let (month, next) = if month < 10 {
        (month + 3, 0)
    } else {
        (month - 9, 1)
    };
    (era * 400 + year + next, month, day)
}

#[cfg(test)]
mod tests {
    use pushrail_model::change::{Action, Actor, ChangeLink};
    use pushrail_model::ids::{EventSeq, NodeId};

    use super::*;

    #[test]
    fn change_serializes_to_stable_json_line() {
        let change = Change {
            at: Timestamp(1_790_000_000_123_456),
            actor: Actor {
                name: "ann \"the boss\"\n".to_owned(),
                address: "192.0.2.7:40000".to_owned(),
                received_by: NodeId(2),
            },
            request_id: "secret".to_owned(),
            details: ChangeDetails {
                version: 3,
                before: Some(ObjectState::Route {
                    patterns: "order.*".parse().unwrap(),
                    disabled: false,
                    destination: "hook".parse().unwrap(),
                    filter: String::new(),
                }),
                ..ChangeDetails::new(&"acme".parse().unwrap(), "all", Action::RouteRemoved)
            },
            link: Some(ChangeLink {
                number: 2,
                previous: vec![0xab, 0x01].into(),
                hash: vec![7].into(),
            }),
        };

        let text = to_json(ChangeId(EventSeq::ZERO), &change);

        assert_eq!(
            text,
            "{\"change\":\"chg_00000000000000000000\",\"number\":2,\"previous\":\"ab01\",\
             \"at\":\"2026-09-21T14:13:20.123456Z\",\"tenant\":\"acme\",\"object\":\"all\",\"fact\":\"route_removed\",\
             \"version\":3,\"by\":{\"name\":\"ann \\\"the \
             boss\\\"\\u000a\",\"address\":\"192.0.2.7:40000\",\"node\":2},\
             \"before\":{\"pattern\":\"order.*\",\"destination\":\"hook\"}}"
        );
    }

    #[test]
    fn converts_epoch_days_to_dates() {
        for (days, expected) in [
            (0, (1970, 1, 1)),
            (59, (1970, 3, 1)),
            (11_016, (2000, 2, 29)),
            (11_017, (2000, 3, 1)),
            (20_000, (2024, 10, 4)),
            (47_540, (2100, 2, 28)),
            (47_541, (2100, 3, 1)),
        ] {
            assert_eq!(date_from_days(days), expected, "{days}");
        }
    }
}
