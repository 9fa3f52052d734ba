//! The methods of the public API that the console calls.

use prost::Message;
use pushrail_api::v1::{self, Consistency};

/// An API request, with its method and its response type.
pub(super) trait Call: Message {
    type Answer: Message + Default + 'static;
    const PATH: &'static str;

    /// Sets the request's tenant to the page's tenant. For a read, also sets the required consistency.
    fn complete(&mut self, tenant: &str, consistency: Option<Consistency>);
}

macro_rules! calls {
    ($complete:expr; $($method:literal: $request:ident -> $answer:ident;)+) => {
        $(impl Call for v1::$request {
            type Answer = v1::$answer;
            const PATH: &'static str = concat!("/pushrail.v1.", $method);

            fn complete(&mut self, tenant: &str, consistency: Option<Consistency>) {
                let complete: fn(&mut Self, String, Option<Consistency>) = $complete;
                complete(self, tenant.to_owned(), consistency);
            }
        })+
    };
}

calls! {
    |read, tenant, consistency| (read.tenant, read.consistency) = (tenant, consistency);
    "Attempts/List": ListAttemptsRequest -> ListAttemptsResponse;
    "Changes/List": ListChangesRequest -> ListChangesResponse;
    "DeadLetters/GetJob": GetDeadLetterJobRequest -> GetDeadLetterJobResponse;
    "DeadLetters/List": ListDeadLettersRequest -> ListDeadLettersResponse;
    "DeadLetters/ListCauses": ListDeadLetterCausesRequest -> ListDeadLetterCausesResponse;
    "DeadLetters/ListJobs": ListDeadLetterJobsRequest -> ListDeadLetterJobsResponse;
    "Deliveries/CountBackfill": CountBackfillRequest -> CountBackfillResponse;
    "Deliveries/CountReplay": CountReplayRequest -> CountReplayResponse;
    "Deliveries/List": ListDeliveriesRequest -> ListDeliveriesResponse;
    "Destinations/Get": GetDestinationRequest -> GetDestinationResponse;
    "Destinations/List": ListDestinationsRequest -> ListDestinationsResponse;
    "EventTypes/List": ListEventTypesRequest -> ListEventTypesResponse;
    "Events/Explain": ExplainEventRequest -> ExplainEventResponse;
    "Events/Get": GetEventRequest -> GetEventResponse;
    "Events/List": ListEventsRequest -> ListEventsResponse;
    "Routes/Get": GetRouteRequest -> GetRouteResponse;
    "Routes/List": ListRoutesRequest -> ListRoutesResponse;
    "Stats/Get": GetStatsRequest -> GetStatsResponse;
    "Tenants/Get": GetTenantRequest -> GetTenantResponse;
}

calls! {
    |read, _, consistency| read.consistency = consistency;
    "Portal/GetSettings": GetPortalSettingsRequest -> GetPortalSettingsResponse;
}

calls! {
    |write, tenant, _| write.tenant = tenant;
    "DeadLetters/CancelJob": CancelDeadLetterJobRequest -> CancelDeadLetterJobResponse;
    "DeadLetters/PauseJob": PauseDeadLetterJobRequest -> PauseDeadLetterJobResponse;
    "DeadLetters/ResumeJob": ResumeDeadLetterJobRequest -> ResumeDeadLetterJobResponse;
    "DeadLetters/StartJob": StartDeadLetterJobRequest -> StartDeadLetterJobResponse;
    "Deliveries/Backfill": BackfillDeliveriesRequest -> BackfillDeliveriesResponse;
    "Deliveries/Recover": RecoverDeliveriesRequest -> RecoverDeliveriesResponse;
    "Deliveries/Replay": ReplayDeliveriesRequest -> ReplayDeliveriesResponse;
    "Deliveries/Retry": RetryDeliveriesRequest -> RetryDeliveriesResponse;
    "Deliveries/RetryAll": RetryAllDeliveriesRequest -> RetryAllDeliveriesResponse;
    "Destinations/Create": CreateDestinationRequest -> CreateDestinationResponse;
    "Destinations/Delete": DeleteDestinationRequest -> DeleteDestinationResponse;
    "Destinations/Pause": PauseDestinationRequest -> PauseDestinationResponse;
    "Destinations/Preview": PreviewTransformRequest -> PreviewTransformResponse;
    "Destinations/Resume": ResumeDestinationRequest -> ResumeDestinationResponse;
    "Destinations/RotateCredential": RotateCredentialRequest -> RotateCredentialResponse;
    "Destinations/Test": TestDestinationRequest -> TestDestinationResponse;
    "Destinations/TestDraft": TestDraftRequest -> TestDraftResponse;
    "Destinations/Update": UpdateDestinationRequest -> UpdateDestinationResponse;
    "Events/Replay": ReplayEventRequest -> ReplayEventResponse;
    "Routes/Create": CreateRouteRequest -> CreateRouteResponse;
    "Routes/Delete": DeleteRouteRequest -> DeleteRouteResponse;
    "Routes/Test": TestRouteRequest -> TestRouteResponse;
    "Routes/Update": UpdateRouteRequest -> UpdateRouteResponse;
}

calls! {
    |_, _, _| ();
    "Cluster/Status": ClusterStatusRequest -> ClusterStatusResponse;
    "EventTypes/Get": GetEventTypeRequest -> GetEventTypeResponse;
    "Kinds/Get": GetKindRequest -> GetKindResponse;
    "Kinds/List": ListKindsRequest -> ListKindsResponse;
    "Kinds/Setup": SetupKindRequest -> SetupKindResponse;
    "Portal/UpdateSettings": UpdatePortalSettingsRequest -> UpdatePortalSettingsResponse;
    "Tenants/List": ListTenantsRequest -> ListTenantsResponse;
}
