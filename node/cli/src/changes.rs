//! `pushrail changes`: lists, exports and verifies the log of settings changes.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{Change, FieldChange, ListChangesRequest};
use serde_json::Value;

use crate::connection_args::{
    ConnectionArgs, ConsistencyFlag, PagingFlags, parse_id_or_address, parse_non_empty,
};
use crate::error::CliError;
use crate::filter_args::TimeRangeFlags;
use crate::format;
use crate::free_text::FreeTextParser;
use crate::resource::Resource;
use crate::session::Session;
use crate::times::TimeFormatter;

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
pub struct ChangesArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: ChangesCommand,
}

/// The subcommands of `pushrail changes`.
#[derive(Debug, Subcommand)]
pub(crate) enum ChangesCommand {
    /// List changes that match all filters, newest first, including changes to deleted objects
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Export changes as NDJSON or CSV, oldest first
    #[command(after_help = EXPORT_EXAMPLES)]
    Export(export::ExportChangesArgs),
    /// Verify that no change in an export was altered, removed or inserted. Does not need a cluster
    #[command(after_help = EXPORT_EXAMPLES)]
    Verify(verify::VerifyArgs),
}

/// The arguments of `changes list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only changes in this tenant
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
    tenant: Option<String>,
    /// Only changes to destinations with this ID
    #[arg(long, value_parser = parse_non_empty)]
    destination: Option<String>,
    /// Only changes to routes with this ID
    #[arg(long, conflicts_with = "destination", value_parser = parse_non_empty)]
    route: Option<String>,
    /// Only changes made by this caller, as shown in the BY column
    #[arg(long = "by", value_name = "NAME", allow_hyphen_values = true, value_parser = FreeTextParser(parse_non_empty))]
    by: Option<String>,
    #[command(flatten)]
    period: TimeRangeFlags,
    #[command(flatten)]
    pages: PagingFlags,
    #[command(flatten)]
    fresh: ConsistencyFlag,
}

pub(crate) async fn run(session: &mut Session, command: ChangesCommand) -> Result<(), CliError> {
    let list = match command {
        ChangesCommand::List(list) => list,
        ChangesCommand::Export(export) => return export::run(session, export).await,
        ChangesCommand::Verify(verify) => return verify::run(session, &verify),
    };
    let (since, until) = list.period.parse_bounds(session)?;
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
        .list_and_print(&list.pages, || "list changes".to_owned(), page)
        .await
}

impl Resource for Change {
    const SINGULAR: &'static str = "change";
    const PLURAL: &'static str = "changes";
    const HEADERS: &'static [&'static str] = &["at", "by", "from", "tenant", "object", "what", "fields"];

    fn id(&self) -> String {
        self.change.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        let actor = self.actor.clone().unwrap_or_default();
        vec![
            times.format_time(self.at),
            dash_if_empty(&actor.name),
            dash_if_empty(&actor.address),
            dash_if_empty(&self.tenant),
            dash_if_empty(&match self.node {
                0 => format!(
                    "{}{}{}{}",
                    self.destination, self.route, self.event, self.event_type
                ),
                node => format!("node {node}"),
            }),
            format::humanize_enum_name(&format::change(self.fact)),
            format_changed_fields(self),
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

fn dash_if_empty(text: &str) -> String {
    if text.is_empty() { "-" } else { text }.to_owned()
}

/// Returns the changed fields on one line.
fn format_changed_fields(change: &Change) -> String {
    let mut parts = Vec::new();
    if !change.job.is_empty() {
        parts.push(change.job.clone());
    }
    parts.extend(change.fields.iter().map(format_field_change));
    if change.deliveries_touched > 0 {
        let touched = usize::try_from(change.deliveries_touched).unwrap_or(usize::MAX);
        parts.push(format::count_with_noun(touched, "delivery", "deliveries"));
    }
    parts.join(", ")
}

fn format_field_change(field: &FieldChange) -> String {
    if field.secret {
        return format!("{}: changed", field.field);
    }
    let display = |text: &Option<String>| text.as_deref().unwrap_or("-").to_owned();
    match (&field.before, &field.after) {
        (None, after) => format!("{}: {}", field.field, display(after)),
        (before, after) => format!("{}: {} → {}", field.field, display(before), display(after)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_fields_line_hides_secrets() {
        let field_change = |field: &str, before: Option<&str>, after: Option<&str>, secret| FieldChange {
            field: field.to_owned(),
            before: before.map(str::to_owned),
            after: after.map(str::to_owned),
            secret,
        };
        let change = Change {
            fields: vec![
                field_change("concurrency", Some("16"), Some("3"), false),
                field_change("pattern", None, Some("order.*"), false),
                field_change("state", Some("active"), None, false),
                field_change("credential", None, None, true),
            ],
            deliveries_touched: 2,
            ..Change::default()
        };

        assert_eq!(
            format_changed_fields(&change),
            "concurrency: 16 → 3, pattern: order.*, state: active → -, credential: changed, 2 deliveries"
        );
    }
}
