# Generated from the OpenAPI document. To update this file, run `UPDATE=1 tests/sdk/run python`.

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Literal, NotRequired, TypeAlias, TypedDict
from uuid import UUID


class Actor(TypedDict):
    """
    The caller who requested a change.
    """

    address: str
    """
    The caller's IP address and port.
    """
    door_node: int
    """
    The ID of the node that received the call.
    """
    name: str
    """
    The caller's name. If the caller used an API key, this is the key's ID, followed by `/` and the name that the caller reported, if any. Otherwise, it is only the reported name, and can be empty. A caller reports its name in the request metadata `pushrail-actor`, or `pushrail-actor-bin` if the name is not ASCII. Pushrail does not verify the reported name.
    """


class AddMemberResponse(TypedDict):
    """
    The response of `Cluster.AddMember`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class Excerpt(TypedDict):
    """
    The start of the receiver's response: up to 16 KiB after a failure, and 1 KiB after a success. If an event's history contains many attempts, each excerpt there may be shortened to as little as 1 KiB. `Attempts.List` returns the full stored excerpt.
    """

    base64: str
    text: str | None


class SentPayload(TypedDict):
    """
    The payload that the transform produced. A list of attempts includes it if `payloads` is set. An event's history includes it on the first attempt that sent it, for up to 1.25 MiB of such payloads in total.
    """

    base64: str
    text: str | None


class SentRequest(TypedDict):
    """
    The content type, URL, method and headers that the transform set, as JSON. Set together with `sent_payload`.
    """

    base64: str
    text: str | None


AttemptOutcome: TypeAlias = Literal["delivered", "failed"]
"""
The outcome of an attempt.

- `delivered`: The receiver accepted the event.
- `failed`: The attempt failed.
"""


class BackfillDeliveriesRequest(TypedDict):
    """
    The request of `Deliveries.Backfill`.
    """

    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. Defaults to 100.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original job. If empty, an ID is generated and a retry counts as a new request.
    """
    since: NotRequired[str]
    """
    Includes events that were accepted at or after this time. Required.
    """
    until: NotRequired[str]
    """
    Includes events that were accepted before this time. Defaults to now.
    """


class BackfillSkipped(TypedDict):
    """
    The number of events that a backfill skips, by reason. Each event is counted once.
    """

    already_routed: int
    """
    Events that already have a delivery to the destination. Replay them to send them again.
    """
    erased: int
    """
    Events whose payloads were erased.
    """
    expired: int
    """
    Events that are past their expiry time or the tenant's retention period.
    """
    filtered: int
    """
    Events that the routes' filters exclude.
    """
    no_route: int
    """
    Events whose type matches none of the destination's routes.
    """
    private: int
    """
    Private events, whose payloads only a recipient can decrypt.
    """
    too_many_destinations: int
    """
    Events that already have the maximum number of destinations.
    """


class BackupFile(TypedDict):
    """
    A file of a backup.
    """

    bytes: int
    """
    The file's size in bytes.
    """
    fingerprint: str
    """
    Identifies the file across backups. Files with the same fingerprint have the same content, but it is not a checksum of the content. Set only for an incremental backup.
    """
    name: str
    """
    The file's name, without a directory.
    """


class BackupState(TypedDict):
    """
    Describes the state in a backup.
    """

    credential_keys: list[str]
    """
    The names of the encryption keys that a restore needs.
    """
    data_time: str | None
    """
    The time of the last change in the backup.
    """
    format: int
    """
    The data format.
    """
    index: int
    """
    The index of that entry.
    """
    term: int
    """
    The term of the last log entry that the backup includes.
    """


class CancelDeadLetterJobRequest(TypedDict):
    """
    The request of `DeadLetters.CancelJob`.
    """

    request_id: NotRequired[str]
    """
    An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
    """


Cause: TypeAlias = Literal[
    "duplicate",
    "network",
    "timeout",
    "throttle",
    "server",
    "auth",
    "missing",
    "rejected",
    "too_large",
    "bystander",
    "unknown",
    "expired",
    "script",
]
"""
The cause of a failure.

- `duplicate`: The receiver already had the event.
- `network`: A DNS, TCP or TLS error occurred, or the connection was reset.
- `timeout`: The receiver did not respond in time.
- `throttle`: The receiver is limiting the request rate.
- `server`: The receiver had an internal error.
- `auth`: The receiver rejected the credential.
- `missing`: The target, such as a URL, table or queue, does not exist.
- `rejected`: The receiver rejected this event.
- `too_large`: The event is too large for the destination.
- `bystander`: The event failed because of another event in its batch.
- `unknown`: The failure has none of the other causes.
- `expired`: The event expired before it was sent.
- `script`: A filter or transform failed, so nothing was sent.
"""


ChangeFact: TypeAlias = Literal[
    "tenant_created",
    "tenant_updated",
    "tenant_removed",
    "destination_created",
    "destination_updated",
    "destination_paused",
    "destination_resumed",
    "destination_removed",
    "deliveries_cancelled",
    "credential_rotated",
    "route_created",
    "route_updated",
    "route_removed",
    "dead_letters_replayed",
    "dead_letters_discarded",
    "dead_letters_expired",
    "job_started",
    "job_done",
    "job_cancelled",
    "destination_disabled",
    "member_added",
    "member_moved",
    "member_removed",
    "api_key_created",
    "api_key_revoked",
    "deliveries_replayed",
    "deliveries_retried",
    "job_paused",
    "job_resumed",
    "deliveries_retransformed",
    "event_expunged",
    "expunge_started",
    "expunge_done",
    "cluster_resumed",
    "event_type_created",
    "event_type_updated",
    "event_type_removed",
    "portal_updated",
    "tenant_removal_started",
    "issuer_updated",
    "issuer_key_rotated",
    "contacts_updated",
]
"""
The type of a change.

- `tenant_created`: A tenant was created.
- `tenant_updated`: A tenant was updated.
- `tenant_removed`: A tenant was deleted.
- `destination_created`: A destination was created.
- `destination_updated`: A destination was updated.
- `destination_paused`: A destination was paused.
- `destination_resumed`: A destination was resumed.
- `destination_removed`: A destination was deleted.
- `deliveries_cancelled`: All remaining deliveries of a deleted destination have been cancelled. The actor is the caller who deleted it.
- `credential_rotated`: A destination's credential was rotated.
- `route_created`: A route was created.
- `route_updated`: A route was updated.
- `route_removed`: A route was deleted, either directly or together with its destination.
- `dead_letters_replayed`: Dead letters were replayed.
- `dead_letters_discarded`: Dead letters were discarded.
- `dead_letters_expired`: Dead letters reached the end of their retention period. The actor's name is `retention`, and its node is the leader. One change covers up to a few hundred dead letters of one destination.
- `job_started`: A job was started.
- `job_done`: A job finished processing its deliveries. The actor is the caller who started it.
- `job_cancelled`: A job was cancelled. The actor is the caller who cancelled it or deleted its destination.
- `destination_disabled`: A destination was disabled. If an HTTP 410 response caused this, the actor's name is `receiver`, and its node is the one that made the attempt.
- `member_added`: A request to add a node to the cluster was accepted.
- `member_moved`: A request to change a member's addresses was accepted.
- `member_removed`: A request to permanently remove a member was accepted.
- `api_key_created`: An API key was created.
- `api_key_revoked`: An API key was revoked.
- `deliveries_replayed`: Selected deliveries were replayed, regardless of their earlier outcome.
- `deliveries_retried`: Selected deliveries that were waiting for a retry were made due immediately.
- `job_paused`: A job was paused.
- `job_resumed`: A paused job was resumed.
- `deliveries_retransformed`: Selected deliveries were replayed with their destination's current transform.
- `event_expunged`: The payload of an event was erased.
- `expunge_started`: The erasure of all of a tenant's payloads started.
- `expunge_done`: The erasure of all of a tenant's payloads finished.
- `cluster_resumed`: A restored cluster was resumed.
- `event_type_created`: An event type was registered.
- `event_type_updated`: A registered event type was updated.
- `event_type_removed`: An event type was removed from the catalogue.
- `portal_updated`: The portal's settings were updated.
- `tenant_removal_started`: The deletion of a tenant and all its data started. `CHANGE_FACT_TENANT_REMOVED` is recorded when the deletion finishes.
- `issuer_updated`: The issuer's URL was set or changed, or the issuer was turned off.
- `issuer_key_rotated`: The issuer's signing key was rotated.
- `contacts_updated`: A tenant's contacts were replaced. The addresses are not recorded.
"""


class ConsistencyInputWithAtLeast(TypedDict):
    """
    A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up.
    """

    at_least: str


class Contacts(TypedDict):
    """
    The people who get emails about a tenant's destinations.
    """

    addresses: list[str]
    """
    The email addresses.
    """
    tenant: str
    """
    The tenant's ID.
    """


class Copying(TypedDict):
    """
    The progress of a snapshot transfer to a member.
    """

    sent_bytes: int
    """
    The number of bytes that the member has so far.
    """
    total_bytes: int
    """
    The size of the snapshot in bytes.
    """


class CountBackfillResponse(TypedDict):
    """
    The response of `Deliveries.CountBackfill`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    filter_failed: int
    """
    The number of events for which a filter fails with an error. The backfill would create a dead letter for each of them, just as publishing does.
    """
    next_page_token: str
    """
    Pass this as `page_token` to continue counting. Empty if the count is complete.
    """
    skipped: BackfillSkipped | None
    """
    The events that the backfill would skip.
    """
    to_send: int
    """
    The number of events that the backfill would send.
    """


class CreateEventTypeRequest(TypedDict):
    """
    The request of `EventTypes.Create`.
    """

    deprecated: NotRequired[bool]
    """
    Whether tenants should stop subscribing to this type.
    """
    description: NotRequired[str]
    """
    A plain-text description of when events of this type are sent. Up to 8 KiB.
    """
    event_type: NotRequired[str]
    """
    The type's name: 1 to 16 dot-separated segments of A-Z, a-z, 0-9, `_` and `-`, up to 256 bytes in total.
    """
    example: NotRequired[Any]
    """
    An example of the payload, as JSON of up to 256 KiB without whitespace. Optional. Every tenant can read it, so do not use real data.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    schema: NotRequired[dict[str, Any]]
    """
    The JSON Schema of the payload, up to 512 KiB without whitespace. Optional.
    """


class CreatePortalLinkResponse(TypedDict):
    """
    The response of `ApiKeys.CreatePortalLink`.
    """

    expires: str | None
    """
    When the link's sessions end.
    """
    start_page: str
    """
    The page that the link opens. Empty if the node runs Pushrail 0.1.0, because that version ignores `theme`, `start_page`, `hide_navigation` and `return_url`.
    """
    url: str
    """
    The link to open in a browser. Treat it as a secret.
    """


class CreateRouteRequest(TypedDict):
    """
    The request of `Routes.Create`.
    """

    destination: NotRequired[str]
    """
    The ID of the destination that receives matching events. It must belong to the same tenant.
    """
    disabled: NotRequired[bool]
    """
    If true, the route is created in the disabled state. Requires data format 3.
    """
    filter: NotRequired[str]
    """
    A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter. A filter is rejected if it assigns a value to part of the event or refers to an undefined name.
    """
    pattern: NotRequired[str]
    """
    The event types to match, such as `order.paid` (exactly this type), `order.*` (one more segment) or `order.**` (zero or more segments). Separate several patterns with commas, or use `patterns`.
    """
    patterns: NotRequired[list[str]]
    """
    The patterns of the event types to match. The limits of `Route.patterns` apply. If you also set `pattern`, it must equal the first entry of this list. More than one pattern requires data format 3.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    route: NotRequired[str]
    """
    The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
    """


class DeadLetterCause(TypedDict):
    """
    The number of a destination's dead letters that have one cause.
    """

    cause: Cause | None
    """
    The cause of the failures.
    """
    dead: int
    """
    The number of dead letters, which is never 0.
    """
    destination: str
    """
    The destination's ID.
    """


DeadLetterJobKind: TypeAlias = Literal["replay", "discard", "retry", "recover", "backfill"]
"""
What a job does with its deliveries.

- `replay`: Replays them.
- `discard`: Discards them.
- `retry`: Immediately sends deliveries that are waiting for a retry. See `Deliveries.RetryAll`.
- `recover`: Sends a destination's waiting deliveries and its dead letters. See `Deliveries.Recover`.
- `backfill`: Sends stored events that were never routed to the destination. See `Deliveries.Backfill`.
"""


DeadLetterJobState: TypeAlias = Literal["running", "done", "cancelled", "paused"]
"""
The state of a job.

- `running`: The job is running.
- `done`: The job has processed all its deliveries.
- `cancelled`: A user cancelled the job, or its destination was deleted.
- `paused`: A user paused the job. It can be resumed.
"""


class DeadLetterPart(TypedDict):
    """
    The number of dead letters in one time interval.
    """

    dead: int
    """
    The number of deliveries that became dead letters in the interval.
    """
    start: str | None
    """
    The start of the interval. It ends at the start of the next one, or at the response's `until`.
    """


DeathReason: TypeAlias = Literal["permanent", "attempts_exhausted", "window_exhausted"]
"""
Why a delivery became a dead letter.

- `permanent`: The failure was permanent.
- `attempts_exhausted`: The last retry that the retry policy allows failed.
- `window_exhausted`: The retry window ended before the next attempt.
"""


DecisionReason: TypeAlias = Literal[
    "matched",
    "already_chosen",
    "type_differs",
    "filter_false",
    "filter_failed",
    "route_disabled",
]
"""
Why a route did or did not send an event to its destination.

- `matched`: The route matched the event.
- `already_chosen`: The route matched, but an earlier route had already selected the same destination. An event has only one delivery per destination.
- `type_differs`: No pattern matched the event's type.
- `filter_false`: The pattern matched, but the filter returned false.
- `filter_failed`: The pattern matched, but the filter failed. The delivery becomes a dead letter unless another route to the same destination matched.
- `route_disabled`: A pattern matched, but the route was disabled.
"""


class DeleteDestinationResponse(TypedDict):
    """
    The response of `Destinations.Delete`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class DeleteEventTypeResponse(TypedDict):
    """
    The response of `EventTypes.Delete`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class DeleteRouteResponse(TypedDict):
    """
    The response of `Routes.Delete`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class DeleteTenantResponse(TypedDict):
    """
    The response of `Tenants.Delete`.
    """

    erases_payloads: bool
    """
    Whether the node accepted `erase_payloads`. Nodes of earlier versions ignore that field, and leave this false.
    """
    running: bool
    """
    True if the deletion continues in the background, which happens only with `cascade`. It is complete when `Tenants.Get` no longer returns a tenant with `deleting` set.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


DeliveryLimit: TypeAlias = Literal["concurrency", "open_files", "memory", "unrecorded", "scripts", "connections", "cpu"]
"""
A limit of a node that makes due deliveries wait.

- `concurrency`: The attempts in flight that the setting `delivery.concurrency` allows.
- `open_files`: The attempts in flight that the process's limit on open files allows.
- `memory`: The memory for the payloads, transform results and requests of attempts.
- `unrecorded`: The setting `delivery.unrecorded_max`.
- `scripts`: The time of the processes that run transforms.
- `connections`: The node's DNS lookups, its connections to databases and brokers, or its driver processes.
- `cpu`: The machine's CPU.
"""


DeliveryResultOutcome: TypeAlias = Literal[
    "started",
    "underway",
    "not_waiting",
    "discarded",
    "destination_removed",
    "payload_gone",
    "unknown",
    "key_needed",
    "cancelled",
    "excluded",
]
"""
Whether the delivery is sent again and, if not, why.

- `started`: The delivery will be sent again.
- `underway`: The delivery is already in progress: it is due, or is waiting for a retry.
- `not_waiting`: The delivery is not waiting for a retry.
- `discarded`: The delivery was discarded, and cannot be sent again.
- `destination_removed`: The destination was deleted.
- `payload_gone`: The event's payload is no longer stored.
- `unknown`: The delivery was not found in this tenant.
- `key_needed`: The event is private, and the cluster no longer has its key. Call `Events.Replay` with `event_key`.
- `cancelled`: The transform cancelled the delivery. Set `retransform` to run the current transform.
- `excluded`: An earlier replay with `refilter` excluded the event. Set `refilter` to run the current filters.
"""


DeliveryState: TypeAlias = Literal["scheduled", "delivered", "dead", "cancelled", "discarded", "expired"]
"""
The state of a delivery.

- `scheduled`: The delivery is waiting for its first attempt or for a retry.
- `delivered`: The receiver accepted the event.
- `dead`: The delivery failed permanently or ran out of retries, and is in the dead-letter queue.
- `cancelled`: The destination was deleted before the event was delivered, its transform cancelled the delivery, or a replay with `refilter` excluded the event.
- `discarded`: A user discarded the dead letter, or erased the event's payload. The delivery is never attempted again.
- `expired`: The dead letter reached the end of its retention period.
"""


class DeniedRequests(TypedDict):
    """
    A summary of the requests that one node denied in one minute.
    """

    address: str
    """
    The client address of the last request.
    """
    api_key: str
    """
    The ID of the API key that the requests used. Empty for requests without a valid key.
    """
    count: int
    """
    The number of denied requests.
    """
    method: str
    """
    The method of the last request, such as `pushrail.v1.Events/Get`.
    """
    minute: str | None
    """
    The start of the minute.
    """
    node: int
    """
    The node's ID.
    """
    why: str
    """
    Why the last request was denied.
    """


class DestinationBacklog(TypedDict):
    """
    The scheduled deliveries of one destination.
    """

    deliveries: int
    """
    The number of scheduled deliveries.
    """
    destination: str
    """
    The destination's ID.
    """
    kind: str
    """
    The destination type.
    """
    paused: bool
    """
    Whether the destination is paused or disabled. If so, resuming the cluster would not send anything to it.
    """
    tenant: str
    """
    The tenant's ID.
    """


class DestinationCounts(TypedDict):
    """
    The number of a destination's deliveries in each state.
    """

    dead: int
    """
    Dead letters.
    """
    delivered: int
    """
    Successful deliveries since the destination was created.
    """
    discarded: int
    """
    Deliveries that have been discarded since the destination was created.
    """
    expired: int
    """
    Dead letters that have expired since the destination was created.
    """
    scheduled: int
    """
    Deliveries waiting for their first or next attempt.
    """


DestinationState: TypeAlias = Literal["active", "paused", "disabled", "removed"]
"""
Whether events are being delivered to a destination.

- `active`: Deliveries start as they become due.
- `paused`: A user paused the destination. Its deliveries wait until it is resumed.
- `disabled`: The destination was disabled because the receiver responded with HTTP 410, or because every attempt failed for as long as `disable_after`. Its deliveries wait until it is resumed.
- `removed`: The destination was deleted. This state appears only in the history of an event that was routed to it.
"""


class DisableIssuerRequest(TypedDict):
    """
    The request of `Issuer.Disable`.
    """

    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
    """


class DiscardDeadLettersRequest(TypedDict):
    """
    The request of `DeadLetters.Discard`.
    """

    deliveries: NotRequired[list[str]]
    """
    1 to 256 delivery IDs (`dlv_…`).
    """
    request_id: NotRequired[str]
    """
    An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
    """


DiscardResultOutcome: TypeAlias = Literal["discarded", "not_dead", "unknown"]
"""
Whether the dead letter was discarded and, if not, why.

- `discarded`: The delivery was discarded, by this request or an earlier one.
- `not_dead`: The delivery is not a dead letter, so it was not discarded.
- `unknown`: The delivery was not found in this tenant.
"""


class DrainNodeRequest(TypedDict):
    """
    The request of `Nodes.Drain`.
    """


class DrainNodeResponse(TypedDict):
    """
    The response of `Nodes.Drain`.
    """

    done: bool
    """
    Whether the handover is complete, so that the node is not the leader and owns no shards.
    """
    leader: bool
    """
    Whether the node is still the leader.
    """
    node: int
    """
    The node's ID.
    """
    shards_owned: int
    """
    The number of shards that the node still owns, out of 1,024.
    """
    waits_for: str
    """
    What the handover is waiting for. Empty once it is complete.
    """


EmailState: TypeAlias = Literal["pending", "sent", "failed", "cancelled"]
"""
Whether an email has been sent.

- `pending`: The email waits for its next attempt.
- `sent`: The SMTP server accepted the email.
- `failed`: The SMTP server rejected the email, or did not accept it within 24 hours.
- `cancelled`: The email was not sent, because a later one contradicts it, its contact was removed, or its destination was paused or deleted.
"""


EmailTopic: TypeAlias = Literal["failing", "disable_warning", "recovered", "dead_letters_expiring", "disabled"]
"""
What an email reports.

- `failing`: A destination is failing.
- `disable_warning`: A destination is about to be disabled.
- `recovered`: A destination has recovered.
- `dead_letters_expiring`: A destination's dead letters are about to expire.
- `disabled`: The destination has been disabled.
"""


class Payload(TypedDict):
    """
    The payload, up to 1 MiB. It is exactly as it was published, unless `sealed` is true, in which case it is encrypted. Empty if the request did not ask for the payload. An empty payload is omitted in JSON.
    """

    base64: str
    text: str | None


class Event(TypedDict):
    """
    A stored event.
    """

    accepted: str | None
    """
    When the event was accepted.
    """
    attributes: dict[str, str]
    """
    The name-value pairs that the event was published with.
    """
    content_type: str
    """
    The payload's media type.
    """
    deliver_at: str | None
    """
    The earliest time at which the event is sent.
    """
    door_node: int
    """
    The ID of the node that received the event.
    """
    event: str
    """
    The event's ID (`evt_…`). IDs sort in the order in which the events were accepted.
    """
    event_type: str
    """
    The event type, such as `order.paid`.
    """
    expires_at: str | None
    """
    The time after which no attempt starts, except in a replay.
    """
    idempotency_key: str | None
    """
    The idempotency key that the event was published with, if any.
    """
    ordering_key: str | None
    """
    The ordering key, if any. Each destination receives events with the same key in the order in which they were accepted.
    """
    payload: NotRequired[Payload]
    """
    The payload, up to 1 MiB. It is exactly as it was published, unless `sealed` is true, in which case it is encrypted. Empty if the request did not ask for the payload. An empty payload is omitted in JSON.
    """
    payload_dropped: str | None
    """
    When the payload was erased, or deleted at the end of its retention period. Unset while it is stored.
    """
    sealed: bool
    """
    Whether the payload is encrypted for the tenant's `recipients`. Decrypt it with `age --decrypt`.
    """
    tenant: str
    """
    The tenant's ID.
    """
    time: str | None
    """
    When the event happened. If unset, use `accepted`.
    """


class Violation(TypedDict):
    description: str
    field: str


class EventError(TypedDict):
    """
    Why an event was rejected.
    """

    accepted: NotRequired[Literal["no", "unknown"]]
    """
    `no` if the write had no effect, or `unknown` if it may have taken effect.
    """
    detail: str
    reason: str
    """
    A stable error code that programs can match on.
    """
    violations: NotRequired[list[Violation]]


EventOutcome: TypeAlias = Literal["delivered", "waiting", "failed", "unrouted", "cancelled"]
"""
The combined result of an event's deliveries. An event with several deliveries can be both waiting and failed.

- `delivered`: At least one delivery succeeded, and none is waiting or has failed.
- `waiting`: At least one delivery is waiting for its first attempt or for a retry.
- `failed`: At least one delivery is a dead letter, has expired or was discarded.
- `unrouted`: No route matched the event.
- `cancelled`: At least one delivery was cancelled by a transform, excluded by a replay's filters, or had its destination deleted.
"""


class EventType(TypedDict):
    """
    An event type that tenants can subscribe to.
    """

    created: str | None
    """
    When the type was registered.
    """
    deprecated: bool
    """
    Whether tenants should stop subscribing to this type. Its events are still delivered.
    """
    description: str
    """
    A plain-text description of when events of this type are sent.
    """
    event_type: str
    """
    The type's name, such as `order.paid`.
    """
    example: Any
    """
    An example of the payload, as JSON. Unset if the type has none, or if the request set `brief`.
    """
    has_example: bool
    """
    Whether the type has an example, which `Destinations.Test` can send.
    """
    has_schema: bool
    """
    Whether the type has a schema.
    """
    registered: bool
    """
    Whether the type is in the catalogue. If false, the type is listed only because it occurs in the tenant's recent events, and only its name is set.
    """
    schema: Any
    """
    The JSON Schema of the payload. Unset if the type has none, or if the request set `brief`.
    """
    version: int
    """
    The version, which increases with each change. 0 if the type is not registered.
    """


class Exchange(TypedDict):
    """
    A request that contained several events. Destination types such as `clickhouse` send events in batches.
    """

    bytes: int
    """
    The total size of the events' payloads in bytes.
    """
    events: int
    """
    The number of events in the request.
    """
    first_attempt: str
    """
    The attempt ID (`att_…`) of the batch's first event. It is the same for all attempts that shared the request.
    """


ExplicitWaits: TypeAlias = list[str]


ExplicitWaitsInput: TypeAlias = list[str] | list[timedelta]


class ExponentialWaits(TypedDict):
    """
    Exponential backoff. The first delay is `first`, and each later one is `factor` times as long, up to `cap`.
    """

    cap: str | None
    """
    The longest delay, up to 7 days. Defaults to 6 hours.
    """
    factor: int
    """
    The factor by which each delay grows: 1 to 100. Defaults to 4 if 0.
    """
    first: str | None
    """
    The delay before the first retry. Must be greater than zero and at most 7 days. Defaults to 5 seconds.
    """
    retries: int | None
    """
    The number of retries, up to 50. Defaults to 10.
    """


class ExponentialWaitsInput(TypedDict):
    """
    Exponential backoff. The first delay is `first`, and each later one is `factor` times as long, up to `cap`.
    """

    cap: NotRequired[str | timedelta]
    """
    The longest delay, up to 7 days. Defaults to 6 hours.
    """
    factor: NotRequired[int]
    """
    The factor by which each delay grows: 1 to 100. Defaults to 4 if 0.
    """
    first: NotRequired[str | timedelta]
    """
    The delay before the first retry. Must be greater than zero and at most 7 days. Defaults to 5 seconds.
    """
    retries: NotRequired[int]
    """
    The number of retries, up to 50. Defaults to 10.
    """


class ExpungeEventRequest(TypedDict):
    """
    The request of `Events.Expunge`.
    """


class ExpungeEventResponse(TypedDict):
    """
    The response of `Events.Expunge`.
    """

    discarded: int
    """
    The number of scheduled deliveries and dead letters that were discarded.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ExpungeTenantRequest(TypedDict):
    """
    The request of `Tenants.Expunge`.
    """

    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect until another erasure of the tenant starts. If empty, an ID is generated and a retry counts as a new request.
    """


class ExpungeTenantResponse(TypedDict):
    """
    The response of `Tenants.Expunge`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


FailureClass: TypeAlias = Literal["transient", "permanent"]
"""
Whether a retry can succeed.

- `transient`: A retry can succeed, so the delivery is retried.
- `permanent`: A retry cannot succeed, so the delivery immediately becomes a dead letter.
"""


class FieldChange(TypedDict):
    """
    The value of one field before and after a change. A secret field is listed if it changed, but its values are omitted.
    """

    after: str | None
    """
    The new value. Unset if the field was removed or is secret.
    """
    before: str | None
    """
    The previous value. Unset if the field had none or is secret.
    """
    field: str
    """
    The field's name, as it appears in the API's definition of the changed object.
    """
    secret: bool
    """
    Whether the field is secret.
    """


FieldType: TypeAlias = Literal[
    "text",
    "secret",
    "url",
    "server",
    "number",
    "choice",
    "flag",
    "duration",
    "size",
    "map",
    "group",
]
"""
The type of a field's value. Numbers, booleans, sizes and durations are also accepted as strings, such as `"500"`, `"true"`, `"4MiB"` and `"2s"`.

- `text`: A string.
- `secret`: A secret string, which is never shown.
- `url`: An HTTP or HTTPS URL.
- `server`: A server's URL, such as `postgres://host:5432/database`.
- `number`: An integer.
- `choice`: One of the strings in `choices`.
- `flag`: `true` or `false`.
- `duration`: A duration, such as `2s`.
- `size`: A size, such as `4MiB`.
- `map`: An object with arbitrary names and values.
- `group`: An object whose members are described in `fields`.
"""


class FinishBackupRequest(TypedDict):
    """
    The request of `Maintenance.FinishBackup`.
    """

    stored: NotRequired[bool]
    """
    Whether you have stored and verified the backup. If true, the metric `pushrail_backup_timestamp_seconds` is updated.
    """


class FinishBackupResponse(TypedDict):
    """
    The response of `Maintenance.FinishBackup`.
    """


class GetContactsResponse(TypedDict):
    """
    The response of `Emails.GetContacts`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    contacts: Contacts | None
    """
    The tenant's contacts.
    """


class GetEventResponse(TypedDict):
    """
    The response of `Events.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    event: Event | None
    """
    The event, with its payload.
    """


class GetEventTypeResponse(TypedDict):
    """
    The response of `EventTypes.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    event_type: EventType | None
    """
    The current state of the event type.
    """


class GetExpungeResponse(TypedDict):
    """
    The response of `Tenants.GetExpunge`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    events: int
    """
    The number of events whose payloads have been erased.
    """
    running: bool
    """
    Whether the erasure is still running.
    """
    started: str | None
    """
    When the erasure started. Unset if there has been none.
    """


class Image(TypedDict):
    """
    The logo's image. Empty if there is no logo, or if the request did not set `include_image`.
    """

    base64: str
    text: str | None


class GetSubjectResponse(TypedDict):
    """
    The response of `Issuer.GetSubject`.
    """

    issuer: str
    """
    The `iss` claim of the tenant's tokens.
    """
    subject: str
    """
    The `sub` claim of the tenant's tokens. It is random and never changes. A new tenant with the same ID gets another subject.
    """


HealthReason: TypeAlias = Literal[
    "disabled",
    "failures",
    "auth_or_missing",
    "rate",
    "expired",
    "blocked",
    "ordering",
    "overdue",
    "retrying",
    "paused",
]
"""
Why a destination is not healthy.

- `disabled`: The destination is disabled.
- `failures`: The latest attempts all failed.
- `auth_or_missing`: The credential was rejected, or the target was not found.
- `rate`: Too many attempts failed in the last 15 minutes.
- `expired`: The latest deliveries expired.
- `blocked`: Events are waiting behind a dead letter with the same ordering key.
- `ordering`: An event has waited for 5 minutes behind an earlier event with the same ordering key.
- `overdue`: An attempt is 5 minutes overdue.
- `retrying`: A delivery is still being retried after 5 minutes.
- `paused`: The destination is paused, and a delivery has waited for an hour.
"""


HealthStatus: TypeAlias = Literal["healthy", "degraded", "failing"]
"""
A summary of a destination's health.

- `healthy`: Deliveries are succeeding.
- `degraded`: Some deliveries are failing or late. At least one of these conditions is true: - There were 3 consecutive failures. - The last attempt failed, and no delivery has succeeded in the last 15 minutes. - The latest deliveries expired. - There were at least 20 attempts in the last 15 minutes, and more than 5% of them failed. - A delivery has waited for 5 minutes, or for an hour if the destination is paused. - Events are waiting behind a dead letter with the same ordering key.
- `failing`: Most or all deliveries are failing. At least one of these conditions is true: - There were 10 consecutive failures. - There were at least 20 attempts in the last 15 minutes, and more than half of them failed. - The receiver rejected the credential. - The target, such as a URL, table or queue, was not found. - The destination is disabled.
"""


ImportOutcome: TypeAlias = Literal["created", "updated", "unchanged", "skipped"]
"""
What an import does with one event type.

- `created`: The type was not in the catalogue, so the import registers it.
- `updated`: The type was in the catalogue with a different definition, so the import replaces it.
- `unchanged`: The type was already in the catalogue with the same content.
- `skipped`: The document's entry is invalid, and is not imported.
"""


class ImportedEventType(TypedDict):
    """
    The result of importing one event type.
    """

    event_type: str
    """
    The type's name, as the document gives it.
    """
    outcome: ImportOutcome | None
    """
    What the import does with the type.
    """
    warning: str | None
    """
    A warning about the type's name, for example that its schema gives it another one. Empty if there is none.
    """
    why: str | None
    """
    Why the type is skipped. Empty for other outcomes.
    """


class InitClusterResponse(TypedDict):
    """
    The response of `Cluster.Init`.
    """

    cluster: str
    """
    The cluster's ID, as 32 hexadecimal digits.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


IssuerKeyState: TypeAlias = Literal["pending", "active", "retired"]
"""
The state of a published signing key.

- `pending`: The key does not sign yet.
- `active`: The key signs all new tokens.
- `retired`: The key no longer signs, but its tokens may still be valid.
"""


class JobOutcome(TypedDict):
    """
    The results of the deliveries that a job sent. The first five counts add up to the job's `taken` field. They can still change after the job has ended, until `retrying` and `pending` are both 0.
    """

    cancelled: int
    """
    Deliveries that were excluded by a filter or a transform, were discarded, or belonged to a destination that was deleted. This also counts deliveries that a later job took over before they were attempted.
    """
    delivered: int
    """
    Deliveries that arrived.
    """
    failed: int
    """
    Deliveries that failed again and became dead letters, or that a later job took over after they failed again.
    """
    pending: int
    """
    Deliveries that the job has scheduled and that have not been attempted since.
    """
    retrying: int
    """
    Deliveries that failed again and are waiting for a retry.
    """
    untracked: int
    """
    Further deliveries that were waiting when a recovery or retry job started. They are sent without the job, which does not know their results. This is 0 unless more than 1,024 deliveries were already due. It is not part of `taken`.
    """


class LabelsInput(TypedDict):
    """
    The labels of a tenant or destination. Up to 32 entries and 4 KiB in total. A name has 1 to 64 characters from A-Z, a-z, 0-9, `-`, `_` and `.`, and a value has up to 512 bytes.
    """

    labels: NotRequired[dict[str, str]]
    """
    The label values by name.
    """


class ListDeadLetterCausesResponse(TypedDict):
    """
    The response of `DeadLetters.ListCauses`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    causes: list[DeadLetterCause]
    """
    The counts, grouped by destination.
    """
    counting: bool
    """
    Whether dead letters from before an upgrade are still being counted. If true, the counts are too low.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListDeniedResponse(TypedDict):
    """
    The response of `ApiKeys.ListDenied`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    denied: list[DeniedRequests]
    """
    The summaries of denied requests, newest first.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListEventTypesResponse(TypedDict):
    """
    The response of `EventTypes.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    event_types: list[EventType]
    """
    The event types, sorted by name.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListEventsResponse(TypedDict):
    """
    The response of `Events.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    events: list[Event]
    """
    The events, sorted by when they were accepted. Payloads are included only if the request set `payloads`.
    """
    indexed_queries: list[str]
    """
    Suggested values for `query` that have matches and use an index instead of a scan. For example, the query `17` can suggest `order=17`. Set only on the first page, and only if that page is not full and the scan is not complete.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """
    searched_to: str | None
    """
    How far the search has reached, as the time at which an event was accepted. Unset if the search is complete.
    """
    supports_query: bool
    """
    Whether the node supports `query` and `outcome`. Nodes of earlier versions ignore both, and leave this false.
    """


class MemberAddresses(TypedDict):
    """
    A node's ID and addresses.
    """

    client: str
    """
    The `host:port` of the node's gRPC API.
    """
    http: str
    """
    The `host:port` of the node's HTTP API, console, health checks and metrics.
    """
    node: int
    """
    The node's ID, which must be greater than 0 and is never reused.
    """
    peer: str
    """
    The `host:port` at which other nodes reach the node.
    """


class MemberAddressesInput(TypedDict):
    """
    A node's ID and addresses.
    """

    client: NotRequired[str]
    """
    The `host:port` of the node's gRPC API.
    """
    http: NotRequired[str]
    """
    The `host:port` of the node's HTTP API, console, health checks and metrics.
    """
    node: NotRequired[int]
    """
    The node's ID, which must be greater than 0 and is never reused.
    """
    peer: NotRequired[str]
    """
    The `host:port` at which other nodes reach the node.
    """


class MemberDigest(TypedDict):
    """
    The digest of a member's state.
    """

    differs: bool
    """
    Whether a majority of the members agree on a digest that differs from this one.
    """
    digest: str | None
    """
    The digest, as 32 hexadecimal digits. Unset if the member did not report one.
    """
    node: int
    """
    The member's ID.
    """


class Payload1(TypedDict):
    """
    The payload, which can contain any bytes and can be empty. The size limit is 256 KiB by default, and a node can be configured to accept up to 1 MiB.
    """

    base64: str


class NewEventInput(TypedDict):
    """
    An event to publish.
    """

    attributes: NotRequired[dict[str, str]]
    """
    Name-value pairs that describe the event. They are sent as message attributes or headers if the destination supports them, and remain visible after the payload is deleted. Up to 32 entries and 4 KiB in total. A name has 1 to 64 characters from A-Z, a-z, 0-9, `-`, `_` and `.`, and a value has up to 512 bytes. The attributes `source` and `subject` correspond to those of CloudEvents.
    """
    content_type: NotRequired[str]
    """
    The payload's media type, which is passed on unchanged. Up to 256 bytes of printable ASCII, without leading or trailing spaces. Defaults to `application/json`.
    """
    deliver_at: NotRequired[str | datetime]
    """
    The earliest time at which to send the event, up to 30 days in the future. By default, it is sent immediately.
    """
    event_type: NotRequired[str]
    """
    The event type, such as `order.paid`, up to 256 bytes. It has 1 to 16 segments separated by dots, each made of A-Z, a-z, 0-9, `_` and `-`.
    """
    expires_at: NotRequired[str | datetime]
    """
    The time after which no attempt starts. A delivery that has not succeeded by then becomes a dead letter. A replay that starts after this time still sends the event.
    """
    idempotency_key: NotRequired[str | int | UUID]
    """
    An optional key that makes the request safe to retry, up to 256 bytes. Each tenant has its own keys. They are remembered for 24 hours by default, and the tenant's retention settings can change this period to between 1 hour and 7 days.
    """
    ordering_key: NotRequired[str | int | UUID]
    """
    An optional key that keeps related events in order, up to 128 bytes. Every destination receives events with the same key in the order in which they were accepted, even across retries and node failures. A duplicate can still arrive after later events. If a delivery becomes a dead letter, the next event is sent unless `hold_behind_dead` is true for the destination.
    """
    payload: NotRequired[str | Payload1]
    """
    The payload, which can contain any bytes and can be empty. The size limit is 256 KiB by default, and a node can be configured to accept up to 1 MiB.
    """
    tenant: NotRequired[str | int | UUID]
    """
    The tenant's ID.
    """
    time: NotRequired[str | datetime]
    """
    When the event happened. Defaults to when it is accepted.
    """


class NextStepCancelled(TypedDict):
    """
    The delivery was cancelled because its destination was deleted, its transform cancelled it, or a replay with `refilter` excluded the event.
    """

    at: str | None
    """
    When the delivery was cancelled. Unset if the cancellation is still pending.
    """
    by: str | None
    """
    Who deleted the destination.
    """
    by_filter: bool
    """
    Whether a replay with `refilter` found that none of the destination's current routes selects the event.
    """
    by_transform: bool
    """
    Whether the transform cancelled the delivery.
    """
    removed: str | None
    """
    When the destination was deleted.
    """


class NextStepDead(TypedDict):
    """
    The delivery is a dead letter, and is not attempted again unless it is replayed.
    """

    at: str | None
    """
    When the delivery became a dead letter.
    """
    kept_until: str | None
    """
    When the dead letter expires.
    """
    reason: DeathReason | None
    """
    Why the delivery became a dead letter.
    """


class NextStepDelivered(TypedDict):
    """
    The delivery succeeded.
    """

    at: str | None
    """
    When the delivery succeeded.
    """


class NextStepDiscarded(TypedDict):
    """
    The delivery was discarded.
    """

    at: str | None
    """
    When the delivery was discarded.
    """
    by: str | None
    """
    Who discarded the delivery. Empty if unknown.
    """


class NextStepExpired(TypedDict):
    """
    The dead letter reached the end of its retention period.
    """

    at: str | None
    """
    When the dead letter expired.
    """
    died: str | None
    """
    When the delivery became a dead letter.
    """
    reason: DeathReason | None
    """
    Why the delivery became a dead letter.
    """


class NextStepWaiting(TypedDict):
    """
    The delivery is waiting for earlier events with the same ordering key.
    """

    dead_letter: str | None
    """
    The ID of that event's delivery (`dlv_…`), if it is a dead letter. The destination's `hold_behind_dead` then holds this delivery until the dead letter is replayed, is discarded or expires. Empty otherwise.
    """
    dead_letter_kept_until: str | None
    """
    When that dead letter expires. Unset if `dead_letter` is empty.
    """
    event: str
    """
    The ID of the earliest event that the delivery is waiting for.
    """
    until: str | None
    """
    When that event's next attempt is due. Unset unless one is scheduled for a future time.
    """


class NextStepWithCancelled(TypedDict):
    """
    The delivery was cancelled.
    """

    cancelled: NextStepCancelled | None


class NextStepWithDead(TypedDict):
    """
    The delivery is a dead letter.
    """

    dead: NextStepDead | None


class NextStepWithDelivered(TypedDict):
    """
    The delivery succeeded.
    """

    delivered: NextStepDelivered | None


class NextStepWithDiscarded(TypedDict):
    """
    The delivery was discarded.
    """

    discarded: NextStepDiscarded | None


class NextStepWithExpired(TypedDict):
    """
    The dead letter has expired.
    """

    expired: NextStepExpired | None


class NextStepWithWaiting(TypedDict):
    """
    The delivery is waiting for an earlier event.
    """

    waiting: NextStepWaiting | None


NodeFault: TypeAlias = Literal["sync_stalled", "apply_stalled", "lagging", "outbound_network"]
"""
A reason why a running node cannot do its work.

- `sync_stalled`: Syncs of the Raft log to the node's disk hang or take seconds.
- `apply_stalled`: Applying log entries to the state on the node's disk hangs or takes seconds.
- `lagging`: The node's state stays seconds behind the leader's log.
- `outbound_network`: Nearly all of the node's new connections to destinations fail, for several tenants and hosts.
"""


Order: TypeAlias = Literal["newest_first", "oldest_first"]
"""
The sort order of a list.

- `newest_first`: Newest first.
- `oldest_first`: Oldest first.
"""


class Owner(TypedDict):
    """
    The node that currently delivers to a destination.
    """

    epoch: int
    """
    The shard's epoch, which increases whenever its ownership changes.
    """
    moving_to: int
    """
    The ID of the node that the shard is moving to, or 0 if it is not moving.
    """
    node: int
    """
    The ID of the node that owns the shard, or 0 if there is currently none.
    """
    shard: int
    """
    The destination's shard: 0 to 1023.
    """


class PauseDeadLetterJobRequest(TypedDict):
    """
    The request of `DeadLetters.PauseJob`.
    """

    request_id: NotRequired[str]
    """
    An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
    """


class PauseDestinationRequest(TypedDict):
    """
    The request of `Destinations.Pause`.
    """

    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """


class PeerLink(TypedDict):
    """
    A member's connection to another member.
    """

    node: int
    """
    The other member's ID.
    """
    round_trip: str | None
    """
    The round-trip time. Unset if the other member has not responded for a few seconds.
    """


class PortalLogo(TypedDict):
    """
    A description of the portal's logo.
    """

    content_type: str
    """
    The image's media type, such as `image/png`.
    """
    digest: str
    """
    A digest of the image, in hexadecimal. It changes when the image changes.
    """
    size: int
    """
    The image's size in bytes.
    """


Presence: TypeAlias = Literal["required", "made", "default"]
"""
Whether a field is required.

- `required`: The field is required.
- `made`: If the field is omitted, Pushrail generates a value when the destination is created.
- `default`: The field is optional. If it is omitted, `default_value` applies.
"""


class PreviewResumeResponse(TypedDict):
    """
    The response of `Maintenance.PreviewResume`.
    """

    api_keys: list[str]
    """
    The IDs of the API keys from the backup that would become valid again.
    """
    awaits_resume: bool
    """
    Whether the cluster is waiting to be resumed. If false, all other fields are empty.
    """
    data_time: str | None
    """
    The time of the last change in the backup.
    """
    dead_letters: int
    """
    The number of dead letters. They would not be sent.
    """
    dead_letters_expire: bool
    """
    Whether some dead letters are past their retention period, and would expire immediately.
    """
    deliveries: int
    """
    The number of deliveries that would be sent if the cluster were resumed. Any whose events have expired are counted, but would not be sent.
    """
    deliveries_paused: int
    """
    The number of deliveries that are waiting at paused or disabled destinations.
    """
    destinations: list[DestinationBacklog]
    """
    The destinations with the most scheduled deliveries, largest backlog first. Up to 1,000 are listed.
    """
    running_jobs: int
    """
    The number of jobs that would continue and might send more events. At most 1,000 are counted.
    """
    source_cluster: str
    """
    The ID of the cluster that the backup was taken from.
    """


class Problem(TypedDict):
    """
    An error (RFC 9457).
    """

    accepted: NotRequired[Literal["no", "unknown"]]
    """
    `no` if the write had no effect, or `unknown` if it may have taken effect.
    """
    detail: str
    reason: str
    """
    A stable error code that programs can match on.
    """
    status: int
    title: str
    violations: NotRequired[list[Violation]]


class PublishBatchRequest(TypedDict):
    """
    The request of `Publisher.PublishBatch`.
    """

    events: NotRequired[list[NewEventInput]]
    """
    The events to publish: 1 to 500.
    """


class PublishRequest(TypedDict):
    """
    The request of `Publisher.Publish`.
    """

    event: NotRequired[NewEventInput]
    """
    The event to publish.
    """


class PublishResultWithError(TypedDict):
    """
    The event was rejected, or its outcome is unknown. The details are the same as in an error of `Publish`.
    """

    error: EventError | None


class Quota(TypedDict):
    """
    Limits on a tenant's publishing rate and backlog. A value of 0 means no limit. Events that exceed a quota are rejected with RESOURCE_EXHAUSTED, reason QUOTA_EXCEEDED. The error says how long to wait before retrying.
    """

    bytes_per_second: int
    """
    The maximum average number of payload bytes per second.
    """
    deliveries_waiting: int
    """
    The maximum number of scheduled deliveries.
    """
    events_per_second: int
    """
    The maximum average number of events per second.
    """


class QuotaInput(TypedDict):
    """
    Limits on a tenant's publishing rate and backlog. A value of 0 means no limit. Events that exceed a quota are rejected with RESOURCE_EXHAUSTED, reason QUOTA_EXCEEDED. The error says how long to wait before retrying.
    """

    bytes_per_second: NotRequired[int]
    """
    The maximum average number of payload bytes per second.
    """
    deliveries_waiting: NotRequired[int]
    """
    The maximum number of scheduled deliveries.
    """
    events_per_second: NotRequired[int]
    """
    The maximum average number of events per second.
    """


class RaiseFormatRequest(TypedDict):
    """
    The request of `Cluster.RaiseFormat`.
    """


class RaiseFormatResponse(TypedDict):
    """
    The response of `Cluster.RaiseFormat`.
    """

    format: int
    """
    The cluster's data format after the call.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ReadBackupRequest(TypedDict):
    """
    The request of `Maintenance.ReadBackup`. Each call reads 1 MiB, or the rest of the file if less than 1 MiB remains.
    """

    file: NotRequired[str]
    """
    The file's name.
    """
    known_checksum: NotRequired[str]
    """
    The checksum of this chunk in an earlier backup, if you have one. If it matches, the data is not sent again.
    """
    offset: NotRequired[int]
    """
    The offset of the first byte to read.
    """


class Data(TypedDict):
    """
    The chunk's data. Empty if its checksum equals `known_checksum`.
    """

    base64: str
    text: str | None


class ReadBackupResponse(TypedDict):
    """
    The response of `Maintenance.ReadBackup`.
    """

    checksum: str
    """
    The chunk's XXH3-128 checksum, as 32 hexadecimal digits.
    """
    data: Data
    """
    The chunk's data. Empty if its checksum equals `known_checksum`.
    """


class Receipt(TypedDict):
    """
    The acknowledgement of an accepted event.
    """

    deliveries: int
    """
    The number of deliveries that were created for the event. For a duplicate, this is the number that were created for the original event.
    """
    duplicate: bool
    """
    Whether an earlier request with the same idempotency key already published the event.
    """
    event: str
    """
    The event's ID (`evt_…`). For a duplicate, this is the ID of the original event.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read the event from any node.
    """
    warnings: list[str]
    """
    Likely mistakes that did not prevent publishing, such as a payload that has a JSON content type but is not valid JSON. The messages are meant for people to read, and their wording can change.
    """


class RecentEvents(TypedDict):
    """
    The results of the preview for the tenant's 100 most recent events. Fewer events are used if their total size exceeds 8 MiB.
    """

    error: str | None
    """
    The script's error message for `failed_event`.
    """
    events: int
    """
    The number of events that were examined.
    """
    failed: int
    """
    The number of events for which the script failed. Their deliveries would become dead letters.
    """
    failed_event: str | None
    """
    The ID of the newest event for which the script failed.
    """
    matched: int
    """
    The number of events that would be sent.
    """
    unreadable: int
    """
    The number of events that were skipped, because they are private or their payloads are no longer stored.
    """


class RecoverDeliveriesRequest(TypedDict):
    """
    The request of `Deliveries.Recover`.
    """

    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows.
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original job. If empty, an ID is generated and a retry counts as a new request.
    """
    resume: NotRequired[bool]
    """
    If true, a paused destination is resumed. Otherwise, the call fails for a paused destination, so that it does not undo a deliberate pause.
    """
    retransform: NotRequired[bool]
    """
    If true, the job runs the destination's current transform instead of resending the payload that was sent before.
    """


class Excerpt1(TypedDict):
    """
    The start of the response.
    """

    base64: str
    text: str | None


class RemoveMemberResponse(TypedDict):
    """
    The response of `Cluster.RemoveMember`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ReplaceMemberRequest(TypedDict):
    """
    The request of `Cluster.ReplaceMember`.
    """

    successor: NotRequired[MemberAddressesInput]
    """
    The new node, which must have a new ID.
    """


class ReplaceMemberResponse(TypedDict):
    """
    The response of `Cluster.ReplaceMember`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ReplayDeadLettersRequest(TypedDict):
    """
    The request of `DeadLetters.Replay`.
    """

    deliveries: NotRequired[list[str]]
    """
    1 to 256 delivery IDs (`dlv_…`).
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """


class ReplayDeliveriesRequest(TypedDict):
    """
    The request of `Deliveries.Replay`.
    """

    destination: NotRequired[str]
    """
    The destination's ID. If empty, the job works through all destinations one at a time, and skips those that are paused or disabled when it reaches them.
    """
    event_type: NotRequired[str]
    """
    Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas. Requires data format 4. Over gRPC, nodes of versions before 0.3.0 ignore this field and include all types.
    """
    failed_only: NotRequired[bool]
    """
    If true, only deliveries that failed permanently are included, and successful ones are skipped.
    """
    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. Defaults to 100.
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """
    since: NotRequired[str]
    """
    Includes events that were accepted at or after this time. Required.
    """
    until: NotRequired[str]
    """
    Includes events that were accepted before this time. Defaults to now.
    """


class EventKey(TypedDict):
    """
    For a private event, the 16-byte key that decrypts its payload. This is the file key of the age encryption format. To obtain it, unwrap it with the age identity (private key) of one of the tenant's `recipients`.
    """

    base64: str


class ReplayEventRequest(TypedDict):
    """
    The request of `Events.Replay`.
    """

    destination: NotRequired[str]
    """
    The ID of the destination to replay to. The event must have been routed to it originally. If empty, the event is replayed to all its destinations.
    """
    event_key: NotRequired[str | EventKey]
    """
    For a private event, the 16-byte key that decrypts its payload. This is the file key of the age encryption format. To obtain it, unwrap it with the age identity (private key) of one of the tenant's `recipients`.
    """
    refilter: NotRequired[bool]
    """
    If true, a delivery whose filter failed is checked against the destination's current routes and filters before it is sent. If they exclude the event, the delivery is cancelled. If a filter fails again, it becomes a dead letter. By default, such a delivery is sent without a check. Requires data format 3.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """


class ReplayPart(TypedDict):
    """
    The number of deliveries in one time interval.
    """

    dead: int
    """
    Dead letters.
    """
    delivered: int
    """
    Successful deliveries.
    """
    discarded: int
    """
    Discarded deliveries. A replay skips them.
    """
    expired: int
    """
    Dead letters that expired.
    """
    private_skipped: int
    """
    Deliveries that the replay would skip because their events are private. To replay such an event, supply its key.
    """
    scheduled: int
    """
    Deliveries that are due or are waiting for a retry. A replay skips them.
    """
    start: str | None
    """
    The start of the interval. It ends at the start of the next one, or at the response's `until`.
    """
    to_replay: int
    """
    Deliveries that the replay would send.
    """


ReplayResultOutcome: TypeAlias = Literal["started", "not_dead", "unknown"]
"""
Whether the dead letter is replayed and, if not, why.

- `started`: The delivery will be sent again.
- `not_dead`: The delivery is not a dead letter, so it was not replayed.
- `unknown`: The delivery was not found in this tenant.
"""


RequestHeadGap: TypeAlias = Literal["sealed", "erased", "too_large"]
"""
Why parts of the request are not shown.

- `sealed`: A transform changed the request of a private event. Its changes are encrypted in `Attempt.sent_request`.
- `erased`: A transform changed the request, and its changes were erased or deleted together with the payload.
- `too_large`: The request was omitted because the API response would be too large. To see it, list the event's attempts with a smaller `page_size`.
"""


class ResumeClusterRequest(TypedDict):
    """
    The request of `Maintenance.Resume`.
    """


class ResumeClusterResponse(TypedDict):
    """
    The response of `Maintenance.Resume`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ResumeDeadLetterJobRequest(TypedDict):
    """
    The request of `DeadLetters.ResumeJob`.
    """

    request_id: NotRequired[str]
    """
    An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
    """


class ResumeDestinationRequest(TypedDict):
    """
    The request of `Destinations.Resume`.
    """

    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """


class ResumeNodeRequest(TypedDict):
    """
    The request of `Nodes.Resume`.
    """


class ResumeNodeResponse(TypedDict):
    """
    The response of `Nodes.Resume`.
    """

    node: int
    """
    The node's ID.
    """
    withdrawn_reason: str
    """
    If a fault still keeps the node out of service, a description of that fault. Otherwise empty.
    """


class Retention(TypedDict):
    """
    How long a tenant's data is kept. When you create a tenant, unset fields get their defaults.
    """

    attempts: str | None
    """
    How long an attempt is kept after it starts: 1 to 365 days. Defaults to 90 days.
    """
    dead_letters: str | None
    """
    How long a dead letter is kept before it expires: 1 to 90 days. Defaults to 14 days.
    """
    events: str | None
    """
    How long an event and its payload are kept after the event is accepted: 1 to 365 days. Defaults to 30 days. An event is kept longer while a scheduled delivery or a dead letter needs it.
    """
    idempotency_keys: str | None
    """
    How long an idempotency key is remembered after its first use: 1 hour to 7 days. Defaults to 24 hours.
    """


class RetentionInput(TypedDict):
    """
    How long a tenant's data is kept. When you create a tenant, unset fields get their defaults.
    """

    attempts: NotRequired[str | timedelta]
    """
    How long an attempt is kept after it starts: 1 to 365 days. Defaults to 90 days.
    """
    dead_letters: NotRequired[str | timedelta]
    """
    How long a dead letter is kept before it expires: 1 to 90 days. Defaults to 14 days.
    """
    events: NotRequired[str | timedelta]
    """
    How long an event and its payload are kept after the event is accepted: 1 to 365 days. Defaults to 30 days. An event is kept longer while a scheduled delivery or a dead letter needs it.
    """
    idempotency_keys: NotRequired[str | timedelta]
    """
    How long an idempotency key is remembered after its first use: 1 hour to 7 days. Defaults to 24 hours.
    """


class RetryAllDeliveriesRequest(TypedDict):
    """
    The request of `Deliveries.RetryAll`.
    """

    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """


class RetryDeliveriesRequest(TypedDict):
    """
    The request of `Deliveries.Retry`.
    """

    deliveries: NotRequired[list[str]]
    """
    1 to 256 delivery IDs (`dlv_…`).
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """


class RetryPolicyWithExplicit(TypedDict):
    """
    A list with one delay for each retry, without jitter.
    """

    explicit: ExplicitWaitsInput


class RetryPolicyWithExponential(TypedDict):
    """
    Exponentially growing delays. Random jitter shortens each delay to between 50% and 100% of its value.
    """

    exponential: ExponentialWaitsInput


class RevokeApiKeyResponse(TypedDict):
    """
    The response of `ApiKeys.Revoke`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


Role: TypeAlias = Literal["admin", "operator", "tenant", "publisher", "reader", "backend", "metrics", "backup"]
"""
The permissions of an API key.

- `admin`: Full access to the cluster, its API keys and all tenants.
- `operator`: Full access to all tenants.
- `tenant`: Full access to one tenant's destinations, routes, events and deliveries.
- `publisher`: Can only publish events, for one tenant or for all.
- `reader`: Read-only access to one tenant or to all.
- `backend`: A role for your product's backend. It can publish events, create tenants, set their contacts and create portal links, for all tenants. The key itself cannot read, change or delete anything else, but the portal links that it creates can. Requires cluster data format 3.
- `metrics`: Can only read the nodes' metrics at `/metrics`. Requires cluster data format 3.
- `backup`: Can only take backups. A backup contains the data of all tenants. Requires cluster data format 3.
"""


class RotateCredentialRequest(TypedDict):
    """
    The request of `Destinations.RotateCredential`.
    """

    credential: NotRequired[dict[str, Any]]
    """
    The new credential, as a JSON object of up to 16 KiB. If you omit a field that Pushrail can generate, such as a signing secret, it gets a new value, unless you set `keep_secret`. Other omitted fields keep their values.
    """
    keep_secret: NotRequired[bool]
    """
    Whether to keep the signing secret instead of generating a new one, for example when you renew a client certificate. `credential` must then not contain `secret`, and the response does not contain it. Previous signing secrets expire as planned, unless `overlap` is zero. Needs data format 4. Ignored for destination types that have no signing secret.
    """
    overlap: NotRequired[str]
    """
    How long the previous credential remains valid, up to 7 days. Defaults to 24 hours. Zero invalidates all previous credentials immediately.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For at least 24 hours, a retry with the same ID returns the same credential, or none if it has been rotated again since. If empty, an ID is generated and a retry rotates the credential again.
    """
    version: NotRequired[int]
    """
    The expected current version, or 0 to accept any version.
    """


class RotateIssuerKeyRequest(TypedDict):
    """
    The request of `Issuer.RotateKey`.
    """

    overlap: NotRequired[str]
    """
    How long the new key is published before it signs, up to 7 days. Defaults to 24 hours.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
    """
    revoke: NotRequired[bool]
    """
    If true, the new key signs immediately and all other keys are withdrawn. Use this if a key has leaked. Cannot be combined with `overlap`.
    """


class Route(TypedDict):
    """
    A rule that sends a tenant's matching events to a destination.
    """

    created: str | None
    """
    When the route was created.
    """
    destination: str
    """
    The ID of the destination that receives matching events. It must belong to the same tenant.
    """
    disabled: bool
    """
    Whether the route is disabled. The route never sends events that were published while it was disabled, even after it is enabled again.
    """
    filter: str | None
    """
    A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter.
    """
    pattern: str
    """
    The first of `patterns`.
    """
    patterns: list[str]
    """
    The patterns of the event types to match. A pattern consists of segments separated by dots. `*` matches one segment, and `**` matches zero or more. An event that matches several patterns is delivered once. A route has 1 to 256 patterns, with a total size of up to 16 KiB. Up to 32 of the patterns may contain `*`.
    """
    route: str
    """
    The ID, which is unique within the tenant: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`.
    """
    tenant: str
    """
    The tenant's ID.
    """
    version: int
    """
    The version, which increases with each change. Versions never repeat, even if the route is deleted and its ID is reused.
    """
    warnings: NotRequired[list[str]]
    """
    One message for each pattern that matches no known event type. Such a pattern often contains a typo. A type is known if it is in the catalogue of event types or occurs among the tenant's newest 1,000 events. Up to 10 messages.
    """


class RoutingDecision(TypedDict):
    """
    The result of evaluating one route when the event was accepted, or when a backfill selected it.
    """

    backfill_job: str | None
    """
    The ID of the backfill job that evaluated the route. Empty if the route was evaluated when the event was accepted.
    """
    destination: str
    """
    The ID of the route's destination at the time of the evaluation.
    """
    filter: str | None
    """
    The first 1,024 characters of the filter that the route had when it was evaluated.
    """
    filter_error: str | None
    """
    The error message if the filter failed.
    """
    pattern: str
    """
    The route's pattern that matched the event's type. If none matched, the route's first pattern at the time of the evaluation.
    """
    pattern_count: int
    """
    The number of patterns that the route had when it was evaluated.
    """
    patterns: list[str]
    """
    The first 5 of the patterns that the route had when it was evaluated.
    """
    reason: DecisionReason | None
    """
    Whether the route matched and, if not, why.
    """
    route: str
    """
    The route's ID.
    """


RuleClass: TypeAlias = Literal["delivered", "transient", "permanent"]
"""
How a rule classifies a response.

- `delivered`: The delivery succeeded.
- `transient`: The attempt failed, and the delivery is retried.
- `permanent`: The attempt failed permanently, and the delivery immediately becomes a dead letter.
"""


class Payload2(TypedDict):
    """
    The payload.
    """

    base64: str


class SampleEventInput(TypedDict):
    """
    The event to test with: either a stored event, or one that the request supplies.
    """

    attributes: NotRequired[dict[str, str]]
    """
    The event's attributes.
    """
    content_type: NotRequired[str]
    """
    The payload's media type. Defaults to `application/json`.
    """
    event: NotRequired[str]
    """
    The ID (`evt_…`) of a stored event, which must not be private. If empty, the other fields define the event.
    """
    event_type: NotRequired[str]
    """
    The event type.
    """
    payload: NotRequired[str | Payload2]
    """
    The payload.
    """


class SetContactsRequest(TypedDict):
    """
    The request of `Emails.SetContacts`.
    """

    addresses: NotRequired[list[str]]
    """
    Up to 5 different addresses such as `ops@example.com`, each of up to 254 ASCII characters and without a display name. An empty list removes all contacts.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """


class SetContactsResponse(TypedDict):
    """
    The response of `Emails.SetContacts`.
    """

    contacts: Contacts | None
    """
    The contacts that this request set.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class SetIssuerRequest(TypedDict):
    """
    The request of `Issuer.Set`.
    """

    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
    """
    url: NotRequired[str]
    """
    The URL at which clouds reach the nodes' HTTP port, such as `https://events.example.com`, up to 255 bytes. It must use `https` unless its host is a loopback address. It can have a path, but no query. A trailing slash is removed.
    """


class SetupKindRequest(TypedDict):
    """
    The request of `Kinds.Setup`.
    """

    credential: NotRequired[dict[str, Any]]
    """
    The credential fields that you have chosen so far, as a JSON object of up to 16 KiB. The steps use only fields that contain a name, such as `user`. They never contain a secret, so you can omit passwords and keys.
    """
    event_type: NotRequired[str]
    """
    An event type, which replaces `{type}` in the name of a table or topic. Defaults to `order.paid`.
    """
    settings: NotRequired[dict[str, Any]]
    """
    The settings that you have chosen so far, as a JSON object of up to 16 KiB. If a setting is missing or invalid, the steps use an example value instead.
    """
    tenant_name: NotRequired[str]
    """
    The tenant's ID, which replaces `{tenant}` in names. Defaults to `TENANT`. Steps for keyless access contain this tenant's subject if your API key can read the tenant, and a placeholder otherwise.
    """


class SetupStep(TypedDict):
    """
    One step that prepares the receiving system.
    """

    code: str
    """
    The statements, commands or policy to copy. Empty if the step has none.
    """
    language: str
    """
    The language of `code`: `sql`, `sh`, `json`, `js` or `text`. Empty if the step has no code.
    """
    text: str
    """
    What to do. Text between backticks is code.
    """


class StartBackupRequest(TypedDict):
    """
    The request of `Maintenance.StartBackup`.
    """

    incremental: NotRequired[bool]
    """
    Whether to also return `state`, and the `fingerprint` of each file. An incremental backup needs them, because it does not read every file.
    """


class StartBackupResponse(TypedDict):
    """
    The response of `Maintenance.StartBackup`.
    """

    backup: str
    """
    The backup's ID.
    """
    cluster: str
    """
    The cluster's ID, as 32 hexadecimal digits.
    """
    files: list[BackupFile]
    """
    The files to read.
    """
    node: int
    """
    The ID of the node that has the files.
    """
    state: BackupState | None
    """
    The state that the files contain. Set only for an incremental backup.
    """


class StartDeadLetterJobRequest(TypedDict):
    """
    The request of `DeadLetters.StartJob`.
    """

    cause: NotRequired[Cause]
    """
    If set, the job covers only dead letters whose last attempt failed with this cause.
    """
    event_type: NotRequired[str]
    """
    Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas. Requires data format 4. Over gRPC, nodes of versions before 0.3.0 ignore this field and include all types.
    """
    kind: NotRequired[DeadLetterJobKind]
    """
    Whether to replay or discard the dead letters.
    """
    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows.
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """


StatsGroup: TypeAlias = Literal["tenant", "destination", "kind"]
"""
How statistics are grouped into rows.

- `tenant`: By tenant.
- `destination`: By destination.
- `kind`: By destination type, such as `webhook`.
"""


class StatsRow(TypedDict):
    """
    The statistics of one group in one interval.
    """

    begins: str | None
    """
    The start of the interval.
    """
    dead: int
    """
    The number of deliveries that became dead letters.
    """
    delivered: int
    """
    The number of successful deliveries.
    """
    destination: str
    """
    The destination's ID. Empty unless rows are grouped by destination.
    """
    failed_attempts: int
    """
    The number of failed attempts, whether or not they were retried.
    """
    kind: str
    """
    The destination type. Empty if rows are grouped by tenant.
    """
    mean: str | None
    """
    The mean duration of the attempts. Unset if there were none.
    """
    slowest: str | None
    """
    The duration of the slowest attempt. Unset if there were none.
    """
    tenant: str
    """
    The tenant's ID. Empty unless rows are grouped by tenant or destination.
    """


class SubscriptionInput(TypedDict):
    """
    The route that is created together with a destination.
    """

    filter: NotRequired[str]
    """
    A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter.
    """
    patterns: NotRequired[list[str]]
    """
    The event types to send, such as `order.paid`, `order.*`, or `**` for all events. Required. An entry may contain several patterns separated by commas. The limits of `Route.patterns` apply.
    """
    route: NotRequired[str | int | UUID]
    """
    The ID to assign to the route. Generated if empty.
    """


class Tenant(TypedDict):
    """
    One of your customers. Each tenant's data is isolated from that of other tenants.
    """

    created: str | None
    """
    When the tenant was created.
    """
    deleting: bool
    """
    Whether the tenant and all its data are being deleted.
    """
    description: str
    """
    A description for your own use, up to 1,024 bytes.
    """
    destinations: int
    """
    The number of destinations. A tenant can have up to 100,000.
    """
    display_name: str
    """
    The customer's human-readable name, such as `Acme Inc.` Up to 256 bytes. Empty if there is none.
    """
    labels: dict[str, str]
    """
    Name-value pairs by which you can filter tenants.
    """
    quota: Quota | None
    """
    The tenant's limits on publishing.
    """
    recipients: list[str]
    """
    Up to 8 public keys (`age1…`) for the age encryption format. The payloads of new events are encrypted with these keys, which makes the events private. If the list is empty, new events are not private.
    """
    retention: Retention | None
    """
    How long the tenant's data is kept, with defaults filled in.
    """
    routes: int
    """
    The number of routes. A tenant can have up to 256.
    """
    tenant: str
    """
    The tenant's ID: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`.
    """
    version: int
    """
    The version, which increases with each change. Versions never repeat, even if the tenant is deleted and its ID is reused.
    """


class TestDraftRequest(TypedDict):
    """
    The request of `Destinations.TestDraft`.
    """

    credential: NotRequired[dict[str, Any]]
    """
    The destination's credential, as a JSON object of up to 16 KiB. Its fields depend on the destination type. If you omit a webhook's signing secret, the request is signed with a random secret that is then discarded.
    """
    destination: NotRequired[str]
    """
    The ID that you plan to give the destination. Optional. It is used only in the test event's payload.
    """
    event_type: NotRequired[str]
    """
    The test event's type. Set it if the topic, table or other target depends on the type. Defaults to `pushrail.test`.
    """
    example: NotRequired[bool]
    """
    If true, the payload is the example that is registered for `event_type` in the catalogue of event types.
    """
    kind: NotRequired[str]
    """
    The destination type, such as `webhook`.
    """
    settings: NotRequired[dict[str, Any]]
    """
    The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type.
    """


class TestHeader(TypedDict):
    """
    A header of a test's request or response.
    """

    name: str
    """
    The header's name, in lowercase.
    """
    value: str
    """
    The header's value. Values from the credential are shown as `(hidden)`.
    """


class TestRequest(TypedDict):
    """
    The request that a test sent.
    """

    body: str
    """
    The request's body.
    """
    headers: list[TestHeader]
    """
    The request's headers. They include the signature, but never the signing secret.
    """
    method: str
    """
    The request's method.
    """
    url: str
    """
    The request's URL.
    """


class TestRouteRequest(TypedDict):
    """
    The request of `Routes.Test`.
    """

    filter: NotRequired[str]
    """
    The filter to test, as a JavaScript expression.
    """
    pattern: NotRequired[str]
    """
    The event types to match. Separate several patterns with commas. If you set none of `pattern`, `patterns` and `route`, all types match.
    """
    patterns: NotRequired[list[str]]
    """
    The patterns to test. The limits of `Route.patterns` apply. If you also set `pattern`, it must equal the first entry of this list.
    """
    route: NotRequired[str]
    """
    The ID of an existing route. If set, its patterns and filter are used unless the request overrides them.
    """
    sample: NotRequired[SampleEventInput]
    """
    The event to test with. Defaults to the newest stored event that matches a pattern.
    """


class TestRouteResponse(TypedDict):
    """
    The response of `Routes.Test`.
    """

    disabled: bool
    """
    Whether the route in the request is disabled. If so, the results show what the route would do if it were enabled.
    """
    error: str | None
    """
    The error message if the filter failed.
    """
    event: str | None
    """
    The ID of the stored event that was used. Empty if the request supplied the event, or if there was no event.
    """
    matches: bool | None
    """
    Whether both a pattern and the filter match the event. Unset if there was no event to test with.
    """
    recent: RecentEvents | None
    """
    The results for the tenant's most recent events.
    """
    type_matches: bool
    """
    Whether a pattern matches the event's type.
    """
    warnings: NotRequired[list[str]]
    """
    One message for each pattern that matches no known event type, as in `Route.warnings`.
    """


Theme: TypeAlias = Literal["system", "light", "dark"]
"""
The color theme of the portal.

- `system`: Light or dark, according to the visitor's system setting.
- `light`: Always light.
- `dark`: Always dark.
"""


class Payload3(TypedDict):
    """
    The body that would be sent.
    """

    base64: str
    text: str | None


class TransformResult(TypedDict):
    """
    The result of a transform.
    """

    cancel: bool
    """
    Whether the transform cancelled the delivery, so that nothing would be sent.
    """
    content_type: str
    """
    The body's media type.
    """
    headers: dict[str, str]
    """
    Headers that are sent in addition to the destination's.
    """
    method: str | None
    """
    The HTTP method that the transform set. If empty, the destination's method is used.
    """
    payload: Payload3
    """
    The body that would be sent.
    """
    url: str | None
    """
    The URL that the transform set. If empty, the destination's URL is used.
    """


class UpdateEventTypeRequest(TypedDict):
    """
    The request of `EventTypes.Update`. Fields that you omit keep their values.
    """

    deprecated: NotRequired[bool | None]
    """
    Whether tenants should stop subscribing to this type.
    """
    description: NotRequired[str | None]
    """
    A plain-text description of when events of this type are sent. Up to 8 KiB.
    """
    example: NotRequired[Any]
    """
    An example of the payload, as JSON of up to 256 KiB without whitespace. An empty string removes the example.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    schema: NotRequired[dict[str, Any] | None]
    """
    The JSON Schema of the payload, up to 512 KiB without whitespace. An empty string removes the schema.
    """
    version: NotRequired[int]
    """
    The expected current version, as returned by Get, List or the previous change.
    """


class UpdateEventTypeResponse(TypedDict):
    """
    The response of `EventTypes.Update`.
    """

    event_type: EventType | None
    """
    The current state of the event type.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class UpdateMemberRequest(TypedDict):
    """
    The request of `Cluster.UpdateMember`.
    """

    member: NotRequired[MemberAddressesInput | None]
    """
    The member's ID and all its addresses.
    """


class UpdateMemberResponse(TypedDict):
    """
    The response of `Cluster.UpdateMember`.
    """

    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class Logo(TypedDict):
    """
    Your product's logo: a PNG, JPEG, WebP or SVG image of up to 64 KiB. If empty, the logo is unchanged.
    """

    base64: str


class UpdatePortalSettingsRequest(TypedDict):
    """
    The request of `Portal.UpdateSettings`. Fields that you omit keep their values.
    """

    accent: NotRequired[str | None]
    """
    The color of buttons and links, as `#rrggbb` or `#rgb`. The portal lightens or darkens it where text would otherwise be hard to read. An empty string restores the default.
    """
    filters: NotRequired[bool | None]
    """
    Whether customers can add and change filters. Existing filters keep working.
    """
    kinds: NotRequired[list[str] | None]
    """
    The destination types that customers can add. They replace the previous list. If empty, the list is unchanged.
    """
    kinds_reset: NotRequired[bool]
    """
    If true, customers can add all destination types. Cannot be combined with `kinds`.
    """
    logo: NotRequired[str | Logo | None]
    """
    Your product's logo: a PNG, JPEG, WebP or SVG image of up to 64 KiB. If empty, the logo is unchanged.
    """
    logo_reset: NotRequired[bool]
    """
    If true, the logo is removed. Cannot be combined with `logo`.
    """
    name: NotRequired[str | None]
    """
    Your product's name, up to 64 characters. An empty string removes the name.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    theme: NotRequired[Theme]
    """
    The theme. If unspecified, the theme is unchanged.
    """
    transforms: NotRequired[bool | None]
    """
    Whether customers can add and change transforms. Existing transforms keep working.
    """
    version: NotRequired[int]
    """
    The expected current version, or 0 to accept any version.
    """


class UpdateRouteRequest(TypedDict):
    """
    The request of `Routes.Update`. Fields that you omit keep their values.
    """

    destination: NotRequired[str | None]
    """
    The ID of the destination that receives matching events. It must belong to the same tenant.
    """
    disabled: NotRequired[bool | None]
    """
    Set to true to disable the route, or to false to enable it. Disabling a route requires data format 3.
    """
    filter: NotRequired[str | None]
    """
    A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter. If you change the filter, it is rejected if it assigns a value to part of the event or refers to an undefined name.
    """
    pattern: NotRequired[str | None]
    """
    The event types to match, such as `order.paid` (exactly this type), `order.*` (one more segment) or `order.**` (zero or more segments). Separate several patterns with commas. The value replaces all of the route's patterns. However, if it equals the route's first pattern, all current patterns are kept.
    """
    patterns: NotRequired[list[str]]
    """
    The route's new patterns, which replace the current ones. The limits of `Route.patterns` apply, and more than one pattern requires data format 3. If this list is empty or equals the current list, the patterns change only if you set `pattern`. If you change this list and also set `pattern`, then `pattern` must equal the first entry of either the new list or the current list.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    version: NotRequired[int]
    """
    The expected current version, as returned by Get, List or the previous change.
    """


class UpdateRouteResponse(TypedDict):
    """
    The response of `Routes.Update`.
    """

    route: Route | None
    """
    The current state of the route.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class UpdateTenantRequest(TypedDict):
    """
    The request of `Tenants.Update`. Fields that you omit keep their values.
    """

    description: NotRequired[str | None]
    """
    A description for your own use, up to 1,024 bytes.
    """
    display_name: NotRequired[str | None]
    """
    The customer's human-readable name, up to 256 bytes. An empty string removes it. Requires data format 3.
    """
    labels: NotRequired[LabelsInput | None]
    """
    The new labels, which replace all existing ones. Requires data format 3.
    """
    quota: NotRequired[QuotaInput | None]
    """
    The new quota, which replaces all existing limits.
    """
    recipients: NotRequired[list[str] | None]
    """
    Up to 8 public keys for the age encryption format. The payloads of new events are encrypted with these keys. They replace the previous list. If empty, the list is unchanged.
    """
    recipients_reset: NotRequired[bool]
    """
    If true, the list of `recipients` is cleared, so new events are no longer private. Existing private events remain encrypted.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    retention: NotRequired[RetentionInput | None]
    """
    Changes to the retention periods. Unset fields keep their values. A new period also applies to existing data. If it is shorter, older data is deleted within an hour, and older idempotency keys are forgotten immediately. If it is longer, data that has not been deleted yet is kept for the new period.
    """
    retention_reset: NotRequired[bool]
    """
    If true, all retention periods are reset to their defaults before `retention` is applied. If a later version of Pushrail changes a default, a period that was reset changes with it.
    """
    version: NotRequired[int]
    """
    The expected current version, as returned by Get, List or the previous change.
    """


class UpdateTenantResponse(TypedDict):
    """
    The response of `Tenants.Update`.
    """

    tenant: Tenant | None
    """
    The current state of the tenant.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class VerdictBury(TypedDict):
    """
    The delivery becomes a dead letter.
    """

    reason: DeathReason | None
    """
    Why the delivery becomes a dead letter.
    """


class VerdictRetry(TypedDict):
    """
    The delivery is retried.
    """

    after: str | None
    """
    The delay before the retry, measured from when this attempt was recorded.
    """
    retries_max: int
    """
    The number of retries per run that the retry policy allowed at the time.
    """


class VerdictWithBury(TypedDict):
    """
    The delivery becomes a dead letter.
    """

    bury: VerdictBury | None


class VerdictWithRetry(TypedDict):
    """
    A retry is scheduled.
    """

    retry: VerdictRetry | None


VerificationOutcome: TypeAlias = Literal["running", "agreed", "incomplete", "diverged", "no_majority"]
"""
The result of a comparison.

- `running`: Digests are still being computed.
- `agreed`: All members have the same digest.
- `incomplete`: The reported digests match, but at least one member did not report one.
- `diverged`: A majority of the members have the same digest, but one member's digest differs. That member stops.
- `no_majority`: The digests differ, and no majority of the members has the same digest. All nodes keep running.
"""


class VerifyClusterRequest(TypedDict):
    """
    The request of `Maintenance.Verify`.
    """


class VerifyClusterResponse(TypedDict):
    """
    The response of `Maintenance.Verify`.
    """

    index: int
    """
    The log index at which the states are compared.
    """


WaitReason: TypeAlias = Literal["circuit_breaker", "throttling", "rate_limit", "batch", "concurrency", "recovery"]
"""
What an attempt waits for besides its due time.

- `circuit_breaker`: The destination is failing, and receives only single events as probes.
- `throttling`: The destination is slowed down, because it responded with 429 or a similar error.
- `rate_limit`: The destination's rate limit.
- `batch`: The batch is not full yet.
- `concurrency`: Earlier deliveries use up the destination's concurrency.
- `recovery`: A recovery has yet to replay earlier events with the same ordering key.
"""


class ApiKeysCreateArguments(TypedDict):
    all_tenants: NotRequired[bool]
    """
    If true, a `publisher` or `reader` key is valid for all tenants. This requires cluster data format 3. Leaving `tenant` empty is not enough to create such a key. Keys with the role `backend`, `operator`, `admin`, `metrics` or `backup` are never limited to one tenant.
    """
    api_key: NotRequired[str | int | UUID]
    """
    The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
    """
    description: NotRequired[str]
    """
    A description for your own use, up to 1,024 bytes.
    """
    role: NotRequired[Role]
    """
    The key's role.
    """
    tenant: NotRequired[str | int | UUID]
    """
    The tenant to limit the key to. Required for the role `tenant`, and for `publisher` and `reader` unless `all_tenants` is true. Not allowed for the other roles.
    """
    ttl: NotRequired[str | timedelta]
    """
    How long the key is valid. By default, it is valid until it is revoked.
    """


class ApiKeysCreatePortalLinkArguments(TypedDict):
    base_url: NotRequired[str]
    """
    The URL at which browsers reach the nodes' HTTP port, such as `https://events.example.com`. If empty, the returned link is a path without a host.
    """
    embed_origins: NotRequired[list[str]]
    """
    Up to 8 origins that may embed the portal, such as `https://app.example.com`. By default, it cannot be embedded.
    """
    hide_navigation: NotRequired[bool]
    """
    If true, the portal shows no name, logo or navigation, so that your product can provide its own.
    """
    return_url: NotRequired[str]
    """
    An `http` or `https` URL in your product, up to 500 characters. The portal sends the visitor there when the link or its session has expired.
    """
    role: NotRequired[Role]
    """
    The link's role: `tenant` or `reader`. Required.
    """
    start_page: NotRequired[str]
    """
    The page that the link opens, as a path relative to the tenant's pages, such as `destinations` or `events/evt_…`. The path can include a query string and can be up to 300 characters long. Defaults to `live`.
    """
    theme: NotRequired[Theme]
    """
    The theme of the link's sessions. Defaults to the theme in the portal's settings.
    """
    ttl: NotRequired[str | timedelta]
    """
    How long the link's sessions remain valid, measured from when the link is created. Up to 24 hours. Defaults to 1 hour.
    """
    tenant: str | int | UUID


class ApiKeysRevokeArguments(TypedDict):
    api_key: str | int | UUID


class ClusterAddMemberArguments(TypedDict):
    member: NotRequired[MemberAddressesInput]
    """
    The new node's ID and addresses.
    """


class ClusterInitArguments(TypedDict):
    members: NotRequired[list[MemberAddressesInput]]
    """
    The initial members: 1 to 7. Use three or five in production.
    """


class ClusterRaiseFormatArguments(TypedDict):
    pass


class ClusterRemoveMemberArguments(TypedDict):
    node: int


class ClusterReplaceMemberArguments(TypedDict):
    successor: NotRequired[MemberAddressesInput]
    """
    The new node, which must have a new ID.
    """
    node: int


class ClusterStatusArguments(TypedDict):
    pass


class ClusterUpdateMemberArguments(TypedDict):
    member: NotRequired[MemberAddressesInput | None]
    """
    The member's ID and all its addresses.
    """
    node: str


class DeadLettersCancelJobArguments(TypedDict):
    request_id: NotRequired[str | int | UUID]
    """
    An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
    """
    tenant: str | int | UUID
    job: str


class DeadLettersDiscardArguments(TypedDict):
    deliveries: NotRequired[list[str]]
    """
    1 to 256 delivery IDs (`dlv_…`).
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
    """
    tenant: str | int | UUID


class DeadLettersPauseJobArguments(TypedDict):
    request_id: NotRequired[str | int | UUID]
    """
    An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
    """
    tenant: str | int | UUID
    job: str


class DeadLettersReplayArguments(TypedDict):
    deliveries: NotRequired[list[str]]
    """
    1 to 256 delivery IDs (`dlv_…`).
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """
    tenant: str | int | UUID


class DeadLettersResumeJobArguments(TypedDict):
    request_id: NotRequired[str | int | UUID]
    """
    An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
    """
    tenant: str | int | UUID
    job: str


class DeadLettersStartJobArguments(TypedDict):
    cause: NotRequired[Cause]
    """
    If set, the job covers only dead letters whose last attempt failed with this cause.
    """
    event_type: NotRequired[str]
    """
    Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas. Requires data format 4. Over gRPC, nodes of versions before 0.3.0 ignore this field and include all types.
    """
    kind: NotRequired[DeadLetterJobKind]
    """
    Whether to replay or discard the dead letters.
    """
    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows.
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class DeliveriesBackfillArguments(TypedDict):
    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. Defaults to 100.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original job. If empty, an ID is generated and a retry counts as a new request.
    """
    since: NotRequired[str | datetime]
    """
    Includes events that were accepted at or after this time. Required.
    """
    until: NotRequired[str | datetime]
    """
    Includes events that were accepted before this time. Defaults to now.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class DeliveriesRecoverArguments(TypedDict):
    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows.
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original job. If empty, an ID is generated and a retry counts as a new request.
    """
    resume: NotRequired[bool]
    """
    If true, a paused destination is resumed. Otherwise, the call fails for a paused destination, so that it does not undo a deliberate pause.
    """
    retransform: NotRequired[bool]
    """
    If true, the job runs the destination's current transform instead of resending the payload that was sent before.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class DeliveriesReplayArguments(TypedDict):
    destination: NotRequired[str | int | UUID]
    """
    The destination's ID. If empty, the job works through all destinations one at a time, and skips those that are paused or disabled when it reaches them.
    """
    event_type: NotRequired[str]
    """
    Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas. Requires data format 4. Over gRPC, nodes of versions before 0.3.0 ignore this field and include all types.
    """
    failed_only: NotRequired[bool]
    """
    If true, only deliveries that failed permanently are included, and successful ones are skipped.
    """
    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. Defaults to 100.
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """
    since: NotRequired[str | datetime]
    """
    Includes events that were accepted at or after this time. Required.
    """
    until: NotRequired[str | datetime]
    """
    Includes events that were accepted before this time. Defaults to now.
    """
    tenant: str | int | UUID


class DeliveriesRetryArguments(TypedDict):
    deliveries: NotRequired[list[str]]
    """
    1 to 256 delivery IDs (`dlv_…`).
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    tenant: str | int | UUID


class DeliveriesRetryAllArguments(TypedDict):
    rate_limit: NotRequired[int]
    """
    The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class DestinationsDeleteArguments(TypedDict):
    tenant: str | int | UUID
    destination: str | int | UUID
    version: NotRequired[int]
    """
    The expected current version, or 0 to accept any version.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a retry counts as a new request.
    """


class DestinationsPauseArguments(TypedDict):
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class DestinationsPreviewArguments(TypedDict):
    destination: NotRequired[str | int | UUID]
    """
    The ID of an existing destination. Its transform is used unless the request overrides it. If empty, the preview assumes a generic webhook.
    """
    sample: NotRequired[SampleEventInput]
    """
    The event to test with. Defaults to the newest stored event or, if the destination has routes, to the newest one that they match.
    """
    transform: NotRequired[str]
    """
    The transform to test: a JavaScript expression, or a function named `handler`.
    """
    tenant: str | int | UUID


class DestinationsResumeArguments(TypedDict):
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class DestinationsRotateCredentialArguments(TypedDict):
    credential: NotRequired[dict[str, Any]]
    """
    The new credential, as a JSON object of up to 16 KiB. If you omit a field that Pushrail can generate, such as a signing secret, it gets a new value, unless you set `keep_secret`. Other omitted fields keep their values.
    """
    keep_secret: NotRequired[bool]
    """
    Whether to keep the signing secret instead of generating a new one, for example when you renew a client certificate. `credential` must then not contain `secret`, and the response does not contain it. Previous signing secrets expire as planned, unless `overlap` is zero. Needs data format 4. Ignored for destination types that have no signing secret.
    """
    overlap: NotRequired[str | timedelta]
    """
    How long the previous credential remains valid, up to 7 days. Defaults to 24 hours. Zero invalidates all previous credentials immediately.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For at least 24 hours, a retry with the same ID returns the same credential, or none if it has been rotated again since. If empty, an ID is generated and a retry rotates the credential again.
    """
    version: NotRequired[int]
    """
    The expected current version, or 0 to accept any version.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class DestinationsTestDraftArguments(TypedDict):
    credential: NotRequired[dict[str, Any]]
    """
    The destination's credential, as a JSON object of up to 16 KiB. Its fields depend on the destination type. If you omit a webhook's signing secret, the request is signed with a random secret that is then discarded.
    """
    destination: NotRequired[str | int | UUID]
    """
    The ID that you plan to give the destination. Optional. It is used only in the test event's payload.
    """
    event_type: NotRequired[str]
    """
    The test event's type. Set it if the topic, table or other target depends on the type. Defaults to `pushrail.test`.
    """
    example: NotRequired[bool]
    """
    If true, the payload is the example that is registered for `event_type` in the catalogue of event types.
    """
    kind: NotRequired[str]
    """
    The destination type, such as `webhook`.
    """
    settings: NotRequired[dict[str, Any]]
    """
    The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type.
    """
    tenant: str | int | UUID


class EmailsSetContactsArguments(TypedDict):
    addresses: NotRequired[list[str]]
    """
    Up to 5 different addresses such as `ops@example.com`, each of up to 254 ASCII characters and without a display name. An empty list removes all contacts.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    tenant: str | int | UUID


class EventTypesCreateArguments(TypedDict):
    deprecated: NotRequired[bool]
    """
    Whether tenants should stop subscribing to this type.
    """
    description: NotRequired[str]
    """
    A plain-text description of when events of this type are sent. Up to 8 KiB.
    """
    event_type: NotRequired[str]
    """
    The type's name: 1 to 16 dot-separated segments of A-Z, a-z, 0-9, `_` and `-`, up to 256 bytes in total.
    """
    example: NotRequired[Any]
    """
    An example of the payload, as JSON of up to 256 KiB without whitespace. Optional. Every tenant can read it, so do not use real data.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    schema: NotRequired[dict[str, Any]]
    """
    The JSON Schema of the payload, up to 512 KiB without whitespace. Optional.
    """


class EventTypesDeleteArguments(TypedDict):
    event_type: str
    version: NotRequired[int]
    """
    The expected current version, or 0 to accept any version.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if the type has been registered again. If empty, an ID is generated and a retry counts as a new request.
    """


class EventTypesImportArguments(TypedDict):
    dry_run: NotRequired[bool]
    """
    If true, the response shows what would change, and nothing is saved.
    """
    names_from_schema: NotRequired[bool]
    """
    If true, a webhook is named after the constant that its schema has in a field such as `type`, instead of after its key. A webhook keeps its key if it has no such constant, or shares it with another webhook.
    """
    document: dict[str, Any] | str | bytes
    """
    A JSON or YAML document of up to 32 MiB. It is either an OpenAPI document with `webhooks` or `x-webhooks`, or a list of event types in the form that `List` returns.
    """


class EventTypesUpdateArguments(TypedDict):
    deprecated: NotRequired[bool | None]
    """
    Whether tenants should stop subscribing to this type.
    """
    description: NotRequired[str | None]
    """
    A plain-text description of when events of this type are sent. Up to 8 KiB.
    """
    example: NotRequired[Any]
    """
    An example of the payload, as JSON of up to 256 KiB without whitespace. An empty string removes the example.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    schema: NotRequired[dict[str, Any] | None]
    """
    The JSON Schema of the payload, up to 512 KiB without whitespace. An empty string removes the schema.
    """
    version: NotRequired[int]
    """
    The expected current version, as returned by Get, List or the previous change.
    """
    event_type: str


class EventsExpungeArguments(TypedDict):
    tenant: str | int | UUID
    event: str


class EventsReplayArguments(TypedDict):
    destination: NotRequired[str | int | UUID]
    """
    The ID of the destination to replay to. The event must have been routed to it originally. If empty, the event is replayed to all its destinations.
    """
    event_key: NotRequired[str | EventKey]
    """
    For a private event, the 16-byte key that decrypts its payload. This is the file key of the age encryption format. To obtain it, unwrap it with the age identity (private key) of one of the tenant's `recipients`.
    """
    refilter: NotRequired[bool]
    """
    If true, a delivery whose filter failed is checked against the destination's current routes and filters before it is sent. If they exclude the event, the delivery is cancelled. If a filter fails again, it becomes a dead letter. By default, such a delivery is sent without a check. Requires data format 3.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """
    tenant: str | int | UUID
    event: str


class IssuerDisableArguments(TypedDict):
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
    """


class IssuerGetSubjectArguments(TypedDict):
    tenant: str | int | UUID


class IssuerRotateKeyArguments(TypedDict):
    overlap: NotRequired[str | timedelta]
    """
    How long the new key is published before it signs, up to 7 days. Defaults to 24 hours.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
    """
    revoke: NotRequired[bool]
    """
    If true, the new key signs immediately and all other keys are withdrawn. Use this if a key has leaked. Cannot be combined with `overlap`.
    """


class IssuerSetArguments(TypedDict):
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
    """
    url: NotRequired[str]
    """
    The URL at which clouds reach the nodes' HTTP port, such as `https://events.example.com`, up to 255 bytes. It must use `https` unless its host is a loopback address. It can have a path, but no query. A trailing slash is removed.
    """


class KindsGetArguments(TypedDict):
    kind: str


class KindsListArguments(TypedDict):
    pass


class KindsSetupArguments(TypedDict):
    credential: NotRequired[dict[str, Any]]
    """
    The credential fields that you have chosen so far, as a JSON object of up to 16 KiB. The steps use only fields that contain a name, such as `user`. They never contain a secret, so you can omit passwords and keys.
    """
    event_type: NotRequired[str]
    """
    An event type, which replaces `{type}` in the name of a table or topic. Defaults to `order.paid`.
    """
    settings: NotRequired[dict[str, Any]]
    """
    The settings that you have chosen so far, as a JSON object of up to 16 KiB. If a setting is missing or invalid, the steps use an example value instead.
    """
    tenant_name: NotRequired[str]
    """
    The tenant's ID, which replaces `{tenant}` in names. Defaults to `TENANT`. Steps for keyless access contain this tenant's subject if your API key can read the tenant, and a placeholder otherwise.
    """
    kind: str


class MaintenanceFinishBackupArguments(TypedDict):
    stored: NotRequired[bool]
    """
    Whether you have stored and verified the backup. If true, the metric `pushrail_backup_timestamp_seconds` is updated.
    """
    backup: str


class MaintenanceGetVerificationArguments(TypedDict):
    pass


class MaintenancePreviewResumeArguments(TypedDict):
    pass


class MaintenanceReadBackupArguments(TypedDict):
    file: NotRequired[str]
    """
    The file's name.
    """
    known_checksum: NotRequired[str]
    """
    The checksum of this chunk in an earlier backup, if you have one. If it matches, the data is not sent again.
    """
    offset: NotRequired[int]
    """
    The offset of the first byte to read.
    """
    backup: str


class MaintenanceResumeArguments(TypedDict):
    pass


class MaintenanceStartBackupArguments(TypedDict):
    incremental: NotRequired[bool]
    """
    Whether to also return `state`, and the `fingerprint` of each file. An incremental backup needs them, because it does not read every file.
    """


class MaintenanceVerifyArguments(TypedDict):
    pass


class NodesDrainArguments(TypedDict):
    node: int


class NodesResumeArguments(TypedDict):
    node: int


class PortalUpdateSettingsArguments(TypedDict):
    accent: NotRequired[str | None]
    """
    The color of buttons and links, as `#rrggbb` or `#rgb`. The portal lightens or darkens it where text would otherwise be hard to read. An empty string restores the default.
    """
    filters: NotRequired[bool | None]
    """
    Whether customers can add and change filters. Existing filters keep working.
    """
    kinds: NotRequired[list[str] | None]
    """
    The destination types that customers can add. They replace the previous list. If empty, the list is unchanged.
    """
    kinds_reset: NotRequired[bool]
    """
    If true, customers can add all destination types. Cannot be combined with `kinds`.
    """
    logo: NotRequired[str | Logo | None]
    """
    Your product's logo: a PNG, JPEG, WebP or SVG image of up to 64 KiB. If empty, the logo is unchanged.
    """
    logo_reset: NotRequired[bool]
    """
    If true, the logo is removed. Cannot be combined with `logo`.
    """
    name: NotRequired[str | None]
    """
    Your product's name, up to 64 characters. An empty string removes the name.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    theme: NotRequired[Theme]
    """
    The theme. If unspecified, the theme is unchanged.
    """
    transforms: NotRequired[bool | None]
    """
    Whether customers can add and change transforms. Existing transforms keep working.
    """
    version: NotRequired[int]
    """
    The expected current version, or 0 to accept any version.
    """


class RoutesCreateArguments(TypedDict):
    destination: NotRequired[str | int | UUID]
    """
    The ID of the destination that receives matching events. It must belong to the same tenant.
    """
    disabled: NotRequired[bool]
    """
    If true, the route is created in the disabled state. Requires data format 3.
    """
    filter: NotRequired[str]
    """
    A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter. A filter is rejected if it assigns a value to part of the event or refers to an undefined name.
    """
    pattern: NotRequired[str]
    """
    The event types to match, such as `order.paid` (exactly this type), `order.*` (one more segment) or `order.**` (zero or more segments). Separate several patterns with commas, or use `patterns`.
    """
    patterns: NotRequired[list[str]]
    """
    The patterns of the event types to match. The limits of `Route.patterns` apply. If you also set `pattern`, it must equal the first entry of this list. More than one pattern requires data format 3.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    route: NotRequired[str | int | UUID]
    """
    The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
    """
    tenant: str | int | UUID


class RoutesDeleteArguments(TypedDict):
    tenant: str | int | UUID
    route: str | int | UUID
    version: NotRequired[int]
    """
    The expected current version, or 0 to accept any version.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a retry counts as a new request.
    """


class RoutesTestArguments(TypedDict):
    filter: NotRequired[str]
    """
    The filter to test, as a JavaScript expression.
    """
    pattern: NotRequired[str]
    """
    The event types to match. Separate several patterns with commas. If you set none of `pattern`, `patterns` and `route`, all types match.
    """
    patterns: NotRequired[list[str]]
    """
    The patterns to test. The limits of `Route.patterns` apply. If you also set `pattern`, it must equal the first entry of this list.
    """
    route: NotRequired[str | int | UUID]
    """
    The ID of an existing route. If set, its patterns and filter are used unless the request overrides them.
    """
    sample: NotRequired[SampleEventInput]
    """
    The event to test with. Defaults to the newest stored event that matches a pattern.
    """
    tenant: str | int | UUID


class RoutesUpdateArguments(TypedDict):
    destination: NotRequired[str | int | UUID | None]
    """
    The ID of the destination that receives matching events. It must belong to the same tenant.
    """
    disabled: NotRequired[bool | None]
    """
    Set to true to disable the route, or to false to enable it. Disabling a route requires data format 3.
    """
    filter: NotRequired[str | None]
    """
    A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter. If you change the filter, it is rejected if it assigns a value to part of the event or refers to an undefined name.
    """
    pattern: NotRequired[str | None]
    """
    The event types to match, such as `order.paid` (exactly this type), `order.*` (one more segment) or `order.**` (zero or more segments). Separate several patterns with commas. The value replaces all of the route's patterns. However, if it equals the route's first pattern, all current patterns are kept.
    """
    patterns: NotRequired[list[str]]
    """
    The route's new patterns, which replace the current ones. The limits of `Route.patterns` apply, and more than one pattern requires data format 3. If this list is empty or equals the current list, the patterns change only if you set `pattern`. If you change this list and also set `pattern`, then `pattern` must equal the first entry of either the new list or the current list.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    version: NotRequired[int]
    """
    The expected current version, as returned by Get, List or the previous change.
    """
    tenant: str | int | UUID
    route: str | int | UUID


class TenantsCreateArguments(TypedDict):
    description: NotRequired[str]
    """
    A description for your own use, up to 1,024 bytes.
    """
    display_name: NotRequired[str]
    """
    The customer's human-readable name, up to 256 bytes. Requires data format 3.
    """
    if_not_exists: NotRequired[bool]
    """
    If true and a tenant with this ID exists, the call returns that tenant unchanged instead of failing with ALREADY_EXISTS. Requires `tenant`. If several requests run concurrently, exactly one creates the tenant. The call fails with ABORTED, reason TENANT_DELETING, while a tenant with this ID is being deleted.
    """
    labels: NotRequired[LabelsInput | dict[str, str]]
    """
    Name-value pairs by which you can filter tenants. Requires data format 3.
    """
    quota: NotRequired[QuotaInput]
    """
    The tenant's limits on publishing. By default, there are none.
    """
    recipients: NotRequired[list[str]]
    """
    Up to 8 public keys (`age1…`) for the age encryption format. The payloads of new events are encrypted with these keys, which makes the events private. If the list is empty, new events are not private.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    retention: NotRequired[RetentionInput]
    """
    How long the tenant's data is kept. Unset fields get their defaults.
    """
    tenant: NotRequired[str | int | UUID]
    """
    The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
    """


class TenantsDeleteArguments(TypedDict):
    tenant: str | int | UUID
    version: NotRequired[int]
    """
    The expected current version, or 0 to accept any version.
    """
    cascade: NotRequired[bool]
    """
    If true, the tenant's API keys, routes, destinations, jobs, scheduled deliveries and dead letters are deleted or cancelled too. The tenant stops accepting events immediately. Requires data format 3.
    """
    erase_payloads: NotRequired[bool]
    """
    If true, the deletion also erases the tenant's stored payloads, as `Tenants.Expunge` does. Requires `cascade`.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a retry counts as a new request.
    """


class TenantsExpungeArguments(TypedDict):
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect until another erasure of the tenant starts. If empty, an ID is generated and a retry counts as a new request.
    """
    tenant: str | int | UUID


class TenantsUpdateArguments(TypedDict):
    description: NotRequired[str | None]
    """
    A description for your own use, up to 1,024 bytes.
    """
    display_name: NotRequired[str | None]
    """
    The customer's human-readable name, up to 256 bytes. An empty string removes it. Requires data format 3.
    """
    labels: NotRequired[LabelsInput | dict[str, str] | None]
    """
    The new labels, which replace all existing ones. Requires data format 3.
    """
    quota: NotRequired[QuotaInput | None]
    """
    The new quota, which replaces all existing limits.
    """
    recipients: NotRequired[list[str] | None]
    """
    Up to 8 public keys for the age encryption format. The payloads of new events are encrypted with these keys. They replace the previous list. If empty, the list is unchanged.
    """
    recipients_reset: NotRequired[bool]
    """
    If true, the list of `recipients` is cleared, so new events are no longer private. Existing private events remain encrypted.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    retention: NotRequired[RetentionInput | None]
    """
    Changes to the retention periods. Unset fields keep their values. A new period also applies to existing data. If it is shorter, older data is deleted within an hour, and older idempotency keys are forgotten immediately. If it is longer, data that has not been deleted yet is kept for the new period.
    """
    retention_reset: NotRequired[bool]
    """
    If true, all retention periods are reset to their defaults before `retention` is applied. If a later version of Pushrail changes a default, a period that was reset changes with it.
    """
    version: NotRequired[int]
    """
    The expected current version, as returned by Get, List or the previous change.
    """
    tenant: str | int | UUID


class AddMemberRequest(TypedDict):
    """
    The request of `Cluster.AddMember`.
    """

    member: NotRequired[MemberAddressesInput]
    """
    The new node's ID and addresses.
    """


class ApiKey(TypedDict):
    """
    An API key, without its secret.
    """

    all_tenants: bool
    """
    Whether the key is valid for all tenants, including those that are created later.
    """
    api_key: str
    """
    The API key's ID.
    """
    created: str | None
    """
    When the key was created.
    """
    description: str
    """
    A description for your own use.
    """
    expired: bool
    """
    Whether the key has expired.
    """
    expires: str | None
    """
    When the key expires. Unset if it never expires.
    """
    role: Role | None
    """
    The key's role.
    """
    tenant: str
    """
    The tenant that the key is limited to. Empty if it is valid for all tenants.
    """


class Change(TypedDict):
    """
    An entry of the change log.
    """

    actor: Actor | None
    """
    Who made the change, and from where.
    """
    api_key: str | None
    """
    The ID of the affected API key, if any.
    """
    at: str | None
    """
    When the change was made.
    """
    change: str
    """
    The change's ID (`chg_…`). IDs sort in chronological order.
    """
    deliveries: list[str]
    """
    The IDs (`dlv_…`) of the affected deliveries, if they were selected individually.
    """
    deliveries_touched: int
    """
    The number of affected deliveries.
    """
    destination: str
    """
    The ID of the affected destination. Empty if the change affected none or several.
    """
    event: str | None
    """
    The ID of the event whose payload was erased, if any.
    """
    event_type: str | None
    """
    The name of the affected event type in the catalogue, if any.
    """
    fact: ChangeFact | None
    """
    The type of the change.
    """
    fields: list[FieldChange]
    """
    The fields that changed.
    """
    hash: str | None
    """
    The SHA-256 hash of `record`, in hexadecimal. Empty for changes that were made before the cluster used data format 2.
    """
    job: str
    """
    The ID (`job_…`) of the affected job, if any.
    """
    node: int | None
    """
    The ID of the affected cluster member, or 0 if there is none.
    """
    number: int | None
    """
    The change's position in the hash chain of its tenant or of the cluster, starting at 1. The value is 0 for changes that were made before the cluster used data format 2, because they are not part of a chain.
    """
    record: str | None
    """
    The exact string that was hashed. It is a JSON object that contains the change, its `number`, and the hash of the preceding change as `previous`. Empty unless the request set `records`.
    """
    record_object: dict[str, Any] | None
    """
    The value of `record` as a JSON object. It is null if that value is empty or encrypted.
    """
    request: str
    """
    A value that is shared by all changes from the same request. It is derived from the request ID. The request ID itself is not shown, because a caller who knows it could repeat the request and obtain the credential that the request returned.
    """
    route: str
    """
    The ID of the affected route, if any.
    """
    tenant: str
    """
    The tenant's ID. Empty for a change to the cluster.
    """
    version: int
    """
    The object's version after the change, or 0 if it has none.
    """


ConsistencyInput: TypeAlias = ConsistencyInputWithAtLeast | Literal["local", "linearizable"] | None


class CountDeadLettersResponse(TypedDict):
    """
    The response of `DeadLetters.Count`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    next_page_token: str
    """
    Pass this as `page_token` to continue counting. Empty if the count is complete.
    """
    parts: list[DeadLetterPart]
    """
    The intervals from the oldest dead letter until now. Empty if there are no dead letters.
    """
    until: str | None
    """
    The end of the last interval.
    """


class CountReplayResponse(TypedDict):
    """
    The response of `Deliveries.CountReplay`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    next_page_token: str
    """
    Pass this as `page_token` to continue counting. Empty if the count is complete.
    """
    parts: list[ReplayPart]
    """
    The counts for each interval.
    """
    until: str | None
    """
    The end of the last interval.
    """


class CreateApiKeyRequest(TypedDict):
    """
    The request of `ApiKeys.Create`.
    """

    all_tenants: NotRequired[bool]
    """
    If true, a `publisher` or `reader` key is valid for all tenants. This requires cluster data format 3. Leaving `tenant` empty is not enough to create such a key. Keys with the role `backend`, `operator`, `admin`, `metrics` or `backup` are never limited to one tenant.
    """
    api_key: NotRequired[str]
    """
    The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
    """
    description: NotRequired[str]
    """
    A description for your own use, up to 1,024 bytes.
    """
    role: NotRequired[Role]
    """
    The key's role.
    """
    tenant: NotRequired[str]
    """
    The tenant to limit the key to. Required for the role `tenant`, and for `publisher` and `reader` unless `all_tenants` is true. Not allowed for the other roles.
    """
    ttl: NotRequired[str]
    """
    How long the key is valid. By default, it is valid until it is revoked.
    """


class CreateApiKeyResponse(TypedDict):
    """
    The response of `ApiKeys.Create`.
    """

    api_key: ApiKey | None
    """
    The current state of the API key.
    """
    secret: str
    """
    The secret that callers send. Save it now, because it cannot be retrieved later.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class CreateEventTypeResponse(TypedDict):
    """
    The response of `EventTypes.Create`.
    """

    event_type: EventType | None
    """
    The current state of the event type.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class CreatePortalLinkRequest(TypedDict):
    """
    The request of `ApiKeys.CreatePortalLink`.
    """

    base_url: NotRequired[str]
    """
    The URL at which browsers reach the nodes' HTTP port, such as `https://events.example.com`. If empty, the returned link is a path without a host.
    """
    embed_origins: NotRequired[list[str]]
    """
    Up to 8 origins that may embed the portal, such as `https://app.example.com`. By default, it cannot be embedded.
    """
    hide_navigation: NotRequired[bool]
    """
    If true, the portal shows no name, logo or navigation, so that your product can provide its own.
    """
    return_url: NotRequired[str]
    """
    An `http` or `https` URL in your product, up to 500 characters. The portal sends the visitor there when the link or its session has expired.
    """
    role: NotRequired[Role]
    """
    The link's role: `tenant` or `reader`. Required.
    """
    start_page: NotRequired[str]
    """
    The page that the link opens, as a path relative to the tenant's pages, such as `destinations` or `events/evt_…`. The path can include a query string and can be up to 300 characters long. Defaults to `live`.
    """
    theme: NotRequired[Theme]
    """
    The theme of the link's sessions. Defaults to the theme in the portal's settings.
    """
    ttl: NotRequired[str | timedelta]
    """
    How long the link's sessions remain valid, measured from when the link is created. Up to 24 hours. Defaults to 1 hour.
    """


class CreateRouteResponse(TypedDict):
    """
    The response of `Routes.Create`.
    """

    route: Route | None
    """
    The current state of the route.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class CreateTenantRequest(TypedDict):
    """
    The request of `Tenants.Create`.
    """

    description: NotRequired[str]
    """
    A description for your own use, up to 1,024 bytes.
    """
    display_name: NotRequired[str]
    """
    The customer's human-readable name, up to 256 bytes. Requires data format 3.
    """
    if_not_exists: NotRequired[bool]
    """
    If true and a tenant with this ID exists, the call returns that tenant unchanged instead of failing with ALREADY_EXISTS. Requires `tenant`. If several requests run concurrently, exactly one creates the tenant. The call fails with ABORTED, reason TENANT_DELETING, while a tenant with this ID is being deleted.
    """
    labels: NotRequired[LabelsInput]
    """
    Name-value pairs by which you can filter tenants. Requires data format 3.
    """
    quota: NotRequired[QuotaInput]
    """
    The tenant's limits on publishing. By default, there are none.
    """
    recipients: NotRequired[list[str]]
    """
    Up to 8 public keys (`age1…`) for the age encryption format. The payloads of new events are encrypted with these keys, which makes the events private. If the list is empty, new events are not private.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    retention: NotRequired[RetentionInput]
    """
    How long the tenant's data is kept. Unset fields get their defaults.
    """
    tenant: NotRequired[str]
    """
    The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
    """


class CreateTenantResponse(TypedDict):
    """
    The response of `Tenants.Create`.
    """

    existed: bool
    """
    True if `if_not_exists` was set and another request had already created the tenant.
    """
    tenant: Tenant | None
    """
    The current state of the tenant.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class DeadLetter(TypedDict):
    """
    A delivery that failed permanently or ran out of retries.
    """

    attempts_made: int
    """
    The number of attempts in the run that failed.
    """
    cause: Cause | None
    """
    The cause of the last attempt's failure. If the retry window ended while the delivery waited at a failing destination, `cause` and `status` are those of the destination's last failure, from data format 4 on.
    """
    delivery: str
    """
    The delivery's ID (`dlv_…`).
    """
    destination: str
    """
    The destination's ID.
    """
    detail: str
    """
    The last attempt's error message, up to 1 KiB.
    """
    died: str | None
    """
    When the delivery became a dead letter. It is kept for the tenant's retention period, which is 14 days by default.
    """
    event: str
    """
    The event's ID (`evt_…`).
    """
    event_type: str
    """
    The event's type.
    """
    not_sent: bool
    """
    Whether the run ended without any request for this event. Before data format 4, this was recorded only for failed scripts.
    """
    reason: DeathReason | None
    """
    Why the delivery became a dead letter.
    """
    run: int
    """
    The run that failed. A delivery's first run is 1, and each replay starts the next.
    """
    status: int | None
    """
    The status code of the last attempt's response. Unset if there was no response.
    """


class DeadLetterJob(TypedDict):
    """
    A background operation on many deliveries. A job replays or discards dead letters, replays a time range, retries waiting deliveries immediately, sends what a destination missed during an outage, or backfills a destination with stored events.
    """

    actor: str
    """
    Who started the job. Empty if unknown.
    """
    cause: Cause | None
    """
    If set, the job covers only deliveries whose last attempt failed with this cause.
    """
    destination: str
    """
    The destination's ID. Empty if the job covers all of the tenant's destinations.
    """
    ended: str | None
    """
    When the job ended. Unset until then.
    """
    ended_by: str
    """
    Who cancelled the job. Empty if it was not cancelled, or if the caller is unknown.
    """
    event_type: str
    """
    The patterns of the event types that the job covers, separated by commas. Empty if it covers all types.
    """
    failed_only: bool
    """
    For a replay of a time range, whether it includes only deliveries that failed permanently, and skips successful ones.
    """
    job: str
    """
    The job's ID (`job_…`), which is unique within the tenant.
    """
    kind: DeadLetterJobKind | None
    """
    What the job does.
    """
    outcome: JobOutcome | None
    """
    The results of the deliveries that the job sent. Unset for a job that discards dead letters, and for a job that started before the cluster used data format 3.
    """
    passed: int
    """
    The number of deliveries that the job skipped, because they did not match `cause` or `event_type`, or were not eligible to be sent again.
    """
    present_destination: str
    """
    For a replay to all of a tenant's destinations, the ID of the destination that the job is processing. Empty before the job reaches the first destination and after it finishes the last.
    """
    private_skipped: int
    """
    For a replay of a time range, the number of deliveries that it skips because their events are private, counted when the job started. If `total` is unset, there may be more. Before data format 4, only the response that starts the job has this number.
    """
    rate_limit: int
    """
    The job's maximum rate in events per second. If 0, the job runs as fast as the destination allows.
    """
    since: str | None
    """
    For a replay of a time range or a backfill, the start of the time range. The job covers events that were accepted at or after this time. Unset for other jobs.
    """
    skipped: BackfillSkipped | None
    """
    For a backfill, the events that it has skipped so far. The counts add up to `passed`.
    """
    started: str | None
    """
    When the job started. The job does not include deliveries that became dead letters after this time.
    """
    state: DeadLetterJobState | None
    """
    The job's state.
    """
    taken: int
    """
    The number of deliveries that the job has sent or discarded so far. The final number can be less than `total` if another request handled some of them first.
    """
    tenant: str
    """
    The tenant's ID.
    """
    total: int | None
    """
    The number of deliveries that the job had to process when it started. Unset if there were too many to count, or if the cluster was still counting its dead letters by cause.
    """
    until: str | None
    """
    The end of the time range. The job covers events that were accepted before this time. If unset, the range ends at the time when the job started.
    """


class Delivery(TypedDict):
    """
    One event on its way to one destination.
    """

    accepted: str | None
    """
    When the event was accepted. Set only in lists of deliveries.
    """
    attempts_made: int
    """
    The number of attempts in the current run.
    """
    death_reason: DeathReason | None
    """
    Why the delivery became a dead letter. It remains set after the dead letter expires.
    """
    delivery: str
    """
    The delivery's ID (`dlv_…`).
    """
    destination: str
    """
    The destination's ID.
    """
    discarded_by: str | None
    """
    Who discarded the delivery. Empty if it was not discarded, or if the caller is unknown.
    """
    due: str | None
    """
    When the next attempt is due. Set only while the delivery is scheduled.
    """
    ended: str | None
    """
    When the delivery succeeded, became a dead letter, expired, was discarded or was cancelled.
    """
    event: str
    """
    The event's ID (`evt_…`).
    """
    event_type: str | None
    """
    The event's type. Set only in lists of deliveries.
    """
    excluded: bool
    """
    Whether the delivery is cancelled because a replay with `refilter` found that no current route selects the event.
    """
    retries_max: int
    """
    The number of retries that are allowed per run, according to the retry policy that was last applied to this delivery. The value is 0 until the first attempt fails.
    """
    run: int
    """
    The number of the current run, which is a series of attempts. The first run is 1, and each replay starts the next.
    """
    state: DeliveryState | None
    """
    The delivery's state.
    """


class DeliveryResult(TypedDict):
    """
    The result of replaying or retrying one delivery.
    """

    delivery: str
    """
    The delivery's ID (`dlv_…`).
    """
    destination: str
    """
    The destination's ID. Empty if unknown.
    """
    outcome: DeliveryResultOutcome | None
    """
    The result for this delivery.
    """


class DiscardResult(TypedDict):
    """
    The result of discarding one dead letter.
    """

    delivery: str
    """
    The delivery's ID.
    """
    outcome: DiscardResultOutcome | None
    """
    The result for this delivery.
    """


class Email(TypedDict):
    """
    One message to one contact.
    """

    address: str
    """
    The contact's address.
    """
    attempts: int
    """
    The number of recorded attempts to send it.
    """
    created: str | None
    """
    When the email was queued.
    """
    destination: str
    """
    The ID of the destination that the email is about.
    """
    email: str
    """
    The email's ID, which is also the part of its `Message-ID` header before the `@`.
    """
    error: str
    """
    Why the last attempt failed, with the SMTP server's response. Empty if it succeeded.
    """
    finished: str | None
    """
    When the email was sent, failed or was cancelled.
    """
    next_attempt: str | None
    """
    When the next attempt is due. Set only while the email is pending.
    """
    state: EmailState | None
    """
    Whether the email has been sent.
    """
    tenant: str
    """
    The tenant's ID.
    """
    topic: EmailTopic | None
    """
    What the email reports.
    """


Failure = TypedDict(
    "Failure",
    {
        "cause": Cause | None,
        "class": FailureClass | None,
        "disables_destination": bool,
        "why": str,
    },
)


class GetApiKeyResponse(TypedDict):
    """
    The response of `ApiKeys.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    api_key: ApiKey | None
    """
    The current state of the API key.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """


class GetDeadLetterJobResponse(TypedDict):
    """
    The response of `DeadLetters.GetJob`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    job: DeadLetterJob | None
    """
    The current state of the job.
    """


class GetRouteResponse(TypedDict):
    """
    The response of `Routes.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    route: Route | None
    """
    The current state of the route.
    """


class GetStatsResponse(TypedDict):
    """
    The response of `Stats.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    rows: list[StatsRow]
    """
    Up to 10,000 rows, sorted by group and then by time. Rows without attempts are omitted.
    """
    total: StatsRow | None
    """
    The totals for the whole time range.
    """
    until: str | None
    """
    The end of the time range.
    """


class GetTenantResponse(TypedDict):
    """
    The response of `Tenants.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    tenant: Tenant | None
    """
    The current state of the tenant.
    """


class GetVerificationResponse(TypedDict):
    """
    The response of `Maintenance.GetVerification`.
    """

    digests: list[MemberDigest]
    """
    The digest of each node that was a member at that index, sorted by node ID.
    """
    index: int
    """
    The log index at which the states are compared, or 0 if there has been no comparison.
    """
    outcome: VerificationOutcome | None
    """
    The result so far.
    """


class Health(TypedDict):
    """
    A destination's health, and the numbers that it is based on.
    """

    failing_since: str | None
    """
    When the first failure since the last success was recorded. Unset if there has been no such failure.
    """
    failures: int
    """
    The number of failed attempts since the last success.
    """
    last_cause: Cause | None
    """
    The cause of the last failed attempt. Unset if `failures` is 0.
    """
    last_delivered: str | None
    """
    When a delivery last succeeded. Unset if none has succeeded since the cluster began to track this.
    """
    last_status: int
    """
    The status code of the last failed attempt. 0 if it had none, or if `failures` is 0.
    """
    ordering_key: str
    """
    An ordering key whose events have waited for an earlier event for 5 minutes. Empty if there is none.
    """
    overdue: str | None
    """
    How long the oldest due delivery has been waiting. Unset if none is due, or if the destination is paused or disabled.
    """
    reason: HealthReason | None
    """
    The main reason why the destination is not healthy.
    """
    recent_delivered: int
    """
    The number of successful deliveries in the last 15 minutes.
    """
    recent_failed: int
    """
    The number of failed attempts in the last 15 minutes.
    """
    status: HealthStatus | None
    """
    The overall status.
    """
    why: str
    """
    Why the destination is not healthy. Empty if it is healthy.
    """


class ImportEventTypesResponse(TypedDict):
    """
    The response of `EventTypes.Import`.
    """

    results: list[ImportedEventType]
    """
    One result for each event type in the document, sorted by name.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class InitClusterRequest(TypedDict):
    """
    The request of `Cluster.Init`.
    """

    members: NotRequired[list[MemberAddressesInput]]
    """
    The initial members: 1 to 7. Use three or five in production.
    """


class IssuerKey(TypedDict):
    """
    A description of a signing key. The API never returns the private key.
    """

    encrypted_with: str
    """
    The ID of the key in the key ring that encrypts this key.
    """
    key_id: str
    """
    The key's ID, which is the `kid` of its tokens.
    """
    published_until: str | None
    """
    When the key is withdrawn and deleted. Unset for the newest key.
    """
    signs_from: str | None
    """
    When the key started to sign, or will start.
    """
    state: IssuerKeyState | None
    """
    Whether the key signs.
    """


class IssuerSettings(TypedDict):
    """
    The issuer's URL and keys.
    """

    keys: list[IssuerKey]
    """
    The published keys, oldest first.
    """
    url: str | None
    """
    The public URL, exactly as in the `iss` claim of tokens. Empty if the issuer is off.
    """


class KindField(TypedDict):
    """
    A field of a destination type's settings or credential.
    """

    choices: list[str]
    """
    For a choice, the allowed values.
    """
    default_value: str | None
    """
    The default of an optional field. Empty if there is none.
    """
    description: str
    """
    What the field does.
    """
    example: str
    """
    An example of a valid value.
    """
    fields: list[KindField]
    """
    For a group, its fields.
    """
    form: str
    """
    A description of the accepted values.
    """
    longest: str | None
    """
    For a duration, the maximum.
    """
    max: int | None
    """
    For a number or a size in bytes, the maximum.
    """
    min: int | None
    """
    For a number, the minimum.
    """
    name: str
    """
    The field's name in the JSON object.
    """
    presence: Presence | None
    """
    Whether the field is required. A stored cloud key is required only while the cluster's issuer is off.
    """
    type: FieldType | None
    """
    The type of the value. Together with the limits, it lets a program render an input form.
    """
    unavailable: bool
    """
    Whether the field is for keyless access while the cluster's issuer is off. A form should not offer such a field.
    """


KindRule = TypedDict(
    "KindRule",
    {
        "cause": Cause | None,
        "class": RuleClass | None,
        "disables_destination": bool,
        "floors": bool,
        "on": str,
        "why": str,
    },
)


class ListApiKeysResponse(TypedDict):
    """
    The response of `ApiKeys.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    api_keys: list[ApiKey]
    """
    The keys, sorted by ID.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListChangesResponse(TypedDict):
    """
    The response of `Changes.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    changes: list[Change]
    """
    The changes, sorted by time.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListDeadLetterJobsResponse(TypedDict):
    """
    The response of `DeadLetters.ListJobs`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    jobs: list[DeadLetterJob]
    """
    The jobs, newest first.
    """


class ListDeadLettersResponse(TypedDict):
    """
    The response of `DeadLetters.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    dead_letters: list[DeadLetter]
    """
    The dead letters, grouped by destination and sorted by `died`.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListDeliveriesResponse(TypedDict):
    """
    The response of `Deliveries.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    deliveries: list[Delivery]
    """
    The deliveries, sorted by when their events were accepted.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListEmailsResponse(TypedDict):
    """
    The response of `Emails.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    emails: list[Email]
    """
    The emails, newest first.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListRoutesResponse(TypedDict):
    """
    The response of `Routes.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """
    routes: list[Route]
    """
    The routes, sorted by ID.
    """


class ListTenantsResponse(TypedDict):
    """
    The response of `Tenants.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """
    tenants: list[Tenant]
    """
    The tenants, sorted by ID.
    """


class MemberHealth(TypedDict):
    """
    What a member reports about itself. Each delay is the longest of the last few seconds, and includes unfinished work.
    """

    apply_delay: str | None
    """
    How long the member takes to apply one group of log entries.
    """
    fault: NodeFault | None
    """
    What is wrong with the member now. A member keeps working despite a fault if the others are no better.
    """
    lag: str | None
    """
    How long after the leader has committed an entry the member applies it.
    """
    links: list[PeerLink]
    """
    The member's connections to the other members, sorted by ID. A connection is listed once its state is known.
    """
    snapshot_missing_bytes: int
    """
    The disk space, in bytes, that the member lacks for a snapshot that it needs. It cannot catch up until this is 0.
    """
    sync_delay: str | None
    """
    How long a sync of the member's Raft log takes.
    """
    withdrawn: NodeFault | None
    """
    The fault because of which the member has given up its shards and the leadership. It stays set for up to five minutes after the fault has ended. The member still votes.
    """


class NextStepAttempt(TypedDict):
    """
    The next attempt.
    """

    due: str | None
    """
    When the attempt is due. If this is in the past, the attempt is in progress or waits for `waits_for`.
    """
    locked: str
    """
    Why the responding node cannot decrypt the destination's credential. Empty if it can. The node that delivers to the destination normally has the same encryption keys. If this field is set, the attempt will therefore not start even when it is due.
    """
    retries_max: int
    """
    The number of retries per run that the destination's retry policy allows.
    """
    retry: int
    """
    The number of the retry, or 0 for the first attempt of a run.
    """
    waits_for: WaitReason | None
    """
    What the attempt waits for besides its due time. This is estimated from the recorded attempts.
    """
    waits_until: str | None
    """
    When that wait is expected to end. Other deliveries may then go first. Unset if the time is unknown.
    """


class NextStepHeld(TypedDict):
    """
    The delivery is waiting until its destination is resumed.
    """

    since: str | None
    """
    When the destination was paused or disabled.
    """
    state: DestinationState | None
    """
    Whether the destination is paused or disabled.
    """
    then: NextStepAttempt | None
    """
    The attempt that follows once the destination is resumed.
    """
    why: str | None
    """
    Why the destination is disabled.
    """


class NextStepWithAttempt(TypedDict):
    """
    An attempt is scheduled.
    """

    attempt: NextStepAttempt | None


class NextStepWithHeld(TypedDict):
    """
    The destination is paused or disabled.
    """

    held: NextStepHeld | None


class PauseDeadLetterJobResponse(TypedDict):
    """
    The response of `DeadLetters.PauseJob`.
    """

    job: DeadLetterJob | None
    """
    The current state of the job.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class PortalSettings(TypedDict):
    """
    The portal's appearance and the features that it offers. Restrictions on features apply only to portal sessions, not to calls that use an API key.
    """

    accent: str | None
    """
    The color of buttons and links, such as `#0a7d55`. Empty if the default applies.
    """
    filters: bool
    """
    Whether customers can add and change filters.
    """
    kinds: list[str]
    """
    The destination types that customers can add, sorted by name. If empty, they can add all types.
    """
    logo: PortalLogo | None
    """
    Your product's logo. Unset if there is none.
    """
    name: str | None
    """
    Your product's name, which the portal shows instead of Pushrail's. Empty if none is set.
    """
    theme: Theme | None
    """
    The theme, unless a portal link specifies another one.
    """
    transforms: bool
    """
    Whether customers can add and change transforms.
    """
    version: int
    """
    The version of the settings. It is 1 for the defaults, and increases with every change.
    """


class PreviewTransformRequest(TypedDict):
    """
    The request of `Destinations.Preview`.
    """

    destination: NotRequired[str]
    """
    The ID of an existing destination. Its transform is used unless the request overrides it. If empty, the preview assumes a generic webhook.
    """
    sample: NotRequired[SampleEventInput]
    """
    The event to test with. Defaults to the newest stored event or, if the destination has routes, to the newest one that they match.
    """
    transform: NotRequired[str]
    """
    The transform to test: a JavaScript expression, or a function named `handler`.
    """


class PublishResponse(TypedDict):
    """
    The response of `Publisher.Publish`.
    """

    receipt: Receipt | None
    """
    The acknowledgement that the event is stored.
    """


class PublishResultWithAccepted(TypedDict):
    """
    The event was accepted.
    """

    accepted: Receipt | None


class RecoverDeliveriesResponse(TypedDict):
    """
    The response of `Deliveries.Recover`.
    """

    job: DeadLetterJob | None
    """
    The current state of the job.
    """
    resumed: bool
    """
    Whether the destination was paused or disabled, and this call resumed it.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class Refusal(TypedDict):
    """
    A batch request that was rejected because of one of its events. The other events were sent again.
    """

    detail: str
    """
    The error message, up to 1 KiB.
    """
    events: int
    """
    The number of events in the request.
    """
    excerpt: Excerpt1
    """
    The start of the response.
    """
    excerpt_cut: bool
    """
    Whether the response was longer than `excerpt`.
    """
    excerpt_sealed: bool
    """
    Whether `excerpt` is encrypted because the event is private. Decrypt it with `age --decrypt`. The decrypted data starts with the error message.
    """
    failure: Failure | None
    """
    Why the request was rejected.
    """
    first_delivery: str
    """
    The delivery ID of the batch's first event. That delivery's next attempt contains the response.
    """
    started: str | None
    """
    When the request started.
    """
    status: int | None
    """
    The status code of the response. Unset if there was none.
    """
    took: str | None
    """
    How long the request took.
    """


class ReplayDeliveriesResponse(TypedDict):
    """
    The response of `Deliveries.Replay`.
    """

    job: DeadLetterJob | None
    """
    The current state of the job.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ReplayEventResponse(TypedDict):
    """
    The response of `Events.Replay`.
    """

    results: list[DeliveryResult]
    """
    One result for each delivery, in the order of the event's destinations. Empty if no route matched the event.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ReplayResult(TypedDict):
    """
    The result of replaying one dead letter.
    """

    delivery: str
    """
    The delivery's ID.
    """
    outcome: ReplayResultOutcome | None
    """
    The result for this delivery.
    """


class RequestHead(TypedDict):
    """
    The URL, method and headers of a request, including the changes that a transform made.
    """

    gap: RequestHeadGap | None
    """
    Why parts of the request are not shown.
    """
    headers: dict[str, str]
    """
    A webhook's headers, keyed by lowercase name. The timestamp, signatures, secret headers and `user-agent` are omitted. Set only in an event's history and in previews, and only if `gap` is unset.
    """
    method: str | None
    """
    The HTTP method of a webhook. Empty for other destination types, or if a transform changed it and `gap` is set.
    """
    url: str | None
    """
    The URL. Empty if a transform changed it and `gap` is set.
    """


class ResumeDeadLetterJobResponse(TypedDict):
    """
    The response of `DeadLetters.ResumeJob`.
    """

    job: DeadLetterJob | None
    """
    The current state of the job.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class RetryAllDeliveriesResponse(TypedDict):
    """
    The response of `Deliveries.RetryAll`.
    """

    job: DeadLetterJob | None
    """
    The current state of the job.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class RetryDeliveriesResponse(TypedDict):
    """
    The response of `Deliveries.Retry`.
    """

    results: list[DeliveryResult]
    """
    One result for each delivery, in the order of the request.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class RetryPolicy(TypedDict):
    """
    The delays between the retries of a delivery, and when to stop retrying.
    """

    floor: str | None
    """
    The minimum delay after a failure that indicates overload, such as a timeout or HTTP 429, 502 to 504 or 520 to 529. It does not apply if the receiver requests a specific delay. Up to 7 days. Defaults to 60 seconds.
    """
    waits: RetryPolicyWithExponential | RetryPolicyWithExplicit | None
    window: str | None
    """
    How long a delivery can be retried, measured from when its first attempt is due. Must be greater than zero and at most 7 days. Defaults to 24 hours. No retry is scheduled after this window ends. Time during which the destination is paused or disabled does not count. If the receiver requests a delay that ends after the window, one last attempt is made shortly before the window ends.
    """


class RetryPolicyInput(TypedDict):
    """
    The delays between the retries of a delivery, and when to stop retrying.
    """

    floor: NotRequired[str | timedelta]
    """
    The minimum delay after a failure that indicates overload, such as a timeout or HTTP 429, 502 to 504 or 520 to 529. It does not apply if the receiver requests a specific delay. Up to 7 days. Defaults to 60 seconds.
    """
    waits: NotRequired[RetryPolicyWithExponential | RetryPolicyWithExplicit | None]
    window: NotRequired[str | timedelta]
    """
    How long a delivery can be retried, measured from when its first attempt is due. Must be greater than zero and at most 7 days. Defaults to 24 hours. No retry is scheduled after this window ends. Time during which the destination is paused or disabled does not count. If the receiver requests a delay that ends after the window, one last attempt is made shortly before the window ends.
    """


class RotateIssuerKeyResponse(TypedDict):
    """
    The response of `Issuer.RotateKey`.
    """

    issuer: IssuerSettings | None
    """
    The issuer after the change.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class SetIssuerResponse(TypedDict):
    """
    The response of `Issuer.Set`.
    """

    issuer: IssuerSettings | None
    """
    The issuer after the change.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class SetupKindResponse(TypedDict):
    """
    The response of `Kinds.Setup`.
    """

    issuer: str | None
    """
    The URL of the cluster's OpenID Connect issuer, which steps for keyless access contain. Empty if the issuer is off.
    """
    steps: list[SetupStep]
    """
    The steps, in order.
    """
    warnings: list[str]
    """
    The invalid fields, each with the reason why it is invalid. The steps do not use the values of these fields.
    """


class StartDeadLetterJobResponse(TypedDict):
    """
    The response of `DeadLetters.StartJob`.
    """

    job: DeadLetterJob | None
    """
    The current state of the job.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class TestAnswer(TypedDict):
    """
    The receiver's response to a test.
    """

    excerpt: str
    """
    The start of the body: up to 16 KiB after a failure, and 1 KiB after a success.
    """
    excerpt_cut: bool
    """
    Whether the body was longer than `excerpt`.
    """
    headers: list[TestHeader]
    """
    The first 16 KiB of the headers.
    """
    protocol: str
    """
    The protocol, such as `HTTP/1.1` or `HTTP/2`.
    """
    status: int
    """
    The status code.
    """


class TestDestinationRequest(TypedDict):
    """
    The request of `Destinations.Test`.
    """

    consistency: NotRequired[ConsistencyInput]
    """
    The consistency with which the destination's settings are read. Defaults to `linearizable`.
    """
    event_type: NotRequired[str]
    """
    The test event's type. Set it if the topic, table or other target depends on the type. Defaults to `pushrail.test`.
    """
    example: NotRequired[bool]
    """
    If true, the payload is the example that is registered for `event_type` in the catalogue of event types. The call fails if that type has no example. By default, the payload is a small object that identifies the test.
    """


class TestDestinationResponse(TypedDict):
    """
    The response of `Destinations.Test`.
    """

    answer: TestAnswer | None
    """
    The receiver's response. Unset if there was none.
    """
    applied: str
    """
    The consistency token of the state that the settings were read from.
    """
    detail: str
    """
    The error message, up to 1 KiB.
    """
    event: str
    """
    The test event's ID (`test_…`), as it was sent to the receiver.
    """
    failure: Failure | None
    """
    Why a real attempt with this result would have failed. Unset if it would have succeeded.
    """
    node: int
    """
    The ID of the node that sent the test event, which is the node that you called.
    """
    remote: str
    """
    The network address that the node connected to.
    """
    request: TestRequest | None
    """
    The request that was sent.
    """
    retry_after: str | None
    """
    The delay that the receiver requested, for example with `Retry-After`.
    """
    took: str | None
    """
    How long the test took.
    """


class TestDraftResponse(TypedDict):
    """
    The response of `Destinations.TestDraft`.
    """

    result: TestDestinationResponse | None
    """
    The request, the receiver's response and the outcome.
    """


class UpdateDestinationRequest(TypedDict):
    """
    The request of `Destinations.Update`. Fields that you omit keep their values.
    """

    concurrency: NotRequired[int | None]
    """
    The maximum number of concurrent requests, up to 256. 0 selects the default of 16. A `snowflake` destination treats the value 16 as 2.
    """
    description: NotRequired[str | None]
    """
    A description for your own use, up to 1,024 bytes.
    """
    disable_after: NotRequired[str | None]
    """
    The destination is disabled automatically once all its attempts have failed for this long: 1 hour to 30 days. Zero means that it is never disabled for this reason.
    """
    hold_behind_dead: NotRequired[bool | None]
    """
    Whether a dead letter blocks later events with the same ordering key.
    """
    labels: NotRequired[LabelsInput | None]
    """
    The new labels, which replace all existing ones.
    """
    rate_limit: NotRequired[int | None]
    """
    The maximum average number of events per second, up to 1,000,000. If 0, only the destination type's own limit applies, if it has one.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    retry: NotRequired[RetryPolicyInput | None]
    """
    Changes to the retry policy. A field that you leave unset keeps its current value, and so does `factor` if you set it to 0. To switch from explicit to exponential delays, set all fields of `exponential`.
    """
    retry_reset: NotRequired[bool]
    """
    If true, the retry policy is reset to its defaults before `retry` is applied.
    """
    settings: NotRequired[dict[str, Any] | None]
    """
    The settings to change, as a JSON object. Each field of the object replaces the whole setting of that name. A null value resets the setting to its default. The resulting settings can be up to 16 KiB in size.
    """
    transform: NotRequired[str | None]
    """
    JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32 KiB. Empty means no transform.
    """
    version: NotRequired[int]
    """
    The expected current version, as returned by Get, List or the previous change.
    """


class UpdatePortalSettingsResponse(TypedDict):
    """
    The response of `Portal.UpdateSettings`.
    """

    settings: PortalSettings | None
    """
    The current settings.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


Verdict: TypeAlias = VerdictWithRetry | VerdictWithBury | Literal["settle"] | None


class ApiKeysGetArguments(TypedDict):
    api_key: str | int | UUID
    consistency: NotRequired[ConsistencyInput]


class ApiKeysListArguments(TypedDict):
    tenant: NotRequired[str | int | UUID]
    """
    If set, returns only keys that are limited to this tenant.
    """
    page_size: NotRequired[int]
    """
    The maximum number of keys to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class ApiKeysListDeniedArguments(TypedDict):
    page_size: NotRequired[int]
    """
    The maximum number of rows to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class AttemptsListArguments(TypedDict):
    tenant: str | int | UUID
    event: NotRequired[str]
    """
    Filters by event ID (`evt_…`). If the event is past its retention period, all of the tenant's attempts are scanned, so narrow the time range if you can.
    """
    destination: NotRequired[str | int | UUID]
    """
    Filters by destination ID. If no destination has this ID now, the filter selects the last deleted destination that had it.
    """
    since: NotRequired[str | datetime]
    """
    Returns only attempts that started at or after this time. If `by_record` is true, the filter uses the time when the attempt was recorded instead.
    """
    until: NotRequired[str | datetime]
    """
    Returns only attempts that started before this time. If `by_record` is true, the filter uses the time when the attempt was recorded instead.
    """
    order: NotRequired[Order]
    """
    The sort order. Defaults to newest first.
    """
    outcome: NotRequired[AttemptOutcome]
    """
    Filters by outcome.
    """
    cause: NotRequired[Cause]
    """
    Filters by the cause of the failure.
    """
    status: NotRequired[int]
    """
    Filters by the status code of the response. 0 matches any status.
    """
    event_type: NotRequired[str]
    """
    Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas.
    """
    page_size: NotRequired[int]
    """
    The maximum number of attempts to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    by_record: NotRequired[bool]
    """
    If true, returns attempts in the order in which they were recorded, oldest first. In this order, you get each attempt exactly once, even if you request the pages from different nodes. A list that is sorted by start time can miss a slow attempt: attempts are recorded when they end, so it can be added to a page that you have already read.
    """
    wait: NotRequired[str | timedelta]
    """
    How long to wait for a new attempt if there is none to return, up to 30 seconds. By default, the call returns immediately. Requires `by_record` and data format 2, and cannot be combined with `until`. If `wait` is set, every response has a `next_page_token`. You can pass it to any node to continue without gaps or duplicates. If you set neither `since` nor `page_token`, the list contains only attempts that are recorded from now on. The call fails with UNAVAILABLE if the node falls behind the cluster while it waits.
    """
    consistency: NotRequired[ConsistencyInput]
    payloads: NotRequired[bool]
    """
    If true, each attempt that sent the result of a transform includes `sent_payload` and `sent_request`, unless the event's payload has been deleted. Those of private events stay encrypted.
    """


class ChangesListArguments(TypedDict):
    tenant: NotRequired[str | int | UUID]
    """
    Filters by tenant ID. If your API key is valid for all tenants, the list includes the changes of deleted tenants that had this ID. If this field is empty, the list covers all tenants. For operators, it then also includes changes to the cluster and its API keys.
    """
    destination: NotRequired[str | int | UUID]
    """
    Filters by destination ID.
    """
    route: NotRequired[str | int | UUID]
    """
    Filters by route ID. Cannot be combined with `destination`.
    """
    actor: NotRequired[str]
    """
    Filters by the name of the actor who made the change. The name must match exactly.
    """
    since: NotRequired[str | datetime]
    """
    Returns only changes that were made at or after this time.
    """
    until: NotRequired[str | datetime]
    """
    Returns only changes that were made before this time.
    """
    order: NotRequired[Order]
    """
    The sort order. Defaults to newest first.
    """
    page_size: NotRequired[int]
    """
    The maximum number of changes to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    records: NotRequired[bool]
    """
    If true, each change includes its `record`, with which you can verify its hash.
    """
    consistency: NotRequired[ConsistencyInput]


class DeadLettersCountArguments(TypedDict):
    tenant: str | int | UUID
    destination: str | int | UUID
    cause: NotRequired[Cause]
    """
    Filters by the cause of the last attempt's failure.
    """
    parts: NotRequired[int]
    """
    The number of equal time intervals into which the counts are divided, up to 60. Defaults to 48.
    """
    event_type: NotRequired[str]
    """
    Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it in the first call.
    """
    consistency: NotRequired[ConsistencyInput]


class DeadLettersGetArguments(TypedDict):
    tenant: str | int | UUID
    delivery: str
    consistency: NotRequired[ConsistencyInput]


class DeadLettersGetJobArguments(TypedDict):
    tenant: str | int | UUID
    job: str
    consistency: NotRequired[ConsistencyInput]


class DeadLettersListArguments(TypedDict):
    tenant: str | int | UUID
    destination: NotRequired[str | int | UUID]
    """
    Filters by destination ID. If empty, all destinations are listed, one after another.
    """
    cause: NotRequired[Cause]
    """
    Filters by the cause of the last attempt's failure.
    """
    status: NotRequired[int]
    """
    Filters by the status code of the last attempt's response. 0 matches any status.
    """
    event_type: NotRequired[str]
    """
    Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas.
    """
    since: NotRequired[str | datetime]
    """
    Returns only deliveries that became dead letters at or after this time.
    """
    until: NotRequired[str | datetime]
    """
    Returns only deliveries that became dead letters before this time.
    """
    order: NotRequired[Order]
    """
    The sort order within each destination. Defaults to newest first.
    """
    page_size: NotRequired[int]
    """
    The maximum number of dead letters to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class DeadLettersListCausesArguments(TypedDict):
    tenant: str | int | UUID
    destination: str | int | UUID
    page_size: NotRequired[int]
    """
    The maximum number of causes to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class DeadLettersListJobsArguments(TypedDict):
    tenant: str | int | UUID
    consistency: NotRequired[ConsistencyInput]


class DeliveriesCountBackfillArguments(TypedDict):
    tenant: str | int | UUID
    destination: str | int | UUID
    since: NotRequired[str | datetime]
    """
    Includes events that were accepted at or after this time. Required.
    """
    until: NotRequired[str | datetime]
    """
    Includes events that were accepted before this time. Defaults to now.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it in the first call.
    """
    consistency: NotRequired[ConsistencyInput]


class DeliveriesCountReplayArguments(TypedDict):
    tenant: str | int | UUID
    destination: NotRequired[str | int | UUID]
    """
    The destination's ID. If empty, all destinations that are not paused or disabled are included.
    """
    since: NotRequired[str | datetime]
    """
    Includes events that were accepted at or after this time. Required.
    """
    until: NotRequired[str | datetime]
    """
    Includes events that were accepted before this time. Defaults to now.
    """
    failed_only: NotRequired[bool]
    """
    If true, only deliveries that failed permanently are included, and successful ones are skipped.
    """
    parts: NotRequired[int]
    """
    The number of equal time intervals into which the counts are divided, up to 60. Defaults to 48.
    """
    refilter: NotRequired[bool]
    """
    Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3.
    """
    retransform: NotRequired[bool]
    """
    If true, the replay runs the destination's current transform instead of resending the payload that was sent before.
    """
    event_type: NotRequired[str]
    """
    Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it in the first call.
    """
    consistency: NotRequired[ConsistencyInput]


class DeliveriesListArguments(TypedDict):
    tenant: str | int | UUID
    destination: NotRequired[str | int | UUID]
    """
    Filters by destination ID. If no destination has this ID now, the filter selects the last deleted destination that had it.
    """
    state: NotRequired[DeliveryState]
    """
    Filters by state.
    """
    event_type: NotRequired[str]
    """
    Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas.
    """
    since: NotRequired[str | datetime]
    """
    Returns only deliveries of events that were accepted at or after this time.
    """
    until: NotRequired[str | datetime]
    """
    Returns only deliveries of events that were accepted before this time.
    """
    order: NotRequired[Order]
    """
    The sort order. Defaults to newest first.
    """
    page_size: NotRequired[int]
    """
    The maximum number of deliveries to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class DestinationsCreateArguments(TypedDict):
    concurrency: NotRequired[int]
    """
    The maximum number of concurrent requests, up to 256. Defaults to 16. A `snowflake` destination treats the value 16 as 2.
    """
    credential: NotRequired[dict[str, Any]]
    """
    The destination's credential, as a JSON object of up to 16 KiB. Its fields depend on the destination type. If empty, Pushrail generates a credential where the type allows it, such as a webhook's signing secret.
    """
    description: NotRequired[str]
    """
    A description for your own use, up to 1,024 bytes.
    """
    destination: NotRequired[str | int | UUID]
    """
    The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
    """
    disable_after: NotRequired[str | timedelta]
    """
    The destination is disabled automatically once all its attempts have failed for this long: 1 hour to 30 days. Zero means that it is never disabled for this reason. Defaults to 5 days.
    """
    hold_behind_dead: NotRequired[bool]
    """
    If true, a dead letter blocks later events with the same ordering key until it is replayed, is discarded or expires. By default, later events are sent.
    """
    kind: NotRequired[str]
    """
    The destination type, such as `webhook`. `Kinds.List` returns all types.
    """
    labels: NotRequired[LabelsInput | dict[str, str]]
    """
    Name-value pairs by which you can filter destinations.
    """
    rate_limit: NotRequired[int]
    """
    The maximum average number of events per second, up to 1,000,000. If 0, only the destination type's own limit applies, if it has one.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    retry: NotRequired[RetryPolicyInput]
    """
    The retry policy. Unset fields get their defaults.
    """
    settings: NotRequired[dict[str, Any]]
    """
    The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type. A webhook requires `{"url": "https://…"}`.
    """
    subscription: NotRequired[SubscriptionInput]
    """
    The events that the destination receives. If set, a route is created in the same step, so that either both are created or neither is. Requires data format 3. If unset, the destination receives nothing until you create a route.
    """
    transform: NotRequired[str]
    """
    JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32 KiB. Empty means no transform.
    """
    tenant: str | int | UUID


class DestinationsGetArguments(TypedDict):
    tenant: str | int | UUID
    destination: str | int | UUID
    consistency: NotRequired[ConsistencyInput]


class DestinationsListArguments(TypedDict):
    tenant: NotRequired[str | int | UUID]
    kind: NotRequired[str]
    """
    Filters by destination type.
    """
    labels: NotRequired[dict[str, str]]
    """
    Returns only destinations that have all of these labels.
    """
    health: NotRequired[list[HealthStatus]]
    """
    Returns only destinations with one of these health statuses. If empty, any status matches.
    """
    page_size: NotRequired[int]
    """
    The maximum number of destinations to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class DestinationsTestArguments(TypedDict):
    consistency: NotRequired[ConsistencyInput]
    """
    The consistency with which the destination's settings are read. Defaults to `linearizable`.
    """
    event_type: NotRequired[str]
    """
    The test event's type. Set it if the topic, table or other target depends on the type. Defaults to `pushrail.test`.
    """
    example: NotRequired[bool]
    """
    If true, the payload is the example that is registered for `event_type` in the catalogue of event types. The call fails if that type has no example. By default, the payload is a small object that identifies the test.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class DestinationsUpdateArguments(TypedDict):
    concurrency: NotRequired[int | None]
    """
    The maximum number of concurrent requests, up to 256. 0 selects the default of 16. A `snowflake` destination treats the value 16 as 2.
    """
    description: NotRequired[str | None]
    """
    A description for your own use, up to 1,024 bytes.
    """
    disable_after: NotRequired[str | timedelta | None]
    """
    The destination is disabled automatically once all its attempts have failed for this long: 1 hour to 30 days. Zero means that it is never disabled for this reason.
    """
    hold_behind_dead: NotRequired[bool | None]
    """
    Whether a dead letter blocks later events with the same ordering key.
    """
    labels: NotRequired[LabelsInput | dict[str, str] | None]
    """
    The new labels, which replace all existing ones.
    """
    rate_limit: NotRequired[int | None]
    """
    The maximum average number of events per second, up to 1,000,000. If 0, only the destination type's own limit applies, if it has one.
    """
    request_id: NotRequired[str | int | UUID]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    retry: NotRequired[RetryPolicyInput | None]
    """
    Changes to the retry policy. A field that you leave unset keeps its current value, and so does `factor` if you set it to 0. To switch from explicit to exponential delays, set all fields of `exponential`.
    """
    retry_reset: NotRequired[bool]
    """
    If true, the retry policy is reset to its defaults before `retry` is applied.
    """
    settings: NotRequired[dict[str, Any] | None]
    """
    The settings to change, as a JSON object. Each field of the object replaces the whole setting of that name. A null value resets the setting to its default. The resulting settings can be up to 16 KiB in size.
    """
    transform: NotRequired[str | None]
    """
    JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32 KiB. Empty means no transform.
    """
    version: NotRequired[int]
    """
    The expected current version, as returned by Get, List or the previous change.
    """
    tenant: str | int | UUID
    destination: str | int | UUID


class EmailsGetContactsArguments(TypedDict):
    tenant: str | int | UUID
    consistency: NotRequired[ConsistencyInput]


class EmailsListArguments(TypedDict):
    tenant: NotRequired[str | int | UUID]
    """
    Returns only this tenant's emails. Defaults to all tenants.
    """
    state: NotRequired[EmailState]
    """
    Returns only emails in this state. Defaults to all states.
    """
    page_size: NotRequired[int]
    """
    The maximum number of emails to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class EventTypesGetArguments(TypedDict):
    event_type: str
    consistency: NotRequired[ConsistencyInput]


class EventTypesListArguments(TypedDict):
    tenant: NotRequired[str | int | UUID]
    brief: NotRequired[bool]
    """
    If true, schemas and examples are omitted, which makes the call much cheaper.
    """
    page_size: NotRequired[int]
    """
    The maximum number of event types to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class EventsExplainArguments(TypedDict):
    tenant: NotRequired[str | int | UUID]
    event: str
    consistency: NotRequired[ConsistencyInput]


class EventsGetArguments(TypedDict):
    tenant: NotRequired[str | int | UUID]
    event: str
    consistency: NotRequired[ConsistencyInput]


class EventsListArguments(TypedDict):
    tenant: str | int | UUID
    event_types: NotRequired[list[str]]
    """
    Returns only events whose type matches one of these patterns, such as `order.*`. Up to 32 patterns, with the same syntax as in routes. If empty, any type matches.
    """
    after: NotRequired[str]
    """
    Returns only events that were accepted after the event with this ID (`evt_…`).
    """
    payloads: NotRequired[bool]
    """
    If true, the events include their payloads.
    """
    since: NotRequired[str | datetime]
    """
    Returns only events that were accepted at or after this time.
    """
    until: NotRequired[str | datetime]
    """
    Returns only events that were accepted before this time.
    """
    order: NotRequired[Order]
    """
    The sort order. Defaults to newest first.
    """
    wait: NotRequired[str | timedelta]
    """
    How long to wait for a new event if there is none to return, up to 30 seconds. By default, the call returns immediately. Requires `order` to be oldest first, and cannot be combined with `until`. If `wait` is set, every response has a `next_page_token`. You can pass it to any node to continue without gaps or duplicates. The call fails with UNAVAILABLE if the node falls behind the cluster while it waits.
    """
    page_size: NotRequired[int]
    """
    The maximum number of events to return, up to 1,000. Defaults to 50. A page is also limited to about 2 MiB.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]
    attributes: NotRequired[dict[str, str]]
    """
    Returns only events that have all of these attributes.
    """
    idempotency_key: NotRequired[str | int | UUID]
    """
    Filters by idempotency key.
    """
    unrouted: NotRequired[bool]
    """
    If true, returns only events that no route matched.
    """
    query: NotRequired[str]
    """
    A free-text search, such as the input of a search box. Up to 1,024 bytes. The ID of an event, a delivery or an attempt finds the corresponding event. `order=17` searches by attribute, and `key:order-17` searches by idempotency key. Any other text, such as `17`, `#17`, `ann@example.com` or `order.*`, is compared with each event's attribute values, idempotency key, ordering key and type. This comparison ignores the case of ASCII letters. It scans the events instead of using an index.
    """
    outcome: NotRequired[EventOutcome]
    """
    Returns only events with this outcome. Cannot be combined with `wait`, because an event's outcome changes.
    """


class IssuerGetArguments(TypedDict):
    consistency: NotRequired[ConsistencyInput]


class PortalGetSettingsArguments(TypedDict):
    include_image: NotRequired[bool]
    """
    If true, the response includes the logo's image.
    """
    consistency: NotRequired[ConsistencyInput]


class RoutesGetArguments(TypedDict):
    tenant: str | int | UUID
    route: str | int | UUID
    consistency: NotRequired[ConsistencyInput]


class RoutesListArguments(TypedDict):
    tenant: str | int | UUID
    destination: NotRequired[str | int | UUID]
    """
    Returns only the routes to this destination. If empty, all routes are returned.
    """
    page_size: NotRequired[int]
    """
    The maximum number of routes to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class StatsGetArguments(TypedDict):
    tenant: NotRequired[str | int | UUID]
    """
    Filters by tenant ID. If empty, all tenants are included.
    """
    destination: NotRequired[str | int | UUID]
    """
    Filters by destination ID. Requires `tenant`.
    """
    kind: NotRequired[str]
    """
    Filters by destination type.
    """
    since: NotRequired[str | datetime]
    """
    The start of the time range, which is rounded down to the minute. Defaults to one hour before `until`.
    """
    until: NotRequired[str | datetime]
    """
    The end of the time range. Defaults to now.
    """
    by: NotRequired[StatsGroup]
    """
    How to group the rows.
    """
    every: NotRequired[str | timedelta]
    """
    The interval that each row covers, in whole minutes. By default, a row covers the whole time range.
    """
    consistency: NotRequired[ConsistencyInput]


class TenantsGetArguments(TypedDict):
    tenant: str | int | UUID
    consistency: NotRequired[ConsistencyInput]


class TenantsGetExpungeArguments(TypedDict):
    tenant: str | int | UUID
    consistency: NotRequired[ConsistencyInput]


class TenantsListArguments(TypedDict):
    labels: NotRequired[dict[str, str]]
    """
    Returns only tenants that have all of these labels.
    """
    page_size: NotRequired[int]
    """
    The maximum number of tenants to return, up to 1,000. Defaults to 50.
    """
    page_token: NotRequired[str]
    """
    The `next_page_token` of the previous response. Omit it for the first page.
    """
    consistency: NotRequired[ConsistencyInput]


class Attempt(TypedDict):
    """
    One try to send a delivery, as recorded in the attempt log.
    """

    attempt: str
    """
    The attempt's ID (`att_…`).
    """
    delivery: str
    """
    The delivery's ID (`dlv_…`).
    """
    destination: str
    """
    The destination's ID.
    """
    destination_version: int | None
    """
    The version that the destination had when the request was sent. Unset if nothing was sent, or if the attempt was made before the cluster used data format 3.
    """
    detail: str
    """
    The error message, up to 1 KiB.
    """
    effective: bool
    """
    Whether the verdict was applied to the delivery. False if the attempt was recorded too late to affect it.
    """
    epoch: int
    """
    The epoch of the destination's shard when the attempt was made. The epoch increases whenever the shard's ownership changes.
    """
    event: str
    """
    The event's ID (`evt_…`).
    """
    excerpt: Excerpt
    """
    The start of the receiver's response: up to 16 KiB after a failure, and 1 KiB after a success. If an event's history contains many attempts, each excerpt there may be shortened to as little as 1 KiB. `Attempts.List` returns the full stored excerpt.
    """
    excerpt_cut: bool
    """
    Whether the response was longer than `excerpt`.
    """
    excerpt_sealed: bool
    """
    Whether `excerpt` is encrypted because the event is private. Decrypt it with `age --decrypt`. The decrypted data starts with the error message.
    """
    exchange: Exchange | None
    """
    The batch request that contained the event. Unset if the event was sent alone.
    """
    failure: Failure | None
    """
    Why the attempt failed. Unset if it succeeded.
    """
    next_due: str | None
    """
    When the retry that this attempt scheduled is due.
    """
    node: int
    """
    The ID of the node that made the attempt.
    """
    not_sent: bool
    """
    Whether this record describes no request, for example because the event expired, its retry window ended while it waited, or a script failed. `failure` gives the reason.
    """
    number: int
    """
    The attempt's number within its run, starting at 1.
    """
    recorded: str | None
    """
    When the attempt was recorded.
    """
    refusals: list[Refusal]
    """
    Earlier batch requests that contained this event and were rejected because of another event, oldest first. They do not count as attempts of this delivery.
    """
    remote: str | None
    """
    The network address that the node connected to.
    """
    request: RequestHead | None
    """
    Where the request was sent. Unset if `destination_version` is unset, or if the destination type has no `url` setting.
    """
    retry_after: str | None
    """
    The delay that the receiver requested, for example with `Retry-After`.
    """
    run: int
    """
    The run that the attempt belongs to. A delivery's first run is 1, and each replay starts the next.
    """
    sent_payload: SentPayload | None
    """
    The payload that the transform produced. A list of attempts includes it if `payloads` is set. An event's history includes it on the first attempt that sent it, for up to 1.25 MiB of such payloads in total.
    """
    sent_request: SentRequest | None
    """
    The content type, URL, method and headers that the transform set, as JSON. Set together with `sent_payload`.
    """
    sent_request_object: dict[str, Any] | None
    """
    The value of `sent_request` as a JSON object. It is null if that value is empty or encrypted.
    """
    sent_sealed: bool
    """
    Whether `sent_payload` and `sent_request` are encrypted because the event is private.
    """
    started: str | None
    """
    When the attempt started.
    """
    status: int | None
    """
    The status code of the response, such as an HTTP status from 100 to 599. Unset if there was no response.
    """
    took: str | None
    """
    How long the attempt took.
    """
    transformed_by: str | None
    """
    The ID of the attempt that ran the transform whose result this attempt sent. Empty if the event was sent as it was published.
    """
    verdict: Verdict | None
    """
    What happened to the delivery as a result.
    """


class BackfillDeliveriesResponse(TypedDict):
    """
    The response of `Deliveries.Backfill`.
    """

    job: DeadLetterJob | None
    """
    The current state of the job.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class CancelDeadLetterJobResponse(TypedDict):
    """
    The response of `DeadLetters.CancelJob`.
    """

    job: DeadLetterJob | None
    """
    The current state of the job.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class CreateDestinationRequest(TypedDict):
    """
    The request of `Destinations.Create`.
    """

    concurrency: NotRequired[int]
    """
    The maximum number of concurrent requests, up to 256. Defaults to 16. A `snowflake` destination treats the value 16 as 2.
    """
    credential: NotRequired[dict[str, Any]]
    """
    The destination's credential, as a JSON object of up to 16 KiB. Its fields depend on the destination type. If empty, Pushrail generates a credential where the type allows it, such as a webhook's signing secret.
    """
    description: NotRequired[str]
    """
    A description for your own use, up to 1,024 bytes.
    """
    destination: NotRequired[str]
    """
    The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
    """
    disable_after: NotRequired[str]
    """
    The destination is disabled automatically once all its attempts have failed for this long: 1 hour to 30 days. Zero means that it is never disabled for this reason. Defaults to 5 days.
    """
    hold_behind_dead: NotRequired[bool]
    """
    If true, a dead letter blocks later events with the same ordering key until it is replayed, is discarded or expires. By default, later events are sent.
    """
    kind: NotRequired[str]
    """
    The destination type, such as `webhook`. `Kinds.List` returns all types.
    """
    labels: NotRequired[LabelsInput]
    """
    Name-value pairs by which you can filter destinations.
    """
    rate_limit: NotRequired[int]
    """
    The maximum average number of events per second, up to 1,000,000. If 0, only the destination type's own limit applies, if it has one.
    """
    request_id: NotRequired[str]
    """
    An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
    """
    retry: NotRequired[RetryPolicyInput]
    """
    The retry policy. Unset fields get their defaults.
    """
    settings: NotRequired[dict[str, Any]]
    """
    The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type. A webhook requires `{"url": "https://…"}`.
    """
    subscription: NotRequired[SubscriptionInput]
    """
    The events that the destination receives. If set, a route is created in the same step, so that either both are created or neither is. Requires data format 3. If unset, the destination receives nothing until you create a route.
    """
    transform: NotRequired[str]
    """
    JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32 KiB. Empty means no transform.
    """


class Destination(TypedDict):
    """
    A system that receives a tenant's events. Its credential is never included.
    """

    client_certificate_expires: str | None
    """
    When the client certificate in the credential expires. For a chain, this is the earliest expiry of its certificates. Unset if the destination has no client certificate.
    """
    concurrency: int
    """
    The maximum number of concurrent requests: 1 to 256.
    """
    counts: DestinationCounts | None
    """
    The number of deliveries in each state.
    """
    created: str | None
    """
    When the destination was created.
    """
    credential_key: str | None
    """
    The ID of the key in the key ring that encrypts the credential. Empty if the credential is stored unencrypted.
    """
    credential_overlap_until: str | None
    """
    The time until which a previous credential remains valid after a rotation. Unset if no previous credential is valid.
    """
    description: str
    """
    A description for your own use, up to 1,024 bytes.
    """
    destination: str
    """
    The ID, which is unique within the tenant: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`.
    """
    disable_after: str | None
    """
    The destination is disabled automatically once all its attempts have failed for this long. Zero means that it is never disabled for this reason.
    """
    disabled_why: str | None
    """
    Why the destination is disabled. Empty if it is not.
    """
    health: Health | None
    """
    The destination's health.
    """
    held_since: str | None
    """
    When the destination was paused or disabled. Unset if it is active.
    """
    hold_behind_dead: bool
    """
    Whether a dead letter blocks later events with the same ordering key until it is replayed, is discarded or expires.
    """
    kind: str
    """
    The destination type, such as `webhook`. `Kinds.List` returns all types.
    """
    labels: dict[str, str]
    """
    Name-value pairs by which you can filter destinations.
    """
    owner_node: int
    """
    The ID of the node that currently owns the shard, or 0 if there is none.
    """
    probing: bool
    """
    Whether the destination is being probed, which means that it is sent only one event at a time, at intervals of up to 30 seconds. Probing starts after 20 consecutive requests have failed transiently over at least 5 seconds, and ends when a request succeeds. Only `Destinations.Get` sets this field.
    """
    rate_limit: int
    """
    The maximum average number of events sent per second, or 0 for no limit.
    """
    removed_by: str | None
    """
    Who deleted the destination. Set only in the history of an event that was routed to it.
    """
    retry: RetryPolicy | None
    """
    The retry policy, with defaults filled in.
    """
    settings: Any
    """
    The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type.
    """
    shard: int
    """
    The destination's shard: 0 to 1023. The node that owns the shard sends the deliveries.
    """
    state: DestinationState | None
    """
    Whether the destination is active, paused or disabled.
    """
    tenant: str
    """
    The tenant's ID.
    """
    transform: str | None
    """
    JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32 KiB. Empty means no transform.
    """
    version: int
    """
    The version, which increases with each change. Versions never repeat, even if the destination is deleted and its ID is reused.
    """


class DisableIssuerResponse(TypedDict):
    """
    The response of `Issuer.Disable`.
    """

    issuer: IssuerSettings | None
    """
    The issuer after the change.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class DiscardDeadLettersResponse(TypedDict):
    """
    The response of `DeadLetters.Discard`.
    """

    results: list[DiscardResult]
    """
    One result for each delivery, in the order of the request.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class GetDestinationResponse(TypedDict):
    """
    The response of `Destinations.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    destination: Destination | None
    """
    The current state of the destination.
    """
    rules: list[KindRule]
    """
    The destination's response rules, in the order in which they are evaluated. These are the rules of its type, adjusted for the setting `retry_statuses`.
    """


class GetIssuerResponse(TypedDict):
    """
    The response of `Issuer.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    issuer: IssuerSettings | None
    """
    The issuer.
    """


class GetPortalSettingsResponse(TypedDict):
    """
    The response of `Portal.GetSettings`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    image: Image
    """
    The logo's image. Empty if there is no logo, or if the request did not set `include_image`.
    """
    settings: PortalSettings | None
    """
    The current settings.
    """


class Kind(TypedDict):
    """
    A destination type.
    """

    batch_events_max: int
    """
    The maximum number of events in one request.
    """
    credential: list[KindField]
    """
    The fields of the credential.
    """
    description: str
    """
    A one-sentence description.
    """
    family: str
    """
    The type's family, such as `webhooks` or `queues`.
    """
    kind: str
    """
    The type's name, such as `webhook`.
    """
    repeats: str
    """
    How a receiver can recognize duplicate events.
    """
    rules: list[KindRule]
    """
    The response rules, in the order in which they are evaluated.
    """
    settings: list[KindField]
    """
    The fields of the settings.
    """


class ListAttemptsResponse(TypedDict):
    """
    The response of `Attempts.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    attempts: list[Attempt]
    """
    The attempts, sorted by start time, or in recording order with `by_record`.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """
    searched_to: str | None
    """
    How far the search has reached, as the start time of an attempt. Unset if the search is complete.
    """
    supports_payloads: bool
    """
    Always true. Nodes of versions before 0.3.0 leave it false, and ignore `payloads`.
    """


class ListDestinationsResponse(TypedDict):
    """
    The response of `Destinations.List`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    destinations: list[Destination]
    """
    The destinations. If the request names a tenant, they are sorted by ID. Otherwise, the order is unspecified.
    """
    next_page_token: str
    """
    Pass this as `page_token` to get the next page. Empty on the last page.
    """


class ListKindsResponse(TypedDict):
    """
    The response of `Kinds.List`.
    """

    kinds: list[Kind]
    """
    The destination types, sorted by name.
    """


class Member(TypedDict):
    """
    The status of a member.
    """

    addresses: MemberAddresses | None
    """
    The member's ID and addresses.
    """
    api_certificate_expires: str | None
    """
    When the certificate of the member's gRPC and HTTP ports expires. Unset if these ports do not use TLS, or if the member has not reported to the leader. The responding node always knows its own certificates.
    """
    applied_index: int
    """
    The index of the last log entry that the member has applied, as of its last report.
    """
    clock_ahead: str | None
    """
    How far the member's wall clock is ahead of the median of a majority's clocks. Negative if it is behind. Unset if the member has not reported to the leader, or if there is no leader.
    """
    commit: str
    """
    The abbreviated Git commit from which the member's binary was built, or `unknown` if it was built outside a Git checkout. Empty if `version` is empty.
    """
    copying: Copying | None
    """
    The snapshot that the leader is sending to the member, because the member needs entries that are no longer in the log. Unset if there is none.
    """
    deliveries_per_second: int | None
    """
    The member's successful deliveries per second, averaged over the last few seconds. Unset if the member has not reported to the leader, or if the member or the leader runs a version that does not report this rate.
    """
    delivery_limits: list[DeliveryLimit]
    """
    The member's limits that held deliveries back in the last few seconds, for all tenants or only for those that have used their share. Empty if the member or the leader runs a version older than 0.3.0.
    """
    disk_free_bytes: int | None
    """
    The free space on the disk of the member's data directory, as of its last report. Unset if unknown.
    """
    disk_reserve_bytes: int | None
    """
    The member's `disk.reserve` setting in bytes. Unset if unknown.
    """
    drained: bool
    """
    Whether `Nodes.Drain` has taken the member out of service. It is handing over its leadership and shards, or has already done so.
    """
    format: int
    """
    The newest data format that the member supports, as of its last report. 0 if it has not reported to the leader, or if there is no leader.
    """
    health: MemberHealth | None
    """
    The member's own measurements, which are available even without a leader. Unset if the responding node has not heard from the member in the last few seconds, or if either runs a version older than 0.3.0.
    """
    joining: bool
    """
    Whether the member is joining the cluster. It becomes a voter once it has caught up.
    """
    lag_entries: int
    """
    The number of committed log entries that the member has not applied yet.
    """
    last_seen: str | None
    """
    The time since the member last reported to the leader. Unset if it never has, or if there is no leader.
    """
    leader: bool
    """
    Whether the member is the leader.
    """
    lease_remaining: str | None
    """
    How much longer the member may start attempts without hearing from the leader. Unset if it has no lease.
    """
    live: bool | None
    """
    Whether the member has reported to the leader within its lease. Unset if there is no leader.
    """
    locked_destinations: int
    """
    The number of destinations whose credentials the member cannot decrypt, as of its last report.
    """
    oldest_due_age: str | None
    """
    How long the oldest due delivery has been waiting. Unset if none is due.
    """
    peer_ca_expires: str | None
    """
    The earliest expiry of the certificates in the member's `tls.peer_ca_file`. Unset if it has none, or if it is unknown.
    """
    peer_certificate_expires: str | None
    """
    When the member's certificate for connections between nodes expires. Unset if it has none, or if it is unknown.
    """
    queue_depth: int
    """
    The number of scheduled deliveries in the shards that the member owns.
    """
    removing: bool
    """
    Whether the member is being removed permanently.
    """
    shards_owned: int
    """
    The number of shards that the member owns, out of 1,024.
    """
    version: str
    """
    The Pushrail version that the member runs, such as `0.2.0`. Empty if the member has not reported to the leader, or if the member or the leader runs a version older than 0.2.0. The responding node always knows its own version.
    """


NextStep: TypeAlias = (
    NextStepWithWaiting
    | NextStepWithAttempt
    | NextStepWithHeld
    | NextStepWithDelivered
    | NextStepWithDead
    | NextStepWithExpired
    | NextStepWithDiscarded
    | NextStepWithCancelled
    | None
)


class PauseDestinationResponse(TypedDict):
    """
    The response of `Destinations.Pause`.
    """

    destination: Destination | None
    """
    The current state of the destination.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class PreviewTransformResponse(TypedDict):
    """
    The response of `Destinations.Preview`.
    """

    error: str | None
    """
    The error message if the transform failed.
    """
    event: str | None
    """
    The ID of the stored event that was used. Empty if the request supplied the event, or if there was no event.
    """
    recent: RecentEvents | None
    """
    The results for the tenant's most recent events.
    """
    request: RequestHead | None
    """
    The HTTP request in which `result` would be sent, with the destination's settings applied. Set only for a webhook, and only if the transform does not cancel the delivery.
    """
    result: TransformResult | None
    """
    The transform's result. Unset if the transform failed, or if there was no event to test with.
    """


PublishResult: TypeAlias = PublishResultWithAccepted | PublishResultWithError | None


class ReplayDeadLettersResponse(TypedDict):
    """
    The response of `DeadLetters.Replay`.
    """

    results: list[ReplayResult]
    """
    One result for each delivery, in the order of the request.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ResumeDestinationResponse(TypedDict):
    """
    The response of `Destinations.Resume`.
    """

    destination: Destination | None
    """
    The current state of the destination.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class RotateCredentialResponse(TypedDict):
    """
    The response of `Destinations.RotateCredential`.
    """

    credential: str
    """
    The new fields of the credential, as a JSON object. Save them now, because they cannot be retrieved later. Empty if this is a retried request and the credential has since been rotated again.
    """
    credential_object: dict[str, Any] | None
    """
    The value of `credential` as a JSON object. It is null if that value is empty or encrypted.
    """
    destination: Destination | None
    """
    The current state of the destination.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class UpdateDestinationResponse(TypedDict):
    """
    The response of `Destinations.Update`.
    """

    destination: Destination | None
    """
    The current state of the destination.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ClusterStatusResponse(TypedDict):
    """
    The response of `Cluster.Status`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    answering_node: int
    """
    The ID of the responding node.
    """
    applied: str
    """
    The consistency token of the responding node's state.
    """
    awaits_resume: bool
    """
    Whether the cluster was restored from a backup and is waiting for `Maintenance.Resume`.
    """
    clocks_apart: str
    """
    If clock skew is blocking writes, a description of which nodes' clocks differ and by how much. Otherwise empty.
    """
    cluster: str
    """
    The cluster's ID, as 32 hexadecimal digits. Empty until the cluster is formed.
    """
    committed_index: int
    """
    The index of the last entry known to be committed.
    """
    disk_reserve_reached: bool
    """
    Whether the cluster is rejecting events because disk space is low. This happens when fewer than a majority of the nodes have more free space than their `disk.reserve` setting.
    """
    format: int
    """
    The cluster's data format. A newer format is not used until you call `RaiseFormat`.
    """
    keyless_destinations_without_issuer: int
    """
    The number of destinations that use keyless access although the issuer is off. They cannot authenticate. Always 0 while the issuer is on.
    """
    leader_node: int
    """
    The leader's node ID. The value is 0 if there was no response from a leader that has the support of a majority.
    """
    locked_destinations: int
    """
    The number of destinations whose credentials the responding node cannot decrypt, because it lacks the encryption key. The node delivers nothing to these destinations.
    """
    locked_signing_keys: int
    """
    The number of the issuer's signing keys that the responding node cannot decrypt. While such a key is the active one, the node cannot deliver to keyless destinations.
    """
    log_bytes: int
    """
    The size of the responding node's Raft log on disk, in bytes.
    """
    log_entries: int
    """
    The number of entries in the responding node's Raft log. A node that needs older entries is sent a snapshot.
    """
    members: list[Member]
    """
    The members, sorted by ID.
    """
    now: str | None
    """
    The current time on the cluster's clock.
    """
    shards_unowned: int
    """
    The number of shards without an owner, out of 1,024.
    """
    snapshot_index: int
    """
    The index of the last entry in the responding node's newest snapshot. The log can be purged up to this index. 0 if no snapshot has been needed yet.
    """
    term: int
    """
    The current Raft term.
    """
    time_ahead: str | None
    """
    How far the cluster's clock is ahead of the median of a majority's wall clocks. Negative if it is behind. Unset if there is no leader.
    """


class CreateDestinationResponse(TypedDict):
    """
    The response of `Destinations.Create`.
    """

    credential: str
    """
    The credential, as a JSON object. Save it now, because it cannot be retrieved later. Empty if this is a retried request and the credential has since been rotated.
    """
    credential_object: dict[str, Any] | None
    """
    The value of `credential` as a JSON object. It is null if that value is empty or encrypted.
    """
    destination: Destination | None
    """
    The current state of the destination.
    """
    route: Route | None
    """
    The current state of the route that was created for `subscription`. Unset if the request had no subscription, or if this is a retried request and the route has since been deleted.
    """
    token: str
    """
    A consistency token. Pass it as `consistency.at_least` to read this change from any node.
    """


class ExplainedDelivery(TypedDict):
    """
    A delivery with its attempts and its next step.
    """

    attempts: list[Attempt]
    """
    The attempts of all runs, oldest first. The list is limited to the latest 256 attempts, and to fewer if the response would otherwise contain more than 1,000 attempts for the event. If there are many attempts, the excerpt of each receiver's response is shortened to as little as 1 KiB. `Attempts.List` returns the full records.
    """
    delivery: Delivery | None
    """
    The current state of the delivery.
    """
    destination: Destination | None
    """
    The destination, without its credential.
    """
    next: NextStep | None
    """
    What happens next.
    """
    owner: Owner | None
    """
    The node that delivers to the destination.
    """


class GetDeadLetterResponse(TypedDict):
    """
    The response of `DeadLetters.Get`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    dead_letter: DeadLetter | None
    """
    The dead letter.
    """
    event: Event | None
    """
    The event, without its payload.
    """
    kept_until: str | None
    """
    When the dead letter expires.
    """
    payload_bytes: int
    """
    The size of the payload in bytes.
    """
    story: ExplainedDelivery | None
    """
    The delivery's history, with the attempts of all runs and the node that delivers to the destination.
    """


class GetKindResponse(TypedDict):
    """
    The response of `Kinds.Get`.
    """

    kind: Kind | None
    """
    The destination type.
    """


class PublishBatchResponse(TypedDict):
    """
    The response of `Publisher.PublishBatch`.
    """

    results: list[PublishResult]
    """
    One result for each event, in the order of the request.
    """


class ExplainEventResponse(TypedDict):
    """
    The response of `Events.Explain`.
    """

    age: str | None
    """
    An upper bound on the age of that state. Unset if unknown.
    """
    applied: str
    """
    The consistency token of the state that this response was read from.
    """
    decisions: list[RoutingDecision]
    """
    The result of each of the tenant's routes when the event was accepted, sorted by route ID.
    """
    deliveries: list[ExplainedDelivery]
    """
    The deliveries, in the order in which their destinations were selected.
    """
    event: Event | None
    """
    The event, without its payload.
    """
    now: str | None
    """
    The current time on the cluster's clock. Compare `due` times with this.
    """
    payload_bytes: int
    """
    The size of the payload in bytes.
    """
