//! Expires dead letters whose retention period has ended.

use pushrail_machine::command::{Command, ExpireDeadLetters};
use pushrail_machine::query::upkeep::expired_dead_letters;
use pushrail_model::change::Actor;

use crate::upkeep::{RetentionError, RetentionRun, retained};

/// The actor name under which the change log records expired dead letters. The records have no client address for this
/// actor.
const ACTOR: &str = "retention";

/// Expires dead letters, and deletes the payloads that were kept only for them. Returns the number of dead letters.
pub(super) async fn expire(retention: &RetentionRun) -> Result<u64, RetentionError> {
    let mut expired = 0;
    let actor = Actor {
        name: ACTOR.to_owned(),
        address: String::new(),
        received_by: retention.replica.node_id(),
    };
    let mut from = Vec::new();
    loop {
        let commands;
        (commands, from) = retention
            .query(move |tenants, read, now| {
                let commands = expired_dead_letters::plan_dead_letter_expiry(read, tenants, now, &mut from)?;
                Ok((commands, from))
            })
            .await?;
        if commands.is_empty() {
            return Ok(expired);
        }
        for command in commands {
            let deliveries = command.letters.iter().map(|letter| letter.delivery).collect();
            let command = ExpireDeadLetters {
                actor: Some(actor.clone()),
                ..command
            };
            let result = retention
                .propose_deletion("dead_letters", Command::ExpireDeadLetters(command))
                .await?;
            expired += result.dropped;
            retained::recheck_events(retention, deliveries).await?;
        }
    }
}
