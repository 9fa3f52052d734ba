//! `pushrail routes test` and `pushrail destinations preview`: try a filter or a transform before it is saved.

use std::fs;
use std::path::PathBuf;

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::{
    PreviewTransformRequest, RecentEvents, SampleEvent, TestRouteRequest, TransformResult,
};
use pushrail_model::text;

use crate::connection_args::{TenantFlag, text};
use crate::error::CliError;
use crate::session::{Output, Session, Trying as _};
use crate::{format, input, stdout};

const NO_EVENT: &str = "no stored event to try: give one with --type and --data\n";

/// A route's filter.
#[derive(Debug, Args)]
pub(crate) struct FilterFlags {
    /// JavaScript that must be true of an event, such as 'data.total > 100'; it sees data, type, attributes and time
    #[arg(long, value_name = "JAVASCRIPT", value_parser = text)]
    filter: Option<String>,
    /// File with the filter
    #[arg(long, value_name = "FILE", value_parser = script_file, conflicts_with = "filter")]
    filter_file: Option<String>,
    /// Have no filter
    #[arg(long, conflicts_with_all = ["filter", "filter_file"])]
    no_filter: bool,
}

impl FilterFlags {
    /// The source, if any flag was given; empty for no filter.
    pub(crate) fn source(self) -> Option<String> {
        self.filter
            .or(self.filter_file)
            .or(self.no_filter.then(String::new))
    }
}

/// A destination's transform.
#[derive(Clone, Debug, Args)]
pub(crate) struct TransformFlags {
    /// JavaScript that makes what is sent: an expression, such as '({id: data.id})', or a function `handler`
    #[arg(long, value_name = "JAVASCRIPT", value_parser = text)]
    transform: Option<String>,
    /// File with the transform
    #[arg(long, value_name = "FILE", value_parser = script_file, conflicts_with = "transform")]
    transform_file: Option<String>,
    /// Have no transform
    #[arg(long, conflicts_with_all = ["transform", "transform_file"])]
    no_transform: bool,
}

impl TransformFlags {
    /// The source, if any flag was given; empty for no transform.
    pub(crate) fn source(self) -> Option<String> {
        self.transform
            .or(self.transform_file)
            .or(self.no_transform.then(String::new))
    }
}

fn script_file(path: &str) -> Result<String, String> {
    let source = fs::read(path).map_err(|error| error.to_string())?;
    let source = text::decode(source).map_err(|error| error.to_string())?;
    match source.trim().is_empty() {
        true => Err("the file is empty".to_owned()),
        false => Ok(source.trim_end().replace("\r\n", "\n")),
    }
}

/// The event to try.
#[derive(Debug, Args)]
struct Sample {
    /// A stored event [default: the newest that fits]
    #[arg(long, value_parser = text, conflicts_with = "event_type")]
    event: Option<String>,
    /// The type of an event that is given here
    #[arg(long = "type", value_name = "TYPE", value_parser = text)]
    event_type: Option<String>,
    /// Its payload [default: {}]
    #[arg(long, requires = "event_type")]
    data: Option<String>,
    /// File with its payload; - is stdin
    #[arg(long, value_name = "FILE", requires = "event_type", conflicts_with = "data")]
    data_file: Option<PathBuf>,
    /// Content type of its payload [default: application/json]
    #[arg(long, value_parser = text, requires = "event_type")]
    content_type: Option<String>,
    /// An attribute of it. Can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = input::pair, requires = "event_type")]
    attributes: Vec<(String, String)>,
}

impl Sample {
    fn message(self) -> Result<Option<SampleEvent>, CliError> {
        let Some(event_type) = self.event_type else {
            return Ok(self.event.map(|event| SampleEvent {
                event,
                ..SampleEvent::default()
            }));
        };
        let payload = match &self.data_file {
            Some(path) => input::read(path)?,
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

/// The route to try.
#[derive(Debug, Args)]
pub(crate) struct TestRoute {
    /// A saved route; flags replace its pattern and its filter
    #[arg(value_parser = text, required_unless_present_any = ["pattern", "filter", "filter_file"])]
    route: Option<String>,
    #[command(flatten)]
    tenant: TenantFlag,
    /// Event types, such as 'order.*' [default: all]
    #[arg(long, value_parser = text)]
    pattern: Option<String>,
    #[command(flatten)]
    filter: FilterFlags,
    #[command(flatten)]
    sample: Sample,
}

/// The transform to try.
#[derive(Debug, Args)]
pub(crate) struct Preview {
    /// A saved destination; flags replace its transform
    #[arg(value_parser = text)]
    destination: Option<String>,
    #[command(flatten)]
    tenant: TenantFlag,
    #[command(flatten)]
    transform: TransformFlags,
    #[command(flatten)]
    sample: Sample,
}

pub(crate) async fn route(session: &Session, test: TestRoute) -> Result<(), CliError> {
    let request = TestRouteRequest {
        tenant: test.tenant.tenant,
        route: test.route.unwrap_or_default(),
        pattern: test.pattern,
        filter: test.filter.source(),
        sample: test.sample.message()?,
    };
    let answer = session
        .client
        .test_route(request)
        .await
        .trying(|| "test the route".to_owned())?;
    let event = name(&answer.event);
    let mut text = match answer.matches {
        None => NO_EVENT.to_owned(),
        Some(true) => format!("{event} matches\n"),
        Some(false) if !answer.error.is_empty() => format!("{event} would be a dead letter\n"),
        Some(false) if answer.type_matches => format!("{event} does not match: the filter gave false\n"),
        Some(false) => format!("{event} does not match: its type differs\n"),
    };
    text.extend(answer.recent.as_ref().map(|events| recent(events, "match")));
    session.show(&Output {
        text,
        json: of(&answer),
        names: Vec::new(),
    })?;
    check("evaluate the filter", answer.error)
}

pub(crate) async fn transform(session: &Session, preview: Preview) -> Result<(), CliError> {
    let request = PreviewTransformRequest {
        tenant: preview.tenant.tenant,
        destination: preview.destination.unwrap_or_default(),
        transform: preview.transform.source(),
        sample: preview.sample.message()?,
    };
    let answer = session
        .client
        .preview_transform(request)
        .await
        .trying(|| "preview the transform".to_owned())?;
    let event = name(&answer.event);
    let mut text = match &answer.result {
        None if answer.error.is_empty() => NO_EVENT.to_owned(),
        None => format!("{event} would be a dead letter\n"),
        Some(result) if result.cancel => format!("{event} would be cancelled\n"),
        Some(result) => format!("{event} would be sent as\n{}\n", sent(result)),
    };
    text.extend(answer.recent.as_ref().map(|events| recent(events, "be sent")));
    session.show(&Output {
        text,
        json: of(&answer),
        names: Vec::new(),
    })?;
    check("run the transform", answer.error)
}

fn name(event: &str) -> &str {
    if event.is_empty() { "the event" } else { event }
}

fn sent(result: &TransformResult) -> String {
    let own = [
        ("method", &result.method),
        ("url", &result.url),
        ("content-type", &result.content_type),
    ];
    let headers = result.headers.iter().map(|(name, value)| (name.as_str(), value));
    let head = own
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .chain(headers);
    let head: Vec<String> = head
        .map(|(name, value)| format::one_line(&format!("  {name}: {value}")) + "\n")
        .collect();
    format!(
        "{}\n{}\n",
        head.concat(),
        stdout::quoted(&String::from_utf8_lossy(&result.payload))
    )
}

fn recent(recent: &RecentEvents, verb: &str) -> String {
    let mut text = String::new();
    if recent.events > recent.unreadable {
        text.push_str(&format!(
            "{} of the last {} events would {verb}\n",
            recent.matched, recent.events
        ));
    }
    if recent.failed > 0 {
        text.push_str(&format!(
            "{} would be dead letters, such as {}:\n  {}\n",
            recent.failed,
            recent.failed_event,
            format::one_line(&recent.error)
        ));
    }
    if recent.unreadable > 0 {
        text.push_str(&format!(
            "{} were not tried: their payloads are sealed or gone\n",
            recent.unreadable
        ));
    }
    text
}

fn check(tried: &str, error: String) -> Result<(), CliError> {
    match error.is_empty() {
        true => Ok(()),
        false => Err(CliError::failed(tried, error)),
    }
}
