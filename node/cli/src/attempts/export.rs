//! `pushrail attempts export`: exports attempts as NDJSON or CSV.

use clap::Args;
use pushrail_api::private::SEALED;
use pushrail_api::v1::{Attempt, ListAttemptsRequest};

use crate::attempts::{Which, reason};
use crate::connection_args::text;
use crate::error::CliError;
use crate::export::{self, Exported, Page};
use crate::format;
use crate::json;
use crate::session::Session;

/// The arguments of `attempts export`. The time range selects attempts by when they were recorded, not when they
/// started, so exporting a past range again finds no new attempts.
#[derive(Debug, Args)]
pub(crate) struct Export {
    #[command(flatten)]
    which: Which,
    /// Only attempts for events of this type
    #[arg(long = "type", value_name = "TYPE", value_parser = text)]
    event_type: Option<String>,
    #[command(flatten)]
    export: export::Export,
}

pub(super) async fn run(session: &Session, export: Export) -> Result<(), CliError> {
    let request = ListAttemptsRequest {
        event_type: export.event_type.unwrap_or_default(),
        by_record: true,
        ..export.which.request()
    };
    let which = format!("attempts of {}", pushrail_api::json::of(&request));
    let fetch = async |client: &pushrail_api::Client, asked: export::Asked| {
        let answer = client
            .list_attempts(ListAttemptsRequest {
                since: asked.since,
                until: asked.until,
                page_size: asked.page_size,
                page_token: asked.page_token,
                consistency: asked.consistency,
                ..request.clone()
            })
            .await?;
        Ok(Page {
            rows: answer.attempts,
            next_page_token: answer.next_page_token,
            applied: answer.applied,
        })
    };
    export::run(session, &export.export, &which, ["attempt", "attempts"], fetch).await
}

impl Exported for Attempt {
    const HEADS: &'static [&'static str] = &[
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

    fn line(&self) -> String {
        json::attempt(self).to_string()
    }

    fn cells(&self) -> Vec<String> {
        let time = |moment: Option<prost_types::Timestamp>| moment.map(|moment| moment.to_string());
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
            reason(self),
            self.detail.clone(),
            match self.excerpt_sealed {
                true => SEALED.to_owned(),
                false => String::from_utf8_lossy(&self.excerpt).into_owned(),
            },
            self.remote.clone(),
            self.node.to_string(),
            self.attempt.clone(),
        ]
    }
}
