// The dialog that creates a topic.
import { h, many, path } from "./dom.js";
import { button } from "./act.js";

const KIB = [2 ** 10, "KiB"], MIB = [2 ** 20, "MiB"], GIB = [2 ** 30, "GiB"], UNLIMITED = [-1, "unlimited"];
const DEFAULT = "Broker default";
const positive = (name, label, doc, units) => ({ name, label, doc, units, kind: "number", values: [1], placeholder: DEFAULT, half: true });

/** Each entry is both a parameter and the options of its field. Names with a dot are topic properties. */
const FIELDS = [
  { name: "topic", label: "Name", kind: "text", required: true, pattern: "[A-Za-z0-9._\\-]{1,249}", doc: "Letters, digits, dots, underscores and hyphens." },
  positive("partitions", "Partitions", "Can be raised later, but not lowered."),
  positive("replication_factor", "Replication factor", "At most the number of brokers."),
  { name: "cleanup.policy", label: "Cleanup policy", kind: "text", none: DEFAULT, doc: "", options: [
    ["delete", "Delete: remove records after the retention period"], ["compact", "Compact: keep the latest record of each key"], ["compact,delete", "Compact and delete"],
  ] },
  positive("retention.ms", "Retention time", "Older records are deleted.", [[86400000, "days"], [3600000, "hours"], [60000, "minutes"], UNLIMITED]),
  positive("retention.bytes", "Retention size", "Applies to each partition.", [GIB, MIB, UNLIMITED]),
  positive("min.insync.replicas", "Minimum in-sync replicas", "Required for writes with `acks=all`."),
  positive("max.message.bytes", "Maximum message size", "Applies to a compressed record batch.", [MIB, KIB]),
  { name: "configs", label: "Other properties", kind: "map", rows: 2, placeholder: "segment.ms=1d", doc: "One `name=value` per line." },
];

function values({ topic, partitions, replication_factor, configs: others = {}, ...properties }) {
  const twice = Object.keys(others).find((name) => Object.hasOwn(properties, name));
  if (twice) throw new Error(`${twice} is set both in its field and in the other properties.`);
  return { topic, partitions, replication_factor, configs: { ...properties, ...others } };
}

export const createButton = () => button("Create topic", "create_topic", {}, {
  main: true, verb: "Create", description: "", values, parameters: FIELDS, fields: Object.fromEntries(FIELDS.map((field) => [field.name, field])),
  adapt(fields) { for (const name of ["retention.ms", "retention.bytes"]) fields[name].element.hidden = fields["cleanup.policy"].value() === "compact"; },
  checked: (found) => found.partitions && h("p", { class: "notice" }, `The topic can be created, with ${many(found.partitions, "partition")} and a replication factor of ${found.replication_factor}.`),
  done: (created) => document.dispatchEvent(new CustomEvent("go", { detail: path("topics", created.topic, "partitions") })),
});
