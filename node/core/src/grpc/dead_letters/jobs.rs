//! Manages the jobs that replay, retry or discard deliveries in bulk.

use pushrail_api::v1::{
    self, CancelDeadLetterJobRequest, CancelDeadLetterJobResponse, DeadLetterJob, DeadLetterJobKind,
    DeadLetterJobState, GetDeadLetterJobRequest, GetDeadLetterJobResponse, ListDeadLetterJobsRequest,
    ListDeadLetterJobsResponse, PauseDeadLetterJobRequest, PauseDeadLetterJobResponse,
    ResumeDeadLetterJobRequest, ResumeDeadLetterJobResponse, StartDeadLetterJobRequest,
    StartDeadLetterJobResponse,
};
use pushrail_machine::command::{CancelJob, DesiredState, SetJobState, StartJob};
use pushrail_machine::query::jobs;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::ids::{DestinationId, JobId, TenantId};
use pushrail_model::job::{JobKind, JobState, SkipCounts};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::convert;
use crate::grpc::dead_letters::count::count_by_event_type;
use crate::grpc::filter;
use crate::operations::ApiOperations;
use crate::operations::dead_letters::JobWithDestination;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::settings::validator::FieldValidator;

/// Starts a job.
pub(in crate::grpc) async fn start(
    operations: &ApiOperations,
    request: StartDeadLetterJobRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<StartDeadLetterJobResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request.request_id.clone());
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let destination: Option<DestinationId> = validator.parse_id("destination", &request.destination);
    let kind = match request.kind() {
        DeadLetterJobKind::Replay => Some(JobKind::Replay),
        DeadLetterJobKind::Discard => Some(JobKind::Discard),
        DeadLetterJobKind::Retry
        | DeadLetterJobKind::Recover
        | DeadLetterJobKind::Backfill
        | DeadLetterJobKind::Unspecified => {
            validator.add_error("kind", "must be replay or discard");
            None
        }
    };
    let rate = validate_rate_limit(&mut validator, request.rate_limit);
    let cause = filter::parse_cause(request.cause);
    let ((tenant, destination), kind) = validator.into_result(tenant.zip(destination).zip(kind))?;
    if request.retransform && kind != JobKind::Replay {
        return Err(ApiError::invalid("retransform", "applies only to replay jobs"));
    }
    if request.refilter && kind != JobKind::Replay {
        return Err(ApiError::invalid("refilter", "applies only to replay jobs"));
    }
    let cause = cause?;
    let event_type = filter::parse_event_type(&request.event_type)?;
    let total = match event_type.clone() {
        None => None,
        Some(patterns) => {
            let destination = destination.clone();
            let query = move |view: &dyn StoreReader, tenant: &Tenant| {
                count_by_event_type(view, tenant, &destination, cause, &patterns)
            };
            let counted = operations.query_tenant_until(Freshness::Linearizable, deadline, &tenant, query);
            counted.await?.value
        }
    };
    let command = StartJob {
        tenant: tenant.clone(),
        kind,
        destination: Some(destination),
        cause,
        legacy_actor: String::new(),
        request_id,
        actor: Some(actor),
        window: None,
        rate,
        total,
        retransform: request.retransform,
        refilter: request.refilter,
        follow: false,
        private_skipped: 0,
        event_type,
    };
    let (job, token) = operations.start_job(command, deadline).await?;
    Ok(StartDeadLetterJobResponse {
        job: Some(job_to_proto(&tenant, &job)),
        token: token.to_string(),
    })
}

/// Returns a job.
pub(in crate::grpc) async fn get(
    operations: &ApiOperations,
    request: GetDeadLetterJobRequest,
) -> Result<GetDeadLetterJobResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let JobId(number) = parse::id("job", &request.job)?;
    let freshness = parse::freshness(request.consistency.as_ref())?;
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        let job = jobs::job(view, Partition::for_tenant(&tenant.id), tenant.number, number)?;
        job.map(|job| JobWithDestination::look_up_destination_id(view, tenant, job))
            .transpose()
    };
    let queried = operations.query_tenant(freshness, &tenant, query).await?;
    let job = queried.value.ok_or(ApiError::NotFound {
        object_type: ObjectType::Job,
        id: request.job,
    })?;
    Ok(GetDeadLetterJobResponse {
        job: Some(job_to_proto(&tenant, &job)),
        applied: queried.token.to_string(),
        age: queried.age.and_then(convert::length),
    })
}

/// Lists a tenant's jobs.
pub(in crate::grpc) async fn list(
    operations: &ApiOperations,
    request: ListDeadLetterJobsRequest,
) -> Result<ListDeadLetterJobsResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let freshness = parse::freshness(request.consistency.as_ref())?;
    let query = |view: &dyn StoreReader, tenant: &Tenant| {
        let jobs = jobs::list(view, Partition::for_tenant(&tenant.id), tenant.number)?;
        let named = jobs
            .into_iter()
            .map(|job| JobWithDestination::look_up_destination_id(view, tenant, job));
        named.collect::<Result<Vec<_>, StoreError>>()
    };
    let queried = operations.query_tenant(freshness, &tenant, query).await?;
    Ok(ListDeadLetterJobsResponse {
        jobs: queried
            .value
            .iter()
            .map(|job| job_to_proto(&tenant, job))
            .collect(),
        applied: queried.token.to_string(),
        age: queried.age.and_then(convert::length),
    })
}

/// Cancels a job.
pub(in crate::grpc) async fn cancel(
    operations: &ApiOperations,
    request: CancelDeadLetterJobRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<CancelDeadLetterJobResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request.request_id);
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let job: Option<JobId> = validator.parse_id("job", &request.job);
    let (tenant, JobId(number)) = validator.into_result(tenant.zip(job))?;
    let command = CancelJob {
        tenant: tenant.clone(),
        job: number,
        legacy_actor: String::new(),
        request_id,
        actor: Some(actor),
    };
    let (job, token) = operations.cancel_job(command, deadline).await?;
    Ok(CancelDeadLetterJobResponse {
        job: Some(job_to_proto(&tenant, &job)),
        token: token.to_string(),
    })
}

/// Pauses a job.
pub(in crate::grpc) async fn pause(
    operations: &ApiOperations,
    request: PauseDeadLetterJobRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<PauseDeadLetterJobResponse, ApiError> {
    let PauseDeadLetterJobRequest {
        tenant,
        job,
        request_id,
    } = request;
    let names = [tenant, job, request_id];
    let (job, token) = set_state(operations, names, DesiredState::Paused, actor, deadline).await?;
    Ok(PauseDeadLetterJobResponse {
        job: Some(job),
        token,
    })
}

/// Resumes a job.
pub(in crate::grpc) async fn resume(
    operations: &ApiOperations,
    request: ResumeDeadLetterJobRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<ResumeDeadLetterJobResponse, ApiError> {
    let ResumeDeadLetterJobRequest {
        tenant,
        job,
        request_id,
    } = request;
    let names = [tenant, job, request_id];
    let (job, token) = set_state(operations, names, DesiredState::Active, actor, deadline).await?;
    Ok(ResumeDeadLetterJobResponse {
        job: Some(job),
        token,
    })
}

async fn set_state(
    operations: &ApiOperations,
    [tenant, job, request_id]: [String; 3],
    desired: DesiredState,
    actor: Actor,
    deadline: Instant,
) -> Result<(DeadLetterJob, String), ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request_id);
    let tenant: Option<TenantId> = validator.parse_id("tenant", &tenant);
    let job: Option<JobId> = validator.parse_id("job", &job);
    let (tenant, JobId(number)) = validator.into_result(tenant.zip(job))?;
    let command = SetJobState {
        tenant: tenant.clone(),
        job: number,
        desired,
        request_id,
        actor: Some(actor),
    };
    let (job, token) = operations.set_job_state(command, deadline).await?;
    Ok((job_to_proto(&tenant, &job), token.to_string()))
}

/// Checks a job's limit on events per second. 0 means that the job has no limit of its own.
pub(in crate::grpc) fn validate_rate_limit(validator: &mut FieldValidator, rate_limit: u32) -> u32 {
    if rate_limit > limits::JOB_RATE_MAX {
        let reason = format!(
            "must be at most {} events per second, got {rate_limit}",
            limits::JOB_RATE_MAX
        );
        validator.add_error("rate_limit", reason);
    }
    rate_limit
}

/// Converts a job to a message.
pub(in crate::grpc) fn job_to_proto(tenant: &TenantId, named: &JobWithDestination) -> DeadLetterJob {
    let job = &named.job;
    let kind = match job.kind {
        JobKind::Replay => DeadLetterJobKind::Replay,
        JobKind::Discard => DeadLetterJobKind::Discard,
        JobKind::Retry => DeadLetterJobKind::Retry,
        JobKind::Recover => DeadLetterJobKind::Recover,
        JobKind::Backfill => DeadLetterJobKind::Backfill,
    };
    let state = match job.state {
        JobState::Running => DeadLetterJobState::Running,
        JobState::Done => DeadLetterJobState::Done,
        JobState::Cancelled => DeadLetterJobState::Cancelled,
        JobState::Paused => DeadLetterJobState::Paused,
    };
    let cause = job.cause.map_or(v1::Cause::Unspecified, convert::cause);
    DeadLetterJob {
        job: JobId(job.number).to_string(),
        tenant: tenant.to_string(),
        kind: i32::from(kind),
        destination: named.destination.clone(),
        cause: i32::from(cause),
        actor: job.actor.clone(),
        started: convert::moment(job.started),
        state: i32::from(state),
        total: job.total,
        taken: job.taken,
        passed: job.passed,
        ended: job.ended.and_then(convert::moment),
        ended_by: job.ended_by.clone(),
        since: job.window.and_then(|window| convert::moment(window.since)),
        until: job
            .window
            .filter(|window| window.until != Timestamp::MAX)
            .and_then(|window| convert::moment(window.until)),
        failed_only: job.window.is_some_and(|window| window.failed_only),
        rate_limit: job.rate,
        present_destination: named.current_destination.clone(),
        outcome: job.outcome.map(|outcome| v1::JobOutcome {
            delivered: outcome.delivered,
            failed: outcome.failed,
            retrying: outcome.retrying,
            pending: outcome.unattempted_count(job.taken),
            cancelled: outcome.cancelled,
            untracked: outcome.untracked,
        }),
        skipped: job.skipped.map(skipped_counts_to_proto),
        private_skipped: job.private_skipped,
        event_type: job
            .event_type
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default(),
    }
}

/// Converts a backfill's counts of skipped events to the API's message type.
pub(in crate::grpc) fn skipped_counts_to_proto(counts: SkipCounts) -> v1::BackfillSkipped {
    v1::BackfillSkipped {
        already_routed: counts.already_routed,
        no_route: counts.no_route,
        filtered: counts.filtered,
        private: counts.private,
        erased: counts.erased,
        expired: counts.expired,
        too_many_destinations: counts.too_many_destinations,
    }
}
