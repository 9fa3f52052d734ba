// Tests the two builds of the package together, and the ways in which frameworks and runtimes change `fetch`.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { Pushrail, PushrailError } from "pushrail";

test("instanceof recognizes the errors of both builds", () => {
  const Other: typeof PushrailError = createRequire(import.meta.url)("pushrail").PushrailError;
  class Subclass extends PushrailError {}
  const details = { reason: "A", message: "a" };

  assert.notEqual(Other, PushrailError);
  assert.ok(new Other(details) instanceof PushrailError && new PushrailError(details) instanceof Other);
  assert.ok(new Subclass(details) instanceof Subclass && !(new Other(details) instanceof Subclass));
  assert.ok(![null, "a", new Error("a")].some((value) => value instanceof PushrailError));
});

test("calls bypass the cache, unless the runtime rejects that option", async (t) => {
  const client = new Pushrail({ servers: "node" });
  const modes: unknown[] = [];
  t.mock.method(globalThis, "fetch", async (_: unknown, init: { cache?: string }) => {
    if (modes.push(init.cache) === 3)
      throw new Error("The 'cache' field on 'RequestInitializerDict' is not implemented.");
    return Response.json({});
  });

  await client.portalLink("acme");
  await client.tenants.get({ tenant: "acme" });
  await client.apiKeys.create();
  await client.apiKeys.create();

  assert.deepEqual(modes, ["no-store", "no-store", "no-store", undefined, undefined]);
});

test("Next.js gets back the error with which it stops prerendering a page", async () => {
  const signal = Object.assign(new Error("Dynamic server usage"), { digest: "DYNAMIC_SERVER_USAGE" });
  const client = new Pushrail({ servers: "node", fetch: () => Promise.reject(signal) });

  await assert.rejects(client.portalLink("acme"), (error) => error === signal);
});
