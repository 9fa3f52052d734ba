"""Decides which node to call, whether to retry, and how long to wait.

This module does no I/O, so that the synchronous and the asynchronous client share it. A call is a generator that yields
the attempts to send and the delays to wait for, and a transport carries them out.
"""

import json
import os
import random
import ssl
import threading
import time
from collections.abc import Generator, Sequence
from dataclasses import dataclass
from email.utils import mktime_tz, parsedate_tz
from typing import Any, TypeAlias, TypeVar

import httpx

from ._errors import Accepted, PushrailError
from ._fork import PerProcess
from ._operation import Request
from ._tls import TLS_REQUIRED_PAGE, describe_mistake
from ._values import Encoder, Seconds, to_seconds

FIRST_DELAY = 0.05
DELAY_MAX = 2.0
_TRANSIENT_STATUSES = (408, 502, 503, 504)
# These failures happen before any part of the request is sent.
_NOT_SENT = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)


@dataclass(frozen=True)
class Queue:
    """A wait of at most `timeout` seconds until a connection is free for the next attempt."""

    timeout: float
    tenant: str


@dataclass(frozen=True)
class Attempt:
    """One request to one node, with its time limits in seconds."""

    url: str
    request: Request
    timeout: float
    connect_timeout: float


@dataclass(frozen=True)
class Response:
    """The parts of an HTTP response that the client reads."""

    status: int
    headers: httpx.Headers
    body: bytes


T = TypeVar("T")
Outcome: TypeAlias = Response | httpx.RequestError | ssl.SSLError | TimeoutError
Steps: TypeAlias = Generator[Queue | Attempt | float, Outcome | None, T]


class Session:
    """The settings and the state that all calls of a client share."""

    def __init__(
        self,
        servers: str | Sequence[str],
        api_key: str | None,
        timeout: Seconds,
        attempt_timeout: Seconds,
        encoder: Encoder | None,
    ) -> None:
        addresses = servers.split(",") if isinstance(servers, str) else servers
        self.servers = [_base_url(address.strip()) for address in addresses if address.strip()]
        if not self.servers:
            raise ValueError("servers must have at least one address")
        key = (os.environ.get("PUSHRAIL_API_KEY", "") if api_key is None else api_key).strip()
        if not (key.isascii() and key.isprintable()):
            raise ValueError("api_key must consist of printable ASCII characters")
        self.headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {key}"} if key else {})
        self.timeout = to_seconds(timeout)
        self.attempt_timeout = to_seconds(attempt_timeout)
        self.encoder = encoder
        self.current = 0
        self.token = ""
        self._locks = PerProcess(threading.Lock)

    @property
    def _lock(self) -> threading.Lock:
        return self._locks.get()

    def remember(self, token: str) -> None:
        """Keeps the newest consistency token. Tokens have a fixed length, and sort in the order of their states."""
        with self._lock:
            self.token = max(self.token, token)

    def move_on(self, failed: int) -> None:
        """Moves to the next node, unless a concurrent call has already left the failed one."""
        with self._lock:
            if self.current == failed:
                self.current = (failed + 1) % len(self.servers)


class Call:
    """The attempts of one call, which share a deadline."""

    def __init__(self, session: Session, timeout: Seconds | None) -> None:
        self.session = session
        self._deadline = time.monotonic() + (session.timeout if timeout is None else to_seconds(timeout))
        self._delay = FIRST_DELAY
        self.accepted: Accepted = "no"
        """Whether a failed attempt of the last request may have taken effect."""
        self.has_timed_out = False
        self.tls_mistake = ""
        """The message of the last TLS mistake."""
        self._misconfigured: set[int] = set()

    @property
    def is_misconfigured(self) -> bool:
        """Whether every node has shown a TLS mistake."""
        return len(self._misconfigured) == len(self.session.servers)

    def send(self, request: Request) -> Steps[dict[str, Any]]:
        """Sends a request until it succeeds, or until a retry would be unsafe, useless or too late."""
        self._deadline += request.wait
        self.accepted = "no"
        error = PushrailError("UNREACHABLE", "the call's time limit passed before the request was sent")
        while (remaining := (yield from self._queue(request))) > 0:
            # Order: choose the node after queueing, because the calls ahead may have found that a node is down.
            node = self._next_node()
            server = self.session.servers[node]
            connect_timeout = min(remaining, self.session.attempt_timeout)
            # A request that cannot be repeated gets all the remaining time, because no other node can take it over.
            timeout = min(remaining, connect_timeout + request.wait) if request.is_repeatable else remaining
            outcome = yield Attempt(server + request.target, request, timeout, connect_timeout)
            assert outcome is not None
            mistake = _tls_error(outcome, server)
            result = mistake or _read(outcome, server)
            if not isinstance(result, PushrailError):
                if request.method != "GET" and isinstance(token := result.get("token"), str):
                    self.session.remember(token)
                return result
            error = result
            if mistake or error.reason == "TLS_REQUIRED":
                self._misconfigured.add(node)
                self.tls_mistake = error.message
            elif error.status is None and self.tls_mistake:
                # A node that is down must not hide why the others failed.
                error.message += f"; {self.tls_mistake}"
            if error.status is None or error.status == 408 or error.status >= 500:
                self.session.move_on(node)
            is_safe = request.is_repeatable or error.accepted == "no"
            if request.method != "GET" and error.accepted == "unknown":
                self.accepted = "unknown"
            can_succeed = _is_transient(error) and not self.is_misconfigured
            if not (is_safe and can_succeed and (yield from self.back_off(error.retry_after))):
                break
        else:
            self.has_timed_out = True
        error.accepted = self.accepted
        error.idempotency_key = request.key
        raise error

    def back_off(self, at_least: float | None) -> Steps[bool]:
        """Waits before a retry. Returns false at once if the delay would end after the deadline."""
        delay = (at_least or 0) + random.uniform(self._delay / 2, self._delay)
        self._delay = min(2 * self._delay, DELAY_MAX)
        if time.monotonic() + delay >= self._deadline:
            self.has_timed_out = True
            return False
        yield delay
        return True

    def _queue(self, request: Request) -> Steps[float]:
        """Waits for a free connection, and returns the call's remaining time."""
        # Long polls bypass the queue, because a few of them would block it.
        queue = Queue(self._deadline - time.monotonic(), request.tenant)
        if not request.wait and isinstance((yield queue), TimeoutError):
            return 0
        return self._deadline - time.monotonic()

    def _next_node(self) -> int:
        node = self.session.current
        while node in self._misconfigured:
            self.session.move_on(node)
            node = (node + 1) % len(self.session.servers)
        return node


def _is_transient(error: PushrailError) -> bool:
    if error.status == 429:
        return error.retry_after is not None
    return error.status is None or error.status in _TRANSIENT_STATUSES or error.reason == "TLS_REQUIRED"


def _tls_error(outcome: Outcome, server: str) -> PushrailError | None:
    if isinstance(outcome, Response) or not (mistake := describe_mistake(outcome, isinstance(outcome, _NOT_SENT))):
        return None
    error = PushrailError("UNREACHABLE", f"TLS with {server} failed: {mistake}")
    error.__cause__ = outcome
    return error


def _read(outcome: Outcome, server: str) -> dict[str, Any] | PushrailError:
    """Returns the body of a successful attempt, or the error of a failed one."""
    accepted: Accepted
    if not isinstance(outcome, Response):
        accepted = "no" if isinstance(outcome, _NOT_SENT) else "unknown"
        cause = str(outcome) or type(outcome).__name__
        error = PushrailError("UNREACHABLE", f"{server} did not respond: {cause}", accepted=accepted)
        error.__cause__ = outcome
        return error
    try:
        body = json.loads(outcome.body)
    except (ValueError, RecursionError):
        body = None
    status = outcome.status
    if status == 200 and isinstance(body, dict):
        return body
    if not (isinstance(body, dict) and isinstance(body.get("reason"), str)):
        if status == 400 and TLS_REQUIRED_PAGE.search(outcome.body):
            return PushrailError("TLS_REQUIRED", "this port requires TLS; use https://", status=status)
        excerpt = outcome.body[:200].decode(errors="replace")
        body = {"reason": "UNEXPECTED_RESPONSE", "detail": f"{server} responded with {status}: {excerpt}"}
    # `REMOVED_SINCE` is the only rejection which means that an earlier copy of the request took effect.
    is_rejected = 400 <= status < 500 and body["reason"] != "REMOVED_SINCE"
    accepted = "no" if body.get("accepted", "no" if is_rejected else "unknown") == "no" else "unknown"
    return PushrailError(
        body["reason"],
        body.get("detail", ""),
        accepted=accepted,
        violations=body.get("violations", []),
        status=status,
        retry_after=_retry_after(outcome.headers.get("Retry-After", "")),
    )


def _retry_after(value: str) -> float | None:
    """Reads `Retry-After`. Nodes send seconds, but a proxy may send a date."""
    if value.isdecimal():
        return float(value)
    try:
        date = parsedate_tz(value)
        return max(0, mktime_tz(date) - time.time()) if date else None
    except (ValueError, OverflowError):
        return None


def _base_url(address: str) -> str:
    try:
        url = httpx.URL(address if "://" in address else f"http://{address}")
    except httpx.InvalidURL as error:
        raise ValueError(f"servers: {address!r} is not a valid address: {error}") from None
    if url.scheme not in ("http", "https") or not url.host:
        raise ValueError(f"servers: {address!r} is not an HTTP or HTTPS address")
    return str(url).rstrip("/")
