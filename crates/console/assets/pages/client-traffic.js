// The clients of all brokers, with their traffic in the last minute.
import { bytes, count, duration, h, pill } from "../dom.js";
import { live, liveTable, poll, sentence } from "../live.js";
import { perSecond } from "../verdict.js";

const part = (name) => (client) => client[name] ?? "(others)";
const mostly = ({ requests }) => Object.entries(requests).toSorted(([, a], [, b]) => b - a)[0]?.[0];
const byteRate = (name, field) => ({ name, value: (c) => c[field], cell: (c) => `${bytes(c[field])}/s`, number: true });

export async function show() {
  const gaps = live((unknown) => unknown.map((cause) => h("p", { class: "notice warn" }, sentence(cause))));
  const clients = await liveTable([
    { name: "Client ID", value: part("client_id"), class: "name" }, { name: "User", value: part("user"), class: "name" },
    { name: "Host", value: part("host"), class: "name" }, { name: "Software", value: (c) => c.software, class: "name", wide: true },
    { name: "Connections", value: (c) => c.connections, cell: (c) => count(c.connections), number: true, wide: true },
    { name: "Requests", value: (c) => c.requests_per_s, cell: (c) => perSecond(c.requests_per_s), number: true },
    { name: "Mostly", value: mostly, wide: true }, byteRate("In", "bytes_in_per_s"), byteRate("Out", "bytes_out_per_s"),
    { name: "Errors", value: (c) => c.errors, cell: (c) => c.errors ? [count(c.errors), " ", pill(c.last_error, "bad")] : "0", number: true },
    { name: "Throttled", value: (c) => c.throttled_ms, cell: (c) => c.throttled_ms ? pill(duration(c.throttled_ms), "warn") : "–", number: true },
  ], async () => {
    const found = await poll("/client-traffic");
    gaps.show(found.unknown);
    return found.clients;
  }, { filter: "Filter clients", limit: 200 });
  return h("div", {}, h("h1", {}, "Clients", h("small", {}, "of all brokers, in the last minute")), gaps.element, clients);
}
