// The public interface of the package.

/// <reference lib="es2018" preserve="true" />

export type { BatchResult } from "./batch.js";
export { Pushrail } from "./client.js";
export { PushrailError, type Violation } from "./error.js";
export type { NewEvent, Receipt } from "./event.js";
export type { List } from "./pages.js";
export type { CallOptions, ClientOptions } from "./transport.js";
export type { Input, Output, Schemas } from "./types.js";
export { type VerifiedWebhook, type VerifyOptions, verifyWebhook, type WebhookHeaders } from "./webhook.js";
