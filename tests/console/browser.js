// Starts the browser, and checks every page for errors, external requests, accessibility violations and overflow.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { PATIENCE_MS } from "./cluster.js";

export const require = createRequire(`${process.env.CONSOLE_PACKAGES}/`);
export const axe = require("node:fs").readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
const RULES = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"];
export const SIZES = { narrow: { width: 340, height: 740 }, wide: { width: 1280, height: 760 } };

const DISABLED_FEATURES = [
  // These start processes or rebuild the page's view for each test and each navigation, which only costs time.
  "WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess,RenderDocument",
  // Playwright disables these itself, but our flag replaces its flag.
  "AvoidUnnecessaryBeforeUnloadCheckSync,AvoidCorsURLLoaderRestartOnRedirect,DestroyProfileOnBrowserClose,PaintHolding",
  "HttpsUpgrades,HttpsFirstBalancedModeAutoEnable,ThirdPartyStoragePartitioning,LensOverlay,MediaRouter,AimEnabled",
  "OptimizationHints,NetworkTimeServiceQuerying,PreconnectToSearch",
];

export const browser = await require("playwright-core").chromium.launch({
  executablePath: process.env.CHROMIUM,
  args: [
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    `--disable-features=${DISABLED_FEATURES}`,
  ],
});

/** Chromium may fetch a page's icon only after a navigation to another origin, whose policy then blocks it. */
function isStaleIconError(error) {
  const [, origin] = /^Loading the image '(.+?)\/console\/assets\/icon\.svg' violates/.exec(error) ?? [];
  return origin !== undefined && !error.includes(` ${origin}/`);
}

/** Declares a test with its own browser context. `expected` matches the errors that the test causes on purpose. */
export function scenario(name, body, expected) {
  test(name, async () => {
    const permissions = ["clipboard-read", "clipboard-write"];
    const context = await browser.newContext({
      viewport: SIZES.wide,
      timezoneId: "Asia/Kolkata",
      reducedMotion: "reduce",
      permissions,
      // The sign-on provider has a self-signed certificate.
      ignoreHTTPSErrors: true,
    });
    context.setDefaultTimeout(PATIENCE_MS);
    const errors = [];
    context.on("weberror", (error) => errors.push(String(error.error())));
    context.on(
      "console",
      (message) => message.type() === "error" && errors.push(`${message.text()} ${message.location().url}`),
    );
    context.on(
      "request",
      (request) => /^https?:\/\/(?!127\.0\.0\.1:|localhost:)/.test(request.url()) && errors.push(request.url()),
    );
    const page = await context.newPage();
    try {
      await body(page);
      assert.deepEqual(
        errors.filter((error) => !expected?.test(error) && !isStaleIconError(error)),
        [],
      );
    } catch (error) {
      console.error(page.url(), errors, (await page.innerText("body")).slice(0, 1500));
      throw error;
    } finally {
      await context.close();
    }
  });
}

/**
 * Checks a page in a narrow window with the dark theme, and then in a wide window with the light theme. Set `thorough`
 * to false if another test already applies the slow accessibility rules to the same template.
 */
export async function inspect(page, name, { thorough = true } = {}) {
  await page.waitForLoadState();
  if (thorough) await page.evaluate(axe);
  for (const [size, colorScheme] of Object.entries({ narrow: "dark", wide: "light" })) {
    await page.setViewportSize(SIZES[size]);
    await page.emulateMedia({ colorScheme });
    const folder = process.env.SCREENSHOTS;
    if (folder) await page.screenshot({ path: `${folder}/${name}-${size}.png`, fullPage: true, caret: "initial" });
    const findings = await audit(page, thorough);
    assert.equal(findings.join("\n"), "", `${name}, ${size}: ${findings}`);
  }
}

/** Returns the faults of a page or frame. The slow accessibility rules run only if `thorough` is true. */
export function audit(page, thorough) {
  return page.evaluate(async (runOnly) => {
    await document.fonts.ready;
    const options = { runOnly, preload: false, iframes: false, resultTypes: ["violations"] };
    const { violations } = runOnly ? await window.axe.run(options) : { violations: [] };
    const found = violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
    if (document.documentElement.scrollWidth > innerWidth) found.push("wider than the window");
    if (document.getElementById("injected")) found.push("text became an element");
    return found;
  }, thorough && RULES);
}

export const field = (page, label) => page.getByLabel(label, { exact: true });
export const sees = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();

/** Presses a button or a link, and waits for any resulting page to load. */
export async function press(page, name) {
  const named = (role) => page.getByRole(role, { name, exact: true });
  const control = named("button").or(named("link")).first();
  await control.evaluate(watchPress);
  await control.click();
  if (page.parentFrame?.()) {
    // A click can miss a frame from another site while that frame is being resized.
    const missed = () => page.evaluate(() => window.pressed === false).catch(() => false);
    while (await missed()) await control.click();
    if (!page.isDetached()) await page.waitForFunction(() => !window.leaving);
  }
  await page.waitForLoadState();
}

/**
 * Runs in the page, and records whether the control was pressed and whether a navigation follows. Playwright waits for
 * that navigation only in the top frame.
 */
function watchPress() {
  window.pressed = false;
  window.addEventListener("click", () => (window.pressed = true), { capture: true });
  // A form starts its navigation some time after the click.
  window.addEventListener("submit", ({ defaultPrevented, target }) => {
    if (!defaultPrevented && target.getAttribute("method") !== "dialog") window.leaving = true;
  });
  window.navigation.addEventListener("navigate", ({ destination, downloadRequest }) => {
    window.leaving = !destination.sameDocument && downloadRequest === null;
  });
}

/** Opens a URL, and signs in on the page that it redirects to. */
export async function signIn(page, key, url) {
  await page.goto(url);
  await field(page, "API key").fill(key);
  await press(page, "Sign in");
}

/** Sends a form as one of the console's own pages would, and returns the status. */
export function post(page, url, form) {
  return page.evaluate(
    async ([url, form]) => (await fetch(url, { method: "POST", body: new URLSearchParams(form) })).status,
    [url, form],
  );
}
