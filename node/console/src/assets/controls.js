// Controls that all pages share: clickable rows, filters that apply immediately, and copy buttons.

import { remember } from "./dom.js";
import { ask } from "./refresh.js";

export function startControls() {
  // Remove the parameters that show a success message from the URL, so that a shared link does not show the message.
  remember({ done: "", applied: "" });
  let usesPointer = false;
  for (const type of ["pointerdown", "keydown"]) {
    document.addEventListener(type, () => {
      usesPointer = type === "pointerdown";
    });
  }
  document.addEventListener("change", ({ target }) => {
    // Submit a filter automatically only if it was changed with a pointer. Arrow keys fire a change event for every
    // option that they pass, so keyboard users submit with the button.
    if (usesPointer && target instanceof HTMLSelectElement && target.closest(".filters")) target.form?.requestSubmit();
  });
  document.addEventListener("click", (event) => {
    const { target } = event;
    if (!(target instanceof Element)) return;
    if (target.matches("[data-copy]")) {
      event.preventDefault();
      void copy(target);
    } else if (target.matches("form[method=post] button") && event.detail > 1) {
      // Prevent a double click from submitting a form twice.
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
 * Copies text to the clipboard: the content at the URL if `control` is a link, or otherwise the text of the element
 * before `control`. If the clipboard is unavailable, opens the link or selects the text instead.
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
