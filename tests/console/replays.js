// Tests replaying a time range from the histogram, and handling dead letters by cause.

import assert from "node:assert/strict";
import { field, inspect, press, scenario, sees, signIn } from "./browser.js";
import { api, tenant } from "./cluster.js";

/** Drags over the histogram, from one bar to another. */
async function drag(page, from, to) {
  const bars = page.locator(".histogram i");
  await bars.nth(from).hover();
  await page.mouse.down();
  const { x, y, width } = await bars.nth(to).boundingBox();
  await page.mouse.move(x + width / 2, y + 10);
  await page.mouse.up();
}

scenario("dragging selects failures, and their replay is watched, paused and cancelled", async (page) => {
  const shop = await tenant("outage");
  const hook = await shop.webhook("shop", 200);
  const publish = (count) =>
    api("events:publish", { events: Array(count).fill({ tenant: "outage", event_type: "order.paid", payload: "{}" }) });
  await publish(30);
  await shop.counts("shop", "delivered", 30);
  hook.status = 400;
  await publish(145);
  await shop.counts("shop", "dead", 145);
  hook.status = 200;
  await signIn(page, shop.key, `${shop.base}/replay?destination=shop`);
  await sees(page, "145 failed deliveries selected");

  await drag(page, 5, 20);
  await sees(page, /^0 failed deliveries selected/);
  await page.goto(page.url());
  await sees(page, /^0 failed deliveries selected/);
  assert.equal(await page.locator(".histogram .in").count(), 16);
  await field(page, "Until").selectOption({ index: 59 });
  await field(page, "Include successful deliveries").check();
  await sees(page, "175 deliveries selected");
  await field(page, "Include successful deliveries").uncheck();
  await drag(page, 59, 48);
  await sees(page, "145 failed deliveries selected");
  await inspect(page, "replay", { thorough: false });

  await page.fill("#rate", "1");
  await press(page, "Replay 145 deliveries");
  await sees(page, /^([2-9]|\d\d) of 145/);
  await press(page, "Pause");
  await inspect(page, "job");
  for (const name of ["Resume", "Cancel job"]) await press(page, name);
  const [job] = (await shop.latest("jobs")).jobs;
  const minutes = Math.round((Date.parse(job.until) - Date.parse(job.since)) / 60_000);
  assert.deepEqual([job.state, job.rate_limit, job.destination, minutes], ["cancelled", 1, "shop", 12]);
  for (const name of ["Replay", "Earlier"]) await press(page, name);
  await sees(page, /^0 failed deliveries selected/);
  for (const name of ["Later", `Replay ${145 - job.taken} deliveries`]) await press(page, name);
  await sees(page, /^done$/);
  await shop.counts("shop", "delivered", 175);
});

scenario("dead letters are replayed and discarded by cause, and replayed individually", async (page) => {
  const shop = await tenant("letters");
  const hook = await shop.webhook("shop", 200);
  for (const [index, status] of [400, 413, 401, 401].entries()) {
    hook.status = status;
    await shop.publish("order.paid");
    await shop.counts("shop", "dead", index + 1);
  }
  hook.status = 200;
  await signIn(page, shop.key, `${shop.base}/destinations/shop`);

  await press(page, "credential rejected");
  await inspect(page, "dead-letters", { thorough: false });
  await press(page, "Replay 2 dead letters");
  await shop.counts("shop", "delivered", 2);
  for (const name of ["Dead letters", "event too large"]) await press(page, name);
  await page.getByText("Discard…").click();
  hook.status = 413;
  await shop.publish("order.paid");
  await shop.counts("shop", "dead", 3);
  hook.status = 200;
  await press(page, "Discard 1 dead letter");
  await sees(page, "Nothing was discarded");
  await page.getByText("Discard…").click();
  await press(page, "Discard 2 dead letters");
  await shop.counts("shop", "discarded", 2);
  for (const name of ["Dead letters", "order.paid", "Replay to shop"]) await press(page, name);
  await shop.counts("shop", "delivered", 3);
  await press(page, "Dead letters");
  await sees(page, "No dead letters");
});
