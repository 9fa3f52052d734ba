// Polls the node for updates, and shows a warning while the node is not responding.

import { one, update } from "./dom.js";
import { localize } from "./times.js";

const ANSWER_WITHIN_MS = 30_000;

/**
 * Sends a request to the node. If the session has ended, reloads the page, which then tells the user.
 * @param {string} url
 */
export async function ask(url) {
  const response = await fetch(url, { signal: AbortSignal.timeout(ANSWER_WITHIN_MS) });
  const hasEnded = response.redirected || response.status === 401;
  if (hasEnded) location.reload();
  if (hasEnded || !response.ok) throw new Error(`${url} returned status ${response.status}`);
  return response;
}

/**
 * Fetches HTML that the node has rendered.
 * @param {string} url
 */
export async function load(url) {
  const page = new DOMParser().parseFromString(await (await ask(url)).text(), "text/html");
  localize(page);
  return page;
}

/**
 * Repeats a task while the page is visible. A slow node is polled less often.
 * @param {number} pauseMs
 * @param {() => Promise<void>} task
 */
export function repeat(pauseMs, task) {
  const warning = one("#offline", HTMLElement);
  async function turn() {
    const begun = performance.now();
    try {
      if (!document.hidden) await task();
      warning.hidden = true;
    } catch {
      warning.hidden = false;
    }
    setTimeout(turn, Math.max(pauseMs, 2 * (performance.now() - begun)));
  }
  setTimeout(turn, pauseMs);
}

/** Periodically reloads the element marked `data-refresh`, until the server renders it without that attribute. */
export function startRefresh() {
  repeat(1500, async () => {
    const shown = document.querySelector("[data-refresh]");
    if (shown) update(shown, one(`#${shown.id}`, HTMLElement, await load(location.href)));
  });
}
