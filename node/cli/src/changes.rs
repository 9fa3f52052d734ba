//! `pushrail changes`: lists, exports and verifies the log of settings changes.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{Change, FieldChange, ListChangesRequest};
use serde_json::Value;

use crate::connection_args::{ConnectionArgs, Fresh, Pages, bare, text};
use crate::error::CliError;
use crate::filter_args::Period;
use crate::format;
use crate::free_text::FreeText;
use crate::resource::Resource;
use crate::session::Session;
use crate::times::Times;

mod export;
mod verify;

const LIST_EXAMPLES: &str = "\
Examples:
  pushrail changes list --tenant acme --destination shop --since 7d";
const EXPORT_EXAMPLES: &str = "\
Examples:
  pushrail changes export --tenant acme --file changes.ndjson
  pushrail changes verify changes.ndjson";

/// List, export and verify the change log
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail changes`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List changes that match all filters, newest first, including changes to deleted objects
    #[command(after_help = LIST_EXAMPLES)]
    List(List),
    /// Export changes as NDJSON or CSV, oldest first
    #[command(after_help = EXPORT_EXAMPLES)]
    Export(export::Export),
    /// Verify that no change in an export was altered, removed or inserted. Does not need a cluster
    #[command(after_help = EXPORT_EXAMPLES)]
    Verify(verify::Verify),
}

/// The arguments of `changes list`.
#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only changes in this tenant
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = bare)]
    tenant: Option<String>,
    /// Only changes to destinations with this ID
    #[arg(long, value_parser = text)]
    destination: Option<String>,
    /// Only changes to routes with this ID
    #[arg(long, conflicts_with = "destination", value_parser = text)]
    route: Option<String>,
    /// Only changes made by this caller, as shown in the BY column
    #[arg(long = "by", value_name = "NAME", allow_hyphen_values = true, value_parser = FreeText(text))]
    by: Option<String>,
    #[command(flatten)]
    period: Period,
    #[command(flatten)]
    pages: Pages,
    #[command(flatten)]
    fresh: Fresh,
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    let list = match verb {
        Verb::List(list) => list,
        Verb::Export(export) => return export::run(session, export).await,
        Verb::Verify(verify) => return verify::run(session, &verify),
    };
    let (since, until) = list.period.span(session)?;
    let request = ListChangesRequest {
        tenant: list.tenant.unwrap_or_default(),
        destination: list.destination.unwrap_or_default(),
        route: list.route.unwrap_or_default(),
        actor: list.by.unwrap_or_default(),
        since,
        until,
        order: list.period.order(),
        consistency: Some(list.fresh.consistency),
        ..ListChangesRequest::default()
    };
    let page = |page_size, page_token| {
        session.client.list_changes(ListChangesRequest {
            page_size,
            page_token,
            ..request.clone()
        })
    };
    session
        .list(&list.pages, || "list changes".to_owned(), page)
        .await
}

impl Resource for Change {
    const ONE: &'static str = "change";
    const MANY: &'static str = "changes";
    const HEADS: &'static [&'static str] = &["at", "by", "from", "tenant", "object", "what", "fields"];

    fn id(&self) -> String {
        self.change.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        let actor = self.actor.clone().unwrap_or_default();
        vec![
            times.moment(self.at),
            some(&actor.name),
            some(&actor.address),
            some(&self.tenant),
            some(&match self.node {
                0 => format!(
                    "{}{}{}{}",
                    self.destination, self.route, self.event, self.event_type
                ),
                node => format!("node {node}"),
            }),
            format::plain(&format::change(self.fact)),
            fields(self),
        ]
    }

    fn json(&self) -> Value {
        of(self)
    }
}

fn some(text: &str) -> String {
    if text.is_empty() { "-" } else { text }.to_owned()
}

/// Returns the changed fields on one line.
fn fields(change: &Change) -> String {
    let mut parts = Vec::new();
    if !change.job.is_empty() {
        parts.push(change.job.clone());
    }
    parts.extend(change.fields.iter().map(field));
    if change.deliveries_touched > 0 {
        let touched = usize::try_from(change.deliveries_touched).unwrap_or(usize::MAX);
        parts.push(format::count(touched, "delivery", "deliveries"));
    }
    parts.join(", ")
}

fn field(field: &FieldChange) -> String {
    if field.secret {
        return format!("{}: changed", field.field);
    }
    let said = |text: &Option<String>| text.as_deref().unwrap_or("-").to_owned();
    match (&field.before, &field.after) {
        (None, after) => format!("{}: {}", field.field, said(after)),
        (before, after) => format!("{}: {} → {}", field.field, said(before), said(after)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_fields_are_shown_on_one_line_without_secret_values() {
        let of = |field: &str, before: Option<&str>, after: Option<&str>, secret| FieldChange {
            field: field.to_owned(),
            before: before.map(str::to_owned),
            after: after.map(str::to_owned),
            secret,
        };
        let change = Change {
            fields: vec![
                of("concurrency", Some("16"), Some("3"), false),
                of("pattern", None, Some("order.*"), false),
                of("state", Some("active"), None, false),
                of("credential", None, None, true),
            ],
            deliveries_touched: 2,
            ..Change::default()
        };

        assert_eq!(
            fields(&change),
            "concurrency: 16 → 3, pattern: order.*, state: active → -, credential: changed, 2 deliveries"
        );
    }
}
