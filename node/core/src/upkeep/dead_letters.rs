//! Expires dead letters whose retention period has ended.

use pushrail_machine::command::{Command, ExpireDeadLetters};
use pushrail_machine::query::upkeep::expired_dead_letters;
use pushrail_model::change::Actor;

use crate::upkeep::{RetentionError, RetentionRun};

/// The actor name under which the change log records expired dead letters. The records have no client address for this
/// actor.
const ACTOR: &str = "retention";

/// Expires dead letters; returns their number.
pub(super) async fn expire(retention: &RetentionRun) -> Result<u64, RetentionError> {
    let mut expired = 0;
    let actor = Actor {
        name: ACTOR.to_owned(),
        address: String::new(),
        received_by: retention.replica.node_id(),
    };
    loop {
        let commands = retention
            .query(|tenants, read, now| expired_dead_letters::plan_dead_letter_expiry(read, tenants, now))
            .await?;
        let mut moved = false;
        for command in commands {
            let command = ExpireDeadLetters {
                actor: Some(actor.clone()),
                ..command
            };
            let result = retention
                .propose_deletion("dead_letters", Command::ExpireDeadLetters(command))
                .await?;
            expired += result.dropped;
            moved |= result.moved;
        }
        // Stop if no command changed anything. Either no expired dead letters are left, or the state machine rejects
        // the remaining commands.
        if !moved {
            return Ok(expired);
        }
    }
}
