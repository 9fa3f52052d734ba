"""Tests clients that a child process inherits through `fork`."""

import asyncio
import ctypes
import gc
import json
import os
import signal
import traceback
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import httpx
import pytest
from pushrail import AsyncPushrail, Pushrail

from cluster import Handler, serve

CHILD_TIMEOUT_SECONDS = 20


class Node(Handler):
    """Responds with a link that has the request's tenant and the client's port, which identifies the connection."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        self.body()
        body = json.dumps({"url": f"{self.path.split('/')[3]}:{self.client_address[1]}", "token": "tok_1"}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Caller:
    """Calls a synchronous or an asynchronous client. Each process uses its own event loop."""

    def __init__(self, is_async: bool, address: str, http_client: Any = None) -> None:
        self.client = (AsyncPushrail if is_async else Pushrail)(address, http_client=http_client)
        self._runners: dict[int, asyncio.Runner] = {}

    def connection(self, tenant: str = "acme") -> str:
        """Requests a link, checks that it is the tenant's, and returns the connection that was used."""
        found, _, port = str(self._wait(self.client.portal_link(tenant))["url"]).partition(":")
        assert found == tenant
        return port

    def close(self) -> None:
        if isinstance(self.client, AsyncPushrail):
            self._wait(self.client.aclose())
        else:
            self.client.close()

    def _wait(self, result: Any) -> Any:
        if asyncio.iscoroutine(result):
            return self._runners.setdefault(os.getpid(), asyncio.Runner()).run(result)
        return result


@pytest.fixture
def address() -> Iterator[str]:
    with serve(Node) as server:
        yield server.address


@pytest.fixture(params=[False, True], ids=["sync", "async"])
def is_async(request: pytest.FixtureRequest) -> bool:
    return bool(request.param)


def spawn(work: Callable[[], object], fork: Callable[[], int] = os.fork) -> int:
    """Runs a function in a child process, which is killed if it hangs."""
    if pid := fork():
        return pid
    try:
        signal.alarm(CHILD_TIMEOUT_SECONDS)
        work()
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def join(*children: int) -> None:
    assert [os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) for pid in children] == [0] * len(children)


def test_children_get_their_own_responses(is_async: bool, address: str) -> None:
    caller = Caller(is_async, address)
    parent = caller.connection()

    def work() -> None:
        used = {caller.connection(f"tenant-{os.getpid()}-{n}") for n in range(24)}
        assert len(used) == 1 and parent not in used

    join(*(spawn(work) for _ in range(4)))

    assert caller.connection() == parent


def test_detects_fork_without_python_hooks(address: str) -> None:
    """Servers such as uWSGI fork in C."""
    caller = Caller(False, address)
    parent = caller.connection()

    def work() -> None:
        assert caller.connection() != parent

    # Order: first fork normally, because a fork without hooks is safe only in a process that has one thread.
    def fork_again() -> None:
        nonlocal parent
        parent = caller.connection()
        join(spawn(work, ctypes.PyDLL(None).fork))

    join(spawn(fork_again))


@pytest.mark.parametrize("actions", [[], ["close"], ["connection", "close"]], ids=["drop", "close", "use"])
def test_child_leaves_parent_connection_open(is_async: bool, address: str, actions: list[str]) -> None:
    caller = Caller(is_async, address)
    parent = caller.connection()

    def work() -> None:
        for action in actions:
            getattr(caller, action)()
        del caller.client
        gc.collect()

    join(spawn(work))

    assert caller.connection() == parent


def test_child_ignores_held_session_lock(is_async: bool, address: str) -> None:
    caller = Caller(is_async, address)

    with caller.client._transport.session._lock:
        join(spawn(caller.connection))


def test_child_ignores_held_pool_lock(address: str) -> None:
    caller = Caller(False, address)
    assert isinstance(caller.client, Pushrail)
    http: Any = caller.client._transport._clients.get().first

    with http._transport._pool._optional_thread_lock:
        join(spawn(caller.connection))


def test_child_rejects_used_http_client(is_async: bool, address: str) -> None:
    http = httpx.AsyncClient() if is_async else httpx.Client()
    caller = Caller(is_async, address, http)
    parent = caller.connection()

    def work() -> None:
        for sharing in (caller, Caller(is_async, address, http)):
            with pytest.raises(RuntimeError, match="before a fork"):
                sharing.connection()
            sharing.close()

    join(spawn(work))

    assert caller.connection() == parent


def test_child_rejects_client_that_application_used(address: str) -> None:
    http = httpx.Client()
    caller = Caller(False, address, http)
    http.post(f"http://{address}/v1/tenants/acme")

    def work() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            caller.connection()

    join(spawn(work))


def test_child_rejects_used_transport(is_async: bool, address: str) -> None:
    transport: Any = httpx.AsyncHTTPTransport() if is_async else httpx.HTTPTransport()
    caller = Caller(is_async, address, lambda: (httpx.AsyncClient if is_async else httpx.Client)(transport=transport))
    parent = caller.connection()

    def work() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            caller.connection()

    join(spawn(work))

    assert caller.connection() == parent


def test_uses_patched_client_class(address: str) -> None:
    http = httpx.Client()
    with mock.patch("httpx.Client", return_value=http):
        caller = Caller(False, address)

    caller.connection()
    caller.close()

    assert http.is_closed


def test_child_accepts_unused_http_client(is_async: bool, address: str) -> None:
    caller = Caller(is_async, address, httpx.AsyncClient() if is_async else httpx.Client())

    join(spawn(caller.connection))


def test_child_calls_http_client_factory(is_async: bool, address: str) -> None:
    created: list[httpx.Client | httpx.AsyncClient] = []

    def create() -> httpx.Client | httpx.AsyncClient:
        created.append(httpx.AsyncClient() if is_async else httpx.Client())
        return created[-1]

    caller = Caller(is_async, address, create)
    parent = caller.connection()

    def work() -> None:
        assert caller.connection() != parent
        caller.close()
        assert [http.is_closed for http in created] == [False, True]

    join(spawn(work))
