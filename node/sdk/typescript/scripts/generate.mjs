// Generates `src/generated` from the OpenAPI document. Usage: npm run generate -- FILE_OR_URL

import { readFile, writeFile } from "node:fs/promises";
import openapiTS, { astToString } from "openapi-typescript";

const HEADER = "// Generated from the OpenAPI document by scripts/generate.mjs. Do not edit.\n\n";
/** The operations that fail without `version`. The document does not mark it, because `If-Match` can replace it. */
const VERSIONED = ["Destinations_Update", "EventTypes_Update", "Routes_Update", "Tenants_Update"];
/** The fields in which a response returns an object. They are never null, unless their description has "Unset". */
const RETURNED = /^(api_key|contacts|dead_letter|destination|event|event_type|issuer|job|kind|route|settings|tenant)$/;

const source = process.argv[2];
if (!source) throw new Error("usage: npm run generate -- FILE_OR_URL");
const text = /^https?:/.test(source) ? await (await fetch(source)).text() : await readFile(source, "utf8");
const api = JSON.parse(text);

/** @param {string} name */
const lowerFirst = (name) => name.charAt(0).toLowerCase() + name.slice(1);

/**
 * Returns the properties of the schema that describes a request's or response's JSON body.
 * @param {any} message
 * @returns {Record<string, any>}
 */
function properties(message) {
  const schema = message?.content["application/json"].schema;
  return api.components.schemas[schema?.$ref?.split("/").pop()]?.properties ?? schema?.properties ?? {};
}

/**
 * Returns the source code of one method. A method has several endpoints if a field of its path is optional.
 * @param {string} name
 * @param {any[]} endpoints
 */
function method(name, endpoints) {
  const [first] = endpoints.sort((a, b) => b.path.split("{").length - a.path.split("{").length);
  const fields = [...first.parameters.map((one) => one.name), ...Object.keys(properties(first.requestBody))];
  const body = first.requestBody && (first.requestBody.required ? "document" : "fields");
  const endpoint = JSON.stringify({
    method: first.verb.toUpperCase(),
    paths: endpoints.map((one) => one.path),
    body,
    requestId: fields.includes("request_id") || undefined,
    consistency: fields.includes("consistency.at_least") || undefined,
  });
  const extra = body === "document" ? " & { document: object | string }" : "";
  const request = endpoints.map((one) => `Input<"${one.operationId}">${extra}`).join(" | ");
  const isOptional = body !== "document" && endpoints.some((one) => !one.path.includes("{"));
  const output = `Output<"${first.operationId}">`;
  let [result, call] = [`Promise<${output}>`, `transport.call(${endpoint}, request, options)`];
  if (fields.includes("page_token")) {
    const pages = `pages<${output}>(transport, ${endpoint}, request, options)`;
    [result, call] = [`AsyncIterable<${output}>`, pages];
    if (name.startsWith("List")) {
      const lists = Object.entries(properties(first.responses["200"])).filter(([, schema]) => schema.items?.$ref);
      if (lists.length !== 1) throw new Error(`${first.operationId} must return exactly one list of objects`);
      const [[items]] = lists;
      [result, call] = [`List<${output}, ${output}["${items}"][number]>`, `list(${pages}, (page) => page.${items})`];
    }
  }
  const signature = VERSIONED.includes(first.operationId)
    ? `<Given extends keyof ${request}>(request: Versioned<${request}, Given>`
    : `(request: ${request}${isOptional ? " = {}" : ""}`;
  const comment = [first.summary, first.description].filter(Boolean).join("\n\n").replaceAll("*/", "*\\/");
  return `      /**
${comment.replace(/^/gm, "       * ").replace(/ +$/gm, "")}
       */
      ${lowerFirst(name)}: ${signature}, options?: CallOptions): ${result} =>
        ${call},
`;
}

/** @type {Record<string, Record<string, any[]>>} */
const services = {};
for (const [path, verbs] of Object.entries(api.paths)) {
  for (const [verb, operation] of Object.entries(verbs)) {
    const [service, name] = operation.operationId.replace(/\d+$/, "").split("_");
    // The client has hand-written methods for publishing.
    if (service === "Publisher") continue;
    services[service] ??= {};
    services[service][name] ??= [];
    services[service][name].push({ ...operation, path, verb });
  }
}

const names = Object.keys(services).sort();
const getters = names.map((service) => {
  const methods = Object.entries(services[service]).map(([name, endpoints]) => method(name, endpoints));
  return `
  get ${lowerFirst(service)}() {
    const transport = this.#transport;
    return {
${methods.join("")}    };
  }
`;
});
const code = `import { type List, list, pages } from "../pages.js";
import type { CallOptions, Transport } from "../transport.js";
import type { Input, Output, Versioned } from "../types.js";

/** The services of the API. */
export class Services {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }
${getters.join("")}}
`;

for (const [name, schema] of Object.entries(api.components.schemas)) {
  for (const [field, property] of Object.entries(schema.properties ?? {})) {
    const { description, anyOf: forms = [{ $ref: property.$ref }] } = property;
    if (forms[0].$ref?.endsWith("/LabelsInput")) {
      // A node also accepts the labels without the enclosing object.
      const flat = { type: "object", additionalProperties: { type: "string" } };
      schema.properties[field] = { description, anyOf: [flat, ...forms] };
    } else if (name.endsWith("Response") && RETURNED.test(field) && forms[0].$ref && !/unset/i.test(description)) {
      schema.properties[field] = { description, ...forms[0] };
    }
  }
}

const types = await openapiTS(api, { emptyObjectsUnknown: true, defaultNonNullable: false });
const folder = new URL("../src/generated/", import.meta.url);
await writeFile(new URL("schema.ts", folder), HEADER + astToString(types));
await writeFile(new URL("services.ts", folder), HEADER + code);
