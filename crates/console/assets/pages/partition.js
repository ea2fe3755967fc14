// One partition: its offsets, and its log with segments, replicas and groups.
import { bytes, count, empty, h, link, may, path, pill, repeat } from "../dom.js";
import { live, poll, sentence } from "../live.js";
import { logDiagram } from "../log.js";

/** How long the log waits for the groups, which are read first so that none seems ahead of the high watermark. */
const GROUPS_WAIT_MS = 300;

/** A partition's number as a link to this page, if the user may open it. */
export const logLink = (topic, number) => !may("describe_partition", { topic }) ? String(number)
  : h("a", { href: path("topics", topic, "partitions", number), title: "Show the log" }, number);

function state({ leader, high_watermark, replicas, under_min_isr }) {
  if (leader < 0) return pill("offline", "offline");
  if (under_min_isr) return pill("below min ISR", "bad");
  const responds = replicas.some((replica) => replica.broker === leader && replica.log_end_offset != null);
  if (high_watermark == null) return responds ? pill("unknown", "warn") : pill("leader not responding", "offline");
  if (replicas.some((replica) => !replica.in_sync)) return pill("under-replicated", "warn");
  const isSilent = replicas.some((replica) => replica.error || replica.offline);
  return isSilent ? pill("replica not responding", "warn") : pill("in sync", "good");
}

function facts(log) {
  const fact = (name, value, title) => h("div", { title }, h("dt", {}, name), h("dd", {}, value ?? "unknown"));
  const offset = (n) => n == null ? null : count(n);
  return h("dl", { class: "facts" },
    fact("State", state(log)), fact("Leader", log.leader < 0 ? "none" : `Node ${log.leader}`),
    fact("Leader epoch", log.leader_epoch < 0 ? null : count(log.leader_epoch), "Increases with each election"),
    fact("Log start offset", offset(log.start_offset), "Earlier records have been deleted"),
    fact("Last stable offset", offset(log.last_stable_offset), "Consumers with read_committed read up to here"),
    fact("High watermark", offset(log.high_watermark), "All in-sync replicas have the records before it"),
    fact("Size", log.size_bytes == null ? null : bytes(log.size_bytes), "On the leader's disk"));
}

function draw({ log, readers }) {
  const notes = [
    log.leader < 0 && "the partition has no leader, so it cannot be read or written, and its offsets are unknown",
    log.under_min_isr
      && `writes with acks=all fail: fewer replicas are in sync than min.insync.replicas (${log.min_insync_replicas})`,
    ...log.unknown, ...readers?.unknown ?? [],
  ].filter(Boolean);
  const none = !readers ? "Searching for groups…" : readers.unknown.length ? "Unknown."
    : "No group that you may describe has committed an offset.";
  return [
    facts(log), notes.length > 0 && h("p", { class: "notice warn" }, notes.map(sentence).join(" ")),
    logDiagram(log, readers?.groups ?? [], none),
    h("p", { class: "muted caption" }, "All in-sync replicas have the records before the high watermark, and ",
      "consumers read only those. With read_committed, they stop at the last stable offset, where the oldest open ",
      "transaction begins. The axis is stretched toward the end of the log."),
  ];
}

/** Searches for the groups of a partition: less often if that is slow or fails. `found` is the last result. */
function groupSearch(topic, address) {
  const isAllowed = may("list_partition_groups", { topic });
  let running = null, due = 0;
  const search = {
    found: isAllowed ? null : { groups: [], unknown: ["your roles do not allow listing the groups"] },
    renew() {
      const began = Date.now();
      if (isAllowed && began >= due) {
        const failure = (error) => ({ groups: [], unknown: [`the groups are unknown: ${error.message}`] });
        running ??= poll(`${address}/groups`).catch(failure).then((found) => {
          [search.found, running] = [found, null];
          due = began + Math.max(5 * (Date.now() - began), found.unknown.length ? 10_000 : 0);
        });
      }
      return Promise.race([running, new Promise((resolve) => setTimeout(resolve, GROUPS_WAIT_MS))]);
    },
  };
  return search;
}

export async function show(topic, number, signal) {
  if (!/^\d+$/.test(number)) return empty("Page not found.");
  const address = path("topics", topic, "partitions", number), groups = groupSearch(topic, address);
  const view = live(draw), trouble = h("div", { class: "trouble" });
  const refresh = async () => {
    await groups.renew();
    const log = await poll(address);
    view.show({ log, readers: groups.found });
    return log;
  };
  const { partition, partitions } = await refresh();
  repeat(signal, 2, refresh, { isDrawn: true, trouble });
  const neighbor = (n, text) => n >= 0 && n < partitions && link(path("topics", topic, "partitions", n), text);
  return h("div", {},
    h("div", { class: "head" },
      h("h1", {}, link(path("topics", topic, "partitions"), topic), ` partition ${partition}`),
      h("nav", { class: "neighbors", "aria-label": "Partitions" },
        neighbor(partition - 1, `← Partition ${partition - 1}`),
        neighbor(partition + 1, `Partition ${partition + 1} →`))),
    trouble, view.element);
}
