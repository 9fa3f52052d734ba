// Tests the search boxes: typed values, pasted IDs, the filters for time and outcome, and input that is rejected.

import assert from "node:assert/strict";
import { field, press, scenario, sees, signIn } from "./browser.js";
import { ADMIN, eventually, MARKUP, nodes, tenant } from "./cluster.js";
import { inspectPortal, openPortal } from "./portal.js";

const rows = (page, count) => eventually(async () => assert.equal(await page.locator("tbody tr").count(), count));

/** Submits a search, and waits for the resulting page. */
async function search(page, query) {
  await field(page, "Search").fill(query);
  await Promise.all([page.waitForNavigation(), press(page, "Apply")]);
}

scenario("a customer finds events by any value, by outcome and by time", async (page) => {
  const [shop, other] = [await tenant("finder"), await tenant("finder-other")];
  await shop.webhook("orders", 200, { pattern: "order.*" });
  await shop.webhook("users", 400, { pattern: "user.*" });
  await shop.publish("order.paid", "{}", { order: "17" });
  await shop.publish("user.created", "{}", { order: "17", email: "ann@example.com" });
  await shop.counts("users", "dead", 1);
  const foreign = await other.publish("order.paid");
  const portal = await openPortal(page, shop, { start_page: "live" });

  await search(portal, "#17");
  await rows(portal, 2);
  await field(portal, "Outcome").selectOption("failed");
  await field(portal, "Time").selectOption("1h");
  await search(portal, "17");
  await rows(portal, 1);
  await portal.getByText("Exact time range").click();
  await field(portal, "From").fill("2020-01-01T12:00");
  await search(portal, "ann@example.com");
  await sees(portal, "user.created");
  assert.equal(new URL(portal.url()).searchParams.get("since"), "2020-01-01T06:30");
  assert.equal(await field(portal, "From").inputValue(), "2020-01-01T12:00");
  await inspectPortal(portal, "search");

  await search(portal, foreign);
  await sees(portal, "No event has this ID");
  await search(portal, MARKUP);
  for (const text of ["No events match", "Payloads are not searched"]) await sees(portal, text);
  await search(portal, "x".repeat(1100));
  await sees(portal, "at most 1024 bytes");
  await field(portal, "Search").waitFor();
});

scenario("support pastes an ID without knowing its tenant", async (page) => {
  const [shop, other] = [await tenant("pasted"), await tenant("pasted-other")];
  const event = await shop.publish("order.paid");
  await signIn(page, ADMIN, `${nodes[0]}/console/tenants`);

  await search(page, "no such tenant!");
  await sees(page, "No tenant or event has this ID");
  for (const start of [`${nodes[0]}/console/tenants`, `${other.base}/live`, `${other.base}/waiting`]) {
    await page.goto(start);
    await search(page, ` "${event}" `);
    await page.waitForURL(`${shop.base}/events/${event}`);
  }
});
