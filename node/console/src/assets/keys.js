// Keyboard shortcuts. They can be disabled, because speech input can trigger single-key shortcuts by accident.

import { one } from "./dom.js";

const SETTING = "pushrail-keys";

export function startKeys() {
  const dialog = one("#keys", HTMLDialogElement);
  const enabled = one("#use-keys", HTMLInputElement);
  try {
    enabled.checked = localStorage.getItem(SETTING) !== "off";
    enabled.addEventListener("change", () => localStorage.setItem(SETTING, enabled.checked ? "on" : "off"));
  } catch {
    // An embedded page may have no storage. The setting then applies only to this page.
  }
  one("#show-keys", HTMLElement).addEventListener("click", () => dialog.showModal());

  document.addEventListener("keydown", (event) => {
    const { key, target } = event;
    if (!enabled.checked || dialog.open || event.ctrlKey || event.metaKey || event.altKey) return;
    if (!(target instanceof Element) || target.closest("input, select, textarea")) return;
    const pause = document.getElementById("pause");
    if (key === "?") dialog.showModal();
    else if (key === "/") search();
    else if (key === "j" || key === "k") move(key === "j" ? 1 : -1);
    else if (key === " " && pause && !target.closest("button")) pause.click();
    else return;
    event.preventDefault();
  });
  if (location.hash === "#search") search();
}

/**
 * Focuses this page's search field. If the page has no such field, opens the event search, unless leaving the page
 * would lose form input or a displayed secret.
 */
function search() {
  const field = document.querySelector("input[type=search]");
  const events = document.querySelector("nav a[href$='/events']");
  if (field instanceof HTMLElement) field.focus();
  else if (events instanceof HTMLAnchorElement && !document.querySelector(".form, .copyable"))
    location.assign(`${events.href}#search`);
}

/** @param {number} step */
function move(step) {
  const rows = [...document.querySelectorAll("tbody tr:has(a)")];
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(0, at + step)]?.querySelector("a")?.focus();
}
