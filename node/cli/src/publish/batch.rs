//! Publishes a file of events in batches, in order, and prints the results as they arrive.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;

use indicatif::{ProgressBar, ProgressStyle};
use pushrail_api::event_lines::outcome::as_json;
use pushrail_api::event_lines::{Batch, Numbered};
use pushrail_api::v1::{PublishBatchRequest, PublishResult, Receipt, publish_result};
use pushrail_api::{Accepted, failure, reasons};
use tonic::Status;

use super::invalid_json_warning;
use super::tally::{BatchTally, EventError, format_number_ranges};
use crate::connection_args::OutputFormat;
use crate::error::CliError;
use crate::session::Session;
use crate::{format, json as to_json};

/// The maximum number of events and bytes per call. Neither exceeds a node's limit.
const BATCH_EVENTS_MAX: usize = 500;
const BATCH_BYTES_MAX: usize = 3 * 1024 * 1024;

/// Publishes all events, and stops early if a whole call fails.
pub(super) async fn publish(session: &Session, batch: Batch, key: &str) -> Result<(), CliError> {
    warn_invalid_json(session, &batch);
    let Batch { unit, events } = batch;
    let total = events.len();
    let bar = progress_bar(total);
    let mut tally = BatchTally::new(unit);
    let mut index = 0;
    let mut calls = split_into_calls(events).into_iter();
    session.set_pending_write("--idempotency-key", key);
    for call in calls.by_ref() {
        let (results, call_error) = publish_call(session, &call).await;
        for (numbered, result) in call.iter().zip(results) {
            print_result(session, numbered, index, &result)?;
            index += 1;
            match result {
                Ok(_) => tally.accepted += 1,
                Err(reason) => tally.record_rejected(numbered.number, reason),
            }
        }
        bar.inc(u64::try_from(call.len()).unwrap_or(u64::MAX));
        if let Some(call_error) = &call_error {
            tally.record_call_failure(call_error);
        }
        // If a whole call failed, stop. The remaining calls would probably fail too, and each could take its full
        // timeout.
        if call_error.is_some() {
            break;
        }
    }
    tally.record_unsent(calls.flatten().map(|item| item.number));
    bar.finish_and_clear();
    session.warn(&format!("{} of {total} accepted", tally.accepted));
    tally.check_all_accepted(key)
}

/// Returns one result for each event, and the error if a whole request failed.
///
/// A node may have time for only the first events. The others are sent again for as long as that makes progress,
/// because the next call's events would otherwise overtake them.
async fn publish_call(
    session: &Session,
    call: &[Numbered],
) -> (Vec<Result<Receipt, EventError>>, Option<CliError>) {
    // Every event has an idempotency key, so one whose outcome is unknown can be sent again too.
    let transient = [Some(reasons::NODE_BUSY.name), Some(reasons::NO_QUORUM.name)];
    let is_transient = |error: &EventError| transient.contains(&error.rejection.reason.as_deref());
    let mut results = BTreeMap::<usize, Result<Receipt, EventError>>::new();
    let mut pending: Vec<usize> = (0..call.len()).collect();
    loop {
        let sent = pending.len();
        let request = PublishBatchRequest {
            events: pending.iter().map(|at| call[*at].event.clone()).collect(),
        };
        let (latest, call_error) = match session.client.publish_batch(request).await {
            Ok(response) => (per_event_results(response.results, sent), None),
            Err(error) => {
                let call_error = CliError::from_client_error("publish", &error);
                let rejected = EventError::from_call_error(&call_error, &error);
                (vec![Err(rejected); sent], Some(call_error))
            }
        };
        for (at, result) in pending.iter().zip(latest) {
            // A later rejection does not show that an earlier request was rejected too.
            let earlier = results.get(at).and_then(|result| result.as_ref().err());
            let is_unknown = earlier.is_some_and(|error| error.rejection.accepted == Some(Accepted::Unknown));
            if result.is_ok() || !is_unknown {
                results.insert(*at, result);
            }
        }
        pending.retain(|at| results[at].as_ref().is_err_and(is_transient));
        if call_error.is_some() || pending.is_empty() || pending.len() == sent {
            return (results.into_values().collect(), call_error);
        }
    }
}

/// Prints a single warning that covers every event that has a JSON content type but a payload that is not valid JSON.
fn warn_invalid_json(session: &Session, batch: &Batch) {
    let faults = batch.events.iter().filter_map(|item| {
        let fault = pushrail_api::content::fault(&item.event)?;
        Some((item.number, fault))
    });
    let (numbers, faults): (Vec<usize>, Vec<String>) = faults.unzip();
    if let Some(first) = faults.first() {
        session.warn(&invalid_json_warning(
            &format_number_ranges(batch.unit, &numbers),
            first,
        ));
    }
}

/// Splits the events into batches that each fit into one call, and preserves their order.
fn split_into_calls(events: Vec<Numbered>) -> Vec<Vec<Numbered>> {
    let mut calls: Vec<Vec<Numbered>> = Vec::new();
    let mut bytes = 0;
    for numbered in events {
        let size = numbered.event.payload.len() + 1024;
        match calls.last_mut() {
            Some(call) if call.len() < BATCH_EVENTS_MAX && bytes + size <= BATCH_BYTES_MAX => {
                bytes += size;
                call.push(numbered);
            }
            _ => {
                bytes = size;
                calls.push(vec![numbered]);
            }
        }
    }
    calls
}

/// Returns one result for each event. A missing result becomes an error.
fn per_event_results(results: Vec<PublishResult>, count: usize) -> Vec<Result<Receipt, EventError>> {
    let missing =
        || EventError::from_status(&Status::unknown("the node returned no result for this event"), 0);
    let mut outcomes: Vec<_> = results
        .into_iter()
        .enumerate()
        .map(|(at, result)| match result.result {
            Some(publish_result::Result::Accepted(receipt)) => Ok(receipt),
            Some(publish_result::Result::Error(error)) => {
                Err(EventError::from_status(&failure::from_message(&error), at))
            }
            None => Err(missing()),
        })
        .collect();
    outcomes.resize_with(count, || Err(missing()));
    outcomes
}

/// Prints one event's result as a line. A failed event is printed only in JSON output. In the other formats, errors are
/// reported after the last event.
fn print_result(
    session: &Session,
    numbered: &Numbered,
    index: usize,
    result: &Result<Receipt, EventError>,
) -> Result<(), CliError> {
    let line = match (session.format, result) {
        (OutputFormat::Json, result) => {
            let result = result
                .as_ref()
                .map(to_json::from_receipt)
                .map_err(|rejected| &rejected.rejection);
            as_json(numbered, index, result).to_string()
        }
        (OutputFormat::Name, Ok(receipt)) => receipt.event.clone(),
        (OutputFormat::Table, Ok(receipt)) => {
            let duplicate = if receipt.duplicate { "  duplicate" } else { "" };
            let count = usize::try_from(receipt.deliveries).unwrap_or(usize::MAX);
            let deliveries = format::count_with_noun(count, "delivery", "deliveries");
            format!("{}  {deliveries}{duplicate}", receipt.event)
        }
        (OutputFormat::Name | OutputFormat::Table, Err(_)) => return Ok(()),
    };
    session.write_stdout(format!("{line}\n").as_bytes())
}

fn progress_bar(total: usize) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len}  {per_sec}  {eta}")
        .unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(u64::try_from(total).unwrap_or(u64::MAX)).with_style(style)
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::NewEvent;
    use serde_json::json;

    use super::*;

    #[test]
    fn calls_respect_batch_limits() {
        let event = |bytes: usize| Numbered {
            line: 1,
            number: 1,
            event: NewEvent {
                payload: vec![0; bytes].into(),
                ..NewEvent::default()
            },
        };

        let many = split_into_calls(vec![event(1); 1001]);
        let large = split_into_calls(vec![event(1024 * 1024); 4]);

        assert_eq!(many.iter().map(Vec::len).collect::<Vec<_>>(), [500, 500, 1]);
        assert_eq!(large.iter().map(Vec::len).collect::<Vec<_>>(), [2, 2]);
    }

    #[test]
    fn json_result_includes_line_number() {
        let numbered = Numbered {
            line: 7,
            number: 7,
            event: NewEvent {
                idempotency_key: "cli-1.7".to_owned(),
                ..NewEvent::default()
            },
        };
        let error = failure::to_message(&Status::invalid_argument("events[0].payload: too large"));
        let results = vec![PublishResult {
            result: Some(publish_result::Result::Error(error)),
        }];

        let outcomes = per_event_results(results, 2);

        let rejected = outcomes[0].as_ref().unwrap_err();
        let first = as_json(&numbered, 4, Err(&rejected.rejection));
        assert_eq!(
            first,
            json!({
                "error": "payload: too large", "reason": null, "accepted": null,
                "line": 7, "index": 4, "idempotency_key": "cli-1.7",
            })
        );
        assert!(outcomes[1].is_err(), "an event without a result is not accepted");
    }
}
