// Updates the list on the live page. New rows are held back while the list is paused, scrolled or in use, so that the
// visible rows do not shift.

import { one, remember, update } from "./dom.js";
import { load, repeat } from "./refresh.js";

export function startLive() {
  const pause = one("#pause", HTMLButtonElement);
  const unseen = one("#unseen", HTMLButtonElement);
  const query = new URLSearchParams(location.search);
  let shown = one("#rows", HTMLElement);
  let newest = shown;
  let isPaused = query.has("paused");

  const rows = () => [...newest.querySelectorAll("tbody tr")];
  const newRows = () => rows().filter((row) => !document.getElementById(row.id));

  function show() {
    for (const row of newRows()) row.classList.add("new");
    if (newest !== shown) shown.replaceWith(newest);
    shown = newest;
    unseen.hidden = true;
  }

  function draw() {
    one("span", HTMLElement, pause).textContent = isPaused ? "Resume" : "Pause";
    if (!isPaused && scrollY === 0 && !shown.querySelector("tbody:is(:focus-within, :active)")) show();
    const count = newRows().length;
    const isMore = count === rows().length && newest.querySelector("[rel=next]");
    unseen.textContent = `${count}${isMore ? "+" : ""} new`;
    unseen.hidden = count === 0;
  }

  pause.addEventListener("click", () => {
    isPaused = !isPaused;
    remember({ paused: isPaused ? "true" : "" });
    draw();
  });
  unseen.addEventListener("click", () => {
    show();
    pause.focus();
    scrollTo(0, 0);
  });
  repeat(1000, async () => {
    query.set("unless", newest.dataset.version ?? "");
    newest = (await load(`${location.pathname}/rows?${query}`)).getElementById("rows") ?? newest;
    draw();
  });
  repeat(3000, async () => {
    const fresh = await load(`${location.pathname}/figures`);
    if (!isPaused) update(one("#figures", HTMLElement), one("#figures", HTMLElement, fresh));
  });
  draw();
}
