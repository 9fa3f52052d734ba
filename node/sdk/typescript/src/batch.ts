// Publishes any number of events in as few requests as possible, and retries only the events that failed.

import { bytes } from "./bytes.js";
import { PushrailError } from "./error.js";
import { encode, type NewEvent, type Receipt } from "./event.js";
import { type Failure, ofEvent } from "./failure.js";
import type { CallOptions, Transport } from "./transport.js";
import type { Schemas } from "./types.js";

/** The outcome of one event in a batch. */
export type BatchResult = { idempotency_key: string } & (
  | { receipt: Receipt; error?: undefined }
  | { error: PushrailError; receipt?: undefined }
);

interface Entry {
  /** The event's position in the batch. */
  index: number;
  key: string;
  json: string;
  accepted: "no" | "unknown";
}

const MAX_EVENTS = 500;
const MAX_BYTES = 4 * 1024 * 1024;

const NO_RESULT: Failure = {
  reason: "UNEXPECTED_RESPONSE",
  message: "the response has no result for this event",
  accepted: "unknown",
  isTransient: false,
};

/** Publishes the events, and returns their results in the same order. */
export async function publishBatch(
  transport: Transport,
  tenant: string,
  events: Iterable<NewEvent>,
  options: CallOptions | undefined,
): Promise<BatchResult[]> {
  const results: BatchResult[] = [];
  const entries: Entry[] = [];
  for (const [index, event] of [...events].entries()) {
    const key = event.idempotency_key || crypto.randomUUID();
    try {
      entries.push({ index, key, json: encode(tenant, event, key), accepted: "no" });
    } catch (error) {
      if (!(error instanceof PushrailError)) throw error;
      results[index] = { idempotency_key: key, error };
    }
  }
  // After a request has run out of time, the remaining events are not sent. Otherwise they would overtake the failed
  // events, and each further request would wait for its own timeout.
  let outage: Failure | undefined;
  for (const chunk of chunks(entries)) {
    if (outage) for (const entry of chunk) results[entry.index] = failed(entry, outage);
    else outage = await publishChunk(transport, chunk, results, options);
  }
  return results;
}

/** Stores the result of each entry in `results`. Returns the last transient failure if the retries were exhausted. */
async function publishChunk(
  transport: Transport,
  chunk: Entry[],
  results: BatchResult[],
  options: CallOptions | undefined,
): Promise<Failure | undefined> {
  const backoff = transport.backoff(options);
  for (let pending = chunk; ; ) {
    const body = `{"events":[${pending.map((entry) => entry.json).join(",")}]}`;
    const request = { method: "POST", target: "/v1/events:publish", body, kind: "keyed" } as const;
    const attempt = await transport.attempt<Partial<Schemas["PublishBatchResponse"]>>(request, backoff);
    const again: Entry[] = [];
    let transient: Failure | undefined;
    for (const [at, entry] of pending.entries()) {
      const result = attempt.failure ? undefined : attempt.value.results?.[at];
      if (result && "accepted" in result && result.accepted) {
        transport.observe(result.accepted.token);
        results[entry.index] = { idempotency_key: entry.key, receipt: result.accepted };
        continue;
      }
      const error = result && "error" in result && result.error;
      const failure = attempt.failure ?? (error ? ofEvent(error) : NO_RESULT);
      if (failure.accepted === "unknown") entry.accepted = "unknown";
      results[entry.index] = failed(entry, failure);
      if (!failure.isTransient) continue;
      again.push(entry);
      if ((failure.retryAfter ?? 0) >= (transient?.retryAfter ?? 0)) transient = failure;
    }
    if (!transient) return undefined;
    transport.leave(attempt.node);
    if (!(await backoff.wait(transient.retryAfter))) return transient;
    pending = again;
  }
}

function failed({ key, accepted }: Entry, failure: Failure): BatchResult {
  return { idempotency_key: key, error: new PushrailError({ ...failure, accepted, idempotencyKey: key }) };
}

function* chunks(entries: Entry[]): Generator<Entry[]> {
  let chunk: Entry[] = [];
  let total = 0;
  for (const entry of entries) {
    const size = bytes(entry.json).length;
    if (chunk.length === MAX_EVENTS || (chunk.length > 0 && total + size > MAX_BYTES)) {
      yield chunk;
      [chunk, total] = [[], 0];
    }
    chunk.push(entry);
    total += size;
  }
  if (chunk.length > 0) yield chunk;
}
