// Opens a tenant's portal in a frame on another site, as a product embeds it, and checks the pages in that frame.
//
//   scenario("a customer pauses a destination", async (page) => {
//     const portal = await openPortal(page, await tenant("shop"), { start_page: "destinations" });
//     await press(portal, "Pause");
//     await inspectPortal(portal, "paused");
//   });
//
// `scenario` fails on errors in the browser's console, which include violations of the content security policy.

import assert from "node:assert/strict";
import { audit, axe, SIZES } from "./browser.js";
import { nodes, serve } from "./cluster.js";

/** The looks in which each page is checked. A theme changes only colours, so two looks cover both sizes and themes. */
const LOOKS = [
  { size: "narrow", colorScheme: "dark" },
  { size: "wide", colorScheme: "light" },
];

/** Returns a page of the product that embeds the portal. Its script is the one in the manual. */
const hostPage = (link) => `<!doctype html>
<html lang="en" style="color-scheme: light dark">
<title>Product</title>
<link rel="icon" href="data:,">
<body style="margin: 0">
<iframe id="portal" src="${link}" title="Webhooks" allow="clipboard-write"
  style="display: block; width: 100%; height: 600px; border: 0"></iframe>
<script>
  const portal = document.getElementById("portal");
  addEventListener("message", ({ source, origin, data }) => {
    if (source !== portal.contentWindow || origin !== new URL(portal.src).origin) return;
    if (data.type === "portal:height") portal.style.height = data.height + "px";
  });
</script>`;

const { port } = await serve((request, response) => {
  const link = new URL(request.url, "http://localhost").searchParams.get("link");
  response.setHeader("content-type", "text/html").end(link ? hostPage(link) : "<link rel=icon href=data:,>Product");
});

/** The product's origin. The nodes listen on 127.0.0.1, which is another site. */
export const HOST = `http://localhost:${port}`;

/** Creates a link that the product may embed. `fields` are further fields of the request, such as `start_page`. */
export async function portalLink(shop, fields = {}) {
  return (await shop.call("portal-links", { role: "tenant", base_url: nodes[0], embed_origins: [HOST], ...fields }))
    .url;
}

/** Opens the product's page with a link in its frame, and returns that frame. */
export async function embed(page, link) {
  await page.goto(`${HOST}/?${new URLSearchParams({ link })}`);
  return page.frames()[1];
}

/** Opens a tenant's portal, and returns its frame. `press`, `field`, `sees` and `post` accept a frame like a page. */
export async function openPortal(page, shop, fields = {}) {
  return embed(page, await portalLink(shop, fields));
}

/** Waits until the product has given the frame the height of its content, and returns that height. */
export async function fitted(portal) {
  const fits = () => Math.abs(document.documentElement.getBoundingClientRect().height - innerHeight) <= 1;
  await portal.waitForFunction(fits, undefined, { polling: 20 });
  return portal.evaluate(() => innerHeight);
}

/** Checks the frame's page as `inspect` checks a page, and saves screenshots if SCREENSHOTS is set. */
export async function inspectPortal(portal, name, { thorough = true } = {}) {
  const page = portal.page();
  await portal.waitForLoadState();
  if (thorough) await portal.evaluate(axe);
  for (const { size, colorScheme } of LOOKS) {
    const { width } = SIZES[size];
    await page.setViewportSize(SIZES[size]);
    await page.emulateMedia({ colorScheme });
    // The frame is in another process, so it gets the new size and theme a moment later.
    await portal.waitForFunction(
      ([width, theme]) => innerWidth === width && matchMedia(`(prefers-color-scheme: ${theme})`).matches,
      [width, colorScheme],
      { polling: 20 },
    );
    if (process.env.SCREENSHOTS) {
      // The browser paints only the visible part of a frame from another site, so the window must fit all of it.
      await page.setViewportSize({ width, height: await fitted(portal) });
      await portal.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
      await page.screenshot({
        path: `${process.env.SCREENSHOTS}/${name}-${size}-${colorScheme}.png`,
        caret: "initial",
      });
    }
    const findings = await audit(portal, thorough);
    assert.equal(findings.join("\n"), "", `${name}, ${size}, ${colorScheme}: ${findings}`);
  }
}
