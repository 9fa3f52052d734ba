// Sends requests to the nodes, with failover, retries and the client's consistency token.

import { invalid, PushrailError } from "./error.js";
import { cancelled, type Failure, ofNetwork, ofResponse } from "./failure.js";
import { build, type Endpoint, type HttpRequest } from "./request.js";
import { stopsPrerendering, uncached } from "./uncached.js";

/** The configuration of a client. */
export interface ClientOptions {
  /** The HTTP addresses of the nodes, as a list or a comma-separated string. */
  servers: string | readonly string[];
  /** The API key. Defaults to the environment variable `PUSHRAIL_API_KEY`. */
  apiKey?: string | undefined;
  /** The time limit of a call, including all retries, in milliseconds. Defaults to 30 seconds. */
  timeout?: number | undefined;
  /** How long to wait for one node before trying the next, in milliseconds. Defaults to 6 seconds. */
  attemptTimeout?: number | undefined;
  /** The function that sends requests. Defaults to the global `fetch`. */
  fetch?: typeof fetch | undefined;
}

/** The options of a single call. */
export interface CallOptions {
  /** Cancels the call, which then fails with the reason `CANCELLED`. */
  signal?: AbortSignal | undefined;
  /** Overrides the client's `timeout`. */
  timeout?: number | undefined;
}

/** The result of one attempt, and the index of the node that it was sent to. */
export type Attempt<T> = { node: number } & ({ value: T; failure?: undefined } | { failure: Failure });

const FIRST_DELAY = 50;
const MAX_DELAY = 2000;
/** The longest time for which a node holds a request that has the `wait` field. */
const MAX_WAIT = 30_000;
/** The longest supported timeout, which keeps all timers within the range of `setTimeout`. */
const MAX_TIMEOUT = 2_000_000_000;
/** A token ends with its position in the cluster's log, as this many base32 digits. */
const POSITION_DIGITS = 13;

/** The deadline, the growing retry delay and the remaining nodes of one call. */
export class Backoff {
  /** The message for each node that has shown a TLS mistake. The call does not try these nodes again. */
  readonly tlsMistakes = new Map<number, string>();
  readonly #deadline: number;
  #delay = FIRST_DELAY;

  constructor(
    timeout: number,
    readonly signal: AbortSignal | undefined,
    readonly nodeCount: number,
  ) {
    this.#deadline = performance.now() + timeout;
  }

  get remaining(): number {
    return this.#deadline - performance.now();
  }

  /** Waits until the next attempt is due or the call is cancelled. Returns false if no time or no node is left. */
  async wait(retryAfter = 0): Promise<boolean> {
    const delay = retryAfter + this.#delay * (0.5 + Math.random() / 2);
    this.#delay = Math.min(this.#delay * 2, MAX_DELAY);
    if (delay >= this.remaining || this.tlsMistakes.size === this.nodeCount) return false;
    await new Promise<void>((resolve) => alarm(delay, this.signal, resolve));
    return true;
  }
}

/** The connection to a cluster. */
export class Transport {
  readonly servers: readonly string[];
  readonly #headers: Record<string, string> = {};
  readonly #timeout: number;
  readonly #attemptTimeout: number;
  readonly #fetch: ReturnType<typeof uncached>;
  #node = 0;
  #token: string | undefined;

  constructor(options: ClientOptions) {
    const servers = typeof options.servers === "string" ? options.servers.split(",") : (options.servers ?? []);
    this.servers = servers.filter((server) => server.trim()).map(baseUrl);
    if (this.servers.length === 0) throw invalid("servers", "must have at least one address");
    const { process } = globalThis as { process?: { env?: Record<string, string | undefined> } };
    const apiKey = (options.apiKey ?? process?.env?.PUSHRAIL_API_KEY ?? "").trim();
    if (/[^!-~]/.test(apiKey)) throw invalid("apiKey", "must consist of visible ASCII characters");
    if (apiKey) this.#headers.authorization = `Bearer ${apiKey}`;
    this.#timeout = duration("timeout", options.timeout ?? 30_000);
    this.#attemptTimeout = duration("attemptTimeout", options.attemptTimeout ?? 6000);
    this.#fetch = uncached(options.fetch);
  }

  /** Calls a method of the API. */
  async call<T>(endpoint: Endpoint, request: object, options?: CallOptions): Promise<T> {
    return this.send(build(endpoint, request, this.#token), options);
  }

  /** Sends a request, and retries it for as long as that is safe and the call has time left. */
  async send<T>(request: HttpRequest, options?: CallOptions): Promise<T> {
    const backoff = this.backoff(options, request.isLongPoll);
    let accepted: "no" | "unknown" = "no";
    for (;;) {
      const attempt = await this.attempt<T>(request, backoff);
      if (!attempt.failure) {
        if (request.kind !== "read") this.observe((attempt.value as { token?: unknown }).token);
        return attempt.value;
      }
      const { failure } = attempt;
      if (request.kind !== "read" && failure.accepted === "unknown") accepted = "unknown";
      if (failure.isTransient) this.leave(attempt.node);
      const isSafe = request.kind !== "unkeyed" || accepted === "no";
      if (!failure.isTransient || !isSafe || !(await backoff.wait(failure.retryAfter))) {
        throw new PushrailError({ ...failure, accepted, idempotencyKey: request.key });
      }
    }
  }

  /** Starts the clock of a call. */
  backoff(options: CallOptions | undefined, isLongPoll = false): Backoff {
    const timeout = options?.timeout ?? this.#timeout + (isLongPoll ? MAX_WAIT : 0);
    if (options?.timeout !== undefined) duration("timeout", timeout);
    return new Backoff(timeout, options?.signal, this.servers.length);
  }

  /** Sends a request once, to the current node. */
  async attempt<T>(request: HttpRequest, backoff: Backoff): Promise<Attempt<T>> {
    const { tlsMistakes } = backoff;
    while (tlsMistakes.has(this.#node)) this.leave(this.#node);
    const attempt = await this.#exchange<T>(request, backoff);
    const { node, failure } = attempt;
    const mistake = [...tlsMistakes.values()].at(-1);
    if (failure?.isTlsMistake) tlsMistakes.set(node, failure.message);
    // A node that is down must not hide why the others failed.
    else if (failure?.reason === "UNREACHABLE" && mistake) failure.message += `; ${mistake}`;
    return attempt;
  }

  async #exchange<T>(request: HttpRequest, { remaining, signal }: Backoff): Promise<Attempt<T>> {
    const node = this.#node;
    const server = this.servers[node] ?? "";
    if (signal?.aborted) return { node, failure: cancelled(signal, "no") };
    // An unkeyed write cannot move to another node once it is sent, so it gets all of the remaining time.
    const patience = this.#attemptTimeout + (request.isLongPoll ? MAX_WAIT : 0);
    const limit = request.kind === "unkeyed" ? remaining : Math.min(patience, remaining);
    const controller = new AbortController();
    const disarm = alarm(limit, signal, () => controller.abort(new Error("the request timed out")));
    try {
      const response = await this.#fetch(server + request.target, {
        method: request.method,
        headers: request.body ? { ...this.#headers, "content-type": "application/json" } : this.#headers,
        body: (request.body ?? null) as BodyInit | null,
        redirect: "manual",
        signal: controller.signal,
      });
      const text = await response.text();
      const body = parseObject(text);
      if (response.status === 200 && body) return { node, value: body as T };
      return { node, failure: ofResponse(response, text, body) };
    } catch (error) {
      if (stopsPrerendering(error)) throw error;
      return { node, failure: signal?.aborted ? cancelled(signal, "unknown") : ofNetwork(server, error) };
    } finally {
      disarm();
    }
  }

  /** Moves on from a node that failed, unless a concurrent call has already done so. */
  leave(node: number): void {
    if (this.#node === node) this.#node = (node + 1) % this.servers.length;
  }

  /** Remembers a write's token if it is the newest. Responses to concurrent writes can arrive in any order. */
  observe(token: unknown): void {
    if (typeof token !== "string" || !token) return;
    if (token.slice(-POSITION_DIGITS) > (this.#token ?? "").slice(-POSITION_DIGITS)) this.#token = token;
  }
}

/** Calls `ring` after `delay`, or as soon as `signal` is aborted. Returns a function that cancels the alarm. */
function alarm(delay: number, signal: AbortSignal | undefined, ring: () => void): () => void {
  const disarm = () => {
    clearTimeout(timer);
    signal?.removeEventListener("abort", fire);
  };
  const fire = () => {
    disarm();
    ring();
  };
  const timer = setTimeout(fire, signal?.aborted ? 0 : Math.max(delay, 0));
  signal?.addEventListener("abort", fire);
  return disarm;
}

function baseUrl(server: string): string {
  const text = server.includes("://") ? server.trim() : `http://${server.trim()}`;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.username || url?.password) throw invalid("servers", "must not contain credentials; use apiKey");
  if (!url || !["http:", "https:"].includes(url.protocol) || url.search || url.hash) {
    throw invalid("servers", `must be HTTP addresses such as http://10.0.0.1:7402, got "${server}"`);
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}

function duration(field: string, value: number): number {
  if (value > 0 && value <= MAX_TIMEOUT) return value;
  throw invalid(field, `must be above 0 and at most ${MAX_TIMEOUT} milliseconds, got ${value}`);
}

function parseObject(text: string): object | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" && value !== null ? value : undefined;
  } catch {
    return undefined;
  }
}
