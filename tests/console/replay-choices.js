// Tests the choices of a replay, the button for each delivery, and the request that an attempt shows.

import assert from "node:assert/strict";
import { press, scenario, sees } from "./browser.js";
import { eventually, receiver, tenant } from "./cluster.js";
import { inspectPortal, openPortal } from "./portal.js";

const FILTERS = /Apply the current filters/;
const TRANSFORM = /Use the current transform/;

scenario("a customer replays dead letters after fixing a filter and a transform", async (page) => {
  const shop = await tenant("refilter");
  const hook = await shop.webhook("shop", 400, { route: "vip", filter: "data.account.vip" });
  await shop.update("destinations/shop", { transform: "({wrong: true})" });
  await shop.publish("order.paid", '{"account": {"vip": true}}');
  const unwanted = await shop.publish("order.paid", "{}");
  await shop.counts("shop", "dead", 2);
  await shop.update("routes/vip", { filter: "data.account?.vip" });
  const portal = await openPortal(page, shop, { start_page: "dead-letters?destination=shop" });

  assert.ok(await portal.getByLabel(FILTERS).isChecked());
  assert.equal(await portal.getByLabel(TRANSFORM).count(), 0);
  await shop.update("destinations/shop", { transform: "({right: true})" });
  await portal.goto(`${shop.base}/replay?destination=shop`);
  await sees(portal, "2 failed deliveries selected");
  await inspectPortal(portal, "replay-choices");
  await portal.goto(`${shop.base}/dead-letters?destination=shop`);
  await portal.getByLabel(TRANSFORM).check();
  await inspectPortal(portal, "dead-letter-choices");
  hook.status = 200;
  await press(portal, "Replay 2 dead letters");

  await sees(portal, "Not sent: 1. These deliveries were excluded by a filter");
  await shop.counts("shop", "delivered", 1);
  await portal.goto(`${shop.base}/events/${unwanted}`);
  for (const text of ["shop: not sent, filter or transform failed", "shop: excluded"]) await sees(portal, text);
  assert.equal(await portal.getByText("Request and response").count(), 0);
  await inspectPortal(portal, "excluded", { thorough: false });
  assert.deepEqual(
    hook.requests.map(({ body }) => body),
    ['{"wrong":true}', '{"right":true}'],
  );
});

scenario("each delivery has its own replay button, and an attempt shows the URL that it used", async (page) => {
  const shop = await tenant("buttons");
  const [fine, broken, fixed] = [await shop.webhook("fine", 200), await shop.webhook("broken", 404), await receiver()];
  await shop.update("destinations/broken", { transform: "data.total" });
  const event = await shop.publish("order.paid");
  await shop.counts("fine", "delivered", 1);
  await shop.counts("broken", "dead", 1);
  await shop.update("destinations/broken", { transform: "data", settings: { url: fixed.url } });
  const portal = await openPortal(page, shop, { start_page: `events/${event}` });

  for (const text of [`POST ${broken.url}`, "webhook-event-type: order.paid", "Replay to fine"])
    await sees(portal, text);
  await inspectPortal(portal, "event-buttons");
  await portal.getByLabel(TRANSFORM).check();
  await press(portal, "Replay to broken");

  await sees(portal, "Attempt 1 of replay 1");
  assert.deepEqual([fine.requests.length, fixed.requests[0].body], [1, '{"total":12}']);
  await portal.goto(`${shop.base}/events/${event}`);
  await sees(portal, "Replay to all 2 destinations");
  const first = await portal.locator("details", { hasText: broken.url }).locator("a[data-copy]").getAttribute("href");
  const command = await portal.evaluate(async (href) => (await fetch(href)).text(), first);
  assert.ok(command.includes(broken.url) && command.includes("webhook-event-type: order.paid"), command);
  await press(portal, "Replay to fine");
  await eventually(() => assert.equal(fine.requests.length, 2));
  assert.equal(fixed.requests.length, 1);
});
