//! Recovers a destination after an outage: starts one job for its waiting deliveries and its dead letters, and resumes
//! the destination if necessary.

use pushrail_api::v1::{RecoverDeliveriesRequest, RecoverDeliveriesResponse};
use pushrail_machine::command::{DesiredState, StartJob};
use pushrail_machine::query::{config, replays};
use pushrail_machine::store::StoreReader;
use pushrail_model::change::Actor;
use pushrail_model::destination::DestinationState;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::job::JobKind;
use pushrail_model::limits;
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::grpc::dead_letters::jobs::{job_to_proto, validate_rate_limit};
use crate::grpc::deliveries::replays::destination_not_found;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::settings::validator::FieldValidator;

pub(super) async fn start(
    operations: &ApiOperations,
    request: RecoverDeliveriesRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<RecoverDeliveriesResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request.request_id);
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let destination: Option<DestinationId> = validator.parse_id("destination", &request.destination);
    let rate = validate_rate_limit(&mut validator, request.rate_limit);
    let (tenant, id) = validator.into_result(tenant.zip(destination))?;

    let later = operations
        .replica()
        .lease()
        .state_time_now()
        .plus(limits::RECOVERY_DUE_WITHIN);
    let destination_id = id.clone();
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        let Some(destination) = config::destination(view, tenant, &destination_id)? else {
            return Ok(None);
        };
        let queue = QueueKey {
            shard: destination.shard,
            tenant: tenant.number,
            destination: destination.number,
        };
        let waiting = replays::count_awaiting_retry(view, queue, later, limits::COUNT_READS_MAX)?;
        Ok(Some((destination, waiting)))
    };
    let found = operations.query_tenant_until(Freshness::Linearizable, deadline, &tenant, query);
    let (destination, waiting) = found
        .await?
        .value
        .ok_or_else(|| destination_not_found(id.as_str()))?;
    if destination.state == DestinationState::Paused && !request.resume {
        let reason =
            "must be true because the destination is paused, and nothing can be sent until it is resumed";
        return Err(ApiError::invalid("resume", reason));
    }

    let command = StartJob {
        tenant: tenant.clone(),
        kind: JobKind::Recover,
        destination: Some(id.clone()),
        cause: None,
        legacy_actor: String::new(),
        request_id: request_id.clone(),
        actor: Some(actor.clone()),
        window: None,
        rate,
        total: waiting,
        retransform: request.retransform,
        refilter: request.refilter,
        follow: true,
        private_skipped: 0,
        event_type: None,
    };
    // Order: start the job before resuming the destination. If the job is rejected, nothing has changed. The job's
    // outcome also includes the deliveries that are sent as soon as the destination is resumed.
    let (job, mut token) = operations.start_job(command, deadline).await?;
    // A repeated request must not resume a destination that was paused or disabled after the job started.
    let was_held = destination
        .held_since
        .is_some_and(|since| since <= job.job.started);
    let mut resumed = false;
    if destination.state.is_on_hold() && was_held {
        let tenant = tenant.as_str();
        let active = DesiredState::Active;
        let resuming =
            operations.set_destination_state(tenant, id.as_str(), active, request_id, actor, deadline);
        token = resuming.await.map_err(read_back_error)?.1;
        resumed = true;
    }
    Ok(RecoverDeliveriesResponse {
        job: Some(job_to_proto(&tenant, &job)),
        resumed,
        token: token.to_string(),
    })
}
