// Tests the portal's pages of event types, and test events with an example.

import assert from "node:assert/strict";
import { field, press, scenario, sees } from "./browser.js";
import { api, MARKUP, tenant } from "./cluster.js";
import { inspectPortal, openPortal } from "./portal.js";

const example = { lines: [{ price: 1200, sku: "TEA-1" }], note: MARKUP, refund: 17 };
const line = {
  properties: { price: { type: "integer", description: "The price in cents." }, sku: { type: "string" } },
};
const TYPES = [
  {
    event_type: "refund.issued",
    description: `A refund was issued.\n\nThe field \`refund\` is its number. ${MARKUP}`,
    schema: {
      required: ["refund"],
      properties: { refund: { type: "integer" }, lines: { type: "array", items: line } },
    },
    example,
  },
  { event_type: "refund.settled", description: "A refund reached the customer's bank.", deprecated: true },
];

scenario("a customer reads about an event type and sends its example", async (page) => {
  const shop = await tenant("event-types");
  const hook = await shop.webhook("refunds", 200, { pattern: "refund.*" });
  await shop.publish("parcel.lost", '{"address": "private"}');
  await api("event-types:import", { event_types: TYPES });
  try {
    const portal = await openPortal(page, shop);
    await press(portal, "Event types");
    await sees(portal, "Seen in recent events");
    await inspectPortal(portal, "event-types");

    await press(portal, "refund.issued");
    await sees(portal, "lines[].price");
    await inspectPortal(portal, "event-type");
    await press(portal, "Send test event");
    await sees(portal, "The test event was delivered");
    assert.doesNotMatch(await portal.content(), /sent by node/);
    assert.deepEqual(JSON.parse(hook.requests.at(-1).body), example);

    await field(portal, "Test event type").fill("parcel.lost");
    await press(portal, "Send test event");
    await sees(portal, "This event type has no example");
    assert.doesNotMatch(hook.requests.at(-1).body, /private/);
    await inspectPortal(portal, "event-type-tested", { thorough: false });
  } finally {
    // All tenants share the catalogue, so other tests would see these types.
    for (const { event_type } of TYPES) await api(`event-types/${event_type}`, undefined, "DELETE");
  }
});
