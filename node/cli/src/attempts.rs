//! `pushrail attempts`: lists, follows and exports attempts.

use clap::{Args, Subcommand};
use pushrail_api::v1::request_head::Gap;
use pushrail_api::v1::{Attempt, AttemptOutcome, Cause, ListAttemptsRequest};
use serde_json::Value;

use crate::connection_args::{
    ConnectionArgs, ConsistencyFlag, PagingFlags, TenantFlag, parse_non_empty, range_parser,
};
use crate::error::CliError;
use crate::filter_args::{self, FilterArgs};
use crate::resource::Resource;
use crate::session::Session;
use crate::times::{self, TimeFormatter};
use crate::{format, json};

mod export;
mod tail;

const LIST_EXAMPLES: &str = "\
Examples:
  pushrail attempts list --tenant acme --destination shop --since 2h
  pushrail attempts list --tenant acme --outcome failed --wide";
const TAIL_EXAMPLES: &str = "\
Examples:
  pushrail attempts tail --tenant acme
  pushrail attempts tail --tenant acme --outcome failed --since 10m";
const EXPORT_EXAMPLES: &str = "\
Examples:
  pushrail attempts export --tenant acme --since yesterday --file attempts.ndjson
  pushrail attempts export --tenant acme --format csv --file attempts.csv";

/// List, follow and export delivery attempts
#[derive(Debug, Args)]
pub struct AttemptsArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: AttemptsCommand,
}

/// The subcommands of `pushrail attempts`.
#[derive(Debug, Subcommand)]
pub(crate) enum AttemptsCommand {
    /// List a tenant's attempts, newest first
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Print a tenant's attempts as they finish, until you press Ctrl-C
    #[command(after_help = TAIL_EXAMPLES)]
    Tail(tail::TailArgs),
    /// Export a tenant's attempts as NDJSON or CSV, in the order in which they were recorded
    #[command(after_help = EXPORT_EXAMPLES)]
    Export(export::ExportAttemptsArgs),
}

/// The filters that `attempts list`, `attempts tail` and `attempts export` share.
#[derive(Debug, Args)]
struct AttemptFilters {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Only attempts for this event
    #[arg(long, value_parser = parse_non_empty)]
    event: Option<String>,
    /// Only attempts to this destination
    #[arg(long, value_parser = parse_non_empty)]
    destination: Option<String>,
    /// Only attempts with this outcome
    #[arg(long, value_parser = filter_args::outcome())]
    outcome: Option<AttemptOutcome>,
    /// Only attempts that failed with this cause. `bystander` means that another event in the batch failed, `duplicate`
    /// that the receiver already had the event, and `missing` that the URL, table or queue does not exist
    #[arg(long, value_parser = filter_args::cause())]
    cause: Option<Cause>,
    /// Only attempts with this response status, such as 503
    #[arg(long, value_parser = range_parser(1, 999))]
    status: Option<u32>,
}

impl AttemptFilters {
    fn into_request(self) -> ListAttemptsRequest {
        ListAttemptsRequest {
            tenant: self.tenant.tenant,
            event: self.event.unwrap_or_default(),
            destination: self.destination.unwrap_or_default(),
            outcome: i32::from(self.outcome.unwrap_or_default()),
            cause: i32::from(self.cause.unwrap_or_default()),
            status: self.status.unwrap_or_default(),
            ..ListAttemptsRequest::default()
        }
    }
}

/// The arguments of `attempts list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    attempt_filters: AttemptFilters,
    #[command(flatten)]
    filters: FilterArgs,
    #[command(flatten)]
    pages: PagingFlags,
    #[command(flatten)]
    fresh: ConsistencyFlag,
}

pub(crate) async fn run(session: &mut Session, command: AttemptsCommand) -> Result<(), CliError> {
    let list = match command {
        AttemptsCommand::List(list) => list,
        AttemptsCommand::Tail(tail) => return tail::run(session, tail).await,
        AttemptsCommand::Export(export) => return export::run(session, export).await,
    };
    let (since, until) = list.filters.period.parse_bounds(session)?;
    let request = ListAttemptsRequest {
        since,
        until,
        order: list.filters.period.order(),
        event_type: list.filters.event_type.to_proto(),
        consistency: Some(list.fresh.consistency),
        ..list.attempt_filters.into_request()
    };
    let page = |page_size, page_token| {
        session.client.list_attempts(ListAttemptsRequest {
            page_size,
            page_token,
            ..request.clone()
        })
    };
    session
        .list_and_print(&list.pages, || "list attempts".to_owned(), page)
        .await
}

impl Resource for Attempt {
    const SINGULAR: &'static str = "attempt";
    const PLURAL: &'static str = "attempts";
    const HEADERS: &'static [&'static str] = &["started", "outcome", "destination", "event"];
    const WIDE_HEADERS: &'static [&'static str] =
        &["run.no", "status", "took", "node", "reason", "why", "url"];

    fn id(&self) -> String {
        self.attempt.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        vec![
            times.format_without_offset(self.started),
            brief_outcome(self),
            self.destination.clone(),
            self.event.clone(),
        ]
    }

    fn wide_cells(&self) -> Vec<String> {
        vec![
            format!("{}.{}", self.run, self.number),
            self.status
                .map_or_else(|| "-".to_owned(), |status| status.to_string()),
            format_took(self),
            self.node.to_string(),
            describe_outcome(self),
            describe_failure(self),
            describe_url(self).unwrap_or_else(|| "-".to_owned()),
        ]
    }

    fn to_json(&self) -> Value {
        json::from_attempt(self)
    }
}

/// Returns the URL that an attempt used, or why it is not shown. Returns `None` if nothing was sent, or if the
/// destination type has no URL.
pub(crate) fn describe_url(attempt: &Attempt) -> Option<String> {
    let Some(request) = &attempt.request else {
        let cause = attempt.failure.as_ref().map(|failure| failure.cause());
        // Older nodes do not set `not_sent`.
        let is_unsent = attempt.not_sent || matches!(cause, Some(Cause::Script | Cause::Expired));
        return (attempt.destination_version.is_none() && !is_unsent).then(|| "(not recorded)".to_owned());
    };
    let url = match request.gap() {
        _ if !request.url.is_empty() => request.url.as_str(),
        Gap::Sealed => "(set by the transform; sealed because the event is private)",
        Gap::Erased => "(set by the transform; erased or deleted with the payload)",
        Gap::TooLarge | Gap::Unspecified => {
            "(omitted because the response is too large; list fewer attempts to see it)"
        }
    };
    Some(url.to_owned())
}

/// Formats how long an attempt's request took.
fn format_took(attempt: &Attempt) -> String {
    let took = times::duration_from_proto(attempt.took).filter(|_| !attempt.not_sent);
    took.map_or_else(|| "-".to_owned(), times::format_duration)
}

/// Returns the outcome for a narrow table: "delivered", "failed 500", "failed timeout".
fn brief_outcome(attempt: &Attempt) -> String {
    match (&attempt.failure, attempt.status) {
        (None, _) => "delivered".to_owned(),
        _ if attempt.not_sent => "not sent".to_owned(),
        (Some(_), Some(status)) => format!("failed {status}"),
        (Some(failure), None) => format!(
            "failed {}",
            format::humanize_enum_name(&format::cause(failure.cause))
        ),
    }
}

/// Returns the outcome of an attempt in a few words.
pub(crate) fn describe_outcome(attempt: &Attempt) -> String {
    match &attempt.failure {
        None => "delivered".to_owned(),
        // The failure's message says whether the event expired or its retry window ended.
        Some(failure) if failure.cause() == Cause::Expired => "not sent".to_owned(),
        Some(failure) => format!(
            "{} ({}){}",
            format::class(failure.class),
            format::humanize_enum_name(&format::cause(failure.cause)),
            if attempt.not_sent { ", not sent" } else { "" }
        ),
    }
}

fn describe_failure(attempt: &Attempt) -> String {
    let reason = attempt
        .failure
        .as_ref()
        .map(|failure| failure.why.as_str())
        .unwrap_or_default();
    let late = if attempt.effective {
        ""
    } else {
        " (recorded too late to affect the delivery)"
    };
    format!("{reason}{late}")
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::Failure;

    use super::*;
    use crate::table::format_table;

    #[test]
    fn row_with_date_fits_80_columns() {
        let attempt = Attempt {
            event: "evt_00r001k3a04chhyg0000000".to_owned(),
            destination: "billing-hook".to_owned(),
            started: Some(prost_types::Timestamp {
                seconds: 1_700_000_000,
                nanos: 0,
            }),
            failure: Some(Failure {
                cause: Cause::Bystander.into(),
                ..Failure::default()
            }),
            ..Attempt::default()
        };

        let text = format_table(Attempt::HEADERS, [attempt.table_row(&TimeFormatter::new(true))]);

        assert!(text.contains("2023-11-14 22:13:20  failed bystander"), "{text}");
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
    }
}
