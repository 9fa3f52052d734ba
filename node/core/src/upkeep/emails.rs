//! Deletes old records of emails.

use pushrail_machine::command::{Command, DropEmails};
use pushrail_machine::query::emails;

use crate::upkeep::{RetentionError, RetentionRun};

/// Deletes old records, if there are any.
pub(super) async fn delete_expired(retention: &RetentionRun) -> Result<(), RetentionError> {
    loop {
        let keys = retention.query(|_, read, now| emails::expired(read, now)).await?;
        if keys.is_empty() {
            return Ok(());
        }
        let command = Command::DropEmails(DropEmails { keys });
        retention.propose_and_pause("emails", command).await?;
    }
}
