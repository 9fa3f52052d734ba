//! The results of applying an entry: a response for each batch, and hints for the shards' owners.

use pushrail_model::hint::Hint;
use pushrail_model::ids::LogIndex;
use pushrail_model::response::Response;

/// The result of applying one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// One result for each batch of the entry, in order.
    pub answers: Vec<BatchAnswer>,
    /// Hints about new work.
    pub hints: Vec<Hint>,
}

/// The result of applying one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchAnswer {
    /// The batch was applied, by this entry or an earlier one.
    Answered(Answers),
    /// The batch was ignored, because it is older than its sender's lowest open batch or comes from an earlier boot.
    Retired,
}

/// The responses to the commands of one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answers {
    /// The index of the entry that applied the batch. Any state that has applied it includes the batch's effects.
    pub index: LogIndex,
    /// One response for each command, in order.
    pub responses: Vec<Response>,
}
