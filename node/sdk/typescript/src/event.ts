// Converts an application's event into the API's message.

import { bytes, isRaw, type Raw } from "./bytes.js";
import { invalid } from "./error.js";
import type { Schemas } from "./types.js";

type Time = "time" | "deliver_at" | "expires_at";

/** An event to publish. It has either `data`, which is sent as JSON, or a `payload`, which is sent unchanged. */
export type NewEvent = Omit<Schemas["NewEventInput"], "tenant" | "event_type" | "payload" | Time> & {
  /** The event type, such as `order.paid`. */
  type: string;
} & { [Field in Time]?: Date | string } & ({ data: unknown; payload?: undefined } | { payload: Raw; data?: undefined });

/** The acknowledgement of an accepted event. */
export type Receipt = Schemas["Receipt"];

/** Returns the API's message for an event, as JSON. */
export function encode(tenant: string, event: NewEvent, key: string): string {
  const { type, data: _data, payload: _payload, ...fields } = event;
  for (const field of ["time", "deliver_at", "expires_at"] as const) {
    const time = event[field];
    // `JSON.stringify` turns an invalid date into null, which would publish the event without that time.
    if (time instanceof Date && Number.isNaN(time.getTime())) throw invalid(field, "is an invalid date");
  }
  const payload = { base64: base64(bytes(payloadOf(event))) };
  return JSON.stringify({ ...fields, tenant, event_type: type, idempotency_key: key, payload });
}

function payloadOf({ data, payload }: NewEvent): Raw {
  if ((data === undefined) === (payload === undefined)) throw invalid("data", "set exactly one of data and payload");
  if (isRaw(payload)) return payload;
  if (payload !== undefined) throw invalid("payload", "must be a string or bytes; use data for other values");
  let json: string | undefined;
  try {
    json = JSON.stringify(data);
  } catch (error) {
    throw invalid("data", `cannot be converted to JSON: ${error}`);
  }
  if (json === undefined) throw invalid("data", `cannot be converted to JSON: it is a ${typeof data}`);
  return json;
}

function base64(value: Uint8Array): string {
  // The bytes are converted in slices, because the number of arguments to a function is limited.
  const slice = 8192;
  let binary = "";
  for (let at = 0; at < value.length; at += slice) binary += String.fromCharCode(...value.subarray(at, at + slice));
  return btoa(binary);
}
