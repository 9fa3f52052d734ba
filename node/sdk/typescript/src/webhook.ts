// Verifies webhook signatures according to Standard Webhooks.

import { bytes, isRaw, type Raw } from "./bytes.js";
import { invalid, PushrailError } from "./error.js";

/** The headers of a request, as a `Headers` object or as the plain object that Node.js provides. */
export type WebhookHeaders = { get(name: string): string | null } | Record<string, string | string[] | undefined>;

/** The options of `verifyWebhook`. */
export interface VerifyOptions {
  /** The largest accepted difference between the webhook's timestamp and now, in milliseconds. Defaults to 5 minutes. */
  tolerance?: number | undefined;
  /** The destination's `header_prefix`. Defaults to `webhook-`. */
  headerPrefix?: string | undefined;
}

/** A webhook whose signature is valid. */
export interface VerifiedWebhook {
  /** The webhook's ID, which is the same in every attempt. Use it to detect duplicates. */
  id: string;
  /** When the attempt was signed. */
  timestamp: Date;
}

/** The most signatures that are checked, which limits the work that a forged request can cause. */
const MAX_SIGNATURES = 32;

/**
 * Verifies that a request was signed with the secret, or with one of several secrets. `body` must be the raw request
 * body. Throws a `PushrailError` with the reason `SIGNATURE_INVALID` if the request is not authentic.
 */
export async function verifyWebhook(
  secret: string | readonly string[],
  body: Raw,
  headers: WebhookHeaders,
  { tolerance = 300_000, headerPrefix = "webhook-" }: VerifyOptions = {},
): Promise<VerifiedWebhook> {
  const keys = await Promise.all([secret].flat().map(importKey));
  if (!isRaw(body)) {
    throw invalid("body", "must be the raw request body as a string, a Uint8Array or an ArrayBuffer, not parsed JSON");
  }
  const id = header(headers, `${headerPrefix}id`);
  const seconds = header(headers, `${headerPrefix}timestamp`);
  const signatures = header(headers, `${headerPrefix}signature`).split(" ", MAX_SIGNATURES);
  const timestamp = new Date(Number(seconds) * 1000);
  if (!/^\d+$/.test(seconds) || !(Math.abs(Date.now() - timestamp.getTime()) <= tolerance)) {
    throw rejected(`the header ${headerPrefix}timestamp is not within ${tolerance / 1000} seconds of the current time`);
  }
  const [head, tail] = [bytes(`${id}.${seconds}.`), bytes(body)];
  const signed = new Uint8Array(head.length + tail.length);
  signed.set(head);
  signed.set(tail, head.length);
  for (const entry of signatures) {
    const signature = entry.startsWith("v1,") && fromBase64(entry.slice(3));
    if (!signature) continue;
    for (const key of keys) {
      if (await crypto.subtle.verify("HMAC", key, signature, signed)) return { id, timestamp };
    }
  }
  throw rejected("no signature matches the secret and the body");
}

async function importKey(secret: string | undefined): Promise<CryptoKey> {
  const text = secret ?? "";
  const key = text.startsWith("plain:")
    ? new TextEncoder().encode(text.slice("plain:".length))
    : fromBase64(text.replace(/^whsec_/, ""));
  if (!key?.length) throw invalid("secret", "must be whsec_ followed by base64, or plain: followed by a string");
  return crypto.subtle.importKey("raw", key, { name: "HMAC", hash: "SHA-256" }, false, ["verify"]);
}

function header(headers: WebhookHeaders, name: string): string {
  const value =
    typeof headers.get === "function"
      ? headers.get(name)
      : Object.entries(headers).find(([key]) => key.toLowerCase() === name.toLowerCase())?.[1];
  if (!value) throw rejected(`the header ${name} is missing`);
  return [value].flat().join(" ");
}

function fromBase64(text: string): Uint8Array<ArrayBuffer> | undefined {
  try {
    return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  } catch {
    return undefined;
  }
}

function rejected(message: string): PushrailError {
  return new PushrailError({ reason: "SIGNATURE_INVALID", message });
}
