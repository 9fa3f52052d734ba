//! Takes a replica down, in order; one that is dropped ends as by a crash.

use std::sync::PoisonError;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::timeout;

use super::Parts;
use crate::leadership::candidates;

/// How long another node may take to become the leader in our place.
const HAND_OVER: Duration = Duration::from_secs(1);
/// How long peers' open calls may take to end.
const LET_GO: Duration = Duration::from_secs(2);

impl Parts {
    /// Order: the batcher first, so that nobody is promised anything more; the core before the state is flushed.
    pub(crate) async fn stop(&self) {
        self.hand_over().await;
        self.stop.cancel();
        if let Err(error) = self.state.raft().shutdown().await {
            tracing::warn!(%error, "the consensus core did not end in order");
        }
        self.tasks.close();
        if timeout(LET_GO, self.tasks.wait()).await.is_err() {
            tracing::warn!("some calls between peers did not end in time");
        }
        let runtime = self.runtime.lock().unwrap_or_else(PoisonError::into_inner).take();
        let log = self.log.lock().unwrap_or_else(PoisonError::into_inner).take();
        let state = self.state.clone();
        let closing = tokio::task::spawn_blocking(move || {
            if let Err(error) = state.flush() {
                // Harmless: what is lost is applied again from the log.
                tracing::warn!(%error, "the state was not flushed");
            }
            state.cancel_rewrites();
            drop((state, log));
            if let Some(runtime) = runtime {
                runtime.shutdown_timeout(LET_GO);
            }
        });
        if closing.await.is_err() {
            tracing::warn!("closing the state panicked");
        }
        // The data directory may be used by another process now.
        self.dir.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// A leader gives way to the best of its followers, so that nobody has to find out that it is gone.
    async fn hand_over(&self) {
        let raft = self.state.raft();
        let mut others = candidates::others(raft, &self.lease_table, self.clock.monotonic());
        // Whoever is about to stop, too, is no candidate; where all are, nobody leads any more.
        others.retain(|candidate| !candidate.leaving);
        let Some(candidate) = candidates::best(&others) else {
            return;
        };
        let candidate = candidate.node;
        if raft.trigger().transfer_leader(candidate.0).await.is_err() {
            return;
        }
        let mut server = raft.server_metrics();
        let given = async {
            while server.borrow_watched().current_leader == Some(self.node.0) {
                if server.changed().await.is_err() {
                    return;
                }
            }
        };
        if timeout(HAND_OVER, given).await.is_err() {
            tracing::info!(node = %candidate, "the leadership was not taken over in time");
        }
    }
}

impl Drop for Parts {
    /// A replica that was not stopped ends as by a crash: whatever was not flushed is applied again. It waits for the
    /// core's threads all the same, since the database must not close while the process already ends.
    fn drop(&mut self) {
        self.stop.cancel();
        let runtime = self
            .runtime
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let Some(runtime) = runtime {
            self.state.cancel_rewrites();
            // From a thread of its own: where tasks run, a runtime may not be waited for.
            let ending = std::thread::spawn(move || runtime.shutdown_timeout(LET_GO));
            ending.join().ok();
        }
    }
}
