"""Keeps the connections and the waiting calls of each event loop apart.

Invariant: a connection is used only in the loop that opened it. In another loop, httpx would send the request and then
fail to read the response.
"""

import asyncio
import os
import weakref
from collections.abc import AsyncIterator

import httpx

from ._fork import PerProcess, has_connections, pools
from ._pool import Clients, SharedSlots

_owners: "weakref.WeakKeyDictionary[object, weakref.ref[LoopState]]" = weakref.WeakKeyDictionary()


class LoopState:
    """The HTTP clients that are in use in one event loop."""

    def __init__(self) -> None:
        self.clients: weakref.WeakKeyDictionary[object, Clients[httpx.AsyncClient]] = weakref.WeakKeyDictionary()
        """The HTTP clients of each of the SDK's transports."""
        self._slots: weakref.WeakKeyDictionary[object, SharedSlots[asyncio.Semaphore]] = weakref.WeakKeyDictionary()
        self._pools: weakref.WeakSet[httpx.AsyncHTTPTransport] = weakref.WeakSet()
        self._closer: AsyncIterator[None] | None = None

    @staticmethod
    async def current() -> "LoopState":
        # The state is stored on the loop. Connections refer to their loop, so even a weak table would keep it alive.
        attributes = vars(asyncio.get_running_loop())
        if __name__ not in attributes:
            attributes[__name__] = PerProcess(LoopState)
        state: LoopState = attributes[__name__].get()
        if state._closer is None:
            state._closer = state._close_at_shutdown()
            await anext(state._closer)
        return state

    def claim(self, http: httpx.AsyncClient) -> None:
        """Reserves an HTTP client for this loop, or fails if it has another loop's connections."""
        for pool in pools(http):
            if pool in _owners and _owners[pool]() is not self and has_connections(pool):
                raise RuntimeError(
                    "http_client has connections that belong to another event loop; pass a function that creates a "
                    "new client and transport, such as http_client=lambda: httpx.AsyncClient(...)"
                )
            _owners[pool] = weakref.ref(self)
            self._pools.add(pool)

    def slots(self, clients: Clients[httpx.AsyncClient]) -> SharedSlots[asyncio.Semaphore]:
        """Returns the semaphores that limit the requests. Transports that share an HTTP client also share them."""
        return self._slots.setdefault(clients.first, SharedSlots(asyncio.Semaphore, clients.requests_max))

    async def _close_at_shutdown(self) -> AsyncIterator[None]:
        """Closes the connections when the loop finalizes its generators, which is asyncio's only shutdown hook."""
        process = os.getpid()
        try:
            yield
        finally:
            for pool in list(self._pools):
                # The client stays open, because the application may use it in its next loop.
                if os.getpid() == process and _owners.get(pool) == weakref.ref(self):
                    await pool.aclose()
