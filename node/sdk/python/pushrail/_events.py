"""Publishes events, singly and in batches."""

import base64
import copy
import re
import uuid
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Required, TypedDict

from ._errors import Accepted, PushrailError, invalid
from ._operation import Request, segment
from ._retries import Call, Session, Steps
from ._values import Id, Seconds, fields_json, payload_json, to_id
from .types import EventError, Receipt, Violation

BATCH_EVENTS_MAX = 500
BATCH_BYTES_MAX = 4 * 1024 * 1024
# The error of one event in a batch has neither a status nor `Retry-After`. This table therefore lists the transient
# reasons, each with its minimum delay in seconds.
_TRANSIENT_REASONS = {
    "API_KEYS_UNCONFIRMED": 0.5,
    "CLUSTER_NOT_FORMED": 0.5,
    "DISK_RESERVE": 1.0,
    "NODE_BUSY": 0.1,
    "NODE_STOPPING": 0.0,
    "NO_QUORUM": 0.5,
    "QUOTA_EXCEEDED": 1.0,
    "ROUTING_UNSETTLED": 0.1,
    "STATE_BEHIND": 0.1,
}


class NewEvent(TypedDict, total=False):
    """An event to publish. Set either `data` or `payload`."""

    type: Required[str]
    """The event type, such as `order.paid`."""
    data: object
    """The payload as a value, which is sent as JSON."""
    payload: str | bytes
    """The payload, which is sent unchanged."""
    content_type: str
    """The payload's media type. Defaults to `application/json`."""
    idempotency_key: Id
    """Defaults to a random UUID, which covers the client's own retries."""
    attributes: Mapping[str, Id]
    """Short strings to search and filter by."""
    ordering_key: Id
    """Events with the same key are delivered in order."""
    time: datetime | str
    """When the event happened."""
    deliver_at: datetime | str
    """The earliest time of the first attempt."""
    expires_at: datetime | str
    """The time after which no attempt starts."""


@dataclass
class BatchResult:
    """The result of one event in a batch. Either `receipt` or `error` is set."""

    idempotency_key: str
    receipt: Receipt | None = None
    error: PushrailError | None = None


@dataclass
class _Entry:
    """An encoded event of a batch, and its result so far."""

    json: bytes
    result: BatchResult

    def fail(self, error: PushrailError, earlier: Accepted) -> None:
        """Records an error. If any attempt may have published the event, later errors say so too."""
        self.result.error, previous = copy.copy(error), self.result.error
        if earlier == "unknown" or (previous and previous.accepted == "unknown"):
            self.result.error.accepted = "unknown"
        self.result.error.idempotency_key = self.result.idempotency_key


def publish(session: Session, tenant: Id, event: NewEvent, timeout: Seconds | None) -> Steps[Receipt]:
    path = f"/v1/tenants/{segment('tenant', tenant)}/events:publish"
    key, encoded = _encode(session, tenant, event)
    request = Request("POST", path, b'{"event":%b}' % encoded, key, tenant=to_id(tenant))
    try:
        response = yield from Call(session, timeout).send(request)
    except PushrailError as error:
        error.violations = _event_fields(error.violations)
        raise
    if "receipt" not in response:
        unexpected = _unexpected()
        unexpected.idempotency_key = key
        raise unexpected
    receipt: Receipt = response["receipt"]
    session.remember(receipt["token"])
    return receipt


def publish_batch(
    session: Session, tenant: Id, events: Iterable[NewEvent], timeout: Seconds | None
) -> Steps[list[BatchResult]]:
    # All events are encoded first, so that an event that cannot be encoded raises before any is published.
    entries = [
        _Entry(encoded, BatchResult(key)) for key, encoded in (_encode(session, tenant, event) for event in events)
    ]
    why = "ran out of time"
    for pending in _chunks(entries):
        call = Call(session, timeout)
        while pending := (yield from _send(call, str(to_id(tenant)), pending)):
            errors = [entry.result.error for entry in pending if entry.result.error]
            if not (yield from call.back_off(max(_TRANSIENT_REASONS[error.reason] for error in errors))):
                break
        if call.is_misconfigured:
            why = f"failed: {call.tls_mistake}"
        if call.has_timed_out or call.is_misconfigured:
            break
    for entry in entries:
        if not (entry.result.receipt or entry.result.error):
            entry.fail(PushrailError("UNREACHABLE", f"not sent, because an earlier request {why}"), "no")
    return [entry.result for entry in entries]


def _send(call: Call, tenant: str, entries: list[_Entry]) -> Steps[list[_Entry]]:
    """Sends one request's events, records their results, and returns the events that are worth a retry."""
    body = b'{"events":[%b]}' % b",".join(entry.json for entry in entries)
    try:
        results = (yield from call.send(Request("POST", "/v1/events:publish", body, tenant=tenant))).get("results", [])
        if len(results) != len(entries):
            raise _unexpected()
    except PushrailError as error:
        for entry in entries:
            entry.fail(error, call.accepted)
        return []
    retries, is_node_failing = [], False
    for entry, result in zip(entries, results, strict=True):
        if receipt := result.get("accepted"):
            entry.result.receipt, entry.result.error = receipt, None
            call.session.remember(receipt["token"])
            continue
        failure = _event_error(result["error"])
        entry.fail(failure, call.accepted)
        if failure.reason in _TRANSIENT_REASONS:
            retries.append(entry)
            is_node_failing |= failure.reason != "QUOTA_EXCEEDED"
    if is_node_failing:
        call.session.move_on(call.session.current)
    return retries


def _chunks(entries: list[_Entry]) -> Iterator[list[_Entry]]:
    chunk: list[_Entry] = []
    size = 0
    for entry in entries:
        if chunk and (len(chunk) == BATCH_EVENTS_MAX or size + len(entry.json) > BATCH_BYTES_MAX):
            yield chunk
            chunk, size = [], 0
        chunk.append(entry)
        size += len(entry.json)
    if chunk:
        yield chunk


def _encode(session: Session, tenant: Id, event: NewEvent) -> tuple[str, bytes]:
    """Returns an event's idempotency key, and the event as the API's JSON."""
    if ("data" in event) == ("payload" in event):
        raise invalid("data", "set either `data` or `payload`")
    fields: dict[str, Any] = {name: value for name, value in event.items() if value is not None}
    fields["tenant"], fields["event_type"] = to_id(tenant), fields.pop("type", "")
    fields.setdefault("content_type", "application/json")
    key = fields["idempotency_key"] = to_id(event.get("idempotency_key")) or str(uuid.uuid4())
    if "data" in event:
        fields.pop("data", None)
        fields["payload"] = payload_json(event["data"], session.encoder).decode()
    elif isinstance(event["payload"], bytes | bytearray | memoryview):
        fields["payload"] = {"base64": base64.b64encode(bytes(event["payload"])).decode()}
    elif not isinstance(event["payload"], str | dict | list | int | float | None):
        # The node reports on JSON values. A model must not be converted, because only its `text` would be published.
        raise invalid("payload", f"must be a string or bytes, got a {type(event['payload']).__name__}; use `data`")
    if "attributes" in fields:
        fields["attributes"] = dict(fields["attributes"])
    return key, fields_json("event", fields)


def _event_error(error: EventError) -> PushrailError:
    violations = _event_fields(error.get("violations", []))
    accepted = error.get("accepted", "unknown")
    return PushrailError(error["reason"], error["detail"], accepted=accepted, violations=violations)


def _event_fields(violations: Iterable[Violation]) -> list[Violation]:
    """Removes the event's position in the request, `event.` or `events[3].`, from the names of invalid fields."""
    return [{**one, "field": re.sub(r"^(event|events\[\d+\])\.", "", one["field"])} for one in violations]


def _unexpected() -> PushrailError:
    message = "the response does not have a result for each event"
    return PushrailError("UNEXPECTED_RESPONSE", message, accepted="unknown", status=200)
