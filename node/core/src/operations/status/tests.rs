//! Tests the gRPC status that callers receive for each error.

use tonic::Code;

use super::*;
use crate::operations::error::FieldError;

#[test]
fn only_write_errors_report_acceptance() {
    let reason = || "cut off".to_owned();
    let table = [
        (
            ApiError::Unknown { reason: reason() },
            Accepted::Unknown,
            Code::Unavailable,
        ),
        (
            ApiError::FencePending { reason: reason() },
            Accepted::Unknown,
            Code::Unavailable,
        ),
        (
            ApiError::NotAccepted { reason: reason() },
            Accepted::No,
            Code::Unavailable,
        ),
        (ApiError::RoutingUnsettled, Accepted::No, Code::Unavailable),
    ];
    for (error, accepted, code) in table {
        let status = from_write_error(error.clone());
        assert_eq!(failure::accepted(&status), Some(accepted), "{error:?}");
        assert_eq!(status.code(), code);
        assert!(failure::retry_after(&status).is_some(), "{error:?}");
        assert_eq!(failure::accepted(&from_read_error(error)), None);
    }
}

#[test]
fn no_retry_hint_if_write_could_duplicate() {
    let reason = || "cut off".to_owned();
    let unknown = [
        ApiError::Unknown { reason: reason() },
        ApiError::ReadBackFailed { reason: reason() },
        ApiError::FencePending { reason: reason() },
    ];
    let rejected = [
        ApiError::NotAccepted { reason: reason() },
        ApiError::RoutingUnsettled,
        ApiError::Stopping,
        ApiError::Busy { resource: "events" },
        ApiError::ScriptsUnavailable { reason: reason() },
    ];
    let repeats = |status: Status| {
        let stop = status.metadata().get(RETRY_PUSHBACK).is_some();
        let after = failure::retry_after(&status).is_some();
        assert_ne!(stop, after, "{status:?}");
        after
    };

    for error in unknown {
        assert!(!repeats(write_error_mapper("")(error.clone())), "{error:?}");
        assert!(repeats(write_error_mapper("key")(error.clone())), "{error:?}");
        assert!(repeats(from_write_error(error)));
    }
    for error in rejected {
        assert!(repeats(write_error_mapper("")(error.clone())), "{error:?}");
    }
}

#[test]
fn no_quorum_error_message_is_consistent() {
    let reason = || "the first command has no response yet: not accepted: no leader is known".to_owned();

    let unknown = from_write_error(ApiError::Unknown { reason: reason() });
    let rejected = from_write_error(ApiError::NotAccepted {
        reason: "no leader is known".to_owned(),
    });
    let unread = from_read_error(ApiError::NoLeader { reason: reason() });

    assert_eq!(
        unknown.message(),
        "a majority of the nodes did not respond in time, so it is unknown whether this was accepted (the \
         first command has no response yet: no leader is known)"
    );
    assert_eq!(
        rejected.message(),
        "not accepted by a majority of the nodes (no leader is known)"
    );
    assert!(
        unread.message().starts_with("cannot reach a majority"),
        "{unread}"
    );
}

#[test]
fn applied_change_is_never_reported_rejected() {
    let unread = ApiError::NotAccepted {
        reason: "no leader is known".to_owned(),
    };

    let status = from_write_error(ApiError::ReadBackFailed {
        reason: unread.into_cause(),
    });

    assert_eq!(
        status.message(),
        "the change was accepted and applied, but could not be read back (no leader is known)"
    );
    assert_eq!(failure::accepted(&status), Some(Accepted::Unknown));
    assert_eq!(failure::reason(&status).as_deref(), Some("STATE_BEHIND"));
}

#[test]
fn each_invalid_field_becomes_violation() {
    let status = from_write_error(ApiError::Invalid(vec![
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
fn not_found_error_names_resource() {
    let status = from_read_error(ApiError::NotFound {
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
fn internal_error_details_are_hidden() {
    let status = from_read_error(ApiError::Unreadable {
        reason: "row 00ff is damaged".to_owned(),
    });

    assert_eq!(status.code(), Code::Internal);
    assert!(!status.message().contains("00ff"));
}
