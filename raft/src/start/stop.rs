//! Stops a replica gracefully. Dropping a replica without stopping it is equivalent to a crash.

use std::sync::PoisonError;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::timeout;

use super::ReplicaComponents;
use crate::leadership::candidates;

/// How long to wait for another node to take over leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for open peer calls to finish.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

impl ReplicaComponents {
    /// Stops the replica.
    /// Order: stop the batcher first, so that no more commands are accepted. Stop the Raft core before flushing the
    /// state.
    pub(crate) async fn stop(&self) {
        self.transfer_leadership().await;
        self.stop.cancel();
        if let Err(error) = self.state.raft().try_shutdown().await {
            tracing::warn!(%error, "the consensus core did not shut down cleanly");
        }
        self.tasks.close();
        if timeout(SHUTDOWN_TIMEOUT, self.tasks.wait()).await.is_err() {
            tracing::warn!("some calls between peers did not finish in time; continuing to shut down");
        }
        let runtime = self.runtime.lock().unwrap_or_else(PoisonError::into_inner).take();
        let log = self.log.lock().unwrap_or_else(PoisonError::into_inner).take();
        let state = self.state.clone();
        let closing = tokio::task::spawn_blocking(move || {
            if let Err(error) = state.flush() {
                // A failed flush is harmless, because unflushed entries are applied again from the log.
                tracing::warn!(%error, "failed to flush the state during shutdown; the unflushed entries will be applied again from \
                     the log");
            }
            state.cancel_rewrites();
            drop((state, log));
            if let Some(runtime) = runtime {
                runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
            }
        });
        if closing.await.is_err() {
            tracing::warn!("a panic occurred while closing the state store during shutdown");
        }
        // Release the data directory for other processes.
        self.dir.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// Transfers leadership to the best follower, so that the cluster does not have to wait for an election timeout.
    async fn transfer_leadership(&self) {
        let raft = self.state.raft();
        let mut others = candidates::list_candidates(raft, &self.lease_table, self.clock.monotonic());
        // Skip nodes that are also stopping. If all are, the cluster is left without a leader.
        others.retain(|candidate| !candidate.leaving);
        let Some(candidate) = candidates::best_candidate(&others) else {
            return;
        };
        let candidate = candidate.node;
        if raft.trigger().transfer_leader(candidate.0).await.is_err() {
            return;
        }
        let mut server = raft.server_metrics();
        let transferred = async {
            while server.borrow_watched().current_leader == Some(self.node.0) {
                if server.changed().await.is_err() {
                    return;
                }
            }
        };
        if timeout(TRANSFER_TIMEOUT, transferred).await.is_err() {
            tracing::info!(node = %candidate, "the leadership transfer timed out; continuing to shut down");
        }
    }
}

impl Drop for ReplicaComponents {
    /// Stops the replica without flushing, as a crash would, so unflushed entries are applied again at the next start.
    /// It still waits for the Raft core's threads, because the database must not close while the process is exiting.
    fn drop(&mut self) {
        self.stop.cancel();
        let runtime = self
            .runtime
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let Some(runtime) = runtime {
            self.state.cancel_rewrites();
            // Use a separate thread, because waiting for a runtime is not allowed in an async context.
            let ending = std::thread::spawn(move || runtime.shutdown_timeout(SHUTDOWN_TIMEOUT));
            ending.join().ok();
        }
    }
}
