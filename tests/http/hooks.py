"""Hooks that tell Schemathesis what /openapi.json cannot: how to write NDJSON bodies, and which objects exist."""

from typing import Any

import schemathesis

# The tenant and the destination that exist in the sandbox.
KNOWN = {"tenant": "demo", "destination": "receiver"}
# The ids of the sandbox's nodes. Requests must not remove these members, or the cluster under test would stop.
NODES = {"1", "2", "3"}

# Valid and invalid NDJSON lines. Each character of a generated string selects one of them for the request body.
LINES = [
    '{"type": "order.paid", "data": {"total": 12}}',
    '{"type": "order.paid", "data": null, "attributes": {"source": "shop"}, "ordering_key": "17"}',
    '{"type": "order.paid", "text": "\\u0000", "content_type": "text/plain", "idempotency_key": "1"}',
    '{"type": "order.paid", "base64": "AAE=", "time": "0000-01-01T00:00:00Z"}',
    '{"type": "order.paid", "data": 1e999, "deliver_at": "9999-12-31T23:59:59.999999999Z"}',
    '{"type": "order.paid", "data": 1, "expires_at": "2000-01-01T00:00:00Z", "deliver_at": null}',
    '{"type": "a..b", "data": 1}',
    '{"type": "order.paid", "data": 1, "attributes": {"": "\\ud83d\\ude00"}, "content_type": "\\n"}',
    "",
    "\r",
    '{"type": "order.paid", "data": 1, "tenant": "acme"}',
    '{"type": "order.paid", "base64": "A"}',
    '{"type": "order.paid", "text": "\\ud800"}',
    '{"type": 1, "data": 1}',
    "[1]",
    "{",
    "\x00",
]


@schemathesis.serializer("application/x-ndjson")
def lines(_context: Any, text: Any) -> bytes:
    """Converts a generated string to an NDJSON body. The OpenAPI document's own example is sent unchanged."""
    if isinstance(text, str) and not text.startswith("{"):
        # A string of even length selects only from the first seven lines, which are mostly valid.
        text = "\n".join(LINES[ord(letter) % (len(LINES) if len(text) % 2 else 7)] for letter in text)
    return str(text).encode(errors="surrogatepass")


@schemathesis.hook
def before_call(_context: Any, case: Any, _kwargs: dict[str, Any]) -> None:
    """Points about half of the requests at objects that exist, and keeps requests away from the sandbox's nodes."""
    parameters = case.path_parameters or {}
    for name, value in parameters.items():
        if name in KNOWN and len(str(value)) % 2 == 0:
            parameters[name] = KNOWN[name]
        if "/members/" in case.operation.path and str(value) in NODES:
            parameters[name] = 4
