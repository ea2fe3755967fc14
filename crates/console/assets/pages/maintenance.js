// Routine work on nodes: whether one may stop, its removal, and the reassignments in progress.
import { api, bytes, duration, empty, failed, h, link, many, may, meter, path, pill, prose, table } from "../dom.js";
import { button } from "../act.js";
import { keepFresh, live, poll, sentence } from "../live.js";
import { readMap } from "../cluster-state.js";

export const json = () => "/moves";

const THROTTLE = { units: [[2 ** 20, "MiB/s"], [2 ** 10, "KiB/s"]], doc: "Per broker. Must exceed the write rate of the moving partitions." };
const rate = (n) => n == null ? "–" : `${bytes(n)}/s`;

const decision = ({ node, may_stop, obstacles, downtime }) => h("div", { class: may_stop ? "notice" : "notice warn" },
  h("b", {}, may_stop ? `Node ${node} may stop.` : obstacles.length ? `Node ${node} may not stop now.` : `Stopping node ${node} causes downtime.`),
  !may_stop && h("ul", {}, [...obstacles, ...downtime].map((reason) => h("li", {}, prose(sentence(reason))))));

function nodes({ nodes, cordoned }, check) {
  const removal = (node) => [
    button(cordoned.includes(node) ? "Continue removal" : "Remove", "remove_node", { node }, {
      danger: true, title: `Remove node ${node}`, type: String(node), fields: { throttle: { ...THROTTLE, placeholder: "No limit" } },
      description: "Takes the steps that are possible now. Continue the removal after the replicas have moved, and again after you have stopped the node.",
      message: ({ step, next }) => step === "done" ? sentence(next) : `Next: ${next}.`,
    }),
    cordoned.includes(node) && button("Cancel removal", "cancel_node_removal", { node }),
  ];
  return table([
    { name: "Node", value: (n) => n.id, number: true },
    { name: "Roles", value: (n) => [n.is_broker && "broker", n.is_voter && "voter"].filter(Boolean).join(", ") || "–" },
    { name: "State", value: (n) => n.state, cell: (n) => [pill(n.state, n.state === "active" ? "good" : "offline"), cordoned.includes(n.id) && [" ", pill("cordoned", "warn")]] },
    { name: "Actions", cell: (n) => h("div", { class: "buttons" },
      may("check_node_stop") && h("button", { type: "button", "data-name": `stop ${n.id}`, click: () => check(n.id) }, "May it stop?"), removal(n.id)) },
  ], nodes);
}

function moves({ summary, moves, throttled_topics }) {
  const unthrottle = () => button("Remove throttle", "unthrottle_moves", {});
  if (throttled_topics.length) return h("div", { class: "notice warn head" }, `Replication is still throttled for ${many(throttled_topics.length, "topic")}, but no reassignment is in progress.`, unthrottle());
  if (!moves.length) return empty(sentence(summary));
  const throttled = async () => (await api("/moves")).moves.find((m) => m.throttle != null)?.throttle;
  const problems = Map.groupBy(moves.filter((m) => m.problem), (m) => m.problem);
  return [
    h("div", { class: "head" }, h("p", {}, sentence(summary)), h("div", { class: "buttons" },
      button("Throttle", "throttle_moves", {}, { fields: { throttle: THROTTLE }, current: async () => ({ throttle: await throttled() }) }),
      moves.some((m) => m.throttle != null) && unthrottle(), button("Cancel all", "cancel_moves", {}, { danger: true }))),
    [...problems].map(([problem, stuck]) => h("p", { class: "notice warn" }, `${many(stuck.length, "move")} cannot complete: ${problem}.`)),
    table([
      { name: "Partition", value: (m) => `${m.topic}-${m.partition}`, cell: (m) => link(path("topics", m.topic, "partitions"), `${m.topic}-${m.partition}`), class: "name" },
      { name: "Replicas", value: (m) => m.from.join(", ") }, { name: "New replicas", value: (m) => m.to.join(", ") },
      { name: "Copied", value: (m) => m.bytes_copied, cell: (m) => [`${bytes(m.bytes_copied)} of ${bytes(m.bytes)}`, meter(m.bytes ? m.bytes_copied / m.bytes : 0)], number: true },
      { name: "Writes", value: (m) => m.written_per_s, cell: (m) => rate(m.written_per_s), number: true, wide: true },
      { name: "Throttle", value: (m) => m.throttle, cell: (m) => rate(m.throttle), number: true, wide: true },
      { name: "Time left", value: (m) => m.remaining_ms, cell: (m) => m.problem ? pill("never", "bad") : duration(m.remaining_ms), number: true },
    ], moves, { limit: 200 }),
  ];
}

export async function show(_, signal) {
  const answer = h("div", { role: "status" }), moving = live(moves), list = live((found) => nodes(found, check));
  let asked;
  async function check(node) {
    asked = node;
    answer.replaceChildren(h("p", { class: "muted" }, `Checking node ${node}…`));
    const content = await api(path("nodes", node, "can-stop")).then(decision, failed);
    if (asked === node) answer.replaceChildren(content);
  }
  async function refresh() {
    const [map, { cordoned }, found] = await Promise.all([readMap({}), poll("/cordons"), poll("/moves")]);
    if (map.error) throw new Error(map.error);
    const isVoter = (node) => ["leader", "voter"].includes(node.metadata_role);
    list.show({ cordoned, nodes: map.nodes.map((node) => ({ id: node.id, is_broker: node.is_broker, is_voter: isVoter(node), state: node.state })) });
    moving.show(found);
  }
  await refresh();
  // A decision is repeated while it is shown, because it holds only for the moment.
  const trouble = keepFresh(async () => {
    await refresh();
    const node = asked, content = node != null && await api(path("nodes", node, "can-stop")).then(decision, failed);
    if (content && asked === node && content.textContent !== answer.textContent) answer.replaceChildren(content);
  }, signal);
  return h("div", {}, h("h1", {}, "Maintenance"), trouble, h("h2", {}, "Nodes"), list.element, answer, h("h2", {}, "Reassignments"), moving.element);
}
