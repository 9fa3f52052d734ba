// The shop's HTML pages.

import type { Customer } from "./webhooks.js";

export function signUpPage() {
  return page(
    "Sign up",
    `<form method="post" action="/sign-up">
      <label>Company <input name="company" required maxlength="64" autocomplete="organization"></label>
      <button>Sign up</button>
    </form>`,
  );
}

export function ordersPage(customer: Customer, nextOrder: string) {
  const orders = [...customer.orders.values()].map(({ id, total }) => `<li>Order ${escaped(id)}: $${total} paid</li>`);
  return page(
    "Orders",
    `<form method="post" action="/orders">
      <input type="hidden" name="order" value="${escaped(nextOrder)}">
      <label>Total <input name="total" type="number" required min="1" max="999999" value="12"></label>
      <button>Record a paid order</button>
    </form>
    <ul>${orders.join("")}</ul>`,
    customer,
  );
}

export function webhooksPage(customer: Customer, link: string) {
  return page(
    "Webhooks",
    `<iframe id="portal" src="${escaped(link)}" title="Webhooks" allow="clipboard-write"></iframe>
    <script src="/portal.js"></script>`,
    customer,
  );
}

export function problemPage(message: string) {
  return page("There is a problem", `<p>${escaped(message)}</p><p><a href="/">Go to the home page</a></p>`);
}

function page(title: string, content: string, customer?: Customer) {
  const navigation = customer
    ? `<nav><a href="/">Orders</a> <a href="/webhooks">Webhooks</a></nav> <span>${escaped(customer.name)}</span>`
    : "";
  return `<!doctype html>
<html lang="en">
  <meta name="viewport" content="width=device-width, initial-scale=1">
  <title>${title} · Parcel Shop</title>
  <link rel="icon" href="data:,">
  <link rel="stylesheet" href="/style.css">
  <header><strong>Parcel Shop</strong> ${navigation}</header>
  <main>
    <h1>${title}</h1>
    ${content}
  </main>
</html>`;
}

function escaped(text: string) {
  return text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}
