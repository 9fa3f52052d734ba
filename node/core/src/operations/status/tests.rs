//! Tests the gRPC status that callers receive for each error.

use tonic::Code;

use super::*;
use crate::operations::error::FieldError;

#[test]
fn a_write_says_whether_it_was_accepted_and_a_read_does_not() {
    let why = || "cut off".to_owned();
    let table = [
        (
            ApiError::Unknown { why: why() },
            Accepted::Unknown,
            Code::Unavailable,
        ),
        (
            ApiError::FencePending { why: why() },
            Accepted::Unknown,
            Code::Unavailable,
        ),
        (
            ApiError::NotAccepted { why: why() },
            Accepted::No,
            Code::Unavailable,
        ),
        (ApiError::RoutingUnsettled, Accepted::No, Code::Unavailable),
    ];
    for (error, accepted, code) in table {
        let status = write(error.clone());
        assert_eq!(failure::accepted(&status), Some(accepted), "{error:?}");
        assert_eq!(status.code(), code);
        assert!(failure::retry_after(&status).is_some(), "{error:?}");
        assert_eq!(failure::accepted(&read(error)), None);
    }
}

#[test]
fn no_client_is_told_to_repeat_what_could_take_effect_twice() {
    let why = || "cut off".to_owned();
    let unknown = [
        ApiError::Unknown { why: why() },
        ApiError::ReadBackFailed { why: why() },
        ApiError::FencePending { why: why() },
    ];
    let refused = [
        ApiError::NotAccepted { why: why() },
        ApiError::RoutingUnsettled,
        ApiError::Stopping,
        ApiError::Busy { with: "events" },
        ApiError::ScriptsUnavailable { why: why() },
    ];
    let repeats = |status: Status| {
        let stop = status.metadata().get(RETRY_PUSHBACK).is_some();
        let after = failure::retry_after(&status).is_some();
        assert_ne!(stop, after, "{status:?}");
        after
    };

    for error in unknown {
        assert!(!repeats(keyed_write("")(error.clone())), "{error:?}");
        assert!(repeats(keyed_write("key")(error.clone())), "{error:?}");
        assert!(repeats(write(error)));
    }
    for error in refused {
        assert!(repeats(keyed_write("")(error.clone())), "{error:?}");
    }
}

#[test]
fn without_a_quorum_an_error_says_so_and_does_not_contradict_itself() {
    let why = || "the first command has no response yet: not accepted: no leader is known".to_owned();

    let unknown = write(ApiError::Unknown { why: why() });
    let refused = write(ApiError::NotAccepted {
        why: "no leader is known".to_owned(),
    });
    let unread = read(ApiError::NoLeader { why: why() });

    assert_eq!(
        unknown.message(),
        "a majority of the nodes did not respond in time, so it is unknown whether this was accepted (the \
         first command has no response yet: no leader is known)"
    );
    assert_eq!(
        refused.message(),
        "not accepted by a majority of the nodes (no leader is known)"
    );
    assert!(
        unread.message().starts_with("cannot reach a majority"),
        "{unread}"
    );
}

#[test]
fn of_a_change_that_stands_nobody_hears_that_it_was_not_accepted() {
    let unread = ApiError::NotAccepted {
        why: "no leader is known".to_owned(),
    };

    let status = write(ApiError::ReadBackFailed { why: unread.cause() });

    assert_eq!(
        status.message(),
        "the change was accepted and applied, but could not be read back (no leader is known)"
    );
    assert_eq!(failure::accepted(&status), Some(Accepted::Unknown));
    assert_eq!(failure::reason(&status).as_deref(), Some("STATE_BEHIND"));
}

#[test]
fn every_wrong_field_is_a_violation() {
    let status = write(ApiError::Invalid(vec![
        FieldError::new("event.payload", "too large"),
        FieldError::new("event.tenant", "not a name"),
    ]));

    let fields: Vec<String> = failure::violations(&status)
        .into_iter()
        .map(|violation| violation.field)
        .collect();
    assert_eq!(fields, ["event.payload", "event.tenant"]);
    assert_eq!(status.code(), Code::InvalidArgument);
    assert_eq!(failure::reason(&status).as_deref(), Some("FIELD_INVALID"));
}

#[test]
fn a_missing_thing_is_named() {
    let status = read(ApiError::NotFound {
        object_type: ObjectType::Tenant,
        id: "acme".to_owned(),
    });

    assert_eq!(status.code(), Code::NotFound);
    assert_eq!(status.message(), "there is no tenant `acme`");
    let resource = status.get_details_resource_info().unwrap();
    assert_eq!(
        (resource.resource_type.as_str(), resource.resource_name.as_str()),
        ("tenant", "acme")
    );
}

#[test]
fn what_is_wrong_inside_stays_inside() {
    let status = read(ApiError::Unreadable {
        why: "row 00ff is damaged".to_owned(),
    });

    assert_eq!(status.code(), Code::Internal);
    assert!(!status.message().contains("00ff"));
}
