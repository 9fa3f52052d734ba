"""Amplitude: our own stand-in, which responds as documented and checks each event's fields with Amplitude's SDK."""

import json
from copy import deepcopy
from typing import Any

from amplitude import BaseEvent

from receiver import Answer, Request
from targets.segment import Analytics, from_millis

# A value that Amplitude's web application firewall blocks.
BLOCKED = b"<script>alert(1)</script>"


class Server(Analytics):
    kind = "amplitude"
    batches_one_key = True

    def ingest(self, request: Request) -> Answer:
        if request.path.removeprefix("/small") not in ("/2/httpapi", "/batch"):
            return response(404, error="not found")
        if BLOCKED in request.body:
            return response(403, error="Forbidden")
        body = json.loads(request.body)
        if body["api_key"] != self.key:
            return response(400, error=f"Invalid API key: {body['api_key']}")
        events = body["events"]
        if len(request.body) > 1_000_000 or len(events) > 2000:
            return response(413, error="Payload too large")
        if not events:
            return response(400, error="Request missing required field", missing_field="events")
        if self.throttles:
            every = list(range(len(events)))
            users = {"ann": 31}
            error = "Too many requests for some devices and users"
            return response(429, error=error, eps_threshold=30, throttled_users=users, throttled_events=every)
        places = [place for place, event in enumerate(events) if event.get("user_id") == "null" or not known(event)]
        if places:
            # Like Amplitude, reject the whole request if any of its events is invalid.
            error = "Invalid field values on some events"
            return response(400, error=error, events_with_invalid_fields={"user_id": places})
        for event in events:
            key = (event["insert_id"], event.get("device_id", ""))
            self.events[key] = (event["event_properties"], from_millis(event["time"]))
        return response(200, events_ingested=len(events), payload_size_bytes=len(request.body))

    def credential(self) -> dict[str, Any]:
        return {"api_key": self.key}

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        settings = {**self.settings(address), "user": "payload.user", "use_batch": True}
        return settings, b'{"user":"ann"}', b'{"user":"null"}'

    def wrong_credential(self) -> dict[str, Any]:
        return {"api_key": "another"}


def known(event: dict[str, Any]) -> bool:
    """Whether Amplitude's SDK would send all fields of this event. The SDK omits fields that Amplitude rejects."""
    # Replace the properties before the comparison. The SDK would drop properties with nested arrays, although the API
    # reference does not forbid them.
    fields = {**event, "event_properties": {"any": 1}}
    made = BaseEvent(**deepcopy(fields)).get_event_body()
    return all(name in made and type(made[name]) is type(value) for name, value in event.items())


def response(status: int, **fields: Any) -> Answer:
    """Builds a response in Amplitude's format."""
    return Answer(status, json.dumps({"code": status, **fields}).encode(), {"content-type": "application/json"})
