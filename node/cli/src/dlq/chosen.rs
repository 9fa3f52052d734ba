//! Replays, discards or retries the deliveries whose ids the user gives, and prints a result for each id. Replay and
//! discard apply to dead letters, and retry applies to deliveries that are waiting for their next attempt.

use std::path::Path;

use pushrail_api::v1::{
    DeliveryResult, DiscardDeadLettersRequest, DiscardResult, ReplayDeadLettersRequest, ReplayResult,
    RetryDeliveriesRequest, delivery_result, discard_result, replay_result,
};
use pushrail_api::{ClientError, random_id};
use pushrail_model::limits;
use serde_json::json;

use crate::connection_args::RequestId;
use crate::error::{CliError, Exit};
use crate::pending::repeat;
use crate::replay_args::Rerun;
use crate::resource::index;
use crate::session::{Output, Session, Trying as _};
use crate::table::table;
use crate::{format, input};

/// The maximum number of deliveries in one call.
const CHOSEN_MAX: usize = 256;
/// The name of the retry operation. It applies to deliveries that are waiting for a retry, whereas replay and discard
/// apply to dead letters.
const RETRY: &str = "retry";

/// Replays the dead letters with the given delivery ids.
pub(crate) async fn replay(
    session: &Session,
    tenant: &str,
    deliveries: Vec<String>,
    rerun: Rerun,
    given: &RequestId,
) -> Result<(), CliError> {
    let order = ChosenLetters::new("replay", Ids::OneEach, named(deliveries)?, given)?;
    let ask = |deliveries, request_id| async {
        let request = ReplayDeadLettersRequest {
            tenant: tenant.to_owned(),
            deliveries,
            request_id,
            retransform: rerun.retransform,
            refilter: rerun.refilter,
        };
        let answer = session.client.replay_dead_letters(request).await?;
        let came = answer.results.into_iter().map(LetterResult::from);
        Ok((came.collect(), answer.token))
    };
    order.run(session, ask).await
}

/// Immediately sends the deliveries with the given ids, if they are waiting for a retry.
pub(crate) async fn retry(
    session: &Session,
    tenant: &str,
    deliveries: Vec<String>,
    given: &RequestId,
) -> Result<(), CliError> {
    let order = ChosenLetters::new(RETRY, Ids::OneEach, named(deliveries)?, given)?;
    let ask = |deliveries, request_id| async {
        let request = RetryDeliveriesRequest {
            tenant: tenant.to_owned(),
            deliveries,
            request_id,
        };
        let answer = session.client.retry_deliveries(request).await?;
        let came = answer.results.into_iter().map(LetterResult::from);
        Ok((came.collect(), answer.token))
    };
    order.run(session, ask).await
}

/// Discards the dead letters with the given delivery ids.
pub(crate) async fn discard(
    session: &Session,
    tenant: &str,
    deliveries: Vec<String>,
    given: &RequestId,
) -> Result<(), CliError> {
    let order = ChosenLetters::new("discard", Ids::OneForAll, named(deliveries)?, given)?;
    let ask = |deliveries, request_id| async {
        let request = DiscardDeadLettersRequest {
            tenant: tenant.to_owned(),
            deliveries,
            request_id,
        };
        let answer = session.client.discard_dead_letters(request).await?;
        let came = answer.results.into_iter().map(LetterResult::from);
        Ok((came.collect(), answer.token))
    };
    order.run(session, ask).await
}

/// A replay, retry or discard of a list of deliveries. A long list is split into several API calls.
#[derive(Debug)]
struct ChosenLetters {
    verb: &'static str,
    ids: Ids,
    deliveries: Vec<String>,
    id: String,
}

/// How request ids are assigned if a command needs several API calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ids {
    /// All calls use the same request id, so that the change log shows them as one operation.
    OneForAll,
    /// Each call gets its own request id, such as `ID`, `ID.1` and `ID.2`. If the user repeats the command with the
    /// same `ID`, each call gets the same id as before, and so does not take effect twice.
    OneEach,
}

/// The results of the calls that have completed, and the consistency token of the last call.
#[derive(Debug, Default)]
struct Results {
    came: Vec<LetterResult>,
    token: String,
}

impl ChosenLetters {
    /// Creates the operation. Fails if the request id of any of its calls would be too long. This is checked in
    /// advance, so that the command does not fail for that reason after some calls have already taken effect.
    fn new(
        verb: &'static str,
        ids: Ids,
        deliveries: Vec<String>,
        given: &RequestId,
    ) -> Result<Self, CliError> {
        let id = given.request_id.clone().unwrap_or_else(|| random_id("req"));
        let order = Self {
            verb,
            ids,
            deliveries,
            id,
        };
        let last = order.deliveries.len().div_ceil(CHOSEN_MAX).saturating_sub(1);
        let (bytes, most) = (order.id_of(last).len(), limits::REQUEST_ID_BYTES_MAX);
        if bytes > most {
            let calls = format::count(last + 1, "call", "calls");
            let wrong = format!(
                "--request-id is {} bytes long, but the limit for a command that needs {calls} is {}; nothing \
                 was sent",
                order.id.len(),
                most - (bytes - order.id.len())
            );
            return Err(CliError::usage(format!("{verb} {}", objects(verb)), wrong));
        }
        Ok(order)
    }

    fn id_of(&self, call: usize) -> String {
        match (self.ids, call) {
            (Ids::OneForAll, _) | (Ids::OneEach, 0) => self.id.clone(),
            (Ids::OneEach, call) => format!("{}.{call}", self.id),
        }
    }

    /// Sends the API calls in order, and stops at the first call that fails. Prints the results of the completed calls.
    async fn run<F>(self, session: &Session, ask: impl Fn(Vec<String>, String) -> F) -> Result<(), CliError>
    where
        F: Future<Output = Result<(Vec<LetterResult>, String), ClientError>>,
    {
        session.set_pending_write("--request-id", &self.id);
        let (results, ended) = self.ask_all(ask).await;
        if results.came.is_empty() && ended.is_err() {
            return ended;
        }
        show(session, &results)?;
        ended
    }

    async fn ask_all<F>(&self, ask: impl Fn(Vec<String>, String) -> F) -> (Results, Result<(), CliError>)
    where
        F: Future<Output = Result<(Vec<LetterResult>, String), ClientError>>,
    {
        let mut results = Results::default();
        for (call, chunk) in self.deliveries.chunks(CHOSEN_MAX).enumerate() {
            let answer = ask(chunk.to_vec(), self.id_of(call)).await;
            match answer.trying(|| format!("{} {}", self.verb, objects(self.verb))) {
                Ok((came, token)) => {
                    results.came.extend(came);
                    results.token = token;
                }
                Err(error) => {
                    let error = self.cut_short(&results, error);
                    return (results, Err(error));
                }
            }
        }
        let ends: Vec<Outcome> = results.came.iter().map(|came| came.end).collect();
        (results, check_outcomes(&ends, self.verb))
    }

    /// Builds the error for a failed call, and notes whether earlier calls took effect.
    fn cut_short(&self, results: &Results, error: CliError) -> CliError {
        let (done, all) = (results.came.len(), self.deliveries.len());
        if done == 0 {
            return error.repeating("--request-id", &self.id);
        }
        let tried = format!(
            "{} {} of {}",
            self.verb,
            all - done,
            format::count(all, "delivery", "deliveries")
        );
        let well = results.came.iter().any(|came| came.end == Outcome::Well);
        let exit = if well { Exit::Partly } else { error.exit() };
        error
            .trying(tried)
            .exiting(exit)
            .noting(
                ["the other deliveries were processed first, with the results shown".to_owned()].into_iter(),
            )
            .helping(&repeat("--request-id", &self.id))
    }
}

/// The result for one dead letter.
#[derive(Clone, Debug)]
struct LetterResult {
    delivery: String,
    word: String,
    end: Outcome,
}

impl From<ReplayResult> for LetterResult {
    fn from(result: ReplayResult) -> Self {
        Self {
            word: format::replay(result.outcome),
            end: match result.outcome() {
                replay_result::Outcome::Started => Outcome::Well,
                replay_result::Outcome::NotDead => Outcome::NotDead,
                replay_result::Outcome::Unknown | replay_result::Outcome::Unspecified => Outcome::Unknown,
            },
            delivery: result.delivery,
        }
    }
}

impl From<DiscardResult> for LetterResult {
    fn from(result: DiscardResult) -> Self {
        Self {
            word: format::discard(result.outcome),
            end: match result.outcome() {
                discard_result::Outcome::Discarded => Outcome::Well,
                discard_result::Outcome::NotDead => Outcome::NotDead,
                discard_result::Outcome::Unknown | discard_result::Outcome::Unspecified => Outcome::Unknown,
            },
            delivery: result.delivery,
        }
    }
}

impl From<DeliveryResult> for LetterResult {
    fn from(result: DeliveryResult) -> Self {
        use delivery_result::Outcome as Came;
        Self {
            word: format::again(result.outcome),
            end: match result.outcome() {
                Came::Started | Came::Underway => Outcome::Well,
                Came::NotWaiting
                | Came::Discarded
                | Came::DestinationRemoved
                | Came::PayloadGone
                | Came::KeyNeeded
                | Came::Cancelled
                | Came::Excluded => Outcome::NotDead,
                Came::Unknown | Came::Unspecified => Outcome::Unknown,
            },
            delivery: result.delivery,
        }
    }
}

/// Returns the plural noun for the things that the operation `verb` acts on, for use in messages.
fn objects(verb: &str) -> &'static str {
    match verb {
        RETRY => "deliveries",
        _ => "dead letters",
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Well,
    /// The delivery is not a dead letter, or is not waiting for a retry.
    NotDead,
    Unknown,
}

fn show(session: &Session, results: &Results) -> Result<(), CliError> {
    let Results { came, token } = results;
    let rows = came
        .iter()
        .map(|came| vec![came.delivery.clone(), format::plain(&came.word)]);
    let json_rows: Vec<_> = came
        .iter()
        .map(|came| json!({ "delivery": came.delivery, "outcome": came.word }))
        .collect();
    session.show(&Output {
        text: table(&["delivery", "outcome"], rows),
        json: json!({ "results": json_rows, "token": token, "token_index": index(token) }),
        names: came
            .iter()
            .filter(|came| came.end == Outcome::Well)
            .map(|came| came.delivery.clone())
            .collect(),
    })
}

/// Returns the given delivery ids. If the only argument is `-`, reads the ids from stdin, one per line.
fn named(deliveries: Vec<String>) -> Result<Vec<String>, CliError> {
    if deliveries != ["-"] {
        return Ok(deliveries);
    }
    let text = input::read_text(Path::new("-"))?;
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    Ok(lines.map(str::to_owned).collect())
}

/// Returns an error unless the operation succeeded for every delivery. The error's exit code depends on how many
/// deliveries failed, and why.
fn check_outcomes(outcomes: &[Outcome], verb: &str) -> Result<(), CliError> {
    let failed = outcomes
        .iter()
        .filter(|outcome| **outcome != Outcome::Well)
        .count();
    if failed == 0 {
        return Ok(());
    }
    let unknown = outcomes
        .iter()
        .filter(|outcome| **outcome == Outcome::Unknown)
        .count();
    let (not_these, list) = match verb {
        RETRY => (
            "not waiting for a retry",
            "pushrail deliveries list --state scheduled --tenant <tenant>",
        ),
        _ => (
            "not in the dead-letter queue",
            "pushrail dlq list --tenant <tenant>",
        ),
    };
    let (why, exit) = if unknown == failed {
        ("delivery not found".to_owned(), Exit::NotFound)
    } else if unknown == 0 {
        (not_these.to_owned(), Exit::Conflict)
    } else {
        (format!("{not_these}, or not found"), Exit::Failed)
    };
    let exit = if failed == outcomes.len() {
        exit
    } else {
        Exit::Partly
    };
    let tried = format!(
        "{verb} {failed} of {}",
        format::count(outcomes.len(), "delivery", "deliveries")
    );
    Err(CliError::failed(tried, why).exiting(exit).helping(list))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_reflects_the_outcomes() {
        let exit = |outcomes: &[Outcome]| check_outcomes(outcomes, "replay").map_err(|error| error.exit());

        assert_eq!(exit(&[Outcome::Well]), Ok(()));
        assert_eq!(exit(&[Outcome::Unknown]), Err(Exit::NotFound));
        assert_eq!(exit(&[Outcome::NotDead, Outcome::NotDead]), Err(Exit::Conflict));
        assert_eq!(exit(&[Outcome::NotDead, Outcome::Unknown]), Err(Exit::Failed));
        assert_eq!(exit(&[Outcome::Well, Outcome::Unknown]), Err(Exit::Partly));
    }

    fn order(count: usize, id: &str) -> Result<ChosenLetters, CliError> {
        let given = RequestId {
            request_id: Some(id.to_owned()),
        };
        let deliveries = (0..count).map(|number| format!("dlv_{number}"));
        ChosenLetters::new("replay", Ids::OneEach, deliveries.collect(), &given)
    }

    /// Simulates calls that succeed until call number `refused`, which fails because the disk is full.
    async fn asked(order: &ChosenLetters, refused: usize, end: Outcome) -> (Results, CliError, Vec<String>) {
        let ids = std::cell::RefCell::new(Vec::new());
        let ask = |deliveries: Vec<String>, id: String| {
            let call = ids.borrow().len();
            ids.borrow_mut().push(id);
            async move {
                if call == refused {
                    return Err(ClientError::Refused {
                        address: "a:1".to_owned(),
                        status: Box::new(tonic::Status::unavailable("the disk is full")),
                        accepted: Some(pushrail_api::Accepted::No),
                        tried: Vec::new(),
                    });
                }
                let came = deliveries.into_iter().map(|delivery| LetterResult {
                    delivery,
                    word: "started".to_owned(),
                    end,
                });
                Ok((came.collect(), "tok_1".to_owned()))
            }
        };
        let (results, ended) = order.ask_all(ask).await;
        (results, ended.unwrap_err(), ids.into_inner())
    }

    #[tokio::test]
    async fn a_failed_later_call_reports_the_earlier_results_and_the_request_id() {
        let order = order(300, "mine").unwrap();

        let (results, error, ids) = asked(&order, 1, Outcome::Well).await;

        assert_eq!((results.came.len(), results.token.as_str()), (256, "tok_1"));
        assert_eq!(ids, ["mine", "mine.1"]);
        assert_eq!(error.exit(), Exit::Partly);
        assert_eq!(
            error.text(),
            "error: cannot replay 44 of 300 deliveries: the disk is full\n\
             \x20 it was certainly not accepted\n\
             \x20 response from a:1\n\
             \x20 the other deliveries were processed first, with the results shown\n\
             \x20 try: the same command with --request-id mine: anything already accepted is not repeated\n"
        );
    }

    #[tokio::test]
    async fn a_failure_is_not_partial_if_nothing_was_replayed() {
        let order = order(300, "mine").unwrap();

        let (nothing, first, _) = asked(&order, 0, Outcome::Well).await;
        let (_, in_vain, _) = asked(&order, 1, Outcome::NotDead).await;

        assert!(nothing.came.is_empty());
        assert!(
            first
                .text()
                .starts_with("error: cannot replay dead letters: the disk")
        );
        assert_eq!(
            (first.exit(), in_vain.exit()),
            (Exit::Unavailable, Exit::Unavailable)
        );
    }

    #[test]
    fn an_id_that_becomes_too_long_for_a_later_call_is_rejected_before_the_first() {
        let long = "x".repeat(127);

        let refused = order(257, &long).unwrap_err();

        assert_eq!(refused.exit(), Exit::Usage);
        assert_eq!(
            refused.text(),
            "error: cannot replay dead letters: --request-id is 127 bytes long, but the limit for a command that needs 2 calls is 126; \
             nothing was sent\n"
        );
        assert!(order(256, &long).is_ok() && order(257, &"x".repeat(126)).is_ok());
        assert!(order(1, &"x".repeat(129)).is_err());
    }
}
