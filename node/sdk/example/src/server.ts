// A small shop platform. Its customers sign up, record paid orders, and receive those orders as webhooks.
// The shop keeps its customers in memory and has no passwords. Your product has its own database and sign-in.

import { randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { ordersPage, problemPage, signUpPage, webhooksPage } from "./pages.js";
import { APP_URL, PORT, PORTAL_URL } from "./settings.js";
import { type Customer, createTenant, portalLink, publishOrderPaid } from "./webhooks.js";

const FORM_BYTES_MAX = 4096;
const POLICY = `default-src 'self'; img-src data:; frame-src ${PORTAL_URL}; frame-ancestors 'none'`;
const ASSETS = new Map([
  ["/portal.js", "text/javascript"],
  ["/style.css", "text/css"],
]);

/** The customers who are signed in, by the value of their session cookie. */
const sessions = new Map<string, Customer>();

class InvalidForm extends Error {}

createServer(async (request, response) => {
  response.setHeader("content-security-policy", POLICY);
  // The webhooks page contains a portal link, which is a secret and must not be cached.
  response.setHeader("cache-control", "no-store");
  try {
    await route(request, response);
  } catch (error) {
    if (error instanceof InvalidForm) return show(response, problemPage(error.message), 400);
    console.error(error);
    show(response, problemPage("Something went wrong. Reload this page to try again."), 500);
  }
}).listen(PORT, "127.0.0.1", () => console.log(`The shop is at ${APP_URL}`));

async function route(request: IncomingMessage, response: ServerResponse) {
  const path = request.url ?? "/";
  const type = ASSETS.get(path);
  if (type) {
    const asset = await readFile(new URL(`../public${path}`, import.meta.url));
    return response.setHeader("content-type", type).end(asset);
  }
  if (request.method === "POST" && path === "/sign-up") return signUp(await readForm(request), response);

  const customer = sessions.get(request.headers.cookie?.match(/(?:^|; )shop-session=([\w-]+)/)?.[1] ?? "");
  if (!customer) return path === "/" ? show(response, signUpPage()) : redirect(response, "/");

  switch (`${request.method} ${path}`) {
    case "GET /":
      return show(response, ordersPage(customer, randomUUID()));
    case "POST /orders":
      return payOrder(customer, await readForm(request), response);
    case "GET /webhooks":
      return show(response, webhooksPage(customer, await portalLink(customer)));
    default:
      return show(response, problemPage("This page does not exist."), 404);
  }
}

async function signUp(form: URLSearchParams, response: ServerResponse) {
  const name = form.get("company")?.trim() ?? "";
  if (!/^\P{Cc}{1,64}$/u.test(name)) throw new InvalidForm("Enter a company name of up to 64 characters.");

  const customer: Customer = { id: `cus_${randomUUID()}`, name, orders: new Map() };
  await createTenant(customer);

  const session = randomUUID();
  sessions.set(session, customer);
  response.setHeader("set-cookie", `shop-session=${session}; Path=/; HttpOnly; SameSite=Lax`);
  redirect(response, "/");
}

async function payOrder(customer: Customer, form: URLSearchParams, response: ServerResponse) {
  const [id, total] = [form.get("order") ?? "", form.get("total") ?? ""];
  if (!/^[\w-]{1,36}$/.test(id)) throw new InvalidForm("The order ID is not valid.");
  if (!/^[1-9]\d{0,5}$/.test(total)) throw new InvalidForm("Enter a total from 1 to 999,999.");

  // The form contains the order's ID, so a form that is submitted twice results in one order and one event.
  const order = customer.orders.get(id) ?? { id, total: Number(total) };
  customer.orders.set(id, order);
  await publishOrderPaid(customer, order);
  redirect(response, "/");
}

async function readForm(request: IncomingMessage) {
  const length = Number(request.headers["content-length"] ?? Infinity);
  if (length > FORM_BYTES_MAX) throw new InvalidForm(`A form can have up to ${FORM_BYTES_MAX} bytes.`);
  return new URLSearchParams(await text(request));
}

function show(response: ServerResponse, page: string, status = 200) {
  response.writeHead(status, { "content-type": "text/html; charset=utf-8" }).end(page);
}

function redirect(response: ServerResponse, location: string) {
  response.writeHead(303, { location }).end();
}
