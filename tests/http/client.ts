// Publishes an event and lists its delivery, using openapi-fetch and the types that openapi-typescript generated. The
// argument is a node's URL.

import createClient from "openapi-fetch";
import type { paths } from "./schema.js";

const client = createClient<paths>({ baseUrl: process.argv[2] });
const path = { tenant: "acme" };

const published = await client.POST("/v1/tenants/{tenant}/events", {
  params: { path, query: { type: "order.paid" }, header: { "Idempotency-Key": "typescript" } },
  body: { total: 12 },
});
if (!published.data) throw new Error(published.error.detail);
const { event, token } = published.data;

const found = await client.GET("/v1/tenants/{tenant}/deliveries", {
  params: { path, query: { "consistency.at_least": token } },
});
if (!found.data) throw new Error(found.error.detail);
const deliveries = found.data.deliveries.filter((delivery) => delivery.event === event);
console.log(JSON.stringify(deliveries.map((delivery) => delivery.destination)));
