//! The results of applying an entry: a response for each batch, and hints for the shards' owners.

use pushrail_model::hint::Hint;
use pushrail_model::ids::LogIndex;
use pushrail_model::response::Response;

/// The result of applying one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApplyResult {
    /// One result for each batch of the entry, in order.
    pub results: Vec<BatchResult>,
    /// Notifications for the shards' owners, for example that a delivery is due or a destination has changed.
    pub hints: Vec<Hint>,
}

/// The result of applying one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchResult {
    /// The batch was applied, by this entry or an earlier one.
    Applied(BatchResponses),
    /// The batch was ignored, because its sender no longer waits for a response or has restarted since it sent the
    /// batch.
    Retired,
}

/// The responses to the commands of one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchResponses {
    /// The index of the log entry in which the batch was applied. Any state that has reached this index includes the
    /// batch's effects.
    pub index: LogIndex,
    /// One response for each command, in order.
    pub responses: Vec<Response>,
}
