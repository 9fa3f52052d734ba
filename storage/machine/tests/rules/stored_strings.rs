//! Pins every string that `apply` stores or hashes. If such a string changed, nodes of different versions would compute
//! different states from the same log, and the hashes of existing change logs would no longer match.
//!
//! Never edit an expected string to make a test pass. Reword the text where it is displayed instead.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use pushrail_machine::change_record;
use pushrail_model::api_key::{ApiKey, Role};
use pushrail_model::change::{Action, Actor, Change, ChangeDetails, ChangeLink, ObjectState};
use pushrail_model::destination::{DestinationSpec, DestinationState};
use pushrail_model::event_types::RegisteredType;
use pushrail_model::ids::{ChangeId, DeliveryId, EventId, EventSeq, JobId, JobNo, NodeId, TenantId};
use pushrail_model::job::{JobKind, JobState, JobWindow};
use pushrail_model::member::NodeAddresses;
use pushrail_model::outcome::Cause;
use pushrail_model::portal::{PortalSettings, Theme};
use pushrail_model::quota::Quota;
use pushrail_model::retention::Retention;
use pushrail_model::retry::{RetryPolicy, Waits};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Profile;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::units::show_duration;

/// For each module that rejects commands, the string literals that end up in the replicated state, in source order. All
/// but one are fields of rejections, which are stored with a batch's responses. The exception is the actor name
/// `receiver`.
const STORED: &[(&str, &[&str])] = &[
    ("command/accept_events", &["events in a command"]),
    ("command/advance_backfill", &["events in a step", "job"]),
    ("command/advance_job", &["dead letters in a step", "job"]),
    ("command/cancel_job", &["tenant", "job"]),
    ("command/change_members", &["node"]),
    ("command/count_causes", &["dead letters in a step"]),
    (
        "command/discard_dead_letters",
        &["tenant", "deliveries in a discard"],
    ),
    ("command/drop_buckets", &["tenants in a drop of buckets"]),
    (
        "command/drop_events",
        &[
            "events in a drop",
            "destinations in a drop of events",
            "rows of the index in a drop of events",
        ],
    ),
    ("command/drop_requests", &["rows in a drop of requests"]),
    ("command/drop_retained", &["retained events in a drop"]),
    ("command/expire_dead_letters", &["dead letters to expire"]),
    ("command/expunge_event", &["tenant", "event"]),
    ("command/expunge_tenant", &["tenant"]),
    ("command/index_attempts", &["attempts in a step"]),
    ("command/put_api_key", &["API key", "tenant", "API keys"]),
    (
        "command/put_destination",
        &["tenant", "destination", "destinations of a tenant"],
    ),
    (
        "command/put_event_type",
        &["event type", "event type", "event types"],
    ),
    (
        "command/put_route",
        &["tenant", "destination", "route", "routes of a tenant"],
    ),
    ("command/put_tenant", &["tenant"]),
    ("command/record_attempts", &["receiver", "attempts in a command"]),
    ("command/record_denied", &["refused keys in a command"]),
    ("command/remove_api_key", &["API key"]),
    ("command/remove_destination", &["tenant", "destination"]),
    ("command/remove_event_type", &["event type"]),
    ("command/remove_route", &["tenant", "route"]),
    (
        "command/remove_tenant",
        &[
            "tenant",
            "{} destinations and {} routes",
            "tenant",
            "tenant",
            "{keys} API keys",
        ],
    ),
    ("command/rewrap_credentials", &["credentials in a command"]),
    (
        "command/rotate_credential",
        &[
            "tenant",
            "destination",
            "earlier credentials of a destination that still count",
        ],
    ),
    ("command/set_destination_state", &["tenant", "destination"]),
    ("command/set_job_state", &["tenant", "job"]),
    (
        "command/start_job",
        &["tenant", "request", "destination", "running jobs"],
    ),
    (
        "command/start_replay",
        &["tenant", "request", "deliveries in a replay"],
    ),
    ("command/start_tenant_removal", &["tenant"]),
    (
        "command/update_destination",
        &[
            "tenant",
            "destination",
            "dead letters that events may wait behind",
        ],
    ),
    ("command/update_route", &["tenant", "route", "destination"]),
    ("command/update_tenant", &["tenant"]),
    (
        "requests",
        &["request", "tenant", "event type", "destination", "route"],
    ),
];

/// String literals that occur in the modules listed in `STORED`, but never end up in the state. They appear only in
/// errors that stop the node, so they may be reworded.
const NOT_STORED: &[&str] = &[
    "a job refers to it, but it is missing",
    "a dead letter has no dead delivery",
    "successor",
    "a member's addresses",
    "cluster",
    "the destination of a delivery is missing",
];

fn source_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(source_files(&path));
        } else {
            files.push(path);
        }
    }
    files
}

/// Returns the string literals of a source file that end up in the state. The list is empty if the file rejects no
/// commands.
fn stored_literals(path: &Path) -> Vec<String> {
    let source = fs::read_to_string(path).unwrap();
    let lines = source.lines().take_while(|line| *line != "#[cfg(test)]");
    let code: String = lines
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    if !code.contains("reject::") && !code.contains("Rejection::") {
        return Vec::new();
    }
    let literals = code.split('"').skip(1).step_by(2);
    let stored = literals.filter(|literal| !literal.is_empty() && !NOT_STORED.contains(literal));
    stored.map(str::to_owned).collect()
}

// This test reads the source code instead of running commands, so that it also covers rejections that would take
// thousands of rows to provoke.
#[test]
fn the_strings_in_rejections_and_actor_names_never_change() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = source_files(&root.join("command"));
    files.push(root.join("requests.rs"));

    let mut found = BTreeMap::new();
    for path in files {
        let literals = stored_literals(&path);
        if !literals.is_empty() {
            let module = path.strip_prefix(&root).unwrap().with_extension("");
            found.insert(module.display().to_string(), literals);
        }
    }

    for (module, expected) in STORED {
        assert_eq!(found.remove(*module).unwrap_or_default(), *expected, "{module}");
    }
    assert!(found.is_empty(), "add these strings to STORED: {found:?}");
}

fn delivery() -> DeliveryId {
    let event = EventId {
        partition: Partition::new(5).unwrap(),
        seq: EventSeq {
            index: 7,
            position: 1,
        },
    };
    DeliveryId { event, place: 2 }
}

#[test]
fn the_format_of_ids_never_changes() {
    let change = |index, position| ChangeId(EventSeq { index, position }).to_string();

    // Together, these two ids contain every character of the base32 alphabet.
    assert_eq!(
        change(0x0044_3214_c742_54b6, 0x35cf_0000),
        "chg_0123456789abcdef0000"
    );
    assert_eq!(
        change(0x8465_3a56_d7c6_75be, 0x77df_0000),
        "chg_ghjkmnpqrstvwxyz0000"
    );
    assert_eq!(delivery().event.to_string(), "evt_002g0000000000070000008");
    assert_eq!(delivery().to_string(), "dlv_002g0000000000070000008008");
    assert_eq!(JobId(JobNo(17)).to_string(), "job_17");
    assert_eq!(NodeId(17).to_string(), "17");
    assert_eq!(TenantId::none().as_str(), "");
}

#[test]
fn the_format_of_durations_never_changes() {
    for (duration, expected) in [
        (Duration::ZERO, "0s"),
        (Duration::from_micros(1500), "1500us"),
        (Duration::from_millis(1500), "1500ms"),
        (Duration::from_secs(90), "90s"),
        (Duration::from_secs(90 * 60), "90m"),
        (Duration::from_secs(36 * 3600), "36h"),
        (Duration::from_secs(14 * 86_400), "14d"),
    ] {
        assert_eq!(show_duration(duration), expected);
    }
}

fn details(action: Action) -> ChangeDetails {
    ChangeDetails::new(&"acme".parse().unwrap(), "hook", action)
}

/// Returns the text that is hashed for a change.
fn record(details: ChangeDetails) -> String {
    let change = Change {
        at: Timestamp(1_790_000_000_123_456),
        actor: Actor {
            name: "\"ü\\\n".to_owned(),
            address: "192.0.2.7:40000".to_owned(),
            received_by: NodeId(2),
        },
        request_id: "omitted".to_owned(),
        details,
        link: Some(ChangeLink {
            number: 2,
            previous: vec![0xab, 0x01].into(),
            hash: vec![7].into(),
        }),
    };
    change_record::text(ChangeId(EventSeq::ZERO), &change)
}

/// Returns the JSON that a change log entry contains for the object snapshot `state`.
fn snapshot(state: ObjectState) -> String {
    let record = record(ChangeDetails {
        after: Some(state),
        ..details(Action::TenantUpdated)
    });
    let (_, snapshot) = record.split_once(r#""after":"#).unwrap();
    snapshot.strip_suffix('}').unwrap().to_owned()
}

#[test]
fn the_record_of_a_disabled_route_with_several_patterns_never_changes() {
    let route = ObjectState::Route {
        patterns: "order.*,invoice.sent".parse().unwrap(),
        disabled: true,
        destination: "hook".parse().unwrap(),
        filter: String::new(),
    };

    let text = record(ChangeDetails {
        after: Some(route),
        ..details(Action::RouteCreated)
    });

    let expected = r#""after":{"pattern":"order.*,invoice.sent","destination":"hook","disabled":"true"}"#;
    assert!(text.contains(expected), "{text}");
}

#[test]
fn the_record_of_a_refiltered_replay_never_changes() {
    let text = record(ChangeDetails {
        refilter: true,
        ..details(Action::TenantUpdated)
    });

    assert!(text.ends_with(r#","refilter":"true"}"#), "{text}");
}

#[test]
fn the_fields_of_a_change_record_never_change() {
    let route = ObjectState::Route {
        patterns: "order.*".parse().unwrap(),
        disabled: false,
        destination: "hook".parse().unwrap(),
        filter: "data.n".to_owned(),
    };
    let member = ObjectState::Member {
        addresses: NodeAddresses {
            peer: "a:1".to_owned(),
            client: "a:2".to_owned(),
            http: "a:3".to_owned(),
        },
    };

    let text = record(ChangeDetails {
        version: 3,
        before: Some(route),
        after: Some(member),
        count: 4,
        deliveries: vec![delivery()],
        overlap_before: Some(Timestamp(1)),
        overlap_until: Some(Timestamp(2)),
        job: Some(JobNo(5)),
        ..details(Action::RouteUpdated)
    });

    assert_eq!(
        text,
        concat!(
            r#"{"change":"chg_00000000000000000000","number":2,"previous":"ab01","#,
            r#""at":"2026-09-21T14:13:20.123456Z","tenant":"acme","object":"hook","fact":"route_updated","#,
            r#""version":3,"by":{"name":"\"ü\\\u000a","address":"192.0.2.7:40000","node":2},"#,
            r#""before":{"pattern":"order.*","destination":"hook","filter":"data.n"},"#,
            r#""after":{"peer":"a:1","client":"a:2","http":"a:3"},"#,
            r#""deliveries_touched":4,"deliveries":["dlv_002g0000000000070000008008"],"job":"job_5","#,
            r#""credential_overlap_before":"1970-01-01T00:00:00.000001Z","#,
            r#""credential_overlap_until":"1970-01-01T00:00:00.000002Z"}"#,
        )
    );
}

#[test]
fn the_names_of_actions_never_change() {
    for (action, name) in [
        (Action::TenantCreated, "tenant_created"),
        (Action::TenantUpdated, "tenant_updated"),
        (Action::TenantRemoved, "tenant_removed"),
        (Action::TenantRemovalStarted, "tenant_removal_started"),
        (Action::DestinationCreated, "destination_created"),
        (Action::DestinationUpdated, "destination_updated"),
        (Action::DestinationPaused, "destination_paused"),
        (Action::DestinationResumed, "destination_resumed"),
        (Action::DestinationRemoved, "destination_removed"),
        (Action::DeliveriesCancelled, "deliveries_cancelled"),
        (Action::CredentialRotated, "credential_rotated"),
        (Action::RouteCreated, "route_created"),
        (Action::RouteUpdated, "route_updated"),
        (Action::RouteRemoved, "route_removed"),
        (Action::DeadLettersReplayed, "dead_letters_replayed"),
        (Action::DeadLettersDiscarded, "dead_letters_discarded"),
        (Action::DeadLettersExpired, "dead_letters_expired"),
        (Action::JobStarted, "job_started"),
        (Action::JobDone, "job_done"),
        (Action::JobCancelled, "job_cancelled"),
        (Action::DestinationDisabled, "destination_disabled"),
        (Action::MemberAdded, "member_added"),
        (Action::MemberMoved, "member_moved"),
        (Action::MemberRemoved, "member_removed"),
        (Action::ApiKeyCreated, "api_key_created"),
        (Action::ApiKeyRevoked, "api_key_revoked"),
        (Action::EventTypeCreated, "event_type_created"),
        (Action::EventTypeUpdated, "event_type_updated"),
        (Action::EventTypeRemoved, "event_type_removed"),
        (Action::PortalUpdated, "portal_updated"),
        (Action::DeliveriesReplayed, "deliveries_replayed"),
        (Action::DeliveriesRetried, "deliveries_retried"),
        (Action::JobPaused, "job_paused"),
        (Action::JobResumed, "job_resumed"),
        (Action::DeliveriesRetransformed, "deliveries_retransformed"),
        (Action::EventExpunged, "event_expunged"),
        (Action::ExpungeStarted, "expunge_started"),
        (Action::ExpungeDone, "expunge_done"),
        (Action::ClusterResumed, "cluster_resumed"),
    ] {
        let text = record(details(action));
        assert!(text.contains(&format!(r#""fact":"{name}""#)), "{text}");
    }
}

#[test]
fn the_snapshot_of_an_event_type_never_changes() {
    let text = snapshot(ObjectState::EventType(RegisteredType {
        description: "d".to_owned(),
        deprecated: true,
        schema_hash: "ab".to_owned(),
        example_hash: "cd".to_owned(),
        ..RegisteredType::default()
    }));

    let expected = r#"{"description":"d","deprecated":"true","schema_sha256":"ab","example_sha256":"cd"}"#;
    assert!(text.contains(expected), "{text}");
}

#[test]
fn the_snapshot_of_a_tenant_never_changes() {
    let tenant = ObjectState::Tenant {
        description: "d".to_owned(),
        retention: Retention {
            attempts: Some(Span::DAY),
            events: Some(Span::DAY),
            dead_letters: Some(Span::DAY),
            idempotency_keys: Some(Span::HOUR),
        },
        quota: Quota {
            events_per_second: 1,
            bytes_per_second: 2,
            deliveries_waiting: 3,
        },
        recipients: vec!["a".to_owned(), "b".to_owned()],
        profile: Profile {
            display_name: "n".to_owned(),
            labels: BTreeMap::from([("k".to_owned(), "v".to_owned())]),
        },
    };

    assert_eq!(
        snapshot(tenant),
        concat!(
            r#"{"description":"d","#,
            r#""retention":{"attempts":"1d","events":"1d","dead_letters":"1d","idempotency_keys":"1h"},"#,
            r#""quota":{"events_per_second":1,"bytes_per_second":2,"deliveries_waiting":3},"#,
            r#""recipients":["a","b"],"display_name":"n","labels":{"k":"v"}}"#,
        )
    );
}

#[test]
fn the_snapshot_of_a_destination_never_changes() {
    let destination = |waits: Waits, state: DestinationState| {
        let spec = Box::new(DestinationSpec {
            kind: "webhook".to_owned(),
            settings: "{}".into(),
            credential: "omitted".into(),
            retry: RetryPolicy {
                waits,
                window: Span::DAY,
                min_delay: Span::ZERO,
            },
            concurrency: 1,
            rate_limit: 2,
            hold_behind_dead: true,
            disable_after: Some(Span(3)),
            transform: "t".to_owned(),
            description: "d".to_owned(),
            labels: BTreeMap::from([("k".to_owned(), "v".to_owned())]),
        });
        snapshot(ObjectState::Destination { spec, state })
    };
    let exponential = Waits::Exponential {
        first: Span::from_secs(5),
        factor: 4,
        cap: Span::HOUR,
        retries: 10,
    };

    assert_eq!(
        destination(exponential, DestinationState::Disabled { why: "w".to_owned() }),
        concat!(
            r#"{"kind":"webhook","settings":"{}","#,
            r#""retry":{"first":"5s","factor":4,"cap":"1h","retries":10,"window":"1d","min_delay":"0s"},"#,
            r#""concurrency":1,"rate_limit":2,"hold_behind_dead":"true","disable_after":3,"#,
            r#""description":"d","transform":"t","labels":{"k":"v"},"state":"disabled","why":"w"}"#,
        )
    );
    let removed = DestinationState::Removed {
        at: Timestamp(1),
        by: "omitted".to_owned(),
    };
    for (state, name) in [
        (DestinationState::Active, "active"),
        (DestinationState::Paused, "paused"),
        (removed, "removed"),
    ] {
        let text = destination(Waits::Explicit(vec![Span::HOUR, Span::DAY]), state);
        assert!(text.contains(r#""retry":{"waits":["1h","1d"],"#), "{text}");
        assert!(text.ends_with(&format!(r#""state":"{name}"}}"#)), "{text}");
    }
}

#[test]
fn the_snapshot_of_the_portal_never_changes() {
    for (theme, name) in [
        (Theme::System, "system"),
        (Theme::Light, "light"),
        (Theme::Dark, "dark"),
    ] {
        let settings = PortalSettings {
            name: "n".to_owned(),
            logo: crate::portal::branding().logo,
            accent: "a".to_owned(),
            theme,
            kinds: vec!["k".to_owned()],
            filters: true,
            transforms: false,
            version: 2,
        };

        let text = snapshot(ObjectState::Portal(Box::new(settings)));

        let start =
            r#"{"name":"n","logo":{"content_type":"image/png","size":5,"digest":"ab01"},"accent":"a""#;
        let end = r#""kinds":["k"],"filters":"true","transforms":"false"}"#;
        assert_eq!(text, format!(r#"{start},"theme":"{name}",{end}"#));
    }
}

#[test]
fn the_snapshot_of_a_job_never_changes() {
    let job = |kind: JobKind, cause: Cause, state: JobState| {
        snapshot(ObjectState::Job {
            kind,
            cause: Some(cause),
            state,
            total: Some(3),
            taken: 2,
            passed: 1,
            window: Some(JobWindow {
                since: Timestamp(1),
                until: Timestamp(2),
                failed_only: true,
                first: EventSeq::ZERO,
                end: EventSeq::ZERO,
                cancelled_too: true,
                excluded_too: false,
            }),
            retransform: true,
        })
    };

    assert_eq!(
        job(JobKind::Replay, Cause::Auth, JobState::Running),
        concat!(
            r#"{"kind":"replay","cause":"auth","state":"running","total":3,"taken":2,"passed":1,"#,
            r#""retransform":"true","since":"1970-01-01T00:00:00.000001Z","#,
            r#""until":"1970-01-01T00:00:00.000002Z","failed_only":"true"}"#,
        )
    );
    for (kind, name) in [
        (JobKind::Discard, "discard"),
        (JobKind::Retry, "retry"),
        (JobKind::Recover, "recover"),
        (JobKind::Backfill, "backfill"),
    ] {
        let text = job(kind, Cause::Auth, JobState::Running);
        assert!(text.contains(&format!(r#""kind":"{name}""#)), "{text}");
    }
    for (state, name) in [
        (JobState::Done, "done"),
        (JobState::Cancelled, "cancelled"),
        (JobState::Paused, "paused"),
    ] {
        let text = job(JobKind::Replay, Cause::Auth, state);
        assert!(text.contains(&format!(r#""state":"{name}""#)), "{text}");
    }
    for (cause, name) in [
        (Cause::Duplicate, "duplicate"),
        (Cause::Network, "network"),
        (Cause::Timeout, "timeout"),
        (Cause::Throttle, "throttle"),
        (Cause::Server, "server"),
        (Cause::Missing, "missing"),
        (Cause::Rejected, "rejected"),
        (Cause::TooLarge, "too_large"),
        (Cause::FailedWithBatch, "failed_with_batch"),
        (Cause::Expired, "expired"),
        (Cause::Script, "script"),
        (Cause::Unknown, "unknown"),
    ] {
        let text = job(JobKind::Replay, cause, JobState::Running);
        assert!(text.contains(&format!(r#""cause":"{name}""#)), "{text}");
    }
}

#[test]
fn the_snapshot_of_an_api_key_never_changes() {
    let rest = r#""tenant":"acme","description":"d","expires":"1970-01-01T00:00:00.000002Z"}"#;
    for (role, name) in [
        (Role::Admin, "admin"),
        (Role::Operator, "operator"),
        (Role::Tenant, "tenant"),
        (Role::Publisher, "publisher"),
        (Role::Reader, "reader"),
        (Role::Backend, "backend"),
    ] {
        let key = ApiKey {
            id: "backend".parse().unwrap(),
            secret_hash: 7,
            role,
            tenant: Some("acme".parse().unwrap()),
            description: "d".to_owned(),
            created: Timestamp(1),
            expires: Some(Timestamp(2)),
        };

        let text = snapshot(ObjectState::ApiKey(Box::new(key)));

        assert_eq!(text, format!(r#"{{"role":"{name}",{rest}"#));
    }
}
