// Converts strings and binary data to bytes.

/** A string, or binary data such as a `Buffer` or the result of `request.arrayBuffer()`. */
export type Raw = string | Uint8Array | ArrayBuffer;

/** Returns whether a value is a string or binary data. */
export function isRaw(value: unknown): value is Raw {
  // `instanceof` fails for a value from another realm, as under Jest.
  const isBuffer = Object.prototype.toString.call(value) === "[object ArrayBuffer]";
  return typeof value === "string" || ArrayBuffer.isView(value) || isBuffer;
}

/** Returns a string as UTF-8, and bytes unchanged. */
export function bytes(value: Raw): Uint8Array {
  if (typeof value === "string") return new TextEncoder().encode(value);
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  return new Uint8Array(value);
}
