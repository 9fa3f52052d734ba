// All of the shop's calls to Pushrail.

import { Pushrail } from "pushrail";
import { APP_URL, PORTAL_URL, SERVERS } from "./settings.js";

export type Order = { id: string; total: number };
export type Customer = { id: string; name: string; orders: Map<string, Order> };

const pushrail = new Pushrail({ servers: SERVERS, apiKey: process.env.PUSHRAIL_API_KEY });

export async function createTenant(customer: Customer) {
  await pushrail.tenants.create({ tenant: customer.id, display_name: customer.name, if_not_exists: true });
}

export async function publishOrderPaid(customer: Customer, order: Order) {
  await pushrail.publish(customer.id, {
    type: "order.paid",
    data: { order: order.id, total: order.total },
    idempotency_key: `order-${order.id}-paid`,
    attributes: { order: order.id },
  });
}

export async function portalLink(customer: Customer) {
  const { url } = await pushrail.portalLink(customer.id, {
    base_url: PORTAL_URL,
    embed_origins: [APP_URL],
    return_url: `${APP_URL}/webhooks`,
    start_page: "destinations",
  });
  return url;
}
