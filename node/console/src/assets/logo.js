// Copies the chosen logo into a text field of the portal's settings, because the console's forms carry only text.

import { one } from "./dom.js";

export function startLogo() {
  const picker = one("#logo-file", HTMLInputElement);
  const field = one("#logo", HTMLInputElement);
  picker.addEventListener("change", async () => {
    const file = picker.files?.[0];
    const limit = Number(picker.dataset.bytesMax);
    field.value = "";
    if (file && (file.size === 0 || file.size > limit)) {
      picker.setCustomValidity(`The logo must have 1 to ${limit} bytes, but this file has ${file.size}.`);
      picker.reportValidity();
      return;
    }
    picker.setCustomValidity(file ? "The file is still being read." : "");
    if (!file) return;
    const bytes = new Uint8Array(await file.arrayBuffer());
    field.value = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
    picker.setCustomValidity("");
  });
}
