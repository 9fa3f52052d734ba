// Follows a customer through an outage: the receiver fails, an email arrives, the portal shows why, and Recover
// delivers the missed events in order.

import assert from "node:assert/strict";
import { field, press, scenario, sees } from "./browser.js";
import { api, eventually, MARKUP, receiver, resetPortal, tenant } from "./cluster.js";
import { findMessage } from "./mail.js";
import { inspectPortal, openPortal } from "./portal.js";

const payload = (step) => `{"step":${step},"order":12345678901234567890,"total":12.50}`;

scenario("a customer is told of an outage by email, sees why, and recovers the events in order", async (page) => {
  const [shop, hook] = [await tenant("emailed", { display_name: "Globex Ltd" }), await receiver()];
  await shop.call("contacts:set", { addresses: ["ops@globex.example"] });
  await shop.webhook("alerts", 200, { pattern: "pushrail.**" });
  const publish = async (step) => {
    const event = { event_type: "order.updated", payload: payload(step), ordering_key: "order-17" };
    return (await shop.call("events:publish", { event })).receipt.event;
  };
  await api("portal-settings", { name: "Acme Cloud", kinds: ["webhook"] }, "PATCH");
  try {
    // The customer adds an endpoint. Only webhooks are offered, so there is no type to choose.
    const portal = await openPortal(page, shop, { start_page: "catalogue" });
    await field(portal, "Name").fill("My orders");
    assert.equal(await portal.getByText("Choose another type").count(), 0);
    await field(portal, "URL").fill(hook.url);
    await press(portal, "Create destination");
    await sees(portal, "Destination my-orders created");
    await shop.update("destinations/my-orders", { retry: { waits: { explicit: ["3600s"] } } });
    await publish(0);
    await shop.counts("my-orders", "delivered", 1);

    // A bad deployment removes the endpoint. Events 1 and 2 become dead letters, and the customer gets an email.
    hook.status = 404;
    for (const step of [1, 2]) await publish(step);
    await shop.counts("my-orders", "dead", 2);
    const { to, headers, body } = await eventually(() => findMessage(/^Acme Cloud: .*my-orders are failing/));
    assert.deepEqual(to, ["ops@globex.example"]);
    assert.match(body, /404/);
    assert.doesNotMatch(headers.Subject + body, /pushrail|injected|12345678901234567890|\/console/i);
    const [, linked] = body.match(/https:\/\/acme\.example\/webhooks\/([\w-]+)/);

    // Then the server goes down. Event 3 waits for its retry, and event 4 waits behind it.
    hook.status = 503;
    await publish(3);
    const last = await publish(4);
    await eventually(async () => assert.equal((await shop.destination("my-orders")).health.last_status, 503));
    await portal.goto(`${shop.base}/events/${last}`);
    await sees(portal, "waiting for an earlier event");
    await sees(portal, '"order": 12345678901234567890, "total": 12.50');
    await portal.getByText("Exact bytes").press("Enter");
    await sees(portal, payload(4));
    await inspectPortal(portal, "outage-1-waiting", { thorough: false });

    // The destination that the email names shows what is wrong, and what to do.
    await press(portal, "Destinations");
    await sees(portal, hook.url);
    await inspectPortal(portal, "outage-2-list", { thorough: false });
    await press(portal, linked);
    assert.equal(await portal.innerText(".address"), hook.url);
    assert.match(await portal.innerText(".health"), /failing.*503/s);
    for (const text of ["Last error: 503, server error", `answer ${MARKUP}`, "your server's logs"])
      await sees(portal.locator("#last-error"), text);
    assert.match(await portal.innerText("#attempts"), /503, .*404, .*404, .*200, delivered/s);
    await inspectPortal(portal, "outage-3-destination");
    const bar = portal.locator(".values > div", { hasText: "1 delivered" });
    // The pointer can miss the bar while the frame is being resized.
    await eventually(async () => {
      await bar.hover();
      assert.match(await bar.innerText(), /\d\d:\d\d\s+1 delivered, \d failed/);
    });
    if (process.env.SCREENSHOTS)
      await page.screenshot({ path: `${process.env.SCREENSHOTS}/outage-4-chart.png`, caret: "initial" });

    // The customer repairs the server, and recovers the events.
    hook.status = 200;
    hook.requests.length = 0;
    for (const name of ["Recover…", "Send 4 events now"]) await press(portal, name);
    await shop.counts("my-orders", "delivered", 5);
    // Delivery is at least once, so a request may be repeated immediately.
    const arrived = hook.requests.map(({ body }) => body).filter((body, index, all) => body !== all[index - 1]);
    assert.deepEqual(arrived, [1, 2, 3, 4].map(payload));
    await portal.goto(`${shop.base}/destinations/my-orders`);
    await sees(portal, "Events have been delivered since");
    assert.match(await portal.innerText(".health"), /healthy/);
    await inspectPortal(portal, "outage-5-recovered", { thorough: false });
    await eventually(() => findMessage(/my-orders have recovered/));
    await press(portal, "Events");
    await sees(portal, "Notice: destination failing");
  } finally {
    await resetPortal();
  }
});
