//! `pushrail attempts tail`: prints a tenant's attempts as they are recorded. Each request continues from the page
//! token of the previous response. The token marks a position in the Raft log's order, which is the same on all nodes.
//! Every attempt is therefore printed exactly once, even if the command switches nodes.

use clap::Args;
use pushrail_api::v1::{Attempt, Consistency, ListAttemptsRequest, consistency};

use crate::attempts::AttemptFilters;
use crate::change_args::linearizable_consistency;
use crate::connection_args::OutputFormat;
use crate::error::CliError;
use crate::filter_args::{EventTypeFlag, parse_time_flag};
use crate::follow::{self, RetryingCaller};
use crate::session::Session;
use crate::stdout::PipeState;
use crate::times::{self, TimeFormatter};
use crate::{format, json};

/// The default width of a terminal, in columns.
const WIDTH: usize = 80;
/// The maximum number of attempts per request.
const PAGE_SIZE: u32 = 500;

/// The arguments of `attempts tail`.
#[derive(Debug, Args)]
pub(crate) struct TailArgs {
    #[command(flatten)]
    filters: AttemptFilters,
    #[command(flatten)]
    event_type: EventTypeFlag,
    /// Start with the attempts recorded at or after this time, such as 10m (ago) or 08:26 [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
}

pub(super) async fn run(session: &Session, tail: TailArgs) -> Result<(), CliError> {
    let since = tail.since.as_deref();
    let request = ListAttemptsRequest {
        event_type: tail.event_type.to_proto(),
        since: since
            .map(|text| parse_time_flag(session, "--since", text))
            .transpose()?,
        by_record: true,
        // Make the first request return immediately, to get a page token early. If this node fails later, the command
        // uses that token to continue from the same position on another node.
        wait: Some(times::duration_to_proto(std::time::Duration::from_millis(1))),
        page_size: PAGE_SIZE,
        consistency: linearizable_consistency(),
        ..tail.filters.into_request()
    };
    follow::run_until_signal(follow_attempts(session, request)).await
}

/// Prints attempts until stdout is closed.
async fn follow_attempts(session: &Session, mut request: ListAttemptsRequest) -> Result<(), CliError> {
    let mut nodes = RetryingCaller::new(session, "follow attempts");
    loop {
        let current_request = &request;
        let response = nodes
            .call(async |client| client.list_attempts(current_request.clone()).await)
            .await?;
        for attempt in &response.attempts {
            let line = match session.format {
                OutputFormat::Table => format_line(&session.times, attempt),
                OutputFormat::Json => json::from_attempt(attempt).to_string(),
                OutputFormat::Name => attempt.attempt.clone(),
            };
            if follow::print_line(&line)? == PipeState::Closed {
                return Ok(());
            }
        }
        if request.page_token.is_empty() {
            session.warn("following attempts; press Ctrl-C to stop");
        }
        request.page_token = response.next_page_token;
        request.wait = Some(times::duration_to_proto(follow::LONG_POLL_WAIT));
        // The next request may go to a node whose state is older. Require a state that is at least as recent as the
        // state that produced this response.
        request.consistency = Some(Consistency {
            level: Some(consistency::Level::AtLeast(response.applied)),
        });
    }
}

/// Formats an attempt as one line: time, outcome, status, duration, destination and event.
fn format_line(times: &TimeFormatter, attempt: &Attempt) -> String {
    let outcome = match &attempt.failure {
        None => "delivered".to_owned(),
        Some(_) if attempt.not_sent => "not sent".to_owned(),
        Some(failure) => format::humanize_enum_name(&format::cause(failure.cause)),
    };
    let status = attempt.status.map_or("-".to_owned(), |status| status.to_string());
    let took = super::format_took(attempt);
    let prefix = format!(
        "{}  {outcome:9}  {status:>3}  {took:>7}",
        times.format_without_offset(attempt.recorded)
    );
    let available = WIDTH.saturating_sub(prefix.len() + attempt.event.len() + 4);
    let destination = match attempt.destination.get(..available) {
        Some(whole) if whole.len() == attempt.destination.len() => whole.to_owned(),
        // Ids are ASCII, so each byte is one character.
        Some(_) => format!(
            "{}…",
            attempt
                .destination
                .get(..available.saturating_sub(1))
                .unwrap_or_default()
        ),
        None => attempt.destination.clone(),
    };
    format::escape_to_one_line(&format!("{prefix}  {destination:available$}  {}", attempt.event))
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::{Cause, Failure};

    use super::*;
    use crate::times::tests::{fixed_formatter, proto_timestamp};

    #[test]
    fn long_destination_fits_terminal_width() {
        let attempt = |destination: &str, failure| Attempt {
            event: "evt_00gg01k3aaprvg1y0000000".to_owned(),
            destination: destination.to_owned(),
            recorded: proto_timestamp("2026-11-24T12:03:11Z"),
            took: Some(times::duration_to_proto(std::time::Duration::from_millis(12))),
            status: Some(200),
            failure,
            ..Attempt::default()
        };
        let failed = Failure {
            cause: Cause::TooLarge.into(),
            ..Failure::default()
        };

        assert_eq!(
            format_line(&fixed_formatter(), &attempt("hook", None)),
            "14:03:11  delivered  200    12 ms  hook              evt_00gg01k3aaprvg1y0000000"
        );
        assert_eq!(
            format_line(
                &fixed_formatter(),
                &attempt("a-long-name-of-a-destination", Some(failed))
            ),
            "14:03:11  too large  200    12 ms  a-long-name-of-…  evt_00gg01k3aaprvg1y0000000"
        );
    }
}
