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

/** The response of an operation. */
export type Output<Id extends keyof operations> = Json<operations[Id]["responses"][200]>;
