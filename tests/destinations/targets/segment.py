"""Segment: our own stand-in, which accepts a call only if Segment's SDK would build the same call for the event."""

import base64
import json
from abc import abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from segment.analytics.client import Client

from receiver import Answer, Receiver, Request
from target import Stored, Target

# A size limit that fits three small events, but not one large event.
SMALL = 3000
# The attributes that the checks publish. They arrive among the payload's fields.
ATTRIBUTES = ("user_id", "note", "region")


class Analytics(Target):
    """The shared part of the analytics stand-ins: a project with a key, and events with properties.

    The real services drop a repeated id without telling the sender. A stand-in keeps the last copy that it received, so
    `new content` checks what Pushrail sent, not what a service would keep.
    """

    time_step = timedelta(milliseconds=1)
    reads_in_order = True

    def __init__(self, folder: Path, cache: Path) -> None:
        self.key = "first"
        self.throttles = False
        # Each event's properties and time. The key consists of the fields that the service deduplicates on, and starts
        # with the event's id.
        self.events: dict[tuple[str, ...], tuple[dict[str, Any], datetime]] = {}
        self.is_up = True
        self.receiver = Receiver(self.answer)
        self.address = ("127.0.0.1", self.receiver.port)

    def stop(self) -> None:
        self.receiver.down()

    def answer(self, request: Request) -> Answer:
        """Handles the cases that are the same for all services."""
        if not self.is_up:
            raise ConnectionError("a stopped server closes its idle connections")
        if request.path.startswith("/missing/"):
            return Answer(404)
        if request.path.startswith("/small/") and len(request.body) > SMALL:
            return Answer(413)
        return self.ingest(request)

    @abstractmethod
    def ingest(self, request: Request) -> Answer:
        """Responds as the service does."""

    def at(self, address: tuple[str, int], path: str) -> dict[str, Any]:
        """Returns the settings for a path."""
        return {"endpoint": f"http://{address[0]}:{address[1]}{path}", "batch": {"wait": "200ms"}}

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        return self.at(address, "")

    def arrived(self) -> dict[str, list[bytes]]:
        found: dict[str, list[bytes]] = {}
        for (event, *_), (properties, _) in list(self.events.items()):
            found.setdefault(event, []).append(payload(properties))
        return found

    def stored(self) -> dict[str, Stored]:
        return {
            event: Stored(payload(properties), {name: properties.get(name, "") for name in ATTRIBUTES}, time)
            for (event, *_), (properties, time) in list(self.events.items())
        }

    def same(self, sent: bytes, found: bytes) -> bool:
        try:
            return bool(json.loads(sent) == json.loads(found))
        except ValueError:
            return sent == found

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        return self.at(address, "/missing")

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        return self.at(address, "/small"), b"x" * SMALL

    @contextmanager
    def throttled(self) -> Iterator[None]:
        self.throttles = True
        yield
        self.throttles = False

    def down(self) -> None:
        self.is_up = False
        self.receiver.down()

    def up(self) -> None:
        self.is_up = True
        self.receiver.up()

    def rotate(self) -> dict[str, Any]:
        self.key = "second"
        return self.credential()


class Server(Analytics):
    kind = "segment"
    batches_one_key = True

    def __init__(self, folder: Path, cache: Path) -> None:
        self.sdk = Client("any", send=False)
        super().__init__(folder, cache)

    def ingest(self, request: Request) -> Answer:
        """Rejects an unknown key, as RudderStack does. Segment itself responds with 200."""
        if request.path.removeprefix("/small") != "/v1/batch":
            return Answer(404)
        if self.throttles:
            return Answer(429, b"Max Events Limit reached")
        if request.headers.get("authorization") != basic(self.key, ""):
            return Answer(401, b"Invalid Write Key")
        calls = json.loads(request.body)["batch"]
        if len(request.body) > 500_000 or any(len(json.dumps(call)) > 32 * 1024 for call in calls):
            return Answer(400, b"too large")
        for call in calls:
            if wrong := self.differs(call):
                return Answer(400, wrong.encode())
        for call in calls:
            self.events[(call["messageId"],)] = (call["properties"], datetime.fromisoformat(call["timestamp"]))
        return Answer(200, b'{"success":true}')

    def differs(self, call: dict[str, Any]) -> str:
        """Returns the fields in which a call differs from the SDK's call for the same event."""
        _, made = self.sdk.track(
            user_id=call.get("userId"),
            anonymous_id=call.get("anonymousId"),
            event=call["event"],
            properties=call["properties"],
            context=dict(call["context"]),
            timestamp=datetime.fromisoformat(call["timestamp"]),
            message_id=call["messageId"],
        )
        made = {name: value for name, value in made.items() if value not in (None, {}) or name == "properties"}
        if made.keys() != call.keys():
            return f"has {sorted(call)}, not {sorted(made)}"
        as_is = [name for name in made if name not in ("context", "timestamp")]
        return ", ".join(name for name in as_is if made[name] != call[name])

    def credential(self) -> dict[str, Any]:
        return {"write_key": self.key}

    def unfit(self) -> set[str]:
        return {"large"}

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        return self.settings(address), b"{}", b"x" * 33 * 1024

    def wrong_credential(self) -> dict[str, Any]:
        return {"write_key": "another"}


def basic(user: str, password: str) -> str:
    """Returns the value of an `authorization` header."""
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def from_millis(millis: int) -> datetime:
    """Converts milliseconds since 1970 to a time."""
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=millis)


def payload(properties: dict[str, Any]) -> bytes:
    """Rebuilds the payload from the properties."""
    match {name: value for name, value in properties.items() if name not in ATTRIBUTES}:
        case {"payload": str(text), **others} if not others:
            return text.encode()
        case {"payload_base64": str(text), **others} if not others:
            return base64.b64decode(text)
        case fields:
            return json.dumps(fields).encode()
