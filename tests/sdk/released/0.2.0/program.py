"""An application written for version 0.2.0 of the SDK. Do not edit it: later versions must run it unchanged."""

import asyncio
import os
import queue
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer

import httpx
from pushrail import (
    AsyncPages,
    AsyncPushrail,
    BatchResult,
    NewEvent,
    Pages,
    Pushrail,
    PushrailError,
    VerifiedWebhook,
    verify_webhook,
)
from pushrail.types import ListTenantsResponse, Receipt, Tenant

SERVERS = os.environ["TEST_SERVERS"]
webhooks: queue.Queue[tuple[bytes, dict[str, str]]] = queue.Queue()


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        webhooks.put((self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers)))
        self.send_response_only(204)
        self.end_headers()


def configure(client: Pushrail, url: str) -> str:
    tenant = client.tenants.create(tenant="acme", quota={"events_per_second": 1000})["tenant"]
    assert tenant and client.tenants.create(tenant="acme", if_not_exists=True)["existed"]
    client.tenants.update(tenant="acme", version=tenant["version"], display_name="Acme")
    tenants: Pages[ListTenantsResponse, Tenant] = client.tenants.list()
    assert "Acme" in [one["display_name"] for one in tenants]
    client.event_types.create(event_type="order.paid", description="An order was paid.")
    client.event_types.import_(document={"event_types": [{"event_type": "order.sent"}]})
    assert [one["event_type"] for one in client.event_types.list()] == ["order.paid", "order.sent"]
    created = client.destinations.create(tenant="acme", destination="hook", kind="webhook", settings={"url": url})
    client.routes.create(tenant="acme", route="orders", destination="hook", patterns=["order.*"])
    assert [route["route"] for route in client.routes.list(tenant="acme")] == ["orders"]
    assert created["credential_object"]
    return str(created["credential_object"]["secret"])


def deliver(client: Pushrail, secret: str) -> None:
    event: NewEvent = {
        "type": "order.paid",
        "data": {"order": 17},
        "idempotency_key": "order-17",
        "attributes": {"region": "eu"},
        "ordering_key": "17",
        "time": datetime.now(UTC),
        "expires_at": datetime.now(UTC) + timedelta(hours=1),
    }
    receipt: Receipt = client.publish("acme", timeout=30, **event)
    assert not receipt["duplicate"] and client.publish("acme", **event)["duplicate"]
    body, headers = webhooks.get(timeout=60)
    verified: VerifiedWebhook = verify_webhook([secret], body, headers, tolerance=120, header_prefix="webhook-")
    assert verified.id == receipt["event"] and verified.timestamp.tzinfo
    try:
        verify_webhook(secret, b"changed", headers)
        raise AssertionError("a changed body was accepted")
    except PushrailError as error:
        assert error.reason == "SIGNATURE_INVALID"
    since = (datetime.now(UTC) - timedelta(hours=1)).isoformat()
    attempts = client.attempts.list(tenant="acme", order="oldest_first", by_record=True, since=since, wait="10s")
    assert next(iter(attempts))["event"] == receipt["event"]
    assert len(client.events.explain(tenant="acme", event=receipt["event"])["deliveries"]) == 1
    assert len(list(client.events.list(tenant="acme", attributes={"region": "eu"}))) == 1
    assert len(client.events.replay(tenant="acme", event=receipt["event"], destination="hook")["results"]) == 1
    assert webhooks.get(timeout=60)[0] == body


def publish_batch(client: Pushrail) -> None:
    secret = client.api_keys.create(api_key="shop", role="publisher", tenant="acme")["secret"]
    with httpx.Client() as http:
        publisher = Pushrail(SERVERS, api_key=secret, http_client=http)
        results: list[BatchResult] = publisher.publish_batch(
            "acme", [{"type": "file", "payload": b"\0\xff", "content_type": "image/png"}, {"type": "a b", "data": 1}]
        )
        publisher.close()
        assert not http.is_closed
    assert results[0].receipt and results[0].idempotency_key
    assert results[1].error and results[1].error.reason == "FIELD_INVALID"
    client.api_keys.revoke(api_key="shop")
    assert sum(len(page["events"]) for page in client.events.list(tenant="acme", page_size=1).pages()) == 2
    try:
        client.publish("acme", type="a b", data=1, idempotency_key="bad")
        raise AssertionError("an invalid type was accepted")
    except PushrailError as error:
        assert (error.reason, error.field, error.accepted, error.status) == ("FIELD_INVALID", "event_type", "no", 400)
        assert error.message and error.violations and error.retry_after is None and error.idempotency_key == "bad"


def operate(client: Pushrail) -> None:
    client.destinations.pause(tenant="acme", destination="hook")
    waiting = client.publish("acme", type="order.sent", payload="{}")
    assert waiting["event"] in [one["event"] for one in client.deliveries.list(tenant="acme")]
    destination = client.destinations.resume(tenant="acme", destination="hook")["destination"]
    assert destination
    rotated = client.destinations.rotate_credential(tenant="acme", destination="hook", version=destination["version"])
    assert rotated["credential_object"]
    assert not client.destinations.test(tenant="acme", destination="hook")["failure"]
    job = client.deliveries.recover(tenant="acme", destination="hook")["job"]
    assert job and client.dead_letters.get_job(tenant="acme", job=job["job"])["job"]
    assert list(client.dead_letters.list(tenant="acme")) == []
    assert len(list(client.dead_letters.count(tenant="acme", destination="hook"))) == 1
    assert list(client.changes.list(tenant="acme"))
    assert "webhook" in [kind["kind"] for kind in client.kinds.list()]
    assert len(client.cluster.status()["members"]) == 3
    client.stats.get(tenant="acme")
    client.portal.get_settings()
    client.issuer.get()
    link = client.portal_link("acme", base_url="https://events.example.com", embed_origins=["https://example.com"])
    assert link["url"].startswith("https://events.example.com/")


async def use_async_client() -> None:
    async with AsyncPushrail(SERVERS) as client:
        receipts = await asyncio.gather(*(client.publish("acme", type="note", data=n) for n in range(3)))
        assert (await client.events.get(tenant="acme", event=receipts[0]["event"]))["event"]
        assert (await client.publish_batch("acme", [{"type": "note", "data": None}]))[0].receipt
        tenants: AsyncPages[ListTenantsResponse, Tenant] = client.tenants.list()
        assert "acme" in [one["tenant"] async for one in tenants]
        assert [page async for page in tenants.pages()]
        assert (await client.portal_link("acme"))["url"]
    async with httpx.AsyncClient() as http:
        client = AsyncPushrail(SERVERS, http_client=http)
        await client.routes.delete(tenant="acme", route="orders")
        await client.tenants.delete(tenant="acme", cascade=True)
        await client.aclose()


receiver = HTTPServer(("127.0.0.1", 0), Receiver)
threading.Thread(target=receiver.serve_forever, daemon=True).start()
with Pushrail(SERVERS.split(","), timeout=60, attempt_timeout=10) as pushrail:
    deliver(pushrail, configure(pushrail, f"http://127.0.0.1:{receiver.server_port}/"))
    publish_batch(pushrail)
    operate(pushrail)
asyncio.run(use_async_client())
print("the program for 0.2.0 passed")
