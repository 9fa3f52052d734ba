// Tests signature verification against signatures from the Standard Webhooks library.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { verifyWebhook } from "pushrail";
import { Webhook } from "standardwebhooks";
import { fails } from "./support.js";

const [SECRET, OTHER] = [0, 1].map(() => `whsec_${randomBytes(32).toString("base64")}`);
const BODY = '{"name": "Zoë"}';

function signed(secrets: string[], age = 0, prefix = "webhook-") {
  const time = new Date(Date.now() - age);
  return {
    [`${prefix}id`]: "evt_1",
    [`${prefix}timestamp`]: String(Math.floor(time.getTime() / 1000)),
    [`${prefix}signature`]: secrets.map((secret) => new Webhook(secret).sign("evt_1", time, BODY)).join(" "),
  };
}

test("a signature is accepted with any form of secret, body and headers", async () => {
  assert.equal((await verifyWebhook(SECRET, BODY, signed([OTHER, SECRET]))).id, "evt_1");
  await verifyWebhook([OTHER, SECRET.slice("whsec_".length)], Buffer.from(BODY), new Headers(signed([SECRET])));
  await verifyWebhook(SECRET, BODY, signed([SECRET], 0, "Svix-"), { headerPrefix: "svix-" });
  await verifyWebhook(SECRET, BODY, signed([SECRET], 400_000), { tolerance: 600_000 });
  await verifyWebhook(SECRET, await new Response(BODY).arrayBuffer(), signed([SECRET]));
  await verifyWebhook("plain:secret", BODY, signed([btoa("secret")]));
});

test("a changed, stale or incomplete request is rejected", async () => {
  const rejected = { reason: "SIGNATURE_INVALID" };
  await fails(verifyWebhook(SECRET, `${BODY} `, signed([SECRET])), rejected);
  for (const headers of [
    {},
    signed([OTHER]),
    signed([SECRET], 400_000),
    signed([SECRET], -400_000),
    { ...signed([SECRET]), "webhook-id": "evt_2" },
    { ...signed([SECRET]), "webhook-timestamp": "9".repeat(400) },
    { ...signed([SECRET]), "webhook-signature": "v1, v1,% v2" },
  ]) {
    await fails(verifyWebhook(SECRET, BODY, headers), rejected);
  }
});

test("an empty secret or a parsed body is reported as the caller's mistake", async () => {
  await fails(verifyWebhook("whsec_", BODY, signed([SECRET])), { field: "secret" });
  await fails(verifyWebhook(SECRET, JSON.parse(BODY), signed([SECRET])), { field: "body" });
});
