//! `pushrail attempts tail`: prints a tenant's attempts as they are recorded. Each request continues from the page
//! token of the previous response. The token marks a position in the Raft log's order, which is the same on all nodes.
//! Every attempt is therefore printed exactly once, even if the command switches nodes.

use clap::Args;
use pushrail_api::v1::{Attempt, Consistency, ListAttemptsRequest, consistency};

use crate::attempts::Which;
use crate::change_args::linearizable;
use crate::connection_args::{Format, text};
use crate::error::CliError;
use crate::filter_args::moment;
use crate::follow::{self, Nodes};
use crate::session::Session;
use crate::stdout::Reader;
use crate::times::{self, Times};
use crate::{format, json};

/// The default width of a terminal, in columns.
const WIDTH: usize = 80;
/// The maximum number of attempts per request.
const PAGE: u32 = 500;

/// The arguments of `attempts tail`.
#[derive(Debug, Args)]
pub(crate) struct Tail {
    #[command(flatten)]
    which: Which,
    /// Only attempts for events of this type
    #[arg(long = "type", value_name = "TYPE", value_parser = text)]
    event_type: Option<String>,
    /// Start with the attempts recorded at or after this time, such as 10m (ago) or 08:26 [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
}

pub(super) async fn run(session: &Session, tail: Tail) -> Result<(), CliError> {
    let since = tail.since.as_deref();
    let request = ListAttemptsRequest {
        event_type: tail.event_type.unwrap_or_default(),
        since: since.map(|text| moment(session, "--since", text)).transpose()?,
        by_record: true,
        // Make the first request return immediately, to get a page token early. If this node fails later, the command
        // uses that token to continue from the same position on another node.
        wait: Some(times::duration(std::time::Duration::from_millis(1))),
        page_size: PAGE,
        consistency: linearizable(),
        ..tail.which.request()
    };
    follow::until_asked_to_end(show(session, request)).await
}

/// Prints attempts until stdout is closed.
async fn show(session: &Session, mut request: ListAttemptsRequest) -> Result<(), CliError> {
    let mut nodes = Nodes::new(session, "follow attempts");
    loop {
        let asked = &request;
        let answer = nodes
            .answer(async |client| client.list_attempts(asked.clone()).await)
            .await?;
        for attempt in &answer.attempts {
            let line = match session.format {
                Format::Table => line(&session.times, attempt),
                Format::Json => json::attempt(attempt).to_string(),
                Format::Name => attempt.attempt.clone(),
            };
            if follow::print(&line)? == Reader::Gone {
                return Ok(());
            }
        }
        if request.page_token.is_empty() {
            session.warn("following attempts; press Ctrl-C to stop");
        }
        request.page_token = answer.next_page_token;
        request.wait = Some(times::duration(follow::WAIT));
        // The next request may go to a node whose state is older. Require a state that is at least as recent as the
        // state that produced this response.
        request.consistency = Some(Consistency {
            level: Some(consistency::Level::AtLeast(answer.applied)),
        });
    }
}

/// Formats an attempt as one line: time, outcome, status, duration, destination and event.
fn line(times: &Times, attempt: &Attempt) -> String {
    let outcome = match &attempt.failure {
        None => "delivered".to_owned(),
        Some(failure) => format::plain(&format::cause(failure.cause)),
    };
    let status = attempt.status.map_or("-".to_owned(), |status| status.to_string());
    let took = times::length_of(attempt.took)
        .map(times::length)
        .unwrap_or_default();
    let begin = format!(
        "{}  {outcome:9}  {status:>3}  {took:>7}",
        times.brief(attempt.recorded)
    );
    let room = WIDTH.saturating_sub(begin.len() + attempt.event.len() + 4);
    let destination = match attempt.destination.get(..room) {
        Some(whole) if whole.len() == attempt.destination.len() => whole.to_owned(),
        // Ids are ASCII, so each byte is one character.
        Some(_) => format!(
            "{}…",
            attempt
                .destination
                .get(..room.saturating_sub(1))
                .unwrap_or_default()
        ),
        None => attempt.destination.clone(),
    };
    format::one_line(&format!("{begin}  {destination:room$}  {}", attempt.event))
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::{Cause, Failure};

    use super::*;
    use crate::times::tests::{fixed, proto};

    #[test]
    fn a_line_fits_a_terminal_whatever_the_destination_is_called() {
        let attempt = |destination: &str, failure| Attempt {
            event: "evt_00gg01k3aaprvg1y0000000".to_owned(),
            destination: destination.to_owned(),
            recorded: proto("2026-11-24T12:03:11Z"),
            took: Some(times::duration(std::time::Duration::from_millis(12))),
            status: Some(200),
            failure,
            ..Attempt::default()
        };
        let failed = Failure {
            cause: Cause::TooLarge.into(),
            ..Failure::default()
        };

        assert_eq!(
            line(&fixed(), &attempt("hook", None)),
            "14:03:11  delivered  200    12 ms  hook              evt_00gg01k3aaprvg1y0000000"
        );
        assert_eq!(
            line(&fixed(), &attempt("a-long-name-of-a-destination", Some(failed))),
            "14:03:11  too large  200    12 ms  a-long-name-of-…  evt_00gg01k3aaprvg1y0000000"
        );
    }
}
