// Transactions, and partitions where consumers wait for an open transaction.
import { ago, api, count, duration, empty, failed, h, inWords, link, may, path, pill, prose, table } from "../dom.js";
import { act } from "../act.js";
import { keepFresh, live } from "../live.js";

const KINDS = { Ongoing: "good", CompleteCommit: null, CompleteAbort: null, Empty: null };

function waiting(open) {
  const abort = (t) => act("abort_transaction", { topic: t.topic, partition: t.partition }, { verb: "Abort" });
  return open.length ? [h("h2", {}, "Partitions where a transaction is blocking consumers"), table([
    { name: "Partition", value: (t) => `${t.topic}-${t.partition}`, cell: (t) => link(path("topics", t.topic), `${t.topic}-${t.partition}`), class: "name" },
    { name: "Blocked", value: (t) => t.held_back, cell: (t) => count(t.held_back), number: true }, { name: "From offset", value: (t) => t.first_offset, cell: (t) => count(t.first_offset), number: true, wide: true },
    { name: "By", value: (t) => t.transactional_id ?? t.producer_id, cell: (t) => t.transactional_id ?? `producer ${t.producer_id}`, class: "name" },
    { name: "Open for", value: (t) => t.open_for_ms, cell: (t) => duration(t.open_for_ms), number: true }, { name: "Ends", value: (t) => t.ends_in_ms, cell: (t) => t.is_hanging ? pill(t.transactional_id == null ? "only if aborted manually" : "only with ottla txn finish", "bad") : t.ends_in_ms == null ? "its transactional ID is unknown, or hidden from you" : `within ${duration(Math.max(0, t.ends_in_ms))}`, wide: true },
    ...(!may("abort_transaction") ? [] : [{ name: "Actions", cell: (t) => t.is_hanging && t.transactional_id == null && may("abort_transaction", t) && h("button", { type: "button", class: "small", "aria-label": `Abort in ${t.topic}-${t.partition}`, click: () => abort(t) }, "Abort") }]),
  ], open)] : [];
}

const notChecked = (topics) => topics.length > 0 && [h("h2", {}, "Topics that could not be checked"),
  empty("The search is incomplete: a transaction may be blocking consumers of these topics."),
  table([{ name: "Topic", value: (t) => t.topic, class: "name" }, { name: "Cause", value: (t) => inWords(t.not_checked) }], topics)];

function blocked({ all, open, warnings }) {
  const notes = warnings.map((text) => h("p", { class: "notice warn" }, prose(text))), problem = (found) => found.error && failed(new Error(found.error));
  const none = all.length ? h("p", { class: "muted" }, "No consumers are blocked by an open transaction in the topics that are visible to you.")
    : !all.error && !warnings.length && empty("No producer uses transactions. Set `transactional.id` in a producer to write to several partitions atomically.");
  return [notes, problem(open) ?? (open.length ? [notChecked(open.filter((t) => t.not_checked)), waiting(open.filter((t) => !t.not_checked))] : none), problem(all)];
}

export async function show(_, signal) {
  const state = live(blocked), ids = table([
    { name: "Transactional ID", value: (t) => t.transactional_id, class: "name" }, { name: "State", value: (t) => t.state, cell: (t) => pill(t.state, KINDS[t.state] ?? null) },
    { name: "Started", value: (t) => t.started_ms, cell: (t) => ago(t.started_ms), class: "time" }, { name: "Producer ID", value: (t) => t.producer_id, number: true, wide: true }, { name: "Epoch", value: (t) => t.producer_epoch, number: true, wide: true },
    { name: "Partitions", value: (t) => (t.partitions ?? []).join(", ") || "–", class: "name" },
  ], [], { filter: "Filter IDs" }), list = h("div", {}, h("h2", {}, "All transactional IDs"), ids);
  async function refresh() {
    const warnings = [], read = (route) => api(route, { warn: (text) => warnings.push(text) }).catch((error) => ({ error: error.message }));
    const [all, open] = await Promise.all([read("/transactions"), read("/open-transactions")]);
    state.show({ all: { length: all.length, error: all.error }, open, warnings });
    ids.update(all.error ? [] : all);
    list.hidden = !all.length;
  }
  await refresh();
  return h("div", {}, h("h1", {}, "Transactions"), keepFresh(refresh, signal), state.element, list);
}
