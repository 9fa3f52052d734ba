//! `pushrail event-types`: manages the catalogue of event types.

mod import;

use std::path::{Path, PathBuf};

use clap::builder::StringValueParser;
use clap::{ArgGroup, Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    CreateEventTypeRequest, DeleteEventTypeRequest, EventType, GetEventTypeRequest, ListEventTypesRequest,
    UpdateEventTypeRequest,
};
use serde_json::Value;

use crate::change_args::{ConfirmFlag, VersionFlag, linearizable_consistency, print_removed};
use crate::connection_args::{
    ConnectionArgs, ConsistencyFlag, OutputFormat, PagingFlags, RequestIdFlag, parse_id_or_address,
    parse_non_empty,
};
use crate::error::CliError;
use crate::free_text::FreeTextParser;
use crate::resource::{DetailedResource, Resource};
use crate::session::{ErrorContext as _, Session};
use crate::times::TimeFormatter;
use crate::{format, input};

/// Manage the catalogue of event types that tenants can subscribe to
#[derive(Debug, Args)]
pub struct EventTypesArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: EventTypesCommand,
}

/// The subcommands of `pushrail event-types`.
#[derive(Debug, Subcommand)]
pub(crate) enum EventTypesCommand {
    /// Register or replace event types from an OpenAPI document or a list of event types. Types that are not in the
    /// file are kept
    #[command(after_help = "\
Examples:
  pushrail event-types import openapi.yaml --dry-run
  pushrail event-types import event-types.json")]
    Import(import::ImportEventTypesArgs),
    /// Register an event type
    #[command(after_help = "\
Examples:
  pushrail event-types create order.paid --description 'An order was paid.' --example '{\"total\": 12}'")]
    Create {
        /// The type's name, such as order.paid
        #[arg(value_parser = parse_non_empty)]
        event_type: String,
        #[command(flatten)]
        content: EventTypeFlags,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Show a registered event type; -o json includes its whole schema
    #[command(alias = "show")]
    Get {
        /// The type's name
        #[arg(value_parser = parse_non_empty)]
        event_type: String,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// List event types; the output of -o json can be imported
    #[command(mut_arg("limit", |limit| limit.default_value("3000")))]
    List {
        /// Also list the types of this tenant's newest 1,000 events. Required if your API key is limited to one tenant
        #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
        tenant: Option<String>,
        #[command(flatten)]
        pages: PagingFlags,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Update a registered event type
    #[command(group(ArgGroup::new("what").required(true).multiple(true).args([
        "description", "schema", "schema_file", "no_schema", "example", "example_file", "no_example", "deprecated",
    ])))]
    Update {
        /// The type's name
        #[arg(value_parser = parse_non_empty)]
        event_type: String,
        #[command(flatten)]
        content: EventTypeFlags,
        /// Remove the schema
        #[arg(long, conflicts_with_all = ["schema", "schema_file"])]
        no_schema: bool,
        /// Remove the example
        #[arg(long, conflicts_with_all = ["example", "example_file"])]
        no_example: bool,
        #[command(flatten)]
        version: VersionFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Remove an event type from the catalogue; its routes and events are not affected
    Delete {
        /// The type's name
        #[arg(value_parser = parse_non_empty)]
        event_type: String,
        #[command(flatten)]
        version: VersionFlag,
        #[command(flatten)]
        confirm: ConfirmFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
}

/// The flags that describe an event type.
#[derive(Debug, Args)]
pub(crate) struct EventTypeFlags {
    /// A description of when events of this type are sent
    #[arg(long, allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
    description: Option<String>,
    /// The JSON Schema of the payload
    #[arg(long, value_name = "JSON", value_parser = parse_non_empty)]
    schema: Option<String>,
    /// JSON file that contains the schema, or - for stdin
    #[arg(long, value_name = "FILE", conflicts_with = "schema")]
    schema_file: Option<PathBuf>,
    /// An example of the payload. Every tenant can read it, so do not use real data
    #[arg(long, value_name = "JSON", value_parser = parse_non_empty)]
    example: Option<String>,
    /// JSON file that contains the example, or - for stdin
    #[arg(long, value_name = "FILE", conflicts_with = "example")]
    example_file: Option<PathBuf>,
    /// Mark the type as deprecated, or undo that with --deprecated=false
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    deprecated: Option<bool>,
}

pub(crate) async fn run(session: &mut Session, command: EventTypesCommand) -> Result<(), CliError> {
    let client = &session.client;
    match command {
        EventTypesCommand::Import(import) => import::run(session, import).await,
        EventTypesCommand::Create {
            event_type,
            content,
            request,
        } => {
            let action = format!("register event type {event_type}");
            let schema = read_json_arg(content.schema, content.schema_file.as_deref())?;
            let example = read_json_arg(content.example, content.example_file.as_deref())?;
            let create = |request_id| {
                client.create_event_type(CreateEventTypeRequest {
                    event_type,
                    description: content.description.unwrap_or_default(),
                    schema: schema.unwrap_or_default(),
                    example: example.unwrap_or_default(),
                    deprecated: content.deprecated.unwrap_or_default(),
                    request_id,
                })
            };
            session.show_write_result(session.send_write_request(|| action, &request, create).await?)
        }
        EventTypesCommand::Get { event_type, fresh } => {
            let action = format!("show event type {event_type}");
            let request = GetEventTypeRequest {
                event_type,
                consistency: Some(fresh.consistency),
            };
            session.show_resource(client.get_event_type(request).await.with_action(|| action)?)
        }
        EventTypesCommand::List { tenant, pages, fresh } => {
            let page = |page_size, page_token| {
                client.list_event_types(ListEventTypesRequest {
                    tenant: tenant.clone().unwrap_or_default(),
                    brief: session.format != OutputFormat::Json,
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session
                .list_and_print(&pages, || "list event types".to_owned(), page)
                .await
        }
        EventTypesCommand::Update {
            event_type,
            content,
            no_schema,
            no_example,
            version,
            request,
        } => {
            let changes = UpdateEventTypeRequest {
                event_type,
                description: content.description,
                schema: read_json_arg(content.schema, content.schema_file.as_deref())?
                    .or(no_schema.then(String::new)),
                example: read_json_arg(content.example, content.example_file.as_deref())?
                    .or(no_example.then(String::new)),
                deprecated: content.deprecated,
                version: version.version.unwrap_or_default(),
                request_id: String::new(),
            };
            update(session, changes, &request).await
        }
        EventTypesCommand::Delete {
            event_type,
            version,
            confirm,
            request,
        } => {
            let action = format!("delete event type {event_type}");
            confirm.require_yes(&action)?;
            let delete = |request_id| {
                client.delete_event_type(DeleteEventTypeRequest {
                    event_type: event_type.clone(),
                    version: version.version.unwrap_or_default(),
                    request_id,
                })
            };
            let response = session.send_write_request(|| action, &request, delete).await?;
            print_removed(session, "event type", &event_type, &response.token)
        }
    }
}

/// Sends an update. If the caller specified no version, the event type's current version is read first and used.
async fn update(
    session: &Session,
    mut changes: UpdateEventTypeRequest,
    request: &RequestIdFlag,
) -> Result<(), CliError> {
    let action = format!("update event type {}", changes.event_type);
    if changes.version == 0 {
        let seen = session.client.get_event_type(GetEventTypeRequest {
            event_type: changes.event_type.clone(),
            consistency: linearizable_consistency(),
        });
        changes.version = seen
            .await
            .with_action(|| action.clone())?
            .event_type
            .unwrap_or_default()
            .version;
    }
    let send = |request_id| {
        session.client.update_event_type(UpdateEventTypeRequest {
            request_id,
            ..changes
        })
    };
    session.show_write_result(session.send_write_request(|| action, request, send).await?)
}

/// Returns the JSON that was given on the command line or in a file. An empty file is rejected, because sending it
/// would remove the stored document.
fn read_json_arg(inline: Option<String>, file: Option<&Path>) -> Result<Option<String>, CliError> {
    let Some(file) = file else {
        return Ok(inline);
    };
    let content = input::read_text(file)?;
    match content.trim() {
        "" => Err(CliError::usage(format!("read {}", file.display()), "it is empty")),
        _ => Ok(Some(content)),
    }
}

fn status_label(event_type: &EventType) -> String {
    match (event_type.registered, event_type.deprecated) {
        (false, _) => "not registered",
        (true, true) => "deprecated",
        (true, false) => "registered",
    }
    .to_owned()
}

impl Resource for EventType {
    const SINGULAR: &'static str = "event_type";
    const PLURAL: &'static str = "event_types";
    const HEADERS: &'static [&'static str] = &["event type", "status", "schema", "example", "description"];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["schema", "example"];

    fn id(&self) -> String {
        self.event_type.clone()
    }

    fn table_row(&self, _: &TimeFormatter) -> Vec<String> {
        let mark = |has: bool| if has { "yes" } else { "-" }.to_owned();
        vec![
            self.event_type.clone(),
            status_label(self),
            mark(self.has_schema),
            mark(self.has_example),
            format::script_preview(self.description.lines().next().unwrap_or_default()),
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for EventType {
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)> {
        // If a document does not fit on a few lines, show its size instead.
        let shown = |document: Option<&str>| match document {
            None => "-".to_owned(),
            Some(json) if json.len() <= 400 => json.to_owned(),
            Some(json) => format!("{} (use -o json to see it)", format::format_bytes(json.len())),
        };
        let words: Vec<&str> = self.description.split_whitespace().collect();
        vec![
            ("event type", self.event_type.clone()),
            ("status", status_label(self)),
            ("description", words.join(" ")),
            ("schema", shown(self.schema.as_deref())),
            ("example", shown(self.example.as_deref())),
            ("created", times.format_with_relative(self.created)),
            ("version", self.version.to_string()),
        ]
    }
}
