"""CloudEvents: our own receiver, which parses requests with the official SDK. CLOUDEVENTS_MODE sets the mode."""

import base64
import hashlib
import hmac
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from cloudevents.core.base import BaseCloudEvent
from cloudevents.core.bindings.http import HTTPMessage, from_binary_event, from_structured_event
from cloudevents.core.formats.json import JSONFormat

from receiver import Answer, Receiver, Request
from target import Stored, Target

BAD = b'{"bad":true}'
MODES = ["structured", "binary", "batch"]


class Server(Target):
    kind = "cloudevents"
    folds_repeats = False
    batches_one_key = True
    reads_in_order = True

    def __init__(self, folder: Path, cache: Path) -> None:
        self.mode = os.environ.get("CLOUDEVENTS_MODE", "structured")
        self.token = "first"
        self.key = b"k" * 32
        self.status = 0
        self.found: dict[str, list[BaseCloudEvent]] = {}
        self.is_up = True
        self.receiver = Receiver(self.answer)
        self.address = ("127.0.0.1", self.receiver.port)

    def stop(self) -> None:
        self.receiver.down()

    def answer(self, request: Request) -> Answer:
        if not self.is_up:
            raise ConnectionError("a stopped server closes its idle connections")
        if self.status:
            return Answer(self.status)
        if request.headers.get("authorization") != f"Bearer {self.token}":
            return Answer(401)
        _, mode, place = request.path.split("/")
        if place == "missing":
            return Answer(404)
        if request.method == "HEAD":
            return Answer(200)
        headers = request.headers
        signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + request.body
        signature = "v1," + base64.b64encode(hmac.digest(self.key, signed, hashlib.sha256)).decode()
        if headers["webhook-signature"] != signature:
            return Answer(401)
        if place == "small" and len(request.body) > 2000:
            return Answer(413)
        try:
            events = self.read(request, mode)
        except Exception as error:
            return Answer(422, f"the SDK cannot parse it: {error}".encode())
        if any(payload(event) == BAD for event in events):
            return Answer(400)
        for event in events:
            self.found.setdefault(event.get_id(), []).append(event)
        return Answer(202)

    def read(self, request: Request, mode: str) -> list[BaseCloudEvent]:
        """Parses a request. The SDK has no function for a batch, so its elements are parsed one by one."""
        message = HTTPMessage(request.headers, request.body)
        media = request.headers["content-type"].split(";")[0]
        if mode == "binary":
            return [from_binary_event(message)]
        if mode == "batch":
            if media != "application/cloudevents-batch+json":
                raise ValueError(media)
            return [JSONFormat().read(None, json.dumps(event)) for event in json.loads(request.body)]
        if media != JSONFormat.CONTENT_TYPE:
            raise ValueError(media)
        return [from_structured_event(message)]

    def at(self, address: tuple[str, int], path: str, mode: str = "") -> dict[str, Any]:
        """Returns the settings for a path. The URL tells the receiver which mode to expect."""
        mode = mode or self.mode
        return {"url": f"http://{address[0]}:{address[1]}/{mode}{path}", "mode": mode, "batch": {"wait": "200ms"}}

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        return self.at(address, "/events")

    def credential(self) -> dict[str, Any]:
        secret = "whsec_" + base64.b64encode(self.key).decode()
        return {"headers": {"authorization": f"Bearer {self.token}"}, "secret": secret}

    def arrived(self) -> dict[str, list[bytes]]:
        return {name: [payload(copy) for copy in copies] for name, copies in list(self.found.items())}

    def layouts(self, address: tuple[str, int]) -> list[dict[str, Any]]:
        return [self.at(address, "/events", mode) for mode in MODES]

    def stored(self) -> dict[str, Stored]:
        names = {"user_id": "userid", "note": "note", "region": "region"}
        found = {}
        for name, [event, *_] in list(self.found.items()):
            attributes = {attribute: event.get_extension(extension) for attribute, extension in names.items()}
            found[name] = Stored(payload(event), attributes, event.get_time())
        return found

    def batched(self, address: tuple[str, int]) -> dict[str, Any]:
        return self.at(address, "/events", "batch")

    def same(self, sent: bytes, found: bytes) -> bool:
        try:
            return bool(json.loads(sent) == json.loads(found))
        except ValueError:
            return sent == found

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        return self.settings(address), b"{}", BAD

    def wrong_credential(self) -> dict[str, Any]:
        return {**self.credential(), "headers": {"authorization": "Bearer another"}}

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        return self.at(address, "/missing")

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        return self.at(address, "/small"), b"x" * 4000

    @contextmanager
    def throttled(self) -> Iterator[None]:
        self.status = 429
        yield
        self.status = 0

    def down(self) -> None:
        self.is_up = False
        self.receiver.down()

    def up(self) -> None:
        self.is_up = True
        self.receiver.up()

    def rotate(self) -> dict[str, Any]:
        self.token, self.key = "second", b"n" * 32
        return self.credential()


def payload(event: BaseCloudEvent) -> bytes:
    """Returns the event's data as bytes."""
    data = event.get_data()
    if data is None or isinstance(data, bytes):
        return data or b""
    return data.encode() if isinstance(data, str) else json.dumps(data, separators=(",", ":")).encode()
