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
use crate::operations::Operations;
use crate::operations::error::ApiError;
use crate::operations::parse;
use crate::operations::settings::validator::Validator;

impl Operations {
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
            return Err(ApiError::unexpected(&proposed.response));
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
        let mut validator = Validator::default();
        let request_id = validator.request_id(request.request_id);
        let tenant = validator.id("tenant", &request.tenant);
        let command = ExpungeTenant {
            tenant: validator.finish(tenant)?,
            request_id,
            actor,
        };
        let proposed = self.propose(Command::ExpungeTenant(command), deadline).await?;
        let Response::Advanced { .. } = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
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
        let answered = self
            .query(freshness, move |view| expunges::list_for_tenant(view, &tenant))
            .await?;
        let all = &answered.value;
        Ok(GetExpungeResponse {
            started: all.first().and_then(|first| convert::moment(first.started)),
            events: all.iter().map(|one| one.events).sum(),
            running: all.iter().any(|one| one.ended.is_none()),
            applied: answered.token.to_string(),
            age: answered.age.and_then(convert::length),
        })
    }
}
