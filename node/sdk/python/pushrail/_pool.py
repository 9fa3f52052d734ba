"""Decides how many requests run at once, and which HTTP client sends each one.

The pool of httpx takes quadratic time in its requests and connections. A burst therefore waits outside that pool. If
the application brings no client, each concurrent request also gets a client of its own, which halves the CPU time.
"""

import threading
import time
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Generic, TypeVar

from ._fork import claim, pools

T = TypeVar("T")

# At 50 ms each, these are more requests than one Python process can handle.
_OWN_REQUESTS_MAX = 64
# The bounds for an application's HTTP client are the default limits of httpx for idle connections and for all.
_REQUESTS_MIN, _REQUESTS_MAX = 20, 100


class Clients(Generic[T]):
    """The HTTP clients of one process or event loop. Without `create`, all requests share the first one."""

    def __init__(self, first: T, create: Callable[[], T] | None) -> None:
        self.first = first
        self.requests_max = _OWN_REQUESTS_MAX if create else _kept_connections(first)
        self._create = create
        self._all, self._idle = [first], [first]

    @contextmanager
    def borrow(self) -> Iterator[T]:
        if not (create := self._create):
            yield claim(self.first)
            return
        try:
            http = self._idle.pop()
        except IndexError:
            self._all.append(http := create())
        try:
            yield claim(http)
        finally:
            self._idle.append(http)

    def stop(self) -> list[T]:
        """Stops creating clients, and returns those to close."""
        self._create = None
        return [claim(http) for http in self._all]


class SharedSlots(Generic[T]):
    """Limits all requests, and each tenant's to three quarters of them, so that a slow tenant leaves room."""

    def __init__(self, create: Callable[[int], T], count: int) -> None:
        self._create = create
        self._share = max(count * 3 // 4, 1)
        self._all = create(count)
        self._tenants: weakref.WeakValueDictionary[str, T] = weakref.WeakValueDictionary()
        self._lock = threading.Lock()

    def for_tenant(self, tenant: str) -> tuple[T, T]:
        """Returns the semaphores to acquire, in order. A tenant's own exists only while a call refers to it."""
        with self._lock:
            return self._tenants.setdefault(tenant, self._create(self._share)), self._all


class ThreadSlots:
    """A semaphore whose waiting threads cannot be starved by a thread that calls in a loop."""

    def __init__(self, count: int) -> None:
        self._free = threading.Semaphore(count)
        self._next_in_line = threading.Lock()

    @contextmanager
    def hold(self, timeout: float) -> Iterator[None]:
        timeout = min(max(timeout, 0), threading.TIMEOUT_MAX)
        deadline = time.monotonic() + timeout
        if not self._next_in_line.acquire(timeout=timeout):
            raise TimeoutError
        try:
            if not self._free.acquire(timeout=deadline - time.monotonic()):
                raise TimeoutError
        finally:
            self._next_in_line.release()
        try:
            yield
        finally:
            self._free.release()


def _kept_connections(http: object) -> int:
    """Returns how many requests a client can run without queueing them or closing their connections afterwards."""
    pool = getattr(next(iter(pools(http)), None), "_pool", None)
    kept = max(getattr(pool, "_max_keepalive_connections", 0), _REQUESTS_MIN)
    return min(kept, getattr(pool, "_max_connections", kept), _REQUESTS_MAX)
