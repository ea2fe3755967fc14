// What is wrong with a cluster: first the causes, then the topics that they affect.
import { count, h, inWords, many } from "./dom.js";
import { conditions, sentence } from "./live.js";
import { topicLink } from "./names.js";

const MAX_NAMED = 6, MAX_UNFOLDED = 6;

/** "Node 3 is", "Nodes 1 and 3 are", "Nodes 1, 2, 3, 4, 5, 6 and 14 others are". */
function subject(nodes, singular = "is", plural = "are") {
  const names = nodes.slice(0, MAX_NAMED).map((node) => String(node.id));
  if (nodes.length === 1) return `Node ${names[0]} ${singular}`;
  const last = nodes.length > MAX_NAMED ? many(nodes.length - MAX_NAMED, "other") : names.pop();
  return `Nodes ${names.join(", ")} and ${last} ${plural}`;
}

/** The causes as titles and explanations, the most fundamental one first. */
function causes({ nodes, lost_majority }) {
  const inState = (state) => nodes.filter((node) => node.state === state);
  const down = inState("down"), unreachable = inState("unreachable"), active = inState("active");
  const silent = inState("unresponsive");
  const failed = active.filter((node) => node.failed > 0);
  const behind = active.filter((node) => node.out_of_sync > 0 && !node.failed);
  const racks = [...Map.groupBy(nodes.filter((node) => node.rack != null), (node) => node.rack)];
  const lostRacks = racks.filter(([, all]) => all.length > 1 && all.every((node) => node.state === "down"));
  return [
    ...lostRacks.slice(0, MAX_NAMED).map(([rack, all]) => [`Rack ${rack} is down`, `It has ${all.length} brokers.`]),
    down.length && [`${subject(down)} down`,
      `${down.length > 1 ? "They are" : "It is"} stopped, starting, or cut off from the controller.`],
    unreachable.length && [`${subject(unreachable)} unreachable`, "There is no contact with the other controllers."],
    silent.length && [`${subject(silent)} not responding`,
      "The metadata may be outdated, so replicas there are shown as offline or out of sync."],
    lost_majority && ["No controller is active", sentence(lost_majority.message)],
    failed.length && [`${subject(failed, "has", "have")} offline replicas`, "A log directory may have failed."],
    behind.length && [`${subject(behind)} out of sync`, "Followers have not caught up with their leaders."],
  ].filter(Boolean);
}

const row = (topic) => h("li", {}, topicLink(topic.name),
  h("span", {}, conditions(topic), h("span", { class: "muted" }, ` of ${many(topic.partitions, "partition")}`)));

/** The affected topics from the position `from`, behind a summary. */
const folded = (name, summary, { topics, listed }, from) => topics > from && h("details", { "data-name": name },
  h("summary", {}, summary), h("ul", {}, listed.slice(from).map(row)),
  topics > listed.length && h("p", { class: "muted" }, `${count(topics - listed.length)} more are not listed.`));

function affected({ affected: own, affected_internal: internal }) {
  return own.topics + internal.topics > 0 && h("div", { class: "affected" },
    own.topics > 0 && h("ul", { "aria-label": "Affected topics" }, own.listed.slice(0, MAX_UNFOLDED).map(row)),
    folded("more", many(own.topics - MAX_UNFOLDED, "more topic"), own, MAX_UNFOLDED),
    folded("internal", [many(internal.topics, "internal topic"), conditions(internal)], internal, 0));
}

/** What the report cannot tell. */
function doubts(map) {
  const { quorum_error, hidden_topics, nodes, lost_majority, unknown_min_isr, acls_hide_topics, not_responding } = map;
  const unknown = nodes.filter((node) => node.state === "unknown");
  return [
    quorum_error && `The state of the controllers is unknown: ${inWords(quorum_error)}.`,
    unknown.length && `${subject(unknown)} in an unknown state.`,
    not_responding.length && `${subject(not_responding.map((id) => ({ id })))} not fenced, but did not respond.`,
    lost_majority && "More partitions may be affected.",
    unknown_min_isr && `Writes may fail: min.insync.replicas of ${many(unknown_min_isr, "topic")} could not be read.`,
    hidden_topics && `Your roles exclude ${many(hidden_topics, "topic")}.`,
    acls_hide_topics && "ACLs hide some topics from you.",
    acls_hide_topics === null && "It is unknown whether ACLs hide topics from you.",
  ].filter(Boolean);
}

const cause = ([title, text]) => h("p", { class: "cause" }, h("b", {}, title), " ", h("span", {}, text));
const panel = (kind, ...children) => h("section", { class: `health ${kind}`, "aria-label": "Health" }, children);

/** The state of the cluster, its causes, and what the report cannot tell. `map` is the JSON of /cluster?map=1. */
export function assess(map) {
  const found = causes(map), notes = doubts(map);
  const kind = map.offline || map.lost_majority || map.under_min_isr ? "offline"
    : found.length || map.under_replicated ? "degraded" : notes.length ? "unknown" : "healthy";
  return { kind, causes: found, notes };
}

/** `map` is the JSON of /cluster?map=1, or `{error}` if it could not be read. */
export function health(map) {
  if (map.error) return panel("unknown", cause(["The state of the cluster is unknown", map.error]));
  const { kind, causes: found, notes } = assess(map), nodes = map.nodes.length;
  if (map.under_min_isr) {
    found.push([`Writes with acks=all fail on ${many(map.under_min_isr, "partition")}`,
      "Fewer replicas than min.insync.replicas are in sync."]);
  }
  if (!found.length) {
    const inSync = map.partitions ? `${many(map.partitions, "partition")}, all in sync.` : "No partitions are visible.";
    found.push({
      offline: ["Partitions have no leader", "None of their replicas is eligible."],
      degraded: ["Partitions are under-replicated", ""],
      unknown: ["No problems in what you can see", inSync],
      healthy: [nodes === 1 ? "The node is up" : `All ${count(nodes)} nodes are up`, inSync],
    }[kind]);
  }
  return panel(kind, h("div", {}, found.map(cause)), affected(map),
    notes.length > 0 && h("p", { class: "muted" }, notes.join(" ")));
}
