// The disks of the brokers, and the space that each topic takes on them.
import { api, bytes, count, empty, h, inWords, many, meter, pill, table } from "../dom.js";
import { isInternal, topicLink } from "../names.js";

/** A disk with less free space than this share is marked, as by `ottla doctor`. */
const LOW_SPACE = 0.15;

export const json = () => "/log-dirs?by_topic=1";

/** How full the file system of a log directory is. Older brokers do not say. */
function disk({ total_bytes: total, free_bytes: free }) {
  if (!(total > 0) || free == null) return null;
  return h("div", { class: free / total < LOW_SPACE ? "disk low" : "disk" },
    meter(1 - free / total), `${bytes(free)} free of ${bytes(total)}`);
}

function problem({ fenced, path, error }) {
  if (fenced) return "Its log directories cannot be read until the broker is running.";
  if (error.includes("CLUSTER_AUTHORIZATION_FAILED")) return "Log directories require Describe on the cluster.";
  return `${path ? "The broker cannot use this directory" : "The log directories could not be read"}: ${inWords(error)}`;
}

function directory(dir) {
  const state = dir.fenced ? "down" : dir.path ? "offline" : "unknown";
  return h("li", { class: dir.error && state !== "unknown" ? "node down" : "node" },
    h("div", { class: "title" }, h("b", {}, `Node ${dir.broker}`),
      dir.error ? pill(state, state === "unknown" ? "muted" : "offline")
        : h("span", {}, `${bytes(dir.size_bytes)} in ${many(dir.replicas, "replica")}`)),
    dir.path && h("p", { class: "id", title: dir.path }, dir.path),
    dir.error ? h("p", {}, problem(dir)) : disk(dir));
}

const size = (name, field, most) => ({
  name, value: (row) => row[field], number: true,
  cell: (row) => [bytes(row[field]), most != null && meter(row[field] / Math.max(1, most))],
});

function topics({ total, largest }, options) {
  const columns = [
    { name: "Topic", value: (t) => t.topic, cell: (t) => topicLink(t.topic), class: "name" },
    { name: "Replicas", value: (t) => t.replicas, cell: (t) => count(t.replicas), number: true },
    { ...size("Largest replica", "largest_replica_bytes"), wide: true },
    size("Total size", "size_bytes", largest[0].size_bytes),
  ];
  return [
    table(columns, largest, { limit: 25, ...options }),
    total > largest.length && h("p", { class: "muted" }, `${many(total - largest.length, "smaller topic")} omitted.`),
  ];
}

/** The largest replicas of a directory. The table is built when it is opened, because there may be hundreds. */
function replicas(dir) {
  const moving = (r) => r.future && [" ", pill("moving here")];
  const rows = dir.largest.toSorted((a, b) => isInternal(a.topic) - isInternal(b.topic));
  const draw = () => table([
    { name: "Topic", value: (r) => r.topic, cell: (r) => [topicLink(r.topic), moving(r)], class: "name" },
    { name: "Partition", value: (r) => r.partition, number: true },
    { name: "Lag", value: (r) => r.offset_lag, cell: (r) => count(r.offset_lag), number: true, wide: true },
    size("Size", "size_bytes", dir.largest[0].size_bytes),
  ], rows, { limit: 25 });
  const all = many(dir.replicas, "replica");
  const summary = h("summary", {}, `Node ${dir.broker}: `,
    dir.largest.length < dir.replicas ? `the largest ${count(dir.largest.length)} of ${all}` : all,
    dir.isOneOfSeveral && ` in ${dir.path}`);
  const details = h("details", { toggle() { if (details.children.length < 2) details.append(draw()); } }, summary);
  return details;
}

export async function show() {
  const { log_dirs: dirs, topics: own, internal_topics: internal, hidden_topics: hidden } = await api(json());
  const byBroker = Map.groupBy(dirs, (dir) => dir.broker), filled = dirs.filter((dir) => dir.largest?.length);
  const notes = [
    "Sizes include all replicas on local disks.",
    dirs.some((dir) => dir.error) && "Replicas in the directories that could not be read are not counted.",
    hidden > 0 && `Your roles exclude ${many(hidden, "topic")}.`,
  ];
  return h("div", { class: "storage" }, h("h1", {}, "Storage"),
    h("ul", { class: "directories", "aria-label": "Log directories" }, dirs.map(directory)),
    h("h2", {}, "Topics"), h("p", { class: "muted" }, notes.filter(Boolean).join(" ")),
    own.total > 0 ? topics(own, { filter: "Filter topics" }) : empty("No topic sizes to show."),
    internal.total > 0 && h("details", {},
      h("summary", {}, `${many(internal.total, "internal topic")}, ${bytes(internal.size_bytes)}`),
      topics(internal)),
    filled.length > 0 && h("h2", {}, "Replicas by node"),
    filled.map((dir) => replicas({ ...dir, isOneOfSeveral: byBroker.get(dir.broker).length > 1 })));
}
