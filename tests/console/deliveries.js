// Tests the live view, the search, and an event's timeline.

import assert from "node:assert/strict";
import { exec, execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { field, inspect, press, scenario, sees, signIn } from "./browser.js";
import { eventually, MARKUP, tenant } from "./cluster.js";

const rows = (page, count) => eventually(async () => assert.equal(await page.locator("tbody tr").count(), count));

async function search(page, query) {
  await field(page, "Search").fill(query);
  await press(page, "Apply");
}

/** Presses a button that copies a command, and runs the command. */
async function runCopied(page, button, key = "") {
  await page.evaluate(() => navigator.clipboard.writeText(""));
  await press(page, button);
  const command = await eventually(
    async () => (await page.evaluate(() => navigator.clipboard.readText())) || assert.fail("nothing was copied"),
  );
  await promisify(exec)(command, { env: { PATH: process.env.PATH, PUSHRAIL_API_KEY: key } });
}

scenario("deliveries appear as they happen, are held during a pause, and obey filters and shortcuts", async (page) => {
  const shop = await tenant("acme");
  await shop.webhook("fulfilment", 202, { pattern: "order.*" });
  await shop.webhook("analytics", 200);
  await shop.webhook("billing", 503, { pattern: "invoice.*" });
  await shop.webhook("crm-sync", 401, { pattern: "user.*" });
  await signIn(page, shop.key, `${shop.base}/live`);
  for (let order = 0; order < 19; order++) await shop.publish(order % 2 ? "order.shipped" : "order.paid");
  for (const type of ["user.signup", "order.refunded", "invoice.sent", "order.paid"]) await shop.publish(type);
  await rows(page, 46);
  await sees(page, /503, .*retry 1 of 5/);
  await field(page, "Delivered in the last hour: 44").waitFor();
  await field(page, "Success rate: 95.65%").waitFor();
  await sees(page, "Times in UTC+05:30");
  const time = page.locator("time").first();
  const local = new Date(Date.parse(await time.getAttribute("datetime")) + 5.5 * 3600_000);
  assert.ok((await time.innerText()).includes(local.toISOString().slice(11, 19)));
  await page.mouse.move(0, 0);
  if (process.env.UPDATE)
    await page.screenshot({
      path: fileURLToPath(new URL("../../node/docs/console.png", import.meta.url)),
      caret: "initial",
    });
  await inspect(page, "live");

  await page.keyboard.press("Space");
  for (let cart = 0; cart < 5; cart++) await shop.publish("cart.abandoned");
  await sees(page, "5 new");
  await rows(page, 46);
  await press(page, "5 new");
  await rows(page, 50);
  await press(page, "Resume");
  await press(page, "Next page");
  await rows(page, 1);
  await press(page, "Back to latest");

  await field(page, "Result").selectOption("failed");
  await search(page, "");
  await page.goto(page.url());
  await rows(page, 2);
  await page.keyboard.press("?");
  await inspect(page, "keys");
  await page.keyboard.press("Escape");
  await page.keyboard.type("jjk");
  assert.equal(
    await page.locator(":focus").getAttribute("href"),
    await page.locator("tbody a").first().getAttribute("href"),
  );
  await page.keyboard.type("/401\n");
  await page.waitForURL(/q=401/);
  await rows(page, 1);
  await press(page, "Waiting: 1");
  await sees(page, "invoice.sent");
  await inspect(page, "waiting");
  await press(page, "Destinations");
  assert.match(await page.locator("tbody tr").first().innerText(), /failing\s+crm-sync.*credential/s);
  await inspect(page, "destinations");
  await search(page, "bill");
  await rows(page, 1);
});

scenario(
  "an event's timeline escapes all content, and the event can be retried, replayed and copied as curl",
  async (page) => {
    const shop = await tenant("story");
    const hook = await shop.webhook("shop", 503);
    await shop.webhook("big-orders", 200, { filter: "data.total > 100" });
    await shop.webhook("users", 200, { pattern: "user.*" });
    const payload = JSON.stringify({ total: 12, note: `${MARKUP} $(echo no)` });
    const event = await shop.publish("order.paid", payload, { order: "17", note: MARKUP });
    await signIn(page, shop.key, `${shop.base}/live`);
    await search(page, "order=17");
    await inspect(page, "events", { thorough: false });
    await page.getByRole("cell", { name: event }).click();
    for (const text of [
      "Not routed to big-orders: the filter returned false",
      "shop: next attempt",
      `answer ${MARKUP}`,
      `POST ${hook.url}`,
    ])
      await sees(page, text);
    assert.equal(await page.textContent("#payload .exact pre"), payload);
    await inspect(page, "event");

    hook.status = 200;
    await press(page, "Retry now");
    await sees(page, "shop: 200, delivered");
    await press(page, "Replay event");
    await sees(page, "Attempt 1 of replay 1");
    await runCopied(page, "Copy as curl");
    const { headers, body } = hook.requests.at(-1);
    assert.deepEqual([headers["user-agent"].split("/")[0], headers["webhook-id"], body], ["curl", event, payload]);
    await runCopied(page, "Copy publish command", shop.key);
    await eventually(() => assert.notEqual(hook.requests.at(-1).headers["webhook-id"], event));
    assert.equal(hook.requests.at(-1).body, payload);
  },
);

scenario(
  "a private event shows the commands that decrypt it, but not its payload or the response",
  async (page) => {
    const [recipient] = execFileSync("age-keygen", { encoding: "utf8", stdio: "pipe" }).match(/age1\w+/);
    const shop = await tenant("private", { recipients: [recipient] });
    await shop.webhook("shop", 200);
    const event = await shop.publish("order.paid", '"confidential"');
    await signIn(page, shop.key, `${shop.base}/events?q=${event}`);

    for (const verb of ["get", "explain"])
      await sees(page, `To decrypt it, run: pushrail events ${verb} ${event} --tenant private`);
    assert.doesNotMatch(await page.content(), /confidential|injected|age-encryption|as curl|publish command/);
    await press(page, "Replay event");
    await sees(page, `pushrail events replay ${event}`);
    await press(page, "Go back");
    await sees(page, "Routed to 1 destination");
  },
  /status of 4/,
);
