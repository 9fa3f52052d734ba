"""Keeps a forked process away from its parent's connections and locks.

Invariant: a connection is used by only one process. Otherwise a call could read the response to another one's request.
This module takes no lock, because a lock that another thread holds during a fork is never released in the child.
"""

import os
import weakref
from collections.abc import Callable
from typing import Any, Generic, TypeAlias, TypeVar

import httpx

T = TypeVar("T")
Process: TypeAlias = tuple[int, int]

_POOL_TYPES = (httpx.HTTPTransport, httpx.AsyncHTTPTransport)

_fork_count = 0
_instances: "weakref.WeakSet[PerProcess[Any]]" = weakref.WeakSet()
# A child keeps these alive. Their finalizers could unregister the parent's sockets from its event loop.
_inherited: list[object] = []
_owners: weakref.WeakKeyDictionary[object, Process] = weakref.WeakKeyDictionary()


class PerProcess(Generic[T]):
    """A value that each process creates for itself."""

    def __init__(self, create: Callable[[], T]) -> None:
        self._create = create
        self._values = {_current_process(): create()}
        _instances.add(self)

    def get(self) -> T:
        process = _current_process()
        if process not in self._values:
            # If several threads get here, they all use the first one's value.
            self._values.setdefault(process, self._create())
        return self._values[process]


def claim(http_client: T) -> T:
    """Reserves an HTTP client for this process, or fails if it may have another process's connections."""
    process = _current_process()
    if any(_owners.setdefault(holder, process) != process for holder in (http_client, *pools(http_client))):
        raise RuntimeError(
            "http_client was used before a fork, so its connections belong to the parent process; "
            "pass a function that creates a new client and transport, such as http_client=lambda: httpx.Client(...)"
        )
    return http_client


def pools(http_client: object) -> list[Any]:
    """Returns the transports, which hold the connections and can be shared. httpx has no public accessor for them."""
    attributes = getattr(http_client, "__dict__", {})
    transports = [attributes.get("_transport"), *attributes.get("_mounts", {}).values()]
    return [pool for pool in transports if isinstance(pool, _POOL_TYPES)]


def has_connections(pool: object) -> bool:
    return bool(getattr(getattr(pool, "_pool", None), "connections", None))


def _current_process() -> Process:
    # The ID detects a fork in C that skips Python's hooks. The count detects a child that reuses an ancestor's ID.
    return os.getpid(), _fork_count


def _after_fork() -> None:
    global _fork_count
    parent = os.getppid(), _fork_count
    _fork_count += 1
    _inherited.extend(value for instance in _instances for value in instance._values.values())
    # The application may have opened connections with its own requests.
    for pool in (pool for value in _inherited for pool in pools(value)):
        if has_connections(pool):
            _owners.setdefault(pool, parent)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
