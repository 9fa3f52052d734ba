//! Deletes old records of denied requests.

use pushrail_machine::command::{Command, RecordDenied};
use pushrail_machine::query::api_keys;

use crate::upkeep::{RetentionError, RetentionRun};

/// Deletes old records, if there are any.
pub(super) async fn delete_expired(retention: &RetentionRun) -> Result<(), RetentionError> {
    let is_due = retention.query(|_, read, now| api_keys::has_expired_denials(read, now));
    if !is_due.await? {
        return Ok(());
    }
    let command = Command::RecordDenied(RecordDenied {
        node: retention.replica.node_id(),
        minute: api_keys::epoch_minute(retention.now),
        denied: Vec::new(),
    });
    let proposed = retention.replica.propose_as_leader(retention.term, command).await;
    proposed.map(drop).map_err(|_| RetentionError::Rejected)
}
