"""Turns a method's arguments into an HTTP request."""

import re
import uuid
import warnings
from collections.abc import Iterator, Mapping, Set
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, urlencode

from ._errors import invalid
from ._values import fields_json, to_id, to_json, to_text

_PLACEHOLDER = re.compile(r"\{(\w+)\}")
_UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}


@dataclass(frozen=True)
class Request:
    """A request that is the same for every attempt and every node."""

    method: str
    target: str
    body: bytes | None = None
    key: str | None = None
    """The idempotency key or request ID."""
    is_repeatable: bool = True
    """Whether the request can be repeated when its effect is unknown."""
    wait: float = 0
    """How long the node may hold a long poll, in seconds."""
    tenant: str = ""
    """The tenant whose share of the connections the request uses."""


@dataclass(frozen=True)
class Operation:
    """An operation of the API. Of its paths, the first one whose fields are all given is used."""

    method: str
    paths: tuple[str, ...]
    has_request_id: bool = False
    has_consistency: bool = False
    has_document: bool = False
    """Whether the argument `document` is the whole body. Sending the same document again changes nothing."""

    def request(self, arguments: Mapping[str, object], token: str) -> Request:
        """Builds the request. `token` identifies the client's newest write."""
        fields: dict[str, Any] = dict(arguments)
        # Some methods cover all tenants if the request has no tenant. An unset variable must not have that effect.
        if "tenant" in fields:
            segment("tenant", fields["tenant"])
        tenant = to_id(fields.get("tenant", ""))
        usable = (path for path in self.paths if fields.keys() >= set(_PLACEHOLDER.findall(path)))
        path = _PLACEHOLDER.sub(lambda it: segment(it[1], fields.pop(it[1], None)), next(usable, self.paths[-1]))
        if path.endswith(":replay") and "destination" in fields and fields["destination"] in (None, ""):
            message = "destination is empty, so the replay covers all destinations; omit it if you intend that"
            warnings.warn(message, stacklevel=4)
        key = None
        if self.has_request_id:
            key = fields["request_id"] = to_id(fields.get("request_id")) or str(uuid.uuid4())
        if self.has_consistency:
            level = fields.pop("consistency", None) or ({"at_least": token} if token else None)
            if isinstance(level, Mapping):
                fields |= {f"consistency.{name}": value for name, value in level.items()}
            else:
                fields["consistency"] = level
        body = None
        if self.has_document:
            document = fields.pop("document")
            document = document.encode() if isinstance(document, str) else document
            body = document if isinstance(document, bytes) else to_json("document", document)
        elif self.method not in ("GET", "DELETE"):
            body, fields = fields_json("request", fields), {}
        query = urlencode(list(_query(fields)), quote_via=quote)
        is_repeatable = self.method == "GET" or self.has_request_id or self.has_document
        target = f"{path}?{query}" if query else path
        return Request(self.method, target, body, key, is_repeatable, _seconds(fields.get("wait") or ""), tenant)


def segment(field: str, value: object) -> str:
    """Encodes an ID for a path. An empty or a dot segment is rejected, because it would address another object."""
    if not isinstance(value := to_id(value), str):
        raise invalid(field, f"must be a string, an integer or a UUID, got {value!r}")
    if value in ("", ".", ".."):
        raise invalid(field, f"must be an ID other than `.` and `..`, got {value!r}")
    return quote(value, safe="")


def _query(fields: Mapping[str, object]) -> Iterator[tuple[str, str]]:
    for name, value in fields.items():
        if isinstance(value, Mapping):
            yield from ((f"{name}[{key}]", to_text(item)) for key, item in value.items())
        elif isinstance(value, list | tuple | Set):
            yield from ((name, to_text(item)) for item in value)
        elif isinstance(value, bool):
            yield name, str(value).lower()
        elif value is not None:
            yield name, to_text(value)


def _seconds(duration: object) -> float:
    parts = re.findall(r"(\d+(?:\.\d+)?)(ms|s|m|h|d)", to_text(duration))
    return sum(float(number) * _UNIT_SECONDS[unit] for number, unit in parts)
