// Tests recovering a destination after an outage, and backfilling a new one, in a portal on another site.

import assert from "node:assert/strict";
import { press, scenario, sees } from "./browser.js";
import { tenant } from "./cluster.js";
import { inspectPortal, openPortal } from "./portal.js";

/** Waits until the job's page shows a count. */
const shows = (portal, name, count) =>
  portal.locator(".figures div", { hasText: new RegExp(`^${name}${count}$`) }).waitFor();

scenario("a customer recovers an endpoint, and sees whether the events arrived", async (page) => {
  const shop = await tenant("recovering");
  const hook = await shop.webhook("shop", 401);
  await shop.publish("order.paid");
  await shop.counts("shop", "dead", 1);
  hook.status = 503;
  await shop.publish("order.sent");
  await shop.counts("shop", "scheduled", 1);
  const portal = await openPortal(page, shop, { start_page: "replay" });
  await sees(portal, "shop has 1 waiting delivery and 1 dead letter");
  await inspectPortal(portal, "replay-backlog");

  await press(portal, "Retry all now");
  await shows(portal, "Failed again", 1);
  await shows(portal, "Not attempted yet", 0);
  await shows(portal, "State", "retrying");
  const firstJob = portal.url();
  await inspectPortal(portal, "job-failed");
  await shop.call("destinations/shop:pause", {});
  await press(portal, "recover the destination");
  await inspectPortal(portal, "recover");
  hook.status = 200;
  await press(portal, "Resume and send 2 events");

  await shows(portal, "Arrived", 2);
  await shop.counts("shop", "delivered", 2);
  await portal.goto(firstJob);
  await sees(portal, "taken over by a later job: 1");
  await shows(portal, "State", "done with errors");
});

scenario("a customer backfills a new destination from an empty replay", async (page) => {
  const shop = await tenant("latecomer");
  for (const type of ["order.paid", "order.sent", "user.made"]) await shop.publish(type);
  await shop.webhook("lake", 200, { pattern: "order.*" });
  const portal = await openPortal(page, shop, { start_page: "replay" });
  await sees(portal, "To send events that a destination never had");
  await press(portal, "Backfill");
  await portal.goto(`${shop.base}/backfill?destination=lake`);
  assert.equal(await portal.locator("#to-send").textContent(), "2");
  await sees(portal, /destination is not subscribed to/);
  await inspectPortal(portal, "backfill");

  await press(portal, "Send 2 events");

  await shows(portal, "Arrived", 2);
});
