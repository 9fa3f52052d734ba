// Tests the flow that adds a destination, in a portal on another site.

import assert from "node:assert/strict";
import { field, press, scenario, sees } from "./browser.js";
import { api, eventually, MARKUP, receiver, tenant } from "./cluster.js";
import { inspectPortal, openPortal } from "./portal.js";

scenario("a customer tests a webhook with a secret header, and then saves it for one event type", async (page) => {
  const [shop, hook] = [await tenant("adding"), await receiver(401)];
  await api("event-types", { event_type: "parcel.sent", description: "A `parcel` left.", example: { parcel: 7 } });
  const portal = await openPortal(page, shop, { start_page: "destinations" });
  await press(portal, "Add destination");
  await sees(portal, "Choose the type");
  await inspectPortal(portal, "add-types");
  await press(portal, "Webhook");
  await field(portal, "Name").fill("shop");
  await field(portal, "URL").fill(hook.url);
  await portal.getByText("Credential options").click();
  await portal.locator("[name='credential.headers']").fill('{"authorization": "Bearer confidential"}');
  await portal.getByRole("checkbox", { name: "parcel.sent" }).check();
  assert.equal(await portal.innerText(".options label:has([name$='parcel.sent']) small code"), "parcel");
  const source = await portal.innerText(".snippet pre");

  await press(portal, "Send test event");
  await sees(portal, "If it verifies signatures");
  hook.status = 200;
  await field(portal, "Test event type").fill("parcel.sent");
  await press(portal, "Send test event");
  await sees(portal, "The test event was delivered");
  assert.deepEqual(JSON.parse(hook.requests.at(-1).body), { parcel: 7 });
  assert.doesNotMatch(await portal.content(), /confidential/);
  assert.deepEqual((await shop.latest("destinations")).destinations, []);
  await inspectPortal(portal, "add-webhook");
  await press(portal, "Create destination");
  await sees(portal, "Destination shop created");
  const secret = await portal.innerText(".copyable pre");
  await inspectPortal(portal, "add-created");
  assert.match(await portal.getByRole("link", { name: "Backfill" }).getAttribute("href"), /destination=shop$/);

  await shop.publish("order.paid");
  await shop.publish("parcel.sent");
  await shop.counts("shop", "delivered", 1);
  const { headers, body } = hook.requests.at(-1);
  assert.deepEqual([hook.requests.length, headers.authorization], [3, "Bearer confidential"]);
  const { verify } = await import(`data:text/javascript,${encodeURIComponent(source)}`);
  assert.deepEqual([verify(secret, headers, body), verify(secret, headers, `${body} `)], [true, false]);
  await portal.goto(portal.url());
  await sees(portal, "Routes");
  assert.ok(!(await portal.content()).includes(secret));
  await api("event-types/parcel.sent", undefined, "DELETE");
});

scenario(
  "the setup steps follow the names that a customer types, and a password survives an error",
  async (page) => {
    const shop = await tenant("preparing");
    const portal = await openPortal(page, shop, { start_page: "catalogue/postgres" });
    const steps = portal.locator(".snippet pre");
    await sees(portal, 'CREATE USER "event_writer"');
    assert.match(await portal.innerText("[id='credential.user-hint']"), /event_writer/);

    await field(portal, "Table").fill(MARKUP);
    await eventually(async () => assert.ok((await steps.innerText()).includes(`"${MARKUP.replaceAll('"', '""')}"`)));
    await field(portal, "Table").fill("audit.Orders");
    await field(portal, "User").fill("loader");
    await field(portal, "Password").fill("confidential");
    await sees(portal, 'GRANT INSERT ON "audit"."Orders" TO "loader";');
    await press(portal, "Copy");
    await sees(portal, "Copied");
    await press(portal, "Send test event");

    await portal.locator("[name='settings.url'][aria-invalid]:focus").waitFor();
    assert.equal(await field(portal, "Password").inputValue(), "confidential");
    assert.doesNotMatch(await portal.content(), /confidential/);
    await inspectPortal(portal, "add-postgres");

    await portal.goto(`${shop.base}/catalogue/gcs`);
    const key = { client_email: "loader@shop.iam.gserviceaccount.com", private_key: "line 1\nline 2" };
    const file = { name: "key.json", mimeType: "application/json", buffer: Buffer.from(JSON.stringify(key)) };
    await field(portal, "Key file").setInputFiles(file);
    await sees(portal, `serviceAccount:${key.client_email}`);
    assert.equal(await field(portal, "Private key").inputValue(), key.private_key);
  },
  /status of 400/,
);

scenario(
  "a typed pattern replaces all events, and the two are never saved together",
  async (page) => {
    const [shop, hook] = [await tenant("narrowing"), await receiver()];
    const portal = await openPortal(page, shop, { start_page: "catalogue/webhook" });
    const all = portal.getByRole("checkbox", { name: "All events" });
    await field(portal, "Name").fill("shop");
    await field(portal, "URL").fill(hook.url);

    await portal.locator("[data-typed]").fill("invoice.*");
    assert.equal(await all.isChecked(), false);
    await all.check();
    await press(portal, "Create destination");
    await sees(portal, "is selected together with other types");
    await all.uncheck();
    await press(portal, "Create destination");

    await sees(portal, "new events of these types: invoice.*.");
  },
  /status of 400/,
);

scenario("a pasted chat URL offers readable messages, and a secret URL is never shown again", async (page) => {
  const [shop, hook] = [await tenant("chatting"), await receiver()];
  const portal = await openPortal(page, shop, { start_page: "catalogue/webhook" });
  const chosen = () => Promise.all(["Format", "Secret URL"].map((label) => field(portal, label).inputValue()));
  await field(portal, "Name").fill("Team chat");

  // These URLs are only typed. They are never tested or saved, so nothing connects to them.
  for (const [url, ...expected] of [
    ["https://hooks.slack.com/services/T0/B0/x", "slack", "true"],
    ["https://hooks.slack.com.example/services/x", "", ""],
    ["https://discord.com/api/webhooks/1/x", "discord", "true"],
    ["https://prod-1.westus.logic.azure.com:443/workflows/1", "", "true"],
  ]) {
    await field(portal, "URL").fill(url);
    assert.deepEqual(await chosen(), expected, url);
  }
  await portal.getByLabel("Send readable chat messages").press("Space");
  assert.deepEqual(await chosen(), ["teams", "true"]);
  await inspectPortal(portal, "add-chat");

  await field(portal, "URL").fill(`${hook.url}/confidential`);
  await portal.getByText("Advanced settings").press("Enter");
  await field(portal, "Format").selectOption("slack");
  await portal.getByRole("checkbox", { name: "Notices" }).press("Space");
  await press(portal, "Create destination");
  await sees(portal, "Destination team-chat created");
  assert.doesNotMatch(await portal.content(), /confidential|whsec_/);
  await portal.goto(`${shop.base}/destinations/team-chat/edit`);
  for (const name of ["Save", "Send test event"]) await press(portal, name);

  for (const text of ["The test event was delivered", "**, All notices"]) await sees(portal, text);
  assert.doesNotMatch(await portal.content(), /confidential/);
  assert.equal(hook.requests[0].url, "/hooks/confidential");
  assert.ok(JSON.parse(hook.requests[0].body).blocks.length > 0);
  await inspectPortal(portal, "chat-destination", { thorough: false });
  const event = await shop.publish("order.paid");
  await shop.counts("team-chat", "delivered", 1);
  await portal.goto(`${shop.base}/events/${event}`);
  await sees(portal, "chat messages, which are not stored");
  assert.doesNotMatch(await portal.content(), /confidential|Copy as curl/);
});
