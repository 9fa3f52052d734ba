// Follows the guide "Add webhooks to your product": runs its commands as written, and uses its example as a customer.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, resolve } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { field, inspect, press, scenario, sees } from "./browser.js";
import { ADMIN, api, eventually, MARKUP, members, resetPortal, serve } from "./cluster.js";
import { fitted } from "./portal.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const GUIDE = readFileSync(`${ROOT}/node/docs/add-webhooks.md`, "utf8");
const BLOCKS = [...GUIDE.matchAll(/^```(\w+)\n(.*?)^```/gms)].map(([, language, code]) => ({ language, code }));

/** Simulates the reader's terminal. It starts in a copy of the repository, so that npm does not write to the checkout. */
function terminal(variables) {
  const folder = `${tmpdir()}/guide`;
  const filter = (path) => basename(path) !== "node_modules";
  cpSync(`${ROOT}/node/sdk`, `${folder}/node/sdk`, { recursive: true, filter });
  mkdirSync(`${folder}/bin`);
  symlinkSync(resolve(process.env.PUSHRAIL), `${folder}/bin/pushrail`);
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("PUSHRAIL"));
  const env = { ...Object.fromEntries(inherited), PATH: `${folder}/bin:${process.env.PATH}`, ...variables };
  const remaining = BLOCKS.filter(({ language }) => language === "sh").map(({ code }) => code);
  const next = () => remaining.shift().replaceAll("~/", `${folder}/`);
  const programs = [];
  return {
    remaining,
    /** Runs the guide's next block of commands, and returns its output. */
    run: async () => (await promisify(execFile)("bash", ["-ec", next()], { cwd: folder, env })).stdout,
    /** Starts the guide's next command with a secret in place of its placeholder, and waits until it prints a URL. */
    async start(secret) {
      // The shell ends its whole process group when its input closes, which also happens if this process is killed.
      const script = `(${next().replace(/\w+_…/, secret)}) 2>&1 & read -r; kill 0`;
      const child = spawn("bash", ["-c", script], { cwd: `${folder}/parcel-shop`, env, detached: true });
      const program = { output: "" };
      programs.push(child);
      child.stdout.on("data", (text) => (program.output += text));
      await eventually(() => assert.match(program.output, / is at http:/));
      return program;
    },
    close() {
      for (const child of programs) child.stdin.end();
    },
  };
}

async function freePort() {
  const { server, port } = await serve();
  await once(server.close(), "close");
  return port;
}

async function signUp(page, shop, company) {
  await page.goto(`${shop}/webhooks`);
  await field(page, "Company").fill(company);
  await press(page, "Sign up");
  await sees(page, company);
}

/** Opens the shop's webhook settings, and returns the portal's frame. */
async function openWebhooks(page) {
  await press(page, "Webhooks");
  const portal = page.frames()[1];
  await sees(portal, "Add destination");
  return portal;
}

test("the guide's code is taken from the example application", () => {
  const withoutIndent = (code) => code.replace(/^ +/gm, "").trim();
  const files = ["src", "public"]
    .map((name) => `${ROOT}/node/sdk/example/${name}`)
    .flatMap((folder) => readdirSync(folder).map((file) => readFileSync(`${folder}/${file}`, "utf8")));
  const excerpts = BLOCKS.filter(({ language }) => !["sh", "text"].includes(language));

  assert.ok(excerpts.length > 0);
  for (const { code } of excerpts) assert.ok(withoutIndent(files.join("\n")).includes(withoutIndent(code)), code);
});

scenario("the guide leads from a customer's sign-up to a verified webhook in the embedded portal", async (page) => {
  const [PORT, RECEIVER_PORT] = [await freePort(), await freePort()];
  const shop = `http://localhost:${PORT}`;
  const shell = terminal({
    PUSHRAIL_SERVER: members.map(({ client }) => client).join(),
    PUSHRAIL_HTTP_SERVERS: members.map(({ http }) => http).join(),
    PUSHRAIL_API_KEY: ADMIN,
    PORT,
    RECEIVER_PORT,
    npm_config_audit: "false",
    npm_config_prefer_offline: "true",
  });
  try {
    await shell.run();
    const [key] = (await shell.run()).match(/prk_\S+/);
    await shell.run();
    await shell.start(key);

    // A customer signs up, and adds an endpoint in the portal.
    await page.goto(shop);
    await inspect(page, "guide-sign-up");
    await signUp(page, shop, "Globex Ltd");
    let portal = await openWebhooks(page);
    await sees(portal, "Parcel Shop");
    await sees(portal, "Globex Ltd");
    await press(portal, "Add destination");
    await field(portal, "Name").fill("orders");
    await field(portal, "URL").fill(`http://127.0.0.1:${RECEIVER_PORT}/`);
    await portal.getByRole("checkbox", { name: "order.paid" }).check();
    assert.ok((await fitted(portal)) > 600, "the frame grows with its content");
    await press(portal, "Create destination");
    const endpoint = await shell.start(await portal.innerText(".copyable pre"));
    assert.deepEqual(shell.remaining, []);

    // The endpoint verifies the order's webhook, and rejects a request that is not signed.
    await press(page, "Orders");
    const order = await page.inputValue("[name=order]");
    await press(page, "Record a paid order");
    await inspect(page, "guide-orders");
    const [, event, body] = await eventually(() => [...endpoint.output.match(/^(evt_\w+) (.*)\n/m)]);
    assert.deepEqual(JSON.parse(body), { order, total: 12 });
    assert.equal((await fetch(`http://127.0.0.1:${RECEIVER_PORT}/`, { method: "POST", body })).status, 400);

    // Submitting the same order again publishes no second event.
    await page.locator("[name=order]").evaluate((input, order) => (input.value = order), order);
    await press(page, "Record a paid order");
    await sees(page, `Order ${order}`);
    portal = await openWebhooks(page);
    const [, tenant] = portal.url().match(/\/t\/([^/]+)/);
    const { events } = await api(`tenants/${tenant}/events?consistency=linearizable`);
    assert.equal(events.length, 1);
    await press(portal, "Events");
    await portal.locator(`a[href$='${event}']`).first().click();
    await sees(portal, "orders: 204, delivered");
    await inspect(page, "guide-webhooks");

    // The next customer in the same browser sees nothing of the first.
    await page.context().clearCookies({ name: "shop-session" });
    await signUp(page, shop, MARKUP);
    portal = await openWebhooks(page);
    await sees(portal, MARKUP);
    assert.doesNotMatch(await portal.content(), new RegExp(`Globex|${tenant}|:${RECEIVER_PORT}/`));
    assert.equal(await page.locator("#injected").count(), 0);
  } finally {
    shell.close();
    await resetPortal();
    await api("event-types/order.paid", undefined, "DELETE");
  }
});
