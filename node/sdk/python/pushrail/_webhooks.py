"""Verifies webhook signatures according to Standard Webhooks."""

import base64
import hmac
import re
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Protocol

from ._errors import PushrailError
from ._values import Seconds, to_seconds


class Headers(Protocol):
    """A request's headers: a dictionary, or the header object of a web framework or of `http.server`."""

    def items(self) -> Iterable[tuple[str, str]]: ...


@dataclass(frozen=True)
class VerifiedWebhook:
    """The signed headers of a webhook. Every copy of an event has the same `id`."""

    id: str
    timestamp: datetime


def verify_webhook(
    secret: str | Sequence[str],
    body: bytes | str,
    headers: Headers,
    *,
    tolerance: Seconds = 300,
    header_prefix: str = "webhook-",
) -> VerifiedWebhook:
    """Checks that the raw body was signed with one of the secrets, at most `tolerance` seconds from now.

    Otherwise raises a `PushrailError` with the reason `SIGNATURE_INVALID`. A malformed secret raises a `ValueError`.
    """
    tolerance = to_seconds(tolerance)
    keys = [_key(one) for one in ([secret] if isinstance(secret, str) else secret)]
    found = {name.lower(): value for name, value in headers.items()}
    names = [header_prefix.lower() + name for name in ("id", "timestamp", "signature")]
    for name in names:
        if not found.get(name):
            raise _invalid(f"the header {name} is missing")
    identifier, timestamp, signatures = (found[name] for name in names)
    if not re.fullmatch("[0-9]{1,11}", timestamp):
        raise _invalid(f"the header {names[1]} is not a Unix time in seconds")
    if abs(time.time() - int(timestamp)) > tolerance:
        raise _invalid(f"the timestamp {timestamp} is more than {tolerance:g} seconds from the current time")
    signed = _bytes(f"{identifier}.{timestamp}.") + (_bytes(body) if isinstance(body, str) else body)
    for key in keys:
        expected = b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256"))
        if any(hmac.compare_digest(expected, signature) for signature in _bytes(signatures).split()):
            return VerifiedWebhook(identifier, datetime.fromtimestamp(int(timestamp), UTC))
    raise _invalid("no signature matches the secret")


def _key(secret: str) -> bytes:
    encoded = secret.strip().removeprefix("whsec_").rstrip("=")
    try:
        key = base64.b64decode(encoded + "=" * (-len(encoded) % 4), validate=True)
    except ValueError:
        key = _bytes(secret.removeprefix("plain:")) if secret.startswith("plain:") else b""
    # An empty key is rejected because anyone can sign with it.
    if not key:
        raise ValueError("a signing secret must be `whsec_` followed by base64, or `plain:` followed by a string")
    return key


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogatepass")


def _invalid(message: str) -> PushrailError:
    return PushrailError("SIGNATURE_INVALID", message)
