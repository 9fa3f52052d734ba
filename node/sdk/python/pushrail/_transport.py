"""Carries out the steps of a call with httpx, either blocking or with asyncio."""

import asyncio
import time
from collections.abc import Callable, Mapping
from typing import TypeVar, cast

import httpx

from ._fork import PerProcess, claim
from ._operation import Operation
from ._retries import Attempt, Call, Outcome, Response, Session, Steps

T = TypeVar("T")


class Transport:
    """Runs calls in the calling thread."""

    def __init__(self, session: Session, http: httpx.Client | Callable[[], httpx.Client] | None) -> None:
        self.session = session
        self._clients: PerProcess[httpx.Client]
        self._clients, self._owns_http = _clients(http, httpx.Client)

    @property
    def _http(self) -> httpx.Client:
        return claim(self._clients.get())

    def call(self, operation: Operation, arguments: Mapping[str, object], timeout: float | None) -> object:
        return self.run(Call(self.session, timeout).send(operation.request(arguments, self.session.token)))

    def run(self, steps: Steps[T]) -> T:
        outcome = None
        while True:
            try:
                step = steps.send(outcome)
            except StopIteration as end:
                result: T = end.value
                return result
            if isinstance(step, Attempt):
                outcome = self._attempt(step)
            else:
                time.sleep(step)

    def close(self) -> None:
        if self._owns_http:
            self._http.close()

    def _attempt(self, attempt: Attempt) -> Outcome:
        deadline = time.monotonic() + attempt.timeout
        try:
            response = self._http.send(_build(self._http, self.session, attempt), stream=True)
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
    """Runs calls in the asyncio event loop."""

    def __init__(self, session: Session, http: httpx.AsyncClient | Callable[[], httpx.AsyncClient] | None) -> None:
        self.session = session
        self._clients: PerProcess[httpx.AsyncClient]
        self._clients, self._owns_http = _clients(http, httpx.AsyncClient)

    @property
    def _http(self) -> httpx.AsyncClient:
        return claim(self._clients.get())

    async def call(self, operation: Operation, arguments: Mapping[str, object], timeout: float | None) -> object:
        return await self.run(Call(self.session, timeout).send(operation.request(arguments, self.session.token)))

    async def run(self, steps: Steps[T]) -> T:
        outcome = None
        while True:
            try:
                step = steps.send(outcome)
            except StopIteration as end:
                result: T = end.value
                return result
            if isinstance(step, Attempt):
                outcome = await self._attempt(step)
            else:
                await asyncio.sleep(step)

    async def close(self) -> None:
        if self._owns_http:
            await self._http.aclose()

    async def _attempt(self, attempt: Attempt) -> Outcome:
        try:
            async with asyncio.timeout(attempt.timeout):
                response = await self._http.send(_build(self._http, self.session, attempt))
            return Response(response.status_code, response.headers, response.content)
        except (httpx.RequestError, TimeoutError) as error:
            return error


def _clients(source: T | Callable[[], T] | None, default: Callable[[], T]) -> tuple[PerProcess[T], bool]:
    """Returns each process's HTTP client, and whether the transport creates it and must therefore close it."""
    if source is None:
        return PerProcess(default), True
    # A mock of a client is callable too.
    if callable(source) and (isinstance(source, type) or not hasattr(source, "send")):
        return PerProcess(source), True
    return PerProcess(lambda: cast(T, source)), False


def _build(http: httpx.Client | httpx.AsyncClient, session: Session, attempt: Attempt) -> httpx.Request:
    timeout = httpx.Timeout(attempt.timeout, connect=attempt.connect_timeout)
    request = attempt.request
    return http.build_request(
        request.method, attempt.url, content=request.body, headers=session.headers, timeout=timeout
    )
