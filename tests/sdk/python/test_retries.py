"""Tests retries, failover, batches and pages against scripted nodes."""

import asyncio
import json
import pickle
import ssl
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from decimal import Decimal
from typing import Any

import httpx
import pytest
from pushrail import AsyncPushrail, NewEvent, Pushrail, PushrailError

from cluster import PATIENCE_SECONDS, Handler, serve

RECEIPT = {"event": "evt_1", "token": "tok_2"}
EVENT: NewEvent = {"type": "a", "data": 1}
Reply = httpx.Response | Exception | dict[str, Any]


class Nodes:
    """The nodes `a` and `b`, which send the given replies in turn and record the requests."""

    def __init__(self, *replies: Reply) -> None:
        self.replies = list(replies)
        self.requests: list[httpx.Request] = []
        transport = httpx.MockTransport(self.respond)
        self.client = Pushrail("a, b", http_client=httpx.Client(transport=transport))
        self.async_client = AsyncPushrail("a, b", http_client=httpx.AsyncClient(transport=transport))

    def respond(self, request: httpx.Request) -> httpx.Response:
        self.requests.append(request)
        reply = self.replies.pop(0)
        if isinstance(reply, Exception):
            raise reply
        return httpx.Response(200, json=reply) if isinstance(reply, dict) else reply

    def hosts(self) -> str:
        return "".join(request.url.host for request in self.requests)

    def bodies(self) -> list[Any]:
        return [json.loads(request.content) for request in self.requests]


def problem(status: int, reason: str, accepted: str = "no", retry_after: str | None = None) -> httpx.Response:
    headers = {"Retry-After": retry_after} if retry_after else {}
    return httpx.Response(status, json={"reason": reason, "detail": "", "accepted": accepted}, headers=headers)


def failure(call: Callable[[], object]) -> PushrailError:
    with pytest.raises(PushrailError) as raised:
        call()
    return raised.value


@pytest.fixture
def delays(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Records the synchronous client's delays, and advances its clock instead of waiting."""
    recorded: list[float] = []
    monkeypatch.setattr(time, "sleep", recorded.append)
    monkeypatch.setattr(time, "monotonic", lambda: sum(recorded))
    return recorded


@pytest.mark.parametrize(
    "first", [httpx.ReadError("lost"), problem(503, "NO_QUORUM", "unknown"), httpx.Response(502, text="<html>")]
)
def test_a_publish_is_repeated_with_its_key_on_the_next_node_which_is_then_kept(first: Reply) -> None:
    nodes = Nodes(first, {"receipt": RECEIPT}, {"receipt": RECEIPT})

    nodes.client.publish("acme", **EVENT)
    nodes.client.publish("acme", **EVENT)

    keys = [body["event"]["idempotency_key"] for body in nodes.bodies()]
    assert nodes.hosts() == "abb"
    assert keys[0] == keys[1] != keys[2]


def test_a_change_is_repeated_with_its_request_id() -> None:
    nodes = Nodes(httpx.ReadError("lost"), {})

    asyncio.run(nodes.async_client.tenants.delete(tenant="acme", cascade=True))

    first, second = (request.url.params for request in nodes.requests)
    assert first == second and first["request_id"] and first["cascade"] == "true"


@pytest.mark.parametrize("last", [httpx.ReadError("lost"), problem(503, "NO_QUORUM", "unknown"), httpx.Response(504)])
def test_a_write_without_a_key_is_repeated_only_while_it_certainly_had_no_effect(last: Reply) -> None:
    nodes = Nodes(httpx.ConnectError("refused"), problem(503, "NODE_BUSY"), last)

    error = failure(lambda: nodes.client.api_keys.create(role="reader"))

    assert (nodes.hosts(), error.accepted) == ("aba", "unknown")


@pytest.mark.parametrize("reply", [problem(404, "TENANT_NOT_FOUND"), problem(429, "LIMIT_REACHED")])
def test_a_permanent_error_is_not_retried(reply: Reply) -> None:
    nodes = Nodes(reply)

    assert failure(lambda: nodes.client.publish("acme", **EVENT)).accepted == "no"


def test_an_error_covers_earlier_attempts_and_survives_pickling() -> None:
    nodes = Nodes(httpx.ReadError("lost"), problem(401, "API_KEY_INVALID"))

    error = pickle.loads(pickle.dumps(failure(lambda: nodes.client.publish("acme", **EVENT))))

    assert (error.reason, error.accepted, error.status) == ("API_KEY_INVALID", "unknown", 401)
    assert error.idempotency_key == nodes.bodies()[0]["event"]["idempotency_key"]


def test_delays_grow_until_the_time_limit(delays: list[float]) -> None:
    nodes = Nodes(*[httpx.ConnectError("refused")] * 100)

    error = failure(lambda: nodes.client.publish("acme", **EVENT))

    assert (error.reason, error.accepted) == ("UNREACHABLE", "no")
    assert delays[0] <= 0.05 and 1 <= delays[-1] <= max(delays) <= 2 and 28 <= sum(delays) < 30


def test_a_node_that_is_down_is_retried_and_does_not_hide_a_tls_mistake(delays: list[float]) -> None:
    expired = httpx.ConnectError("")
    expired.__cause__ = ssl.SSLCertVerificationError("certificate has expired")
    nodes = Nodes(expired, *[httpx.ConnectError("refused")] * 100)

    error = failure(lambda: nodes.client.publish("acme", **EVENT))

    assert nodes.hosts().startswith("abbb") and "refused" in error.message and "expired" in error.message


def test_retry_after_is_honoured_unless_it_exceeds_the_time_limit(delays: list[float]) -> None:
    nodes = Nodes(problem(429, "QUOTA_EXCEEDED", retry_after="7"), problem(429, "DISK_RESERVE", retry_after="30"))

    error = failure(lambda: nodes.client.publish("acme", **EVENT))

    assert [int(delay) for delay in delays] == [7]
    assert (error.reason, error.retry_after) == ("DISK_RESERVE", 30)


def test_both_clients_leave_a_node_that_hangs() -> None:
    released = threading.Event()

    class Hanging(Handler):
        def do_POST(self) -> None:
            released.wait()

    class Healthy(Handler):
        def do_POST(self) -> None:
            self.body()
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"receipt": RECEIPT}).encode())

    async def publish(servers: list[str]) -> str:
        async with AsyncPushrail(servers, attempt_timeout=0.3) as client:
            return (await client.publish("acme", **EVENT))["event"]

    with serve(Hanging) as hanging, serve(Healthy) as healthy:
        servers = [hanging.address, healthy.address]
        try:
            with Pushrail(servers, attempt_timeout=0.3) as client:
                assert client.publish("acme", **EVENT)["event"] == asyncio.run(publish(servers)) == "evt_1"
        finally:
            released.set()


def test_threads_queue_for_a_connection_within_their_time_limit() -> None:
    gate = threading.Barrier(21, timeout=PATIENCE_SECONDS)

    def respond(_: httpx.Request) -> httpx.Response:
        gate.wait()
        gate.wait()
        return httpx.Response(200, json={"receipt": RECEIPT})

    client = Pushrail("a", http_client=httpx.Client(transport=httpx.MockTransport(respond)))
    with ThreadPoolExecutor(20) as threads:
        for _ in range(2):
            receipts = threads.map(lambda number: client.publish(number % 2, **EVENT), range(20))
            gate.wait()
            error = failure(lambda: client.publish("acme", timeout=0.05, **EVENT))
            gate.wait()

            assert "before the request was sent" in error.message and len(list(receipts)) == 20


def test_the_threads_of_a_slow_tenant_leave_room_for_others() -> None:
    gate = threading.Barrier(16, timeout=PATIENCE_SECONDS)

    def respond(request: httpx.Request) -> httpx.Response:
        if "slow" in request.url.path:
            gate.wait()
            gate.wait()
        return httpx.Response(200, json={"receipt": RECEIPT})

    client = Pushrail("a", http_client=httpx.Client(transport=httpx.MockTransport(respond)))
    with ThreadPoolExecutor(15) as threads:
        threads.map(lambda _: client.publish("slow", **EVENT), range(15))
        gate.wait()
        [result] = client.publish_batch("slow", [EVENT], timeout=0.05)
        client.publish("acme", **EVENT)
        gate.wait()

    assert "before the request was sent" in str(result.error)


def test_a_long_poll_gets_more_time() -> None:
    nodes = Nodes({"events": []})

    list(nodes.client.events.list(tenant="acme", wait="30s"))

    assert nodes.requests[0].extensions["timeout"]["read"] == 36


def test_reads_carry_the_newest_token_unless_they_choose_a_level() -> None:
    nodes = Nodes({"receipt": RECEIPT}, {"token": "tok_1"}, {}, {})
    nodes.client.publish("acme", **EVENT)
    nodes.client.tenants.create(tenant="acme")

    nodes.client.tenants.get(tenant="acme")
    nodes.client.tenants.get(tenant="acme", consistency="local")

    assert [request.url.query for request in nodes.requests[2:]] == [
        b"consistency.at_least=tok_2",
        b"consistency=local",
    ]


def test_both_iterators_continue_past_empty_pages() -> None:
    pages = [([], "1"), ([{"event": "x"}], "2"), ([], "3"), ([{"event": "y"}], "")] * 2
    nodes = Nodes(*({"events": events, "next_page_token": token} for events, token in pages))

    async def read() -> list[str]:
        return [event["event"] async for event in nodes.async_client.events.list(tenant="acme")]

    assert [event["event"] for event in nodes.client.events.list(tenant="acme")] == asyncio.run(read()) == ["x", "y"]
    assert [request.url.params.get("page_token") for request in nodes.requests] == [None, "1", "2", "3"] * 2


def test_a_batch_retries_only_the_events_with_transient_errors(delays: list[float]) -> None:
    def rejected(reason: str, accepted: str = "no") -> dict[str, Any]:
        return {"error": {"reason": reason, "detail": "", "accepted": accepted}}

    accepted = {"accepted": RECEIPT}
    nodes = Nodes(
        {
            "results": [
                accepted,
                rejected("QUOTA_EXCEEDED"),
                rejected("FIELD_INVALID"),
                rejected("NO_QUORUM", "unknown"),
            ]
        },
        {"results": [accepted, rejected("TENANT_NOT_FOUND")]},
    )

    results = nodes.client.publish_batch("acme", [EVENT] * 4)

    first, second = (body["events"] for body in nodes.bodies())
    assert second == [first[1], first[3]] and delays[0] >= 1 and nodes.hosts() == "ab"
    assert [result.error and result.error.accepted for result in results] == [None, None, "no", "unknown"]


def test_a_batch_sends_no_further_events_after_a_request_has_run_out_of_time(delays: list[float]) -> None:
    nodes = Nodes(*[httpx.ReadError("lost")] * 100)

    results = nodes.client.publish_batch("acme", [EVENT] * 501)

    assert [result.error and result.error.accepted for result in results] == ["unknown"] * 500 + ["no"]
    assert sum(delays) < 30


def test_a_count_yields_each_of_its_parts() -> None:
    nodes = Nodes({"next_page_token": "1"}, {"next_page_token": ""})

    assert len(list(nodes.client.dead_letters.count(tenant="acme", destination="hook"))) == 2


@pytest.mark.parametrize("tenant", [None, "", ".", ".."])
def test_an_id_that_would_address_another_object_is_rejected(tenant: Any) -> None:
    assert failure(lambda: list(Nodes().client.destinations.list(tenant=tenant))).field == "tenant"


def test_an_ambiguous_event_is_rejected_before_anything_is_sent() -> None:
    client = Nodes().client

    assert failure(lambda: client.publish_batch("acme", [EVENT, {**EVENT, "payload": "1"}])).field == "data"
    assert failure(lambda: client.publish("acme", type="a", data=1, time=datetime(2026, 1, 1))).field == "time"


@pytest.mark.parametrize("tenant", [None, ""])
def test_an_unset_tenant_does_not_widen_a_call_to_all_tenants(tenant: Any) -> None:
    client = Nodes().client

    assert failure(lambda: list(client.changes.list(tenant=tenant))).field == "tenant"
    assert failure(lambda: client.stats.get(tenant=tenant)).field == "tenant"
    assert failure(lambda: client.tenants.create(tenant=tenant)).field == "tenant"


@pytest.mark.parametrize("value", [object(), Decimal("NaN"), float("nan"), "\ud800"])
def test_a_value_that_is_not_json_raises_the_clients_error(value: Any) -> None:
    client = Nodes().client

    assert failure(lambda: client.publish("acme", type="a", data={"value": value})).field == "data"
    assert failure(lambda: client.publish("acme", type="a", data=1, attributes={"value": value})).field == "event"
    assert failure(lambda: client.tenants.create(tenant="acme", display_name=value)).field == "request"
