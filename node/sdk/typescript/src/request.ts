// Converts a method's request object into the path, query and body of an HTTP request.

import { isRaw, type Raw } from "./bytes.js";
import { invalid } from "./error.js";

/** How a method of the API maps to HTTP. */
export interface Endpoint {
  method: string;
  /** The method's paths, starting with the one that has the most fields. */
  paths: string[];
  /** Whether the body holds the request's remaining fields or its `document` field. Without a body, it is unset. */
  body?: "fields" | "document";
  /** Whether the request has the field `request_id`. */
  requestId?: boolean;
  /** Whether the query accepts a consistency token. */
  consistency?: boolean;
}

/** An HTTP request that can be sent to any node. */
export interface HttpRequest {
  method: string;
  /** The path and the query. */
  target: string;
  body?: Raw | undefined;
  /** A `read` changes nothing, a `keyed` write takes effect at most once, and an `unkeyed` write can be duplicated. */
  kind: "read" | "keyed" | "unkeyed";
  /** The idempotency key or request ID. */
  key?: string | undefined;
  /** Whether the node may hold the request while it waits for new data. */
  isLongPoll?: boolean;
}

const FIELD = /\{(\w+)\}/g;

/** Encodes a field as a path segment. */
export function segment(field: string, value: unknown): string {
  const text = String(value ?? "");
  // URL parsers resolve `.` and `..`, so such a request would address a different object.
  if (["", ".", ".."].includes(text)) throw invalid(field, `must be an ID, got "${text}"`);
  return encodeURIComponent(text);
}

/** Builds the request for an endpoint. A read gets `token` unless the caller has chosen a consistency level. */
export function build(endpoint: Endpoint, request: object, token: string | undefined): HttpRequest {
  const fields: Record<string, unknown> = { ...request };
  // Some methods cover all tenants if the request has no tenant. An unset variable must not have that effect.
  if ("tenant" in fields) segment("tenant", fields.tenant);
  const isComplete = (path: string) => [...path.matchAll(FIELD)].every(([, name = ""]) => fields[name] !== undefined);
  const template = endpoint.paths.find(isComplete) ?? endpoint.paths.at(-1) ?? "";
  const path = template.replace(FIELD, (_, name: string) => {
    const value = fields[name];
    delete fields[name];
    return segment(name, value);
  });
  if (path.endsWith(":replay") && "destination" in fields && (fields.destination ?? "") === "") {
    console.warn("pushrail: destination is empty, so the replay covers all destinations; omit it if you intend that");
  }
  const key = endpoint.requestId ? String(fields.request_id || crypto.randomUUID()) : undefined;
  if (key) fields.request_id = key;
  if (endpoint.consistency && !fields.consistency) fields["consistency.at_least"] ||= token;

  const { method } = endpoint;
  const kind = method === "GET" ? "read" : key ? "keyed" : "unkeyed";
  if (endpoint.body === "fields") return { method, kind, key, target: path, body: JSON.stringify(fields) };
  const { document, ...parameters } = fields;
  const body = endpoint.body && (isRaw(document) ? document : JSON.stringify(document));
  return { method, kind, key, target: path + query(parameters), body, isLongPoll: Boolean(fields.wait) };
}

function query(fields: Record<string, unknown>): string {
  const pairs: string[] = [];
  const add = (name: string, value: unknown) => {
    if (value === undefined || value === null) return;
    if (value instanceof Date) add(name, value.toISOString());
    else if (Array.isArray(value)) for (const item of value) add(name, item);
    else if (typeof value === "object") for (const [key, item] of Object.entries(value)) add(`${name}[${key}]`, item);
    else pairs.push(`${encodeURIComponent(name)}=${encodeURIComponent(String(value))}`);
  };
  for (const [name, value] of Object.entries(fields)) add(name, value);
  return pairs.length > 0 ? `?${pairs.join("&")}` : "";
}
