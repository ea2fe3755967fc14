// The nodes by rack, with the replicas of some topics. In a large cluster, each node is a small tile.
import { count, h, link, many, may, path, pill } from "./dom.js";

const MAX_CARDS = 12;
const ROLES = {
  leader: "leader", follower: "follower", adding: "being added", out_of_sync: "out of sync", offline: "offline",
};

/** A partition's number, as a link to its log. */
export function chip(topic, partition, role, description) {
  const label = `${topic}-${partition}, ${description}`;
  const shared = { class: `chip ${role}`, title: label, "data-partition": `${topic}-${partition}` };
  return may("describe_partition", { topic })
    ? h("a", { ...shared, href: path("topics", topic, "partitions", partition), "aria-label": label }, partition)
    : h("span", shared, partition);
}

/** A node's replicas by role. */
const shares = (node) => [
  ["leader", node.leaders, many(node.leaders, "leader")],
  ["follower", node.followers, many(node.followers, "follower")],
  ["out_of_sync", node.out_of_sync, `${count(node.out_of_sync)} out of sync`],
  ["offline", node.offline, `${count(node.offline)} offline`],
].filter(([, n]) => n > 0);
const replicas = (node) => shares(node).reduce((sum, [, n]) => sum + n, 0);
const summary = (node) => !node.is_broker ? "controller only"
  : shares(node).map(([, , text]) => text).join(", ") || "no replicas";

/** The bar is full for the node with the `most` replicas. */
const bar = (node, most) => h("div", { class: "shares", "aria-hidden": "true" }, shares(node).map(([role, n]) => {
  const part = h("i", { class: role });
  part.style.width = `${100 * n / most}%`;
  return part;
}));

const name = (node, text) => node.is_broker && node.state === "active" && may("describe_broker_config")
  ? link(path("brokers", node.id), text) : text;
const condition = (node) => node.state === "unknown" ? "unknown" : node.state !== "active" ? "down"
  : node.out_of_sync || node.offline ? "behind" : "";

/** One line for each drawn topic that has a replica on the node. */
const lines = (node, topics) => topics.flatMap((topic) => {
  const own = topic.drawn.filter((p) => node.id in p.replicas), role = (p) => p.replicas[node.id];
  return own.length ? h("div", { class: "line" }, h("span", { title: topic.name }, topic.name),
    h("div", { class: "chips" }, own.map((p) => chip(topic.name, p.partition, role(p), ROLES[role(p)])))) : [];
});

const card = (node, map, most) => h("li", { class: `node ${condition(node)}` },
  h("div", { class: "title" }, h("b", {}, name(node, `Node ${node.id}`)),
    node.id === map.active_controller && pill("active controller", "controller"),
    node.state !== "active" && pill(node.state, node.state === "unknown" ? "muted" : "offline")),
  h("p", {}, summary(node)), node.is_broker && bar(node, most), lines(node, map.drawn));

function tile(node, map, most) {
  const isController = node.id === map.active_controller;
  const note = node.state !== "active" ? node.state : isController ? "controller"
    : node.is_broker ? `leads ${count(node.leaders)}` : "standby";
  const classes = `node small ${condition(node)} ${isController ? "controller" : ""}`;
  return h("li", { class: classes, title: `Node ${node.id}: ${summary(node)}` },
    h("b", {}, name(node, String(node.id))), h("p", {}, note), bar(node, most));
}

function racks(nodes, draw) {
  const title = (node) => !node.is_broker ? "Controllers" : node.rack != null ? `Rack ${node.rack}` : "Without a rack";
  const groups = [...Map.groupBy(nodes, title)].sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true }));
  const hasRacks = nodes.some((node) => node.rack != null);
  return h("div", { class: "racks" }, groups.map(([text, all]) => {
    const heading = hasRacks || text === "Controllers" ? text : groups.length > 1 && "Brokers";
    const rack = h("div", { class: heading ? "rack" : null }, heading && h("h3", {}, heading),
      h("ul", {}, all.map(draw)));
    rack.style.setProperty("--nodes", all.length);
    return rack;
  }));
}

/** Says what the map omits. */
function omissions(map, isFiltered) {
  const cut = map.drawn.filter((topic) => topic.drawn.length < topic.partitions);
  return [
    isFiltered && !map.drawn.length && "No topic matches the filter.",
    map.drawn.length < map.matching_topics && `Showing ${map.drawn.length} of ${many(map.matching_topics, "topic")}.`,
    cut.length > 0 && `Showing at most ${cut[0].drawn.length} partitions of a topic.`,
  ];
}

/** `map` is the JSON of /cluster?map=1. */
export function clusterMap({ map, isFiltered }) {
  const most = Math.max(1, ...map.nodes.map(replicas)), isLarge = map.nodes.length > MAX_CARDS;
  const holds = (node) => map.drawn.some((topic) => topic.drawn.some((p) => node.id in p.replicas));
  const hasCards = !isLarge || isFiltered, nodes = isLarge && isFiltered ? map.nodes.filter(holds) : map.nodes;
  const notes = [
    ...(hasCards ? omissions(map, isFiltered) : ["Filter by topic to see partitions."]),
    "Totals cover all topics that you may describe, including internal ones.",
  ];
  const key = (role) => h("span", {}, h("i", { class: `chip ${role}` }), ROLES[role]);
  return [
    racks(nodes, (node) => (hasCards ? card : tile)(node, map, most)),
    h("div", { class: "legend" }, ["leader", "follower", "out_of_sync", "offline"].map(key),
      h("p", {}, notes.filter(Boolean).join(" "))),
  ];
}

/** Highlights all replicas of the partition under the pointer or the focus. */
export function highlight({ currentTarget, target }) {
  const partition = target.dataset.partition;
  for (const one of currentTarget.querySelectorAll("[data-partition]")) {
    one.classList.toggle("same", one.dataset.partition === partition);
  }
}
