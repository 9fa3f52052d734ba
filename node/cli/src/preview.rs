//! `pushrail routes test` and `pushrail destinations preview`: test a filter or a transform before it is saved.

use std::fs;
use std::path::PathBuf;

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::{
    PreviewTransformRequest, RecentEvents, RequestHead, SampleEvent, TestRouteRequest, TransformResult,
};
use pushrail_model::text;

use crate::connection_args::{TenantFlag, parse_non_empty};
use crate::error::CliError;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::{format, input, routes, stdout};

const NO_EVENT: &str = "no stored event to test with; supply a sample event with --type and --data\n";

/// A route's filter.
#[derive(Clone, Debug, Args)]
pub(crate) struct FilterFlags {
    /// JavaScript expression that an event must satisfy, such as 'data.total > 100'. It can use the variables `data`,
    /// `type`, `attributes` and `time`
    #[arg(long, value_name = "JAVASCRIPT", value_parser = parse_non_empty)]
    filter: Option<String>,
    /// Read the filter from this file
    #[arg(long, value_name = "FILE", value_parser = read_script_file, conflicts_with = "filter")]
    filter_file: Option<String>,
    /// Use no filter, removing any existing one
    #[arg(long, conflicts_with_all = ["filter", "filter_file"])]
    no_filter: bool,
}

impl FilterFlags {
    /// Returns the filter's source code, or `None` if no filter flag was given. `--no-filter` gives an empty string.
    pub(crate) fn read_source_code(self) -> Option<String> {
        self.filter
            .or(self.filter_file)
            .or(self.no_filter.then(String::new))
    }
}

/// A destination's transform.
#[derive(Clone, Debug, Args)]
pub(crate) struct TransformFlags {
    /// JavaScript that computes the payload to send: an expression, such as '({id: data.id})', or a function named
    /// `handler`
    #[arg(long, value_name = "JAVASCRIPT", value_parser = parse_non_empty)]
    transform: Option<String>,
    /// Read the transform from this file
    #[arg(long, value_name = "FILE", value_parser = read_script_file, conflicts_with = "transform")]
    transform_file: Option<String>,
    /// Use no transform, removing any existing one
    #[arg(long, conflicts_with_all = ["transform", "transform_file"])]
    no_transform: bool,
}

impl TransformFlags {
    /// Returns the transform's source code, or `None` if no transform flag was given. `--no-transform` gives an empty
    /// string.
    pub(crate) fn read_source_code(self) -> Option<String> {
        self.transform
            .or(self.transform_file)
            .or(self.no_transform.then(String::new))
    }
}

fn read_script_file(path: &str) -> Result<String, String> {
    let source = fs::read(path).map_err(|error| error.to_string())?;
    let source = text::decode_utf8_or_utf16(source).map_err(|error| error.to_string())?;
    if source.trim().is_empty() {
        Err("the file is empty".to_owned())
    } else {
        Ok(source.trim_end().replace("\r\n", "\n"))
    }
}

/// The event to test.
#[derive(Debug, Args)]
struct SampleEventArgs {
    /// Test this stored event [default: the newest event of a matching type]
    #[arg(long, value_parser = parse_non_empty, conflicts_with = "event_type")]
    event: Option<String>,
    /// Test a sample event of this type instead of a stored event
    #[arg(long = "type", value_name = "TYPE", value_parser = parse_non_empty)]
    event_type: Option<String>,
    /// The sample event's payload [default: {}]
    #[arg(long, requires = "event_type")]
    data: Option<String>,
    /// Read the sample event's payload from this file, or - for stdin
    #[arg(long, value_name = "FILE", requires = "event_type", conflicts_with = "data")]
    data_file: Option<PathBuf>,
    /// The sample event's content type [default: application/json]
    #[arg(long, value_parser = parse_non_empty, requires = "event_type")]
    content_type: Option<String>,
    /// An attribute of the sample event. Can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = input::parse_name_value, requires = "event_type")]
    attributes: Vec<(String, String)>,
}

impl SampleEventArgs {
    fn into_proto(self) -> Result<Option<SampleEvent>, CliError> {
        let Some(event_type) = self.event_type else {
            return Ok(self.event.map(|event| SampleEvent {
                event,
                ..SampleEvent::default()
            }));
        };
        let payload = match &self.data_file {
            Some(path) => input::read_file_or_stdin(path)?,
            None => self.data.unwrap_or_else(|| "{}".to_owned()).into_bytes(),
        };
        Ok(Some(SampleEvent {
            event: String::new(),
            event_type,
            content_type: self.content_type.unwrap_or_default(),
            payload: payload.into(),
            attributes: self.attributes.into_iter().collect(),
        }))
    }
}

/// The route to test.
#[derive(Debug, Args)]
pub(crate) struct TestRouteArgs {
    /// The ID of an existing route. Flags override its pattern and filter for this test
    #[arg(value_parser = parse_non_empty, required_unless_present_any = ["pattern", "filter", "filter_file"])]
    route: Option<String>,
    #[command(flatten)]
    tenant: TenantFlag,
    /// Pattern of event types, such as 'order.*'. Repeat the flag, or separate several patterns with commas [default:
    /// the route's patterns, or all types]
    #[arg(long, value_parser = parse_non_empty)]
    pattern: Vec<String>,
    #[command(flatten)]
    filter: FilterFlags,
    #[command(flatten)]
    sample: SampleEventArgs,
}

/// The transform to test.
#[derive(Debug, Args)]
pub(crate) struct PreviewArgs {
    /// The ID of an existing destination. Flags override its transform for this preview
    #[arg(value_parser = parse_non_empty)]
    destination: Option<String>,
    #[command(flatten)]
    tenant: TenantFlag,
    #[command(flatten)]
    transform: TransformFlags,
    #[command(flatten)]
    sample: SampleEventArgs,
}

pub(crate) async fn test_route(session: &Session, test: TestRouteArgs) -> Result<(), CliError> {
    let request = TestRouteRequest {
        tenant: test.tenant.tenant,
        route: test.route.unwrap_or_default(),
        pattern: (!test.pattern.is_empty()).then(|| test.pattern.join(",")),
        patterns: Vec::new(),
        filter: test.filter.read_source_code(),
        sample: test.sample.into_proto()?,
    };
    let response = session
        .client
        .test_route(request)
        .await
        .with_action(|| "test the route".to_owned())?;
    let event = event_label(&response.event);
    let mut text = match response.matches {
        None => NO_EVENT.to_owned(),
        Some(true) => format!("{event} matches\n"),
        Some(false) if !response.error.is_empty() => {
            format!("{event} would be a dead letter, because the filter failed\n")
        }
        Some(false) if response.type_matches => {
            format!("{event} does not match: the filter returned false\n")
        }
        Some(false) => format!("{event} does not match: its type is not covered by the pattern\n"),
    };
    text.extend(
        response
            .recent
            .as_ref()
            .map(|events| format_recent_events(events, "match")),
    );
    if response.disabled {
        text.push_str("the route is disabled, so it sends no events until you enable it\n");
    }
    routes::print_warnings(session, &response.warnings);
    session.print_output(&CommandOutput {
        text,
        json: of(&response),
        names: Vec::new(),
    })?;
    fail_if_error("evaluate the filter", response.error)
}

pub(crate) async fn preview_transform(session: &Session, preview: PreviewArgs) -> Result<(), CliError> {
    let request = PreviewTransformRequest {
        tenant: preview.tenant.tenant,
        destination: preview.destination.unwrap_or_default(),
        transform: preview.transform.read_source_code(),
        sample: preview.sample.into_proto()?,
    };
    let response = session
        .client
        .preview_transform(request)
        .await
        .with_action(|| "preview the transform".to_owned())?;
    let event = event_label(&response.event);
    let mut text = match &response.result {
        None if response.error.is_empty() => NO_EVENT.to_owned(),
        None => format!("{event} would be a dead letter, because the transform failed\n"),
        Some(result) if result.cancel => format!("{event} would be cancelled\n"),
        Some(result) => format!(
            "{event} would be sent as\n{}\n",
            format_request(result, response.request.as_ref())
        ),
    };
    text.extend(
        response
            .recent
            .as_ref()
            .map(|events| format_recent_events(events, "be sent")),
    );
    session.print_output(&CommandOutput {
        text,
        json: of(&response),
        names: Vec::new(),
    })?;
    fail_if_error("run the transform", response.error)
}

fn event_label(event: &str) -> &str {
    if event.is_empty() { "the event" } else { event }
}

fn format_request(result: &TransformResult, request: Option<&RequestHead>) -> String {
    let (method, url, headers) = match request {
        Some(request) => (&request.method, &request.url, &request.headers),
        None => (&result.method, &result.url, &result.headers),
    };
    let own = [
        ("method", method),
        ("url", url),
        ("content-type", &result.content_type),
    ];
    let headers = headers.iter().map(|(name, value)| (name.as_str(), value));
    let headers = headers.filter(|(name, _)| *name != "content-type");
    let head = own
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .chain(headers);
    let head: Vec<String> = head
        .map(|(name, value)| format::escape_to_one_line(&format!("  {name}: {value}")) + "\n")
        .collect();
    format!(
        "{}\n{}\n",
        head.concat(),
        stdout::prefix_lines_if_terminal(&String::from_utf8_lossy(&result.payload))
    )
}

fn format_recent_events(recent: &RecentEvents, verb: &str) -> String {
    let mut text = String::new();
    if recent.events > recent.unreadable {
        text.push_str(&format!(
            "{} of the last {} events would {verb}\n",
            recent.matched, recent.events
        ));
    }
    if recent.failed > 0 {
        text.push_str(&format!(
            "{} of the events would be dead letters; for example, {} fails with:\n  {}\n",
            recent.failed,
            recent.failed_event,
            format::escape_to_one_line(&recent.error)
        ));
    }
    if recent.unreadable > 0 {
        text.push_str(&format!(
            "{} of the events could not be tested because their payloads are encrypted or deleted\n",
            recent.unreadable
        ));
    }
    text
}

fn fail_if_error(action: &str, error: String) -> Result<(), CliError> {
    if error.is_empty() {
        Ok(())
    } else {
        Err(CliError::new(action, error))
    }
}
