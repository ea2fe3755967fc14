// Parts of a page that are drawn again every few seconds.
import { api, count, h, pill } from "./dom.js";
import { stringify } from "./json.js";

const TIMEOUT_MS = 12_000;

/** Reads JSON, and fails instead of leaving an old state on the screen for long. */
export const poll = (path) => api(path, { signal: AbortSignal.timeout(TIMEOUT_MS) });

/** An element whose `show(data)` calls `draw(data)` if the data has changed. It keeps the focus and open details. */
export function live(draw, attributes) {
  const element = h("div", attributes), all = (selector) => [...element.querySelectorAll(selector)];
  let shown;
  return {
    element,
    show(data) {
      const text = stringify(data);
      if (text === shown) return;
      shown = text;
      const controls = () => all("a, button, summary"), focused = controls().indexOf(document.activeElement);
      const opened = all("details[open]").map((one) => one.dataset.name);
      element.replaceChildren(...h("div", {}, draw(data)).childNodes);
      for (const one of all("details")) one.open = opened.includes(one.dataset.name);
      controls()[focused]?.focus({ preventScroll: true });
    },
  };
}

/** Labels for numbers of partitions. Offline ones are unavailable, so they stand out more. */
export const conditions = ({ offline, under_replicated, under_min_isr = 0 }) => [
  offline > 0 && [" ", pill(`${count(offline)} offline`, "offline")],
  under_min_isr > 0 && [" ", pill(`${count(under_min_isr)} below min ISR`, "bad")],
  under_replicated > under_min_isr
    && [" ", pill(`${count(under_replicated - under_min_isr)} under-replicated`, "warn")],
];

/** A lag with what is known of it: it may exclude partitions, or include offsets that hold no readable record. */
export const lagText = (lag, isPartial, isUpperBound) =>
  (isPartial && isUpperBound ? "about " : isPartial ? "at least " : isUpperBound ? "at most " : "") + count(lag);

/** Ends a message of the server as a sentence. */
export const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;
