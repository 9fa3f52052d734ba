// An OpenID Connect provider for the sign-on tests: npm's oidc-provider over HTTPS, with a minimal sign-in page.

import { execFileSync } from "node:child_process";
import { generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { pathToFileURL } from "node:url";
import { require } from "./browser.js";

export const CLIENT = { client_id: "console", client_secret: `${randomUUID()} +/%:~` };
const FORM = `<!doctype html><link rel="icon" href="data:,"><form method="post">
  <label>User <input name="user"></label><button>Continue</button><button name="cancel" value="1">Cancel</button></form>`;
const HOUR = 3600;

/** Generates a key for signing ID tokens. */
export function signingKey(alg) {
  const options = alg === "RS256" ? ["rsa", { modulusLength: 2048 }] : ["ec", { namedCurve: "P-256" }];
  return { alg, kid: randomUUID(), key: generateKeyPairSync(...options).privateKey };
}

/** Returns a token with changed claims, signed with `signer`. */
export function resign(token, changes, { key, ...header }) {
  const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const claims = JSON.parse(Buffer.from(token.split(".")[1], "base64url"));
  const signed = `${encode(header)}.${encode({ ...claims, ...changes })}`;
  const signature = key ? sign("sha256", Buffer.from(signed), { key, dsaEncoding: "ieee-p1363" }) : "";
  return `${signed}.${signature.toString("base64url")}`;
}

/**
 * Prepares a provider, which does not listen until `start` is called. Its host is localhost, so for the browser it is
 * on another site than a console on 127.0.0.1. `people` maps each subject to its claims.
 */
export async function provider(port, redirectUrl, people) {
  const { Provider } = await import(pathToFileURL(require.resolve("oidc-provider")));
  const [caFile, keyFile] = [`${tmpdir()}/provider.crt`, `${tmpdir()}/provider.key`];
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -days 2".split(" ");
  const extensions = ["-addext", "subjectAltName=DNS:localhost", "-addext", "basicConstraints=CA:FALSE"];
  execFileSync("openssl", [...request, ...extensions, "-out", caFile, "-keyout", keyFile], { stdio: "pipe" });
  let handle;
  const server = createServer({ cert: readFileSync(caFile), key: readFileSync(keyFile) }, (...call) => handle(...call));

  const made = {
    issuer: `https://localhost:${port}`,
    caFile,
    signer: signingKey("RS256"),
    /** Every code, token and secret that passed through the token endpoint. */
    secrets: [CLIENT.client_secret],
    /** Functions that change a response before it is sent, by path. */
    alter: {},
    start: () => once(server.listen(port, "127.0.0.1").unref(), "listening"),
    stop: () => server.close().closeAllConnections(),

    /** Replaces the provider's configuration. By default, the groups are in the ID token. */
    configure({ slash = "", authentication = "client_secret_basic", groupsInUserInfo = false } = {}) {
      const { alg, kid, key } = made.signer;
      const client = { token_endpoint_auth_method: authentication, id_token_signed_response_alg: alg };
      const oidc = new Provider(made.issuer + slash, {
        clients: [{ ...CLIENT, ...client, redirect_uris: [redirectUrl] }],
        clientAuthMethods: [authentication],
        jwks: { keys: [{ ...key.export({ format: "jwk" }), kid }] },
        pkce: { required: () => true },
        claims: { openid: ["sub", "hd"], email: ["email"], groups: ["groups"] },
        conformIdTokenClaims: groupsInUserInfo,
        cookies: { keys: [randomUUID()] },
        features: { devInteractions: { enabled: false } },
        ttl: { AccessToken: HOUR, Grant: HOUR, IdToken: HOUR, Interaction: HOUR, Session: HOUR },
        findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, hd: "example.com", ...people[sub] }) }),
      });
      oidc.use(async (context, next) => {
        await next();
        if (context.path === "/token") {
          const { code, code_verifier } = context.oidc.body;
          const { id_token, access_token } = context.body;
          made.secrets.push(...[code, code_verifier, id_token, access_token].filter(Boolean));
        }
        await made.alter[context.path]?.(context);
      });
      const respond = oidc.callback();
      handle = (request, response) =>
        request.url.startsWith("/interaction/") ? interact(oidc, request, response) : respond(request, response);
    },
  };
  made.configure();
  return made;
}

async function interact(oidc, request, response) {
  if (request.method !== "POST") return response.setHeader("content-type", "text/html").end(FORM);
  const form = new URLSearchParams(await text(request));
  if (form.has("cancel")) return oidc.interactionFinished(request, response, { error: "access_denied" });
  const accountId = form.get("user");
  const grant = new oidc.Grant({ accountId, clientId: CLIENT.client_id });
  grant.addOIDCScope((await oidc.interactionDetails(request, response)).params.scope);
  return oidc.interactionFinished(request, response, {
    login: { accountId },
    consent: { grantId: await grant.save() },
  });
}
