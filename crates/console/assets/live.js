// Parts of a page that are drawn again every few seconds.
import { api, count, failed, h, inWords, pill, redraw, repeat, shownPage, table } from "./dom.js";
import { stringify } from "./json.js";

const TIMEOUT_MS = 12_000;
/** The time between two refreshes grows with their duration, so that a large cluster is asked less often. */
const MIN_PAUSE_MS = 4_000, MAX_PAUSE_MS = 60_000, PAUSE_PER_DURATION = 10;

/** Reads JSON, and fails instead of leaving an old state on the screen for long. */
export const poll = (path) => api(path, { signal: AbortSignal.timeout(TIMEOUT_MS) });

/** An element whose `show(data)` calls `draw(data)` if the data has changed. It keeps the focus and open details. */
export function live(draw, attributes) {
  const element = h("div", attributes);
  let shown;
  return {
    element,
    show(data) {
      const text = stringify(data);
      if (text === shown) return;
      shown = text;
      redraw(element, () => element.replaceChildren(...h("div", {}, draw(data)).childNodes));
    },
  };
}

/** Calls `refresh` every few seconds while the page is shown and has no dialog. Returns the element that shows its errors. */
export function keepFresh(refresh, signal = shownPage.signal) {
  const trouble = h("div", { class: "trouble" });
  let due = Date.now() + MIN_PAUSE_MS;
  repeat(signal, 0.5, async () => {
    const began = Date.now();
    if (began < due || document.querySelector("dialog[open]")) return;
    const error = await refresh().then(() => null, (error) => error);
    trouble.replaceChildren(...error ? [failed(error)] : []);
    // Repeating a refused request would fill the audit log, or make the browser ask for a password again.
    due = [401, 403].includes(error?.status) ? Infinity : Date.now() + Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, PAUSE_PER_DURATION * (Date.now() - began)));
  }, { isDrawn: true });
  return trouble;
}

/** A table as by `table`, whose rows come from `read` and stay up to date. */
export async function liveTable(columns, read, options) {
  const { signal } = shownPage, rows = table(columns, await read(), options);
  return h("div", {}, keepFresh(async () => rows.update(await read()), signal), rows);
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
export const sentence = (text) => inWords(text).replace(/^./, (first) => first.toUpperCase()) + ".";
