//! `pushrail destinations test`: sends a test event and prints request, response and outcome.

use std::fmt::Write as _;
use std::time::Duration;

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::{
    ListEventTypesRequest, TestDestinationRequest, TestDestinationResponse, TestDraftRequest, TestHeader,
};

use crate::connection_args::{TenantFlag, parse_non_empty};
use crate::destinations::create::CreateArgs;
use crate::error::CliError;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::{format, times};

/// How long to wait for the test's result. This is slightly longer than the highest configurable timeout of an attempt.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6 * 60);

/// The destination to test.
#[derive(Debug, Args)]
pub(crate) struct SendTestArgs {
    /// ID of the destination
    #[arg(value_parser = parse_non_empty)]
    destination: String,
    #[command(flatten)]
    tenant: TenantFlag,
    /// Event type of the test event. Set it if the topic, table or queue depends on the type [default: pushrail.test]
    #[arg(long = "type", value_name = "TYPE", value_parser = parse_non_empty)]
    event_type: Option<String>,
    /// Use the event type's example from the catalogue as the payload. Requires --type
    #[arg(long, requires = "event_type")]
    example: bool,
}

/// Sends the test event and prints the result. Fails if a real attempt would have failed.
pub(super) async fn run(session: &Session, args: SendTestArgs) -> Result<(), CliError> {
    let action = || format!("test destination {}", args.destination);
    if args.example {
        // A node that predates the event type catalogue would ignore the `example` field and send a placeholder
        // payload. Such a node rejects the following call, so the command fails instead.
        let probe = session.client.list_event_types(ListEventTypesRequest {
            tenant: args.tenant.tenant.clone(),
            brief: true,
            page_size: 1,
            ..Default::default()
        });
        probe
            .await
            .with_action(|| "read the catalogue of event types".to_owned())?;
    }
    let request = TestDestinationRequest {
        tenant: args.tenant.tenant.clone(),
        destination: args.destination.clone(),
        event_type: args.event_type.clone().unwrap_or_default(),
        example: args.example,
        consistency: None,
    };
    let client = session.client.waiting(RESPONSE_TIMEOUT);
    let response = client.test_destination(request).await.with_action(action)?;
    print_result(session, &response, action())
}

/// Tests the destination that `create` describes, without creating it.
pub(super) async fn test_unsaved_destination(session: &Session, create: &CreateArgs) -> Result<(), CliError> {
    let action = || format!("test the settings of a new {} destination", create.kind);
    let new = create.build_request()?;
    let request = TestDraftRequest {
        tenant: new.tenant,
        destination: new.destination,
        kind: new.kind,
        settings: new.settings,
        credential: new.credential,
        event_type: create.test_type.clone().unwrap_or_default(),
        example: create.example,
    };
    let client = session.client.waiting(RESPONSE_TIMEOUT);
    let response = client.test_draft(request).await.with_action(action);
    let response = response.map_err(|error| error.with_kind_in_suggested_command(&create.kind))?;
    print_result(session, &response.result.unwrap_or_default(), action())?;
    session.print_note("nothing was saved; to create the destination, run the command without --test-only");
    Ok(())
}

/// Prints a test's result, and returns an error if the test failed.
fn print_result(
    session: &Session,
    response: &TestDestinationResponse,
    action: String,
) -> Result<(), CliError> {
    session.print_output(&CommandOutput {
        text: format_result(response),
        json: of(response),
        names: vec![response.event.clone()],
    })?;
    match &response.failure {
        None => Ok(()),
        Some(failure) => Err(CliError::new(action, failure.why.clone())),
    }
}

/// Formats a test's result as text: the request's lines prefixed with `>`, the response's lines prefixed with `<`, and
/// then the outcome.
fn format_result(response: &TestDestinationResponse) -> String {
    let mut out = String::new();
    if let Some(request) = &response.request {
        write_prefixed_line(&mut out, '>', &format!("{} {}", request.method, request.url));
        write_headers(&mut out, '>', &request.headers);
        write_body(&mut out, '>', &request.body, false);
        out.push('\n');
    }
    if let Some(received) = &response.answer {
        write_prefixed_line(
            &mut out,
            '<',
            &format!("{} {}", received.protocol, received.status),
        );
        write_headers(&mut out, '<', &received.headers);
        write_body(&mut out, '<', &received.excerpt, received.excerpt_cut);
        out.push('\n');
    }
    let verdict = match &response.failure {
        None => "delivered".to_owned(),
        Some(failure) => format!(
            "{} failure, {}: {}",
            format::class(failure.class),
            format::humanize_enum_name(&format::cause(failure.cause)),
            failure.why
        ),
    };
    let took = times::duration_from_proto(response.took)
        .map(times::format_duration)
        .unwrap_or_default();
    let mut rows = vec![("class", verdict), ("took", took)];
    if let Some(retry_after) = times::duration_from_proto(response.retry_after) {
        rows.push(("asked to wait", times::format_duration(retry_after)));
    }
    for (name, value) in [("detail", &response.detail), ("remote", &response.remote)] {
        if !value.is_empty() {
            rows.push((name, value.clone()));
        }
    }
    rows.push(("sent by", format!("node {}", response.node)));
    rows.push(("event", response.event.clone()));
    out.push_str(&crate::table::format_pairs(&rows));
    out
}

fn write_prefixed_line(out: &mut String, mark: char, text: &str) {
    // Writing to a String cannot fail.
    writeln!(out, "{mark} {}", format::escape_to_one_line(text)).ok();
}

fn write_headers(out: &mut String, mark: char, headers: &[TestHeader]) {
    for header in headers {
        write_prefixed_line(out, mark, &format!("{}: {}", header.name, header.value));
    }
}

fn write_body(out: &mut String, mark: char, body: &[u8], truncated: bool) {
    if body.is_empty() {
        return;
    }
    writeln!(out, "{mark}").ok();
    if body.contains(&0) && std::str::from_utf8(body).is_err() {
        writeln!(out, "{mark} ({} bytes of binary data)", body.len()).ok();
        return;
    }
    for text in String::from_utf8_lossy(body).lines() {
        writeln!(out, "{mark} {text}").ok();
    }
    if truncated {
        writeln!(out, "{mark} …").ok();
    }
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::{Cause, Failure, FailureClass, TestAnswer, TestRequest};

    use super::*;

    #[test]
    fn binary_body_is_shown_as_size() {
        let mut text = String::new();

        write_body(&mut text, '>', b"PAR1\x00\xff", false);

        assert_eq!(text, ">\n> (6 bytes of binary data)\n");
    }

    #[test]
    fn shows_request_response_and_outcome() {
        let header = |name: &str, value: &str| TestHeader {
            name: name.to_owned(),
            value: value.to_owned(),
        };
        let response = TestDestinationResponse {
            node: 2,
            event: "test_1".to_owned(),
            request: Some(TestRequest {
                method: "POST".to_owned(),
                url: "https://example.com/".to_owned(),
                headers: vec![
                    header("webhook-id", "test_1"),
                    header("authorization", "(hidden)"),
                ],
                body: "{}".into(),
            }),
            answer: Some(TestAnswer {
                protocol: "HTTP/2".to_owned(),
                status: 503,
                headers: vec![header("retry-after", "7")],
                excerpt: "later".into(),
                excerpt_cut: true,
            }),
            failure: Some(Failure {
                class: FailureClass::Transient.into(),
                cause: Cause::Server.into(),
                why: "the receiver is overloaded".to_owned(),
                disables_destination: false,
            }),
            took: Some(prost_types::Duration {
                seconds: 0,
                nanos: 12_000_000,
            }),
            ..TestDestinationResponse::default()
        };

        let text = format_result(&response);

        assert!(text.starts_with(
            "> POST https://example.com/\n> webhook-id: test_1\n> authorization: (hidden)\n>\n> {}\n\n\
             < HTTP/2 503\n< retry-after: 7\n<\n< later\n< …\n\n"
        ));
        assert!(
            text.contains("transient failure, server: the receiver is overloaded\n"),
            "{text}"
        );
        assert!(text.contains("node 2\n"), "{text}");
    }
}
