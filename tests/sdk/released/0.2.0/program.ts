// An application written for version 0.2.0 of the SDK. Do not edit it: later versions must run it unchanged.

import assert from "node:assert/strict";
import { on, once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import {
  type BatchResult,
  type CallOptions,
  type ClientOptions,
  type NewEvent,
  Pushrail,
  PushrailError,
  type Receipt,
  type Schemas,
  type VerifiedWebhook,
  type VerifyOptions,
  type Violation,
  verifyWebhook,
  type WebhookHeaders,
} from "pushrail";

const servers = process.env.TEST_SERVERS ?? "";
const options: ClientOptions = { servers: servers.split(","), timeout: 60_000, attemptTimeout: 10_000 };
const client = new Pushrail(options);
const tenant = "acme";
const hook = { tenant, destination: "hook" };

const receiver = createServer(async (request, response) => {
  receiver.emit("webhook", await text(request), request.headers);
  response.end();
});
const webhooks = on(receiver, "webhook");

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

async function configure(url: string): Promise<string> {
  const request: Schemas["CreateTenantRequest"] = { tenant, quota: { events_per_second: 1000 } };
  const stored = (await client.tenants.create(request)).tenant;
  assert.ok(stored);
  assert.ok((await client.tenants.create({ tenant, if_not_exists: true })).existed);
  await client.tenants.update({ tenant, version: stored.version, display_name: "Acme" });
  assert.ok((await collect(client.tenants.list())).some((one) => one.display_name === "Acme"));
  await client.eventTypes.create({ event_type: "order.paid", description: "An order was paid." });
  await client.eventTypes.import({ document: { event_types: [{ event_type: "order.sent" }] } });
  assert.equal((await collect(client.eventTypes.list())).length, 2);
  const created = await client.destinations.create({ ...hook, kind: "webhook", settings: { url } });
  await client.routes.create({ ...hook, route: "orders", patterns: ["order.*"] });
  assert.equal((await collect(client.routes.list({ tenant })))[0].route, "orders");
  return String(created.credential_object?.secret);
}

async function deliver(secret: string): Promise<void> {
  const event: NewEvent = {
    type: "order.paid",
    data: { order: 17 },
    idempotency_key: "order-17",
    attributes: { region: "eu" },
    ordering_key: "17",
    time: new Date(),
    expires_at: new Date(Date.now() + 3_600_000).toISOString(),
  };
  const receipt: Receipt = await client.publish(tenant, event);
  assert.deepEqual([receipt.duplicate, (await client.publish(tenant, event)).duplicate], [false, true]);
  const [body, headers]: [string, WebhookHeaders] = (await webhooks.next()).value;
  const verify: VerifyOptions = { tolerance: 120_000, headerPrefix: "webhook-" };
  const verified: VerifiedWebhook = await verifyWebhook([secret], body, headers, verify);
  assert.equal(verified.id, receipt.event);
  await assert.rejects(verifyWebhook(secret, "changed", headers), { reason: "SIGNATURE_INVALID" });
  const since = new Date(Date.now() - 3_600_000).toISOString();
  const attempts = client.attempts.list({ tenant, order: "oldest_first", by_record: true, since, wait: "10s" });
  for await (const attempt of attempts) {
    assert.equal(attempt.event, receipt.event);
    break;
  }
  assert.equal((await client.events.explain({ tenant, event: receipt.event })).deliveries.length, 1);
  assert.equal((await collect(client.events.list({ tenant, attributes: { region: "eu" } }))).length, 1);
  assert.equal((await client.events.replay({ ...hook, event: receipt.event })).results.length, 1);
  assert.equal((await webhooks.next()).value[0], body);
}

async function publishBatch(): Promise<void> {
  const { secret } = await client.apiKeys.create({ api_key: "shop", role: "publisher", tenant });
  const publisher = new Pushrail({ servers, apiKey: secret, fetch: (url, init) => fetch(url, init) });
  const invalid: NewEvent = { type: "a b", data: 1, idempotency_key: "bad" };
  const file: NewEvent = { type: "file", payload: new Uint8Array([0, 255]), content_type: "image/png" };
  const results: BatchResult[] = await publisher.publishBatch(tenant, [file, invalid]);
  assert.ok(results[0].receipt?.event && results[0].idempotency_key);
  assert.equal(results[1].error?.reason, "FIELD_INVALID");
  await client.apiKeys.revoke({ api_key: "shop" });
  const pages = await collect(client.events.list({ tenant, page_size: 1 }).pages());
  assert.equal(pages.flatMap((page) => page.events).length, 2);

  const error: unknown = await client.publish(tenant, invalid).catch((error) => error);
  assert.ok(error instanceof PushrailError);
  const violations: readonly Violation[] = error.violations;
  assert.deepEqual(
    [error.reason, error.field, error.accepted, error.status, error.idempotencyKey, violations.length],
    ["FIELD_INVALID", "event_type", "no", 400, "bad", 1],
  );
  assert.ok(error.message && !error.retryAfter);
  const aborted: CallOptions = { signal: AbortSignal.abort(), timeout: 1000 };
  await assert.rejects(client.tenants.get({ tenant }, aborted), { reason: "CANCELLED" });
}

async function operate(): Promise<void> {
  await client.destinations.pause(hook);
  const { event } = await client.publish(tenant, { type: "order.sent", payload: "{}" });
  assert.equal((await client.events.get({ tenant, event })).event?.payload?.text, "{}");
  assert.ok((await collect(client.deliveries.list({ tenant }))).some((one) => one.event === event));
  const { destination } = await client.destinations.resume(hook);
  assert.ok(destination);
  assert.ok((await client.destinations.rotateCredential({ ...hook, version: destination.version })).credential_object);
  assert.ok(!(await client.destinations.test(hook)).failure);
  const { job } = await client.deliveries.recover(hook);
  assert.ok(job && (await client.deadLetters.getJob({ tenant, job: job.job })).job);
  assert.deepEqual(await collect(client.deadLetters.list({ tenant })), []);
  assert.equal((await collect(client.deadLetters.count(hook))).length, 1);
  assert.ok((await collect(client.changes.list({ tenant }))).length);
  assert.ok((await client.kinds.list()).kinds.some((one) => one.kind === "webhook"));
  assert.equal((await client.cluster.status()).members.length, 3);
  await client.stats.get({ tenant });
  await client.portal.getSettings();
  await client.issuer.get();
  const link = { base_url: "https://events.example.com", embed_origins: ["https://example.com"] };
  assert.ok((await client.portalLink(tenant, link)).url.startsWith("https://events.example.com/"));
  await client.routes.delete({ tenant, route: "orders" });
  await client.tenants.delete({ tenant, cascade: true });
}

await once(receiver.listen(0, "127.0.0.1"), "listening");
await deliver(await configure(`http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`));
await publishBatch();
await operate();
receiver.close();
console.log("the program for 0.2.0 passed");
