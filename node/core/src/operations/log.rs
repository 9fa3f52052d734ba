//! A trait for the part of replication that publishing needs. Tests replace it with an in-memory state, which can also
//! simulate replication lag.

use std::time::Duration;

use pushrail_machine::command::Command;
use pushrail_machine::store::StoreReader;
use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;
use pushrail_raft::error::{ProposeError, ReadError};
use pushrail_raft::replica::{AppliedProposal, Replica};
use pushrail_raft::state::view::{Freshness, StateView};
use tokio::time::Instant;

/// The replicated log.
pub(crate) trait ReplicatedLog: Sync {
    /// A view of this node's state.
    type View: StoreReader + Send;

    /// This node's current state.
    fn view(&self) -> Self::View;

    /// Returns this node's estimate of the current time on the replicated state's clock.
    fn now(&self) -> Timestamp;

    /// Signals that a command is about to be proposed. The signal lasts until the returned guard is dropped.
    fn announce_proposal(&self) -> impl Send;

    /// Proposes a command to the cluster. It is not sent to the leader after `deadline`.
    fn propose(
        &self,
        command: Command,
        deadline: Instant,
    ) -> impl Future<Output = Result<AppliedProposal, ProposeError>> + Send;

    /// Waits until this node has applied `index`.
    fn await_applied(
        &self,
        index: LogIndex,
        time_limit: Duration,
    ) -> impl Future<Output = Result<(), ReadError>> + Send;

    /// Waits until this node has applied everything that was acknowledged before the call.
    fn catch_up(&self) -> impl Future<Output = Result<(), ReadError>> + Send;
}

impl ReplicatedLog for Replica {
    type View = StateView;

    fn view(&self) -> StateView {
        Self::view(self)
    }

    fn now(&self) -> Timestamp {
        self.lease().state_time_now()
    }

    fn announce_proposal(&self) -> impl Send {
        Self::announce_upcoming_proposal(self)
    }

    async fn propose(&self, command: Command, deadline: Instant) -> Result<AppliedProposal, ProposeError> {
        // Box the future, because it is large and would otherwise increase the size of every caller's future.
        Box::pin(self.propose_with_deadline(command, deadline)).await
    }

    async fn await_applied(&self, index: LogIndex, time_limit: Duration) -> Result<(), ReadError> {
        Box::pin(Self::await_applied(self, index, time_limit)).await
    }

    async fn catch_up(&self) -> Result<(), ReadError> {
        Box::pin(self.read(Freshness::Linearizable, |_| ()))
            .await
            .map(|_| ())
    }
}
