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

use crate::change_record::object::Object;
use crate::codec::proto;
use crate::codec::wire::Field as _;

/// Serializes a change log entry as JSON. The entry's own hash is omitted, because the hash is computed from this text.
pub fn text(id: ChangeId, change: &Change) -> String {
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
    let mut record = Object::default();
    record.text("change", &id.to_string());
    if let Some(link) = link {
        record.number("number", link.number);
        record.text("previous", &hex(&link.previous));
    }
    record.text("at", &moment(*at));
    record.text("tenant", tenant.as_str());
    record.text("object", object);
    record.text(
        "fact",
        &name::<proto::ChangeAction>(action.to_field(), "CHANGE_ACTION_"),
    );
    record.number("version", *version);
    let mut by = Object::default();
    by.text("name", &actor.name);
    by.text("address", &actor.address);
    by.number("node", actor.received_by.0);
    record.object("by", by);
    record.object("before", before.as_ref().map(state).unwrap_or_default());
    record.object("after", after.as_ref().map(state).unwrap_or_default());
    record.number("deliveries_touched", *count);
    record.texts("deliveries", deliveries.iter().map(ToString::to_string));
    record.text("job", &job.map(|job| JobId(job).to_string()).unwrap_or_default());
    record.text(
        "credential_overlap_before",
        &overlap_before.map(moment).unwrap_or_default(),
    );
    record.text(
        "credential_overlap_until",
        &overlap_until.map(moment).unwrap_or_default(),
    );
    if *refilter {
        record.text("refilter", "true");
    }
    record.close()
}

/// Formats bytes as lower-case hex.
pub fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        write!(text, "{byte:02x}").expect("writing to a String cannot fail");
    }
    text
}

fn state(state: &ObjectState) -> Object {
    let mut object = Object::default();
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
            object.text("description", description);
            let mut kept = Object::default();
            kept.length("attempts", *attempts);
            kept.length("events", *events);
            kept.length("dead_letters", *dead_letters);
            kept.length("idempotency_keys", *idempotency_keys);
            object.object("retention", kept);
            let mut limits = Object::default();
            limits.number("events_per_second", quota.events_per_second.into());
            limits.number("bytes_per_second", quota.bytes_per_second);
            limits.number("deliveries_waiting", quota.deliveries_waiting);
            object.object("quota", limits);
            object.texts("recipients", recipients.iter().cloned());
            object.text("display_name", display_name);
            object.map("labels", labels);
        }
        ObjectState::Destination { spec, state } => destination(&mut object, spec, state),
        ObjectState::Route {
            patterns,
            disabled,
            destination,
            filter,
        } => {
            object.text("pattern", &patterns.to_string());
            object.text("destination", destination.as_str());
            object.text("filter", filter);
            if *disabled {
                object.text("disabled", "true");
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
            retransform,
        } => {
            object.text("kind", &name::<proto::JobKind>(kind.to_field(), "JOB_KIND_"));
            if let Some(cause) = cause {
                object.text("cause", &name::<proto::Cause>(cause.to_field(), "CAUSE_"));
            }
            object.text("state", &name::<proto::JobState>(state.to_field(), "JOB_STATE_"));
            object.number("total", total.unwrap_or_default());
            object.number("taken", *taken);
            object.number("passed", *passed);
            if *retransform {
                object.text("retransform", "true");
            }
            if let Some(window) = window {
                object.text("since", &moment(window.since));
                if window.until < Timestamp::MAX {
                    object.text("until", &moment(window.until));
                }
                if window.failed_only {
                    object.text("failed_only", "true");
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
            object.text("description", description);
            if *deprecated {
                object.text("deprecated", "true");
            }
            object.text("schema_sha256", schema_hash);
            object.text("example_sha256", example_hash);
        }
        ObjectState::Portal(settings) => portal(&mut object, settings),
        ObjectState::Issuer { url, keys } => {
            object.text("url", url);
            object.texts("keys", keys.iter().cloned());
        }
        ObjectState::Member { addresses } => {
            let NodeAddresses { peer, client, http } = addresses;
            object.text("peer", peer);
            object.text("client", client);
            object.text("http", http);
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
            object.text("role", &name::<proto::Role>(role.to_field(), "ROLE_"));
            object.text(
                "tenant",
                tenant.as_ref().map(|id| id.as_str()).unwrap_or_default(),
            );
            object.text("description", description);
            object.text("expires", &expires.map(moment).unwrap_or_default());
        }
    }
    object
}

fn portal(object: &mut Object, settings: &PortalSettings) {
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
    object.text("name", product);
    if let Some(Logo {
        content_type,
        size,
        digest,
    }) = logo
    {
        let mut logo = Object::default();
        logo.text("content_type", content_type);
        logo.number("size", (*size).into());
        logo.text("digest", digest);
        object.object("logo", logo);
    }
    object.text("accent", accent);
    object.text(
        "theme",
        &name::<proto::PortalTheme>(theme.to_field(), "PORTAL_THEME_"),
    );
    object.texts("kinds", kinds.iter().cloned());
    object.text("filters", &filters.to_string());
    object.text("transforms", &transforms.to_string());
}

fn destination(object: &mut Object, spec: &DestinationSpec, state: &DestinationState) {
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
    object.text("kind", kind);
    object.text("settings", &String::from_utf8_lossy(settings));
    object.object("retry", policy(retry));
    object.number("concurrency", (*concurrency).into());
    object.number("rate_limit", (*rate_limit).into());
    if *hold_behind_dead {
        object.text("hold_behind_dead", "true");
    }
    if let Some(disable_after) = disable_after {
        object.number("disable_after", disable_after.0);
    }
    object.text("description", description);
    object.text("transform", transform);
    object.map("labels", labels);
    match state {
        DestinationState::Active => object.text("state", "active"),
        DestinationState::Paused => object.text("state", "paused"),
        DestinationState::Disabled { why } => {
            object.text("state", "disabled");
            object.text("why", why);
        }
        DestinationState::Removed { .. } => object.text("state", "removed"),
    }
}

fn policy(policy: &RetryPolicy) -> Object {
    let RetryPolicy {
        waits,
        window,
        min_delay,
    } = policy;
    let mut object = Object::default();
    match waits {
        RetryDelays::Exponential {
            first,
            factor,
            cap,
            retries,
        } => {
            object.length("first", Some(*first));
            object.number("factor", (*factor).into());
            object.length("cap", Some(*cap));
            object.number("retries", (*retries).into());
        }
        RetryDelays::Explicit(waits) => {
            let waits = waits.iter().map(|wait| format_duration(wait.as_duration()));
            object.texts("waits", waits);
        }
    }
    object.length("window", Some(*window));
    object.length("min_delay", Some(*min_delay));
    object
}

/// Returns the protobuf name of an enum value, in lower case and without `prefix`.
/// Invariant: the values of these protobuf enums are never renamed, because their names are hashed.
fn name<E: Named>(number: i32, prefix: &str) -> String {
    let name = E::name(number);
    name.strip_prefix(prefix).unwrap_or(name).to_lowercase()
}

trait Named {
    fn name(number: i32) -> &'static str;
}

macro_rules! named {
    ($($choice:ident),+) => {$(
        impl Named for proto::$choice {
            fn name(number: i32) -> &'static str {
                Self::try_from(number).unwrap_or_default().as_str_name()
            }
        }
    )+};
}

named!(ChangeAction, Cause, JobKind, JobState, PortalTheme, Role);

/// Formats a timestamp as RFC 3339 in UTC, with six fractional digits.
fn moment(at: Timestamp) -> String {
    let (days, micros) = (at.0 / Span::DAY.0, at.0 % Span::DAY.0);
    let (year, month, day) = date(days);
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
fn date(days: u64) -> (u64, u64, u64) {
    let days = days + 719_468;
    let (era, day) = (days / 146_097, days % 146_097);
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
    fn a_change_is_one_line_of_json_that_stays_as_it_is() {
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

        let text = text(ChangeId(EventSeq::ZERO), &change);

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
    fn days_have_their_dates() {
        for (days, expected) in [
            (0, (1970, 1, 1)),
            (59, (1970, 3, 1)),
            (11_016, (2000, 2, 29)),
            (11_017, (2000, 3, 1)),
            (20_000, (2024, 10, 4)),
            (47_540, (2100, 2, 28)),
            (47_541, (2100, 3, 1)),
        ] {
            assert_eq!(date(days), expected, "{days}");
        }
    }
}
