//! Pins the records of the change log, which `apply` hashes. If a record's text changed, the hashes of existing change
//! logs would no longer match.
//!
//! Never edit an expected string to make a test pass. Reword the text where it is displayed instead.

use std::collections::BTreeMap;

use pushrail_machine::change_record;
use pushrail_model::api_key::{ApiKey, Role};
use pushrail_model::change::{Action, Actor, Change, ChangeDetails, ChangeLink, ObjectState};
use pushrail_model::destination::{DestinationSpec, DestinationState};
use pushrail_model::event_types::RegisteredType;
use pushrail_model::ids::{ChangeId, EventSeq, JobNo, NodeId};
use pushrail_model::job::{JobKind, JobState, JobWindow};
use pushrail_model::member::NodeAddresses;
use pushrail_model::outcome::Cause;
use pushrail_model::portal::{PortalSettings, Theme};
use pushrail_model::quota::Quota;
use pushrail_model::retention::Retention;
use pushrail_model::retry::{RetryDelays, RetryPolicy};
use pushrail_model::tenant::Profile;
use pushrail_model::time::{Span, Timestamp};

use crate::stored_strings::sample_delivery_id;

fn details(action: Action) -> ChangeDetails {
    ChangeDetails::new(&"acme".parse().unwrap(), "hook", action)
}

/// Returns the text that is hashed for a change.
fn hashed_json(details: ChangeDetails) -> String {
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
    change_record::to_json(ChangeId(EventSeq::ZERO), &change)
}

/// Returns the JSON that a change log entry contains for the object snapshot `state`.
fn snapshot_json(state: ObjectState) -> String {
    let record = hashed_json(ChangeDetails {
        after: Some(state),
        ..details(Action::TenantUpdated)
    });
    let (_, snapshot) = record.split_once(r#""after":"#).unwrap();
    snapshot.strip_suffix('}').unwrap().to_owned()
}

#[test]
fn disabled_multi_pattern_route_record_is_stable() {
    let route = ObjectState::Route {
        patterns: "order.*,invoice.sent".parse().unwrap(),
        disabled: true,
        destination: "hook".parse().unwrap(),
        filter: String::new(),
    };

    let text = hashed_json(ChangeDetails {
        after: Some(route),
        ..details(Action::RouteCreated)
    });

    let expected = r#""after":{"pattern":"order.*,invoice.sent","destination":"hook","disabled":"true"}"#;
    assert!(text.contains(expected), "{text}");
}

#[test]
fn refiltered_replay_record_is_stable() {
    let text = hashed_json(ChangeDetails {
        refilter: true,
        ..details(Action::TenantUpdated)
    });

    assert!(text.ends_with(r#","refilter":"true"}"#), "{text}");
}

#[test]
fn change_record_fields_are_stable() {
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

    let text = hashed_json(ChangeDetails {
        version: 3,
        before: Some(route),
        after: Some(member),
        count: 4,
        deliveries: vec![sample_delivery_id()],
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
fn action_names_are_stable() {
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
        (Action::ContactsUpdated, "contacts_updated"),
        (Action::PortalUpdated, "portal_updated"),
        (Action::IssuerUpdated, "issuer_updated"),
        (Action::IssuerKeyRotated, "issuer_key_rotated"),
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
        let text = hashed_json(details(action));
        assert!(text.contains(&format!(r#""fact":"{name}""#)), "{text}");
    }
}

#[test]
fn issuer_snapshot_is_stable() {
    let text = snapshot_json(ObjectState::Issuer {
        url: "https://a.example".to_owned(),
        keys: vec!["k1".to_owned(), "k2".to_owned()],
    });

    assert!(
        text.contains(r#"{"url":"https://a.example","keys":["k1","k2"]}"#),
        "{text}"
    );
}

#[test]
fn event_type_snapshot_is_stable() {
    let text = snapshot_json(ObjectState::EventType(RegisteredType {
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
fn tenant_snapshot_is_stable() {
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
        snapshot_json(tenant),
        concat!(
            r#"{"description":"d","#,
            r#""retention":{"attempts":"1d","events":"1d","dead_letters":"1d","idempotency_keys":"1h"},"#,
            r#""quota":{"events_per_second":1,"bytes_per_second":2,"deliveries_waiting":3},"#,
            r#""recipients":["a","b"],"display_name":"n","labels":{"k":"v"}}"#,
        )
    );
}

#[test]
fn destination_snapshot_is_stable() {
    let destination = |waits: RetryDelays, state: DestinationState| {
        let spec = Box::new(DestinationSpec {
            kind: "webhook".to_owned(),
            settings: "{}".into(),
            credential: "omitted".into(),
            certificate_expires: None,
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
        snapshot_json(ObjectState::Destination { spec, state })
    };
    let exponential = RetryDelays::Exponential {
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
        let text = destination(RetryDelays::Explicit(vec![Span::HOUR, Span::DAY]), state);
        assert!(text.contains(r#""retry":{"waits":["1h","1d"],"#), "{text}");
        assert!(text.ends_with(&format!(r#""state":"{name}"}}"#)), "{text}");
    }
}

#[test]
fn portal_snapshot_is_stable() {
    for (theme, name) in [
        (Theme::System, "system"),
        (Theme::Light, "light"),
        (Theme::Dark, "dark"),
    ] {
        let settings = PortalSettings {
            name: "n".to_owned(),
            logo: crate::portal::full_portal_update().logo,
            accent: "a".to_owned(),
            theme,
            kinds: vec!["k".to_owned()],
            filters: true,
            transforms: false,
            version: 2,
        };

        let text = snapshot_json(ObjectState::Portal(Box::new(settings)));

        let start =
            r#"{"name":"n","logo":{"content_type":"image/png","size":5,"digest":"ab01"},"accent":"a""#;
        let end = r#""kinds":["k"],"filters":"true","transforms":"false"}"#;
        assert_eq!(text, format!(r#"{start},"theme":"{name}",{end}"#));
    }
}

#[test]
fn job_snapshot_is_stable() {
    let job = |kind: JobKind, cause: Cause, state: JobState| {
        snapshot_json(ObjectState::Job {
            kind,
            cause: Some(cause),
            state,
            total: Some(3),
            taken: 2,
            passed: 1,
            event_type: None,
            window: Some(JobWindow {
                since: Timestamp(1),
                until: Timestamp(2),
                failed_only: true,
                first: EventSeq::ZERO,
                end: EventSeq::ZERO,
                include_cancelled: true,
                include_excluded: false,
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
fn api_key_snapshot_is_stable() {
    let rest = r#""tenant":"acme","description":"d","expires":"1970-01-01T00:00:00.000002Z"}"#;
    for (role, name) in [
        (Role::Admin, "admin"),
        (Role::Operator, "operator"),
        (Role::Tenant, "tenant"),
        (Role::Publisher, "publisher"),
        (Role::Reader, "reader"),
        (Role::Backend, "backend"),
        (Role::Metrics, "metrics"),
        (Role::Backup, "backup"),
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

        let text = snapshot_json(ObjectState::ApiKey(Box::new(key)));

        assert_eq!(text, format!(r#"{{"role":"{name}",{rest}"#));
    }
}
