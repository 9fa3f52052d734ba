// Tests the forms for access without a stored key, and for client certificates.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { field, press, scenario, sees } from "./browser.js";
import { api, eventually, receiver, tenant } from "./cluster.js";
import { inspectPortal, openPortal } from "./portal.js";

// Nothing connects to this URL. The portal must show it unchanged, although it hides Pushrail's name elsewhere.
const ISSUER = "https://pushrail.example.com";
const ROLE = "arn:aws:iam::123456789012:role/events";

/** Returns a new self-signed certificate and its key, in one PEM file. */
function certificate() {
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-"];
  return execFileSync("openssl", ["req", "-x509", ...key, "-subj", "/CN=shop"], { stdio: "pipe", encoding: "utf8" });
}

scenario(
  "a customer replaces a stored key with keyless access, and adds and removes a client certificate",
  async (page) => {
    const [shop, store] = [await tenant("keyless"), await receiver(403)];
    const endpoint = new URL(store.url).origin;
    const credential = { access_key_id: "AKIA", secret_access_key: "confidential" };
    await shop.call("destinations", {
      destination: "lake",
      kind: "s3",
      settings: { bucket: "a-1", endpoint },
      credential,
    });
    const portal = await openPortal(page, shop);
    const open = (path) => portal.goto(`${shop.base}/${path}`);
    const input = (name) => portal.locator(`[name="${name}"]`);

    // While the issuer is off, only a stored key is offered.
    for (const [kind, keyless, stored] of [
      ["s3", "authentication", "secret_access_key"],
      ["gcs", "workload_identity_provider", "private_key"],
    ]) {
      await open(`catalogue/${kind}`);
      assert.equal(await input(`settings.${keyless}`).count(), 0);
      assert.equal(await input(`credential.${stored}`).getAttribute("required"), "");
    }

    await api("issuer:set", { url: ISSUER });
    try {
      const { subject } = await eventually(() => shop.call("subject"));
      for (const kind of ["gcs", "bigquery", "azure_blob", "sqs", "s3"]) {
        await open(`catalogue/${kind}`);
        if (kind.startsWith("s")) await field(portal, "Authentication").selectOption("web_identity");
        await sees(portal, subject);
        assert.ok((await portal.innerText("#setup")).includes(ISSUER), kind);
      }
      await inspectPortal(portal, "add-keyless", { thorough: false });

      await open("destinations/lake/edit");
      await field(portal, "Authentication").selectOption("web_identity");
      await field(portal, "Role").fill(ROLE);
      await portal.getByText("Setup steps for these settings").click();
      await sees(portal, `Audience: ${endpoint}`);
      await press(portal, "Save");
      await sees(portal, "Enter it again");
      await field(portal, "Remove the stored value of Access key ID").check();
      await field(portal, "Remove the stored value of Secret access key").check();
      await inspectPortal(portal, "edit-keyless");
      await press(portal, "Save");
      await press(portal, "Send test event");
      await sees(portal, "AssumeRoleWithWebIdentity");
      assert.match(store.requests.at(-1).body, /WebIdentityToken=eyJ/);
    } finally {
      await api("issuer:disable", {});
    }

    // The setting stays on the form of a destination that uses it. The key is gone, so switching back needs a new one.
    await open("destinations/lake/edit");
    await field(portal, "Authentication").selectOption("access_key");
    await press(portal, "Save");
    await portal.locator("[name='credential.secret_access_key'][aria-invalid]").waitFor();

    await open("destinations/lake/rotate");
    await field(portal, "Secret access key").waitFor();
    await inspectPortal(portal, "rotate-credential", { thorough: false });

    // A certificate requires HTTPS. The webhook has no route, so nothing is sent.
    const url = store.url.replace("http:", "https:");
    await shop.call("destinations", { destination: "hook", kind: "webhook", settings: { url } });
    const expiry = async () => (await shop.destination("hook")).client_certificate_expires;
    const pem = certificate();
    await open("destinations/hook/edit");
    await portal.getByText("Credential", { exact: true }).press("Enter");
    for (const label of ["Client certificate", "Client key"]) await field(portal, `${label} (credential)`).fill(pem);
    await press(portal, "Save");
    await sees(portal, "Your changes were saved");
    assert.ok(await expiry());
    await open("destinations/hook/edit");
    await portal.getByText("Credential", { exact: true }).press("Enter");
    for (const name of ["client_certificate", "client_key"]) await input(`remove.${name}`).check();
    await press(portal, "Save");
    assert.equal(await expiry(), null);
  },
  /status of 400/,
);
