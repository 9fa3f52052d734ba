// The client: publishing and portal links, in addition to the generated services.

import { type BatchResult, publishBatch } from "./batch.js";
import { invalid, PushrailError } from "./error.js";
import { encode, type NewEvent, type Receipt } from "./event.js";
import { relativeToEvent } from "./failure.js";
import { Services } from "./generated/services.js";
import { segment } from "./request.js";
import { type CallOptions, type ClientOptions, Transport } from "./transport.js";
import type { Schemas } from "./types.js";

/** A client of a Pushrail cluster. Create one, and share it throughout your application. */
export class Pushrail extends Services {
  readonly #transport: Transport;

  constructor(options: ClientOptions) {
    const transport = new Transport(options);
    super(transport);
    this.#transport = transport;
  }

  /** Publishes an event. When the promise resolves, a majority of the nodes has the event on disk. */
  async publish(tenant: string, event: NewEvent, options?: CallOptions): Promise<Receipt> {
    // An object that converts itself to a string, such as a MongoDB ID, is a valid tenant too.
    if (typeof (Object(tenant).toJSON?.() ?? tenant) !== "string") {
      const found = tenant && typeof tenant === "object" ? "an object" : `${String(tenant)} (${typeof tenant})`;
      throw invalid("tenant", `must be a string, got ${found}`);
    }
    const key = event.idempotency_key || crypto.randomUUID();
    const target = `/v1/tenants/${segment("tenant", tenant)}/events:publish`;
    const body = `{"event":${encode(tenant, event, key)}}`;
    const request = { method: "POST", target, body, kind: "keyed", key } as const;
    const { receipt } = await this.#transport.send<Schemas["PublishResponse"]>(request, options).catch((error) => {
      if (!(error instanceof PushrailError) || !error.field) throw error;
      throw new PushrailError({ ...error, ...relativeToEvent(error.message, error.violations) });
    });
    if (!receipt) {
      const message = "the response has no receipt";
      throw new PushrailError({ reason: "UNEXPECTED_RESPONSE", message, accepted: "unknown", idempotencyKey: key });
    }
    this.#transport.observe(receipt.token);
    return receipt;
  }

  /** Publishes any number of events. Returns a receipt or an error for each event, in order. */
  publishBatch(tenant: string, events: Iterable<NewEvent>, options?: CallOptions): Promise<BatchResult[]> {
    return publishBatch(this.#transport, tenant, events, options);
  }

  /** Creates a link to a tenant's portal. `role` defaults to `tenant`, and `base_url` to the first server. */
  async portalLink(
    tenant: string,
    link: Schemas["CreatePortalLinkRequest"] = {},
    options?: CallOptions,
  ): Promise<Schemas["CreatePortalLinkResponse"]> {
    const target = `/v1/tenants/${segment("tenant", tenant)}/portal-links`;
    const defaults = { role: link.role ?? "tenant", base_url: link.base_url ?? this.#transport.servers[0] };
    // Creating a link stores nothing, so the request is as safe to repeat as a read.
    const request = { method: "POST", target, body: JSON.stringify({ ...link, ...defaults }), kind: "read" } as const;
    return this.#transport.send(request, options);
  }
}
