"""Tests the SDK against three real nodes that require TLS."""

import asyncio
import os
import queue
import re
import time
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest import mock

import pytest
from pushrail import AsyncPushrail, NewEvent, Pushrail, PushrailError, verify_webhook

from cluster import PATIENCE_SECONDS, Cluster, Handler, serve, three_nodes
from tls_cases import tls_cases


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with three_nodes(has_tls=True) as nodes, mock.patch.dict(os.environ, nodes.trust_variables()):
        yield nodes


@pytest.fixture
def client(cluster: Cluster) -> Iterator[Pushrail]:
    with Pushrail(list(map(cluster.url, cluster.http)), api_key=cluster.key) as pushrail:
        yield pushrail


@pytest.fixture
def tenant(client: Pushrail) -> str:
    name = str(uuid.uuid4())
    client.tenants.create(tenant=name)
    return name


def test_a_payload_arrives_unchanged_with_a_valid_signature(client: Pushrail, tenant: str) -> None:
    arrived: queue.Queue[tuple[bytes, dict[str, str]]] = queue.Queue()

    class Receiver(Handler):
        def do_POST(self) -> None:
            arrived.put((self.body(), dict(self.headers)))
            self.send_response(204)
            self.end_headers()

    with serve(Receiver) as hook:
        settings = {"url": f"http://{hook.address}/"}
        created = client.destinations.create(tenant=tenant, destination="hook", kind="webhook", settings=settings)
        client.routes.create(tenant=tenant, destination="hook", patterns=["**"])
        receipt = client.publish(tenant, type="a", payload=b"\xff\0", content_type="image/png", time=datetime.now(UTC))
        body, headers = arrived.get(timeout=PATIENCE_SECONDS)

    assert created["credential_object"]
    (secret,) = created["credential_object"].values()
    assert (body, headers["content-type"]) == (b"\xff\0", "image/png")
    assert verify_webhook(secret, body, headers).id == receipt["event"]


def test_a_large_batch_is_split_and_can_be_listed_at_once(client: Pushrail, tenant: str) -> None:
    events: list[NewEvent] = [{"type": "small", "data": n} for n in range(600)]
    events += [{"type": "large", "data": '"' * 100_000, "attributes": {"size": "large & odd"}} for _ in range(30)]
    events.append({"type": "not a type", "data": None})

    *published, rejected = client.publish_batch(tenant, events)

    listed = {event["event"] for event in client.events.list(tenant=tenant, event_types=["small", "large"])}
    assert listed == {result.receipt and result.receipt["event"] for result in published} and len(listed) == 630
    assert len(list(client.events.list(tenant=tenant, attributes={"size": "large & odd"}))) == 30
    assert rejected.error and (rejected.error.field, rejected.error.accepted) == ("event_type", "no")


def test_a_batch_waits_for_the_tenants_quota(client: Pushrail) -> None:
    client.tenants.create(tenant="limited", quota={"events_per_second": 10})

    results = [result for _ in range(3) for result in client.publish_batch("limited", [{"type": "a", "data": 1}] * 10)]

    assert [result.error for result in results] == [None] * 30


def test_errors_name_the_reason_and_the_field(client: Pushrail, tenant: str) -> None:
    client.publish(tenant, type="a", data=1, idempotency_key="schlüssel")

    with pytest.raises(PushrailError, match="IDEMPOTENCY_KEY_CONFLICT"):
        client.publish(tenant, type="a", data=2, idempotency_key="schlüssel")
    with pytest.raises(PushrailError) as raised:
        client.publish(tenant, type="not a type", data=1)

    error = raised.value
    assert (error.reason, error.field, error.accepted, error.status) == ("FIELD_INVALID", "event_type", "no", 400)


def test_the_asynchronous_client_changes_and_reads_objects(cluster: Cluster, tenant: str) -> None:
    async def run() -> None:
        async with AsyncPushrail(cluster.url(2), api_key=cluster.key) as client:
            receipts = await asyncio.gather(*(client.publish(tenant, type="a", data=n) for n in range(20)))
            for receipt in receipts:
                await client.events.explain(event=receipt["event"])
            assert len([page async for page in client.events.list(tenant=tenant, page_size=7).pages()]) == 3

            stored = (await client.tenants.get(tenant=tenant))["tenant"]
            assert stored
            await client.tenants.update(tenant=tenant, version=stored["version"], display_name="Zoë")
            assert "Zoë" in [one["display_name"] async for one in client.tenants.list()]

            await client.event_types.import_(document={"event_types": [{"event_type": "order.paid"}]})
            assert [one["event_type"] async for one in client.event_types.list()] == ["order.paid"]

            assert (await client.portal_link(tenant))["url"].startswith(f"{cluster.url(2)}/")
            await client.tenants.delete(tenant=tenant, cascade=True)

    asyncio.run(run())


def test_a_burst_of_calls_succeeds(cluster: Cluster, tenant: str) -> None:
    async def run() -> set[str]:
        async with AsyncPushrail(cluster.url(1), api_key=cluster.key, timeout=2 * PATIENCE_SECONDS) as client:
            receipts = await asyncio.gather(*(client.publish(tenant, type="a", data=n) for n in range(600)))
            return {receipt["event"] for receipt in receipts}

    assert len(asyncio.run(run())) == 600


def test_arguments_can_be_python_values(client: Pushrail, cluster: Cluster) -> None:
    key, hour = uuid.uuid4(), timedelta(hours=1)
    since = datetime.now(UTC) - hour

    stored = client.tenants.create(tenant=42, labels={"plan": "pro"}, retention={"events": 48 * hour})["tenant"]
    receipt = client.publish(42, type="a", data=1, idempotency_key=key, attributes={"order": key}, timeout=hour)
    client.destinations.create(tenant=42, destination=key, kind="webhook", settings={"url": cluster.url(1)})
    client.routes.create(tenant=42, destination=key, pattern="b")

    assert stored and stored["retention"] and stored["retention"]["events"] == "172800s"
    assert client.publish("42", type="a", data=1, idempotency_key=str(key), attributes={"order": str(key)})["duplicate"]
    events = client.events.list(tenant=42, since=since, order="oldest_first", wait=timedelta(seconds=1))
    assert next(iter(events))["event"] == receipt["event"]
    assert client.deliveries.backfill(tenant=42, destination=key, since=since)["job"]
    assert client.portal_link(42, ttl=hour)["url"]
    with pytest.raises(PushrailError, match="since: must have a time zone"):
        client.deliveries.backfill(tenant=42, destination=key, since=datetime.now())


def test_a_tls_mistake_fails_a_call_once_every_node_has_shown_it(cluster: Cluster) -> None:
    with tls_cases(cluster) as cases:
        for case in cases["failures"]:
            start = time.monotonic()
            with pytest.raises(PushrailError) as raised:
                Pushrail(case["servers"], timeout=60).publish("acme", type="a", data=1)
            batch = AsyncPushrail(case["servers"], timeout=60).publish_batch("acme", [{"type": "a", "data": 1}] * 501)
            first, *_, last = asyncio.run(batch)

            assert time.monotonic() - start < 50
            for error in (raised.value, first.error):
                assert error and (error.reason, error.accepted) == (case["reason"], case["accepted"])
                assert re.search(case["message"], error.message)
            assert last.error and re.match("not sent.*TLS", last.error.message)
        for servers in cases["failovers"]:
            Pushrail(servers, api_key=cluster.key).api_keys.create(api_key=uuid.uuid4(), role="admin")
            asyncio.run(AsyncPushrail(servers, api_key=cluster.key).api_keys.create(api_key=uuid.uuid4(), role="admin"))


def test_the_examples_in_the_manual_run(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    page = (Path(__file__).parents[3] / "node/sdk/python/README.md").read_text()
    for node in cluster.http:
        page = re.sub(f"(https?://)?10.0.0.{node}:7402", cluster.url(node), page)
    monkeypatch.chdir(cluster.ca_file.parent)
    monkeypatch.setenv("PUSHRAIL_API_KEY", cluster.key)
    cluster.api("tenants", {"tenant": "acme"})
    examples = re.findall("```python\n(.*?)```", page, re.DOTALL)

    exec("\n".join(examples), {})

    assert len(cluster.api("tenants/acme/events?consistency=linearizable")["events"]) == 5
