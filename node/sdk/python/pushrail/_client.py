"""The synchronous and the asynchronous client."""

from collections.abc import Callable, Iterable, Sequence
from typing import Self, Unpack

import httpx

from . import _events
from ._events import BatchResult, NewEvent
from ._retries import Session
from ._transport import AsyncTransport, Transport
from ._values import Encoder, Id, Seconds
from .services import AsyncServices, Services
from .types import CreatePortalLinkRequest, CreatePortalLinkResponse, Receipt


class Pushrail(Services):
    """A client for a cluster. Create one, and share it between threads.

    `servers` has the nodes' HTTP addresses, and `api_key` defaults to the variable `PUSHRAIL_API_KEY`. `timeout` limits
    a call with all its retries, and `attempt_timeout` limits the wait for one node. Both are in seconds. `encoder`
    converts the values in an event's `data` that are not JSON, like the argument `default` of `json.dumps`.
    """

    def __init__(
        self,
        servers: str | Sequence[str],
        *,
        api_key: str | None = None,
        timeout: Seconds = 30,
        attempt_timeout: Seconds = 6,
        http_client: httpx.Client | Callable[[], httpx.Client] | None = None,
        encoder: Encoder | None = None,
    ) -> None:
        super().__init__(Transport(Session(servers, api_key, timeout, attempt_timeout, encoder), http_client))

    def publish(self, tenant: Id, *, timeout: Seconds | None = None, **event: Unpack[NewEvent]) -> Receipt:
        """Publishes an event. When this method returns, a majority of the nodes has the event on disk."""
        return self._transport.run(_events.publish(self._transport.session, tenant, event, timeout))

    def publish_batch(
        self, tenant: Id, events: Iterable[NewEvent], *, timeout: Seconds | None = None
    ) -> list[BatchResult]:
        """Publishes any number of events, and returns their results in order. A batch is not atomic."""
        return self._transport.run(_events.publish_batch(self._transport.session, tenant, events, timeout))

    def portal_link(
        self, tenant: Id, *, timeout: Seconds | None = None, **link: Unpack[CreatePortalLinkRequest]
    ) -> CreatePortalLinkResponse:
        """Creates a link to a tenant's portal. `role` defaults to `tenant`, and `base_url` to the first server."""
        link.setdefault("role", "tenant")
        link.setdefault("base_url", self._transport.session.servers[0])
        return self.api_keys.create_portal_link(tenant=tenant, timeout=timeout, **link)

    def close(self) -> None:
        """Closes this process's connections. An httpx client that you passed in stays open."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncPushrail(AsyncServices):
    """A client for asyncio. Create one, and share it between tasks and event loops.

    `servers` has the nodes' HTTP addresses, and `api_key` defaults to the variable `PUSHRAIL_API_KEY`. `timeout` limits
    a call with all its retries, and `attempt_timeout` limits the wait for one node. Both are in seconds. `encoder`
    converts the values in an event's `data` that are not JSON, like the argument `default` of `json.dumps`.
    """

    def __init__(
        self,
        servers: str | Sequence[str],
        *,
        api_key: str | None = None,
        timeout: Seconds = 30,
        attempt_timeout: Seconds = 6,
        http_client: httpx.AsyncClient | Callable[[], httpx.AsyncClient] | None = None,
        encoder: Encoder | None = None,
    ) -> None:
        super().__init__(AsyncTransport(Session(servers, api_key, timeout, attempt_timeout, encoder), http_client))

    async def publish(self, tenant: Id, *, timeout: Seconds | None = None, **event: Unpack[NewEvent]) -> Receipt:
        """Publishes an event. When this method returns, a majority of the nodes has the event on disk."""
        return await self._transport.run(_events.publish(self._transport.session, tenant, event, timeout))

    async def publish_batch(
        self, tenant: Id, events: Iterable[NewEvent], *, timeout: Seconds | None = None
    ) -> list[BatchResult]:
        """Publishes any number of events, and returns their results in order. A batch is not atomic."""
        return await self._transport.run(_events.publish_batch(self._transport.session, tenant, events, timeout))

    async def portal_link(
        self, tenant: Id, *, timeout: Seconds | None = None, **link: Unpack[CreatePortalLinkRequest]
    ) -> CreatePortalLinkResponse:
        """Creates a link to a tenant's portal. `role` defaults to `tenant`, and `base_url` to the first server."""
        link.setdefault("role", "tenant")
        link.setdefault("base_url", self._transport.session.servers[0])
        return await self.api_keys.create_portal_link(tenant=tenant, timeout=timeout, **link)

    async def aclose(self) -> None:
        """Closes this event loop's connections. An httpx client that you passed in stays open."""
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
