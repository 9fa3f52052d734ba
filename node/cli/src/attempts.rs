//! `pushrail attempts`: lists, follows and exports attempts.

use clap::{Args, Subcommand};
use pushrail_api::v1::request_head::Gap;
use pushrail_api::v1::{Attempt, AttemptOutcome, Cause, ListAttemptsRequest};
use serde_json::Value;

use crate::connection_args::{ConnectionArgs, Fresh, Pages, TenantFlag, number, text};
use crate::error::CliError;
use crate::filter_args::{self, FilterArgs};
use crate::resource::Resource;
use crate::session::Session;
use crate::times::{self, Times};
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
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail attempts`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List a tenant's attempts, newest first
    #[command(after_help = LIST_EXAMPLES)]
    List(List),
    /// Print a tenant's attempts as they finish, until you press Ctrl-C
    #[command(after_help = TAIL_EXAMPLES)]
    Tail(tail::Tail),
    /// Export a tenant's attempts as NDJSON or CSV, in the order in which they were recorded
    #[command(after_help = EXPORT_EXAMPLES)]
    Export(export::Export),
}

/// The filters that `attempts list`, `attempts tail` and `attempts export` share.
#[derive(Debug, Args)]
struct Which {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Only attempts for this event
    #[arg(long, value_parser = text)]
    event: Option<String>,
    /// Only attempts to this destination
    #[arg(long, value_parser = text)]
    destination: Option<String>,
    /// Only attempts with this outcome
    #[arg(long, value_parser = filter_args::outcome())]
    outcome: Option<AttemptOutcome>,
    /// Only attempts that failed with this cause. `bystander` means that another event in the batch failed, `duplicate`
    /// that the receiver already had the event, and `missing` that the URL, table or queue does not exist
    #[arg(long, value_parser = filter_args::cause())]
    cause: Option<Cause>,
    /// Only attempts with this response status, such as 503
    #[arg(long, value_parser = number(1, 999))]
    status: Option<u32>,
}

impl Which {
    fn request(self) -> ListAttemptsRequest {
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
pub(crate) struct List {
    #[command(flatten)]
    which: Which,
    #[command(flatten)]
    filters: FilterArgs,
    #[command(flatten)]
    pages: Pages,
    #[command(flatten)]
    fresh: Fresh,
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    let list = match verb {
        Verb::List(list) => list,
        Verb::Tail(tail) => return tail::run(session, tail).await,
        Verb::Export(export) => return export::run(session, export).await,
    };
    let (since, until) = list.filters.period.span(session)?;
    let request = ListAttemptsRequest {
        since,
        until,
        order: list.filters.period.order(),
        event_type: list.filters.event_type.unwrap_or_default(),
        consistency: Some(list.fresh.consistency),
        ..list.which.request()
    };
    let page = |page_size, page_token| {
        session.client.list_attempts(ListAttemptsRequest {
            page_size,
            page_token,
            ..request.clone()
        })
    };
    session
        .list(&list.pages, || "list attempts".to_owned(), page)
        .await
}

impl Resource for Attempt {
    const ONE: &'static str = "attempt";
    const MANY: &'static str = "attempts";
    const HEADS: &'static [&'static str] = &["started", "outcome", "destination", "event"];
    const WIDE: &'static [&'static str] = &["run.no", "status", "took", "node", "reason", "why", "url"];

    fn id(&self) -> String {
        self.attempt.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        vec![
            times.brief(self.started),
            brief_outcome(self),
            self.destination.clone(),
            self.event.clone(),
        ]
    }

    fn wide(&self) -> Vec<String> {
        vec![
            format!("{}.{}", self.run, self.number),
            self.status
                .map_or_else(|| "-".to_owned(), |status| status.to_string()),
            times::length_of(self.took).map(times::length).unwrap_or_default(),
            self.node.to_string(),
            outcome(self),
            reason(self),
            url(self).unwrap_or_else(|| "-".to_owned()),
        ]
    }

    fn json(&self) -> Value {
        json::attempt(self)
    }
}

/// Returns the URL that an attempt used, or why it is not shown. Returns `None` if nothing was sent, or if the
/// destination type has no URL.
pub(crate) fn url(attempt: &Attempt) -> Option<String> {
    let Some(request) = &attempt.request else {
        let cause = attempt.failure.as_ref().map(|failure| failure.cause());
        let is_unsent = matches!(cause, Some(Cause::Script | Cause::Expired));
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

/// Returns the outcome for a narrow table: "delivered", "failed 500", "failed timeout".
fn brief_outcome(attempt: &Attempt) -> String {
    match (&attempt.failure, attempt.status) {
        (None, _) => "delivered".to_owned(),
        (Some(_), Some(status)) => format!("failed {status}"),
        (Some(failure), None) => format!("failed {}", format::plain(&format::cause(failure.cause))),
    }
}

/// Returns the outcome of an attempt in a few words.
pub(crate) fn outcome(attempt: &Attempt) -> String {
    match &attempt.failure {
        None => "delivered".to_owned(),
        Some(failure) => format!(
            "{} ({})",
            format::class(failure.class),
            format::plain(&format::cause(failure.cause))
        ),
    }
}

fn reason(attempt: &Attempt) -> String {
    let why = attempt
        .failure
        .as_ref()
        .map(|failure| failure.why.as_str())
        .unwrap_or_default();
    let late = if attempt.effective {
        ""
    } else {
        " (recorded too late to affect the delivery)"
    };
    format!("{why}{late}")
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::Failure;

    use super::*;
    use crate::table::table;

    #[test]
    fn a_row_of_another_day_fits_into_80_columns() {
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

        let text = table(Attempt::HEADS, [attempt.row(&Times::new(true))]);

        assert!(text.contains("2023-11-14 22:13:20  failed bystander"), "{text}");
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
    }
}
