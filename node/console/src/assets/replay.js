// Draws the histogram of the replay page. The selected range is stored in the form fields "From" and "Until". Dragging
// over the histogram only sets those fields.

import { one, remember } from "./dom.js";
import { ask } from "./refresh.js";
import { moment } from "./times.js";

/** @typedef {{delivered: number, failed: number, waiting: number, replayed: number}} Part */
/** @typedef {{edges: number[], parts: Part[], next: string}} Counts */

export function startReplay() {
  const replay = new Replay();
  replay.listen();
  void replay.count();
}

class Replay {
  form = one("#replay", HTMLFormElement);
  histogram = one(".histogram", HTMLElement);
  bars = [...this.histogram.querySelectorAll("i")];
  since = one("#since", HTMLSelectElement);
  until = one("#until", HTMLSelectElement);
  delivered = one("#delivered", HTMLInputElement);
  choices = [...this.form.querySelectorAll("input")].filter((input) => input.closest(".replay-choices"));
  rate = one("#rate", HTMLInputElement);
  /** @type {Part[]} */
  parts = [];
  /** The message to show while the count is incomplete. Empty once it is complete. */
  pending = "";

  listen() {
    const { histogram, since, until } = this;
    let anchor = 0;
    histogram.addEventListener("pointerdown", (event) => {
      if (event.button !== 0) return;
      histogram.setPointerCapture(event.pointerId);
      anchor = this.barAt(event);
      this.select(anchor, anchor);
    });
    histogram.addEventListener("pointermove", (event) => {
      if (histogram.hasPointerCapture(event.pointerId)) this.select(anchor, this.barAt(event));
    });
    histogram.addEventListener("pointerup", () => this.share());
    since.addEventListener("change", () =>
      this.select(since.selectedIndex, Math.max(since.selectedIndex, until.selectedIndex)),
    );
    until.addEventListener("change", () =>
      this.select(Math.min(since.selectedIndex, until.selectedIndex), until.selectedIndex),
    );
    for (const box of [this.delivered, ...this.choices]) box.addEventListener("change", () => this.count());
    this.rate.addEventListener("input", () => this.draw());
    this.form.addEventListener("change", () => this.share());
  }

  /** Fetches and sums the delivery counts page by page, and redraws after each page. A new call cancels this one. */
  async count() {
    const parts = this.bars.map(() => ({ delivered: 0, failed: 0, waiting: 0, replayed: 0 }));
    [this.parts, this.pending] = [parts, "Counting…"];
    const query = new URLSearchParams({
      destination: one("[name=destination]", HTMLInputElement, this.form).value,
      since: this.form.dataset.since ?? "",
      until: this.form.dataset.until ?? "",
      delivered: this.delivered.checked ? "true" : "",
    });
    for (const box of this.choices) query.set(box.name, box.checked ? "true" : "");
    do {
      this.draw();
      /** @type {Counts | null} */
      const counts = await ask(`${location.pathname}/counts?${query}`)
        .then((answer) => answer.json())
        .catch(() => null);
      if (this.parts !== parts) return;
      if (!counts) {
        this.pending = "Could not count the deliveries. Reload the page to try again.";
        break;
      }
      for (const [index, part] of counts.parts.entries()) {
        parts[index].delivered += part.delivered;
        parts[index].failed += part.failed;
        parts[index].waiting += part.waiting;
        parts[index].replayed += part.replayed;
      }
      if (this.since.length === 0) this.label(counts.edges);
      if (!counts.next) this.pending = "";
      query.set("page", counts.next);
    } while (this.pending);
    this.draw();
  }

  /** @param {number[]} edges The start of each bar and the end of the last one, in microseconds. */
  label(edges) {
    const options = () => edges.map((edge) => new Option(moment(new Date(edge / 1000)), String(edge)));
    this.since.append(...options().slice(0, -1));
    this.until.append(...options().slice(1));
    this.form.dataset.until = String(edges.at(-1));
    for (const { text } of options().filter((_, index) => index % 15 === 0)) {
      one(".hours", HTMLElement)
        .appendChild(document.createElement("span"))
        .append(text.replace(/(:\d\d):\d\d/, "$1"));
    }
    const query = new URLSearchParams(location.search);
    this.select(Number(query.get("first")), Number(query.get("last") ?? Infinity));
  }

  /** @param {PointerEvent} event */
  barAt(event) {
    const { left, width } = this.histogram.getBoundingClientRect();
    return Math.floor(((event.clientX - left) / width) * this.bars.length);
  }

  /** @param {number[]} ends The bars at both ends, in any order. */
  select(...ends) {
    const inside = ends.map((end) => Math.max(0, Math.min(this.since.length - 1, end || 0)));
    this.since.selectedIndex = Math.min(...inside);
    this.until.selectedIndex = Math.max(...inside);
    this.draw();
  }

  share() {
    if (this.since.length === 0) return;
    remember({
      end: this.form.dataset.until ?? "",
      first: this.since.selectedIndex,
      last: this.until.selectedIndex,
      delivered: this.delivered.checked ? "true" : "",
    });
  }

  draw() {
    const [first, last] = [Math.max(0, this.since.selectedIndex), this.until.selectedIndex];
    const peak = Math.max(2, ...this.parts.map((part) => part.delivered + part.failed));
    // The axis ends at 2, 4, 6, 8 or 10 times a power of ten, so that its middle is a round number too.
    const unit = 2 * 10 ** (String(peak - 1).length - 1);
    const top = Math.ceil(peak / unit) * unit;
    for (const [index, label] of this.form.querySelectorAll(".scale span").entries()) {
      label.textContent = (top - (index * top) / 2).toLocaleString("en");
    }
    for (const [index, bar] of this.bars.entries()) {
      const { delivered, failed } = this.parts[index];
      const [good, bad] = bar.querySelectorAll("b");
      good.style.height = `${Math.ceil((delivered / top) * 100)}%`;
      bad.style.height = `${Math.ceil((failed / top) * 100)}%`;
      bar.title = `${delivered} delivered, ${failed} failed`;
      bar.classList.toggle("in", index >= first && index <= last);
    }
    const span = one(".span", HTMLElement).style;
    span.left = `${(first / this.bars.length) * 100}%`;
    span.width = `${((last - first + 1) / this.bars.length) * 100}%`;
    /** @param {"delivered" | "waiting" | "replayed"} name */
    const sum = (name) => this.parts.slice(first, last + 1).reduce((total, part) => total + part[name], 0);
    this.describe(sum("replayed"));
    let why = "No event in this time range has a delivery that can be replayed.";
    if (sum("delivered") > 0 && !this.delivered.checked) why = "No delivery in this time range has failed.";
    if (sum("waiting") > 0) why = "A replay skips deliveries that are still waiting for a retry.";
    one("#nothing", HTMLElement).hidden = this.pending !== "" || sum("replayed") > 0;
    one("#nothing span", HTMLElement).textContent = why;
  }

  /** @param {number} count */
  describe(count) {
    const deliveries = `${count.toLocaleString("en")} ${count === 1 ? "delivery" : "deliveries"}`;
    const failures = `${count.toLocaleString("en")} ${count === 1 ? "failed delivery" : "failed deliveries"}`;
    one("#selected", HTMLElement).textContent =
      this.pending || `${this.delivered.checked ? deliveries : failures} selected`;
    const start = one("#start", HTMLButtonElement);
    start.disabled = this.pending !== "" || count === 0;
    start.textContent = start.disabled ? "Replay" : `Replay ${deliveries}`;
    const seconds = Math.ceil(count / Math.max(1, Number(this.rate.value)));
    const length = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
    one("#estimate", HTMLElement).textContent = start.disabled
      ? ""
      : `Takes about ${length}. New events are still delivered during the replay.`;
  }
}
