//! Erases (expunges) payloads on request. A single event's payload is erased immediately. A request for a tenant's
//! payloads is carried out by the leader, in steps.

use pushrail_api::v1::{
    ExpungeEventRequest, ExpungeEventResponse, ExpungeTenantRequest, ExpungeTenantResponse,
    GetExpungeRequest, GetExpungeResponse,
};
use pushrail_machine::command::{Command, ExpungeEvent, ExpungeTenant};
use pushrail_machine::query::expunges;
use pushrail_model::change::Actor;
use pushrail_model::response::Response;
use tokio::time::Instant;

use crate::convert;
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::parse;
use crate::operations::settings::validator::FieldValidator;

impl ApiOperations {
    /// Erases an event's payload.
    pub(crate) async fn expunge_event(
        &self,
        request: ExpungeEventRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<ExpungeEventResponse, ApiError> {
        let command = ExpungeEvent {
            tenant: parse::id("tenant", &request.tenant)?,
            event: parse::id("event", &request.event)?,
            actor,
        };
        let proposed = self.propose(Command::ExpungeEvent(command), deadline).await?;
        let Response::Swept { dropped, .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        Ok(ExpungeEventResponse {
            discarded: dropped,
            token: proposed.token.to_string(),
        })
    }

    /// Starts erasing a tenant's payloads.
    pub(crate) async fn expunge_tenant(
        &self,
        request: ExpungeTenantRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<ExpungeTenantResponse, ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let tenant = validator.parse_id("tenant", &request.tenant);
        let command = ExpungeTenant {
            tenant: validator.into_result(tenant)?,
            request_id,
            actor,
        };
        let proposed = self.propose(Command::ExpungeTenant(command), deadline).await?;
        let Response::Advanced { .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        Ok(ExpungeTenantResponse {
            token: proposed.token.to_string(),
        })
    }

    /// Returns the progress of a tenant's latest erasure.
    pub(crate) async fn expunge_progress(
        &self,
        request: GetExpungeRequest,
    ) -> Result<GetExpungeResponse, ApiError> {
        let tenant = parse::id("tenant", &request.tenant)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let queried = self
            .query(freshness, move |view| expunges::list_for_tenant(view, &tenant))
            .await?;
        let all = &queried.value;
        Ok(GetExpungeResponse {
            started: all.first().and_then(|first| convert::moment(first.started)),
            events: all.iter().map(|expunge| expunge.events).sum(),
            running: all.iter().any(|expunge| expunge.ended.is_none()),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}
