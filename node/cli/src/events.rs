//! `pushrail events`: lists, shows, explains, replays and erases events.

mod replay;

use clap::{Args, Subcommand};
use pushrail_api::v1::{Event, EventOutcome, ExplainEventRequest, GetEventRequest, ListEventsRequest};
use serde_json::Value;

use crate::change_args::Confirm;
use crate::connection_args::{ConnectionArgs, Format, Fresh, Pages, TenantFlag, bare, text};
use crate::error::CliError;
use crate::explain::Routes;
use crate::filter_args::{Period, event_outcome};
use crate::identity::IdentityFlag;
use crate::input::pair;
use crate::resource::{Resource, StateInfo};
use crate::session::{Output, Session, Trying as _};
use crate::table::pairs;
use crate::times::Times;
use crate::{explain, expunge, format, json, stdout};

/// List, show, explain, replay and erase events
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail events`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List or search a tenant's events, most recently accepted first
    #[command(after_help = "\
Examples:
  pushrail events list --tenant acme --type 'order.*' --since 2h
  pushrail events list --tenant acme --attribute order=4711
  pushrail events list --tenant acme ann@example.com --outcome failed")]
    List(List),
    /// Show an event with its payload
    #[command(after_help = "\
Examples:
  pushrail events get evt_…
  pushrail events get evt_… --tenant acme --payload > payload.json")]
    Get {
        /// The ID of the event, or of one of its deliveries or attempts
        #[arg(value_parser = text)]
        event: String,
        #[command(flatten)]
        tenant: AnyTenant,
        /// Print only the payload. Pipes and files get the exact bytes; on a terminal, control characters are escaped
        #[arg(long)]
        payload: bool,
        #[command(flatten)]
        identity: IdentityFlag,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// Explain what happened to an event: its routes, deliveries and attempts, and what happens next
    #[command(after_help = "\
Examples:
  pushrail events explain evt_…
  pushrail events explain evt_… --tenant acme --all --consistency linearizable")]
    Explain {
        /// The ID of the event, or of one of its deliveries or attempts
        #[arg(value_parser = text)]
        event: String,
        #[command(flatten)]
        tenant: AnyTenant,
        /// Include routes that did not match
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        identity: IdentityFlag,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// Send an event again with the same payload and event ID, even if it was already delivered
    #[command(after_help = "\
Examples:
  pushrail events replay evt_… --tenant acme
  pushrail events replay evt_… --tenant acme --destination shop")]
    Replay(replay::Replay),
    /// Erase an event's payload and the receivers' responses, and discard its scheduled deliveries and dead letters.
    /// The time and status of each attempt are kept
    Expunge {
        /// The event's ID
        #[arg(value_parser = text)]
        event: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        confirm: Confirm,
    },
}

/// The `--tenant` flag of commands that can find an event by its ID alone.
#[derive(Debug, Args)]
pub(crate) struct AnyTenant {
    /// Look only in this tenant [default: all tenants that your API key may read]
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = bare)]
    tenant: Option<String>,
}

/// The arguments of `events list`.
#[derive(Debug, Args)]
pub(crate) struct List {
    /// What to search for: the value of any attribute (4711, ann@example.com), an idempotency key, an ordering key, an
    /// event type, NAME=VALUE, or an ID
    #[arg(value_parser = text)]
    query: Option<String>,
    #[command(flatten)]
    tenant: TenantFlag,
    /// Only events whose type matches this pattern, such as 'order.*'. Can be repeated
    #[arg(long = "type", value_name = "PATTERN", value_parser = text)]
    event_types: Vec<String>,
    /// Only events with this attribute, such as order=4711. Can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = pair)]
    attributes: Vec<(String, String)>,
    /// Only the event that was published with this idempotency key
    #[arg(long, value_name = "KEY", value_parser = text)]
    idempotency_key: Option<String>,
    /// Only events that no route matched
    #[arg(long)]
    unrouted: bool,
    /// Only events with this outcome. An event counts as `failed` if any of its deliveries failed, and as `waiting` if
    /// any of them is waiting
    #[arg(long, value_parser = event_outcome())]
    outcome: Option<EventOutcome>,
    /// Only events that were accepted after the event with this ID
    #[arg(long, value_name = "EVENT", value_parser = text)]
    after: Option<String>,
    /// Include payloads (requires -o json)
    #[arg(long)]
    payloads: bool,
    #[command(flatten)]
    period: Period,
    #[command(flatten)]
    pages: Pages,
    #[command(flatten)]
    fresh: Fresh,
}

async fn list(session: &Session, list: List) -> Result<(), CliError> {
    if list.payloads && session.format != Format::Json {
        return Err(
            CliError::usage("list payloads", "--payloads requires JSON output")
                .helping("the same command with -o json"),
        );
    }
    let (since, until) = list.period.span(session)?;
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
        if !probe.await.trying(|| "list events".to_owned())?.supports_query {
            let why =
                "the node is too old for text search or --outcome; upgrade it, or search with --attribute";
            return Err(CliError::failed("list events", why));
        }
    }
    let page = |page_size, page_token| {
        let page = Box::pin(session.client.list_events(ListEventsRequest {
            page_size,
            page_token,
            ..request.clone()
        }));
        async move {
            page.await.inspect(|page| {
                if !page.indexed_queries.is_empty() {
                    session.warn(&format!(
                        "this search scans all events; to use the faster index instead, search for {}",
                        format::one_line(&page.indexed_queries.join(" or "))
                    ));
                }
            })
        }
    };
    session.list(&list.pages, || "list events".to_owned(), page).await
}

impl Resource for Event {
    const ONE: &'static str = "event";
    const MANY: &'static str = "events";
    const HEADS: &'static [&'static str] = &["accepted", "event", "type"];
    const WIDE: &'static [&'static str] = &["content type", "idempotency key", "attributes"];

    fn id(&self) -> String {
        self.event.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        vec![
            times.brief(self.accepted),
            self.event.clone(),
            self.event_type.clone(),
        ]
    }

    fn wide(&self) -> Vec<String> {
        let attributes = self.attributes.iter();
        let attributes = attributes.map(|(name, value)| format!("{name}={value}"));
        vec![
            self.content_type.clone(),
            self.idempotency_key.clone(),
            attributes.collect::<Vec<_>>().join(", "),
        ]
    }

    fn json(&self) -> Value {
        // Events in a list have a payload only with `--payloads`, so omit the field if the payload is empty.
        json::event(self, !self.payload.is_empty())
    }
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    match verb {
        Verb::Replay(replay) => replay::run(session, replay).await,
        Verb::Expunge {
            event,
            tenant,
            confirm,
        } => expunge::event(session, tenant.tenant, event, confirm).await,
        Verb::List(filters) => list(session, filters).await,
        Verb::Get {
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
            let answer = session.client.get_event(request).await;
            let answer = answer.trying(|| format!("show event {event}"));
            let answer = answer.map_err(|error| fresh.found(error))?;
            let reflected = StateInfo::new(&answer.applied, answer.age);
            let mut found = answer.event.unwrap_or_default();
            if let Some(opener) = identity.opener(&found)? {
                found.sealed = !opener.open(&mut found.payload);
            }
            if payload && found.payload_dropped.is_some() {
                return Err(CliError::failed(
                    format!("show the payload of {event}"),
                    "the payload was erased, or deleted after its retention period",
                ));
            }
            if payload {
                return session.write(&found.payload);
            }
            session.show(&Output {
                text: details(session, &found),
                json: reflected.beside("event", json::event(&found, true)),
                names: vec![found.event],
            })?;
            session.reflects(&reflected);
            Ok(())
        }
        Verb::Explain {
            event,
            tenant,
            all,
            identity,
            fresh,
        } => {
            let tenant = tenant.tenant.unwrap_or_default();
            let opener = identity.fetch(session, &tenant, &event).await?;
            let routes = if all { Routes::All } else { Routes::Matched };
            let request = ExplainEventRequest {
                tenant,
                event: event.clone(),
                consistency: Some(fresh.consistency.clone()),
            };
            let answer = session.client.explain_event(request).await;
            let story = answer.trying(|| format!("explain event {event}"));
            let mut story = story.map_err(|error| fresh.found(error))?;
            if let Some(opener) = opener {
                for delivery in &mut story.deliveries {
                    opener.attempts(&mut delivery.attempts);
                }
            }
            session.show(&Output {
                text: explain::render(&story, routes, &session.times.at(story.now)),
                json: json::explained(&story),
                names: story
                    .deliveries
                    .iter()
                    .filter_map(|one| Some(one.delivery.as_ref()?.delivery.clone()))
                    .collect(),
            })?;
            session.reflects(&StateInfo::new(&story.applied, story.age));
            Ok(())
        }
    }
}

fn details(session: &Session, event: &Event) -> String {
    let mut rows = vec![
        ("event", event.event.clone()),
        ("tenant", event.tenant.clone()),
        ("type", event.event_type.clone()),
        ("content type", event.content_type.clone()),
        ("accepted", session.times.with_distance(event.accepted)),
        ("through", format!("node {}", event.door_node)),
        ("idempotency key", explain::key(&event.idempotency_key)),
    ];
    if !event.sealed && event.payload_dropped.is_none() {
        rows.push(("payload", format::bytes(event.payload.len())));
    }
    rows.extend(explain::details(event, &session.times));
    let mut text = pairs(&rows);
    if !event.sealed {
        text.push_str(&payload(&event.payload));
    }
    text
}

/// Formats a payload for display. For a binary payload, returns a hint that names the flags that print it.
fn payload(payload: &[u8]) -> String {
    if payload.is_empty() {
        return String::new();
    }
    let readable = |letter: char| !letter.is_control() || letter.is_whitespace();
    match std::str::from_utf8(payload) {
        Ok(text) if text.chars().all(readable) => {
            format!("\n{}\n", stdout::quoted(text.trim_end_matches('\n')))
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
    fn a_payload_that_is_no_text_says_how_to_come_by_it() {
        assert_eq!(payload(b"{}\n"), "\n{}\n");
        assert_eq!(payload(b""), "");
        for binary in [&b"\x00\x01"[..], b"\xff\xfe", b"\x1b[2J"] {
            let shown = payload(binary);
            assert!(shown.contains("--payload") && shown.contains("base64"), "{shown}");
        }
    }
}
