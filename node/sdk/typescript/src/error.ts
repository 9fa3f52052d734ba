// The error type of all calls.

/** An invalid field of a request. */
export interface Violation {
  field: string;
  description: string;
}

/** The properties from which a `PushrailError` is created. */
export interface ErrorDetails {
  reason: string;
  message: string;
  accepted?: "no" | "unknown" | undefined;
  violations?: Violation[] | undefined;
  status?: number | undefined;
  retryAfter?: number | undefined;
  idempotencyKey?: string | undefined;
  cause?: unknown;
}

const BRAND = Symbol.for("pushrail.PushrailError");

/** A failed call, a failed event in a batch, or an invalid webhook signature. */
export class PushrailError extends Error {
  override readonly name = "PushrailError";
  /** A stable error code, such as `TENANT_NOT_FOUND`. */
  readonly reason: string;
  /** `no` if the call had no effect, or `unknown` if any of its attempts may have taken effect. */
  readonly accepted: "no" | "unknown";
  /** The first invalid field of the request. */
  readonly field: string | undefined;
  /** All invalid fields of the request. */
  readonly violations: Violation[];
  /** The HTTP status of the last response. */
  readonly status: number | undefined;
  /** The delay that the node requested before a retry, in milliseconds. */
  readonly retryAfter: number | undefined;
  /** The idempotency key or request ID with which the call can be repeated safely. */
  readonly idempotencyKey: string | undefined;

  constructor(details: ErrorDetails) {
    super(details.message, details.cause === undefined ? undefined : { cause: details.cause });
    this.reason = details.reason;
    this.accepted = details.accepted ?? "no";
    this.violations = details.violations ?? [];
    this.field = this.violations[0]?.field || undefined;
    this.status = details.status;
    this.retryAfter = details.retryAfter;
    this.idempotencyKey = details.idempotencyKey;
    Object.defineProperty(this, BRAND, { value: true });
  }

  /** Also recognizes the errors of the other build, because an application can load both the ES module and CommonJS. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: `this` can be a subclass, which must match only its own instances.
    return (this === PushrailError && BRAND in Object(value)) || super[Symbol.hasInstance](value);
  }
}

/** Creates the error for an argument that the client rejects without sending a request. */
export function invalid(field: string, description: string): PushrailError {
  const violations = [{ field, description }];
  return new PushrailError({ reason: "FIELD_INVALID", message: `${field}: ${description}`, violations });
}
