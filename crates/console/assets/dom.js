// Builds the page. Text only ever becomes text nodes: whatever records and names contain is shown, never interpreted.
import { LargeInteger, parse, stringify } from "./json.js";

/** The beginning of all addresses of this cluster, in a console for several: "/clusters/NAME". */
export const home = /^\/clusters\/[^/]+/.exec(location.pathname)?.[0] ?? "";
/** An address of this cluster. */
export const within = (href) => home && href.startsWith("/") && !href.startsWith(home + "/") && !href.startsWith("/assets/") ? home + href : href;

/** Shows control characters by their numbers, also those that change the direction of the text. */
const visible = (text) => text.replace(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, (c) => c < "\u0100" ? `\\x${c.charCodeAt(0).toString(16).padStart(2, "0")}` : `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** Creates an element: h("a", {href: "/"}, "text", child). Functions become listeners, false and null are left out. */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value != null) element.setAttribute(name, name === "href" ? within(value) : value);
  }
  element.append(...children.flat(Infinity).filter((child) => child != null && child !== false).map((child) => child instanceof Node ? child : visible(String(child))));
  return element;
}

/** The login page, which leads back to this page. */
export const loginPage = () => "/login?to=" + encodeURIComponent(location.pathname + location.search);

export const NO_RESPONSE = "The console is not responding; check that it is running, and try again.";

export class ApiError extends Error {
  constructor(message, status, field) { super(message); this.status = status; this.field = field; }
}

/**
 * Reads JSON of the API; throws an ApiError with the server's sentence. An expired session leads to the login page,
 * unless `options.isBackground` is set.
 */
export async function api(path, options) {
  let response;
  try {
    response = await fetch(home + "/api" + path, options);
  } catch {
    throw new ApiError(NO_RESPONSE, 0);
  }
  // With a challenge, the browser has already asked for a password.
  const needsLogin = response.status === 401 && !response.headers.has("WWW-Authenticate");
  if (needsLogin && !options?.isBackground) location.assign(loginPage());
  const body = await response.text();
  let value;
  try { value = parse(body); } catch { throw new ApiError(body.trim() || response.statusText, response.status); }
  if (!response.ok) throw new ApiError(value.error ?? response.statusText, response.status, value.field);
  if (response.headers.has("Ottla-Warning")) options?.warn?.(response.headers.get("Ottla-Warning"));
  return value;
}

export const post = (path, body) => api(path, { method: "POST", headers: { "Content-Type": "application/json" }, body: stringify(body) });

/** An address with these names as its segments. Browsers remove the segments `.` and `..`, so these get a tilde, as in the API. */
export const path = (...parts) => "/" + parts.map((part) => encodeURIComponent(part).replace(/^(?=~*\.\.?$)/, "~")).join("/");

/** The names in an address. A percent sign that begins no escape stands for itself. */
export const segments = (address) => address.split("/").filter(Boolean).map((part) => {
  try { return decodeURIComponent(part).replace(/^~(?=~*\.\.?$)/, ""); } catch { return part; }
});

/** Opens a page of the console. */
export const go = (address) => document.dispatchEvent(new CustomEvent("go", { detail: address }));

/** The page that is shown: `signal` is aborted when it is left, and ACLs deny the actions in `denied` for the resource in `names`. */
export const shownPage = { signal: new AbortController().signal, names: {}, denied: null };

const plain = new Intl.NumberFormat("en", { maximumFractionDigits: 20 });
export const count = (n) => n == null ? "–" : plain.format(n instanceof LargeInteger ? BigInt(String(n)) : n);

/** 1234567 → "1.2 M". */
export function short(n) {
  if (n == null) return "–";
  const units = ["", " k", " M", " G", " T"];
  let unit = 0;
  while (Math.abs(n) >= 1000 && unit < units.length - 1) { n /= 1000; unit++; }
  return (unit === 0 ? String(Math.round(n * 10) / 10) : n >= 100 ? n.toFixed(0) : n.toFixed(1)) + units[unit];
}

export function bytes(n) {
  if (n == null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  while (n >= 1024 && unit < units.length - 1) { n /= 1024; unit++; }
  return (unit === 0 || n >= 100 ? n.toFixed(0) : n.toFixed(1)) + " " + units[unit];
}

const two = (n) => String(n).padStart(2, "0");
/** The time in the browser's zone, to the millisecond. */
export function time(ms) {
  if (ms == null || ms < 0) return "–";
  const t = new Date(ms);
  if (Number.isNaN(t.getTime())) return `${ms} ms`;
  return `${t.getFullYear()}-${two(t.getMonth() + 1)}-${two(t.getDate())} ${two(t.getHours())}:${two(t.getMinutes())}:${two(t.getSeconds())}.${String(t.getMilliseconds()).padStart(3, "0")}`;
}

/** The browser's zone, such as "Europe/Oslo". */
export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** 1 → "1 partition", 2 → "2 partitions", 2 with "query" and "queries" → "2 queries". */
export const many = (n, noun, nouns = noun + "s") => `${count(n)} ${n === 1 ? noun : nouns}`;

/** A rough duration: 90000 → "2 min". */
export function duration(ms) {
  if (ms == null) return "–";
  const [unit, size] = [["d", 86400000], ["h", 3600000], ["min", 60000], ["s", 1000]].find(([, size]) => ms >= size * (size > 1000 ? 2 : 1)) ?? ["ms", 1];
  return `${Math.round(ms / size)} ${unit}`;
}
export const ago = (ms) => ms == null || ms < 0 ? "–" : `${duration(Math.max(0, Date.now() - ms))} ago`;

/** A link, or only its text if it leads to a topic that the user's roles exclude. */
export function link(href, text) {
  const topic = /^\/(?:topics|dead-letters)\/([^/?]+)/.exec(href)?.[1];
  return topic && !may("describe_topic", { topic }) ? h("span", {}, text) : h("a", { href }, text);
}
/** Writes the error codes that reports and warnings quote, such as `NOT_COORDINATOR (16)`, as words. */
export const inWords = (text) => text.replace(/\b([A-Z]+(?:_[A-Z]+)+) \(-?\d+\)/g,
  (_, name) => name.endsWith("_AUTHORIZATION_FAILED") ? "permission denied" : name.replaceAll("_", " ").toLowerCase());
/** A message whose parts in backticks are shown as code. */
export const prose = (text) => inWords(text).split(/`([^`]+)`/).map((part, i) => i % 2 ? h("code", {}, part) : part);
export const pill = (text, kind) => h("span", { class: `pill ${kind ?? "muted"}` }, text);
/** A bar that is filled to a share between 0 and 1. */
export function meter(share) {
  const bar = h("i");
  bar.style.width = `${share * 100}%`;
  return h("div", { class: "meter", "aria-hidden": "true" }, bar);
}
export function tabs(base, names, current, label = "Parts") {
  const nav = h("nav", { class: "tabs", "aria-label": label },
    names.map(([key, name]) => h("a", { href: base + (key ? `/${key}` : ""), "aria-current": key === current ? "page" : null }, name)));
  // A narrow screen shows only some of the tabs.
  new ResizeObserver(() => {
    const right = nav.querySelector("[aria-current]")?.getBoundingClientRect().right ?? 0;
    nav.scrollLeft += Math.max(0, right - nav.getBoundingClientRect().right);
  }).observe(nav);
  return nav;
}
/** A checkbox with its text. */
export function check(text, attributes) {
  const box = h("input", { type: "checkbox", ...attributes });
  return { box, element: h("label", { class: "check" }, box, " ", text) };
}

/** Calls `draw` after every `seconds` until the page is left, and now unless `isDrawn`. `trouble` shows the last error. */
export function repeat(signal, seconds, draw, { isDrawn, trouble } = {}) {
  const tick = async () => {
    if (signal.aborted) return;
    if (!document.hidden) {
      try { await draw(); trouble?.replaceChildren(); } catch (error) { trouble?.replaceChildren(failed(error)); }
    }
    setTimeout(tick, seconds * 1000);
  };
  if (isDrawn) setTimeout(tick, seconds * 1000);
  else tick();
}

let known, described;
/** The description of the console: its version, the addresses of its servers, the actions that the user may do. Requested once. */
export const about = () => known ??= api("/console").then((found) => described = found, (error) => { known = undefined; throw error; });

/** Whether `*` in a pattern can stand for text so that it becomes `text`. */
const fits = (pattern, text) => new RegExp(`^${pattern.split("*").map((part) => part.replace(/[.+?^${}()|[\]\\]/g, "\\$&")).join(".*")}$`, "s").test(text);
/** Whether the user may do an action with these arguments: the console is not read-only, and no role or ACL forbids it. Call it after `about`. */
export function may(name, { topic } = {}) {
  const isOfPage = topic == null || topic === shownPage.names.topic;
  if ((isOfPage && shownPage.denied || described?.denied)?.includes(name)) return false;
  const allowed = described?.actions ? described.actions[name] : true;
  return allowed === true || !!allowed?.some((pattern) => topic == null || fits(pattern, topic));
}

/** Capitalizes the first word, unless it is the name of a property, a file or a host. */
export const capital = (text) => /^(?:[a-z']+|dead-letter)(?:[,:]? |$)/.test(text) ? text[0].toUpperCase() + text.slice(1) : text;

export const loading = () => h("p", { class: "muted" }, "Loading…");
export const failed = (error) => h("p", { class: "notice error", role: "alert" }, capital(inWords(error.message)));
export const empty = (text, ...more) => h("p", { class: "notice" }, prose(text), more);
export const tile = (value, label, kind) => h("div", { class: "tile" }, h("b", { class: kind }, value), h("span", {}, label));

/** Shows a short message for some seconds. */
export function say(text) {
  const line = h("div", {}, text);
  document.getElementById("status").append(line);
  setTimeout(() => line.remove(), 6000);
}

/** Calls `draw`, which replaces the content of `root`. Keeps the focus and the open details. */
export function redraw(root, draw) {
  const label = (one) => `${one.tagName} ${one.dataset.name ?? one.ariaLabel ?? one.href ?? one.textContent}`;
  /** The controls by their labels. Equal labels are numbered. */
  const controls = () => new Map([...Map.groupBy(root.querySelectorAll("a, button, summary, input, select, textarea"), label)]
    .flatMap(([text, all]) => all.map((one, i) => [`${one.closest("details")?.dataset.name ?? ""} ${one.tagName === "SUMMARY" && one.parentNode.dataset.name || text} ${i}`, one])));
  const before = [...controls()], focused = before.find(([, one]) => one === document.activeElement)?.[0];
  const opened = before.filter(([, one]) => one.tagName === "SUMMARY" && one.parentNode.open);
  draw();
  const after = controls();
  for (const [key] of opened) after.get(key)?.parentNode.setAttribute("open", "");
  after.get(focused)?.focus({ preventScroll: true });
}

/**
 * A table that sorts by a click on a heading. Columns: {name, value: row => sortable, cell: row => content, number, wide}; one without `value` cannot be sorted.
 * `filter` adds a search field over the texts of all columns, and `controls` stand beside it. On a phone each row is a block.
 * `start` is the first step, shown while there are no rows. The element's `update(rows)` keeps the filter, the order and the focus.
 */
export function table(columns, rows, { filter, limit = 1000, controls, start } = {}) {
  let sorted = null, descending = false, wanted = "";
  const step = limit, body = h("tbody"), rest = h("span");
  const more = h("button", { type: "button", class: "small", click() { limit += step; draw(); } }, "Show more");
  const note = h("p", { class: "muted", hidden: true }, rest, more), hint = h("div", {}, start);
  const classes = (column) => [column.number && "n", column.wide && "wide", column.class].filter(Boolean).join(" ") || null;
  const draw = () => {
    const texts = (row) => columns.filter((column) => column.value && !column.number).map((column) => column.value(row) ?? "").join("\n").toLowerCase();
    let shown = wanted ? rows.filter((row) => texts(row).includes(wanted)) : [...rows];
    if (sorted) {
      shown.sort((a, b) => {
        const [x, y] = [sorted.value(a), sorted.value(b)];
        const order = x == null ? -1 : y == null ? 1 : typeof x === "number" ? x - y : String(x).localeCompare(String(y));
        return descending ? -order : order;
      });
    }
    note.hidden = shown.length <= limit;
    hint.hidden = rows.length > 0;
    rest.textContent = `Showing ${count(limit)} of ${count(shown.length)}. `;
    body.replaceChildren(...shown.slice(0, limit).map((row) => h("tr", {}, columns.map((column) => h("td", { class: classes(column), "data-name": column.name }, (column.cell ?? column.value)(row) ?? "–")))));
    if (!shown.length) body.append(h("tr", {}, h("td", { colspan: columns.length, class: "muted" }, filter ? `No ${filter.replace("Filter ", "")} here.` : "Nothing here.")));
  };
  const heads = columns.map((column) => h("th", { class: classes(column), scope: "col" }, !column.value ? column.name : h("button", {
    type: "button", click() {
      descending = sorted === column ? !descending : !!column.number;
      sorted = column;
      heads.forEach((head, i) => columns[i] === column ? head.setAttribute("aria-sort", descending ? "descending" : "ascending") : head.removeAttribute("aria-sort"));
      draw();
    },
  }, column.name)));
  draw();
  const whole = h("div", { class: "scroll" }, h("table", { class: "blocks" }, h("thead", {}, h("tr", {}, heads)), body));
  const field = filter && h("input", { type: "search", placeholder: filter, "aria-label": filter, class: "grow", "data-search": true, input() { wanted = field.value.trim().toLowerCase(); draw(); } });
  const update = (current) => {
    if (stringify(current) === stringify(rows)) return;
    rows = current;
    redraw(body, draw);
  };
  return Object.assign(h("div", {}, field && h("div", { class: "bar" }, field, controls), whole, note, start && hint), { update });
}
