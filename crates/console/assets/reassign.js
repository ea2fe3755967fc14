// Reassignments of a topic: the dialog with its preview, and those in progress.
import { api, bytes, check, count, empty, h, link, many, may, path, repeat, say, table } from "./dom.js";
import { act, button, reload } from "./act.js";

const THROTTLED = "leader.replication.throttled.replicas";

const change = (from, to) => from === to ? from : `${from} → ${to}`;
/** Broker ids. Those that `others` lacks are wrapped in `tag`. */
const ids = (replicas, others, tag) => replicas.map((id, i) => [i > 0 && ", ", others.includes(id) ? id : h(tag, {}, id)]);

const preview = ({ moves, brokers, warnings }) => !moves.length ? empty("The replicas are already placed this way.") : h("div", {},
  warnings.map((warning) => h("p", { class: "notice warn" }, warning)),
  h("h3", {}, `${many(moves.length, "partition")} to reassign, ${bytes(moves.reduce((sum, m) => sum + m.bytes, 0))} to copy`),
  table([
    { name: "Partition", value: (m) => m.partition, number: true }, { name: "Replicas", cell: (m) => ids(m.from, m.to, "del") },
    { name: "New replicas", cell: (m) => ids(m.to, m.from, "ins") }, { name: "To copy", value: (m) => m.bytes, cell: (m) => bytes(m.bytes), number: true },
  ], moves),
  h("h3", {}, "Totals across all topics"),
  table([
    { name: "Broker", value: (b) => b.broker, number: true }, { name: "Replicas", cell: (b) => change(count(b.replicas), count(b.new_replicas)) },
    { name: "Size", cell: (b) => change(bytes(b.bytes), bytes(b.new_bytes)), number: true },
  ], brokers));

async function reassign(topic, factor) {
  const { brokers } = may("describe_cluster") ? await api("/cluster") : { brokers: [] };
  const boxes = brokers.map((b) => ({ id: String(b.id), ...check(`Broker ${b.id}${b.rack ? ` (${b.rack})` : ""}${b.fenced ? ", fenced" : ""}`, { checked: !b.fenced, disabled: b.fenced }) }));
  await act("reassign_partitions", { topic }, {
    title: `Reassign the replicas of ${topic}`, verb: "Reassign", preview, description: "Spreads the replicas over the selected brokers and their racks. Old replicas are removed once the new ones are in sync.",
    before: boxes.length > 0 && h("div", { class: "brokers", role: "group", "aria-label": "Brokers" }, boxes.map((one) => one.element)),
    fields: {
      brokers: null, replication_factor: { half: true, placeholder: factor, doc: `Currently ${factor}.` },
      throttle: { half: true, placeholder: "No limit", units: [[2 ** 20, "MiB/s"], [2 ** 10, "KiB/s"]], doc: "Per broker. Must exceed the write rate." },
    },
    values(typed) {
      const selected = boxes.filter((one) => one.box.checked).map((one) => one.id);
      if (boxes.length && !selected.length) throw new Error("Select at least one broker.");
      return { ...typed, brokers: selected };
    },
    message: (found) => `Reassigning ${many(found.moves.length, "partition")}`,
    done: () => document.dispatchEvent(new CustomEvent("go", { detail: path("topics", topic, "partitions") })),
  });
}

export const reassignButton = (topic, factor) => may("reassign_partitions", { topic })
  && h("button", { type: "button", title: "Move replicas, or change the replication factor", click: () => reassign(topic, factor).catch((error) => say(error.message)) }, "Reassign replicas");

/** The reassignments in progress, or a throttle that outlasted them. Reloads the page when they change. */
export async function progress(topic, configs, signal) {
  const read = () => api(path("topics", topic, "reassignments"));
  // A user who may describe the topic need not be allowed to describe the cluster.
  const moving = may("list_reassignments", { topic }) && await read().catch(() => null), isThrottled = !!configs[THROTTLED];
  if (!moving || (!moving.length && !isThrottled)) return null;
  const trouble = h("div"), hasChanged = async () => moving.length ? (await read()).length !== moving.length : !(await api(path("topics", topic))).configs[THROTTLED];
  repeat(signal, 3, async () => { if (await hasChanged() && !signal.aborted) reload(); }, { isDrawn: true, trouble });
  if (!moving.length) return h("div", { class: "notice warn head" }, "Replication is throttled for this topic, but no reassignment is in progress.", button("Remove throttle", "remove_replication_throttle", { topic }));
  return [trouble, h("div", { class: "head" }, h("h2", {}, `Reassignment in progress: ${many(moving.length, "partition")} left${isThrottled ? ", throttled" : ""}`), link("/maintenance", "Remaining time and throttle"), button("Cancel reassignment", "cancel_reassignments", { topic }, { danger: true })),
    table([{ name: "Partition", value: (m) => m.partition, number: true }, { name: "Adding", value: (m) => m.adding.join(", ") || "–" }, { name: "Removing", value: (m) => m.removing.join(", ") || "–" }], moving),
    h("h2", {}, "Partitions")];
}
