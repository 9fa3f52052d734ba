//! Publishes rows in concurrent batches, and decides what each response means for its row.

use std::time::Duration;

use futures::future::join_all;
use pushrail_api::reasons::{self, Reason};
use pushrail_api::v1::{PublishBatchRequest, publish_result};
use pushrail_api::{Client, failure};
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

use crate::relay::holds::BackoffScope;
use crate::relay::outbox::OutboxRow;

/// The maximum rows and bytes of one call. Both leave a margin below a node's limits.
const BATCH_ROWS_MAX: usize = 250;
const BATCH_BYTES_MAX: i64 = 3 * 1024 * 1024;
/// The time limit for a group's calls. It leaves time for the client to try several nodes.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(20);

/// What happens to a row after a call.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RowOutcome {
    /// The event was acknowledged, so the row is deleted.
    Published,
    /// No retry can succeed, so the row keeps this error.
    Rejected(String),
    /// These rows wait, for the cluster's suggested delay if there is one, while other rows continue.
    Held(BackoffScope, Option<Duration>, String),
    /// The error affects all rows, so the relay pauses.
    Unavailable(String),
}

/// Publishes rows that are grouped by tenant, and returns their outcomes in the same order.
pub(super) async fn publish(client: &Client, rows: &[OutboxRow]) -> Vec<RowOutcome> {
    let until = Instant::now() + PUBLISH_TIMEOUT;
    let mut calls = Vec::new();
    for batch in split_into_batches(rows) {
        calls.push(publish_batch(client, batch, until));
    }
    join_all(calls).await.into_iter().flatten().collect()
}

fn split_into_batches(rows: &[OutboxRow]) -> Vec<&[OutboxRow]> {
    let mut batches = Vec::new();
    let (mut start, mut bytes) = (0, 0);
    for (index, row) in rows.iter().enumerate() {
        bytes += row.bytes;
        let fits =
            |next: &OutboxRow| index + 1 - start < BATCH_ROWS_MAX && bytes + next.bytes <= BATCH_BYTES_MAX;
        if !rows.get(index + 1).is_some_and(fits) {
            batches.push(&rows[start..=index]);
            (start, bytes) = (index + 1, 0);
        }
    }
    batches
}

async fn publish_batch(client: &Client, batch: &[OutboxRow], until: Instant) -> Vec<RowOutcome> {
    let result = call_publish(client, batch, until).await;
    let tenants = Vec::from_iter(batch.chunk_by(|left, right| left.event.tenant == right.event.tenant));
    if tenants.len() == 1 || !matches!(&result, Err(status) if status.code() == Code::PermissionDenied) {
        return resolve_conflicts(client, batch, &result, until).await;
    }
    // A node denies the whole batch if the API key lacks access to one of its tenants. A call for each tenant shows
    // which tenants have to wait.
    let mut outcomes = Vec::new();
    for rows in tenants {
        let result = call_publish(client, rows, until).await;
        outcomes.extend(resolve_conflicts(client, rows, &result, until).await);
    }
    outcomes
}

/// Returns the outcomes of a call, after sending each row with a conflicting idempotency key again with its other time.
/// A relay with the opposite `--created-at-as-time` may have published the row, which then is only a duplicate.
async fn resolve_conflicts(
    client: &Client,
    rows: &[OutboxRow],
    result: &CallResult,
    until: Instant,
) -> Vec<RowOutcome> {
    let mut outcomes = row_outcomes(rows, result);
    let (mut indexes, mut conflicts) = (Vec::new(), Vec::new());
    for (index, error) in result.iter().flatten().enumerate() {
        if error
            .as_ref()
            .is_some_and(|status| status.code() == Code::AlreadyExists)
        {
            let mut row = rows[index].clone();
            row.event.time = row.other_time;
            indexes.push(index);
            conflicts.push(row);
        }
    }
    if !conflicts.is_empty() {
        let result = call_publish(client, &conflicts, until).await;
        for (index, outcome) in indexes.into_iter().zip(row_outcomes(&conflicts, &result)) {
            outcomes[index] = outcome;
        }
    }
    outcomes
}

/// The result of a call: the error of the whole call, or the error of each event that has one.
type CallResult = Result<Vec<Option<Status>>, Box<Status>>;

async fn call_publish(client: &Client, rows: &[OutboxRow], until: Instant) -> CallResult {
    let events = rows.iter().map(|row| row.event.clone()).collect();
    let response = Box::pin(client.publish_batch(PublishBatchRequest { events }));
    let unavailable = |reason: &str| Box::new(Status::unavailable(reason));
    let results = match timeout_at(until, response).await {
        Ok(Ok(response)) if response.results.len() == rows.len() => response.results,
        Ok(Ok(_)) => {
            return Err(unavailable(
                "the response does not have one result for each event",
            ));
        }
        Ok(Err(error)) => {
            let status = error.status().cloned().map(Box::new);
            return Err(status.unwrap_or_else(|| unavailable(&error.to_string())));
        }
        Err(_) => return Err(unavailable("the cluster did not respond in time")),
    };
    let errors = results.into_iter().map(|item| match item.result {
        Some(publish_result::Result::Accepted(_)) => None,
        Some(publish_result::Result::Error(error)) => Some(failure::from_message(&error)),
        None => Some(Status::unknown("the node returned no result for this event")),
    });
    Ok(errors.collect())
}

fn row_outcomes(rows: &[OutboxRow], result: &CallResult) -> Vec<RowOutcome> {
    let outcome = |index: usize, row: &OutboxRow| match result {
        Ok(errors) => match &errors[index] {
            None => RowOutcome::Published,
            Some(status) if matches!(status.code(), Code::InvalidArgument | Code::AlreadyExists) => {
                // The event's position in the batch means nothing to the reader of the table.
                RowOutcome::Rejected(describe_status(status).replace(&format!("events[{index}]."), ""))
            }
            Some(status) => classify_transient_error(row, status),
        },
        // The error of a whole call does not prove that any single row is invalid.
        Err(status) if failure::reason(status).is_some() => classify_transient_error(row, status),
        Err(status) => RowOutcome::Unavailable(describe_status(status)),
    };
    let rows = rows.iter().enumerate();
    rows.map(|(index, row)| outcome(index, row)).collect()
}

/// Decides which rows wait after an error that a retry may fix.
fn classify_transient_error(row: &OutboxRow, status: &Status) -> RowOutcome {
    let tenant = row.event.tenant.clone();
    let key = &row.event.ordering_key;
    let error = describe_status(status);
    match failure::reason(status)
        .as_deref()
        .and_then(Reason::named)
        .copied()
    {
        Some(reasons::QUOTA_EXCEEDED) => {
            RowOutcome::Held(BackoffScope::Tenant(tenant), failure::retry_after(status), error)
        }
        Some(reasons::TENANT_NOT_FOUND | reasons::TENANT_DELETING | reasons::NOT_ALLOWED) => {
            RowOutcome::Held(BackoffScope::Tenant(tenant), None, error)
        }
        Some(
            reasons::NO_QUORUM
            | reasons::CLUSTER_NOT_FORMED
            | reasons::CLUSTER_RESTORED
            | reasons::DISK_RESERVE
            | reasons::NODE_STOPPING
            | reasons::TLS_REQUIRED
            | reasons::API_KEY_REQUIRED
            | reasons::API_KEY_INVALID
            | reasons::API_KEYS_UNCONFIRMED,
        ) => RowOutcome::Unavailable(error),
        _ if key.is_empty() => RowOutcome::Held(BackoffScope::Row(row.sequence), None, error),
        _ => RowOutcome::Held(BackoffScope::Key(tenant, key.clone()), None, error),
    }
}

fn describe_status(status: &Status) -> String {
    match failure::reason(status) {
        Some(reason) => format!("{reason}: {}", status.message()),
        None => status.message().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use pushrail_api::v1::NewEvent;
    use tonic_types::{ErrorDetails, StatusExt as _};

    use super::*;

    fn row(sequence: i64, key: &str, bytes: i64) -> OutboxRow {
        let event = NewEvent {
            tenant: "acme".to_owned(),
            ordering_key: key.to_owned(),
            ..NewEvent::default()
        };
        OutboxRow {
            sequence,
            bytes,
            event,
            other_time: None,
        }
    }

    fn status(code: Code, reason: &str) -> Status {
        let details =
            ErrorDetails::with_error_info(reason, failure::DOMAIN, HashMap::<String, String>::new());
        Status::with_error_details(code, "failed", details)
    }

    #[test]
    fn transient_error_holds_narrowest_scope() {
        let scope = |key: &str, reason: &str| match classify_transient_error(
            &row(7, key, 1),
            &status(Code::Unavailable, reason),
        ) {
            RowOutcome::Held(scope, ..) => Some(scope),
            RowOutcome::Published | RowOutcome::Rejected(_) | RowOutcome::Unavailable(_) => None,
        };

        assert_eq!(scope("", "NODE_BUSY"), Some(BackoffScope::Row(7)));
        assert_eq!(
            scope("k", "NODE_BUSY"),
            Some(BackoffScope::Key("acme".to_owned(), "k".to_owned()))
        );
        assert_eq!(
            scope("k", "QUOTA_EXCEEDED"),
            Some(BackoffScope::Tenant("acme".to_owned()))
        );
        assert_eq!(scope("k", "NO_QUORUM"), None);
    }

    #[test]
    fn only_per_event_error_rejects_row() {
        let rows = [row(7, "", 1)];
        let invalid = status(Code::InvalidArgument, "FIELD_INVALID");

        let single = row_outcomes(&rows, &Ok(vec![Some(invalid.clone())]));
        let whole = row_outcomes(&rows, &Err(Box::new(invalid)));

        assert_eq!(
            single[0],
            RowOutcome::Rejected("FIELD_INVALID: failed".to_owned())
        );
        assert!(matches!(whole[0], RowOutcome::Held(..)), "{whole:?}");
    }

    #[test]
    fn batches_respect_row_and_byte_limits() {
        let lengths = |count: i64, bytes: i64| {
            let rows: Vec<OutboxRow> = (0..count).map(|sequence| row(sequence, "", bytes)).collect();
            split_into_batches(&rows)
                .into_iter()
                .map(<[_]>::len)
                .collect::<Vec<_>>()
        };

        assert_eq!(lengths(501, 1), [250, 250, 1]);
        assert_eq!(lengths(7, 1024 * 1024), [3, 3, 1]);
    }
}
