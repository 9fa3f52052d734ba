// Helpers of the tests: scripted HTTP servers that stand in for nodes, and assertions on errors.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { PushrailError } from "pushrail";

export type Reply = (response: ServerResponse) => void;

export const json =
  (body: object, status = 200, headers = {}): Reply =>
  (response) =>
    response.writeHead(status, headers).end(JSON.stringify(body));
export const problem = (status: number, reason: string, accepted?: string, headers = {}) =>
  json({ status, reason, accepted, detail: reason }, status, headers);
export const drop: Reply = (response) => response.destroy();
export const hang: Reply = () => {};

/** Starts a server that sends the replies in turn, and then repeats the last one. */
export async function fakeNode(test: TestContext, ...replies: Reply[]) {
  const requests: { url: URL; body: string; at: number }[] = [];
  const server = createServer(async (request, response) => {
    const url = new URL(request.url ?? "", "http://node");
    const count = requests.push({ url, body: await text(request), at: performance.now() });
    replies[Math.min(count, replies.length) - 1](response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const stop = () => server.close().closeAllConnections();
  test.after(stop);
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, requests, stop };
}

/** Returns the address of a server that has stopped. */
export async function stoppedNode(test: TestContext): Promise<string> {
  const node = await fakeNode(test, hang);
  node.stop();
  return node.address;
}

export function fails(call: Promise<unknown>, expected: Partial<PushrailError>): Promise<void> {
  return assert.rejects(call, (error) => {
    assert.ok(error instanceof PushrailError, String(error));
    for (const [name, value] of Object.entries(expected)) assert.deepEqual(Reflect.get(error, name), value, name);
    return true;
  });
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all = [];
  for await (const item of items) all.push(item);
  return all;
}
