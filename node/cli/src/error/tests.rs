//! Tests of the error messages that users see.

use std::collections::HashMap;

use tonic_types::{ErrorDetails, StatusExt as _};

use super::*;

#[test]
fn error_shows_action_cause_and_hint() {
    let details = ErrorDetails::with_error_info("TENANT_NOT_FOUND", failure::DOMAIN, HashMap::new());
    let status = Status::with_error_details(Code::NotFound, "there is no tenant `acme`", details);
    let error = CliError::from_client_error(
        "publish order.paid",
        &ClientError::Refused {
            address: "127.0.0.1:7400".to_owned(),
            status: Box::new(status),
            accepted: None,
            tried: Vec::new(),
        },
    );

    assert_eq!(
        error.render(),
        "error: cannot publish order.paid: there is no tenant `acme`\n\
         \x20 response from 127.0.0.1:7400\n\
         \x20 try: pushrail tenants list; pushrail tenants create <id>\n"
    );
    assert_eq!(error.exit_kind(), ExitKind::NotFound);
}

#[test]
fn error_names_every_invalid_field() {
    let mut details = ErrorDetails::with_bad_request_violation("event.payload", "larger than 262144 bytes");
    details.set_error_info("FIELD_INVALID", failure::DOMAIN, HashMap::new());
    let status = Status::with_error_details(Code::InvalidArgument, "a field is wrong", details);

    let error = CliError::from_status("publish", &status);

    assert!(
        error.render().contains("event.payload: larger than 262144 bytes"),
        "{}",
        error.render()
    );
    assert_eq!(error.exit_kind(), ExitKind::Usage);
}

#[test]
fn identical_tries_are_grouped() {
    let failed_try = |address: &str, reason: &str| Try {
        address: address.to_owned(),
        why: reason.to_owned(),
        tls: None,
    };

    let lines = summarize_failed_tries(&[
        failed_try("a:1", "no"),
        failed_try("b:1", "no"),
        failed_try("a:1", "no"),
        failed_try("c:1", "mute"),
    ]);

    assert_eq!(lines, ["a:1, b:1: no (3 times)", "c:1: mute"]);
}

#[test]
fn timeout_error_suggests_safe_retry() {
    let silent = |lost, accepted| ClientError::Unanswered {
        lost,
        accepted,
        tried: vec![Try {
            address: "a:1".to_owned(),
            why: "it did not respond in time".to_owned(),
            tls: None,
        }],
    };

    let write = CliError::from_client_error("pause it", &silent(Lost::Time, Some(Accepted::Unknown)))
        .with_retry_hint("--request-id", "req-1");
    let lost = CliError::from_client_error("pause it", &silent(Lost::Connection, Some(Accepted::Unknown)));
    let read = CliError::from_client_error("show it", &silent(Lost::Time, None))
        .with_retry_hint("--request-id", "req-1");

    assert_eq!(
        write.render(),
        "error: cannot pause it: the request timed out\n\
         \x20 the request may or may not have been accepted\n\
         \x20 a:1: it did not respond in time\n\
         \x20 try: the same command with --request-id req-1: anything already accepted is not repeated\n"
    );
    assert_eq!(
        (write.exit_kind(), lost.exit_kind()),
        (ExitKind::TimedOut, ExitKind::Unavailable)
    );
    assert!(
        lost.render()
            .contains("the request may or may not have been accepted"),
        "{}",
        lost.render()
    );
    assert!(!read.render().contains("accepted"), "{}", read.render());
}

#[test]
fn rejection_after_timeout_stays_uncertain() {
    let metadata = HashMap::from([(failure::ACCEPTED.to_owned(), "no".to_owned())]);
    let details = ErrorDetails::with_error_info("NO_QUORUM", failure::DOMAIN, metadata);
    let message = "not accepted by a majority of the nodes (no leader is known)";
    let status = Status::with_error_details(Code::Unavailable, message, details);
    let tries = |reason: &str| Try {
        address: "b:1".to_owned(),
        why: reason.to_owned(),
        tls: None,
    };

    let error = CliError::from_client_error(
        "pause it",
        &ClientError::Refused {
            address: "a:1".to_owned(),
            status: Box::new(status),
            accepted: Some(Accepted::Unknown),
            tried: vec![tries("it did not respond in time"), tries(message)],
        },
    );

    assert_eq!(
        error.render(),
        "error: cannot pause it: not accepted by a majority of the nodes (no leader is known)\n\
         \x20 the request was sent more than once, and it is unknown whether another copy was accepted\n\
         \x20 b:1: it did not respond in time\n\
         \x20 response from a:1\n\
         \x20 try: pushrail cluster status\n"
    );
}

#[test]
fn no_cluster_after_timeout_stays_uncertain() {
    let metadata = HashMap::from([(failure::ACCEPTED.to_owned(), "no".to_owned())]);
    let details = ErrorDetails::with_error_info("NOT_FORMED", failure::DOMAIN, metadata);
    let status = Status::with_error_details(Code::Unavailable, "no cluster has been formed", details);
    let rejected = |accepted| {
        let rejected = ClientError::Refused {
            address: "a:1".to_owned(),
            status: Box::new(status.clone()),
            accepted: Some(accepted),
            tried: Vec::new(),
        };
        CliError::from_client_error("publish", &rejected).render()
    };

    assert!(rejected(Accepted::No).contains("certainly not accepted"));
    let open = rejected(Accepted::Unknown);

    assert!(
        open.contains("the request may or may not have been accepted"),
        "{open}"
    );
    assert!(!open.contains("certainly"), "{open}");
}

#[test]
fn single_invalid_field_is_shown_once() {
    let mut details = ErrorDetails::with_bad_request_violation("event.event_type", "an empty segment");
    details.set_error_info("FIELD_INVALID", failure::DOMAIN, HashMap::new());
    let message = "event.event_type: an empty segment";
    let status = Status::with_error_details(Code::InvalidArgument, message, details);

    let error = CliError::from_status("publish a..b", &status);

    assert_eq!(
        error.render(),
        "error: cannot publish a..b: event.event_type: an empty segment\n"
    );
}

#[test]
fn committed_change_is_not_called_uncertain() {
    for (reason, message) in [
        (
            "FENCE_PENDING",
            "the change was saved, but not every affected node has confirmed it yet: node 2",
        ),
        (
            "STATE_BEHIND",
            "the change was accepted and applied, but could not be read back (cut off)",
        ),
    ] {
        let metadata = HashMap::from([(failure::ACCEPTED.to_owned(), "unknown".to_owned())]);
        let details = ErrorDetails::with_error_info(reason, failure::DOMAIN, metadata);
        let rejected = ClientError::Refused {
            address: "a:1".to_owned(),
            status: Box::new(Status::with_error_details(Code::Unavailable, message, details)),
            accepted: Some(Accepted::Unknown),
            tried: Vec::new(),
        };

        let error =
            CliError::from_client_error("pause it", &rejected).with_retry_hint("--request-id", "req-1");

        assert_eq!(
            error.render(),
            format!(
                "error: cannot pause it: {message}\n\
                 \x20 response from a:1\n\
                 \x20 try: the same command with --request-id req-1: anything already accepted is not repeated\n"
            )
        );
    }
}

#[test]
fn hint_names_requested_kind() {
    let mut details = ErrorDetails::with_bad_request_violation("settings.url", "required");
    details.set_error_info("FIELD_INVALID", failure::DOMAIN, HashMap::new());
    let status = Status::with_error_details(Code::InvalidArgument, "settings.url: required", details);
    let rejected = || CliError::from_status("create it", &status);

    assert_eq!(
        rejected().hint(),
        Some(&ErrorHint::Command("pushrail kinds show webhook".to_owned()))
    );
    assert_eq!(
        rejected().with_kind_in_suggested_command("queue").hint(),
        Some(&ErrorHint::Command("pushrail kinds show queue".to_owned()))
    );
    let other = CliError::new("create it", "no").with_suggested_command("pushrail cluster status");
    assert_eq!(
        other.with_kind_in_suggested_command("queue").hint(),
        Some(&ErrorHint::Command("pushrail cluster status".to_owned()))
    );
}
