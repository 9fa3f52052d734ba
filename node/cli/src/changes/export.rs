//! `pushrail changes export`: exports the change log as one JSON line per change. A line has exactly the text from
//! which the change's hash was computed, plus the hash itself as the last field.

use clap::Args;
use pushrail_api::v1::{Change, ListChangesRequest, Order};

use crate::changes::format_changed_fields;
use crate::connection_args::parse_id_or_address;
use crate::error::CliError;
use crate::export::{self, ExportPage, ExportRow};
use crate::format;
use crate::session::Session;

/// The arguments of `changes export`. There are no filters besides the tenant and the time range, because an export
/// with gaps could not be verified.
#[derive(Debug, Args)]
pub(crate) struct ExportChangesArgs {
    /// Only changes in this tenant [default: all tenants, and the cluster itself]
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
    tenant: Option<String>,
    #[command(flatten)]
    export: export::ExportFlags,
}

pub(super) async fn run(session: &Session, export: ExportChangesArgs) -> Result<(), CliError> {
    let request = ListChangesRequest {
        tenant: export.tenant.unwrap_or_default(),
        order: Order::OldestFirst.into(),
        records: true,
        ..ListChangesRequest::default()
    };
    let description = match request.tenant.as_str() {
        "" => "changes of all".to_owned(),
        tenant => format!("changes of {tenant}"),
    };
    let fetch = async |client: &pushrail_api::Client, page_request: export::PageRequest| {
        let response = client
            .list_changes(ListChangesRequest {
                since: page_request.since,
                until: page_request.until,
                page_size: page_request.page_size,
                page_token: page_request.page_token,
                consistency: page_request.consistency,
                ..request.clone()
            })
            .await?;
        Ok(ExportPage {
            rows: response.changes,
            next_page_token: response.next_page_token,
            applied: response.applied,
        })
    };
    export::run(
        session,
        &export.export,
        &description,
        ["change", "changes"],
        fetch,
    )
    .await
}

impl ExportRow for Change {
    const HEADERS: &'static [&'static str] = &[
        "at",
        "by",
        "from",
        "tenant",
        "what",
        "destination",
        "route",
        "node",
        "api_key",
        "event",
        "version",
        "fields",
        "change",
        "number",
        "hash",
    ];

    fn to_json_line(&self) -> String {
        match (self.record.strip_suffix('}'), self.hash.as_str()) {
            (Some(record), hash) if !hash.is_empty() => format!("{record},\"hash\":\"{hash}\"}}"),
            _ => self.record.clone(),
        }
    }

    fn csv_cells(&self) -> Vec<String> {
        let actor = self.actor.clone().unwrap_or_default();
        let number = |number: u64| match number {
            0 => String::new(),
            number => number.to_string(),
        };
        vec![
            self.at.map(|at| at.to_string()).unwrap_or_default(),
            actor.name,
            actor.address,
            self.tenant.clone(),
            format::humanize_enum_name(&format::change(self.fact)),
            self.destination.clone(),
            self.route.clone(),
            number(self.node),
            self.api_key.clone(),
            self.event.clone(),
            number(self.version),
            // The export's set of columns is fixed, so the event type's name shares a column with the changed fields.
            match self.event_type.as_str() {
                "" => format_changed_fields(self),
                name => format!("{name}, {}", format_changed_fields(self)),
            },
            self.change.clone(),
            number(self.number),
            self.hash.clone(),
        ]
    }
}
