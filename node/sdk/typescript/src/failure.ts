// Classifies a failed attempt: whether it may have taken effect, and whether another attempt can succeed.

import type { ErrorDetails, Violation } from "./error.js";
import type { Schemas } from "./types.js";

/** A failed attempt. */
export interface Failure extends ErrorDetails {
  accepted: "no" | "unknown";
  /** Whether the same request can succeed later or on another node. */
  isTransient: boolean;
  /** Whether this node will fail until its TLS settings or those of the client change. */
  isTlsMistake?: boolean;
}

/** The error codes of Node.js for TLS mistakes, with remedies. A reset or a server's internal error is transient. */
const TLS_MISTAKES: [RegExp, string][] = [
  [
    /SELF_SIGNED_CERT|UNABLE_TO_GET_ISSUER|UNABLE_TO_VERIFY_LEAF|CERT_SIGNATURE_FAILURE/,
    "; to trust a private certificate authority, set NODE_EXTRA_CA_CERTS",
  ],
  [/^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)/, "; if this port does not use TLS, use http://"],
  [/CERT|^(INVALID_CA|INVALID_PURPOSE|PATH_LENGTH_EXCEEDED|HOSTNAME_MISMATCH)$/, ""],
  [/^ERR_SSL_.*(UNKNOWN_CA|HANDSHAKE_FAILURE|PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL|UNRECOGNIZED_NAME)/, ""],
];

/** The responses of nginx, Apache and Go to a plain request on a TLS port. */
const TLS_REQUIRED_PAGE =
  /HTTP request was sent to HTTPS port|plain HTTP to an SSL-enabled|HTTP request to an HTTPS server/;

/** The reasons for which one event of a batch is retried. Such an error has no HTTP status of its own. */
const TRANSIENT_REASONS = [
  "API_KEYS_UNCONFIRMED",
  "CLUSTER_NOT_FORMED",
  "CREDENTIAL_LOCKED",
  "DISK_RESERVE",
  "NODE_BUSY",
  "NODE_STOPPING",
  "NO_QUORUM",
  "QUOTA_EXCEEDED",
  "ROUTING_UNSETTLED",
  "STATE_BEHIND",
  "STATE_UNREADABLE",
];

/** The delay before retrying an event of a batch that exceeded a limit. Its error has no `Retry-After` header. */
const LIMIT_DELAY = 1000;

/** Classifies a response that is not a successful response of the API. `body` is its parsed JSON, if any. */
export function ofResponse(response: Response, text: string, body: object | undefined): Failure {
  const { status } = response;
  const retryAfter = parseRetryAfter(response.headers.get("retry-after"));
  const isTransient = [408, 502, 503, 504].includes(status) || (status === 429 && retryAfter !== undefined);
  const accepted = status >= 400 && status < 500 ? "no" : "unknown";
  const problem: Partial<Schemas["Problem"]> = body ?? {};
  const { reason } = problem;
  if (typeof reason !== "string") {
    if (status === 400 && TLS_REQUIRED_PAGE.test(text)) {
      const message = "this port requires TLS; use https://";
      return { reason: "TLS_REQUIRED", message, status, accepted, isTransient: true, isTlsMistake: true };
    }
    const excerpt = text && `: ${JSON.stringify(text.slice(0, 200))}`;
    const message = `the response with status ${status} did not come from the Pushrail API${excerpt}`;
    return { reason: "UNEXPECTED_RESPONSE", message, status, retryAfter, accepted, isTransient };
  }
  return {
    reason,
    message: problem.detail ?? reason,
    violations: problem.violations,
    status,
    retryAfter,
    // `REMOVED_SINCE` means that an earlier request with the same ID took effect.
    accepted: problem.accepted ?? (reason === "REMOVED_SINCE" ? "unknown" : accepted),
    isTransient: reason === "STATE_UNREADABLE" || isTransient,
    isTlsMistake: reason === "TLS_REQUIRED",
  };
}

/** Classifies the error of one event in a batch. */
export function ofEvent(error: Schemas["EventError"]): Failure {
  return {
    reason: error.reason,
    ...relativeToEvent(error.detail, error.violations),
    accepted: error.accepted ?? "unknown",
    retryAfter: ["QUOTA_EXCEEDED", "DISK_RESERVE"].includes(error.reason) ? LIMIT_DELAY : undefined,
    isTransient: TRANSIENT_REASONS.includes(error.reason),
  };
}

/** Removes the event's place in the request, `event.` or `events[3].`, from the field names in an error. */
export function relativeToEvent(message: string, violations: Violation[] = []) {
  const strip = (text: string) => text.replace(/(^|; )(event|events\[\d+\])\./g, "$1");
  return { message: strip(message), violations: violations.map((one) => ({ ...one, field: strip(one.field) })) };
}

/** Classifies an attempt that got no complete response. */
export function ofNetwork(server: string, cause: unknown): Failure {
  // `instanceof Error` is false for the errors of `fetch` under Jest, which runs tests in another realm.
  const inner = Object(cause).cause ?? cause;
  const { message, name, code, reason } = Object(inner);
  const text = String(message || name || inner);
  const mistake = TLS_MISTAKES.find(([codes]) => codes.test(code));
  if (mistake) {
    const message = `TLS with ${server} failed: ${reason ?? text} (${code})${mistake[1]}`;
    return { reason: "UNREACHABLE", message, accepted: "no", isTransient: true, isTlsMistake: true, cause };
  }
  return {
    reason: "UNREACHABLE",
    message: `no response from ${server}: ${text}`,
    accepted: failedToConnect(inner) ? "no" : "unknown",
    isTransient: true,
    cause,
  };
}

/** Describes a call that its caller aborted. */
export function cancelled(signal: AbortSignal, accepted: "no" | "unknown"): Failure {
  return { reason: "CANCELLED", message: "the call was cancelled", accepted, isTransient: false, cause: signal.reason };
}

/** Returns whether an error of Node.js proves that no connection was opened. */
function failedToConnect(error: unknown): boolean {
  const { errors, syscall, code, message } = Object(error);
  if (Array.isArray(errors)) return errors.every(failedToConnect);
  if (code === "ECONNRESET") return syscall === "connect" || /before secure TLS connection/.test(message);
  return syscall === "connect" || syscall === "getaddrinfo" || code === "UND_ERR_CONNECT_TIMEOUT";
}

/** Converts a `Retry-After` header, which holds seconds or a date, to milliseconds. */
function parseRetryAfter(header: string | null): number | undefined {
  if (header === null) return undefined;
  const delay = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now();
  return Number.isNaN(delay) ? undefined : Math.max(delay, 0);
}
