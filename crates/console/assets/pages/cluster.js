// The cluster: what is wrong with it, a map of its nodes, their traffic, and recent events.
import { about, api, bytes, count, empty, h, link, may, path, pill, repeat, short, table, tile, time } from "../dom.js";
import { createButton } from "../topic-form.js";
import { chart } from "../chart.js";
import { readMap } from "../cluster-state.js";
import { eventList } from "../events.js";
import { health } from "../health.js";
import { live } from "../live.js";
import { clusterMap, highlight } from "../map.js";
import { smooth } from "../smooth.js";
import { trafficChart } from "../traffic.js";
import { groupAlerts } from "../verdict.js";

const rate = (n) => short(n) + "/s", ms = (n) => (n >= 100 ? n.toFixed(0) : n >= 1 ? n.toFixed(1) : n.toFixed(2)) + " ms";

/** The charts show averages over this time. */
const AVERAGE_MS = 30_000;
const RATES = ["messages_in_per_s", "bytes_in_per_s", "bytes_out_per_s"];
const LATENCIES = ["produce_p99_ms", "produce_p50_ms", "fetch_p99_ms", "fetch_p50_ms"];

export const json = () => "/cluster?map=1";

/** Charts of the node that serves this page, filled every two seconds. */
function traffic(id, signal) {
  const charts = [
    chart("Records in", [{ name: "in", value: (p) => p.messages_in_per_s }], rate),
    chart("Bytes", [{ name: "in", value: (p) => p.bytes_in_per_s }, { name: "out", value: (p) => p.bytes_out_per_s }], (n) => bytes(n) + "/s", true),
    chart("Produce latency", [{ name: "p99", value: (p) => p.produce_p99_ms }, { name: "median", value: (p) => p.produce_p50_ms }], ms),
    chart("Fetch latency", [{ name: "p99", value: (p) => p.fetch_p99_ms }, { name: "median", value: (p) => p.fetch_p50_ms }], ms),
  ];
  const caption = () => `node ${id}, averaged over ${AVERAGE_MS / 1000} s`, heading = h("h2", {}, "This node", h("small", {}, caption()));
  const parts = [heading, h("div", { class: "charts" }, charts.map((one) => one.element))], denied = new AbortController();
  let points = [];
  repeat(AbortSignal.any([signal, denied.signal]), 2, async () => {
    const latest = await api(`/live?since=${points.at(-1)?.at_ms ?? 0}`).catch((error) => {
      if (error.status === 403) { denied.abort(); parts.forEach((part) => { part.style.display = "none"; }); }
      throw error;
    });
    // Another node may have taken over the console's address.
    if (latest.node_id !== id) {
      [id, points] = [latest.node_id, []];
      heading.lastChild.textContent = caption();
      return charts.forEach((one) => one.draw([]));
    }
    points = [...points, ...latest.points].slice(-900);
    const [rates, latencies] = [smooth(points, RATES, AVERAGE_MS), smooth(points, LATENCIES, AVERAGE_MS, true)];
    charts.forEach((one, i) => one.draw(i < 2 ? rates : latencies));
  });
  return parts;
}

const nodes = ({ nodes, node_id }) => table([
  { name: "Node", value: (n) => n.id, cell: (n) => [
    n.is_broker ? link(path("brokers", n.id), `${n.id}`) : `${n.id}`,
    n.id === node_id && h("span", { class: "muted" }, "\u00a0this\u00a0node"),
  ] },
  { name: "Address", value: (n) => n.address ?? (n.is_broker ? "–" : "controller only"), class: "name" },
  { name: "State", value: (n) => n.state, cell: (n) => pill(n.state, STATES[n.state]) },
  { name: "Leaders", value: (n) => n.leaders, cell: (n) => count(n.leaders), number: true },
  { name: "Metadata", value: (n) => n.metadata_role ?? "–" },
  { name: "Metadata lag", value: (n) => n.metadata_lag, cell: (n) => count(n.metadata_lag), number: true },
  { name: "Rack", value: (n) => n.rack ?? "–", wide: true },
], nodes);
const STATES = { active: "good", down: "offline", unreachable: "offline", unresponsive: "offline", unknown: "muted" };

/** The main figures, or dashes while they are not known. */
function figures(map) {
  const brokers = map?.nodes.filter((n) => n.is_broker) ?? [], active = brokers.filter((n) => n.state === "active");
  const isComplete = active.length === brokers.length;
  return [
    tile(!map ? "–" : isComplete ? count(active.length) : `${count(active.length)} of ${count(brokers.length)}`,
      "active brokers", isComplete ? null : "bad"),
    tile(count(map?.partitions), "partitions"),
    tile(count(map?.offline), "offline partitions", map?.offline ? "bad" : null),
    map?.under_min_isr
      ? tile(count(map.under_replicated), `under-replicated, ${count(map.under_min_isr)} below min ISR`, "bad")
      : tile(count(map?.under_replicated), "under-replicated", map?.under_replicated ? "warn" : null),
  ];
}

/** The moves of the automatic balance (ottla.auto.balance), the newest first, and why other partitions do not move. */
const balance = (told) => told && (told.moves.length || told.notes.length) ? [
  h("h2", {}, "Automatic balancing"), ...told.notes.map((note) => h("p", { class: "muted" }, note)),
  told.moves.length > 0 && table([
    { name: "Time", value: (m) => m.time_ms, cell: (m) => time(m.time_ms), class: "time" }, { name: "Partition", value: (m) => m.partition, class: "name" },
    { name: "Replicas", value: (m) => m.from.join(", ") }, { name: "New replicas", value: (m) => m.to.join(", ") },
    { name: "To copy", value: (m) => m.bytes, cell: (m) => bytes(m.bytes), number: true }, { name: "State", value: (m) => m.state },
    { name: "Reason", value: (m) => m.why, class: "name", wide: true },
  ], told.moves.toReversed(), { limit: 20 }),
] : [];

/** The first steps in a cluster without topics. */
async function welcome() {
  const [known, { total }] = await Promise.all([about(), api("/topics?limit=1&hide_underscore=1")]);
  if (total > 0 || !may("create_topic")) return [];
  return [h("div", { class: "head" }, h("h2", {}, "Get started"), createButton()), empty("There are no topics yet, or none that you may see. Create one, then write records or upload a file on its page.",
    known.connect && may("configure_connector") && [" A ", link("/connectors", "connector"), " can import a database or generate sample data."])];
}

export async function show(_, signal) {
  const id = h("small"), start = h("div"), charts = h("div"), moves = h("div");
  const past = live(({ events, error }) => error ? h("p", { class: "muted" }, error) : eventList(events));
  const status = live(health, { role: "status" }), tiles = live(figures, { class: "tiles" }), list = live(nodes);
  const picture = live(clusterMap, { mouseover: highlight, focusin: highlight });
  // The page appears at once, and the numbers when they are there.
  tiles.show(null);
  welcome().then((steps) => start.replaceChildren(...steps), () => {});
  const unavailable = (place, what) => (error) => place.replaceChildren(h("p", { class: "muted" }, `Cannot show ${what}: ${error.message}`));
  const readEvents = () => api("/events")
    .then((events) => past.show({ events }), (error) => past.show({ error: `Cannot show events: ${error.message}` }));
  api("/balance").then((told) => moves.replaceChildren(...balance(told).filter(Boolean)), unavailable(moves, "automatic balancing"));
  about().then((known) => {
    if (known.node_id != null && !signal.aborted) charts.replaceChildren(...traffic(known.node_id, signal));
  }, () => {});

  let requests = 0, typing, states;
  async function refresh() {
    const mine = ++requests, contains = filter.value.trim();
    const map = await readMap(contains ? { contains } : {});
    if (mine !== requests) return;
    // The lag of the metadata log changes all the time, and only the table has it.
    const steady = { ...map, nodes: map.nodes?.map((node) => ({ ...node, metadata_lag: null })) };
    status.show(map.error ? map : steady);
    tiles.show(map.error ? null : steady);
    for (const { element } of [picture, list]) element.classList.toggle("outdated", !!map.error);
    if (map.error) return;
    id.textContent = map.cluster_id;
    picture.show({ map: steady, isFiltered: contains !== "" });
    // A table that the user has sorted stays as it is until a node changes its state.
    const now = `${map.active_controller} ${map.nodes.map((node) => node.state)}`;
    if (now !== states || !list.element.querySelector("[aria-sort]")) list.show(map);
    if (now !== states) readEvents();
    states = now;
  }
  const filter = h("input", {
    type: "search", placeholder: "Filter topics", "aria-label": "Filter topics", "data-search": true,
    input() { clearTimeout(typing); typing = setTimeout(refresh, 200); },
  });
  repeat(signal, 2, refresh);
  return h("div", {}, h("h1", {}, "Cluster", id), status.element, groupAlerts(signal), tiles.element, start,
    h("div", { class: "head" }, h("h2", {}, "Map"), filter), picture.element,
    may("describe_traffic") && [h("h2", {}, "Traffic"), trafficChart("/traffic", signal)],
    charts, h("h2", {}, "Nodes"), list.element, moves, past.element);
}
