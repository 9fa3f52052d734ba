"""Carries out the steps of a call with httpx, either blocking or with asyncio."""

import asyncio
import itertools
import ssl
import time
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack, ExitStack
from typing import TypeVar, cast

import httpx

from ._fork import PerProcess
from ._loops import LoopState
from ._operation import Operation
from ._pool import Clients, SharedSlots, ThreadSlots
from ._retries import Attempt, Call, Outcome, Queue, Response, Session, Steps
from ._values import Seconds

T = TypeVar("T")


class Transport:
    """Runs calls in the calling thread."""

    def __init__(self, session: Session, http: httpx.Client | Callable[[], httpx.Client] | None) -> None:
        self.session = session
        create: Callable[[], httpx.Client]
        create, self._owns_http = (_default_factory(httpx.Client), True) if http is None else _factory(http)
        first = PerProcess(create)
        self._clients = clients = PerProcess(lambda: Clients(first.get(), create if http is None else None))
        self._slots = PerProcess(lambda: SharedSlots(ThreadSlots, clients.get().requests_max))

    def call(self, operation: Operation, arguments: Mapping[str, object], timeout: Seconds | None) -> object:
        return self.run(Call(self.session, timeout).send(operation.request(arguments, self.session.token)))

    def run(self, steps: Steps[T]) -> T:
        outcome: Outcome | None = None
        with ExitStack() as held:
            while True:
                try:
                    step = steps.send(outcome)
                except StopIteration as end:
                    result: T = end.value
                    return result
                outcome = None
                if isinstance(step, Queue):
                    deadline = time.monotonic() + step.timeout
                    try:
                        for slots in self._slots.get().for_tenant(step.tenant):
                            held.enter_context(slots.hold(deadline - time.monotonic()))
                    except TimeoutError as error:
                        outcome = error
                elif isinstance(step, Attempt):
                    with self._clients.get().borrow() as http:
                        outcome = self._attempt(http, step)
                    held.close()
                else:
                    time.sleep(step)

    def close(self) -> None:
        if self._owns_http:
            for http in self._clients.get().stop():
                http.close()

    def _attempt(self, http: httpx.Client, attempt: Attempt) -> Outcome:
        deadline = time.monotonic() + attempt.timeout
        try:
            response = http.send(_build(http, self.session, attempt), stream=True)
            try:
                # The timeouts of httpx apply to each read, so they would not end a response that trickles in.
                body = bytearray()
                for chunk in response.iter_bytes():
                    if time.monotonic() > deadline:
                        return TimeoutError()
                    body += chunk
                return Response(response.status_code, response.headers, bytes(body))
            finally:
                response.close()
        except httpx.RequestError as error:
            return error


class AsyncTransport:
    """Runs calls in the current asyncio event loop."""

    def __init__(self, session: Session, http: httpx.AsyncClient | Callable[[], httpx.AsyncClient] | None) -> None:
        self.session = session
        self._create: Callable[[], httpx.AsyncClient]
        self._create, self._owns_http = (_default_factory(httpx.AsyncClient), True) if http is None else _factory(http)
        self._is_default = http is None
        # The first loop's client is created now, so that a faulty configuration fails in the constructor.
        self._first_client = PerProcess(self._create)
        self._loop_counter = PerProcess(lambda: itertools.count())

    async def call(self, operation: Operation, arguments: Mapping[str, object], timeout: Seconds | None) -> object:
        return await self.run(Call(self.session, timeout).send(operation.request(arguments, self.session.token)))

    async def run(self, steps: Steps[T]) -> T:
        loop = await LoopState.current()
        clients = self._clients(loop)
        outcome: Outcome | None = None
        async with AsyncExitStack() as held:
            while True:
                try:
                    step = steps.send(outcome)
                except StopIteration as end:
                    result: T = end.value
                    return result
                outcome = None
                if isinstance(step, Queue):
                    try:
                        async with asyncio.timeout(step.timeout):
                            for slots in loop.slots(clients).for_tenant(step.tenant):
                                await held.enter_async_context(slots)
                    except TimeoutError as error:
                        outcome = error
                elif isinstance(step, Attempt):
                    with clients.borrow() as http:
                        loop.claim(http)
                        outcome = await self._attempt(http, step)
                    # The slot is free during a delay, so that one tenant's quota does not hold up other calls.
                    await held.aclose()
                else:
                    await asyncio.sleep(step)

    async def close(self) -> None:
        if self._owns_http:
            for http in self._clients(await LoopState.current()).stop():
                await http.aclose()

    def _clients(self, loop: LoopState) -> Clients[httpx.AsyncClient]:
        if self not in loop.clients:
            http = self._first_client.get() if next(self._loop_counter.get()) == 0 else self._create()
            loop.clients[self] = Clients(http, self._create if self._is_default else None)
        return loop.clients[self]

    async def _attempt(self, http: httpx.AsyncClient, attempt: Attempt) -> Outcome:
        try:
            async with asyncio.timeout(attempt.timeout):
                response = await http.send(_build(http, self.session, attempt))
            return Response(response.status_code, response.headers, response.content)
        # httpx does not wrap a TLS error that occurs after the handshake.
        except (httpx.RequestError, ssl.SSLError, TimeoutError) as error:
            return error


def _factory(source: T | Callable[[], T]) -> tuple[Callable[[], T], bool]:
    """Returns a function that provides an HTTP client, and whether it creates one, which must then be closed."""
    # A mock of a client is callable too.
    if callable(source) and (isinstance(source, type) or not hasattr(source, "send")):
        return source, True
    return lambda: cast(T, source), False


def _default_factory(create: Callable[..., T]) -> Callable[[], T]:
    # Loading the certificate authorities takes much longer than a call, so the clients share them.
    context = PerProcess(httpx.create_ssl_context)
    return lambda: create(verify=context.get())


def _build(http: httpx.Client | httpx.AsyncClient, session: Session, attempt: Attempt) -> httpx.Request:
    timeout = httpx.Timeout(attempt.timeout, connect=attempt.connect_timeout)
    request = attempt.request
    return http.build_request(
        request.method, attempt.url, content=request.body, headers=session.headers, timeout=timeout
    )
