//! The rules that every history must satisfy. Each rule has its own file, with tests which check that the rule detects
//! deliberately broken histories.

use crate::checker::{IndexedHistory, RuleResult};

mod batch_isolation;
mod convergence;
mod due;
mod duplicates;
mod idempotency;
mod lost;
mod paused;
pub(crate) mod progress;
mod reads;
mod records;
mod restored;
mod unexpected_events;

#[cfg(test)]
pub(crate) mod fixtures;

/// One of Pushrail's guarantees, together with a check that finds violations of it in a history.
pub trait Rule {
    /// Returns a one-line statement of the promise.
    fn guarantee(&self) -> &'static str;

    /// Searches the history for violations.
    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult;
}

/// Returns all rules.
pub fn all_rules() -> Vec<Box<dyn Rule>> {
    vec![
        Box::new(lost::NoLossRule),
        Box::new(unexpected_events::OnlyPublishedEventsRule),
        Box::new(records::AttemptRecordsRule),
        Box::new(batch_isolation::BatchIsolationRule),
        Box::new(idempotency::IdempotencyRule),
        Box::new(due::RetryDelayRule),
        Box::new(paused::PauseRule),
        Box::new(reads::ReadConsistencyRule),
        Box::new(duplicates::DuplicatesRule),
        Box::new(restored::RestoreRule),
        Box::new(convergence::ConvergenceRule),
        Box::new(progress::ProgressRule),
    ]
}
