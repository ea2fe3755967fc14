// One topic: records, partitions, producers and consumers, configuration, and its actions.
import { api, bytes, count, empty, failed, h, link, many, may, meter, path, pill, table, tabs } from "../dom.js";
import { act, button } from "../act.js";
import { recordsTab, writeTab } from "../records.js";
import { configs, retention, TOPIC_PROPERTIES } from "../configs.js";
import { progress, reassignButton } from "../reassign.js";
import { lookUp } from "../look-up.js";
import { conditions, keepFresh, live, poll } from "../live.js";
import { trafficChart } from "../traffic.js";
import { dependents, usesTab } from "../uses.js";
import * as partition from "./partition.js";

export const json = ([name, tab, number]) => tab === "partitions" && number != null ? path("topics", name, tab, number)
  : ["configs", "uses", "traffic"].includes(tab) ? path("topics", name, tab) : tab ? path("topics", name) : path("topics", name, "records") + location.search;

/** The dialog that deletes a topic first lists its groups, connectors, queries, schemas and producers. */
async function remove(name) {
  const before = h("div", {}, h("p", { class: "muted" }, "Searching for producers, groups, connectors and queries that use the topic…"));
  api(path("topics", name, "uses")).then((uses) => before.replaceChildren(dependents(uses)), (error) => before.replaceChildren(failed(error)));
  await act("delete_topic", { topic: name }, { verb: "Delete topic", type: name, before, done: () => document.dispatchEvent(new CustomEvent("go", { detail: "/topics" })) });
}

const deleted = (found) => table([
  { name: "Partition", value: (m) => m.partition, number: true }, { name: "Deletes at most", value: (m) => m.records, cell: (m) => count(m.records), number: true },
  { name: "New start offset", value: (m) => m.to, cell: (m) => count(m.to), number: true },
], found.partitions);

/** The replication factor, or its range if the partitions differ. */
function factor(partitions) {
  const all = [...new Set(partitions.map((p) => p.replicas.length))].sort((a, b) => a - b);
  return all.length > 1 ? `${all[0]}–${all.at(-1)}` : String(all[0]);
}

/** Whether a partition rejects writes with acks=all. `entries` is empty if the user may not read the properties. */
function isBelowMinIsr(p, entries) {
  const least = Number(entries.find((entry) => entry.name === "min.insync.replicas")?.value ?? 0);
  return p.isr.length < Math.min(least, p.replicas.length);
}

const isUnderReplicated = (p) => p.isr.length < p.replicas.length || p.awaiting_repair != null;

/** The figures below the name of a topic. */
function facts({ partitions, entries }) {
  const properties = Object.fromEntries(entries.map((entry) => [entry.name, entry.value]));
  const fact = (name, value, title) => h("div", { title }, h("dt", {}, name), h("dd", {}, value));
  const total = (value, format) => {
    const known = partitions.map(value).filter((one) => one != null);
    return known.length ? format(known.reduce((sum, one) => sum + one)) + (known.length < partitions.length ? ` in ${known.length} of ${partitions.length} partitions` : "") : "–";
  };
  const records = (p) => p.start_offset == null || p.end_offset == null ? null : BigInt(String(p.end_offset)) - BigInt(String(p.start_offset));
  const offline = partitions.filter((p) => p.leader < 0).length, led = partitions.filter((p) => p.leader >= 0);
  const under_replicated = led.filter(isUnderReplicated).length;
  const under_min_isr = led.filter((p) => isBelowMinIsr(p, entries)).length;
  const silent = led.filter((p) => p.end_offset == null).length;
  return h("dl", { class: "facts" },
    fact(properties["cleanup.policy"]?.includes("compact") ? "Records, at most" : "Records", total(records, count), "End offsets minus start offsets. Includes transaction markers and compacted records."),
    fact("Size", total((p) => p.size_bytes, bytes), "One replica per partition, excluding remote storage"), fact("Retention", retention(properties)),
    fact("Cleanup policy", properties["cleanup.policy"] || "–"), fact("Replication factor", factor(partitions)),
    fact("Partitions", offline + under_replicated + silent === 0 ? h("span", { class: "good" }, "all in sync")
      : [conditions({ offline, under_replicated, under_min_isr }), silent > 0 && [" ", pill(`${count(silent)} not responding`, "warn")]]));
}

function actions(name, { partitions, internal }) {
  const records = button("Delete records", "delete_records", { topic: name }, {
    preview: deleted, verb: "Delete records",
    fields: { partition: { options: partitions.map((p) => [String(p.partition), `Partition ${p.partition}`]), none: "All partitions", doc: "" }, time: { hidden: true }, offset: { doc: "Delete the records before this offset. Leave it empty to delete all records." } },
    values: ({ partition, ...rest }) => ({ ...rest, ...(partition != null && { partition: Number(partition) }) }),
  });
  const more = button("Add partitions", "add_partitions", { topic: name }, { fields: { partitions: { value: partitions.length + 1 } } });
  return h("div", { class: "buttons" }, more, reassignButton(name, factor(partitions)), records, !internal && may("delete_topic", { topic: name }) && h("button", { type: "button", class: "danger", click: () => remove(name) }, "Delete topic"));
}

const STATES = {
  offline: "offline", "not responding": "warn", "below min ISR": "bad", "under-replicated": "warn", "in sync": "good",
};

async function partitionsTab(name, partitions, isTiered, entries) {
  const state = (p) => p.leader < 0 ? "offline" : p.end_offset == null ? "not responding"
    : isBelowMinIsr(p, entries) ? "below min ISR" : isUnderReplicated(p) ? "under-replicated" : "in sync";
  const largest = Math.max(1, ...partitions.map((p) => p.size_bytes ?? 0));
  const tiers = isTiered ? await api(path("topics", name, "tiers")) : [], tier = (p) => tiers.find((tier) => tier.partition === p.partition);
  return table([
    { name: "Partition", value: (p) => p.partition, cell: (p) => partition.logLink(name, p.partition), number: true },
    { name: "State", value: state, cell: (p) => pill(state(p), STATES[state(p)]) },
    { name: "Leader", value: (p) => p.leader, cell: (p) => p.leader < 0 ? "none" : link(path("brokers", p.leader), p.leader), number: true },
    { name: "Replicas", value: (p) => p.replicas.join(", ") }, { name: "In sync", value: (p) => p.isr.length, cell: (p) => p.isr.map((id) => p.awaiting_repair?.includes(id) ? `${id} (awaits a repair)` : id).join(", ") || "none" },
    { name: "Start", value: (p) => p.start_offset, cell: (p) => count(p.start_offset), number: true }, { name: "End", value: (p) => p.end_offset, cell: (p) => count(p.end_offset), number: true },
    ...(isTiered ? [
      { name: "Last offset in remote storage", value: (p) => tier(p)?.last_remote_offset, cell: (p) => count(tier(p)?.last_remote_offset), number: true, wide: true },
      { name: "First offset on brokers", value: (p) => tier(p)?.local_start_offset, cell: (p) => count(tier(p)?.local_start_offset), number: true, wide: true },
    ] : []),
    { name: "Size", value: (p) => p.size_bytes, cell: (p) => [bytes(p.size_bytes), meter((p.size_bytes ?? 0) / largest)], number: true },
  ], partitions);
}

export async function show([name, tab = "", number], signal) {
  if (tab === "partitions" && number != null) return partition.show(name, number, signal);
  // A request that is certain to be refused would only fill the audit log.
  const described = tab === "configs" || may("describe_topic_config", { topic: name }) ? api(path("topics", name, "configs")) : Promise.resolve([]);
  const [found, entries] = await Promise.all([api(path("topics", name)), described.catch(() => [])]), partitions = found.partitions;
  const figures = live(facts), can = (action) => may(action, { topic: name });
  let rows;
  const refresh = async () => {
    const current = (await poll(path("topics", name))).partitions;
    figures.show({ partitions: current, entries });
    rows?.update(current);
  };
  figures.show({ partitions, entries });
  document.addEventListener("written", () => refresh().catch(() => {}), { signal });
  const unreadable = () => empty("You may not read the records of this topic; ask an administrator for Read on it.");
  const content = {
    "": () => can("read_records") ? recordsTab(name, partitions) : unreadable(),
    partitions: async () => [await progress(name, found.configs, signal), rows = await partitionsTab(name, partitions, found.configs["remote.storage.enable"] === "true", entries)],
    keys: () => can("get_record") ? lookUp(name) : unreadable(),
    traffic: () => trafficChart(path("topics", name, "traffic"), signal),
    uses: () => usesTab(name, partitions),
    configs: async () => configs(await described, may("alter_topic_config", { topic: name }) ? ["alter_topic_config", { topic: name }] : null, TOPIC_PROPERTIES),
    write: () => writeTab(name, partitions),
  }[tab];
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, name, h("small", {}, many(partitions.length, "partition"))), actions(name, found)), keepFresh(refresh, signal), figures.element,
    found.warning && h("p", { class: "notice warn" }, found.warning),
    tabs(path("topics", name), [["", "Records"], can("get_record") && ["keys", "Look up a key"], ["partitions", "Partitions"], may("describe_topic_traffic", { topic: name }) && ["traffic", "Traffic"], ["uses", "Producers and consumers"], can("describe_topic_config") && ["configs", "Configuration"], may("produce_records", { topic: name }) && ["write", "Write"]].filter(Boolean), tab),
    content ? await content() : empty("Page not found."));
}
