//! The `pushrail.v1.Maintenance` service, which serves backups, resumes a restored cluster and compares the nodes'
//! states.

mod backups;
mod incremental;
mod preview;

use pushrail_api::v1::{self, VerificationOutcome, maintenance_server};
use pushrail_machine::command::{Command, ResumeCluster, VerifyState};
use pushrail_raft::replica::AppliedProposal;
use pushrail_raft::state::verification::{ComparisonOutcome, StateComparison};
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::grpc::caller;
use crate::grpc::maintenance::backups::ActiveBackups;
use crate::grpc::rpc::{RpcResult, read_result_to_response};
use crate::operations::ApiOperations;
use crate::operations::error::read_back_error;
use crate::operations::settings::CALL_TIMEOUT;
use crate::operations::status;

/// Backs up, resumes and verifies the cluster.
pub(super) struct MaintenanceService {
    operations: ApiOperations,
    backups: ActiveBackups,
}

impl MaintenanceService {
    /// Creates the service.
    pub(super) fn new(operations: &ApiOperations) -> Self {
        Self {
            operations: operations.clone(),
            backups: ActiveBackups::new(),
        }
    }

    /// Proposes a command, and waits until this node has applied it.
    async fn propose_and_await_apply(&self, command: Command) -> Result<AppliedProposal, Status> {
        let deadline = Instant::now() + CALL_TIMEOUT;
        let proposed = self
            .operations
            .propose(command, deadline)
            .await
            .map_err(status::from_write_error)?;
        let remaining = deadline.saturating_duration_since(Instant::now());
        let applied = self
            .operations
            .replica()
            .await_applied(proposed.index, remaining)
            .await;
        applied.map_err(|error| status::from_write_error(read_back_error(error.into())))?;
        Ok(proposed)
    }
}

#[tonic::async_trait]
impl maintenance_server::Maintenance for MaintenanceService {
    async fn start_backup(
        &self,
        request: Request<v1::StartBackupRequest>,
    ) -> RpcResult<v1::StartBackupResponse> {
        let actor = caller::request_actor(&self.operations, &request).map_err(status::from_read_error)?;
        let started = self
            .backups
            .start(&self.operations, request.into_inner())
            .await
            .map_err(status::from_read_error)?;
        tracing::info!(actor = actor.name, address = actor.address, "backup started");
        Ok(Response::new(started))
    }

    async fn read_backup(
        &self,
        request: Request<v1::ReadBackupRequest>,
    ) -> RpcResult<v1::ReadBackupResponse> {
        read_result_to_response(self.backups.read(request.into_inner()).await)
    }

    async fn finish_backup(
        &self,
        request: Request<v1::FinishBackupRequest>,
    ) -> RpcResult<v1::FinishBackupResponse> {
        self.backups.finish(
            request.get_ref(),
            self.operations.replica().lease().wall_time_now(),
        );
        Ok(Response::new(v1::FinishBackupResponse {}))
    }

    async fn preview_resume(
        &self,
        _: Request<v1::PreviewResumeRequest>,
    ) -> RpcResult<v1::PreviewResumeResponse> {
        let now = self.operations.replica().lease().wall_time_now();
        let queried = self
            .operations
            .query(Freshness::Linearizable, move |view| {
                preview::build_resume_preview(view, now)
            })
            .await;
        Ok(Response::new(queried.map_err(status::from_read_error)?.value))
    }

    async fn resume(
        &self,
        request: Request<v1::ResumeClusterRequest>,
    ) -> RpcResult<v1::ResumeClusterResponse> {
        let actor =
            Some(caller::request_actor(&self.operations, &request).map_err(status::from_write_error)?);
        let proposed = self
            .propose_and_await_apply(Command::ResumeCluster(ResumeCluster { actor }))
            .await?;
        Ok(Response::new(v1::ResumeClusterResponse {
            token: proposed.token.to_string(),
        }))
    }

    async fn verify(&self, _: Request<v1::VerifyClusterRequest>) -> RpcResult<v1::VerifyClusterResponse> {
        let proposed = self
            .propose_and_await_apply(Command::VerifyState(VerifyState))
            .await?;
        Ok(Response::new(v1::VerifyClusterResponse {
            index: proposed.index.0,
        }))
    }

    async fn get_verification(
        &self,
        _: Request<v1::GetVerificationRequest>,
    ) -> RpcResult<v1::GetVerificationResponse> {
        let latest = self.operations.replica().last_state_comparison();
        Ok(Response::new(
            latest.as_ref().map(comparison_to_proto).unwrap_or_default(),
        ))
    }
}

fn comparison_to_proto(comparison: &StateComparison) -> v1::GetVerificationResponse {
    let outcome = match comparison.outcome() {
        ComparisonOutcome::Running => VerificationOutcome::Running,
        ComparisonOutcome::Agreed => VerificationOutcome::Agreed,
        ComparisonOutcome::Incomplete => VerificationOutcome::Incomplete,
        ComparisonOutcome::Diverged => VerificationOutcome::Diverged,
        ComparisonOutcome::NoMajority => VerificationOutcome::NoMajority,
    };
    let digests = comparison.digests.iter().map(|(node, digest)| v1::MemberDigest {
        node: node.0,
        digest: digest.map(|digest| digest.to_string()),
        differs: comparison.differs_from_majority(*node),
    });
    v1::GetVerificationResponse {
        index: comparison.index.0,
        outcome: outcome.into(),
        digests: digests.collect(),
    }
}
