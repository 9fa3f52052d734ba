//! The API requests that the console sends. Their methods and response types come from the client's table.

use pushrail_api::client::ApiRequest;
use pushrail_api::v1::{self, Consistency};

/// An API request that a page may send.
pub(super) trait ApiCall: ApiRequest {
    /// Sets the request's tenant to the page's tenant. For a read, also sets the required consistency.
    fn set_scope(&mut self, tenant: &str, consistency: Option<Consistency>);
}

macro_rules! calls {
    ($complete:expr; $($request:ident,)+) => {
        $(impl ApiCall for v1::$request {
            fn set_scope(&mut self, tenant: &str, consistency: Option<Consistency>) {
                let complete: fn(&mut Self, String, Option<Consistency>) = $complete;
                complete(self, tenant.to_owned(), consistency);
            }
        })+
    };
}

calls! {
    |read, tenant, consistency| (read.tenant, read.consistency) = (tenant, consistency);
    ListAttemptsRequest, ListChangesRequest, GetDeadLetterJobRequest, ListDeadLettersRequest,
    ListDeadLetterCausesRequest, ListDeadLetterJobsRequest, CountBackfillRequest, CountReplayRequest,
    ListDeliveriesRequest, GetDestinationRequest, ListDestinationsRequest, ListEventTypesRequest,
    ExplainEventRequest, GetEventRequest, ListEventsRequest, GetRouteRequest, ListRoutesRequest, GetStatsRequest,
    GetTenantRequest,
}

calls! {
    |read, _, consistency| read.consistency = consistency;
    GetPortalSettingsRequest,
}

calls! {
    |write, tenant, _| write.tenant = tenant;
    CancelDeadLetterJobRequest, PauseDeadLetterJobRequest, ResumeDeadLetterJobRequest, StartDeadLetterJobRequest,
    BackfillDeliveriesRequest, RecoverDeliveriesRequest, ReplayDeliveriesRequest, RetryDeliveriesRequest,
    RetryAllDeliveriesRequest, CreateDestinationRequest, DeleteDestinationRequest, PauseDestinationRequest,
    PreviewTransformRequest, ResumeDestinationRequest, RotateCredentialRequest, TestDestinationRequest,
    TestDraftRequest, UpdateDestinationRequest, ReplayEventRequest, CreateRouteRequest, DeleteRouteRequest,
    TestRouteRequest, UpdateRouteRequest,
}

calls! {
    |_, _, _| ();
    ClusterStatusRequest, GetEventTypeRequest, GetKindRequest, ListKindsRequest, SetupKindRequest,
    UpdatePortalSettingsRequest, ListTenantsRequest,
}
