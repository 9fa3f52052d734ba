// Tests sign-in, and what an API key, a portal link and another site are allowed to do.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { field, inspect, post, press, scenario, sees, signIn } from "./browser.js";
import { ADMIN, api, eventually, MARKUP, members, nodes, pushrail, serve, tenant } from "./cluster.js";

async function link(key, ...flags) {
  const command = pushrail(["keys", "link", `--base-url=${nodes[0]}`, "-o", "json", ...flags], {
    PUSHRAIL_SERVER: members[1].client,
    PUSHRAIL_API_KEY: key,
  });
  return JSON.parse(await text(command.stdout)).url;
}

/** Starts a web server that plays a third-party site. It serves the `html` property of the returned object. */
async function site(host, html = "") {
  const made = { html };
  const { port } = await serve((_, response) => response.setHeader("content-type", "text/html").end(made.html));
  return Object.assign(made, { origin: `http://${host}:${port}` });
}

const status = async (url, headers) => (await fetch(url, { headers, redirect: "manual" })).status;

scenario(
  "an operator signs in once for all nodes, sees tenants and cluster, and signs out",
  async (page) => {
    await tenant("initech", { description: MARKUP });
    const elsewhere = await site("localhost");
    await signIn(page, "wrong", `${nodes[0]}/console/sign-in?next=${elsewhere.origin}`);
    await page.getByRole("alert").waitFor();
    await inspect(page, "sign-in");
    await field(page, "API key").fill(ADMIN);
    await press(page, "Sign in");
    assert.equal(await page.evaluate(() => document.cookie), "");

    await press(page, "Tenants");
    await sees(page, MARKUP);
    await inspect(page, "tenants");
    await field(page, "Search").fill("initech");
    await press(page, "Apply");
    await sees(page, "Deliveries appear here");
    await inspect(page, "empty");
    await page.goto(`${nodes[2]}/console/cluster`);
    await eventually(async () =>
      assert.deepEqual((await page.locator("td .state").allInnerTexts()).sort(), ["follower", "follower", "leader"]),
    );
    await inspect(page, "cluster");

    await press(page, "Sign out");
    await page.goto(`${nodes[0]}/console/cluster`);
    await sees(page, "Sign in to Pushrail");
  },
  /status of 401/,
);

scenario(
  "a tenant's key and an operator's link cannot read or change another tenant",
  async (page) => {
    const [own, other] = [await tenant("own"), await tenant("other")];
    await other.webhook("hidden", 200);
    const event = await other.publish("order.paid");
    const pages =
      `live live/rows live/figures waiting events events/${event} events/${event}/curl destinations destinations/hidden
    destinations/hidden/edit routes/any dead-letters recover backfill replay replay/counts jobs/any
    changes ../../cluster ../../tenants`.split(/\s+/);
    await signIn(page, own.key, `${nodes[0]}/console`);
    assert.equal(page.url(), `${own.base}/live`);
    await page.goto(await link(ADMIN, "--tenant=own", "--role=tenant"));
    const cookies = await page.context().cookies();
    assert.equal(cookies.length, 2);

    for (const { name, value } of cookies) {
      const headers = { cookie: `${name}=${value}`, origin: nodes[0] };
      assert.equal(await status(`${own.base}/live`, headers), 200);
      for (const path of pages) assert.equal(await status(`${other.base}/${path}`, headers), 403, path);
      assert.equal(await status(`${own.base}/events/${event}`, headers), 404);
      assert.equal(
        (await fetch(`${other.base}/destinations/hidden`, { method: "POST", headers, body: "action=pause" })).status,
        403,
      );
      assert.equal(await status(`${nodes[0]}/v1/tenants/own`, { ...headers, authorization: `Bearer ${value}` }), 401);
      const [claims, signature] = value.split(".");
      const changed = Buffer.from(claims, "base64url").toString().replace('"tenant":"own"', '"tenant":"other"');
      const cookie = `pushrail-portal=${Buffer.from(changed).toString("base64url")}.${signature}`;
      assert.equal(await status(`${other.base}/live`, { cookie }), 401);
    }
    assert.equal((await other.destination("hidden")).state, "active");
    await page.goto(`${other.base}/live`);
    await inspect(page, "refused");
  },
  /status of 403/,
);

scenario(
  "a portal can be embedded only by the origin in its link, and its session ends when the key is revoked",
  async (page) => {
    const shop = await tenant("embedded");
    await shop.webhook("hook", 200);
    const [named, unnamed] = [await site("localhost"), await site("localhost")];
    const url = await link(shop.key, "--tenant=embedded", "--role=tenant", `--embed-origin=${named.origin}`);
    named.html = unnamed.html = `<iframe src="${url}" width="1100" height="700"></iframe>`;

    await Promise.all([
      page.waitForEvent("console", (message) => message.text().includes("frame-ancestors")),
      page.goto(unnamed.origin),
    ]);
    await page.goto(named.origin);
    const portal = page.frames()[1];
    assert.equal(portal.url(), `${shop.base}/live`);
    for (const name of ["Destinations", "hook", "Pause"]) await press(portal, name);
    await sees(portal, "The destination is paused.");
    assert.equal((await api("changes?tenant=embedded")).changes[0].actor.name, "embedded/portal");
    await press(portal, "Activity");
    await sees(portal, "Live deliveries");

    await api("api-keys/embedded", undefined, "DELETE");
    await sees(portal, "Your session has ended");
    for (const node of nodes) assert.equal(await status(url.replace(nodes[0], node)), 401);
  },
  /frame-ancestors|status of 401/,
);

scenario(
  "a reader's link is read-only, is not a session token, and is invalid after it expires or its tenant is deleted",
  async (page) => {
    const shop = await tenant("read");
    await shop.webhook("hook", 200);
    const url = await link(ADMIN, "--tenant=read", "--role=reader");
    await page.goto(url);
    for (const name of ["Destinations", "hook"]) await press(page, name);
    await sees(page, "Read-only");
    assert.equal(await page.locator("main form[method=post]").count(), 0);
    assert.equal(await post(page, page.url(), { action: "pause" }), 403);
    assert.equal(await status(page.url(), { cookie: `pushrail-portal=${url.split("=")[1]}` }), 401);

    const brief = await link(ADMIN, "--tenant=read", "--role=reader", "--ttl=1s");
    await eventually(async () => assert.equal(await status(brief), 401));
    for (const wrong of [{ role: "admin" }, { ttl: "90000s" }, { embed_origins: ["*"] }]) {
      await assert.rejects(shop.call("portal-links", { role: "reader", ...wrong }), /FIELD_INVALID/);
    }
    await api("tenants", { tenant: "reused" });
    const former = await link(ADMIN, "--tenant=reused", "--role=reader");
    assert.equal(await status(former), 303);
    await eventually(async () => {
      await api("tenants/reused", undefined, "DELETE");
      await api("tenants", { tenant: "reused" });
      assert.equal((await page.goto(former)).status(), 401);
    });
  },
  /status of 40[13]/,
);

scenario(
  "another site cannot make changes through a signed-in browser",
  async (page) => {
    const shop = await tenant("signed-in");
    await shop.webhook("hook", 200);
    const target = `${shop.base}/destinations/hook`;
    await signIn(page, shop.key, `${target}?action=pause`);
    // The site uses another port of the same host, so the browser sends the cookie.
    const other = await site(
      "127.0.0.1",
      `<iframe src="${target}"></iframe><form method="post" action="${target}"><button name="action" value="pause">Go</button></form>`,
    );

    await Promise.all([
      page.waitForEvent("console", (message) => message.text().includes("frame-ancestors")),
      page.goto(other.origin),
    ]);
    await press(page, "Go");

    await sees(page, "it came from another site");
    assert.equal((await shop.destination("hook")).state, "active");
  },
  /frame-ancestors|status of 403|favicon/,
);

scenario(
  "the sandbox's console needs no key, and links to a receiver whose response can be selected",
  async (page) => {
    const sandbox = pushrail(["sandbox", "-o", "json"]);
    const places = JSON.parse((await createInterface(sandbox.stdout)[Symbol.asyncIterator]().next()).value);
    const call = (path, body) => fetch(`http://${places.http[0]}/v1/tenants/demo/${path}`, { method: "POST", body });
    await eventually(async () => assert.equal(await status(`http://${places.http[0]}/readyz`), 200));
    await page.goto(places.console);

    const [receiver] = await Promise.all([page.context().waitForEvent("page"), press(page, "Sandbox receiver")]);
    await receiver.locator("input:checked").waitFor();
    await Promise.all([receiver.waitForResponse("**/api/answer"), receiver.getByLabel("401").click()]);
    await receiver.close();
    await call("events?type=order.paid", "{}");
    await sees(page, "401, credential rejected");

    // The sandbox has no API key to sign its portal links with, so a node that requires keys rejects this link.
    const { url } = await (await call("portal-links", '{"role": "tenant"}')).json();
    assert.deepEqual([await status(`http://${places.http[0]}${url}`), await status(nodes[0] + url)], [303, 401]);
    sandbox.kill("SIGKILL");
    await sees(page, "The server is not responding");
  },
  /net::ERR_|favicon/,
);
