//! Replays, retries or discards deliveries. A request that lists individual deliveries is handled immediately. A bulk
//! request runs as a job.

use pushrail_machine::command::{CancelJob, Command, DiscardDeadLetters, SetJobState, StartJob, StartReplay};
use pushrail_machine::query::{self, config, delivery, jobs};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::format::{FORMAT_V3, FORMAT_V4};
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

use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::settings::deleted_after_change_error;

/// A job and its destination's id.
#[derive(Clone, Debug)]
pub(crate) struct JobWithDestination {
    pub(crate) job: Job,
    /// The id of the job's destination. It is empty if the destination was deleted, or if the job covers the whole
    /// tenant.
    pub(crate) destination: String,
    /// If the job covers all of the tenant's destinations, this is the destination that it is currently processing.
    pub(crate) current_destination: String,
}

impl JobWithDestination {
    /// Looks up the destination's id.
    pub(crate) fn look_up_destination_id(
        view: &dyn StoreReader,
        tenant: &Tenant,
        job: Job,
    ) -> Result<Self, StoreError> {
        let partition = Partition::for_tenant(&tenant.id);
        let name = |number| {
            let found = config::destination_by_number(view, partition, tenant.number, number)?;
            Ok::<_, StoreError>(found.map(|found| found.id.to_string()).unwrap_or_default())
        };
        let current = if job.state.is_finished() {
            DestinationNo(0)
        } else {
            job.cursor.destination
        };
        Ok(Self {
            destination: name(job.destination)?,
            current_destination: name(current)?,
            job,
        })
    }
}

impl ApiOperations {
    /// Restarts selected deliveries of one tenant. Returns one result for each, in order.
    pub(crate) async fn start_replay(
        &self,
        replay: StartReplay,
        deadline: Instant,
    ) -> Result<(Vec<ReplayOutcome>, ConsistencyToken), ApiError> {
        let proposed = self.propose(Command::StartReplay(replay), deadline).await?;
        let Response::Replay(responses) = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        Ok((responses, proposed.token))
    }

    /// Discards dead letters of one tenant. Returns one result for each, in order.
    pub(crate) async fn discard_dead_letters(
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
        let Response::Discards(responses) = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        Ok((responses, proposed.token))
    }

    /// Returns the storage key of each delivery id, in order. If this node does not know a delivery, the read is
    /// repeated linearizably. A delivery's key never changes, so a repeated request gets the same keys. An unknown
    /// delivery gets a key with destination number 0, which no destination has.
    pub(crate) async fn look_up_delivery_keys(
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
        let all_known = |keys: &[DeliveryKey]| keys.iter().all(|key| key.destination != DestinationNo(0));
        let local = self.query_tenant_until(Freshness::Local, deadline, tenant, query.clone());
        let local = local.await?.value;
        if all_known(&local) {
            return Ok(local);
        }
        let linearizable = self.query_tenant_until(Freshness::Linearizable, deadline, tenant, query);
        Ok(linearizable.await?.value)
    }

    /// Starts a job. A job that sends deliveries also tracks their outcomes, if the data format supports that.
    pub(crate) async fn start_job(
        &self,
        mut command: StartJob,
        deadline: Instant,
    ) -> Result<(JobWithDestination, ConsistencyToken), ApiError> {
        let tenant = command.tenant.clone();
        let format = query::data_format(&self.replica().view())?;
        if command.event_type.is_some() && format < FORMAT_V4 {
            return Err(ApiError::FieldNeedsFormat {
                field: "event_type",
                needed: FORMAT_V4,
                current: format,
            });
        }
        command.follow |= command.kind != JobKind::Discard && format >= FORMAT_V3;
        // Earlier formats cannot store this count, so only the response has it.
        let unstored = (format < FORMAT_V4).then(|| std::mem::take(&mut command.private_skipped));
        let proposed = self.propose(Command::StartJob(command), deadline).await?;
        let (mut started, token) = self.read_back_job(deadline, &tenant, &proposed).await?;
        started.job.private_skipped = unstored.unwrap_or(started.job.private_skipped);
        Ok((started, token))
    }

    /// Cancels a job.
    pub(crate) async fn cancel_job(
        &self,
        command: CancelJob,
        deadline: Instant,
    ) -> Result<(JobWithDestination, ConsistencyToken), ApiError> {
        let tenant = command.tenant.clone();
        let proposed = self.propose(Command::CancelJob(command), deadline).await?;
        self.read_back_job(deadline, &tenant, &proposed).await
    }

    /// Pauses or resumes a job.
    pub(crate) async fn set_job_state(
        &self,
        command: SetJobState,
        deadline: Instant,
    ) -> Result<(JobWithDestination, ConsistencyToken), ApiError> {
        let tenant = command.tenant.clone();
        let proposed = self.propose(Command::SetJobState(command), deadline).await?;
        self.read_back_job(deadline, &tenant, &proposed).await
    }

    async fn read_back_job(
        &self,
        deadline: Instant,
        tenant: &TenantId,
        proposed: &AppliedProposal,
    ) -> Result<(JobWithDestination, ConsistencyToken), ApiError> {
        let Response::Job { number, .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        let token = proposed.token;
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            let job = jobs::job(view, Partition::for_tenant(&tenant.id), tenant.number, number)?;
            job.map(|job| JobWithDestination::look_up_destination_id(view, tenant, job))
                .transpose()
        };
        let read = self.query_tenant_until(Freshness::AtLeast(token), deadline, tenant, query);
        let job = read
            .await
            .map_err(read_back_error)?
            .value
            .ok_or_else(deleted_after_change_error)?;
        Ok((job, token))
    }
}
