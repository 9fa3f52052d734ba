//! Replays, retries or discards deliveries. A request that lists individual deliveries is handled immediately. A bulk
//! request runs as a job.

use pushrail_machine::command::{CancelJob, Command, DiscardDeadLetters, SetJobState, StartJob, StartReplay};
use pushrail_machine::query::{self, config, delivery, jobs};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::ids::{DeliveryId, DestinationNo, TenantId};
use pushrail_model::job::{Job, JobKind};
use pushrail_model::replay::{DiscardOutcome, ReplayOutcome};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::replica::AppliedProposal;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::operations::Operations;
use crate::operations::error::{ApiError, applied_but};
use crate::operations::settings::removed_since;

/// A job and its destination's id.
#[derive(Clone, Debug)]
pub(crate) struct NamedJob {
    pub(crate) job: Job,
    /// The id of the job's destination. It is empty if the destination was deleted, or if the job covers the whole
    /// tenant.
    pub(crate) destination: String,
    /// If the job covers all of the tenant's destinations, this is the destination that it is currently processing.
    pub(crate) present_destination: String,
}

impl NamedJob {
    /// Looks up the destination's id.
    pub(crate) fn of(view: &dyn StoreReader, tenant: &Tenant, job: Job) -> Result<Self, StoreError> {
        let partition = Partition::for_tenant(&tenant.id);
        let name = |number| {
            let found = config::destination_by_number(view, partition, tenant.number, number)?;
            Ok::<_, StoreError>(found.map(|found| found.id.to_string()).unwrap_or_default())
        };
        let present = match job.state.is_finished() {
            true => DestinationNo(0),
            false => job.cursor.destination,
        };
        Ok(Self {
            destination: name(job.destination)?,
            present_destination: name(present)?,
            job,
        })
    }
}

impl Operations {
    /// Restarts selected deliveries of one tenant. Returns one result for each, in order.
    pub(crate) async fn start_replay(
        &self,
        replay: StartReplay,
        deadline: Instant,
    ) -> Result<(Vec<ReplayOutcome>, ConsistencyToken), ApiError> {
        let proposed = self.propose(Command::StartReplay(replay), deadline).await?;
        let Response::Replay(answers) = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
        };
        Ok((answers, proposed.token))
    }

    /// Discards dead letters of one tenant. Returns one result for each, in order.
    pub(crate) async fn discard(
        &self,
        tenant: TenantId,
        deliveries: Vec<DeliveryKey>,
        request_id: String,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Vec<DiscardOutcome>, ConsistencyToken), ApiError> {
        let command = Command::DiscardDeadLetters(DiscardDeadLetters {
            tenant,
            legacy_actor: String::new(),
            deliveries,
            request_id,
            actor: Some(actor),
        });
        let proposed = self.propose(command, deadline).await?;
        let Response::Discards(answers) = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
        };
        Ok((answers, proposed.token))
    }

    /// Returns the storage key of each delivery id, in order. If this node does not know a delivery, the read is
    /// repeated linearizably. A delivery's key never changes, so a repeated request gets the same keys. An unknown
    /// delivery gets a key with destination number 0, which no destination has.
    pub(crate) async fn delivery_keys(
        &self,
        tenant: &TenantId,
        ids: Vec<DeliveryId>,
        deadline: Instant,
    ) -> Result<Vec<DeliveryKey>, ApiError> {
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            let found =
                delivery::resolve_keys(view, (Partition::for_tenant(&tenant.id), tenant.number), &ids)?;
            let keys = ids.iter().zip(found).map(|(id, found)| {
                found.unwrap_or(DeliveryKey {
                    partition: id.event.partition,
                    tenant: tenant.number,
                    destination: DestinationNo(0),
                    seq: id.event.seq,
                })
            });
            Ok(keys.collect::<Vec<_>>())
        };
        let known = |keys: &[DeliveryKey]| keys.iter().all(|key| key.destination != DestinationNo(0));
        let local = self.query_tenant_by(Freshness::Local, deadline, tenant, query.clone());
        let local = local.await?.value;
        if known(&local) {
            return Ok(local);
        }
        let linearizable = self.query_tenant_by(Freshness::Linearizable, deadline, tenant, query);
        Ok(linearizable.await?.value)
    }

    /// Starts a job. A job that sends deliveries also tracks their outcomes, if the data format supports that.
    pub(crate) async fn start_job(
        &self,
        mut wish: StartJob,
        deadline: Instant,
    ) -> Result<(NamedJob, ConsistencyToken), ApiError> {
        let tenant = wish.tenant.clone();
        wish.follow |= wish.kind != JobKind::Discard && query::format(&self.replica().view())? >= FORMAT_V3;
        let proposed = self.propose(Command::StartJob(wish), deadline).await?;
        self.job_at(deadline, &tenant, &proposed).await
    }

    /// Cancels a job.
    pub(crate) async fn cancel_job(
        &self,
        wish: CancelJob,
        deadline: Instant,
    ) -> Result<(NamedJob, ConsistencyToken), ApiError> {
        let tenant = wish.tenant.clone();
        let proposed = self.propose(Command::CancelJob(wish), deadline).await?;
        self.job_at(deadline, &tenant, &proposed).await
    }

    /// Pauses or resumes a job.
    pub(crate) async fn set_job_state(
        &self,
        wish: SetJobState,
        deadline: Instant,
    ) -> Result<(NamedJob, ConsistencyToken), ApiError> {
        let tenant = wish.tenant.clone();
        let proposed = self.propose(Command::SetJobState(wish), deadline).await?;
        self.job_at(deadline, &tenant, &proposed).await
    }

    async fn job_at(
        &self,
        deadline: Instant,
        tenant: &TenantId,
        proposed: &AppliedProposal,
    ) -> Result<(NamedJob, ConsistencyToken), ApiError> {
        let Response::Job { number, .. } = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
        };
        let token = proposed.token;
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            let job = jobs::job(view, Partition::for_tenant(&tenant.id), tenant.number, number)?;
            job.map(|job| NamedJob::of(view, tenant, job)).transpose()
        };
        let read = self.query_tenant_by(Freshness::AtLeast(token), deadline, tenant, query);
        let job = read.await.map_err(applied_but)?.value.ok_or_else(removed_since)?;
        Ok((job, token))
    }
}
