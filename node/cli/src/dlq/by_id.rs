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

use crate::connection_args::RequestIdFlag;
use crate::error::{CliError, ExitKind};
use crate::pending::retry_hint;
use crate::replay_args::RerunFlags;
use crate::resource::token_log_index;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_table;
use crate::{format, input};

/// The maximum number of deliveries in one call.
const IDS_PER_CALL_MAX: usize = 256;
/// The name of the retry operation. It applies to deliveries that are waiting for a retry, whereas replay and discard
/// apply to dead letters.
const RETRY: &str = "retry";

/// Replays the dead letters with the given delivery ids.
pub(crate) async fn replay(
    session: &Session,
    tenant: &str,
    deliveries: Vec<String>,
    rerun: RerunFlags,
    id_flag: &RequestIdFlag,
) -> Result<(), CliError> {
    let operation = BulkOperation::new(
        "replay",
        RequestIdMode::PerCall,
        read_ids_from_args_or_stdin(deliveries)?,
        id_flag,
    )?;
    let send = |deliveries, request_id| async {
        let request = ReplayDeadLettersRequest {
            tenant: tenant.to_owned(),
            deliveries,
            request_id,
            retransform: rerun.retransform,
            refilter: rerun.refilter,
        };
        let response = session.client.replay_dead_letters(request).await?;
        let items = response.results.into_iter().map(ItemResult::from);
        Ok((items.collect(), response.token))
    };
    operation.run(session, send).await
}

/// Immediately sends the deliveries with the given ids, if they are waiting for a retry.
pub(crate) async fn retry(
    session: &Session,
    tenant: &str,
    deliveries: Vec<String>,
    id_flag: &RequestIdFlag,
) -> Result<(), CliError> {
    let operation = BulkOperation::new(
        RETRY,
        RequestIdMode::PerCall,
        read_ids_from_args_or_stdin(deliveries)?,
        id_flag,
    )?;
    let send = |deliveries, request_id| async {
        let request = RetryDeliveriesRequest {
            tenant: tenant.to_owned(),
            deliveries,
            request_id,
        };
        let response = session.client.retry_deliveries(request).await?;
        let items = response.results.into_iter().map(ItemResult::from);
        Ok((items.collect(), response.token))
    };
    operation.run(session, send).await
}

/// Discards the dead letters with the given delivery ids.
pub(crate) async fn discard(
    session: &Session,
    tenant: &str,
    deliveries: Vec<String>,
    id_flag: &RequestIdFlag,
) -> Result<(), CliError> {
    let operation = BulkOperation::new(
        "discard",
        RequestIdMode::Shared,
        read_ids_from_args_or_stdin(deliveries)?,
        id_flag,
    )?;
    let send = |deliveries, request_id| async {
        let request = DiscardDeadLettersRequest {
            tenant: tenant.to_owned(),
            deliveries,
            request_id,
        };
        let response = session.client.discard_dead_letters(request).await?;
        let items = response.results.into_iter().map(ItemResult::from);
        Ok((items.collect(), response.token))
    };
    operation.run(session, send).await
}

/// A replay, retry or discard of a list of deliveries. A long list is split into several API calls.
#[derive(Debug)]
struct BulkOperation {
    verb: &'static str,
    ids: RequestIdMode,
    deliveries: Vec<String>,
    id: String,
}

/// How request ids are assigned if a command needs several API calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestIdMode {
    /// All calls use the same request id, so that the change log shows them as one operation.
    Shared,
    /// Each call gets its own request id, such as `ID`, `ID.1` and `ID.2`. If the user repeats the command with the
    /// same `ID`, each call gets the same id as before, and so does not take effect twice.
    PerCall,
}

/// The results of the calls that have completed, and the consistency token of the last call.
#[derive(Debug, Default)]
struct BulkResults {
    items: Vec<ItemResult>,
    token: String,
}

impl BulkOperation {
    /// Creates the operation. Fails if the request id of any of its calls would be too long. This is checked in
    /// advance, so that the command does not fail for that reason after some calls have already taken effect.
    fn new(
        verb: &'static str,
        ids: RequestIdMode,
        deliveries: Vec<String>,
        id_flag: &RequestIdFlag,
    ) -> Result<Self, CliError> {
        let id = id_flag.request_id.clone().unwrap_or_else(|| random_id("req"));
        let operation = Self {
            verb,
            ids,
            deliveries,
            id,
        };
        let last = operation
            .deliveries
            .len()
            .div_ceil(IDS_PER_CALL_MAX)
            .saturating_sub(1);
        let bytes = operation.request_id_for_call(last).len();
        let max = limits::REQUEST_ID_BYTES_MAX;
        if bytes > max {
            let calls = format::count_with_noun(last + 1, "call", "calls");
            let message = format!(
                "--request-id is {} bytes long, but the limit for a command that needs {calls} is {}; nothing \
                 was sent",
                operation.id.len(),
                max - (bytes - operation.id.len())
            );
            return Err(CliError::usage(
                format!("{verb} {}", plural_noun_for_operation(verb)),
                message,
            ));
        }
        Ok(operation)
    }

    fn request_id_for_call(&self, call: usize) -> String {
        match (self.ids, call) {
            (RequestIdMode::Shared, _) | (RequestIdMode::PerCall, 0) => self.id.clone(),
            (RequestIdMode::PerCall, call) => format!("{}.{call}", self.id),
        }
    }

    /// Sends the API calls in order, and stops at the first call that fails. Prints the results of the completed calls.
    async fn run<F>(self, session: &Session, send: impl Fn(Vec<String>, String) -> F) -> Result<(), CliError>
    where
        F: Future<Output = Result<(Vec<ItemResult>, String), ClientError>>,
    {
        session.set_pending_write("--request-id", &self.id);
        let (results, ended) = self.send_all(send).await;
        if results.items.is_empty() && ended.is_err() {
            return ended;
        }
        print_results(session, &results)?;
        ended
    }

    async fn send_all<F>(
        &self,
        send: impl Fn(Vec<String>, String) -> F,
    ) -> (BulkResults, Result<(), CliError>)
    where
        F: Future<Output = Result<(Vec<ItemResult>, String), ClientError>>,
    {
        let mut results = BulkResults::default();
        for (call, chunk) in self.deliveries.chunks(IDS_PER_CALL_MAX).enumerate() {
            let response = send(chunk.to_vec(), self.request_id_for_call(call)).await;
            match response.with_action(|| format!("{} {}", self.verb, plural_noun_for_operation(self.verb))) {
                Ok((items, token)) => {
                    results.items.extend(items);
                    results.token = token;
                }
                Err(error) => {
                    let error = self.partial_failure_error(&results, error);
                    return (results, Err(error));
                }
            }
        }
        let ends: Vec<ItemOutcome> = results.items.iter().map(|item| item.end).collect();
        (results, check_all_succeeded(&ends, self.verb))
    }

    /// Builds the error for a failed call, and notes whether earlier calls took effect.
    fn partial_failure_error(&self, results: &BulkResults, error: CliError) -> CliError {
        let done = results.items.len();
        let all = self.deliveries.len();
        if done == 0 {
            return error.with_retry_hint("--request-id", &self.id);
        }
        let action = format!(
            "{} {} of {}",
            self.verb,
            all - done,
            format::count_with_noun(all, "delivery", "deliveries")
        );
        let any_succeeded = results
            .items
            .iter()
            .any(|item| item.end == ItemOutcome::Succeeded);
        let exit = if any_succeeded {
            ExitKind::PartialSuccess
        } else {
            error.exit_kind()
        };
        error
            .with_failed_operation(action)
            .with_exit_kind(exit)
            .with_notes(
                ["the other deliveries were processed first, with the results shown".to_owned()].into_iter(),
            )
            .with_suggested_command(&retry_hint("--request-id", &self.id))
    }
}

/// The result for one dead letter.
#[derive(Clone, Debug)]
struct ItemResult {
    delivery: String,
    label: String,
    end: ItemOutcome,
}

impl From<ReplayResult> for ItemResult {
    fn from(result: ReplayResult) -> Self {
        Self {
            label: format::replay(result.outcome),
            end: match result.outcome() {
                replay_result::Outcome::Started => ItemOutcome::Succeeded,
                replay_result::Outcome::NotDead => ItemOutcome::NotDead,
                replay_result::Outcome::Unknown | replay_result::Outcome::Unspecified => ItemOutcome::Unknown,
            },
            delivery: result.delivery,
        }
    }
}

impl From<DiscardResult> for ItemResult {
    fn from(result: DiscardResult) -> Self {
        Self {
            label: format::discard(result.outcome),
            end: match result.outcome() {
                discard_result::Outcome::Discarded => ItemOutcome::Succeeded,
                discard_result::Outcome::NotDead => ItemOutcome::NotDead,
                discard_result::Outcome::Unknown | discard_result::Outcome::Unspecified => {
                    ItemOutcome::Unknown
                }
            },
            delivery: result.delivery,
        }
    }
}

impl From<DeliveryResult> for ItemResult {
    fn from(result: DeliveryResult) -> Self {
        use delivery_result::Outcome as OutcomeKind;
        Self {
            label: format::again(result.outcome),
            end: match result.outcome() {
                OutcomeKind::Started | OutcomeKind::Underway => ItemOutcome::Succeeded,
                OutcomeKind::NotWaiting
                | OutcomeKind::Discarded
                | OutcomeKind::DestinationRemoved
                | OutcomeKind::PayloadGone
                | OutcomeKind::KeyNeeded
                | OutcomeKind::Cancelled
                | OutcomeKind::Excluded => ItemOutcome::NotDead,
                OutcomeKind::Unknown | OutcomeKind::Unspecified => ItemOutcome::Unknown,
            },
            delivery: result.delivery,
        }
    }
}

/// Returns the plural noun for the things that the operation `verb` acts on, for use in messages.
fn plural_noun_for_operation(verb: &str) -> &'static str {
    match verb {
        RETRY => "deliveries",
        _ => "dead letters",
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ItemOutcome {
    Succeeded,
    /// The delivery is not a dead letter, or is not waiting for a retry.
    NotDead,
    Unknown,
}

fn print_results(session: &Session, results: &BulkResults) -> Result<(), CliError> {
    let BulkResults { items, token } = results;
    let rows = items
        .iter()
        .map(|item| vec![item.delivery.clone(), format::humanize_enum_name(&item.label)]);
    let json_rows: Vec<_> = items
        .iter()
        .map(|item| json!({ "delivery": item.delivery, "outcome": item.label }))
        .collect();
    session.print_output(&CommandOutput {
        text: format_table(&["delivery", "outcome"], rows),
        json: json!({ "results": json_rows, "token": token, "token_index": token_log_index(token) }),
        names: items
            .iter()
            .filter(|item| item.end == ItemOutcome::Succeeded)
            .map(|item| item.delivery.clone())
            .collect(),
    })
}

/// Returns the given delivery ids. If the only argument is `-`, reads the ids from stdin, one per line.
fn read_ids_from_args_or_stdin(deliveries: Vec<String>) -> Result<Vec<String>, CliError> {
    if deliveries != ["-"] {
        return Ok(deliveries);
    }
    let text = input::read_text(Path::new("-"))?;
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    Ok(lines.map(str::to_owned).collect())
}

/// Returns an error unless the operation succeeded for every delivery. The error's exit code depends on how many
/// deliveries failed, and why.
fn check_all_succeeded(outcomes: &[ItemOutcome], verb: &str) -> Result<(), CliError> {
    let failed = outcomes
        .iter()
        .filter(|outcome| **outcome != ItemOutcome::Succeeded)
        .count();
    if failed == 0 {
        return Ok(());
    }
    let unknown = outcomes
        .iter()
        .filter(|outcome| **outcome == ItemOutcome::Unknown)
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
    let (reason, exit) = if unknown == failed {
        ("delivery not found".to_owned(), ExitKind::NotFound)
    } else if unknown == 0 {
        (not_these.to_owned(), ExitKind::Conflict)
    } else {
        (format!("{not_these}, or not found"), ExitKind::Failed)
    };
    let exit = if failed == outcomes.len() {
        exit
    } else {
        ExitKind::PartialSuccess
    };
    let action = format!(
        "{verb} {failed} of {}",
        format::count_with_noun(outcomes.len(), "delivery", "deliveries")
    );
    Err(CliError::new(action, reason)
        .with_exit_kind(exit)
        .with_suggested_command(list))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_code_reflects_outcomes() {
        let exit = |outcomes: &[ItemOutcome]| {
            check_all_succeeded(outcomes, "replay").map_err(|error| error.exit_kind())
        };

        assert_eq!(exit(&[ItemOutcome::Succeeded]), Ok(()));
        assert_eq!(exit(&[ItemOutcome::Unknown]), Err(ExitKind::NotFound));
        assert_eq!(
            exit(&[ItemOutcome::NotDead, ItemOutcome::NotDead]),
            Err(ExitKind::Conflict)
        );
        assert_eq!(
            exit(&[ItemOutcome::NotDead, ItemOutcome::Unknown]),
            Err(ExitKind::Failed)
        );
        assert_eq!(
            exit(&[ItemOutcome::Succeeded, ItemOutcome::Unknown]),
            Err(ExitKind::PartialSuccess)
        );
    }

    fn bulk_operation(count: usize, id: &str) -> Result<BulkOperation, CliError> {
        let id_flag = RequestIdFlag {
            request_id: Some(id.to_owned()),
        };
        let deliveries = (0..count).map(|number| format!("dlv_{number}"));
        BulkOperation::new("replay", RequestIdMode::PerCall, deliveries.collect(), &id_flag)
    }

    /// Simulates calls that succeed until call number `rejected`, which fails because the disk is full.
    async fn simulate_calls(
        operation: &BulkOperation,
        rejected: usize,
        end: ItemOutcome,
    ) -> (BulkResults, CliError, Vec<String>) {
        let ids = std::cell::RefCell::new(Vec::new());
        let send = |deliveries: Vec<String>, id: String| {
            let call = ids.borrow().len();
            ids.borrow_mut().push(id);
            async move {
                if call == rejected {
                    return Err(ClientError::Refused {
                        address: "a:1".to_owned(),
                        status: Box::new(tonic::Status::unavailable("the disk is full")),
                        accepted: Some(pushrail_api::Accepted::No),
                        tried: Vec::new(),
                    });
                }
                let items = deliveries.into_iter().map(|delivery| ItemResult {
                    delivery,
                    label: "started".to_owned(),
                    end,
                });
                Ok((items.collect(), "tok_1".to_owned()))
            }
        };
        let (results, ended) = operation.send_all(send).await;
        (results, ended.unwrap_err(), ids.into_inner())
    }

    #[tokio::test]
    async fn late_failure_reports_results_and_id() {
        let operation = bulk_operation(300, "mine").unwrap();

        let (results, error, ids) = simulate_calls(&operation, 1, ItemOutcome::Succeeded).await;

        assert_eq!((results.items.len(), results.token.as_str()), (256, "tok_1"));
        assert_eq!(ids, ["mine", "mine.1"]);
        assert_eq!(error.exit_kind(), ExitKind::PartialSuccess);
        assert_eq!(
            error.render(),
            "error: cannot replay 44 of 300 deliveries: the disk is full\n\
             \x20 it was certainly not accepted\n\
             \x20 response from a:1\n\
             \x20 the other deliveries were processed first, with the results shown\n\
             \x20 try: the same command with --request-id mine: anything already accepted is not repeated\n"
        );
    }

    #[tokio::test]
    async fn failure_without_replays_is_not_partial() {
        let operation = bulk_operation(300, "mine").unwrap();

        let (nothing, first, _) = simulate_calls(&operation, 0, ItemOutcome::Succeeded).await;
        let (_, no_effect, _) = simulate_calls(&operation, 1, ItemOutcome::NotDead).await;

        assert!(nothing.items.is_empty());
        assert!(
            first
                .render()
                .starts_with("error: cannot replay dead letters: the disk")
        );
        assert_eq!(
            (first.exit_kind(), no_effect.exit_kind()),
            (ExitKind::Unavailable, ExitKind::Unavailable)
        );
    }

    #[test]
    fn rejects_overlong_request_id_up_front() {
        let long = "x".repeat(127);

        let rejected = bulk_operation(257, &long).unwrap_err();

        assert_eq!(rejected.exit_kind(), ExitKind::Usage);
        assert_eq!(
            rejected.render(),
            "error: cannot replay dead letters: --request-id is 127 bytes long, but the limit for a command that needs 2 calls is 126; \
             nothing was sent\n"
        );
        assert!(bulk_operation(256, &long).is_ok() && bulk_operation(257, &"x".repeat(126)).is_ok());
        assert!(bulk_operation(1, &"x".repeat(129)).is_err());
    }
}
