// The members of a group, each with its partitions.
import { count, empty, h, many, pill } from "./dom.js";
import { lagText } from "./live.js";
import { chip } from "./map.js";

const MAX_MEMBERS = 100, MAX_CHIPS = 100;

/** A card for partitions by topic. `states` has the group's entry for each partition. */
function card(title, details, byTopic, states, offline, isAssigned) {
  const topics = Object.entries(byTopic);
  const all = topics.flatMap(([topic, numbers]) => numbers.map((number) => states.get(`${topic}-${number}`)));
  const known = all.filter((p) => p?.lag != null), lag = known.reduce((sum, p) => sum + p.lag, 0);
  const isPartial = all.some((p) => p?.lag == null && p?.end_offset !== 0);
  const amount = isPartial && !lag ? "unknown" : lagText(lag, isPartial, known.some((p) => p.isUpperBound));
  let room = MAX_CHIPS;
  const lines = topics.map(([topic, numbers]) => {
    const shown = numbers.slice(0, room);
    room -= shown.length;
    const one = (number) => offline.has(`${topic}-${number}`) ? chip(topic, number, "offline", "offline")
      : isAssigned ? chip(topic, number, "leader", "assigned") : chip(topic, number, "adding", "unassigned");
    return shown.length > 0 && h("div", { class: "line" }, h("span", { title: topic }, topic),
      h("div", { class: "chips" }, shown.map(one)));
  });
  const lost = all.filter((p) => p && offline.has(`${p.topic}-${p.partition}`)).length;
  return h("li", { class: `node ${isAssigned ? "" : "unknown"}` },
    h("div", { class: "title" }, h("b", {}, title), lost > 0 && pill(`${count(lost)} offline`, "offline")),
    details && h("p", { class: "id", title: details }, details),
    h("p", {}, all.length ? `${many(all.length, "partition")}, lag ${amount}` : "no partitions"), lines,
    all.length > MAX_CHIPS && h("p", {}, `and ${count(all.length - MAX_CHIPS)} more`));
}

/** `group` is the JSON of /groups/NAME. */
export function members({ assignments, partitions, offline_partitions, upper_bound_partitions }) {
  if (!assignments.length) return empty("The group has no members.");
  const bounds = new Set(upper_bound_partitions), key = (p) => `${p.topic}-${p.partition}`;
  const states = new Map(partitions.map((p) => [key(p), { ...p, isUpperBound: bounds.has(key(p)) }]));
  const offline = new Set(offline_partitions), name = (member) => member.instance_id ?? member.client_id;
  const order = (member) => `${name(member)} ${member.member_id}`;
  const sorted = assignments.toSorted((a, b) => order(a).localeCompare(order(b), "en", { numeric: true }));
  const free = [...Map.groupBy(partitions.filter((p) => p.member_id == null), (p) => p.topic)];
  const unassigned = Object.fromEntries(free.map(([topic, all]) => [topic, all.map((p) => p.partition)]));
  return [
    h("ul", { class: "members" },
      sorted.slice(0, MAX_MEMBERS).map((member) => card(name(member) || member.member_id,
        `${member.host}, ${member.member_id}`, member.partitions, states, offline, true)),
      free.length > 0 && card("Unassigned", null, unassigned, states, offline, false)),
    sorted.length > MAX_MEMBERS && h("p", { class: "muted" }, `${count(sorted.length - MAX_MEMBERS)} more members.`),
  ];
}
