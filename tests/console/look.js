// Tests that the portal looks like a part of the product that embeds it, and shows nothing of what is behind it.

import assert from "node:assert/strict";
import { field, inspect, press, scenario, sees, signIn } from "./browser.js";
import { ADMIN, api, eventually, nodes, resetPortal, tenant } from "./cluster.js";
import { embed, fitted, HOST, inspectPortal, openPortal, portalLink } from "./portal.js";

const LOGO = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 28 28"><rect width="28" height="28" rx="6" fill="#0a7d55"/>
<path d="M7 21 14 6l7 15z" fill="#fff"/></svg>`;

const configure = (settings) => api("portal-settings", settings, "PATCH");

/** Declares a test with these portal settings. They apply to the whole cluster, so they are reset afterwards. */
function branded(name, settings, body, expected) {
  const wrapped = async (page) => {
    await configure({ name: "Acme Cloud", logo: LOGO, accent: "#0a7d55", ...settings });
    try {
      await body(page);
    } finally {
      await resetPortal();
    }
  };
  scenario(name, wrapped, expected);
}

const background = (portal) => portal.evaluate(() => getComputedStyle(document.body).backgroundColor);

branded("an operator gives the portal the product's look, and limits what it offers", {}, async (page) => {
  const shop = await tenant("look-1", { display_name: "Globex Ltd" });
  await shop.webhook("orders", 200, { filter: "data.total > 1" });
  await signIn(page, ADMIN, `${nodes[0]}/console/portal`);
  await field(page, "Product name").fill("Sunny");
  const buffer = Buffer.from(LOGO.replace("#0a7d55", "#c90"));
  await field(page, "Logo").setInputFiles({ name: "logo.svg", mimeType: "image/svg+xml", buffer });
  await page.waitForFunction(() => document.getElementById("logo").value);
  await field(page, "Accent color").fill("#fd0");
  for (const label of ["Kafka", "Filters", "Transforms"]) await page.getByLabel(label).uncheck();
  await press(page, "Save");
  await sees(page, "Your changes were saved.");
  await inspect(page, "portal-settings");
  assert.equal((await api("portal-settings")).settings.logo.size, buffer.length);

  const portal = await openPortal(page, shop, { start_page: "catalogue" });
  await sees(portal, "Globex Ltd");
  assert.equal(await portal.title(), "Add destination · Sunny");
  assert.ok(await portal.locator(".brand img").evaluate((image) => image.naturalWidth > 0));
  assert.doesNotMatch(await portal.innerText("main"), /Kafka/);
  for (const name of ["Destinations", "orders"]) await press(portal, name);
  await inspectPortal(portal, "look-yellow");
  await press(portal, "Edit");
  assert.equal(await field(portal, "Transform").count(), 0);
});

branded("a link sets the theme, start page and navigation, and the frame follows its content", {}, async (page) => {
  const shop = await tenant("look-2");
  await configure({ theme: "light" });
  await page.emulateMedia({ colorScheme: "dark" });

  let portal = await openPortal(page, shop, { start_page: "catalogue" });
  assert.equal(await background(portal), "rgb(255, 255, 255)");
  const tall = await fitted(portal);
  await press(portal, "Destinations");
  assert.ok((await fitted(portal)) < Math.min(tall, 600), "the frame shrinks");

  portal = await openPortal(page, shop, { theme: "dark", hide_navigation: true, start_page: "events?q=order.paid" });
  assert.equal(portal.url(), `${shop.base}/events?q=order.paid`);
  assert.notEqual(await background(portal), "rgb(255, 255, 255)");
  assert.equal(await portal.locator("nav, .brand").count(), 0);
});

branded(
  "a blocked cookie leads to a new tab, and an ended session leads back to the product",
  {},
  async (page) => {
    const shop = await tenant("look-3");
    const return_url = `${HOST}/settings`;
    const link = await portalLink(shop, { return_url, hide_navigation: true, start_page: "destinations" });
    // Follow the link's redirect without its cookie, as a browser does that blocks the cookie.
    const entered = await fetch(link, { redirect: "manual", headers: { accept: "text/html" } });
    let portal = await embed(page, nodes[0] + entered.headers.get("location"));
    await inspectPortal(portal, "look-blocked");
    const [tab] = await Promise.all([page.context().waitForEvent("page"), press(portal, "Open in a new tab")]);
    await tab.waitForURL(`${shop.base}/destinations`);
    await tab.getByRole("navigation").waitFor();
    await press(tab, "Sign out");
    await tab.waitForURL(return_url);
    await tab.close();

    const brief = await portalLink(shop, { return_url, ttl: "2s" });
    portal = await embed(page, brief);
    await page.evaluate(() => addEventListener("message", ({ data }) => (document.title += ` ${data.type}`)));
    await sees(portal, "Your session has ended");
    await page.waitForFunction(() => document.title.includes("portal:ended"));
    await inspectPortal(portal, "look-ended");
    await Promise.all([page.waitForURL(return_url), portal.getByText("Return to Acme Cloud").click()]);
    await page.goto(HOST);
    await page.goto(brief, { waitUntil: "commit" });
    await page.waitForURL(return_url);
  },
  /status of 401/,
);

branded(
  "no portal page shows Pushrail, the tenant's id, a node, a member of staff or a command",
  {},
  async (page) => {
    const shop = await tenant("cus_9s6XKzk", { display_name: "Globex Ltd", description: "staff note" });
    await Promise.all([shop.webhook("orders", 200), shop.webhook("down", 503), shop.webhook("gone", 401)]);
    await shop.publish("order.lost");
    await shop.counts("gone", "dead", 1);
    await shop.call("destinations/gone/jobs", { kind: "discard" });
    await shop.counts("gone", "dead", 0);
    await shop.publish("order.paid");
    await shop.counts("gone", "dead", 1);
    const portal = await openPortal(page, shop);
    await eventually(() => portal.getByText("order.paid").first().waitFor({ timeout: 1000 }));
    await inspectPortal(portal, "look-live");

    const pages = await portal.evaluate(crawl, new URL(shop.base).pathname);

    const hidden =
      /pushrail|cus_9s6XKzk|\bnode \d|this node|bootstrap(?!-server| brokers)|staff note|127\.0\.0\.1:\d{5}|\/v1\/tenants|publish command/i;
    const leaks = Object.entries(pages).flatMap(([path, text]) => {
      const at = text.search(hidden);
      return at < 0 ? [] : [`${path}: ${text.slice(Math.max(0, at - 60), at + 60)}`];
    });
    assert.deepEqual(leaks, []);
    for (const wanted of ["catalogue/postgres", "event-types/", "recover", "backfill", "jobs/", "routes/", "changes"]) {
      assert.ok(
        Object.keys(pages).some((path) => path.includes(wanted)),
        `the crawl reached ${wanted}`,
      );
    }
  },
  /status of 40[0-4]/,
);

branded(
  "a visitor without a session sees the product's page, from which staff can sign in",
  {},
  async (page) => {
    const shop = await tenant("look-5");
    for (const url of [`${nodes[0]}/console`, `${shop.base}/events?q=order.paid`]) {
      await page.goto(url);
      await sees(page, "open this page again from Acme Cloud");
      assert.doesNotMatch(await page.innerText("body"), /pushrail/i);
    }
    await inspect(page, "look-no-session");

    await press(page, "Staff sign-in");
    await field(page, "API key").fill(ADMIN);
    await press(page, "Sign in");

    assert.equal(page.url(), `${shop.base}/events?q=order.paid`);
  },
  /status of 401/,
);

scenario(
  "a link from a tenant's own key returns only after a click",
  async (page) => {
    const shop = await tenant("look-4");
    const fields = { role: "reader", base_url: nodes[0], ttl: "0.001s", return_url: `${HOST}/settings` };
    const created = await fetch(`${nodes[0]}/v1/tenants/look-4/portal-links`, {
      method: "POST",
      headers: { authorization: `Bearer ${shop.key}`, "content-type": "application/json" },
      body: JSON.stringify(fields),
    });
    const { url } = await created.json();
    await eventually(async () => assert.equal((await fetch(url, { redirect: "manual" })).status, 401));

    const response = await page.goto(url);

    assert.equal(response.headers().refresh, undefined);
    await sees(page, "Return to localhost");
  },
  /status of 401/,
);

/** Runs in the frame. Follows every link below `base`, and returns the text of each page by its URL. */
async function crawl(base) {
  const pages = {};
  async function visit(url, form) {
    // Links to earlier time ranges never end, so URLs that differ only in a timestamp count as one page.
    const key = `${url} ${form ?? ""}`.replaceAll(/\d{16}/g, "TIME");
    if (key in pages) return;
    if (Object.keys(pages).length > 1000) throw new Error(`the portal has too many pages, such as ${key}`);
    pages[key] = "";
    const response = await fetch(url, form && { method: "POST", body: new URLSearchParams(form) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const labels = [...page.querySelectorAll("[placeholder], [title], [aria-label], [alt], input:not([type=hidden])")];
    const names = ["placeholder", "title", "aria-label", "alt", "value"];
    const attributes = labels.flatMap((element) => names.map((name) => element.getAttribute(name) ?? ""));
    pages[key] = [page.documentElement.textContent, ...attributes].join(" ");
    const links = [...page.querySelectorAll("a[href]")].map((a) => new URL(a.getAttribute("href"), response.url));
    const own = links.filter(({ pathname }) => pathname.startsWith(base));
    await Promise.all(own.map(({ pathname, search }) => visit(pathname + search)));
  }
  for (const path of ["live", "nowhere", "events/evt_1", "destinations/none"]) {
    await visit(`${base}/${path}`);
  }
  await visit(`${base}/destinations/orders`, "action=test");
  await visit(`${base}/catalogue/webhook`, "destination=new&settings.url=ftp://a&try=true");
  return pages;
}
