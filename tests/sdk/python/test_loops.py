"""Tests the asynchronous client's queue, and its use in several event loops."""

import asyncio
import gc
import weakref
from typing import Any

import httpx
import pytest
from pushrail import AsyncPushrail, PushrailError
from test_fork import Node
from test_retries import EVENT, RECEIPT

from cluster import serve


def test_the_time_in_the_queue_counts_for_the_call_but_not_for_the_attempt() -> None:
    hosts: list[str] = []

    async def respond(request: httpx.Request) -> httpx.Response:
        hosts.append(request.url.host)
        if request.url.host == "hangs":
            await asyncio.Event().wait()
        return httpx.Response(200, json={"receipt": RECEIPT})

    async def run() -> None:
        http = httpx.AsyncClient(transport=httpx.MockTransport(respond))
        client = AsyncPushrail("hangs,works", attempt_timeout=0.2, http_client=http)
        burst = asyncio.gather(*(client.publish("acme", **EVENT) for _ in range(2000)))
        with pytest.raises(PushrailError, match="before the request was sent") as raised:
            await asyncio.create_task(client.publish("acme", timeout=0.001, **EVENT))
        assert raised.value.accepted == "no"
        await burst

    asyncio.run(run())

    assert (hosts.count("hangs"), hosts.count("works")) == (15, 2000)


def test_long_polls_cancelled_calls_and_a_slow_tenant_do_not_block_the_queue() -> None:
    async def respond(request: httpx.Request) -> httpx.Response:
        if "slow" in request.url.path:
            await asyncio.Event().wait()
        return httpx.Response(200, json={"receipt": RECEIPT})

    async def run() -> None:
        http = httpx.AsyncClient(transport=httpx.MockTransport(respond))
        client = AsyncPushrail("a", attempt_timeout=60, http_client=http)
        polls = asyncio.gather(*(anext(client.events.list(tenant="slow", wait="30s").pages()) for _ in range(50)))
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(asyncio.gather(*(client.publish("slow", **EVENT) for _ in range(50))), 0.01)
        burst = asyncio.gather(*(client.publish("slow", **EVENT) for _ in range(300)))
        await asyncio.create_task(client.publish("acme", **EVENT))
        assert not polls.done() and not burst.done()

    asyncio.run(run())


@pytest.mark.parametrize("http_client", [None, httpx.AsyncClient, httpx.AsyncClient()])
def test_a_client_outlives_its_event_loops(http_client: Any) -> None:
    loops: weakref.WeakSet[object] = weakref.WeakSet()

    async def call() -> None:
        loops.add(asyncio.get_running_loop())
        assert await client.portal_link("acme") == await client.portal_link("acme")

    with serve(Node) as node:
        client = AsyncPushrail(node.address, http_client=http_client)
        for _ in range(4):
            asyncio.run(call())

    gc.collect()
    assert len(loops) <= 1


def test_concurrent_loops_never_share_a_connection() -> None:
    with serve(Node) as node, asyncio.Runner() as first, asyncio.Runner() as second:
        client, borrowing = AsyncPushrail(node.address), AsyncPushrail(node.address, http_client=httpx.AsyncClient())

        a, b, c, d = (runner.run(client.portal_link("acme")) for runner in (first, second, first, second))
        first.run(borrowing.portal_link("acme"))

        assert a == c != b == d
        with pytest.raises(RuntimeError, match="another event loop"):
            second.run(borrowing.portal_link("acme"))
