//! `pushrail events`: lists, shows, explains, replays and erases events.

mod replay;

use std::sync::atomic::{AtomicBool, Ordering};

use clap::{Args, Subcommand};
use pushrail_api::v1::{Event, EventOutcome, ExplainEventRequest, GetEventRequest, ListEventsRequest};
use serde_json::Value;

use crate::change_args::ConfirmFlag;
use crate::connection_args::{
    ConnectionArgs, ConsistencyFlag, OutputFormat, PagingFlags, TenantFlag, parse_id_or_address,
    parse_non_empty,
};
use crate::error::CliError;
use crate::explain::RoutingDecisionFilter;
use crate::filter_args::{TimeRangeFlags, event_outcome};
use crate::identity::IdentityFlag;
use crate::input::parse_name_value;
use crate::resource::{Resource, StateFreshness};
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_pairs;
use crate::times::TimeFormatter;
use crate::{explain, expunge, format, json, stdout};

/// List, show, explain, replay and erase events
#[derive(Debug, Args)]
pub struct EventsArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: EventsCommand,
}

/// The subcommands of `pushrail events`.
#[derive(Debug, Subcommand)]
pub(crate) enum EventsCommand {
    /// List or search a tenant's events, most recently accepted first
    #[command(after_help = "\
Examples:
  pushrail events list --tenant acme --type 'order.*' --since 2h
  pushrail events list --tenant acme --attribute order=4711
  pushrail events list --tenant acme ann@example.com --outcome failed")]
    List(ListArgs),
    /// Show an event with its payload
    #[command(after_help = "\
Examples:
  pushrail events get evt_…
  pushrail events get evt_… --tenant acme --payload > payload.json")]
    #[command(alias = "show")]
    Get {
        /// The ID of the event, or of one of its deliveries or attempts
        #[arg(value_parser = parse_non_empty)]
        event: String,
        #[command(flatten)]
        tenant: OptionalTenantFlag,
        /// Print only the payload. Pipes and files get the exact bytes; on a terminal, control characters are escaped
        #[arg(long)]
        payload: bool,
        #[command(flatten)]
        identity: IdentityFlag,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Explain what happened to an event: its routes, deliveries and attempts, and what happens next
    #[command(after_help = "\
Examples:
  pushrail events explain evt_…
  pushrail events explain evt_… --tenant acme --all --consistency linearizable")]
    Explain {
        /// The ID of the event, or of one of its deliveries or attempts
        #[arg(value_parser = parse_non_empty)]
        event: String,
        #[command(flatten)]
        tenant: OptionalTenantFlag,
        /// Include routes that did not match
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        identity: IdentityFlag,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Send an event again with the same payload and event ID, even if it was already delivered
    #[command(after_help = "\
Examples:
  pushrail events replay evt_… --tenant acme
  pushrail events replay evt_… --tenant acme --destination shop")]
    Replay(replay::ReplayEventArgs),
    /// Erase an event's payload and the receivers' responses, and discard its scheduled deliveries and dead letters.
    /// The time and status of each attempt are kept
    Expunge {
        /// The event's ID
        #[arg(value_parser = parse_non_empty)]
        event: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        confirm: ConfirmFlag,
    },
}

/// The `--tenant` flag of commands that can find an event by its ID alone.
#[derive(Debug, Args)]
pub(crate) struct OptionalTenantFlag {
    /// Look only in this tenant [default: all tenants that your API key may read]
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
    pub(crate) tenant: Option<String>,
}

/// The arguments of `events list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// What to search for: the value of any attribute (4711, ann@example.com), an idempotency key, an ordering key, an
    /// event type, NAME=VALUE, or an ID. Payloads are not searched
    #[arg(value_parser = parse_non_empty)]
    query: Option<String>,
    #[command(flatten)]
    tenant: TenantFlag,
    /// Only events whose type matches this pattern, such as 'order.*'. Can be repeated
    #[arg(long = "type", value_name = "PATTERN", value_delimiter = ',', value_parser = parse_non_empty)]
    event_types: Vec<String>,
    /// Only events with this attribute, such as order=4711. Can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = parse_name_value)]
    attributes: Vec<(String, String)>,
    /// Only the event that was published with this idempotency key
    #[arg(long, value_name = "KEY", value_parser = parse_non_empty)]
    idempotency_key: Option<String>,
    /// Only events that no route matched
    #[arg(long)]
    unrouted: bool,
    /// Only events with this outcome. An event counts as `failed`, `waiting` or `cancelled` if any of its deliveries
    /// has that outcome. `dead` means `failed`, and `scheduled` means `waiting`
    #[arg(long, value_parser = event_outcome())]
    outcome: Option<EventOutcome>,
    /// Only events that were accepted after the event with this ID
    #[arg(long, value_name = "EVENT", value_parser = parse_non_empty)]
    after: Option<String>,
    /// Include payloads (requires -o json)
    #[arg(long)]
    payloads: bool,
    #[command(flatten)]
    period: TimeRangeFlags,
    #[command(flatten)]
    pages: PagingFlags,
    #[command(flatten)]
    fresh: ConsistencyFlag,
}

async fn list(session: &Session, list: ListArgs) -> Result<(), CliError> {
    if list.payloads && session.format != OutputFormat::Json {
        return Err(
            CliError::usage("list payloads", "--payloads requires JSON output")
                .with_suggested_command("the same command with -o json"),
        );
    }
    let (since, until) = list.period.parse_bounds(session)?;
    let request = ListEventsRequest {
        tenant: list.tenant.tenant,
        event_types: list.event_types,
        attributes: list.attributes.into_iter().collect(),
        idempotency_key: list.idempotency_key.unwrap_or_default(),
        unrouted: list.unrouted,
        query: list.query.unwrap_or_default(),
        outcome: list.outcome.unwrap_or_default().into(),
        after: list.after.unwrap_or_default(),
        payloads: list.payloads,
        since,
        until,
        order: list.period.order(),
        consistency: Some(list.fresh.consistency),
        ..ListEventsRequest::default()
    };
    if !request.query.is_empty() || request.outcome() != EventOutcome::Unspecified {
        // A node of an earlier version would ignore these filters and list all events, so first check that the node
        // supports them.
        let probe = session.client.list_events(ListEventsRequest {
            tenant: request.tenant.clone(),
            consistency: request.consistency.clone(),
            page_size: 1,
            ..ListEventsRequest::default()
        });
        if !probe
            .await
            .with_action(|| "list events".to_owned())?
            .supports_query
        {
            let reason =
                "the node is too old for text search or --outcome; upgrade it, or search with --attribute";
            return Err(CliError::new("list events", reason));
        }
    }
    let has_matches = &AtomicBool::new(false);
    let page = |page_size, page_token| {
        let page = Box::pin(session.client.list_events(ListEventsRequest {
            page_size,
            page_token,
            ..request.clone()
        }));
        async move {
            page.await.inspect(|page| {
                has_matches.fetch_or(!page.events.is_empty(), Ordering::Relaxed);
                if !page.indexed_queries.is_empty() {
                    session.warn(&format!(
                        "this search scans all events; to use the faster index instead, search for {}",
                        format::escape_to_one_line(&page.indexed_queries.join(" or "))
                    ));
                }
            })
        }
    };
    session
        .list_and_print(&list.pages, || "list events".to_owned(), page)
        .await?;
    if !request.query.is_empty() && !has_matches.load(Ordering::Relaxed) {
        session
            .print_note("payloads are not searched; to find events by a value, publish it as an attribute");
    }
    Ok(())
}

impl Resource for Event {
    const SINGULAR: &'static str = "event";
    const PLURAL: &'static str = "events";
    const HEADERS: &'static [&'static str] = &["accepted", "event", "type"];
    const WIDE_HEADERS: &'static [&'static str] = &["content type", "idempotency key", "attributes"];

    fn id(&self) -> String {
        self.event.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        vec![
            times.format_without_offset(self.accepted),
            self.event.clone(),
            self.event_type.clone(),
        ]
    }

    fn wide_cells(&self) -> Vec<String> {
        let attributes = self.attributes.iter();
        let attributes = attributes.map(|(name, value)| format!("{name}={value}"));
        vec![
            self.content_type.clone(),
            self.idempotency_key.clone(),
            attributes.collect::<Vec<_>>().join(", "),
        ]
    }

    fn to_json(&self) -> Value {
        // Events in a list have a payload only with `--payloads`, so omit the field if the payload is empty.
        json::from_event(self, !self.payload.is_empty())
    }
}

pub(crate) async fn run(session: &mut Session, command: EventsCommand) -> Result<(), CliError> {
    match command {
        EventsCommand::Replay(replay) => replay::run(session, replay).await,
        EventsCommand::Expunge {
            event,
            tenant,
            confirm,
        } => expunge::expunge_event(session, tenant.tenant, event, confirm).await,
        EventsCommand::List(filters) => list(session, filters).await,
        EventsCommand::Get {
            event,
            tenant,
            payload,
            identity,
            fresh,
        } => {
            let request = GetEventRequest {
                tenant: tenant.tenant.unwrap_or_default(),
                event: event.clone(),
                consistency: Some(fresh.consistency.clone()),
            };
            let response = session.client.get_event(request).await;
            let response = response.with_action(|| format!("show event {event}"));
            let response = response.map_err(|error| fresh.adjust_not_found_hint(error))?;
            let state_info = StateFreshness::new(&response.applied, response.age);
            let mut found = response.event.unwrap_or_default();
            if let Some(decryptor) = identity.decryptor_for(&found)? {
                found.sealed = !decryptor.decrypt_in_place(&mut found.payload);
            }
            if payload && found.payload_dropped.is_some() {
                return Err(CliError::new(
                    format!("show the payload of {event}"),
                    "the payload was erased, or deleted after its retention period",
                ));
            }
            if payload {
                return session.write_stdout(&found.payload);
            }
            session.print_output(&CommandOutput {
                text: format_details(session, &found),
                json: state_info.wrap_in_json_object("event", json::from_event(&found, true)),
                names: vec![found.event],
            })?;
            session.print_state_freshness(&state_info);
            Ok(())
        }
        EventsCommand::Explain {
            event,
            tenant,
            all,
            identity,
            fresh,
        } => {
            let tenant = tenant.tenant.unwrap_or_default();
            let decryptor = identity.fetch_decryptor(session, &tenant, &event).await?;
            let routes = if all {
                RoutingDecisionFilter::All
            } else {
                RoutingDecisionFilter::Matched
            };
            let request = ExplainEventRequest {
                tenant,
                event: event.clone(),
                consistency: Some(fresh.consistency.clone()),
            };
            let response = session.client.explain_event(request).await;
            let explanation = response.with_action(|| format!("explain event {event}"));
            let mut explanation = explanation.map_err(|error| fresh.adjust_not_found_hint(error))?;
            if let Some(decryptor) = decryptor {
                for delivery in &mut explanation.deliveries {
                    decryptor.decrypt_attempts(&mut delivery.attempts);
                }
            }
            session.print_output(&CommandOutput {
                text: explain::render(&explanation, routes, &session.times.with_now(explanation.now)),
                json: json::from_explanation(&explanation),
                names: explanation
                    .deliveries
                    .iter()
                    .filter_map(|item| Some(item.delivery.as_ref()?.delivery.clone()))
                    .collect(),
            })?;
            session.print_state_freshness(&StateFreshness::new(&explanation.applied, explanation.age));
            Ok(())
        }
    }
}

fn format_details(session: &Session, event: &Event) -> String {
    let mut rows = vec![
        ("event", event.event.clone()),
        ("tenant", event.tenant.clone()),
        ("type", event.event_type.clone()),
        ("content type", event.content_type.clone()),
        ("accepted", session.times.format_with_relative(event.accepted)),
        ("through", format!("node {}", event.door_node)),
        (
            "idempotency key",
            explain::format_idempotency_key(&event.idempotency_key),
        ),
    ];
    if !event.sealed && event.payload_dropped.is_none() {
        rows.push(("payload", format::format_bytes(event.payload.len())));
    }
    rows.extend(explain::optional_event_fields(event, &session.times));
    let mut text = format_pairs(&rows);
    if !event.sealed {
        text.push_str(&format_payload(&event.payload));
    }
    text
}

/// Formats a payload for display. For a binary payload, returns a hint that names the flags that print it.
fn format_payload(payload: &[u8]) -> String {
    if payload.is_empty() {
        return String::new();
    }
    let readable = |character: char| !character.is_control() || character.is_whitespace();
    match std::str::from_utf8(payload) {
        Ok(text) if text.chars().all(readable) => {
            format!(
                "\n{}\n",
                stdout::prefix_lines_if_terminal(text.trim_end_matches('\n'))
            )
        }
        Ok(_) | Err(_) => {
            "\nthe payload is binary; use --payload for the raw bytes or -o json for base64\n".to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_payload_shows_how_to_fetch_it() {
        assert_eq!(format_payload(b"{}\n"), "\n{}\n");
        assert_eq!(format_payload(b""), "");
        for binary in [&b"\x00\x01"[..], b"\xff\xfe", b"\x1b[2J"] {
            let shown = format_payload(binary);
            assert!(shown.contains("--payload") && shown.contains("base64"), "{shown}");
        }
    }
}
