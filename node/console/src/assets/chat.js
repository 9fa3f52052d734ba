// Offers readable messages and a secret URL when a webhook's URL belongs to Slack, Teams or Discord. The checkboxes
// only set the form's own advanced settings, which also work without JavaScript.

/** A stored secret URL has `***` in place of its path. */
const SERVICES = [
  { format: "slack", name: "Slack", url: /^https:\/\/hooks\.slack(-gov)?\.com\/(services\/|\*)/i },
  {
    format: "discord",
    name: "Discord",
    url: /^https:\/\/((ptb|canary)\.)?discord(app)?\.com\/(api\/(v\d+\/)?webhooks\/|\*)/i,
  },
  { format: "teams", name: "Microsoft Teams", url: /^https:\/\/[\w.-]+\.webhook\.office\.com\//i },
  {
    format: "teams",
    name: "Microsoft Teams",
    url: /^https:\/\/[\w.-]+\.(logic\.azure|api\.powerplatform)\.com(:443)?\//i,
    // Workflows that have nothing to do with Teams use these hosts too, so the format is not preselected.
    isUncertain: true,
  },
];

/** @param {string} url */
const findService = (url) => SERVICES.find((service) => service.url.test(url.trim()));

export function startChatOffer() {
  const [url, format, secret] = ["url", "format", "secret_url"].map((id) => document.getElementById(`settings.${id}`));
  if (!(url instanceof HTMLInputElement && format instanceof HTMLSelectElement && secret instanceof HTMLSelectElement))
    return;
  const offer = Object.assign(document.createElement("div"), { id: "chat-offer", className: "note field" });
  const title = offer.appendChild(Object.assign(document.createElement("b"), { role: "status" }));
  const readable = addCheckbox(offer, "Send readable chat messages", "instead of the raw payload");
  const hidden = addCheckbox(offer, "Keep the URL secret", "because anyone who has it can post to your channel");
  url.closest(".field")?.after(offer);
  const initialSecret = secret.value;
  let service = findService(url.value);

  const show = () => {
    offer.hidden = !service;
    const text = service ? `This ${service.isUncertain ? "may be" : "is"} a ${service.name} URL.` : "";
    if (title.textContent !== text) title.textContent = text;
    readable.checked = format.value === service?.format;
    // A chat format makes the URL secret by default.
    hidden.checked = secret.value ? secret.value === "true" : readable.checked;
  };
  url.form?.addEventListener("input", ({ target }) => {
    if (target === readable) format.value = readable.checked && service ? service.format : "";
    if (target === hidden) secret.value = String(hidden.checked);
    // Clearing the field in order to paste a new URL of the same service must not reset the choices.
    if (target === url && url.value && findService(url.value) !== service) {
      service = findService(url.value);
      if (format.value !== service?.format) format.value = service && !service.isUncertain ? service.format : "";
      secret.value = service ? "true" : initialSecret;
    }
    show();
  });
  show();
}

/**
 * @param {HTMLElement} parent
 * @param {string} text
 * @param {string} hint
 */
function addCheckbox(parent, text, hint) {
  const label = parent.appendChild(Object.assign(document.createElement("label"), { className: "option" }));
  const box = label.appendChild(Object.assign(document.createElement("input"), { type: "checkbox" }));
  const small = Object.assign(document.createElement("small"), { className: "soft", textContent: hint });
  label.appendChild(document.createElement("span")).append(`${text} `, small);
  return box;
}
