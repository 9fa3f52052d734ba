// Derives the request and response type of each method from the generated schema.

import type { components, operations } from "./generated/schema.js";

/** The API's messages by name, such as `Schemas["Destination"]`. */
export type Schemas = components["schemas"];

type Fields<T> = [NonNullable<T>] extends [never] ? unknown : NonNullable<T>;
type Json<T> = T extends { content: { "application/json": infer Body } } ? Body : never;

/** The request of an operation: the fields of its path, query and body in one object. */
export type Input<Id extends keyof operations> = Fields<operations[Id]["parameters"]["path"]> &
  Fields<operations[Id]["parameters"]["query"]> &
  (operations[Id] extends { requestBody: object } ? unknown : Fields<Json<operations[Id]["requestBody"]>>) &
  object;

/**
 * An update with the fields `Given`, which must include `version`. It can be optional in the argument's type, so that a
 * request can be built in steps.
 */
export type Versioned<Request, Given extends PropertyKey> = Request & {
  [Field in Given]?: unknown;
} & ("version" extends Given ? unknown : { version: number });

/** The response of an operation. */
export type Output<Id extends keyof operations> = Json<operations[Id]["responses"][200]>;
