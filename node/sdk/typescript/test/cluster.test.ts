// Tests the client against the three nodes whose HTTPS addresses are in `TEST_SERVERS`.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { type TestContext, test } from "node:test";
import { Pushrail, type Schemas, verifyWebhook, type WebhookHeaders } from "pushrail";
import { collect, fails, fakeNode } from "./support.js";

const servers = (process.env.TEST_SERVERS ?? "").split(",");

// The client sends each request to the next node, so that no read goes to the node that received the previous write.
let turn = 0;
const client = new Pushrail({
  servers,
  fetch: (url, init) => fetch(String(url).replace(servers[0], servers[turn++ % servers.length]), init),
});

async function newTenant(fields: Schemas["CreateTenantRequest"] = {}): Promise<string> {
  const tenant = randomUUID();
  await client.tenants.create({ tenant, ...fields });
  return tenant;
}

async function newWebhook(t: TestContext, tenant: string) {
  let deliver = (_: WebhookHeaders) => {};
  const headers = new Promise<WebhookHeaders>((resolve) => {
    deliver = resolve;
  });
  const receiver = await fakeNode(t, (response) => {
    deliver(response.req.headers);
    response.end();
  });
  const settings = { url: `http://${receiver.address}/` };
  const created = await client.destinations.create({ tenant, destination: "hook", kind: "webhook", settings });
  await client.routes.create({ tenant, destination: "hook", pattern: "order.*" });
  return { headers, requests: receiver.requests, secret: String(created.credential_object?.secret) };
}

test("a published event can be read on another node, and arrives with a valid signature", async (t) => {
  const tenant = await newTenant();
  const webhook = await newWebhook(t, tenant);
  const attributes = { customer: "a&b ü" };
  const event = { type: "order.paid", data: { name: "Zoë" }, attributes, idempotency_key: "k", time: new Date() };

  const receipt = await client.publish(tenant, event);

  assert.equal((await client.events.explain({ event: receipt.event })).deliveries.length, 1);
  const found = await collect(client.events.list({ tenant, attributes, event_types: ["a.b", "order.*"] }));
  assert.equal(found[0].event, receipt.event);
  assert.equal((await client.publish(tenant, event)).duplicate, true);
  const headers = await webhook.headers;
  assert.equal(webhook.requests[0].body, '{"name":"Zoë"}');
  await verifyWebhook(webhook.secret, webhook.requests[0].body, headers);
  const counts = await collect(client.deadLetters.count({ tenant, destination: "hook" }));
  assert.equal(counts.length, 1);
});

test("a binary payload is stored unchanged", async () => {
  const tenant = await newTenant();
  const payload = Buffer.from([0, 255, 128]);

  const { event } = await client.publish(tenant, { type: "a", payload, content_type: "application/octet-stream" });

  assert.deepEqual((await client.events.get({ tenant, event })).event?.payload, { base64: "AP+A", text: null });
});

test("a batch is split by count and size, and an invalid event fails alone", async () => {
  const tenant = await newTenant();
  const events = Array.from({ length: 530 }, (_, n) => ({ type: "a", data: n < 505 ? n : "x".repeat(200_000) }));
  events[7].type = "not a type";

  const results = await client.publishBatch(tenant, events);

  const { reason, field, accepted } = results[7].error ?? {};
  assert.deepEqual([reason, field, accepted], ["FIELD_INVALID", "event_type", "no"]);
  const listed = await collect(client.events.list({ tenant, order: "oldest_first", page_size: 100 }));
  const ids = results.flatMap((result) => result.receipt?.event ?? []);
  assert.equal(ids.length, 529);
  assert.deepEqual(listed.map(({ event }) => event).sort(), ids.sort());
});

test("publishing waits for the tenant's quota", async () => {
  const tenant = await newTenant({ quota: { events_per_second: 2 } });
  const event = { type: "a", data: null };

  const results = await client.publishBatch(tenant, Array(4).fill(event));
  results.push(...(await client.publishBatch(tenant, [event, event])));
  await client.publish(tenant, event);

  assert.ok(results.every((result) => result.receipt));
  assert.equal((await collect(client.events.list({ tenant }))).length, 7);
});

test("errors name the reason, the field and the outcome", async () => {
  const tenant = await newTenant();

  await fails(client.publish("missing", { type: "a", data: 1 }), { reason: "TENANT_NOT_FOUND", accepted: "no" });
  await fails(client.publish(tenant, { type: "a b", data: 1 }), { field: "event_type", status: 400 });
  await fails(client.tenants.delete({ tenant, version: 99 }), { reason: "VERSION_MOVED", accepted: "no" });
  await client.tenants.delete({ tenant });
  await fails(client.tenants.get({ tenant }), { reason: "TENANT_NOT_FOUND" });
});

test("a portal link is an absolute URL", async () => {
  const { url } = await client.portalLink(await newTenant(), { embed_origins: ["https://app.example.com"] });

  assert.ok(url.startsWith(`${servers[0]}/`), url);
});

test("event types are imported from a document", async () => {
  const document = { openapi: "3.1.0", webhooks: { "cart.left": { post: { description: "A cart was left." } } } };

  await client.eventTypes.import({ document });
  await client.eventTypes.import({ document: '[{"event_type": "json"}]' });
  await client.eventTypes.import({ document: Buffer.from("- event_type: yaml") });

  const names = (await collect(client.eventTypes.list())).map((type) => type.event_type);
  assert.deepEqual(names, ["cart.left", "json", "yaml"]);
});

test("the types accept the requests that the API accepts", async () => {
  const { tenant, version, labels } = (await client.tenants.create({ tenant: "typed", labels: { plan: "pro" } }))
    .tenant;
  const changes: Schemas["UpdateTenantRequest"] = { labels: { labels: { plan: "free" } } };
  changes.version = version;

  const updated = await client.tenants.update({ tenant, ...changes });

  assert.deepEqual([labels, updated.tenant.labels], [{ plan: "pro" }, { plan: "free" }]);
  // @ts-expect-error An update needs a version.
  await fails(client.tenants.update({ tenant, display_name: "A" }), { field: "version" });
  // @ts-expect-error The field does not exist.
  await fails(client.tenants.update({ tenant, version, name: "A" }), { field: "name" });
});

test("a TLS mistake fails a call once every node has shown it", async () => {
  const { failures, failovers } = JSON.parse(process.env.TEST_TLS_CASES ?? "");
  const connect = (servers: string) => new Pushrail({ servers, timeout: 60_000 });
  const event = { type: "a", data: 1 };

  for (const { servers, message, ...fields } of failures) {
    const [start, expected] = [performance.now(), { ...fields, message: new RegExp(message) }];
    await assert.rejects(connect(servers).publish("acme", event), expected);
    const [{ error }] = await connect(servers).publishBatch("acme", [event]);
    await assert.rejects(Promise.reject(error), expected);
    assert.ok(performance.now() - start < 50_000);
  }
  for (const servers of failovers) await connect(servers).apiKeys.create({ api_key: randomUUID(), role: "admin" });
});
