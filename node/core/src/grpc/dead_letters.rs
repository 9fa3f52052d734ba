//! The `pushrail.v1.DeadLetters` service, which lists, replays and discards dead letters. The `details` module
//! describes individual dead letters and counts them by cause, and the `jobs` module manages bulk jobs.

pub(super) mod count;
mod details;
pub(super) mod jobs;

use pushrail_api::v1::dead_letters_server;
use pushrail_api::v1::replay_result::Outcome;
use pushrail_api::v1::{
    CancelDeadLetterJobRequest, CancelDeadLetterJobResponse, CountDeadLettersRequest,
    CountDeadLettersResponse, DiscardDeadLettersRequest, DiscardDeadLettersResponse, DiscardResult,
    GetDeadLetterJobRequest, GetDeadLetterJobResponse, GetDeadLetterRequest, GetDeadLetterResponse,
    ListDeadLetterCausesRequest, ListDeadLetterCausesResponse, ListDeadLetterJobsRequest,
    ListDeadLetterJobsResponse, ListDeadLettersRequest, ListDeadLettersResponse, PauseDeadLetterJobRequest,
    PauseDeadLetterJobResponse, ReplayDeadLettersRequest, ReplayDeadLettersResponse, ReplayResult,
    ResumeDeadLetterJobRequest, ResumeDeadLetterJobResponse, StartDeadLetterJobRequest,
    StartDeadLetterJobResponse, discard_result,
};
use pushrail_machine::command::StartReplay;
use pushrail_machine::query::{config, dead_letters};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::ids::{DeliveryId, DestinationId, TenantId};
use pushrail_model::limits;
use pushrail_model::replay::{DiscardOutcome, ReplayOutcome, ReplayScope};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use tokio::time::Instant;
use tonic::Request;

use crate::convert;
use crate::grpc::page::{PageRequest, read_page};
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::grpc::{filter, service};
use crate::operations::error::{ApiError, FieldError, ObjectType};
use crate::operations::parse;
use crate::operations::settings::validator::FieldValidator;

/// The approximate size in bytes of a dead letter in a response, assuming a long error message.
const ROW_BYTES: usize = 1536;

service!(
    /// Lists, replays and discards dead letters.
    DeadLettersService
);

#[tonic::async_trait]
impl dead_letters_server::DeadLetters for DeadLettersService {
    async fn list(&self, request: Request<ListDeadLettersRequest>) -> RpcResult<ListDeadLettersResponse> {
        read_result_to_response(self.list_page(request.into_inner()).await)
    }

    async fn replay(
        &self,
        request: Request<ReplayDeadLettersRequest>,
    ) -> RpcResult<ReplayDeadLettersResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(|_, request, actor, deadline| self.replay_selected(request, actor, deadline))
            .await
    }

    async fn list_causes(
        &self,
        request: Request<ListDeadLetterCausesRequest>,
    ) -> RpcResult<ListDeadLetterCausesResponse> {
        read_result_to_response(details::count_by_cause(&self.operations, request.into_inner()).await)
    }

    async fn count(&self, request: Request<CountDeadLettersRequest>) -> RpcResult<CountDeadLettersResponse> {
        read_result_to_response(count::count(&self.operations, request.into_inner()).await)
    }

    async fn get(&self, request: Request<GetDeadLetterRequest>) -> RpcResult<GetDeadLetterResponse> {
        read_result_to_response(details::get_dead_letter(&self.operations, request.into_inner()).await)
    }

    async fn discard(
        &self,
        request: Request<DiscardDeadLettersRequest>,
    ) -> RpcResult<DiscardDeadLettersResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(|_, request, actor, deadline| self.discard_selected(request, actor, deadline))
            .await
    }

    async fn start_job(
        &self,
        request: Request<StartDeadLetterJobRequest>,
    ) -> RpcResult<StartDeadLetterJobResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(jobs::start).await
    }

    async fn get_job(
        &self,
        request: Request<GetDeadLetterJobRequest>,
    ) -> RpcResult<GetDeadLetterJobResponse> {
        read_result_to_response(jobs::get(&self.operations, request.into_inner()).await)
    }

    async fn list_jobs(
        &self,
        request: Request<ListDeadLetterJobsRequest>,
    ) -> RpcResult<ListDeadLetterJobsResponse> {
        read_result_to_response(jobs::list(&self.operations, request.into_inner()).await)
    }

    async fn cancel_job(
        &self,
        request: Request<CancelDeadLetterJobRequest>,
    ) -> RpcResult<CancelDeadLetterJobResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(jobs::cancel).await
    }

    async fn pause_job(
        &self,
        request: Request<PauseDeadLetterJobRequest>,
    ) -> RpcResult<PauseDeadLetterJobResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(jobs::pause).await
    }

    async fn resume_job(
        &self,
        request: Request<ResumeDeadLetterJobRequest>,
    ) -> RpcResult<ResumeDeadLetterJobResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(jobs::resume).await
    }
}

impl DeadLettersService {
    async fn list_page(&self, request: ListDeadLettersRequest) -> Result<ListDeadLettersResponse, ApiError> {
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let destination: Option<DestinationId> =
            filter::parse_optional_id("destination", &request.destination)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let direction = filter::parse_direction(request.order)?;
        let (since, until) = filter::parse_time_range(request.since.as_ref(), request.until.as_ref());
        let filter = dead_letters::DeadLetterFilter {
            destination: None,
            cause: filter::parse_cause(request.cause)?,
            status: filter::parse_status(request.status)?,
            event_type: filter::parse_event_type(&request.event_type)?,
            since,
            until,
        };
        let page_request = parse_page_request(&request)?;
        let rows = page_request.rows;
        let after = page_request.after.clone();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            let mut filter = filter.clone();
            if let Some(id) = &destination {
                let Some(destination) = config::destination(view, tenant, id)? else {
                    return Ok(None);
                };
                filter.destination = Some(destination.number);
            }
            let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
            let page = read_page(
                rows,
                after.as_deref(),
                |_| ROW_BYTES,
                |from, budget| dead_letters::list(view, tenant_key, &filter, direction, from, budget),
            )?;
            let messages = page
                .rows
                .iter()
                .map(|dead_letter| details::dead_letter_to_proto(view, dead_letter));
            Ok(Some((
                messages.collect::<Result<Vec<_>, StoreError>>()?,
                page.next,
            )))
        };
        let queried = self.operations.query_tenant(freshness, &tenant, query).await?;
        let (dead_letters, next) = queried.value.ok_or(ApiError::NotFound {
            object_type: ObjectType::Destination,
            id: request.destination,
        })?;
        Ok(ListDeadLettersResponse {
            dead_letters,
            next_page_token: page_request.next_token(next.as_deref()),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn replay_selected(
        &self,
        request: ReplayDeadLettersRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<ReplayDeadLettersResponse, ApiError> {
        let mut validator = FieldValidator::default();
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        let request_id = validator.request_id_or_new(request.request_id);
        let ids = parse_delivery_ids(&request.deliveries).map_err(|errors| {
            errors
                .into_iter()
                .for_each(|error| validator.add_error(&error.field, error.reason));
        });
        let (tenant, ids) = validator.into_result(tenant.zip(ids.ok()))?;
        let deliveries = self
            .operations
            .look_up_delivery_keys(&tenant, ids, deadline)
            .await?;

        let content_hash = convert::request_content_hash(&ReplayDeadLettersRequest {
            deliveries: request.deliveries.clone(),
            retransform: request.retransform,
            refilter: request.refilter,
            ..ReplayDeadLettersRequest::default()
        });
        let replay = StartReplay {
            tenant,
            request_id,
            deliveries,
            content_hash,
            actor: Some(actor),
            by_destination: true,
            scope: ReplayScope::DeadLetters,
            retransform: request.retransform,
            refilter: request.refilter,
            working_key: None,
        };
        let (responses, token) = self.operations.start_replay(replay, deadline).await?;
        let results = request
            .deliveries
            .into_iter()
            .zip(responses)
            .map(|(delivery, response)| {
                let outcome = match response {
                    ReplayOutcome::Started => Outcome::Started,
                    ReplayOutcome::Unknown => Outcome::Unknown,
                    // Except for `NotDead`, these results occur only in replays that are not limited to dead letters.
                    ReplayOutcome::NotDead
                    | ReplayOutcome::Underway
                    | ReplayOutcome::NotWaiting
                    | ReplayOutcome::Discarded
                    | ReplayOutcome::DestinationRemoved
                    | ReplayOutcome::PayloadGone
                    | ReplayOutcome::KeyNeeded
                    | ReplayOutcome::Cancelled
                    | ReplayOutcome::Excluded => Outcome::NotDead,
                };
                ReplayResult {
                    delivery,
                    outcome: i32::from(outcome),
                }
            })
            .collect();
        Ok(ReplayDeadLettersResponse {
            results,
            token: token.to_string(),
        })
    }

    async fn discard_selected(
        &self,
        request: DiscardDeadLettersRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<DiscardDeadLettersResponse, ApiError> {
        let mut validator = FieldValidator::default();
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        let request_id = validator.request_id_or_new(request.request_id);
        let ids = parse_delivery_ids(&request.deliveries).map_err(|errors| {
            errors
                .into_iter()
                .for_each(|error| validator.add_error(&error.field, error.reason));
        });
        let (tenant, ids) = validator.into_result(tenant.zip(ids.ok()))?;
        let keys = self
            .operations
            .look_up_delivery_keys(&tenant, ids, deadline)
            .await?;

        let discarded = self
            .operations
            .discard_dead_letters(tenant, keys, request_id, actor, deadline);
        let (responses, token) = discarded.await?;
        let results = request.deliveries.into_iter().zip(responses);
        let results = results.map(|(delivery, response)| {
            let outcome = match response {
                DiscardOutcome::Discarded => discard_result::Outcome::Discarded,
                DiscardOutcome::NotDead => discard_result::Outcome::NotDead,
                DiscardOutcome::Unknown => discard_result::Outcome::Unknown,
            };
            DiscardResult {
                delivery,
                outcome: i32::from(outcome),
            }
        });
        Ok(DiscardDeadLettersResponse {
            results: results.collect(),
            token: token.to_string(),
        })
    }
}

fn parse_page_request(request: &ListDeadLettersRequest) -> Result<PageRequest, ApiError> {
    let filter = ListDeadLettersRequest {
        page_size: 0,
        page_token: String::new(),
        order: filter::order_or_default(request.order),
        consistency: None,
        ..request.clone()
    };
    PageRequest::parse_for_list_request(request.page_size, &request.page_token, "dead letters", &filter)
}

/// Parses the ids of selected deliveries.
pub(super) fn parse_delivery_ids(texts: &[String]) -> Result<Vec<DeliveryId>, Vec<FieldError>> {
    let max = limits::COMMAND_REPLAYS_MAX;
    if texts.is_empty() || texts.len() > max {
        return Err(vec![FieldError::new(
            "deliveries",
            format!("must have 1 to {max} deliveries, got {}", texts.len()),
        )]);
    }
    let mut ids = Vec::with_capacity(texts.len());
    let mut errors = Vec::new();
    for (at, text) in texts.iter().enumerate() {
        match text.parse() {
            Ok(id) => ids.push(id),
            Err(invalid) => errors.push(FieldError::invalid_id(&format!("deliveries[{at}]"), &invalid)),
        }
    }
    if errors.is_empty() { Ok(ids) } else { Err(errors) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_index_of_each_invalid_delivery() {
        let errors = parse_delivery_ids(&["x".to_owned(), "dlv_1".to_owned()]).unwrap_err();

        let fields: Vec<&str> = errors.iter().map(|error| error.field.as_str()).collect();
        assert_eq!(fields, ["deliveries[0]", "deliveries[1]"]);
        assert_eq!(parse_delivery_ids(&[]).unwrap_err()[0].field, "deliveries");
        assert_eq!(
            parse_delivery_ids(&vec!["x".to_owned(); 257]).unwrap_err()[0].field,
            "deliveries"
        );
    }
}
