"""Webhooks: our own receiver, which verifies signatures as the Standard Webhooks specification describes."""

import base64
import hashlib
import hmac
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from receiver import Answer, Receiver, Request
from target import Stored, Target

ATTRIBUTE_HEADERS = {"x-user": "user_id", "x-note": "note", "x-region": "region"}


class Server(Target):
    kind = "webhook"
    folds_repeats = False
    reads_in_order = True

    def __init__(self, folder: Path, cache: Path) -> None:
        self.key = b"k" * 32
        self.status = 0
        self.receiver = Receiver(self.answer)
        self.address = ("127.0.0.1", self.receiver.port)

    def stop(self) -> None:
        self.receiver.down()

    def answer(self, request: Request) -> Answer:
        if self.status:
            return Answer(self.status)
        if request.method == "HEAD":
            return Answer(200)
        headers = request.headers
        signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + request.body
        signature = "v1," + base64.b64encode(hmac.digest(self.key, signed, hashlib.sha256)).decode()
        if signature not in headers["webhook-signature"].split(" "):
            return Answer(401)
        if request.path == "/missing":
            return Answer(404)
        if request.path == "/small" and len(request.body) > 1000:
            return Answer(413)
        return Answer(200)

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        return {"url": f"http://{address[0]}:{address[1]}/hook"}

    def credential(self) -> dict[str, Any]:
        return {"secret": "whsec_" + base64.b64encode(self.key).decode()}

    def arrived(self) -> dict[str, list[bytes]]:
        found: dict[str, list[bytes]] = {}
        for request in list(self.receiver.requests):
            if request.method == "POST":
                found.setdefault(request.headers["webhook-id"], []).append(request.body)
        return found

    def every_part(self, address: tuple[str, int]) -> dict[str, Any]:
        return {**self.settings(address), "attribute_headers": ATTRIBUTE_HEADERS}

    def stored(self) -> dict[str, Stored]:
        return {
            headers["webhook-id"]: Stored(
                body, {name: unquote(headers.get(header, "")) for header, name in ATTRIBUTE_HEADERS.items()}, None
            )
            for method, _, headers, body in list(self.receiver.requests)
            if method == "POST"
        }

    def same_values(self, sent: bytes, found: bytes) -> bool:
        return sent == found

    def one_by_one(self, address: tuple[str, int]) -> dict[str, Any]:
        return self.settings(address)

    def wrong_credential(self) -> dict[str, Any]:
        return {"secret": "whsec_" + base64.b64encode(b"x" * 32).decode()}

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        return {"url": f"http://{address[0]}:{address[1]}/missing"}

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        return {"url": f"http://{address[0]}:{address[1]}/small"}, b"x" * 2000

    @contextmanager
    def throttled(self) -> Iterator[None]:
        self.status = 429
        yield
        self.status = 0

    def down(self) -> None:
        self.receiver.down()

    def up(self) -> None:
        self.receiver.up()

    def rotate(self) -> dict[str, Any]:
        self.key = b"n" * 32
        return self.credential()
