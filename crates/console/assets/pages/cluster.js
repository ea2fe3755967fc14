// The cluster: its nodes, their traffic, and offline or under-replicated partitions.
import { about, api, bytes, count, empty, h, link, many, may, path, pill, repeat, short, table, tile, time } from "../dom.js";
import { createButton } from "../topic-form.js";
import { chart } from "../chart.js";

const rate = (n) => short(n) + "/s", ms = (n) => (n >= 100 ? n.toFixed(0) : n >= 1 ? n.toFixed(1) : n.toFixed(2)) + " ms";

export const json = () => "/cluster";

/** Charts of the node that serves this page, filled every two seconds. */
function traffic(signal) {
  const charts = [
    chart("Records in", [{ name: "in", value: (p) => p.messages_in_per_s }], rate),
    chart("Bytes", [{ name: "in", value: (p) => p.bytes_in_per_s }, { name: "out", value: (p) => p.bytes_out_per_s }], (n) => bytes(n) + "/s", true),
    chart("Produce latency", [{ name: "p99", value: (p) => p.produce_p99_ms }, { name: "median", value: (p) => p.produce_p50_ms }], ms),
    chart("Fetch latency", [{ name: "p99", value: (p) => p.fetch_p99_ms }, { name: "median", value: (p) => p.fetch_p50_ms }], ms),
  ];
  let points = [];
  repeat(signal, 2, async () => {
    const live = await api(`/live?since=${points.at(-1)?.at_ms ?? 0}`);
    points = [...points, ...live.points].slice(-900);
    charts.forEach((one) => one.draw(points));
  });
  return [h("h2", {}, "This node"), h("div", { class: "charts" }, charts.map((one) => one.element))];
}

function nodes(cluster, state) {
  const broker = (id) => cluster.brokers.find((b) => b.id === id), metadata = (id) => cluster.quorum.find((replica) => replica.node_id === id);
  const ids = [...new Set([...cluster.brokers.map((b) => b.id), ...cluster.quorum.map((r) => r.node_id)])].sort((a, b) => a - b);
  return table([
    { name: "Node", value: (id) => id, cell: (id) => [broker(id) ? link(path("brokers", id), `${id}`) : `${id}`, id === cluster.node_id && h("span", { class: "muted" }, "\u00a0this\u00a0node")] },
    { name: "Address", value: (id) => broker(id)?.address ?? "controller only", class: "name" },
    { name: "State", value: state, cell: (id) => pill(state(id), { active: "good", controller: "muted" }[state(id)] ?? "bad") },
    { name: "Metadata", value: (id) => metadata(id)?.role ?? "–" },
    { name: "Metadata lag", value: (id) => metadata(id)?.lag ?? 0, cell: (id) => count(metadata(id)?.lag), number: true },
    { name: "Rack", value: (id) => broker(id)?.rack ?? "–", wide: true },
  ], ids);
}

const attention = (partitions) => partitions.length ? [h("h2", {}, "Offline and under-replicated partitions"), table([
  { name: "Partition", value: (p) => p.partition, class: "name" }, { name: "State", value: (p) => p.state, cell: (p) => pill(p.state, "bad") },
  { name: "Replicas", value: (p) => p.replicas.join(", ") }, { name: "In sync", value: (p) => p.in_sync.join(", ") || "none" },
], partitions, { limit: 100 })] : [];

const EVENTS = {
  controller_elected: (e) => `Controller ${e.node} elected in epoch ${e.epoch}`, controller_started: (e) => `Controller ${e.node} started`, broker_started: (e) => `Broker ${e.node} started`,
  broker_active: (e) => `Broker ${e.node} active`, broker_stopping: (e) => `Broker ${e.node} shutting down`, broker_fenced: (e) => `Broker ${e.node} fenced`, broker_removed: (e) => `Broker ${e.node} unregistered`,
  leaders_elected: () => "Partition leaders elected",
};
/** For how many partitions each broker became the leader. */
const leaders = ({ leaders, leaderless }) => [
  ...Object.entries(leaders).filter(([, n]) => n).map(([broker, n]) => `broker ${broker} for ${many(n, "partition")}`), leaderless > 0 && `none for ${many(leaderless, "partition")}`,
].filter(Boolean).join(", ") || "–";

/** Events of the nodes, the newest first. Apache Kafka has none. */
const history = (events) => events?.length ? [h("h2", {}, "Cluster events"), ...(events[0].not_checked ? [empty(events[0].not_checked)] : []), table([
  { name: "Time", value: (e) => e.time_ms, cell: (e) => time(e.time_ms), class: "time" }, { name: "Event", value: (e) => EVENTS[e.change]?.(e) ?? e.change.replaceAll("_", " ") },
  { name: "Reason", value: (e) => e.cause ?? "–", class: "name", wide: true },
  { name: "New leaders", value: leaders, wide: true },
], events.toReversed(), { limit: 20 })] : [];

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
  return [h("div", { class: "head" }, h("h2", {}, "Get started"), createButton()), empty("There are no topics yet. Create one, then write records or upload a file on its page.",
    known.connect && may("configure_connector") && [" A ", link("/connectors", "connector"), " can import a database or generate sample data."])];
}

export async function show(_, signal) {
  const labels = ["active brokers", "partitions", "offline partitions", "under-replicated"];
  // The page appears at once, and the numbers when they are there.
  const tiles = h("div", { class: "tiles" }, labels.map((label) => tile("–", label)));
  const list = h("div"), unhealthy = h("div"), id = h("small"), alarm = h("div"), trouble = h("div"), live = h("div"), past = h("div"), moves = h("div");
  const start = h("div");
  welcome().then((steps) => start.replaceChildren(...steps), () => {});
  const unavailable = (place, what) => (error) => place.replaceChildren(h("p", { class: "muted" }, `Cannot show ${what}: ${error.message}`));
  api("/events").then((events) => past.replaceChildren(...history(events)), unavailable(past, "cluster events"));
  api("/balance").then((told) => moves.replaceChildren(...balance(told).filter(Boolean)), unavailable(moves, "automatic balancing"));
  about().then((known) => { if (known.node_id != null && !signal.aborted) live.replaceChildren(...traffic(signal)); }, () => {});
  repeat(signal, 5, async () => {
    const cluster = await api("/cluster"), lost = cluster.lost_majority;
    const offline = cluster.unhealthy.filter((p) => p.state === "offline").length, behind = cluster.unhealthy.length - offline;
    id.textContent = cluster.cluster_id;
    alarm.replaceChildren(...(lost ? [h("p", { class: "notice error", role: "alert" }, lost.message)] : []));
    const state = (id) => {
      const b = cluster.brokers.find((b) => b.id === id);
      if (!b) return "controller";
      return b.fenced ? "fenced" : lost?.missing.some((voter) => voter.node_id === id) ? "unreachable" : "active";
    };
    tiles.replaceChildren(
      tile(count(cluster.brokers.filter((b) => state(b.id) === "active").length), labels[0]), tile(count(cluster.partitions), labels[1]),
      tile(count(offline), labels[2], offline ? "bad" : "good"), tile(count(behind), labels[3], behind ? "bad" : "good"));
    list.replaceChildren(nodes(cluster, state));
    unhealthy.replaceChildren(...attention(cluster.unhealthy));
  }, { trouble });
  return h("div", {}, h("h1", {}, "Cluster", id), alarm, trouble, tiles, start, unhealthy, live, h("h2", {}, "Nodes"), list, moves, past);
}
