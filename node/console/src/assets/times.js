// Shows times in the user's time zone. The UTC offset is in the footer, and next to any time whose offset differs.

const clock = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const day = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });
const zone = new Intl.DateTimeFormat("en-GB", { timeZoneName: "longOffset" });

/** @param {Date} time */
function offset(time) {
  const name = zone.formatToParts(time).find((part) => part.type === "timeZoneName")?.value ?? "";
  return name.replace("GMT", "") || "+00:00";
}

/**
 * Formats a time such as "14:03:11", with the date unless it is today.
 * @param {Date} time
 */
export function moment(time) {
  const now = new Date();
  const parts = [
    time.toDateString() !== now.toDateString() && day.format(time),
    time.getFullYear() !== now.getFullYear() && time.getFullYear(),
    clock.format(time),
    time.getTimezoneOffset() !== now.getTimezoneOffset() && offset(time),
  ];
  return parts.filter(Boolean).join(" ");
}

/** @param {ParentNode} within */
export function localize(within) {
  for (const element of within.querySelectorAll("time")) {
    const time = new Date(element.dateTime);
    element.title = element.dateTime;
    element.textContent = moment(time);
    if (element.closest(".chart")) element.textContent = moment(time).replace(/(:\d\d):\d\d/, "$1");
    if (element.closest("#rows, #story") && element.textContent === clock.format(time)) {
      const fraction = document.createElement("small");
      fraction.textContent = `.${String(time.getMilliseconds()).padStart(3, "0")}`;
      element.append(fraction);
    }
  }
}

export function showZone() {
  document.querySelector("#zone")?.replaceChildren(`Times in UTC${offset(new Date())}`);
}

/**
 * Shows a form's date and time controls in the user's time zone. The page and its URL contain UTC, so that a link means
 * the same to everyone.
 * @param {HTMLFormElement} form
 */
export function localizeControls(form) {
  /** @param {number} millis */
  const minutes = (millis) => (Number.isNaN(millis) ? "" : new Date(millis).toISOString().slice(0, 16));
  for (const input of form.querySelectorAll("input")) {
    if (input.type !== "datetime-local") continue;
    const time = new Date(`${input.defaultValue}Z`);
    input.value = minutes(time.getTime() - time.getTimezoneOffset() * 60_000);
    form.addEventListener("formdata", ({ formData }) => formData.set(input.name, minutes(Date.parse(input.value))));
  }
}
