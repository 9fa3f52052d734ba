// Tests creating, editing and deleting destinations and their routes.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { field, inspect, press, scenario, sees, signIn } from "./browser.js";
import { api, MARKUP, receiver, tenant } from "./cluster.js";

/** Sends a test event, and checks that the request is signed only with the secret that the page shows. */
async function testWithShownSecret(page, hook) {
  await press(page, "Copy");
  const secret = await page.evaluate(() => navigator.clipboard.readText());
  await press(page, "Send test event");
  await sees(page, "The test event was delivered");
  assert.match(await page.content(), /sent by node \d/);
  const { headers, body } = hook.requests.at(-1);
  const mac = createHmac("sha256", Buffer.from(secret.replace("whsec_", ""), "base64"));
  assert.equal(
    headers["webhook-signature"],
    `v1,${mac.update(`${headers["webhook-id"]}.${headers["webhook-timestamp"]}.${body}`).digest("base64")}`,
  );
  return secret;
}

scenario(
  "a customer creates, tests, rotates, pauses and deletes a destination",
  async (page) => {
    const [shop, hook] = [await tenant("customer"), await receiver()];
    await signIn(page, shop.key, `${shop.base}/destinations`);
    await press(page, "Add destination");
    await inspect(page, "catalogue", { thorough: false });
    await press(page, "Webhook");
    await field(page, "Name").fill("shop");
    await field(page, "URL").fill(MARKUP);
    await press(page, "Create destination");
    assert.equal(await page.inputValue("[aria-invalid]"), MARKUP);
    await inspect(page, "create", { thorough: false });
    await field(page, "URL").fill(hook.url);
    await press(page, "Create destination");
    await sees(page, "Destination shop created");
    await inspect(page, "created", { thorough: false });
    await shop.publish("order.paid");
    await shop.counts("shop", "delivered", 1);
    const secret = await testWithShownSecret(page, hook);
    await inspect(page, "destination");
    await page.goto(`${page.url()}?range=30d`);
    await field(page, "1 delivered, 0 failed").waitFor();

    await press(page, "Rotate secret");
    assert.equal(await page.locator("main :is(input, textarea):visible").count(), 0);
    await inspect(page, "rotate");
    await page.getByText("Options").click();
    await field(page, "Overlap").fill("0s");
    await press(page, "Rotate secret");
    assert.notEqual(await testWithShownSecret(page, hook), secret);
    for (const [button, state] of Object.entries({ Pause: "paused", Resume: "active" })) {
      await press(page, button);
      assert.equal((await shop.destination("shop")).state, state);
    }
    await press(page, "Edit");
    await page.getByText("Delete…").click();
    await press(page, "Delete shop");
    await sees(page, "No destinations yet");
    await press(page, "Changes");
    for (const text of ["Credential rotated: shop", "customer/console"]) await sees(page, text);
    await inspect(page, "changes");
  },
  /status of 400/,
);

scenario(
  "filters and transforms are tested and saved, and an edit does not overwrite a concurrent change",
  async (page) => {
    const shop = await tenant("scripts");
    const hook = await shop.webhook("shop", 200, { route: "all" });
    await shop.publish("order.paid");
    await shop.counts("shop", "delivered", 1);
    await signIn(page, shop.key, `${shop.base}/destinations/shop/edit`);
    await shop.call("destinations/shop", { version: 1, description: MARKUP }, "PATCH");
    await press(page, "Save");
    await page.getByRole("alert").waitFor();
    for (const name of ["Cancel", "Edit"]) await press(page, name);
    await page.getByText("Advanced settings").click();
    await field(page, "Method").selectOption("PUT");
    await field(page, "Headers").fill('{"x-shop": "1"}');
    await field(page, "Timeout").fill("19s");
    await field(page, "Transform").fill("({sum: data.total})");
    await press(page, "Preview transform");
    await sees(page, '{"sum":12}');
    await inspect(page, "edit");
    await press(page, "Save");
    for (const text of [MARKUP, "19s", "60 min, 60 min"]) await sees(page, text);

    await press(page, "all");
    await field(page, "Filter").fill("data.total > 100");
    await press(page, "Test on recent events");
    await sees(page, "Checked 1 recent event: 0 would be sent");
    await inspect(page, "route");
    await press(page, "Save");
    assert.equal((await shop.latest("routes/all")).route.filter, "data.total > 100");
    await press(page, "all");
    await page.getByText("Delete…").click();
    await press(page, "Delete route");
    await sees(page, "This destination has no routes");
    await press(page, "Add route");
    await page.getByLabel(/types or patterns/i).fill("order.*");
    await press(page, "Add route");

    await page.goto(`${shop.base}/events/${await shop.publish("order.paid")}`);
    await sees(page, '{ "sum": 12 }');
    const { method, headers, body } = hook.requests.at(-1);
    assert.deepEqual([method, headers["x-shop"], body], ["PUT", "1", '{"sum":12}']);
  },
  /status of 4(09|12)/,
);

/** Runs in the page. Fetches and describes the form that adds a destination, which is faster than opening it. */
async function readForm(url) {
  const page = new DOMParser().parseFromString(await (await fetch(url)).text(), "text/html");
  return {
    title: page.querySelector("h1").textContent,
    names: [...page.querySelectorAll(".pair [name*='.']")].map(({ name }) => name),
    rules: page.querySelectorAll(".rules tbody tr").length,
    hasSingleLineKey: page.querySelector("input[name$='.private_key']") !== null,
  };
}

scenario("each destination type shows its name, rules and fields, and entered values are stored", async (page) => {
  const [shop, hook] = [await tenant("types"), await receiver()];
  const { kinds } = await api("kinds");
  const paths = (prefix, fields) =>
    fields
      .filter(({ description, unavailable }) => !unavailable && !description.startsWith("Not used"))
      .filter(({ name }) => name !== "full_url")
      .flatMap(({ name, fields }) => (fields.length ? paths(`${prefix}.${name}`, fields) : `${prefix}.${name}`));
  await signIn(page, shop.key, `${shop.base}/catalogue`);
  assert.equal(await page.locator(".cards a").count(), 18);
  for (const { kind, settings, credential, rules } of kinds) {
    const form = await page.evaluate(readForm, `${shop.base}/catalogue/${kind}`);
    assert.notEqual(form.title, `Add destination: ${kind}`, "the type needs a display name");
    assert.deepEqual(form.names.sort(), [...paths("settings", settings), ...paths("credential", credential)].sort());
    assert.equal(form.rules, rules.length);
    assert.ok(!form.hasSingleLineKey, "a key needs its line breaks");
  }

  await page.goto(`${shop.base}/catalogue/s3`);
  await page.getByText("Advanced settings").click();
  const values = {
    Name: "archive",
    Bucket: "events",
    Endpoint: new URL(hook.url).origin,
    "Access key ID": "id",
    "Secret access key": "confidential",
    "Batch events": "7",
  };
  for (const [label, value] of Object.entries(values)) await field(page, label).fill(value);
  await press(page, "Create destination");
  await sees(page, "Destination archive created");
  assert.doesNotMatch(await page.content(), /confidential/);
  assert.equal((await shop.destination("archive")).settings.batch.events, 7);
  await press(page, "View destination");
  await sees(page, /^Amazon S3$/);
  await page.goto(`${shop.base}/destinations?q=amazon`);
  await page.getByRole("cell", { name: "Amazon S3" }).waitFor();
});

scenario(
  "another host gets a secret header only after it is entered again",
  async (page) => {
    const [shop, first, second] = [await tenant("moving"), await receiver(), await receiver()];
    const credential = { headers: { authorization: "Bearer stored" } };
    await shop.call("destinations", { destination: "shop", kind: "webhook", settings: { url: first.url }, credential });
    await signIn(page, shop.key, `${shop.base}/destinations/shop/edit`);

    await field(page, "URL").fill(second.url);
    await press(page, "Save");
    await sees(page, "Enter it again");
    await inspect(page, "redirect", { thorough: false });
    await field(page, "Headers (credential)").fill('{"authorization": "Bearer entered"}');
    for (const name of ["Save", "Send test event"]) await press(page, name);

    await sees(page, "The test event was delivered");
    assert.equal(second.requests[0].headers.authorization, "Bearer entered");
  },
  /status of 400/,
);

scenario("two hundred destinations fit on one page", async (page) => {
  const [shop, { url }] = [await tenant("many"), await receiver()];
  for (let round = 0; round < 20; round++) {
    await Promise.all(
      Array.from({ length: 10 }, () => shop.call("destinations", { kind: "webhook", settings: { url } })),
    );
  }

  await signIn(page, shop.key, `${shop.base}/destinations`);

  assert.equal(await page.locator("tbody tr").count(), 200);
});
