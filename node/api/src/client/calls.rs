//! Defines a client method for each call of the API. If a write has an empty request id, the client generates an id, so
//! that the write is safe to retry.

use super::outcome::{self, Idempotency};
use super::{Client, ClientError};
use crate::access;
use crate::v1::publisher_client::PublisherClient;
use crate::v1::*;

/// The maximum size of a response. It is larger than a full page of any list.
const RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Links a request type to its method, for the console, which calls the services without a [`Client`].
#[doc(hidden)]
pub trait ApiRequest: prost::Name {
    /// The method's response type.
    type Response: prost::Message + Default + 'static;

    /// Returns the method's gRPC path, such as `/pushrail.v1.Tenants/Get`.
    fn path() -> &'static str {
        access::method_path_for_request_type(Self::NAME)
            .expect("every request in the table belongs to a method")
    }
}

/// Applies a retry rule to a request. A rule is `RequestId`, `IdempotencyKey` or a variant of [`Idempotency`].
macro_rules! retry_rule {
    (RequestId) => {
        |request| ensure_request_id(&mut request.request_id)
    };
    (IdempotencyKey) => {
        |request| publish_idempotency(request.event.iter())
    };
    ($repeat:ident) => {
        |_| Idempotency::$repeat
    };
}

/// Generates a method of [`Client`] and an [`ApiRequest`] implementation for each row. Rows are grouped by service.
macro_rules! calls {
    ($(
        [$module:ident::$client:ident]
        $($(#[$doc:meta])* $name:ident = $rpc:ident($request:ty) -> $response:ty, $rule:ident;)*
    )*) => {
        impl Client {
            $($(
                $(#[$doc])*
                pub async fn $name(&self, mut request: $request) -> Result<$response, ClientError> {
                    let prepare: fn(&mut $request) -> Idempotency = retry_rule!($rule);
                    let repeat = prepare(&mut request);
                    self.call_with_retries(repeat, request, |channel, request| async move {
                        let mut client = $module::$client::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
                        client.$rpc(request).await
                    })
                    .await
                }
            )*)*
        }

        $($(impl ApiRequest for $request {
            type Response = $response;
        })*)*
    };
}

calls! {
    [publisher_client::PublisherClient]
    /// Publishes one event. The client retries the call only if the event has an idempotency key, or was certainly not
    /// accepted.
    publish = publish(PublishRequest) -> PublishResponse, IdempotencyKey;

    [tenants_client::TenantsClient]
    /// Creates a tenant.
    create_tenant = create(CreateTenantRequest) -> CreateTenantResponse, RequestId;
    /// Returns a tenant.
    get_tenant = get(GetTenantRequest) -> GetTenantResponse, Read;
    /// Changes a tenant.
    update_tenant = update(UpdateTenantRequest) -> UpdateTenantResponse, RequestId;
    /// Removes a tenant.
    delete_tenant = delete(DeleteTenantRequest) -> DeleteTenantResponse, RequestId;
    /// Starts erasing a tenant's payloads.
    expunge_tenant = expunge(ExpungeTenantRequest) -> ExpungeTenantResponse, RequestId;
    /// Returns the progress of a tenant's erasure.
    get_expunge = get_expunge(GetExpungeRequest) -> GetExpungeResponse, Read;
    /// Lists tenants.
    list_tenants = list(ListTenantsRequest) -> ListTenantsResponse, Read;

    [portal_client::PortalClient]
    /// Returns the portal's settings.
    get_portal_settings = get_settings(GetPortalSettingsRequest) -> GetPortalSettingsResponse, Read;
    /// Changes the portal's settings.
    update_portal_settings = update_settings(UpdatePortalSettingsRequest) -> UpdatePortalSettingsResponse, RequestId;

    [emails_client::EmailsClient]
    /// Replaces a tenant's contacts.
    set_contacts = set_contacts(SetContactsRequest) -> SetContactsResponse, RequestId;
    /// Returns a tenant's contacts.
    get_contacts = get_contacts(GetContactsRequest) -> GetContactsResponse, Read;
    /// Lists emails.
    list_emails = list(ListEmailsRequest) -> ListEmailsResponse, Read;

    [issuer_client::IssuerClient]
    /// Returns the issuer's URL and keys.
    get_issuer = get(GetIssuerRequest) -> GetIssuerResponse, Read;
    /// Sets the issuer's URL.
    set_issuer = set(SetIssuerRequest) -> SetIssuerResponse, RequestId;
    /// Gives the issuer a new signing key.
    rotate_issuer_key = rotate_key(RotateIssuerKeyRequest) -> RotateIssuerKeyResponse, RequestId;
    /// Turns the issuer off.
    disable_issuer = disable(DisableIssuerRequest) -> DisableIssuerResponse, RequestId;
    /// Returns the subject of a tenant's tokens.
    get_subject = get_subject(GetSubjectRequest) -> GetSubjectResponse, Read;

    [destinations_client::DestinationsClient]
    /// Creates a destination.
    create_destination = create(CreateDestinationRequest) -> CreateDestinationResponse, RequestId;
    /// Returns a destination.
    get_destination = get(GetDestinationRequest) -> GetDestinationResponse, Read;
    /// Lists a tenant's destinations.
    list_destinations = list(ListDestinationsRequest) -> ListDestinationsResponse, Read;
    /// Changes a destination.
    update_destination = update(UpdateDestinationRequest) -> UpdateDestinationResponse, RequestId;
    /// Removes a destination.
    delete_destination = delete(DeleteDestinationRequest) -> DeleteDestinationResponse, RequestId;
    /// Rotates a destination's credential.
    rotate_credential = rotate_credential(RotateCredentialRequest) -> RotateCredentialResponse, RequestId;
    /// Pauses a destination.
    pause_destination = pause(PauseDestinationRequest) -> PauseDestinationResponse, RequestId;
    /// Resumes a destination.
    resume_destination = resume(ResumeDestinationRequest) -> ResumeDestinationResponse, RequestId;
    /// Previews a transform.
    preview_transform = preview(PreviewTransformRequest) -> PreviewTransformResponse, Read;
    /// Tests a destination that has not been saved. The client does not repeat the call.
    test_draft = test_draft(TestDraftRequest) -> TestDraftResponse, NonIdempotent;
    /// Tests a destination. The client does not repeat the call: each test sends a request to the receiver.
    test_destination = test(TestDestinationRequest) -> TestDestinationResponse, NonIdempotent;

    [routes_client::RoutesClient]
    /// Creates a route.
    create_route = create(CreateRouteRequest) -> CreateRouteResponse, RequestId;
    /// Changes a route.
    update_route = update(UpdateRouteRequest) -> UpdateRouteResponse, RequestId;
    /// Removes a route.
    delete_route = delete(DeleteRouteRequest) -> DeleteRouteResponse, RequestId;
    /// Tests a route.
    test_route = test(TestRouteRequest) -> TestRouteResponse, Read;
    /// Returns a route.
    get_route = get(GetRouteRequest) -> GetRouteResponse, Read;
    /// Lists a tenant's routes.
    list_routes = list(ListRoutesRequest) -> ListRoutesResponse, Read;

    [event_types_client::EventTypesClient]
    /// Registers an event type.
    create_event_type = create(CreateEventTypeRequest) -> CreateEventTypeResponse, RequestId;
    /// Returns a registered event type.
    get_event_type = get(GetEventTypeRequest) -> GetEventTypeResponse, Read;
    /// Lists event types.
    list_event_types = list(ListEventTypesRequest) -> ListEventTypesResponse, Read;
    /// Changes a registered event type.
    update_event_type = update(UpdateEventTypeRequest) -> UpdateEventTypeResponse, RequestId;
    /// Removes an event type from the catalogue.
    delete_event_type = delete(DeleteEventTypeRequest) -> DeleteEventTypeResponse, RequestId;
    /// Imports event types from a document. For a large document, use [`Client::waiting`].
    import_event_types = import(ImportEventTypesRequest) -> ImportEventTypesResponse, Idempotent;

    [events_client::EventsClient]
    /// Returns an event.
    get_event = get(GetEventRequest) -> GetEventResponse, Read;
    /// Lists a tenant's events. If the request sets `wait`, call this on a client from [`Client::waiting`], which has
    /// longer timeouts.
    list_events = list(ListEventsRequest) -> ListEventsResponse, Read;
    /// Returns how an event was routed and what happened to its deliveries.
    explain_event = explain(ExplainEventRequest) -> ExplainEventResponse, Read;
    /// Erases an event's payload.
    expunge_event = expunge(ExpungeEventRequest) -> ExpungeEventResponse, Idempotent;
    /// Sends an event again.
    replay_event = replay(ReplayEventRequest) -> ReplayEventResponse, RequestId;

    [deliveries_client::DeliveriesClient]
    /// Retries waiting deliveries immediately.
    retry_deliveries = retry(RetryDeliveriesRequest) -> RetryDeliveriesResponse, RequestId;
    /// Starts a job that immediately retries all of a destination's waiting deliveries.
    retry_all_deliveries = retry_all(RetryAllDeliveriesRequest) -> RetryAllDeliveriesResponse, RequestId;
    /// Counts the events that a replay of a time range would send.
    count_replay = count_replay(CountReplayRequest) -> CountReplayResponse, Read;
    /// Starts a job that sends a destination's waiting deliveries and dead letters.
    recover_deliveries = recover(RecoverDeliveriesRequest) -> RecoverDeliveriesResponse, RequestId;
    /// Counts the events that a backfill would send and skip.
    count_backfill = count_backfill(CountBackfillRequest) -> CountBackfillResponse, Read;
    /// Starts a job that sends stored events to a destination to which they were not routed.
    backfill_deliveries = backfill(BackfillDeliveriesRequest) -> BackfillDeliveriesResponse, RequestId;
    /// Starts a job that replays the events of a time range.
    replay_deliveries = replay(ReplayDeliveriesRequest) -> ReplayDeliveriesResponse, RequestId;
    /// Lists deliveries.
    list_deliveries = list(ListDeliveriesRequest) -> ListDeliveriesResponse, Read;

    [changes_client::ChangesClient]
    /// Lists the change log.
    list_changes = list(ListChangesRequest) -> ListChangesResponse, Read;

    [stats_client::StatsClient]
    /// Returns delivery statistics.
    get_stats = get(GetStatsRequest) -> GetStatsResponse, Read;

    [attempts_client::AttemptsClient]
    /// Lists attempts.
    list_attempts = list(ListAttemptsRequest) -> ListAttemptsResponse, Read;

    [dead_letters_client::DeadLettersClient]
    /// Lists dead letters.
    list_dead_letters = list(ListDeadLettersRequest) -> ListDeadLettersResponse, Read;
    /// Counts dead letters by cause.
    list_dead_letter_causes = list_causes(ListDeadLetterCausesRequest) -> ListDeadLetterCausesResponse, Read;
    /// Counts dead letters by when they failed.
    count_dead_letters = count(CountDeadLettersRequest) -> CountDeadLettersResponse, Read;
    /// Returns a dead letter with the details of its failure.
    get_dead_letter = get(GetDeadLetterRequest) -> GetDeadLetterResponse, Read;
    /// Discards dead letters.
    discard_dead_letters = discard(DiscardDeadLettersRequest) -> DiscardDeadLettersResponse, Idempotent;
    /// Starts a job that replays or discards a destination's dead letters.
    start_dead_letter_job = start_job(StartDeadLetterJobRequest) -> StartDeadLetterJobResponse, RequestId;
    /// Returns a job.
    get_dead_letter_job = get_job(GetDeadLetterJobRequest) -> GetDeadLetterJobResponse, Read;
    /// Lists a tenant's jobs.
    list_dead_letter_jobs = list_jobs(ListDeadLetterJobsRequest) -> ListDeadLetterJobsResponse, Read;
    /// Cancels a job.
    cancel_dead_letter_job = cancel_job(CancelDeadLetterJobRequest) -> CancelDeadLetterJobResponse, Idempotent;
    /// Pauses a job.
    pause_dead_letter_job = pause_job(PauseDeadLetterJobRequest) -> PauseDeadLetterJobResponse, Idempotent;
    /// Resumes a job.
    resume_dead_letter_job = resume_job(ResumeDeadLetterJobRequest) -> ResumeDeadLetterJobResponse, Idempotent;
    /// Replays dead letters.
    replay_dead_letters = replay(ReplayDeadLettersRequest) -> ReplayDeadLettersResponse, RequestId;

    [kinds_client::KindsClient]
    /// Returns a destination type.
    get_kind = get(GetKindRequest) -> GetKindResponse, Read;
    /// Returns the steps that prepare a receiving system.
    setup_kind = setup(SetupKindRequest) -> SetupKindResponse, Read;
    /// Lists all destination types.
    list_kinds = list(ListKindsRequest) -> ListKindsResponse, Read;

    [cluster_client::ClusterClient]
    /// Forms the cluster.
    init_cluster = init(InitClusterRequest) -> InitClusterResponse, Idempotent;
    /// Returns the cluster's status.
    cluster_status = status(ClusterStatusRequest) -> ClusterStatusResponse, Read;
    /// Raises the cluster's data format.
    raise_format = raise_format(RaiseFormatRequest) -> RaiseFormatResponse, Idempotent;
    /// Adds a member.
    add_member = add_member(AddMemberRequest) -> AddMemberResponse, Idempotent;
    /// Permanently removes a member.
    remove_member = remove_member(RemoveMemberRequest) -> RemoveMemberResponse, Idempotent;
    /// Replaces a member with a new node.
    replace_member = replace_member(ReplaceMemberRequest) -> ReplaceMemberResponse, Idempotent;
    /// Updates a member's addresses.
    update_member = update_member(UpdateMemberRequest) -> UpdateMemberResponse, Idempotent;

    [api_keys_client::ApiKeysClient]
    /// Creates an API key. Its secret is shown once, so the call is retried only if the key was definitely not created.
    create_api_key = create(CreateApiKeyRequest) -> CreateApiKeyResponse, NonIdempotent;
    /// Returns an API key without its secret.
    get_api_key = get(GetApiKeyRequest) -> GetApiKeyResponse, Read;
    /// Lists API keys without their secrets.
    list_api_keys = list(ListApiKeysRequest) -> ListApiKeysResponse, Read;
    /// Revokes an API key.
    revoke_api_key = revoke(RevokeApiKeyRequest) -> RevokeApiKeyResponse, Idempotent;
    /// Creates a link to the customer portal. The call stores nothing, so the client retries it like a read.
    create_portal_link = create_portal_link(CreatePortalLinkRequest) -> CreatePortalLinkResponse, Read;
    /// Lists denied requests.
    list_denied = list_denied(ListDeniedRequest) -> ListDeniedResponse, Read;

    [maintenance_client::MaintenanceClient]
    /// Starts a backup on the node that responds.
    start_backup = start_backup(StartBackupRequest) -> StartBackupResponse, Read;
    /// Reads a piece of a backup.
    read_backup = read_backup(ReadBackupRequest) -> ReadBackupResponse, Read;
    /// Ends a backup.
    finish_backup = finish_backup(FinishBackupRequest) -> FinishBackupResponse, Read;
    /// Returns the deliveries that a cluster restored from a backup would send once it is resumed.
    preview_resume = preview_resume(PreviewResumeRequest) -> PreviewResumeResponse, Read;
    /// Resumes a restored cluster.
    resume_cluster = resume(ResumeClusterRequest) -> ResumeClusterResponse, Idempotent;
    /// Starts a comparison of the nodes' states.
    verify_cluster = verify(VerifyClusterRequest) -> VerifyClusterResponse, Idempotent;
    /// Returns the result of the latest comparison of the nodes' states.
    get_verification = get_verification(GetVerificationRequest) -> GetVerificationResponse, Read;

    [nodes_client::NodesClient]
    /// Starts draining a node. If the node is already draining, returns the progress.
    drain_node = drain(DrainNodeRequest) -> DrainNodeResponse, Idempotent;
    /// Resumes a drained node.
    resume_node = resume(ResumeNodeRequest) -> ResumeNodeResponse, Idempotent;
}

impl Client {
    /// Publishes a batch of events. The client retries the call only if all events have an idempotency key, or if it is
    /// certain that no event was accepted. If every event fails and another node might succeed, the client treats that
    /// as a failure of the whole call.
    pub async fn publish_batch(
        &self,
        request: PublishBatchRequest,
    ) -> Result<PublishBatchResponse, ClientError> {
        let repeat = publish_idempotency(request.events.iter());
        self.call_with_retries(repeat, request, |channel, request| async move {
            let mut client = PublisherClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
            let response = client.publish_batch(request).await?;
            match outcome::retryable_batch_error(&response.get_ref().results) {
                Some(status) => Err(status),
                None => Ok(response),
            }
        })
        .await
    }
}

fn publish_idempotency<'a>(mut events: impl Iterator<Item = &'a NewEvent>) -> Idempotency {
    if events.all(|event| !event.idempotency_key.is_empty()) {
        Idempotency::Idempotent
    } else {
        Idempotency::NonIdempotent
    }
}

fn ensure_request_id(request_id: &mut String) -> Idempotency {
    if request_id.is_empty() {
        *request_id = random_id("req");
    }
    Idempotency::Idempotent
}

/// Returns a random request id or idempotency key: `prefix-` and 32 hex digits.
pub fn random_id(prefix: &str) -> String {
    format!("{prefix}-{:032x}", rand::random::<u128>())
}
