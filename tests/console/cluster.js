// Starts receivers, an SMTP server and three nodes that require API keys. They exit with this process, even if it is killed.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes, randomInt } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { startMailServer } from "./mail.js";

export const PATIENCE_MS = 45_000;
export const ADMIN = randomBytes(24).toString("hex");
/** Markup that adds an element to the page unless it is escaped. */
export const MARKUP = `"'></pre></textarea><img id="injected" src=x>`;

const children = [];
const servers = [];

/** Repeats a check until it passes. */
export async function eventually(check) {
  const end = Date.now() + PATIENCE_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > end) throw error;
      await setTimeout(100);
    }
  }
}

/** Starts an HTTP server on a free port, below the port ranges of the sandbox and of the other tests. */
export function serve(handler) {
  return eventually(async () => {
    const server = createServer(handler).listen(randomInt(7500, 9000), "127.0.0.1").unref();
    await once(server, "listening");
    servers.push(server);
    return { server, port: server.address().port };
  });
}

/** Returns loopback ports that are free. */
export async function freePorts(count) {
  const held = await Promise.all(Array.from({ length: count }, () => serve()));
  await Promise.all(held.map(({ server }) => once(server.close(), "close")));
  return held.map(({ port }) => port);
}

export function pushrail(args, variables = {}, stderr = "inherit") {
  const env = { PATH: process.env.PATH, TMPDIR: tmpdir(), ...variables };
  const child = spawn("setpriv", ["--pdeathsig", "KILL", process.env.PUSHRAIL, ...args], {
    env,
    stdio: ["ignore", "pipe", stderr],
  });
  children.push(child);
  return child;
}

export function stop() {
  for (const child of children) child.kill("SIGKILL");
  for (const server of servers) server.close().closeAllConnections();
}

async function startNodes() {
  writeFileSync(`${tmpdir()}/first-key`, ADMIN);
  writeFileSync(`${tmpdir()}/key-ring`, `test:${randomBytes(32).toString("base64")}\n`, { mode: 0o600 });
  const ports = await freePorts(10);
  const mail = await startMailServer(ports.pop());
  children.push(mail.child);
  const settings = [
    "auth.required=on",
    `auth.bootstrap_key_file=${tmpdir()}/first-key`,
    `credentials.keys_file=${tmpdir()}/key-ring`,
    "delivery.allowed_networks=127.0.0.0/8",
    "log.level=error",
  ].map((setting) => `--set=${setting}`);
  return [1, 2, 3].map((node) => {
    const [client, peer, http] = ports.splice(0, 3).map((port) => `127.0.0.1:${port}`);
    const addresses = [`--listen=${client}`, `--peer-listen=${peer}`, `--http-listen=${http}`];
    const child = pushrail(
      ["serve", `--node-id=${node}`, `--data-dir=${tmpdir()}/${node}`, ...addresses, ...settings],
      mail.variables,
    );
    child.stdout.destroy();
    child.unref();
    return { node, client, peer, http };
  });
}

export const members = await startNodes();
export const nodes = members.map(({ http }) => `http://${http}`);

async function send(node, method, path, body) {
  const headers = { authorization: `Bearer ${ADMIN}`, "content-type": "application/json" };
  const response = await fetch(`${node}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  const answer = await response.json();
  assert.ok(response.ok, `${path}: ${JSON.stringify(answer)}`);
  return answer;
}

/**
 * Calls the API as an administrator. A read sees all earlier writes. A write returns only once the node has applied it,
 * because the console's pages read the node's own copy of the data.
 */
export async function api(path, body, method = body ? "POST" : "GET", node = nodes[0]) {
  const catchUp = () => eventually(() => send(node, "GET", "tenants?page_size=1&consistency=linearizable"));
  if (method === "GET") await catchUp();
  const answer = await send(node, method, path, body);
  if (method !== "GET") await catchUp();
  return answer;
}

await eventually(() => api("cluster:init", { members }));
for (const node of nodes) await eventually(async () => assert.ok((await fetch(`${node}/readyz`)).ok));

/** Restores the portal's default settings, which apply to the whole cluster. */
export function resetPortal() {
  const look = { name: "", logo_reset: true, accent: "", theme: "system" };
  return api("portal-settings", { ...look, kinds_reset: true, filters: true, transforms: true }, "PATCH");
}

/** Starts a receiver. The returned object's `status` sets the response, and `requests` records the requests. */
export async function receiver(status = 200) {
  const hook = { status, requests: [] };
  const { port } = await serve(async (request, response) => {
    const { method, url, headers } = request;
    hook.requests.push({ method, url, headers, body: await text(request) });
    response.writeHead(hook.status).end(`answer ${MARKUP}`);
  });
  return Object.assign(hook, { url: `http://127.0.0.1:${port}/hooks` });
}

/** Creates a tenant and an API key with the same name, and returns helpers that act on the tenant. */
export async function tenant(id, fields = {}) {
  await api("tenants", { tenant: id, ...fields });
  const call = (path, ...rest) => api(`tenants/${id}/${path}`, ...rest);
  const latest = (path) => call(`${path}?consistency=linearizable`);
  const destination = async (name) => (await latest(`destinations/${name}`)).destination;
  return {
    id,
    base: `${nodes[0]}/console/t/${id}`,
    key: (await api("api-keys", { api_key: id, role: "tenant", tenant: id })).secret,
    call,
    latest,
    destination,
    /** Changes some fields of a destination or a route. `path` is, for example, "routes/orders". */
    async update(path, fields) {
      const stored = await latest(path);
      return call(path, { version: (stored.route ?? stored.destination).version, ...fields }, "PATCH");
    },
    /** Adds a webhook with a route. Its retries are not due until after the test has ended. */
    async webhook(name, status, route = {}) {
      const hook = await receiver(status);
      const retry = { waits: { explicit: Array(5).fill("3600s") } };
      await call("destinations", { destination: name, kind: "webhook", settings: { url: hook.url }, retry });
      await call("routes", { destination: name, pattern: "**", ...route });
      return hook;
    },
    async publish(event_type, payload = '{"total": 12}', attributes = {}) {
      return (await call("events:publish", { event: { event_type, payload, attributes } })).receipt.event;
    },
    /** Waits until a destination has the given number of deliveries in a state. */
    counts: (name, state, count) =>
      eventually(async () => assert.equal((await destination(name)).counts[state], count)),
  };
}
