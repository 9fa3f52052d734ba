// Tests single sign-on against an independent provider. The scenarios share a cluster of their own.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { after, before, beforeEach, describe } from "node:test";
import { field, inspect, post, press, scenario, sees } from "./browser.js";
import { ADMIN, eventually, receiver } from "./cluster.js";
import { startCluster } from "./sign-on-cluster.js";
import { CLIENT, resign, signingKey } from "./sign-on-provider.js";

const PEOPLE = {
  "auth0|ann": {
    email: "ann@example.com",
    groups: [...Array.from({ length: 600 }, () => randomUUID()), "support", "site reliability"],
  },
  bob: { groups: "support" },
  eve: { groups: ["site", "Support"] },
  nobody: {},
};
const ANN = "auth0|ann";
const DISCOVERY = "/.well-known/openid-configuration";

let cluster;
let provider;
let url;

const sessionOf = async (page) => (await page.context().cookies()).find(({ name }) => name === "pushrail-console");

/** Signs in without rendering any page, and returns the last response. */
async function signOn(page, user, next = "/console/tenants") {
  await page.context().clearCookies();
  const form = await page.request.get(`${url}/sign-on`, { params: { next } });
  return form.ok() ? page.request.post(form.url(), { form: { user } }) : form;
}

async function succeeds(page, user) {
  const response = await signOn(page, user);
  assert.deepEqual([response.status(), response.url()], [200, `${url}/tenants`], cluster.log.slice(-1500));
}

/** Checks that a sign-in fails because of the provider, and that the log gives the reason. */
async function fails(page, reason) {
  const start = cluster.log.length;
  assert.equal((await signOn(page, ANN)).status(), 503, reason);
  assert.equal(await sessionOf(page), undefined);
  await eventually(() => assert.ok(cluster.log.includes(reason, start), `${reason}: ${cluster.log.slice(start)}`));
}

/** Signs in at the provider, and returns the URL of the callback without opening it. */
async function callbackUrl(page, next = "/console/tenants") {
  const form = (await page.request.get(`${url}/sign-on`, { params: { next } })).url();
  const step = async (response) => new URL((await response).headers().location, form).href;
  const resume = await step(page.request.post(form, { form: { user: ANN }, maxRedirects: 0 }));
  return step(page.request.get(resume, { maxRedirects: 0 }));
}

/** Makes the provider issue ID tokens with changed claims. */
function issue(changes, signer = provider.signer) {
  provider.alter["/token"] = ({ body }) => {
    body.id_token = resign(body.id_token, changes, signer);
    provider.secrets.push(body.id_token);
  };
}

describe("single sign-on", () => {
  before(async () => {
    cluster = await startCluster(PEOPLE);
    ({ provider, url } = cluster);
    await provider.start();
    await cluster.api("tenants", { tenant: "acme" });
    const settings = { url: (await receiver()).url };
    await cluster.api("tenants/acme/destinations", { destination: "orders", kind: "webhook", settings });
  });
  beforeEach(() => {
    provider.alter = {};
    provider.configure();
  });
  after(() => cluster.stop());

  scenario(
    "an operator with hundreds of groups signs on across three nodes, and is in the change log",
    async (page) => {
      await page.goto(`${url}/t/acme/destinations/orders`);
      await inspect(page, "sign-on");
      await press(page, "Sign in with SSO");
      await field(page, "User").fill(ANN);
      await press(page, "Continue");
      await page.waitForURL(`${url}/t/acme/destinations/orders`);
      assert.equal(await post(page, page.url(), { action: "pause" }), 200);

      await eventually(async () => {
        const [change] = (await cluster.api("changes?tenant=acme")).changes;
        assert.deepEqual([change.fact, change.actor.name], ["destination_paused", `sso:${ANN}`]);
      });
      await eventually(() => assert.match(cluster.log, /signed in to the console.*auth0\|ann.*ann@example\.com/));
      assert.ok(cluster.tunnels > 0);
      const cookies = await page.context().cookies(`${url}/sign-on/callback`);
      assert.deepEqual(
        cookies.map(({ name, httpOnly }) => [name, httpOnly]),
        [["pushrail-console", true]],
      );
      const [claims, signature] = cookies[0].value.split(".");
      const grant = Buffer.from(claims, "base64url").toString();
      assert.equal(JSON.parse(grant).expires_micros - JSON.parse(grant).issued_micros, 12 * 3600 * 1e6);
      const renamed = `${Buffer.from(grant.replace("ann", "bob")).toString("base64url")}.${signature}`;
      const headers = { cookie: `pushrail-console=${renamed}` };
      assert.equal((await fetch(`${url}/tenants`, { headers, redirect: "manual" })).status, 303);
      const authorization = `Bearer ${cookies[0].value}`;
      assert.equal((await fetch(new URL("/v1/api-keys", url), { headers: { authorization } })).status, 401);
    },
  );

  scenario(
    "a reader cannot make changes, and a person without a matching group gets nothing",
    async (page) => {
      await succeeds(page, "bob");
      await page.goto(`${url}/t/acme/destinations/orders`);
      await sees(page, "Read-only");
      assert.equal(await post(page, page.url(), { action: "resume" }), 403);
      assert.equal((await page.request.get(`${url}/cluster`)).status(), 403);

      assert.match(await (await signOn(page, "nobody")).text(), /reported no groups/);
      issue({ _claim_names: { groups: "src1" } });
      assert.match(await (await signOn(page, "nobody")).text(), /more groups than it can report/);
      for (const hd of [undefined, "example.org"]) {
        issue({ hd });
        assert.match(await (await signOn(page, ANN)).text(), /Sign in with your work account/);
      }
      provider.alter = {};
      await page.context().clearCookies();
      await page.goto(`${url}/sign-on`);
      await press(page, "Cancel");
      await sees(page, "access_denied");
      await page.goto(`${url}/sign-on`);
      await field(page, "User").fill("eve");
      await press(page, "Continue");
      await sees(page, "none of your groups has access");
      await inspect(page, "sign-on-denied");
      assert.equal(await sessionOf(page), undefined);
    },
    /status of 40[13]/,
  );

  scenario("a callback works once, only in the browser that started, and leads only to the console", async (page) => {
    const callback = await callbackUrl(page);
    const [{ name, value }] = await page.context().cookies(callback);
    const status = async (address, headers) => (await fetch(address, { headers, redirect: "manual" })).status;
    const own = { cookie: `${name}=${value}` };

    assert.equal(await status(callback), 401);
    assert.equal(await status(callback.replace("state=", "state=x"), own), 401);
    assert.equal(await status(callback.replace("iss=", "iss=x"), own), 503);
    assert.equal(await status(callback.replace("iss=", "other="), own), 503);
    provider.alter[DISCOVERY] = ({ body }) => delete body.authorization_response_iss_parameter_supported;
    assert.equal(await status(callback.replace("iss=", "iss=&other="), own), 503);
    // A node of version 0.2.0 gives the cookie this name.
    assert.equal(await status(callback, { cookie: `pushrail-sign-on=${value}`, origin: "null" }), 303);
    assert.equal(await status(callback, own), 503);
    const elsewhere = (await receiver()).url;
    for (const next of [elsewhere, elsewhere.replace("http:", ""), `/console/tenants?q=${"x".repeat(4000)}`]) {
      const response = await signOn(page, ANN, next);
      assert.ok(response.ok() && response.url().startsWith(url), response.url());
    }
  });

  scenario("tabs sign in independently, and many visits cause few cookies and discovery calls", async (page) => {
    const visit = (next) => page.request.get(`${url}/sign-on`, { params: { next }, maxRedirects: 0 });
    const pending = async () => (await page.context().cookies(`${url}/sign-on`)).length;
    let calls = 0;
    provider.alter[DISCOVERY] = () => {
      calls += 1;
    };
    const start = Date.now();
    await Promise.all(Array.from({ length: 20 }, () => fetch(`${url}/sign-on`, { redirect: "manual" })));
    for (let count = 0; count < 7; count += 1) await visit("/console");
    assert.ok(calls <= 1 + (Date.now() - start) / 10_000, `${calls} calls`);
    assert.equal(await pending(), 5);
    for (let count = 0; count < 3; count += 1) await visit(`/console/tenants?q=${"x".repeat(1900)}`);
    assert.equal(await pending(), 2);

    const first = await callbackUrl(page);
    const second = (await visit("/console/cluster")).headers().location;
    assert.equal((await page.request.get(first)).url(), `${url}/tenants`);
    assert.equal((await page.request.get(second)).url(), `${url}/cluster`);
  });

  scenario("unused claims and fields may have any type, and a key may be listed twice", async (page) => {
    const unused = { amr: "pwd", address: "Rome", email: ["a@b"], email_verified: "True", updated_at: "2026-01-01" };
    provider.alter = {
      [DISCOVERY]: ({ body }) => Object.assign(body, { registration_endpoint: "", subject_types_supported: 7 }),
      "/jwks": (context) => {
        context.body = { keys: [{ kty: "new" }, ...context.body.keys, ...context.body.keys] };
      },
      "/token": ({ body }) => {
        const id_token = resign(body.id_token, { ...unused, nbf: Date.now() / 1000 + 60 }, provider.signer);
        Object.assign(body, { id_token, expires_in: "3600", scope: ["openid"], token_type: undefined });
      },
    };
    await succeeds(page, ANN);
  });

  scenario(
    "providers may differ in groups, issuer, audiences and client authentication, and rotate keys",
    async (page) => {
      provider.configure({ groupsInUserInfo: true, slash: "/", authentication: "client_secret_post" });
      provider.alter["/me"] = ({ body }) => Object.assign(body, { updated_at: "2026-01-01T00:00:00Z" });
      await succeeds(page, ANN);
      provider.alter["/me"] = ({ body }) => Object.assign(body, { sub: "bob" });
      await fails(page, "its subject differs");

      const retired = provider.signer;
      provider.signer = signingKey("ES256");
      provider.configure();
      await succeeds(page, ANN);
      issue({ aud: [CLIENT.client_id, "api"], azp: CLIENT.client_id });
      await succeeds(page, ANN);
      issue({}, retired);
      await fails(page, "No matching key");
    },
  );

  scenario("invalid tokens and responses are rejected, and no token or secret is logged", async (page) => {
    for (const [reason, changes, signer] of [
      ["Invalid nonce", { nonce: "another" }],
      ["Invalid issuer", { iss: `${provider.issuer}/another` }],
      ["Invalid audiences", { aud: "another" }],
      ["claim azp", { aud: [CLIENT.client_id, "another"] }],
      ["claim azp", { azp: "another" }],
      ["Expired", { exp: 1 }],
      ["claim exp must be a number", { exp: undefined }],
      ["claim nbf must be at most", { nbf: Date.now() / 1000 + 86_400 }],
      ["claim nbf must be a number", { nbf: "soon" }],
      ["unsupported alg", {}, { alg: "HS256" }],
      ["unsupported typ", {}, { ...provider.signer, typ: "at+jwt" }],
      ["unsupported crit", {}, { ...provider.signer, crit: ["b64"] }],
      ["No signature", {}, { alg: "none" }],
      ["Signature verification failed", {}, { ...signingKey(provider.signer.alg), kid: provider.signer.kid }],
    ]) {
      issue(changes, signer);
      await fails(page, reason);
    }
    const echo = (context) => {
      const { code, code_verifier } = context.oidc.body;
      const error_description = `${code} ${code_verifier} ${CLIENT.client_secret}`;
      Object.assign(context, { status: 400, body: { error: "invalid_grant", error_description } });
    };
    for (const [reason, path, alter] of [
      ["invalid_grant: *** *** ***", "/token", echo],
      ["larger than 524288 bytes", "/token", ({ body }) => Object.assign(body, { padding: "x".repeat(600_000) })],
      ["status 302", "/jwks", (context) => context.redirect("/jwks")],
      ["the provider's issuer is", DISCOVERY, ({ body }) => Object.assign(body, { issuer: `${body.issuer}/other` })],
    ]) {
      provider.alter = { [path]: alter };
      await fails(page, reason);
    }
    provider.alter = {};
    await eventually(() => succeeds(page, ANN));
    writeFileSync(cluster.secretFile, "outdated");
    await fails(page, "invalid_client");
    writeFileSync(cluster.secretFile, CLIENT.client_secret);
    await succeeds(page, ANN);

    assert.ok(provider.secrets.length > 40);
    for (const secret of provider.secrets) assert.ok(!cluster.log.includes(secret), secret);
  });

  scenario(
    "while the provider is down, nodes start, sessions follow the group mapping, and API keys work",
    async (page) => {
      await succeeds(page, "bob");
      const reader = await sessionOf(page);
      await succeeds(page, ANN);
      const operator = await sessionOf(page);
      const opens = (session, path, expected) =>
        eventually(async () => {
          const headers = { cookie: `${session.name}=${session.value}` };
          assert.equal((await fetch(`${url}/${path}`, { headers, redirect: "manual" })).status, expected);
        });
      await opens(operator, "cluster", 200);
      await page.context().clearCookies();
      const callback = await callbackUrl(page);
      const [{ name, value }] = await page.context().cookies(callback);
      const called = new Promise((resolve) => {
        provider.alter[DISCOVERY] = () => new Promise(() => resolve());
      });
      const hanging = fetch(callback, { headers: { cookie: `${name}=${value}` }, redirect: "manual" });
      await called;

      await cluster.restart("operator_groups=another", "reader_groups=site reliability");
      await opens(operator, "tenants", 200);
      await opens(operator, "cluster", 403);
      await opens(reader, "tenants", 303);
      assert.equal((await hanging).status, 503);
      provider.stop();
      await cluster.restart("client_id=another");
      await opens(operator, "tenants", 303);

      await page.goto(`${url}/sign-on`);
      await sees(page, "could not be reached");
      await press(page, "Back to sign-in");
      await field(page, "API key").fill(ADMIN);
      await press(page, "Sign in");
      await sees(page, "Sign out");
    },
    /status of 503/,
  );
});
