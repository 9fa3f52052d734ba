//! Shuts a node down gracefully. The node waits a limited time for other nodes that are shutting down at the same time.

use std::time::{Duration, Instant};

use pushrail_raft::config::LEASE_DURATION;
use pushrail_raft::replica::Replica;
use pushrail_raft::status::MemberStatus;
use tokio::time::{sleep, timeout};
use tracing::info;

use crate::delivery::OtherMemberPresence;
use crate::serve::RunningNode;

/// How long calls in progress may take to finish when the node stops. This is longer than any response takes.
const CALL_DRAIN_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a stopping node keeps trying to record attempts while it has no lease. This is twice as long as an election
/// takes.
const QUORUM_LOST_TIME: Duration = Duration::from_secs(3);
/// How often the lease and the other nodes are checked during shutdown.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl RunningNode {
    /// Stops in order: rejects new calls, hands over shards, finishes and records attempts, and flushes the state.
    pub async fn stop(self) {
        let limit = self.config.shutdown.limit;
        let started_at = Instant::now();
        info!(node = %self.config.node_id, ?limit, "node stopping");
        // Order: stop the supervisor first, so that it does not treat the tasks that now exit as failures.
        self.supervisor.allow_task_exits();
        self.readiness.mark_stopping();
        self.health_task.abort();
        self.services.report_stopping().await;
        self.replica.report_leaving();
        let other_members = if self.replica.status().members.len() > 1 {
            OtherMemberPresence::Some
        } else {
            OtherMemberPresence::None
        };
        // Order: stop the gRPC port and delivery before the replica, because calls in progress and finished attempts
        // still need it.
        let ((), _attempts) = tokio::join!(
            self.api_listener.stop(CALL_DRAIN_TIMEOUT.min(limit)),
            self.delivery
                .stop(limit, other_members, await_quorum_loss(self.replica.clone()))
        );
        if other_members == OtherMemberPresence::Some {
            await_other_stopping_nodes(&self.replica, limit.saturating_sub(started_at.elapsed())).await;
        }
        // Order: stop the HTTP port before the replica too, because HTTP calls need the replica. The port was kept open
        // up to this point so that it could serve health checks.
        self.http_listener.stop(CALL_DRAIN_TIMEOUT.min(limit)).await;
        self.guard.flush_denials().await;
        for task in &self.background {
            task.abort();
        }
        self.replica.stop().await;
        info!(node = %self.config.node_id, "node stopped");
    }
}

/// Keeps this node in the Raft cluster while other stopping nodes record their attempts. Without this node, they might
/// lack the majority that recording needs.
async fn await_other_stopping_nodes(replica: &Replica, limit: Duration) {
    replica.report_attempts_recorded();
    let others_record = async {
        // `cluster_status` fails if there is no leader. The majority is then already lost, so waiting does not help.
        while let Ok(status) = replica.cluster_status().await {
            let records = |member: &MemberStatus| {
                let report = member.report.as_ref().filter(|(_, ago)| *ago < LEASE_DURATION);
                report.is_some_and(|(report, _)| report.leaving && !report.attempts_recorded)
            };
            let me = replica.node_id();
            if !status
                .members
                .iter()
                .any(|member| member.node != me && records(member))
            {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    // Ignore a timeout. The other nodes have their own time limits for shutting down.
    timeout(limit, others_record).await.ok();
}

/// Resolves once this node has been without a majority for too long.
async fn await_quorum_loss(replica: Replica) {
    let mut since = Instant::now();
    while since.elapsed() < QUORUM_LOST_TIME {
        sleep(POLL_INTERVAL).await;
        if replica.lease().is_held() {
            since = Instant::now();
        }
    }
}
