// One group: its lag, partitions and members, and its actions.
import { api, count, duration, empty, h, link, many, may, path, pill, repeat, short, table, tabs, tile, time } from "../dom.js";
import { chart } from "../chart.js";
import { act, button } from "../act.js";
import { configs } from "../configs.js";
import { lagText, live, poll } from "../live.js";
import { members as memberCards } from "../members.js";
import { label } from "../names.js";
import { perSecond, verdictColor, verdictName } from "../verdict.js";
import { logLink } from "./partition.js";

export const json = ([name, tab]) => tab === "configs" ? path("groups", name, "configs") : path("groups", name);

const moves = (found) => h("div", {}, h("p", {}, `${many(found.moves.filter((m) => m.from !== m.to).length, "offset")} would move:`), table([
  { name: "Topic", value: (m) => m.topic, class: "name" }, { name: "Partition", value: (m) => m.partition, number: true },
  { name: "From", value: (m) => m.from, cell: (m) => count(m.from), number: true }, { name: "To", value: (m) => m.to, cell: (m) => count(m.to), number: true },
  { name: "Records", value: (m) => m.to - (m.from ?? 0), cell: (m) => m.from == null ? "–" : (m.to > m.from ? "+" : "") + count(BigInt(String(m.to)) - BigInt(String(m.from))), number: true },
], found.moves, { limit: 200 }));

/** The dialog that resets offsets shows only the field of the chosen position. */
function reset(name, topics, members) {
  const positions = [["earliest", "To the earliest offset"], ["latest", "To the latest offset"], ["time", "To a time"], ["offset", "To an offset"], ["shift", "Shift by a number of records (backward if negative)"]];
  act("reset_group_offsets", { group: name }, {
    verb: "Reset offsets", preview: moves, description: "Previews the new offsets. Click again to commit them.",
    before: members > 0 && h("p", { class: "notice warn" }, `The group has ${many(members, "member")}. Stop its consumers first: offsets can only be reset for an empty group.`),
    fields: { to: { label: "New position", options: positions, value: "earliest" }, offset: { hidden: true }, time: { hidden: true }, shift: { hidden: true, value: -100 }, topics: { placeholder: topics.join("\n") } },
    adapt(fields, values) { for (const name of ["offset", "time", "shift"]) fields[name].element.hidden = values.to !== name; },
  });
}

function actions(name, found) {
  const topics = [...new Set(found.partitions.map((p) => p.topic))], isEmpty = !found.members;
  const members = [...new Set(found.partitions.map((p) => p.member_id).filter(Boolean))];
  return h("div", { class: "buttons" },
    may("reset_group_offsets") && h("button", { type: "button", click: () => reset(name, topics, found.members) }, "Reset offsets"),
    button("Delete offsets", "delete_group_offsets", { group: name }, { fields: { topics: { placeholder: topics.join("\n") } } }),
    !isEmpty && button("Remove members", "remove_group_members", { group: name }, { fields: { members: { placeholder: members.join("\n") } } }),
    isEmpty && button("Delete group", "delete_group", { group: name }, { danger: true, type: name, done: () => document.dispatchEvent(new CustomEvent("go", { detail: "/groups" })) }));
}

function partitionLag(p, { offline_partitions, upper_bound_partitions }) {
  const name = `${p.topic}-${p.partition}`;
  if (offline_partitions.includes(name)) return pill("offline", "offline");
  return lagText(p.lag, false, upper_bound_partitions.includes(name));
}

const upperBounds = (names) => names.length > 0 && h("p", { class: "muted" },
  `The lag of ${many(names.length, "partition")} is an upper bound that includes transaction markers and aborted `,
  "records, because the records could not be read. Reading them requires Read on the topic.");

const partitions = (found) => table([
  { name: "Topic", value: (p) => p.topic, cell: (p) => link(path("topics", p.topic), p.topic), class: "name" },
  { name: "Partition", value: (p) => p.partition, cell: (p) => logLink(p.topic, p.partition), number: true },
  { name: "Committed", value: (p) => p.committed_offset, cell: (p) => count(p.committed_offset), number: true }, { name: "End", value: (p) => p.end_offset, cell: (p) => count(p.end_offset), number: true, wide: true },
  { name: "Lag", value: (p) => p.lag, cell: (p) => [partitionLag(p, found), p.open_transaction_offset != null && [" ", pill("open transaction", "bad")]], number: true },
  { name: "Time lag", value: (p) => p.lag_ms, cell: (p) => p.lag_ms ? duration(p.lag_ms) : "–", number: true, wide: true },
  { name: "Client", value: (p) => p.client_id, cell: (p) => p.client_id == null ? "–" : `${p.client_id} ${p.host}`, class: "name", wide: true },
], found.partitions);

const rebalances = (found) => found.rebalances?.length ? table([
  { name: "Started", value: (r) => r.started_ms, cell: (r) => time(r.started_ms), class: "time" }, { name: "Duration", value: (r) => r.duration_ms, cell: (r) => r.duration_ms == null ? pill("running") : duration(r.duration_ms), number: true },
  { name: "Reason", value: (r) => r.reason, class: "name" },
], found.rebalances.toReversed()) : empty(found.rebalances ? "The group has not rebalanced since its coordinator took over." : "The group's coordinator does not report rebalances.");

/** Tiles for a share group with a retry backoff or expiration. */
function retries(found) {
  if (!found) return [];
  const excluded = found.unknown_partitions ? `, excluding ${many(found.unknown_partitions, "partition")}` : "";
  const next = found.next_retry_in_ms == null ? "" : `, next in ${duration(found.next_retry_in_ms)}`;
  const full = found.full_partitions ? [tile(count(found.full_partitions), "partitions held back by too many retries", "bad")] : [];
  return [tile(count(found.waiting), `waiting for a retry${next}${excluded}`), tile(count(found.expired), `expired under the current leaders${excluded}`), ...full];
}

/** Tiles with the verdict and the rates behind it. */
function progress(status) {
  if (!status) return [];
  const name = verdictName(status), rates = `read, of ${perSecond(status.written_per_s)} written`;
  return [tile(name[0].toUpperCase() + name.slice(1), status.reason ?? "verdict", verdictColor(status)),
    ...status.read_per_s == null ? [] : [tile(perSecond(status.read_per_s), rates)]];
}

/** The tile with the sum of the lags, which is a lower bound if a partition or an open transaction is not counted. */
function totalLag({ total_lag, partitions, upper_bound_partitions, status }) {
  const unknown = partitions.filter((p) => p.lag == null).length, isPartial = unknown > 0 || status?.is_lag_partial;
  return tile(isPartial && !total_lag ? "Unknown" : lagText(total_lag, isPartial, upper_bound_partitions.length > 0),
    "total lag" + (unknown ? `, excluding ${many(unknown, "partition")} with unknown lag` : " of committed offsets"));
}

async function overview(name, signal, first, buttons) {
  const lag = chart("Lag in records", [{ name: "lag", value: (p) => p.lag }], short), tiles = h("div", { class: "tiles" }), last = h("div");
  const note = live(upperBounds);
  const cards = live(memberCards), list = live(partitions), trouble = h("div", { class: "trouble" });
  let points = first.trend.map(([at_ms, lag]) => ({ at_ms, lag })), members = null;
  const draw = (found) => {
    points = [...points, { at_ms: Date.now(), lag: found.total_lag }].slice(-900);
    lag.draw(points);
    const late = Math.max(0, ...found.partitions.map((p) => p.lag_ms ?? 0));
    tiles.replaceChildren(...progress(found.status), tile(found.state, many(found.members, "member")),
      totalLag(found), tile(late ? duration(late) : "–", "time lag"),
      ...retries(found.retries));
    const { assignments, offline_partitions, upper_bound_partitions } = found;
    cards.show({ assignments, offline_partitions, upper_bound_partitions, partitions: found.partitions });
    list.show({ offline_partitions, upper_bound_partitions, partitions: found.partitions });
    note.show(upper_bound_partitions);
    last.replaceChildren(rebalances(found));
    if (members !== found.members) buttons.replaceChildren(actions(name, found));
    members = found.members;
  };
  draw(first);
  repeat(signal, 3, async () => draw(await poll(path("groups", name))), { isDrawn: true, trouble });
  return [trouble, tiles, note.element, h("h2", {}, "Members"), cards.element,
    h("div", { class: "charts" }, lag.element),
    h("h2", {}, "Partitions"), list.element, h("h2", {}, "Rebalances"), last];
}

export async function show([name, tab = ""], signal) {
  const buttons = h("div"), found = tab ? null : await api(path("groups", name));
  const content = tab === "configs" ? configs(await api(path("groups", name, "configs")), may("alter_group_config") ? ["alter_group_config", { group: name }] : null)
    : found ? await overview(name, signal, found, buttons) : empty("Page not found.");
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, label(name), h("small", {}, found?.assignor)), buttons),
    tabs(path("groups", name), [["", "Overview"], ...may("describe_group_config") ? [["configs", "Configuration"]] : []], tab), content);
}
