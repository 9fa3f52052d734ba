// Tests failover, retries, tokens and pages against servers that fail in scripted ways.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Pushrail } from "pushrail";
import { collect, drop, fails, fakeNode, hang, json, problem, stoppedNode } from "./support.js";

const EVENT = { type: "order.paid", data: 1 };
const published = (token = "tok_1") => json({ receipt: { event: "evt_1", token } });

test("a publish moves past failed nodes with one key, and the client stays on the node that responded", async (t) => {
  const replies = [drop, hang, problem(503, "NO_QUORUM", "unknown"), json({}, 502), published()];
  const nodes = await Promise.all(replies.map((reply) => fakeNode(t, reply)));
  const servers = [await stoppedNode(t), ...nodes.map((node) => node.address)];
  const client = new Pushrail({ servers, attemptTimeout: 1000 });

  assert.equal((await client.publish("acme", EVENT)).event, "evt_1");
  await client.publish("acme", EVENT);

  const keys = nodes.flatMap((node) => node.requests.map(({ body }) => JSON.parse(body).event.idempotency_key));
  assert.deepEqual(keys.slice(0, -1), Array(5).fill(keys[0]));
  assert.notEqual(keys[5], keys[0]);
});

test("a change is retried with the same generated request ID, in the body or in the query", async (t) => {
  const node = await fakeNode(t, drop, json({}), drop, json({}));
  const client = new Pushrail({ servers: node.address });

  await client.tenants.create({ tenant: "acme" });
  await client.tenants.delete({ tenant: "acme" });

  const ids = node.requests.map(({ url, body }) => url.searchParams.get("request_id") ?? JSON.parse(body).request_id);
  assert.deepEqual(ids, [ids[0], ids[0], ids[2], ids[2]]);
  assert.notEqual(ids[0], ids[2]);
});

test("a write without a request ID is retried only if it certainly had no effect", async (t) => {
  for (const reply of [drop, problem(503, "NO_QUORUM", "unknown"), json({}, 504)]) {
    const node = await fakeNode(t, problem(503, "NODE_BUSY", "no"), reply, json({}));
    const client = new Pushrail({ servers: [await stoppedNode(t), node.address] });
    await fails(client.apiKeys.create({ role: "reader" }), { accepted: "unknown" });
    assert.equal(node.requests.length, 2);
  }
});

test("a permanent error is not retried, and does not hide an earlier attempt's unknown outcome", async (t) => {
  const node = await fakeNode(t, problem(429, "LIMIT_REACHED", "no"), drop, problem(403, "NOT_ALLOWED", "no"));
  const client = new Pushrail({ servers: node.address });

  await fails(client.publish("acme", EVENT), { reason: "LIMIT_REACHED", accepted: "no", status: 429 });
  const call = client.publish("acme", { ...EVENT, idempotency_key: "k" });
  await fails(call, { reason: "NOT_ALLOWED", accepted: "unknown", idempotencyKey: "k" });
  assert.equal(node.requests.length, 3);
});

test("Retry-After delays the retry, or fails the call at once if it exceeds the timeout", async (t) => {
  const quota = (seconds: number) => problem(429, "QUOTA_EXCEEDED", "no", { "retry-after": seconds });
  const node = await fakeNode(t, quota(1), published(), quota(3600));
  const client = new Pushrail({ servers: node.address });

  await client.publish("acme", EVENT);
  assert.ok(node.requests[1].at - node.requests[0].at >= 1000);
  await fails(client.publish("acme", EVENT), { reason: "QUOTA_EXCEEDED", retryAfter: 3_600_000 });
});

test("a call ends at its timeout, or when its signal is aborted", async (t) => {
  const controller = new AbortController();
  const node = await fakeNode(t, () => controller.abort(), hang);
  const client = new Pushrail({ servers: node.address });
  const { signal } = controller;

  await fails(client.publish("acme", EVENT, { signal }), { reason: "CANCELLED", accepted: "unknown" });
  await fails(client.publish("acme", EVENT, { signal }), { reason: "CANCELLED", accepted: "no" });
  await fails(client.publish("acme", EVENT, { timeout: 100 }), { reason: "UNREACHABLE", accepted: "unknown" });
  await fails(client.tenants.get({ tenant: "acme" }, { timeout: 100 }), { reason: "UNREACHABLE", accepted: "no" });
});

test("a response that does not come from the API is an error", async (t) => {
  const node = await fakeNode(t, (response) => response.end("<html>"), json({}), json({}, 302, { location: "/" }));
  const client = new Pushrail({ servers: node.address });

  for (let i = 0; i < 3; i++) await fails(client.publish("acme", EVENT), { reason: "UNEXPECTED_RESPONSE" });
  assert.equal(node.requests.length, 3);
});

test("a read has the newest token of the client's writes, unless it chooses a level", async (t) => {
  const [older, newer] = ["tok_0000000000000001000000000000p", "tok_00000000000000010000000000010"];
  const node = await fakeNode(t, published(older), json({ token: newer }), published(older), json({}));
  const client = new Pushrail({ servers: node.address });

  await client.publish("acme", EVENT);
  await client.tenants.create({ tenant: "acme" });
  await client.publish("acme", EVENT);
  await client.tenants.get({ tenant: "acme" });
  await client.tenants.get({ tenant: "acme", consistency: "local" });

  const queries = node.requests.slice(3).map(({ url }) => url.search);
  assert.deepEqual(queries, [`?consistency.at_least=${newer}`, "?consistency=local"]);
});

test("a list continues past empty pages and failed requests", async (t) => {
  const page = (events: string[], next: string | null) =>
    json({ events: events.map((event) => ({ event })), next_page_token: next });
  const node = await fakeNode(t, page([], "a"), page(["1"], "b"), drop, page([], "c"), page(["2"], null));

  const events = await collect(new Pushrail({ servers: node.address }).events.list({ tenant: "acme" }));

  assert.deepEqual(events, [{ event: "1" }, { event: "2" }]);
  const tokens = node.requests.map(({ url }) => url.searchParams.get("page_token"));
  assert.deepEqual(tokens, [null, "a", "b", "b", "c"]);
});

test("a batch retries only the events whose errors are transient", async (t) => {
  const accepted = (event: string) => ({ accepted: { event } });
  const error = (reason: string, accepted: string) => ({ error: { reason, accepted, detail: reason } });
  const first = [accepted("a"), error("NO_QUORUM", "unknown"), error("FIELD_INVALID", "no")];
  const node = await fakeNode(t, json({ results: first }), drop, json({ results: [accepted("b")] }));

  const results = await new Pushrail({ servers: node.address }).publishBatch("acme", [EVENT, EVENT, EVENT]);

  const outcomes = results.map((result) => result.receipt?.event ?? result.error?.reason);
  assert.deepEqual(outcomes, ["a", "b", "FIELD_INVALID"]);
  const [all, ...retries] = node.requests.map(({ body }) => JSON.parse(body).events);
  assert.deepEqual(retries, [[all[1]], [all[1]]]);
});

test("a batch sends no further events after a request has run out of time", async (t) => {
  const node = await fakeNode(t, problem(503, "NO_QUORUM", "unknown", { "retry-after": 3600 }));

  const results = await new Pushrail({ servers: node.address }).publishBatch("acme", Array(501).fill(EVENT));

  assert.deepEqual([results[499].error?.accepted, results[500].error?.accepted], ["unknown", "no"]);
  assert.equal(node.requests.length, 1);
});

test("invalid arguments are rejected before anything is sent", async (t) => {
  const node = await fakeNode(t, json({}));
  const client = new Pushrail({ servers: node.address });

  for (const servers of ["", [], "ftp://node", "http://user:secret@node"]) {
    assert.throws(() => new Pushrail({ servers }), { field: "servers" });
  }
  assert.throws(() => new Pushrail({ servers: node.address, apiKey: "a\nb" }), { field: "apiKey" });
  await fails(client.destinations.delete({ tenant: "acme", destination: ".." }), { field: "destination" });
  await fails(client.publish("acme", { type: "a", data: 1n }), { field: "data" });
  await fails(client.publish("acme", { ...EVENT, deliver_at: new Date("soon") }), { field: "deliver_at" });
  // @ts-expect-error A tenant's ID is a string.
  await fails(client.publish(42, EVENT), { message: "tenant: must be a string, got 42 (number)" });
  // @ts-expect-error An event needs a payload.
  await fails(client.publish("acme", { type: "a" }), { field: "data" });
  // @ts-expect-error The request needs a tenant.
  await fails(client.routes.create({ destination: "orders" }), { field: "tenant" });
  assert.equal(node.requests.length, 0);
});

test("an unset tenant does not widen a call to all tenants", async () => {
  const client = new Pushrail({ servers: "node", fetch: async () => Response.json({ destinations: [] }) });

  for (const tenant of [undefined, null, ""] as string[]) {
    await fails(collect(client.destinations.list({ tenant })), { field: "tenant" });
    await fails(client.events.get({ tenant, event: "evt_1" }), { field: "tenant" });
    await fails(client.stats.get({ tenant }), { field: "tenant" });
    await fails(client.tenants.create({ tenant }), { field: "tenant" });
  }
  assert.deepEqual(await collect(client.destinations.list()), []);
});

test("an unset destination warns that it widens a replay", async (t) => {
  const client = new Pushrail({ servers: "node", fetch: async () => Response.json({}) });
  const warn = t.mock.method(console, "warn", () => {});

  await client.deliveries.replay({ tenant: "acme", destination: undefined });
  await client.deliveries.replay({ tenant: "acme" });

  assert.equal(warn.mock.callCount(), 1);
});
