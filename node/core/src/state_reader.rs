//! Reads the state for background tasks, which stop the node if a read fails.

use pushrail_machine::store::StoreError;
use pushrail_raft::replica::Replica;
use pushrail_raft::state::view::StateView;

use crate::telemetry::error_chain;

/// Reads this node's current state on a blocking thread.
pub(crate) async fn read_state<T: Send + 'static>(
    replica: &Replica,
    query: impl FnOnce(&StateView) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, String> {
    let view = replica.view();
    match tokio::task::spawn_blocking(move || query(&view)).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(error_chain(&error)),
        Err(error) => Err(error.to_string()),
    }
}
