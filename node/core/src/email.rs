//! Sends email to tenants' contacts. The notice task queues each email in the replicated state, and a separate task on
//! the leader sends it, so a slow SMTP server delays nothing else. If the leader fails before it records the result,
//! the next leader sends the email again with the same `Message-ID`.

pub mod smtp;
mod text;

use std::time::Duration;

use ::metrics::counter;
use futures::future::{join_all, try_join_all};
use pushrail_machine::command::{Command, QueueEmail, RecordEmail};
use pushrail_machine::query::emails::{self, StoredEmail};
use pushrail_machine::query::portal;
use pushrail_model::email::{EmailProgress, EmailState, RETRY_WINDOW};
use pushrail_model::response::Response;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::replica::Replica;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;
use tracing::warn;

use crate::email::smtp::{Mailer, SendError};
use crate::metrics::EMAILS_TOTAL;
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::publish::PUBLISH_TIMEOUT;
use crate::state_reader::read_state;

/// How often the leader checks for due emails.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many emails are sent at once. Providers allow only a few connections per account.
const CONNECTIONS_MAX: usize = 8;
/// How many commands that queue emails are proposed at once. More would delay publish calls.
const PROPOSALS_MAX: usize = 32;
/// The delay before the first retry, which doubles with each attempt.
const RETRY_DELAY_MIN: Span = Span::from_secs(5);
/// The longest delay between attempts, and so between a repair of the server and the last waiting email.
const RETRY_DELAY_MAX: Span = Span::from_secs(30 * 60);

/// Queues emails for the tenants that have contacts. It is safe to repeat the call after an error.
pub(crate) async fn queue(operations: &ApiOperations, commands: Vec<QueueEmail>) -> Result<(), ApiError> {
    if commands.is_empty() {
        return Ok(());
    }
    let query = operations.query(Freshness::Linearizable, move |view| {
        let mut with_contacts = Vec::new();
        for command in commands {
            if !emails::contacts(view, command.partition, command.tenant)?.is_empty() {
                with_contacts.push(Command::QueueEmail(command));
            }
        }
        Ok(with_contacts)
    });
    for chunk in query.await?.value.chunks(PROPOSALS_MAX) {
        let deadline = Instant::now() + PUBLISH_TIMEOUT;
        let proposals: Vec<_> = chunk
            .iter()
            .map(|command| operations.propose(command.clone(), deadline))
            .collect();
        for proposed in try_join_all(proposals).await? {
            if let Response::Swept { dropped: 1.., .. } = proposed.response {
                counter!(EMAILS_TOTAL, "outcome" => "limited").increment(1);
            }
        }
    }
    Ok(())
}

/// Sends due emails while this node is the leader, until the future is dropped. Returns only on a fatal error, with
/// the reason. The task also runs without a `mailer`, so that the emails of an earlier leader show why they are stuck.
pub(crate) async fn run(replica: Replica, mailer: Option<Mailer>) -> String {
    let mut from = Timestamp::ZERO;
    loop {
        match send_due(&replica, mailer.as_ref(), &mut from).await {
            Ok(0) => tokio::time::sleep(POLL_INTERVAL).await,
            Ok(_) => {}
            Err(reason) => return reason,
        }
    }
}

/// Handles the next due emails, and returns their number. No pending email is due before `from`.
async fn send_due(replica: &Replica, mailer: Option<&Mailer>, from: &mut Timestamp) -> Result<usize, String> {
    let Some(term) = sending_term(replica) else {
        return Ok(0);
    };
    let now = replica.lease().state_time_now();
    let start = *from;
    let is_due = move |stored: &StoredEmail| stored.email.progress.at <= now;
    let (first, next) = read_state(replica, move |view| emails::pending(view, start, 1)).await?;
    *from = next;
    // Order: catch up before selecting emails, because this node may not have applied the latest results yet.
    if !first.iter().any(is_due)
        || Box::pin(replica.read(Freshness::Linearizable, |_| ()))
            .await
            .is_err()
    {
        return Ok(0);
    }
    let (due, product) = read_state(replica, move |view| {
        let (pending, _) = emails::pending(view, next, CONNECTIONS_MAX)?;
        let mut due = Vec::new();
        for stored in pending.into_iter().filter(is_due) {
            due.push((stored.still_applies(view)?, stored));
        }
        Ok((due, portal::settings(view)?.name))
    })
    .await?;
    let product = product.as_str();
    let sends = due.into_iter().map(|(applies, stored)| async move {
        let mut progress = EmailProgress {
            at: now,
            ..stored.email.progress.clone()
        };
        if !applies {
            progress.state = EmailState::Cancelled;
        } else if now.since(stored.key.created) >= RETRY_WINDOW {
            progress.state = EmailState::Failed;
            if progress.error.is_empty() {
                progress.error = "no attempt was made within 24 hours".to_owned();
            }
        } else {
            let result = match mailer {
                Some(mailer) => mailer.send(&stored, product).await,
                None => Err(SendError::Transient(
                    "email.server is not set on the leader".to_owned(),
                )),
            };
            progress = after_attempt(progress.attempts, result, replica.lease().state_time_now());
        }
        record(replica, term, &stored, progress).await;
    });
    Ok(join_all(sends).await.len())
}

/// Returns this node's term if it is the leader of a cluster that may send.
fn sending_term(replica: &Replica) -> Option<u64> {
    let leadership = replica.leader_view()?;
    (!replica.is_paused_after_restore()).then_some(leadership.term)
}

fn after_attempt(earlier_attempts: u32, result: Result<(), SendError>, now: Timestamp) -> EmailProgress {
    let delay = Span(
        RETRY_DELAY_MIN
            .0
            .saturating_mul(2u64.saturating_pow(earlier_attempts)),
    );
    let (state, at, error) = match result {
        Ok(()) => (EmailState::Sent, now, String::new()),
        Err(SendError::Permanent(error)) => (EmailState::Failed, now, error),
        Err(SendError::Transient(error)) => {
            (EmailState::Pending, now.plus(delay.min(RETRY_DELAY_MAX)), error)
        }
    };
    EmailProgress {
        state,
        at,
        attempts: earlier_attempts + 1,
        error,
    }
}

async fn record(replica: &Replica, term: u64, stored: &StoredEmail, progress: EmailProgress) {
    let outcome = match progress.state {
        EmailState::Pending => "retried",
        EmailState::Sent => "sent",
        EmailState::Failed => "failed",
        EmailState::Cancelled => "cancelled",
    };
    counter!(EMAILS_TOTAL, "outcome" => outcome).increment(1);
    if matches!(progress.state, EmailState::Pending | EmailState::Failed) {
        // The error is not logged, because servers often quote the address in it.
        warn!(tenant = %stored.tenant.id, email = stored.id(), outcome, "an email was not sent; `pushrail emails list` shows why");
    }
    let command = Command::RecordEmail(RecordEmail {
        key: stored.key,
        progress,
    });
    // Keep trying, because the email would otherwise be sent again and again while the log rejects commands.
    while Box::pin(replica.propose(command.clone())).await.is_err() && sending_term(replica) == Some(term) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
