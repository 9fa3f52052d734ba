# Generated from the OpenAPI document. To update this file, run `UPDATE=1 tests/sdk/run python`.
"""The API's services, which are attributes of the clients."""

from collections.abc import AsyncIterator, Iterator
from typing import Unpack, cast

from . import types
from ._operation import Operation
from ._pages import AsyncPages, Pages
from ._transport import AsyncTransport, Transport
from ._values import Seconds


class ApiKeys:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysCreateArguments]
    ) -> types.CreateApiKeyResponse:
        """Creates an API key."""
        return cast(
            types.CreateApiKeyResponse, self._transport.call(Operation("POST", ("/v1/api-keys",)), request, timeout)
        )

    def create_portal_link(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysCreatePortalLinkArguments]
    ) -> types.CreatePortalLinkResponse:
        """Creates a portal link, which gives a visitor access to one tenant's pages in the console without an API key."""
        return cast(
            types.CreatePortalLinkResponse,
            self._transport.call(Operation("POST", ("/v1/tenants/{tenant}/portal-links",)), request, timeout),
        )

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysGetArguments]
    ) -> types.GetApiKeyResponse:
        """Returns an API key, without its secret."""
        return cast(
            types.GetApiKeyResponse,
            self._transport.call(Operation("GET", ("/v1/api-keys/{api_key}",), has_consistency=True), request, timeout),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysListArguments]
    ) -> Pages[types.ListApiKeysResponse, types.ApiKey]:
        """Lists API keys, without their secrets."""
        return Pages(
            self._transport, Operation("GET", ("/v1/api-keys",), has_consistency=True), request, timeout, "api_keys"
        )

    def list_denied(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysListDeniedArguments]
    ) -> Pages[types.ListDeniedResponse, types.DeniedRequests]:
        """Lists denied requests, newest first."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/denied-requests",), has_consistency=True),
            request,
            timeout,
            "denied",
        )

    def revoke(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysRevokeArguments]
    ) -> types.RevokeApiKeyResponse:
        """Revokes an API key."""
        return cast(
            types.RevokeApiKeyResponse,
            self._transport.call(Operation("DELETE", ("/v1/api-keys/{api_key}",)), request, timeout),
        )


class Attempts:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.AttemptsListArguments]
    ) -> Pages[types.ListAttemptsResponse, types.Attempt]:
        """Lists a tenant's attempts."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/attempts",), has_consistency=True),
            request,
            timeout,
            "attempts",
        )


class Changes:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ChangesListArguments]
    ) -> Pages[types.ListChangesResponse, types.Change]:
        """Lists entries of the change log."""
        return Pages(
            self._transport, Operation("GET", ("/v1/changes",), has_consistency=True), request, timeout, "changes"
        )


class Cluster:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def add_member(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterAddMemberArguments]
    ) -> types.AddMemberResponse:
        """Adds a node to the cluster."""
        return cast(
            types.AddMemberResponse, self._transport.call(Operation("POST", ("/v1/cluster/members",)), request, timeout)
        )

    def init(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterInitArguments]
    ) -> types.InitClusterResponse:
        """Forms a new cluster."""
        return cast(
            types.InitClusterResponse, self._transport.call(Operation("POST", ("/v1/cluster:init",)), request, timeout)
        )

    def raise_format(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterRaiseFormatArguments]
    ) -> types.RaiseFormatResponse:
        """Raises the cluster's data format to the newest format that all members support."""
        return cast(
            types.RaiseFormatResponse,
            self._transport.call(Operation("POST", ("/v1/cluster:raise-format",)), request, timeout),
        )

    def remove_member(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterRemoveMemberArguments]
    ) -> types.RemoveMemberResponse:
        """Permanently removes a member."""
        return cast(
            types.RemoveMemberResponse,
            self._transport.call(Operation("DELETE", ("/v1/cluster/members/{node}",)), request, timeout),
        )

    def replace_member(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterReplaceMemberArguments]
    ) -> types.ReplaceMemberResponse:
        """Replaces a member with a new node."""
        return cast(
            types.ReplaceMemberResponse,
            self._transport.call(Operation("POST", ("/v1/cluster/members/{node}:replace",)), request, timeout),
        )

    def status(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterStatusArguments]
    ) -> types.ClusterStatusResponse:
        """Returns the status of the cluster and its members."""
        return cast(
            types.ClusterStatusResponse, self._transport.call(Operation("GET", ("/v1/cluster",)), request, timeout)
        )

    def update_member(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterUpdateMemberArguments]
    ) -> types.UpdateMemberResponse:
        """Updates a member's addresses."""
        return cast(
            types.UpdateMemberResponse,
            self._transport.call(Operation("PATCH", ("/v1/cluster/members/{node}",)), request, timeout),
        )


class DeadLetters:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def cancel_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersCancelJobArguments]
    ) -> types.CancelDeadLetterJobResponse:
        """Cancels a job."""
        return cast(
            types.CancelDeadLetterJobResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/jobs/{job}:cancel",), has_request_id=True), request, timeout
            ),
        )

    def count(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersCountArguments]
    ) -> Iterator[types.CountDeadLettersResponse]:
        """Counts a destination's dead letters by the time at which they failed."""
        return Pages[types.CountDeadLettersResponse, object](
            self._transport,
            Operation(
                "GET", ("/v1/tenants/{tenant}/destinations/{destination}/dead-letters:count",), has_consistency=True
            ),
            request,
            timeout,
        ).pages()

    def discard(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersDiscardArguments]
    ) -> types.DiscardDeadLettersResponse:
        """Discards one or more dead letters."""
        return cast(
            types.DiscardDeadLettersResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/dead-letters:discard",), has_request_id=True), request, timeout
            ),
        )

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersGetArguments]
    ) -> types.GetDeadLetterResponse:
        """Returns a dead letter with its history."""
        return cast(
            types.GetDeadLetterResponse,
            self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/dead-letters/{delivery}",), has_consistency=True),
                request,
                timeout,
            ),
        )

    def get_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersGetJobArguments]
    ) -> types.GetDeadLetterJobResponse:
        """Returns a job and its progress."""
        return cast(
            types.GetDeadLetterJobResponse,
            self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/jobs/{job}",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersListArguments]
    ) -> Pages[types.ListDeadLettersResponse, types.DeadLetter]:
        """Lists the dead letters of a tenant or of one destination."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/dead-letters",), has_consistency=True),
            request,
            timeout,
            "dead_letters",
        )

    def list_causes(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersListCausesArguments]
    ) -> Pages[types.ListDeadLetterCausesResponse, types.DeadLetterCause]:
        """Counts the dead letters of a tenant or of one destination by cause."""
        return Pages(
            self._transport,
            Operation(
                "GET", ("/v1/tenants/{tenant}/destinations/{destination}/dead-letter-causes",), has_consistency=True
            ),
            request,
            timeout,
            "causes",
        )

    def list_jobs(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersListJobsArguments]
    ) -> Pages[types.ListDeadLetterJobsResponse, types.DeadLetterJob]:
        """Lists a tenant's jobs, newest first."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/jobs",), has_consistency=True),
            request,
            timeout,
            "jobs",
        )

    def pause_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersPauseJobArguments]
    ) -> types.PauseDeadLetterJobResponse:
        """Pauses a job until it is resumed."""
        return cast(
            types.PauseDeadLetterJobResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/jobs/{job}:pause",), has_request_id=True), request, timeout
            ),
        )

    def replay(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersReplayArguments]
    ) -> types.ReplayDeadLettersResponse:
        """Replays one or more dead letters."""
        return cast(
            types.ReplayDeadLettersResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/dead-letters:replay",), has_request_id=True), request, timeout
            ),
        )

    def resume_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersResumeJobArguments]
    ) -> types.ResumeDeadLetterJobResponse:
        """Resumes a paused job from where it stopped."""
        return cast(
            types.ResumeDeadLetterJobResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/jobs/{job}:resume",), has_request_id=True), request, timeout
            ),
        )

    def start_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersStartJobArguments]
    ) -> types.StartDeadLetterJobResponse:
        """Starts a job that replays or discards a destination's dead letters."""
        return cast(
            types.StartDeadLetterJobResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}/jobs",), has_request_id=True),
                request,
                timeout,
            ),
        )


class Deliveries:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def backfill(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesBackfillArguments]
    ) -> types.BackfillDeliveriesResponse:
        """Starts a job that sends a destination the stored events that were never routed to it."""
        return cast(
            types.BackfillDeliveriesResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:backfill",), has_request_id=True),
                request,
                timeout,
            ),
        )

    def count_backfill(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesCountBackfillArguments]
    ) -> Iterator[types.CountBackfillResponse]:
        """Counts the events that a backfill would send and skip."""
        return Pages[types.CountBackfillResponse, object](
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/destinations/{destination}/backfill:count",), has_consistency=True),
            request,
            timeout,
        ).pages()

    def count_replay(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesCountReplayArguments]
    ) -> Iterator[types.CountReplayResponse]:
        """Counts the deliveries that a replay of a time range would send."""
        return Pages[types.CountReplayResponse, object](
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/deliveries:count",), has_consistency=True),
            request,
            timeout,
        ).pages()

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesListArguments]
    ) -> Pages[types.ListDeliveriesResponse, types.Delivery]:
        """Lists the deliveries of a tenant or of one destination."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/deliveries",), has_consistency=True),
            request,
            timeout,
            "deliveries",
        )

    def recover(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesRecoverArguments]
    ) -> types.RecoverDeliveriesResponse:
        """Sends everything that a destination missed during an outage."""
        return cast(
            types.RecoverDeliveriesResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:recover",), has_request_id=True),
                request,
                timeout,
            ),
        )

    def replay(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesReplayArguments]
    ) -> types.ReplayDeliveriesResponse:
        """Starts a job that replays the events of a time range."""
        return cast(
            types.ReplayDeliveriesResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/deliveries:replay",), has_request_id=True), request, timeout
            ),
        )

    def retry(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesRetryArguments]
    ) -> types.RetryDeliveriesResponse:
        """Retries one or more deliveries immediately."""
        return cast(
            types.RetryDeliveriesResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/deliveries:retry",), has_request_id=True), request, timeout
            ),
        )

    def retry_all(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesRetryAllArguments]
    ) -> types.RetryAllDeliveriesResponse:
        """Starts a job that immediately retries all of a destination's waiting deliveries."""
        return cast(
            types.RetryAllDeliveriesResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:retry",), has_request_id=True),
                request,
                timeout,
            ),
        )


class Destinations:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsCreateArguments]
    ) -> types.CreateDestinationResponse:
        """Creates a destination."""
        return cast(
            types.CreateDestinationResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations",), has_request_id=True), request, timeout
            ),
        )

    def delete(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsDeleteArguments]
    ) -> types.DeleteDestinationResponse:
        """Deletes a destination with its routes and its credential."""
        return cast(
            types.DeleteDestinationResponse,
            self._transport.call(
                Operation("DELETE", ("/v1/tenants/{tenant}/destinations/{destination}",), has_request_id=True),
                request,
                timeout,
            ),
        )

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsGetArguments]
    ) -> types.GetDestinationResponse:
        """Returns a destination, without its credential."""
        return cast(
            types.GetDestinationResponse,
            self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/destinations/{destination}",), has_consistency=True),
                request,
                timeout,
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsListArguments]
    ) -> Pages[types.ListDestinationsResponse, types.Destination]:
        """Lists the destinations of one tenant or of all tenants."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/destinations", "/v1/destinations"), has_consistency=True),
            request,
            timeout,
            "destinations",
        )

    def pause(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsPauseArguments]
    ) -> types.PauseDestinationResponse:
        """Pauses a destination."""
        return cast(
            types.PauseDestinationResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:pause",), has_request_id=True),
                request,
                timeout,
            ),
        )

    def preview(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsPreviewArguments]
    ) -> types.PreviewTransformResponse:
        """Previews a transform."""
        return cast(
            types.PreviewTransformResponse,
            self._transport.call(Operation("POST", ("/v1/tenants/{tenant}/destinations:preview",)), request, timeout),
        )

    def resume(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsResumeArguments]
    ) -> types.ResumeDestinationResponse:
        """Resumes a paused or disabled destination."""
        return cast(
            types.ResumeDestinationResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:resume",), has_request_id=True),
                request,
                timeout,
            ),
        )

    def rotate_credential(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsRotateCredentialArguments]
    ) -> types.RotateCredentialResponse:
        """Replaces a destination's credential."""
        return cast(
            types.RotateCredentialResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:rotate",), has_request_id=True),
                request,
                timeout,
            ),
        )

    def test(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsTestArguments]
    ) -> types.TestDestinationResponse:
        """Sends a test event to a destination."""
        return cast(
            types.TestDestinationResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:test",)), request, timeout
            ),
        )

    def test_draft(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsTestDraftArguments]
    ) -> types.TestDraftResponse:
        """Tests a destination before it is saved."""
        return cast(
            types.TestDraftResponse,
            self._transport.call(Operation("POST", ("/v1/tenants/{tenant}/destinations:test",)), request, timeout),
        )

    def update(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsUpdateArguments]
    ) -> types.UpdateDestinationResponse:
        """Updates a destination."""
        return cast(
            types.UpdateDestinationResponse,
            self._transport.call(
                Operation("PATCH", ("/v1/tenants/{tenant}/destinations/{destination}",), has_request_id=True),
                request,
                timeout,
            ),
        )


class Emails:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def get_contacts(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EmailsGetContactsArguments]
    ) -> types.GetContactsResponse:
        """Returns a tenant's contacts."""
        return cast(
            types.GetContactsResponse,
            self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/contacts",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EmailsListArguments]
    ) -> Pages[types.ListEmailsResponse, types.Email]:
        """Lists the emails of the last 7 days, newest first."""
        return Pages(
            self._transport, Operation("GET", ("/v1/emails",), has_consistency=True), request, timeout, "emails"
        )

    def set_contacts(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EmailsSetContactsArguments]
    ) -> types.SetContactsResponse:
        """Replaces a tenant's contacts."""
        return cast(
            types.SetContactsResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/contacts:set",), has_request_id=True), request, timeout
            ),
        )


class EventTypes:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesCreateArguments]
    ) -> types.CreateEventTypeResponse:
        """Registers an event type."""
        return cast(
            types.CreateEventTypeResponse,
            self._transport.call(Operation("POST", ("/v1/event-types",), has_request_id=True), request, timeout),
        )

    def delete(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesDeleteArguments]
    ) -> types.DeleteEventTypeResponse:
        """Removes an event type from the catalogue."""
        return cast(
            types.DeleteEventTypeResponse,
            self._transport.call(
                Operation("DELETE", ("/v1/event-types/{event_type}",), has_request_id=True), request, timeout
            ),
        )

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesGetArguments]
    ) -> types.GetEventTypeResponse:
        """Returns a registered event type with its schema and example."""
        return cast(
            types.GetEventTypeResponse,
            self._transport.call(
                Operation("GET", ("/v1/event-types/{event_type}",), has_consistency=True), request, timeout
            ),
        )

    def import_(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesImportArguments]
    ) -> types.ImportEventTypesResponse:
        """Registers or replaces the event types that a document describes."""
        return cast(
            types.ImportEventTypesResponse,
            self._transport.call(Operation("POST", ("/v1/event-types:import",), has_document=True), request, timeout),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesListArguments]
    ) -> Pages[types.ListEventTypesResponse, types.EventType]:
        """Lists the registered event types, sorted by name."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/event-types", "/v1/event-types"), has_consistency=True),
            request,
            timeout,
            "event_types",
        )

    def update(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesUpdateArguments]
    ) -> types.UpdateEventTypeResponse:
        """Updates a registered event type."""
        return cast(
            types.UpdateEventTypeResponse,
            self._transport.call(
                Operation("PATCH", ("/v1/event-types/{event_type}",), has_request_id=True), request, timeout
            ),
        )


class Events:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def explain(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsExplainArguments]
    ) -> types.ExplainEventResponse:
        """Returns an event's history."""
        return cast(
            types.ExplainEventResponse,
            self._transport.call(
                Operation(
                    "GET",
                    ("/v1/tenants/{tenant}/events/{event}:explain", "/v1/events/{event}:explain"),
                    has_consistency=True,
                ),
                request,
                timeout,
            ),
        )

    def expunge(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsExpungeArguments]
    ) -> types.ExpungeEventResponse:
        """Erases an event's payload."""
        return cast(
            types.ExpungeEventResponse,
            self._transport.call(Operation("POST", ("/v1/tenants/{tenant}/events/{event}:expunge",)), request, timeout),
        )

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsGetArguments]
    ) -> types.GetEventResponse:
        """Returns an event with its payload."""
        return cast(
            types.GetEventResponse,
            self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/events/{event}", "/v1/events/{event}"), has_consistency=True),
                request,
                timeout,
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsListArguments]
    ) -> Pages[types.ListEventsResponse, types.Event]:
        """Lists a tenant's events, or waits for new ones."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/events",), has_consistency=True),
            request,
            timeout,
            "events",
        )

    def replay(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsReplayArguments]
    ) -> types.ReplayEventResponse:
        """Sends an event again, even if it was delivered."""
        return cast(
            types.ReplayEventResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/events/{event}:replay",), has_request_id=True),
                request,
                timeout,
            ),
        )


class Issuer:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def disable(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerDisableArguments]
    ) -> types.DisableIssuerResponse:
        """Turns the issuer off and deletes its keys."""
        return cast(
            types.DisableIssuerResponse,
            self._transport.call(Operation("POST", ("/v1/issuer:disable",), has_request_id=True), request, timeout),
        )

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerGetArguments]
    ) -> types.GetIssuerResponse:
        """Returns the issuer's URL and the state of its signing keys."""
        return cast(
            types.GetIssuerResponse,
            self._transport.call(Operation("GET", ("/v1/issuer",), has_consistency=True), request, timeout),
        )

    def get_subject(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerGetSubjectArguments]
    ) -> types.GetSubjectResponse:
        """Returns the issuer's URL and a tenant's subject, which are the two values that the tenant's cloud has to trust."""
        return cast(
            types.GetSubjectResponse,
            self._transport.call(Operation("GET", ("/v1/tenants/{tenant}/subject",)), request, timeout),
        )

    def rotate_key(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerRotateKeyArguments]
    ) -> types.RotateIssuerKeyResponse:
        """Generates a new signing key."""
        return cast(
            types.RotateIssuerKeyResponse,
            self._transport.call(Operation("POST", ("/v1/issuer:rotate",), has_request_id=True), request, timeout),
        )

    def set(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerSetArguments]
    ) -> types.SetIssuerResponse:
        """Sets the issuer's public URL."""
        return cast(
            types.SetIssuerResponse,
            self._transport.call(Operation("POST", ("/v1/issuer:set",), has_request_id=True), request, timeout),
        )


class Kinds:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.KindsGetArguments]
    ) -> types.GetKindResponse:
        """Returns a destination type with its response rules."""
        return cast(
            types.GetKindResponse, self._transport.call(Operation("GET", ("/v1/kinds/{kind}",)), request, timeout)
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.KindsListArguments]
    ) -> Pages[types.ListKindsResponse, types.Kind]:
        """Lists all destination types."""
        return Pages(self._transport, Operation("GET", ("/v1/kinds",)), request, timeout, "kinds")

    def setup(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.KindsSetupArguments]
    ) -> types.SetupKindResponse:
        """Returns the steps that prepare the receiving system, such as the SQL that creates a table and a database user."""
        return cast(
            types.SetupKindResponse,
            self._transport.call(Operation("POST", ("/v1/kinds/{kind}:setup",)), request, timeout),
        )


class Maintenance:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def finish_backup(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceFinishBackupArguments]
    ) -> types.FinishBackupResponse:
        """Ends a backup, so that the node can delete its files."""
        return cast(
            types.FinishBackupResponse,
            self._transport.call(Operation("POST", ("/v1/backups/{backup}:finish",)), request, timeout),
        )

    def get_verification(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceGetVerificationArguments]
    ) -> types.GetVerificationResponse:
        """Returns the result of the latest comparison of the nodes' states."""
        return cast(
            types.GetVerificationResponse,
            self._transport.call(Operation("GET", ("/v1/cluster/verification",)), request, timeout),
        )

    def preview_resume(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenancePreviewResumeArguments]
    ) -> types.PreviewResumeResponse:
        """Returns what a restored cluster would send if it were resumed."""
        return cast(
            types.PreviewResumeResponse,
            self._transport.call(Operation("GET", ("/v1/cluster/restore",)), request, timeout),
        )

    def read_backup(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceReadBackupArguments]
    ) -> types.ReadBackupResponse:
        """Reads a chunk of a backup file."""
        return cast(
            types.ReadBackupResponse,
            self._transport.call(Operation("POST", ("/v1/backups/{backup}:read",)), request, timeout),
        )

    def resume(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceResumeArguments]
    ) -> types.ResumeClusterResponse:
        """Resumes a restored cluster."""
        return cast(
            types.ResumeClusterResponse,
            self._transport.call(Operation("POST", ("/v1/cluster:resume",)), request, timeout),
        )

    def start_backup(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceStartBackupArguments]
    ) -> types.StartBackupResponse:
        """Starts a backup."""
        return cast(
            types.StartBackupResponse, self._transport.call(Operation("POST", ("/v1/backups",)), request, timeout)
        )

    def verify(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceVerifyArguments]
    ) -> types.VerifyClusterResponse:
        """Starts a comparison of the nodes' states, and abandons any comparison that is in progress."""
        return cast(
            types.VerifyClusterResponse,
            self._transport.call(Operation("POST", ("/v1/cluster:verify",)), request, timeout),
        )


class Nodes:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def drain(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.NodesDrainArguments]
    ) -> types.DrainNodeResponse:
        """Takes the node out of service."""
        return cast(
            types.DrainNodeResponse,
            self._transport.call(Operation("POST", ("/v1/nodes/{node}:drain",)), request, timeout),
        )

    def resume(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.NodesResumeArguments]
    ) -> types.ResumeNodeResponse:
        """Returns the node to service."""
        return cast(
            types.ResumeNodeResponse,
            self._transport.call(Operation("POST", ("/v1/nodes/{node}:resume",)), request, timeout),
        )


class Portal:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def get_settings(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.PortalGetSettingsArguments]
    ) -> types.GetPortalSettingsResponse:
        """Returns the portal's settings."""
        return cast(
            types.GetPortalSettingsResponse,
            self._transport.call(Operation("GET", ("/v1/portal-settings",), has_consistency=True), request, timeout),
        )

    def update_settings(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.PortalUpdateSettingsArguments]
    ) -> types.UpdatePortalSettingsResponse:
        """Updates the portal's settings."""
        return cast(
            types.UpdatePortalSettingsResponse,
            self._transport.call(Operation("PATCH", ("/v1/portal-settings",), has_request_id=True), request, timeout),
        )


class Routes:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesCreateArguments]
    ) -> types.CreateRouteResponse:
        """Creates a route."""
        return cast(
            types.CreateRouteResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/routes",), has_request_id=True), request, timeout
            ),
        )

    def delete(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesDeleteArguments]
    ) -> types.DeleteRouteResponse:
        """Deletes a route."""
        return cast(
            types.DeleteRouteResponse,
            self._transport.call(
                Operation("DELETE", ("/v1/tenants/{tenant}/routes/{route}",), has_request_id=True), request, timeout
            ),
        )

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesGetArguments]
    ) -> types.GetRouteResponse:
        """Returns a route."""
        return cast(
            types.GetRouteResponse,
            self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/routes/{route}",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesListArguments]
    ) -> Pages[types.ListRoutesResponse, types.Route]:
        """Lists a tenant's routes, sorted by ID."""
        return Pages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/routes",), has_consistency=True),
            request,
            timeout,
            "routes",
        )

    def test(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesTestArguments]
    ) -> types.TestRouteResponse:
        """Tests a route."""
        return cast(
            types.TestRouteResponse,
            self._transport.call(Operation("POST", ("/v1/tenants/{tenant}/routes:test",)), request, timeout),
        )

    def update(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesUpdateArguments]
    ) -> types.UpdateRouteResponse:
        """Updates a route."""
        return cast(
            types.UpdateRouteResponse,
            self._transport.call(
                Operation("PATCH", ("/v1/tenants/{tenant}/routes/{route}",), has_request_id=True), request, timeout
            ),
        )


class Stats:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.StatsGetArguments]
    ) -> types.GetStatsResponse:
        """Returns delivery statistics for a time range within the last 30 days."""
        return cast(
            types.GetStatsResponse,
            self._transport.call(Operation("GET", ("/v1/stats",), has_consistency=True), request, timeout),
        )


class Tenants:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsCreateArguments]
    ) -> types.CreateTenantResponse:
        """Creates a tenant."""
        return cast(
            types.CreateTenantResponse,
            self._transport.call(Operation("POST", ("/v1/tenants",), has_request_id=True), request, timeout),
        )

    def delete(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsDeleteArguments]
    ) -> types.DeleteTenantResponse:
        """Deletes a tenant."""
        return cast(
            types.DeleteTenantResponse,
            self._transport.call(Operation("DELETE", ("/v1/tenants/{tenant}",), has_request_id=True), request, timeout),
        )

    def expunge(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsExpungeArguments]
    ) -> types.ExpungeTenantResponse:
        """Starts erasing the payloads of all events that a tenant has published so far, including the events of deleted tenants that had the same ID."""
        return cast(
            types.ExpungeTenantResponse,
            self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}:expunge",), has_request_id=True), request, timeout
            ),
        )

    def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsGetArguments]
    ) -> types.GetTenantResponse:
        """Returns a tenant."""
        return cast(
            types.GetTenantResponse,
            self._transport.call(Operation("GET", ("/v1/tenants/{tenant}",), has_consistency=True), request, timeout),
        )

    def get_expunge(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsGetExpungeArguments]
    ) -> types.GetExpungeResponse:
        """Returns the progress of a tenant's latest erasure."""
        return cast(
            types.GetExpungeResponse,
            self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/expunge",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsListArguments]
    ) -> Pages[types.ListTenantsResponse, types.Tenant]:
        """Lists tenants, sorted by ID."""
        return Pages(
            self._transport, Operation("GET", ("/v1/tenants",), has_consistency=True), request, timeout, "tenants"
        )

    def update(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsUpdateArguments]
    ) -> types.UpdateTenantResponse:
        """Updates a tenant."""
        return cast(
            types.UpdateTenantResponse,
            self._transport.call(Operation("PATCH", ("/v1/tenants/{tenant}",), has_request_id=True), request, timeout),
        )


class Services:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self.api_keys = ApiKeys(transport)
        self.attempts = Attempts(transport)
        self.changes = Changes(transport)
        self.cluster = Cluster(transport)
        self.dead_letters = DeadLetters(transport)
        self.deliveries = Deliveries(transport)
        self.destinations = Destinations(transport)
        self.emails = Emails(transport)
        self.event_types = EventTypes(transport)
        self.events = Events(transport)
        self.issuer = Issuer(transport)
        self.kinds = Kinds(transport)
        self.maintenance = Maintenance(transport)
        self.nodes = Nodes(transport)
        self.portal = Portal(transport)
        self.routes = Routes(transport)
        self.stats = Stats(transport)
        self.tenants = Tenants(transport)


class AsyncApiKeys:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysCreateArguments]
    ) -> types.CreateApiKeyResponse:
        """Creates an API key."""
        return cast(
            types.CreateApiKeyResponse,
            await self._transport.call(Operation("POST", ("/v1/api-keys",)), request, timeout),
        )

    async def create_portal_link(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysCreatePortalLinkArguments]
    ) -> types.CreatePortalLinkResponse:
        """Creates a portal link, which gives a visitor access to one tenant's pages in the console without an API key."""
        return cast(
            types.CreatePortalLinkResponse,
            await self._transport.call(Operation("POST", ("/v1/tenants/{tenant}/portal-links",)), request, timeout),
        )

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysGetArguments]
    ) -> types.GetApiKeyResponse:
        """Returns an API key, without its secret."""
        return cast(
            types.GetApiKeyResponse,
            await self._transport.call(
                Operation("GET", ("/v1/api-keys/{api_key}",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysListArguments]
    ) -> AsyncPages[types.ListApiKeysResponse, types.ApiKey]:
        """Lists API keys, without their secrets."""
        return AsyncPages(
            self._transport, Operation("GET", ("/v1/api-keys",), has_consistency=True), request, timeout, "api_keys"
        )

    def list_denied(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysListDeniedArguments]
    ) -> AsyncPages[types.ListDeniedResponse, types.DeniedRequests]:
        """Lists denied requests, newest first."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/denied-requests",), has_consistency=True),
            request,
            timeout,
            "denied",
        )

    async def revoke(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ApiKeysRevokeArguments]
    ) -> types.RevokeApiKeyResponse:
        """Revokes an API key."""
        return cast(
            types.RevokeApiKeyResponse,
            await self._transport.call(Operation("DELETE", ("/v1/api-keys/{api_key}",)), request, timeout),
        )


class AsyncAttempts:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.AttemptsListArguments]
    ) -> AsyncPages[types.ListAttemptsResponse, types.Attempt]:
        """Lists a tenant's attempts."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/attempts",), has_consistency=True),
            request,
            timeout,
            "attempts",
        )


class AsyncChanges:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ChangesListArguments]
    ) -> AsyncPages[types.ListChangesResponse, types.Change]:
        """Lists entries of the change log."""
        return AsyncPages(
            self._transport, Operation("GET", ("/v1/changes",), has_consistency=True), request, timeout, "changes"
        )


class AsyncCluster:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def add_member(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterAddMemberArguments]
    ) -> types.AddMemberResponse:
        """Adds a node to the cluster."""
        return cast(
            types.AddMemberResponse,
            await self._transport.call(Operation("POST", ("/v1/cluster/members",)), request, timeout),
        )

    async def init(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterInitArguments]
    ) -> types.InitClusterResponse:
        """Forms a new cluster."""
        return cast(
            types.InitClusterResponse,
            await self._transport.call(Operation("POST", ("/v1/cluster:init",)), request, timeout),
        )

    async def raise_format(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterRaiseFormatArguments]
    ) -> types.RaiseFormatResponse:
        """Raises the cluster's data format to the newest format that all members support."""
        return cast(
            types.RaiseFormatResponse,
            await self._transport.call(Operation("POST", ("/v1/cluster:raise-format",)), request, timeout),
        )

    async def remove_member(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterRemoveMemberArguments]
    ) -> types.RemoveMemberResponse:
        """Permanently removes a member."""
        return cast(
            types.RemoveMemberResponse,
            await self._transport.call(Operation("DELETE", ("/v1/cluster/members/{node}",)), request, timeout),
        )

    async def replace_member(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterReplaceMemberArguments]
    ) -> types.ReplaceMemberResponse:
        """Replaces a member with a new node."""
        return cast(
            types.ReplaceMemberResponse,
            await self._transport.call(Operation("POST", ("/v1/cluster/members/{node}:replace",)), request, timeout),
        )

    async def status(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterStatusArguments]
    ) -> types.ClusterStatusResponse:
        """Returns the status of the cluster and its members."""
        return cast(
            types.ClusterStatusResponse,
            await self._transport.call(Operation("GET", ("/v1/cluster",)), request, timeout),
        )

    async def update_member(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.ClusterUpdateMemberArguments]
    ) -> types.UpdateMemberResponse:
        """Updates a member's addresses."""
        return cast(
            types.UpdateMemberResponse,
            await self._transport.call(Operation("PATCH", ("/v1/cluster/members/{node}",)), request, timeout),
        )


class AsyncDeadLetters:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def cancel_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersCancelJobArguments]
    ) -> types.CancelDeadLetterJobResponse:
        """Cancels a job."""
        return cast(
            types.CancelDeadLetterJobResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/jobs/{job}:cancel",), has_request_id=True), request, timeout
            ),
        )

    def count(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersCountArguments]
    ) -> AsyncIterator[types.CountDeadLettersResponse]:
        """Counts a destination's dead letters by the time at which they failed."""
        return AsyncPages[types.CountDeadLettersResponse, object](
            self._transport,
            Operation(
                "GET", ("/v1/tenants/{tenant}/destinations/{destination}/dead-letters:count",), has_consistency=True
            ),
            request,
            timeout,
        ).pages()

    async def discard(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersDiscardArguments]
    ) -> types.DiscardDeadLettersResponse:
        """Discards one or more dead letters."""
        return cast(
            types.DiscardDeadLettersResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/dead-letters:discard",), has_request_id=True), request, timeout
            ),
        )

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersGetArguments]
    ) -> types.GetDeadLetterResponse:
        """Returns a dead letter with its history."""
        return cast(
            types.GetDeadLetterResponse,
            await self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/dead-letters/{delivery}",), has_consistency=True),
                request,
                timeout,
            ),
        )

    async def get_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersGetJobArguments]
    ) -> types.GetDeadLetterJobResponse:
        """Returns a job and its progress."""
        return cast(
            types.GetDeadLetterJobResponse,
            await self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/jobs/{job}",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersListArguments]
    ) -> AsyncPages[types.ListDeadLettersResponse, types.DeadLetter]:
        """Lists the dead letters of a tenant or of one destination."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/dead-letters",), has_consistency=True),
            request,
            timeout,
            "dead_letters",
        )

    def list_causes(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersListCausesArguments]
    ) -> AsyncPages[types.ListDeadLetterCausesResponse, types.DeadLetterCause]:
        """Counts the dead letters of a tenant or of one destination by cause."""
        return AsyncPages(
            self._transport,
            Operation(
                "GET", ("/v1/tenants/{tenant}/destinations/{destination}/dead-letter-causes",), has_consistency=True
            ),
            request,
            timeout,
            "causes",
        )

    def list_jobs(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersListJobsArguments]
    ) -> AsyncPages[types.ListDeadLetterJobsResponse, types.DeadLetterJob]:
        """Lists a tenant's jobs, newest first."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/jobs",), has_consistency=True),
            request,
            timeout,
            "jobs",
        )

    async def pause_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersPauseJobArguments]
    ) -> types.PauseDeadLetterJobResponse:
        """Pauses a job until it is resumed."""
        return cast(
            types.PauseDeadLetterJobResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/jobs/{job}:pause",), has_request_id=True), request, timeout
            ),
        )

    async def replay(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersReplayArguments]
    ) -> types.ReplayDeadLettersResponse:
        """Replays one or more dead letters."""
        return cast(
            types.ReplayDeadLettersResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/dead-letters:replay",), has_request_id=True), request, timeout
            ),
        )

    async def resume_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersResumeJobArguments]
    ) -> types.ResumeDeadLetterJobResponse:
        """Resumes a paused job from where it stopped."""
        return cast(
            types.ResumeDeadLetterJobResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/jobs/{job}:resume",), has_request_id=True), request, timeout
            ),
        )

    async def start_job(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeadLettersStartJobArguments]
    ) -> types.StartDeadLetterJobResponse:
        """Starts a job that replays or discards a destination's dead letters."""
        return cast(
            types.StartDeadLetterJobResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}/jobs",), has_request_id=True),
                request,
                timeout,
            ),
        )


class AsyncDeliveries:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def backfill(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesBackfillArguments]
    ) -> types.BackfillDeliveriesResponse:
        """Starts a job that sends a destination the stored events that were never routed to it."""
        return cast(
            types.BackfillDeliveriesResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:backfill",), has_request_id=True),
                request,
                timeout,
            ),
        )

    def count_backfill(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesCountBackfillArguments]
    ) -> AsyncIterator[types.CountBackfillResponse]:
        """Counts the events that a backfill would send and skip."""
        return AsyncPages[types.CountBackfillResponse, object](
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/destinations/{destination}/backfill:count",), has_consistency=True),
            request,
            timeout,
        ).pages()

    def count_replay(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesCountReplayArguments]
    ) -> AsyncIterator[types.CountReplayResponse]:
        """Counts the deliveries that a replay of a time range would send."""
        return AsyncPages[types.CountReplayResponse, object](
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/deliveries:count",), has_consistency=True),
            request,
            timeout,
        ).pages()

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesListArguments]
    ) -> AsyncPages[types.ListDeliveriesResponse, types.Delivery]:
        """Lists the deliveries of a tenant or of one destination."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/deliveries",), has_consistency=True),
            request,
            timeout,
            "deliveries",
        )

    async def recover(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesRecoverArguments]
    ) -> types.RecoverDeliveriesResponse:
        """Sends everything that a destination missed during an outage."""
        return cast(
            types.RecoverDeliveriesResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:recover",), has_request_id=True),
                request,
                timeout,
            ),
        )

    async def replay(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesReplayArguments]
    ) -> types.ReplayDeliveriesResponse:
        """Starts a job that replays the events of a time range."""
        return cast(
            types.ReplayDeliveriesResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/deliveries:replay",), has_request_id=True), request, timeout
            ),
        )

    async def retry(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesRetryArguments]
    ) -> types.RetryDeliveriesResponse:
        """Retries one or more deliveries immediately."""
        return cast(
            types.RetryDeliveriesResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/deliveries:retry",), has_request_id=True), request, timeout
            ),
        )

    async def retry_all(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DeliveriesRetryAllArguments]
    ) -> types.RetryAllDeliveriesResponse:
        """Starts a job that immediately retries all of a destination's waiting deliveries."""
        return cast(
            types.RetryAllDeliveriesResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:retry",), has_request_id=True),
                request,
                timeout,
            ),
        )


class AsyncDestinations:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsCreateArguments]
    ) -> types.CreateDestinationResponse:
        """Creates a destination."""
        return cast(
            types.CreateDestinationResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations",), has_request_id=True), request, timeout
            ),
        )

    async def delete(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsDeleteArguments]
    ) -> types.DeleteDestinationResponse:
        """Deletes a destination with its routes and its credential."""
        return cast(
            types.DeleteDestinationResponse,
            await self._transport.call(
                Operation("DELETE", ("/v1/tenants/{tenant}/destinations/{destination}",), has_request_id=True),
                request,
                timeout,
            ),
        )

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsGetArguments]
    ) -> types.GetDestinationResponse:
        """Returns a destination, without its credential."""
        return cast(
            types.GetDestinationResponse,
            await self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/destinations/{destination}",), has_consistency=True),
                request,
                timeout,
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsListArguments]
    ) -> AsyncPages[types.ListDestinationsResponse, types.Destination]:
        """Lists the destinations of one tenant or of all tenants."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/destinations", "/v1/destinations"), has_consistency=True),
            request,
            timeout,
            "destinations",
        )

    async def pause(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsPauseArguments]
    ) -> types.PauseDestinationResponse:
        """Pauses a destination."""
        return cast(
            types.PauseDestinationResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:pause",), has_request_id=True),
                request,
                timeout,
            ),
        )

    async def preview(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsPreviewArguments]
    ) -> types.PreviewTransformResponse:
        """Previews a transform."""
        return cast(
            types.PreviewTransformResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations:preview",)), request, timeout
            ),
        )

    async def resume(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsResumeArguments]
    ) -> types.ResumeDestinationResponse:
        """Resumes a paused or disabled destination."""
        return cast(
            types.ResumeDestinationResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:resume",), has_request_id=True),
                request,
                timeout,
            ),
        )

    async def rotate_credential(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsRotateCredentialArguments]
    ) -> types.RotateCredentialResponse:
        """Replaces a destination's credential."""
        return cast(
            types.RotateCredentialResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:rotate",), has_request_id=True),
                request,
                timeout,
            ),
        )

    async def test(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsTestArguments]
    ) -> types.TestDestinationResponse:
        """Sends a test event to a destination."""
        return cast(
            types.TestDestinationResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations/{destination}:test",)), request, timeout
            ),
        )

    async def test_draft(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsTestDraftArguments]
    ) -> types.TestDraftResponse:
        """Tests a destination before it is saved."""
        return cast(
            types.TestDraftResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/destinations:test",)), request, timeout
            ),
        )

    async def update(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.DestinationsUpdateArguments]
    ) -> types.UpdateDestinationResponse:
        """Updates a destination."""
        return cast(
            types.UpdateDestinationResponse,
            await self._transport.call(
                Operation("PATCH", ("/v1/tenants/{tenant}/destinations/{destination}",), has_request_id=True),
                request,
                timeout,
            ),
        )


class AsyncEmails:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def get_contacts(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EmailsGetContactsArguments]
    ) -> types.GetContactsResponse:
        """Returns a tenant's contacts."""
        return cast(
            types.GetContactsResponse,
            await self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/contacts",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EmailsListArguments]
    ) -> AsyncPages[types.ListEmailsResponse, types.Email]:
        """Lists the emails of the last 7 days, newest first."""
        return AsyncPages(
            self._transport, Operation("GET", ("/v1/emails",), has_consistency=True), request, timeout, "emails"
        )

    async def set_contacts(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EmailsSetContactsArguments]
    ) -> types.SetContactsResponse:
        """Replaces a tenant's contacts."""
        return cast(
            types.SetContactsResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/contacts:set",), has_request_id=True), request, timeout
            ),
        )


class AsyncEventTypes:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesCreateArguments]
    ) -> types.CreateEventTypeResponse:
        """Registers an event type."""
        return cast(
            types.CreateEventTypeResponse,
            await self._transport.call(Operation("POST", ("/v1/event-types",), has_request_id=True), request, timeout),
        )

    async def delete(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesDeleteArguments]
    ) -> types.DeleteEventTypeResponse:
        """Removes an event type from the catalogue."""
        return cast(
            types.DeleteEventTypeResponse,
            await self._transport.call(
                Operation("DELETE", ("/v1/event-types/{event_type}",), has_request_id=True), request, timeout
            ),
        )

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesGetArguments]
    ) -> types.GetEventTypeResponse:
        """Returns a registered event type with its schema and example."""
        return cast(
            types.GetEventTypeResponse,
            await self._transport.call(
                Operation("GET", ("/v1/event-types/{event_type}",), has_consistency=True), request, timeout
            ),
        )

    async def import_(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesImportArguments]
    ) -> types.ImportEventTypesResponse:
        """Registers or replaces the event types that a document describes."""
        return cast(
            types.ImportEventTypesResponse,
            await self._transport.call(
                Operation("POST", ("/v1/event-types:import",), has_document=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesListArguments]
    ) -> AsyncPages[types.ListEventTypesResponse, types.EventType]:
        """Lists the registered event types, sorted by name."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/event-types", "/v1/event-types"), has_consistency=True),
            request,
            timeout,
            "event_types",
        )

    async def update(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventTypesUpdateArguments]
    ) -> types.UpdateEventTypeResponse:
        """Updates a registered event type."""
        return cast(
            types.UpdateEventTypeResponse,
            await self._transport.call(
                Operation("PATCH", ("/v1/event-types/{event_type}",), has_request_id=True), request, timeout
            ),
        )


class AsyncEvents:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def explain(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsExplainArguments]
    ) -> types.ExplainEventResponse:
        """Returns an event's history."""
        return cast(
            types.ExplainEventResponse,
            await self._transport.call(
                Operation(
                    "GET",
                    ("/v1/tenants/{tenant}/events/{event}:explain", "/v1/events/{event}:explain"),
                    has_consistency=True,
                ),
                request,
                timeout,
            ),
        )

    async def expunge(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsExpungeArguments]
    ) -> types.ExpungeEventResponse:
        """Erases an event's payload."""
        return cast(
            types.ExpungeEventResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/events/{event}:expunge",)), request, timeout
            ),
        )

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsGetArguments]
    ) -> types.GetEventResponse:
        """Returns an event with its payload."""
        return cast(
            types.GetEventResponse,
            await self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/events/{event}", "/v1/events/{event}"), has_consistency=True),
                request,
                timeout,
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsListArguments]
    ) -> AsyncPages[types.ListEventsResponse, types.Event]:
        """Lists a tenant's events, or waits for new ones."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/events",), has_consistency=True),
            request,
            timeout,
            "events",
        )

    async def replay(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.EventsReplayArguments]
    ) -> types.ReplayEventResponse:
        """Sends an event again, even if it was delivered."""
        return cast(
            types.ReplayEventResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/events/{event}:replay",), has_request_id=True),
                request,
                timeout,
            ),
        )


class AsyncIssuer:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def disable(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerDisableArguments]
    ) -> types.DisableIssuerResponse:
        """Turns the issuer off and deletes its keys."""
        return cast(
            types.DisableIssuerResponse,
            await self._transport.call(
                Operation("POST", ("/v1/issuer:disable",), has_request_id=True), request, timeout
            ),
        )

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerGetArguments]
    ) -> types.GetIssuerResponse:
        """Returns the issuer's URL and the state of its signing keys."""
        return cast(
            types.GetIssuerResponse,
            await self._transport.call(Operation("GET", ("/v1/issuer",), has_consistency=True), request, timeout),
        )

    async def get_subject(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerGetSubjectArguments]
    ) -> types.GetSubjectResponse:
        """Returns the issuer's URL and a tenant's subject, which are the two values that the tenant's cloud has to trust."""
        return cast(
            types.GetSubjectResponse,
            await self._transport.call(Operation("GET", ("/v1/tenants/{tenant}/subject",)), request, timeout),
        )

    async def rotate_key(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerRotateKeyArguments]
    ) -> types.RotateIssuerKeyResponse:
        """Generates a new signing key."""
        return cast(
            types.RotateIssuerKeyResponse,
            await self._transport.call(
                Operation("POST", ("/v1/issuer:rotate",), has_request_id=True), request, timeout
            ),
        )

    async def set(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.IssuerSetArguments]
    ) -> types.SetIssuerResponse:
        """Sets the issuer's public URL."""
        return cast(
            types.SetIssuerResponse,
            await self._transport.call(Operation("POST", ("/v1/issuer:set",), has_request_id=True), request, timeout),
        )


class AsyncKinds:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.KindsGetArguments]
    ) -> types.GetKindResponse:
        """Returns a destination type with its response rules."""
        return cast(
            types.GetKindResponse, await self._transport.call(Operation("GET", ("/v1/kinds/{kind}",)), request, timeout)
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.KindsListArguments]
    ) -> AsyncPages[types.ListKindsResponse, types.Kind]:
        """Lists all destination types."""
        return AsyncPages(self._transport, Operation("GET", ("/v1/kinds",)), request, timeout, "kinds")

    async def setup(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.KindsSetupArguments]
    ) -> types.SetupKindResponse:
        """Returns the steps that prepare the receiving system, such as the SQL that creates a table and a database user."""
        return cast(
            types.SetupKindResponse,
            await self._transport.call(Operation("POST", ("/v1/kinds/{kind}:setup",)), request, timeout),
        )


class AsyncMaintenance:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def finish_backup(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceFinishBackupArguments]
    ) -> types.FinishBackupResponse:
        """Ends a backup, so that the node can delete its files."""
        return cast(
            types.FinishBackupResponse,
            await self._transport.call(Operation("POST", ("/v1/backups/{backup}:finish",)), request, timeout),
        )

    async def get_verification(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceGetVerificationArguments]
    ) -> types.GetVerificationResponse:
        """Returns the result of the latest comparison of the nodes' states."""
        return cast(
            types.GetVerificationResponse,
            await self._transport.call(Operation("GET", ("/v1/cluster/verification",)), request, timeout),
        )

    async def preview_resume(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenancePreviewResumeArguments]
    ) -> types.PreviewResumeResponse:
        """Returns what a restored cluster would send if it were resumed."""
        return cast(
            types.PreviewResumeResponse,
            await self._transport.call(Operation("GET", ("/v1/cluster/restore",)), request, timeout),
        )

    async def read_backup(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceReadBackupArguments]
    ) -> types.ReadBackupResponse:
        """Reads a chunk of a backup file."""
        return cast(
            types.ReadBackupResponse,
            await self._transport.call(Operation("POST", ("/v1/backups/{backup}:read",)), request, timeout),
        )

    async def resume(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceResumeArguments]
    ) -> types.ResumeClusterResponse:
        """Resumes a restored cluster."""
        return cast(
            types.ResumeClusterResponse,
            await self._transport.call(Operation("POST", ("/v1/cluster:resume",)), request, timeout),
        )

    async def start_backup(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceStartBackupArguments]
    ) -> types.StartBackupResponse:
        """Starts a backup."""
        return cast(
            types.StartBackupResponse, await self._transport.call(Operation("POST", ("/v1/backups",)), request, timeout)
        )

    async def verify(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.MaintenanceVerifyArguments]
    ) -> types.VerifyClusterResponse:
        """Starts a comparison of the nodes' states, and abandons any comparison that is in progress."""
        return cast(
            types.VerifyClusterResponse,
            await self._transport.call(Operation("POST", ("/v1/cluster:verify",)), request, timeout),
        )


class AsyncNodes:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def drain(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.NodesDrainArguments]
    ) -> types.DrainNodeResponse:
        """Takes the node out of service."""
        return cast(
            types.DrainNodeResponse,
            await self._transport.call(Operation("POST", ("/v1/nodes/{node}:drain",)), request, timeout),
        )

    async def resume(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.NodesResumeArguments]
    ) -> types.ResumeNodeResponse:
        """Returns the node to service."""
        return cast(
            types.ResumeNodeResponse,
            await self._transport.call(Operation("POST", ("/v1/nodes/{node}:resume",)), request, timeout),
        )


class AsyncPortal:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def get_settings(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.PortalGetSettingsArguments]
    ) -> types.GetPortalSettingsResponse:
        """Returns the portal's settings."""
        return cast(
            types.GetPortalSettingsResponse,
            await self._transport.call(
                Operation("GET", ("/v1/portal-settings",), has_consistency=True), request, timeout
            ),
        )

    async def update_settings(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.PortalUpdateSettingsArguments]
    ) -> types.UpdatePortalSettingsResponse:
        """Updates the portal's settings."""
        return cast(
            types.UpdatePortalSettingsResponse,
            await self._transport.call(
                Operation("PATCH", ("/v1/portal-settings",), has_request_id=True), request, timeout
            ),
        )


class AsyncRoutes:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesCreateArguments]
    ) -> types.CreateRouteResponse:
        """Creates a route."""
        return cast(
            types.CreateRouteResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}/routes",), has_request_id=True), request, timeout
            ),
        )

    async def delete(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesDeleteArguments]
    ) -> types.DeleteRouteResponse:
        """Deletes a route."""
        return cast(
            types.DeleteRouteResponse,
            await self._transport.call(
                Operation("DELETE", ("/v1/tenants/{tenant}/routes/{route}",), has_request_id=True), request, timeout
            ),
        )

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesGetArguments]
    ) -> types.GetRouteResponse:
        """Returns a route."""
        return cast(
            types.GetRouteResponse,
            await self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/routes/{route}",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesListArguments]
    ) -> AsyncPages[types.ListRoutesResponse, types.Route]:
        """Lists a tenant's routes, sorted by ID."""
        return AsyncPages(
            self._transport,
            Operation("GET", ("/v1/tenants/{tenant}/routes",), has_consistency=True),
            request,
            timeout,
            "routes",
        )

    async def test(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesTestArguments]
    ) -> types.TestRouteResponse:
        """Tests a route."""
        return cast(
            types.TestRouteResponse,
            await self._transport.call(Operation("POST", ("/v1/tenants/{tenant}/routes:test",)), request, timeout),
        )

    async def update(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.RoutesUpdateArguments]
    ) -> types.UpdateRouteResponse:
        """Updates a route."""
        return cast(
            types.UpdateRouteResponse,
            await self._transport.call(
                Operation("PATCH", ("/v1/tenants/{tenant}/routes/{route}",), has_request_id=True), request, timeout
            ),
        )


class AsyncStats:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.StatsGetArguments]
    ) -> types.GetStatsResponse:
        """Returns delivery statistics for a time range within the last 30 days."""
        return cast(
            types.GetStatsResponse,
            await self._transport.call(Operation("GET", ("/v1/stats",), has_consistency=True), request, timeout),
        )


class AsyncTenants:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def create(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsCreateArguments]
    ) -> types.CreateTenantResponse:
        """Creates a tenant."""
        return cast(
            types.CreateTenantResponse,
            await self._transport.call(Operation("POST", ("/v1/tenants",), has_request_id=True), request, timeout),
        )

    async def delete(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsDeleteArguments]
    ) -> types.DeleteTenantResponse:
        """Deletes a tenant."""
        return cast(
            types.DeleteTenantResponse,
            await self._transport.call(
                Operation("DELETE", ("/v1/tenants/{tenant}",), has_request_id=True), request, timeout
            ),
        )

    async def expunge(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsExpungeArguments]
    ) -> types.ExpungeTenantResponse:
        """Starts erasing the payloads of all events that a tenant has published so far, including the events of deleted tenants that had the same ID."""
        return cast(
            types.ExpungeTenantResponse,
            await self._transport.call(
                Operation("POST", ("/v1/tenants/{tenant}:expunge",), has_request_id=True), request, timeout
            ),
        )

    async def get(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsGetArguments]
    ) -> types.GetTenantResponse:
        """Returns a tenant."""
        return cast(
            types.GetTenantResponse,
            await self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}",), has_consistency=True), request, timeout
            ),
        )

    async def get_expunge(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsGetExpungeArguments]
    ) -> types.GetExpungeResponse:
        """Returns the progress of a tenant's latest erasure."""
        return cast(
            types.GetExpungeResponse,
            await self._transport.call(
                Operation("GET", ("/v1/tenants/{tenant}/expunge",), has_consistency=True), request, timeout
            ),
        )

    def list(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsListArguments]
    ) -> AsyncPages[types.ListTenantsResponse, types.Tenant]:
        """Lists tenants, sorted by ID."""
        return AsyncPages(
            self._transport, Operation("GET", ("/v1/tenants",), has_consistency=True), request, timeout, "tenants"
        )

    async def update(
        self, *, timeout: Seconds | None = None, **request: Unpack[types.TenantsUpdateArguments]
    ) -> types.UpdateTenantResponse:
        """Updates a tenant."""
        return cast(
            types.UpdateTenantResponse,
            await self._transport.call(
                Operation("PATCH", ("/v1/tenants/{tenant}",), has_request_id=True), request, timeout
            ),
        )


class AsyncServices:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport
        self.api_keys = AsyncApiKeys(transport)
        self.attempts = AsyncAttempts(transport)
        self.changes = AsyncChanges(transport)
        self.cluster = AsyncCluster(transport)
        self.dead_letters = AsyncDeadLetters(transport)
        self.deliveries = AsyncDeliveries(transport)
        self.destinations = AsyncDestinations(transport)
        self.emails = AsyncEmails(transport)
        self.event_types = AsyncEventTypes(transport)
        self.events = AsyncEvents(transport)
        self.issuer = AsyncIssuer(transport)
        self.kinds = AsyncKinds(transport)
        self.maintenance = AsyncMaintenance(transport)
        self.nodes = AsyncNodes(transport)
        self.portal = AsyncPortal(transport)
        self.routes = AsyncRoutes(transport)
        self.stats = AsyncStats(transport)
        self.tenants = AsyncTenants(transport)
