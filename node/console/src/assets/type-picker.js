// Adds search and a count to a list of event types, and keeps "All events" and individual types mutually exclusive.

import { one } from "./dom.js";

/** The number of types from which the search box is shown. */
const SEARCH_FROM = 8;

/** @param {Element} picker */
export function startTypePicker(picker) {
  const all = one("[data-all]", HTMLInputElement, picker);
  const typed = one("[data-typed]", HTMLInputElement, picker);
  typed.addEventListener("input", () => {
    if (typed.value.trim()) all.checked = false;
  });
  const tools = picker.querySelector(".tools");
  if (!tools) return;
  const search = one("[type=search]", HTMLInputElement, picker);
  const tick = one("[data-tick]", HTMLButtonElement, picker);
  const options = [...picker.querySelectorAll(".options label")].map((label) => ({
    label,
    box: one("input", HTMLInputElement, label),
    text: (label.textContent ?? "").toLowerCase(),
  }));
  const matches = () => options.filter(({ label }) => !label.hasAttribute("hidden"));

  function count() {
    const ticked = options.filter(({ box }) => box.checked).length;
    const total = options.length.toLocaleString("en");
    one("output", HTMLOutputElement, picker).textContent = all.checked ? "" : `${ticked} of ${total} selected`;
  }

  function clear() {
    for (const { box } of options) box.checked = false;
  }

  search.addEventListener("input", () => {
    const words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
    for (const { label, text } of options) label.toggleAttribute("hidden", !words.every((word) => text.includes(word)));
    const found = matches().length;
    tick.hidden = words.length === 0 || found === 0;
    one("[data-none]", HTMLElement, picker).hidden = found > 0;
  });
  search.addEventListener("keydown", (event) => {
    // Prevent Enter in the search box from saving the form.
    if (event.key === "Enter") event.preventDefault();
  });
  tick.addEventListener("click", () => {
    for (const { box } of matches()) box.checked = true;
    all.checked = false;
    count();
  });
  one("[data-clear]", HTMLButtonElement, picker).addEventListener("click", () => {
    clear();
    all.checked = false;
    count();
  });
  picker.addEventListener("change", ({ target }) => {
    if (!(target instanceof HTMLInputElement) || !target.checked) return count();
    // "All events" does not include notices, so they can be selected together.
    if (target === all) clear();
    else if (!target.name.includes(":pushrail.")) all.checked = false;
    count();
  });
  tools.toggleAttribute("hidden", options.length < SEARCH_FROM);
  count();
}
