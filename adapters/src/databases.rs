//! Database destinations, which store a row or a document for each event, or for each key of the customer's.

use std::time::{Duration, Instant};

use bytes::Bytes;
use pushrail_model::limits;
use pushrail_model::outcome::Observed;
use pushrail_model::time::Span;
use tokio::time::timeout;

use crate::adapter::{SendFault, SendResult};
use crate::net::SendError;
use crate::send::GRACE;

mod buffers;
pub mod mongodb;
pub mod mysql;
pub mod postgres;
mod upsert;

/// The explanation of a server's error for a null in a `NOT NULL` column.
const NULL_REJECTED: &str = "a `NOT NULL` column has no value; allow null in the column, or give it a default and \
                             leave it out of `columns`";

/// Converts a statement's result to a `SendResult`. A server's error message can quote the event. The message is
/// therefore stored as the response excerpt, not as the attempt's detail, which must not contain payloads.
fn to_send_result(started_at: Instant, remote: String, outcome: Result<(), SendError>) -> SendResult {
    let reply = match outcome {
        Ok(()) => SendResult::default(),
        Err(SendError {
            fault: SendFault::Code(code),
            detail,
        }) if code != upsert::NO_INDEX => {
            // Truncate the error message, because some servers repeat the whole statement in it.
            let kept = detail.len().min(limits::EXCERPT_FAILED_BYTES_MAX);
            SendResult {
                observed: Observed {
                    detail: format!("the server returned error {code}"),
                    excerpt_cut: kept < detail.len(),
                    excerpt: Bytes::from(detail).slice(..kept),
                    ..Observed::default()
                },
                fault: Some(SendFault::Code(code)),
                ..SendResult::default()
            }
        }
        Err(SendError { fault, detail }) => SendResult::from_fault(fault, &detail),
    };
    SendResult {
        observed: Observed {
            remote,
            ..reply.observed
        },
        duration: Span::from_duration(started_at.elapsed()),
        ..reply
    }
}

/// Cancels a statement that exceeded `limit` by running `cancellation`, and returns the attempt's failure.
///
/// This function waits briefly for the cancellation to finish. The cancellation connects through the node's relay (a
/// local proxy), which may close when the attempt ends. A cancellation that takes longer continues in the background.
async fn cancel_after_timeout(
    server: &str,
    limit: Duration,
    cancellation: impl Future<Output = ()> + Send + 'static,
) -> SendError {
    timeout(GRACE / 2, tokio::spawn(timeout(limit, cancellation)))
        .await
        .ok();
    SendError {
        fault: SendFault::Timeout,
        detail: format!("no response from {server} within {limit:?}"),
    }
}

fn login_timeout_error(server: &str) -> SendError {
    SendError {
        fault: SendFault::ConnectTimeout,
        detail: format!("{server} did not complete the login in time"),
    }
}

/// Returns a URL's host in the form that certificates use, which has no brackets around an IPv6 address.
fn tls_server_name(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}
