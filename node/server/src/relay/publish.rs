//! Publishes the rows of a round in concurrent batches, and decides what each response means for its row.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use pushrail_api::v1::{PublishBatchRequest, publish_result};
use pushrail_api::{Client, failure};
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

use crate::relay::holds::Scope;
use crate::relay::outbox::Row;

/// The maximum rows and bytes of one call. Both leave a margin below a node's limits.
const BATCH_ROWS_MAX: usize = 250;
const BATCH_BYTES_MAX: i64 = 3 * 1024 * 1024;
/// The time limit for a round's calls. The database closes a session that is idle for 30 s.
const PUBLISH_WITHIN: Duration = Duration::from_secs(20);

/// What happens to a row after a call.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The event was acknowledged, so the row is deleted.
    Published,
    /// No retry can succeed, so the row keeps this error.
    Rejected(String),
    /// These rows wait, for the cluster's suggested delay if there is one, while other rows continue.
    Held(Scope, Option<Duration>, String),
    /// The error affects all rows, so the relay pauses.
    Unavailable(String),
}

/// Publishes rows, and returns the outcome of each.
pub(super) async fn publish<'a>(client: &Client, rows: &'a [Row]) -> Vec<(&'a Row, Outcome)> {
    let until = Instant::now() + PUBLISH_WITHIN;
    let calls = batches(rows)
        .into_iter()
        .map(|batch| publish_batch(client, batch, until));
    join_all(calls).await.into_iter().flatten().collect()
}

fn batches(rows: &[Row]) -> Vec<Vec<&Row>> {
    let mut batches: Vec<Vec<&Row>> = Vec::new();
    let mut bytes = 0;
    for row in rows {
        bytes += row.bytes;
        match batches.last_mut() {
            Some(batch) if batch.len() < BATCH_ROWS_MAX && bytes <= BATCH_BYTES_MAX => batch.push(row),
            Some(_) | None => {
                bytes = row.bytes;
                batches.push(vec![row]);
            }
        }
    }
    batches
}

async fn publish_batch<'a>(client: &Client, batch: Vec<&'a Row>, until: Instant) -> Vec<(&'a Row, Outcome)> {
    let result = call(client, &batch, until).await;
    if !matches!(&result, Err(status) if status.code() == Code::PermissionDenied) {
        return outcomes(&batch, &result);
    }
    // A node denies the whole batch if the API key lacks access to one of its tenants. A call for each tenant shows
    // which tenants have to wait.
    let mut tenants: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    for row in batch {
        tenants.entry(&row.event.tenant).or_default().push(row);
    }
    let mut all = Vec::new();
    for rows in tenants.values() {
        all.extend(outcomes(rows, &call(client, rows, until).await));
    }
    all
}

/// The result of a call: the error of the whole call, or the error of each event that has one.
type CallResult = Result<Vec<Option<Status>>, Box<Status>>;

async fn call(client: &Client, rows: &[&Row], until: Instant) -> CallResult {
    let events = rows.iter().map(|row| row.event.clone()).collect();
    let response = Box::pin(client.publish_batch(PublishBatchRequest { events }));
    let unavailable = |why: &str| Box::new(Status::unavailable(why));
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
    let errors = results.into_iter().map(|one| match one.result {
        Some(publish_result::Result::Accepted(_)) => None,
        Some(publish_result::Result::Error(error)) => Some(failure::from_message(&error)),
        None => Some(Status::unknown("the node returned no result for this event")),
    });
    Ok(errors.collect())
}

fn outcomes<'a>(rows: &[&'a Row], result: &CallResult) -> Vec<(&'a Row, Outcome)> {
    let outcome = |index: usize, row: &Row| match result {
        Ok(errors) => match &errors[index] {
            None => Outcome::Published,
            Some(status) if matches!(status.code(), Code::InvalidArgument | Code::AlreadyExists) => {
                // The event's position in the batch means nothing to the reader of the table.
                Outcome::Rejected(describe(status).replace(&format!("events[{index}]."), ""))
            }
            Some(status) => transient(row, status),
        },
        // The error of a whole call does not prove that any single row is invalid.
        Err(status) if failure::reason(status).is_some() => transient(row, status),
        Err(status) => Outcome::Unavailable(describe(status)),
    };
    let rows = rows.iter().enumerate();
    rows.map(|(index, row)| (*row, outcome(index, row))).collect()
}

/// Decides which rows wait after an error that a retry may fix.
fn transient(row: &Row, status: &Status) -> Outcome {
    let (tenant, key, error) = (
        row.event.tenant.clone(),
        &row.event.ordering_key,
        describe(status),
    );
    match failure::reason(status).unwrap_or_default().as_str() {
        "QUOTA_EXCEEDED" => Outcome::Held(Scope::Tenant(tenant), failure::retry_after(status), error),
        "TENANT_NOT_FOUND" | "TENANT_DELETING" | "NOT_ALLOWED" => {
            Outcome::Held(Scope::Tenant(tenant), None, error)
        }
        "NO_QUORUM"
        | "CLUSTER_NOT_FORMED"
        | "CLUSTER_RESTORED"
        | "DISK_RESERVE"
        | "NODE_STOPPING"
        | "TLS_REQUIRED"
        | "API_KEY_REQUIRED"
        | "API_KEY_INVALID"
        | "API_KEYS_UNCONFIRMED" => Outcome::Unavailable(error),
        _ if key.is_empty() => Outcome::Held(Scope::Row(row.sequence), None, error),
        _ => Outcome::Held(Scope::Key(tenant, key.clone()), None, error),
    }
}

fn describe(status: &Status) -> String {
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

    fn row(sequence: i64, key: &str, bytes: i64) -> Row {
        let event = NewEvent {
            tenant: "acme".to_owned(),
            ordering_key: key.to_owned(),
            ..NewEvent::default()
        };
        Row {
            sequence,
            bytes,
            event,
        }
    }

    fn status(code: Code, reason: &str) -> Status {
        let details =
            ErrorDetails::with_error_info(reason, failure::DOMAIN, HashMap::<String, String>::new());
        Status::with_error_details(code, "failed", details)
    }

    #[test]
    fn a_transient_error_holds_back_as_few_rows_as_possible() {
        let scope =
            |key: &str, reason: &str| match transient(&row(7, key, 1), &status(Code::Unavailable, reason)) {
                Outcome::Held(scope, ..) => Some(scope),
                Outcome::Published | Outcome::Rejected(_) | Outcome::Unavailable(_) => None,
            };

        assert_eq!(scope("", "NODE_BUSY"), Some(Scope::Row(7)));
        assert_eq!(
            scope("k", "NODE_BUSY"),
            Some(Scope::Key("acme".to_owned(), "k".to_owned()))
        );
        assert_eq!(
            scope("k", "QUOTA_EXCEEDED"),
            Some(Scope::Tenant("acme".to_owned()))
        );
        assert_eq!(scope("k", "NO_QUORUM"), None);
    }

    #[test]
    fn only_an_error_for_the_event_itself_rejects_a_row() {
        let (row, invalid) = (row(7, "", 1), status(Code::InvalidArgument, "FIELD_INVALID"));

        let single = outcomes(&[&row], &Ok(vec![Some(invalid.clone())]));
        let whole = outcomes(&[&row], &Err(Box::new(invalid)));

        assert_eq!(single[0].1, Outcome::Rejected("FIELD_INVALID: failed".to_owned()));
        assert!(matches!(whole[0].1, Outcome::Held(..)), "{whole:?}");
    }

    #[test]
    fn a_batch_is_limited_by_rows_and_by_bytes() {
        let lengths = |count: i64, bytes: i64| {
            let rows: Vec<Row> = (0..count).map(|sequence| row(sequence, "", bytes)).collect();
            batches(&rows).iter().map(Vec::len).collect::<Vec<_>>()
        };

        assert_eq!(lengths(501, 1), [250, 250, 1]);
        assert_eq!(lengths(7, 1024 * 1024), [3, 3, 1]);
    }
}
