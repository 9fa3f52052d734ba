"""Mixpanel: our own stand-in, which validates events as Mixpanel's documentation describes."""

import json
import re
import time
from typing import Any
from urllib.parse import parse_qs, urlsplit

from receiver import Answer, Request
from targets.segment import Analytics, basic, from_millis

PROJECT = "2841507"
# Some of the user ids that Mixpanel rejects as placeholders.
PLACEHOLDERS = {"anon", "anonymous", "nil", "none", "null", "n/a", "undefined"}
OURS = {"time", "distinct_id", "$insert_id"}


class Server(Analytics):
    kind = "mixpanel"

    def ingest(self, request: Request) -> Answer:
        url = urlsplit(request.path)
        if url.path.removeprefix("/small") != "/import":
            return response(404, error="not found")
        if self.throttles:
            return response(429, error="Project exceeded rate limits.")
        query = parse_qs(url.query)
        if request.headers.get("authorization") != basic("pushrail", self.key) or query["project_id"] != [PROJECT]:
            return response(401, error="Invalid credentials")
        events = json.loads(request.body)
        if query["strict"] != ["1"] or request.headers["content-type"] != "application/json" or not events:
            return response(400, error="the request is not as documented")
        if len(request.body) > 10_000_000 or len(events) > 2000:
            return response(413, error="request exceeds max limit")
        failed = []
        for index, event in enumerate(events):
            properties = event["properties"]
            if field := wrong(event):
                insert_id = properties.get("$insert_id", "")
                message = f"'{field}' is invalid"
                failed.append({"index": index, "insert_id": insert_id, "field": field, "message": message})
                continue
            identity = (event["event"], str(properties["time"]), properties["distinct_id"])
            key = (properties["$insert_id"].replace("-", "_"), *identity)
            own = {name: value for name, value in properties.items() if name not in OURS}
            self.events[key] = (own, from_millis(properties["time"]))
        imported = len(events) - len(failed)
        if failed:
            error = "some data points in the request failed validation"
            return response(400, error=error, num_records_imported=imported, failed_records=failed)
        return response(200, num_records_imported=imported)

    def at(self, address: tuple[str, int], path: str) -> dict[str, Any]:
        return {**super().at(address, path), "project_id": PROJECT}

    def credential(self) -> dict[str, Any]:
        return {"username": "pushrail", "secret": self.key}

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        return {**self.settings(address), "user": "payload.user"}, b'{"user":"ann"}', b'{"user":"null"}'

    def wrong_credential(self) -> dict[str, Any]:
        return {"username": "pushrail", "secret": "another"}


def wrong(event: dict[str, Any]) -> str:
    """Returns the first field that Mixpanel rejects, or an empty string."""
    properties = event["properties"]
    name, user = event["event"], properties.get("distinct_id")
    if not isinstance(name, str) or not name:
        return "event"
    happened = properties.get("time")
    # The time is in seconds or milliseconds, and at most an hour in the future.
    if not isinstance(happened, int) or not 0 < happened / (1000 if happened > 10**11 else 1) < time.time() + 3600:
        return "properties.time"
    if not isinstance(user, str) or user.lower() in PLACEHOLDERS:
        return "properties.distinct_id"
    if not re.fullmatch("[A-Za-z0-9-]{1,36}", str(properties.get("$insert_id"))):
        return "properties.$insert_id"
    return "properties" if len(properties) > 255 or len(json.dumps(event)) > 1_000_000 else ""


def response(status: int, **fields: Any) -> Answer:
    """Builds a response in Mixpanel's format."""
    words = {200: "OK", 400: "Bad Request", 401: "Unauthorized", 404: "Not Found", 413: "Request Entity Too Large"}
    body = {"code": status, "status": words.get(status, "Too Many Requests"), **fields}
    return Answer(status, json.dumps(body).encode(), {"content-type": "application/json"})
