//! Deletes expired events. The tenants take turns, so that one tenant's backlog does not delay the others.

use std::collections::VecDeque;

use futures::future::try_join_all;
use pushrail_machine::command::Command;
use pushrail_machine::query::upkeep::events::ExpiredEventSearch;

use crate::upkeep::{COMMANDS_IN_FLIGHT, RetentionError, RetentionRun};

/// Deletes all expired events, except for those that must be retained. Returns the number of deleted events.
pub(super) async fn delete_expired(retention: &RetentionRun) -> Result<u64, RetentionError> {
    let mut dropped = 0;
    let mut search = ExpiredEventSearch::new(retention.now);
    let mut waiting: VecDeque<_> = retention.tenants.iter().copied().collect();
    while !waiting.is_empty() {
        let steps;
        (steps, search, waiting) = retention
            .query(move |_, read, _| {
                let mut steps = Vec::new();
                while steps.len() < COMMANDS_IN_FLIGHT
                    && let Some(tenant) = waiting.pop_front()
                {
                    steps.extend(search.next_step(read, &tenant)?.map(|step| (tenant, step)));
                }
                Ok((steps, search, waiting))
            })
            .await?;
        let proposals = steps.into_iter().map(|(tenant, step)| async move {
            let result = retention
                .propose_deletion("events", Command::DropEvents(step.command))
                .await;
            // If a command changes nothing, its tenant waits for the next run.
            result.map(|result| (result.dropped, (step.more && result.moved).then_some(tenant)))
        });
        for (count, unfinished) in try_join_all(proposals).await? {
            dropped += count;
            waiting.extend(unfinished);
        }
    }
    Ok(dropped)
}
