// The audit log of all nodes. The address of the page contains the search, so that users can share it.
import { api, count, empty, failed, h, pill, table, time } from "../dom.js";

const KINDS = { change: "Changes", login: "Logins", denial: "Denials", access: "Reads and writes", all: "All events" };
const COLORS = { success: "good", denied: "bad", failed: "bad", partial: "warn", unknown: "warn" };

const plain = (value) => typeof value === "object" && (Array.isArray(value) || value?.constructor === Object) ? JSON.stringify(value) : String(value);
const parameters = (details = {}) => typeof details === "object" ? Object.entries(details).map(([name, value]) => `${name}=${plain(value)}`) : [details];
const warning = (text) => h("p", { class: "notice warn", role: "alert" }, text);

const COLUMNS = [
  { name: "Local time", value: (e) => e.time_ms, cell: (e) => time(e.time_ms) },
  { name: "Principal", value: (e) => e.principal || "–" },
  { name: "Address", value: (e) => e.address ?? "–", wide: true },
  { name: "Server", value: (e) => e.reported_by ? `${e.server} (reported by ${e.reported_by})` : `${e.server} ${e.node ?? ""}`, wide: true },
  { name: "Operation", value: (e) => e.operation },
  { name: "Resource", value: (e) => [e.resource_type, e.resource].filter(Boolean).join(":") || "–", class: "name" },
  { name: "Outcome", value: (e) => e.outcome, cell: (e) => pill(e.outcome, COLORS[e.outcome]) },
  { name: "Details", value: (e) => [e.count > 1 && `${count(e.count)} times`, e.error, ...parameters(e.details)].filter(Boolean).join(", "), class: "name", wide: true },
];

export const json = () => `/audit${location.search}`;

export async function show() {
  const given = new URL(location).searchParams, results = h("div", { role: "status" });
  const input = (name, label, placeholder) => h("label", { class: "grow" }, label, h("input", { type: "search", name, placeholder, value: given.get(name) ?? "", autocomplete: "off", "data-search": name === "resource" }));
  const kinds = Object.entries(KINDS).map(([value, text]) => h("option", { value, selected: value === given.get("kind") }, text));
  const form = h("form", { class: "bar", submit(event) { event.preventDefault(); search(); } },
    input("resource", "Resource", "orders, or orders*"), input("principal", "Principal", "alice"), input("operation", "Operation", "delete"),
    h("label", {}, "Outcome", h("select", { name: "outcome", change: () => search() }, ["", ...Object.keys(COLORS)].map((value) => h("option", { value, selected: value === given.get("outcome") }, value || "any")))),
    h("label", {}, "Kind", h("select", { name: "kind", change: () => search() }, kinds)), h("button", { class: "main" }, "Search"));
  let latest = 0;
  async function search(limit) {
    const own = ++latest, query = new URLSearchParams([...new FormData(form), ["limit", limit]].filter(([, value]) => value));
    history.replaceState(null, "", `${location.pathname}?${query}`);
    document.dispatchEvent(new Event("address"));
    const content = await api(`/audit?${query}`).then((report) => draw(report, limit), failed);
    if (own === latest) results.replaceChildren(content);
  }
  const draw = ({ events, truncated, warnings, unavailable }, limit) => h("div", {},
    unavailable.map((w) => warning(`The result may be incomplete. Node ${w.node}: ${w.message}`)),
    warnings.map((w) => warning(`Node ${w.node}: ${w.message}${w.until_ms ? ` (up to ${time(w.until_ms)})` : ""}`)),
    events.length ? table(COLUMNS, events.reverse()) : empty("No event matches."),
    truncated && h("p", { class: "muted" }, "Older events match too. ", limit ? "Narrow the search, or use ottla audit --until." : h("button", { type: "button", class: "small", click: () => search(1000) }, "Show more")));
  await search(given.get("limit"));
  return h("div", {}, h("h1", {}, "Audit log"), form, results);
}
