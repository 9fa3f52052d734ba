//! `pushrail attempts export`: exports attempts as NDJSON or CSV.

use clap::Args;
use pushrail_api::private::SEALED;
use pushrail_api::v1::{Attempt, ListAttemptsRequest};

use crate::attempts::{AttemptFilters, describe_failure};
use crate::error::CliError;
use crate::export::{self, ExportPage, ExportRow};
use crate::filter_args::EventTypeFlag;
use crate::format;
use crate::json;
use crate::node_release::require_release_0_3;
use crate::session::Session;

/// The arguments of `attempts export`. The time range selects attempts by when they were recorded, not when they
/// started, so exporting a past range again finds no new attempts.
#[derive(Debug, Args)]
pub(crate) struct ExportAttemptsArgs {
    #[command(flatten)]
    filters: AttemptFilters,
    #[command(flatten)]
    event_type: EventTypeFlag,
    /// Include the payloads that transforms produced. Those of private events stay encrypted (requires --format ndjson)
    #[arg(long)]
    payloads: bool,
    #[command(flatten)]
    export: export::ExportFlags,
}

pub(super) async fn run(session: &Session, export: ExportAttemptsArgs) -> Result<(), CliError> {
    if export.payloads && export.export.is_csv() {
        return Err(CliError::usage("export", "--payloads requires --format ndjson"));
    }
    let request = ListAttemptsRequest {
        event_type: export.event_type.to_proto(),
        by_record: true,
        payloads: export.payloads,
        ..export.filters.into_request()
    };
    let mut filters = pushrail_api::json::of(&request);
    if request.payloads {
        require_release_0_3(session, &request.tenant, "--payloads").await?;
    } else if let Some(filters) = filters.as_object_mut() {
        // An export that an earlier version started can be resumed only if its description is unchanged.
        filters.retain(|name, _| name != "payloads");
    }
    let description = format!("attempts of {filters}");
    let fetch = async |client: &pushrail_api::Client, page_request: export::PageRequest| {
        let response = client
            .list_attempts(ListAttemptsRequest {
                since: page_request.since,
                until: page_request.until,
                page_size: page_request.page_size,
                page_token: page_request.page_token,
                consistency: page_request.consistency,
                ..request.clone()
            })
            .await?;
        Ok(ExportPage {
            rows: response.attempts,
            next_page_token: response.next_page_token,
            applied: response.applied,
        })
    };
    export::run(
        session,
        &export.export,
        &description,
        ["attempt", "attempts"],
        fetch,
    )
    .await
}

impl ExportRow for Attempt {
    const HEADERS: &'static [&'static str] = &[
        "recorded",
        "started",
        "took_seconds",
        "event",
        "destination",
        "run",
        "number",
        "outcome",
        "class",
        "cause",
        "status",
        "why",
        "detail",
        "response",
        "remote",
        "node",
        "attempt",
    ];

    fn to_json_line(&self) -> String {
        json::from_attempt(self).to_string()
    }

    fn csv_cells(&self) -> Vec<String> {
        let time =
            |timestamp: Option<prost_types::Timestamp>| timestamp.map(|timestamp| timestamp.to_string());
        let took = self.took.map(|took| took.to_string()).unwrap_or_default();
        let (outcome, class, cause) = match &self.failure {
            None => ("delivered", String::new(), String::new()),
            Some(failure) => (
                "failed",
                format::class(failure.class),
                format::cause(failure.cause),
            ),
        };
        vec![
            time(self.recorded).unwrap_or_default(),
            time(self.started).unwrap_or_default(),
            took.trim_end_matches('s').to_owned(),
            self.event.clone(),
            self.destination.clone(),
            self.run.to_string(),
            self.number.to_string(),
            outcome.to_owned(),
            class,
            cause,
            self.status.map(|status| status.to_string()).unwrap_or_default(),
            format!(
                "{}{}",
                if self.not_sent { "not sent: " } else { "" },
                describe_failure(self)
            ),
            self.detail.clone(),
            if self.excerpt_sealed {
                SEALED.to_owned()
            } else {
                String::from_utf8_lossy(&self.excerpt).into_owned()
            },
            self.remote.clone(),
            self.node.to_string(),
            self.attempt.clone(),
        ]
    }
}
