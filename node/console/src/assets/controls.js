// What all pages share: rows that are links, filters that apply at once, and buttons that copy.

import { remember } from "./dom.js";
import { ask } from "./refresh.js";

export function startControls() {
  // The note on what was done is not part of an address that is passed on.
  remember({ done: "", applied: "" });
  let usesPointer = false;
  for (const type of ["pointerdown", "keydown"]) {
    document.addEventListener(type, () => {
      usesPointer = type === "pointerdown";
    });
  }
  document.addEventListener("change", ({ target }) => {
    // Arrow keys pass over each option, so keyboards use the button.
    if (usesPointer && target instanceof HTMLSelectElement && target.closest(".filters")) target.form?.requestSubmit();
  });
  document.addEventListener("click", (event) => {
    const { target } = event;
    if (!(target instanceof Element)) return;
    if (target.matches("[data-copy]")) {
      event.preventDefault();
      void copy(target);
    } else if (target.matches("form[method=post] button") && event.detail > 1) {
      // A double click sends a form once.
      event.preventDefault();
    } else if (!target.closest("a") && !getSelection()?.toString()) {
      target.closest("tbody tr")?.querySelector("a")?.click();
    }
  });
  document.getElementById("tried")?.focus();
  const back = document.querySelector("[data-back]");
  back?.toggleAttribute("hidden", !document.referrer.startsWith(`${location.origin}/`) || history.length < 2);
  back?.addEventListener("click", () => history.back());
}

/**
 * Copies what a link leads to, or the text before a button. Without a clipboard it shows or selects that text.
 * @param {Element} control
 */
async function copy(control) {
  const source = control.previousElementSibling;
  const isLink = control instanceof HTMLAnchorElement;
  try {
    await navigator.clipboard.writeText(isLink ? await (await ask(control.href)).text() : (source?.textContent ?? ""));
  } catch {
    if (isLink) location.assign(control.href);
    else if (source) getSelection()?.selectAllChildren(source);
    return;
  }
  const label = control.textContent ?? "";
  control.setAttribute("aria-live", "polite");
  control.textContent = "Copied";
  if (label !== "Copied") setTimeout(() => control.replaceChildren(label), 2000);
}
