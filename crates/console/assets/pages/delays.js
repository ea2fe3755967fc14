// Delayed delivery: what waits, what is late, and what went to dead letters.
import { api, count, duration, empty, failed, go, h, link, may, path, pill, table, tile, time } from "../dom.js";
import { act, button } from "../act.js";
import { keepFresh, live, liveTable, poll } from "../live.js";

const waiting = (p) => (p.overflow ? "up to " : "") + count(p.waiting);
const next = (p) => p.next_due_ms == null ? "–" : time(p.next_due_ms);
const late = (p) => p.late_ms ? duration(p.late_ms) : "–";
const counted = (name, field) => ({ name, value: (p) => p[field], cell: (p) => count(p[field]), number: true, wide: true });
const PROGRESS = [
  { name: "Waiting", value: (p) => p.waiting, cell: waiting, number: true }, { name: "Next due", value: (p) => p.next_due_ms, cell: next, wide: true },
  { name: "Late by", value: (p) => p.late_ms, cell: late, number: true }, counted("Delivered", "delivered"), counted("Canceled", "canceled"), counted("Dead letters", "dead_letters"), counted("Lost", "lost"),
];

function details(found) {
  const { settings } = found;
  return [
    ...found.problems.map((problem) => h("p", { class: "notice error" }, problem)),
    h("div", { class: "tiles" }, tile(waiting(found), "waiting"), tile(count(found.unread), "not read yet"), tile(late(found), "late by", found.late_ms ? "bad" : null), tile(count(found.delivered), "delivered"), found.lost > 0 && tile(`up to ${count(found.lost)}`, "lost", "bad")),
    h("p", {}, "Records written to ", link(path("topics", found.waiting_topic), found.waiting_topic), " are delivered to ", link(path("topics", found.topic), found.topic),
      ". Invalid and rejected records go to ", link(path("dead-letters", found.dead_letter_topic), found.dead_letter_topic), ".",
      settings && ` Default delay: ${settings.default_delay_ms == null ? "none" : duration(settings.default_delay_ms)}. Maximum delay: ${duration(settings.max_delay_ms)}.`),
    table([{ name: "Partition", value: (p) => p.partition, number: true }, { name: "Owner", value: (p) => p.owner ?? "none" }, ...PROGRESS], found.partitions),
  ];
}

const LISTED = 100;
const header = (record, name) => record.headers.findLast((one) => one.name === `ottla-deliver-${name}`)?.value;
const text = (part) => part == null ? "–" : part.text ?? (part.hex == null ? "–" : `0x${part.hex}`);

/** The button that writes a cancellation to a record's partition. It needs the exact bytes of the key and the ID. */
function cancelButton(topic, record) {
  const { key, partition } = record, id = header(record, "id"), isExact = (part) => part != null && part.size == null && part.schema_id == null && part.schema_guid == null;
  if (!may("produce_records", { topic }) || !isExact(key) || !isExact(id) || id.text == null || (key.text ?? key.hex) == null) return "–";
  const click = () => act("produce_records", { topic, partition, key: key.text ?? key.hex, hex: key.text == null, headers: [["ottla-deliver-cancel", id.text]] }, {
    title: "Cancel delivery", verb: "Cancel delivery", parameters: [], command: false, message: () => "Cancellation written",
    description: `Cancels the record with key ${text(key)} and ID ${id.text}. This has no effect if the record is already due.`,
  });
  return h("button", { type: "button", class: "small", click }, "Cancel delivery");
}

/** What has become of a record. `later` is a later record with its key and ID, and `status` that of the waiting topic. */
function stateOf(record, later, status) {
  if (record.due_ms == null) return "invalid";
  if (later && later.timestamp < record.due_ms) return header(later, "cancel") ? "canceled" : "replaced";
  if (record.due_ms > Date.now()) return "waiting";
  const progress = status.partitions.find((p) => p.partition === record.partition);
  return progress?.unread > 0 && (status.paused || !progress.owner) || progress?.next_due_ms != null && progress.next_due_ms <= record.due_ms ? "due" : "no longer waiting";
}

/** The newest records of a waiting topic, or those with one key. `refresh(status)` reads them again. */
function records(topic) {
  const key = h("input", { type: "search", class: "grow", placeholder: "Find a key", "aria-label": "Find a key", change: () => refresh(known) });
  const older = h("span", {}, "Older records are in ", link(path("topics", topic), topic), "."), trouble = h("div");
  const list = table([
    { name: "Written", value: (r) => r.timestamp, cell: (r) => time(r.timestamp), class: "time" }, { name: "Key", value: (r) => text(r.key), class: "name" }, { name: "ID", value: (r) => text(header(r, "id")), class: "name" },
    { name: "Due", value: (r) => r.due_ms, cell: (r) => time(r.due_ms), class: "time" }, { name: "State", value: (r) => r.state, cell: (r) => pill(r.state, { waiting: "good", due: "warn", invalid: "bad" }[r.state]) },
    { name: "Actions", cell: (r) => r.state === "waiting" ? cancelButton(topic, r) : "–" },
  ], []);
  const identity = (record) => JSON.stringify([record.partition, record.key, header(record, "cancel") ?? header(record, "id")]);
  let known, requests = 0;
  async function refresh(status) {
    const mine = ++requests;
    known = status;
    try {
      const found = await poll(`${path("topics", topic, "records")}?${new URLSearchParams({ limit: LISTED, due: 1, ...(key.value && { key: key.value }) })}`);
      if (mine !== requests) return;
      const successor = (record) => header(record, "id") && found.records.findLast((other) => other.offset > record.offset && identity(other) === identity(record));
      list.update(found.records.filter((record) => !header(record, "cancel")).map((record) => ({ ...record, state: stateOf(record, successor(record), status) })));
      older.hidden = !found.next;
      trouble.replaceChildren();
    } catch (error) { trouble.replaceChildren(failed(error)); }
  }
  return { refresh, element: [h("h2", {}, "Newest records"), h("div", { class: "bar" }, key), trouble, list, h("p", { class: "muted" }, "Only records with a key and an ID can be canceled. ", older)] };
}

async function one(name, signal) {
  const first = await api(path("delays", name)), given = { topic: first.topic }, body = live(details);
  const list = may("read_records", { topic: first.waiting_topic }) && records(first.waiting_topic);
  const buttons = live(({ paused }) => [paused !== true && button("Pause", "pause_delay", given), paused !== false && button("Resume", "resume_delay", given),
    button("Delete", "delete_delay", given, { danger: true, type: first.waiting_topic, done: () => go("/delays") })], { class: "buttons" });
  async function draw(status) {
    body.show(status);
    buttons.show({ paused: status.paused });
    if (list) await list.refresh(status);
  }
  await draw(first);
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, first.topic, h("small", {}, "delayed delivery")), buttons.element),
    keepFresh(async () => draw(await poll(path("delays", name))), signal), body.element, list && list.element);
}

export async function show([topic], signal) {
  if (topic != null) return one(topic, signal);
  const state = (d) => d.paused ? "paused" : d.problems.length ? "needs attention" : d.late_ms ? "late" : "on time";
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, "Delayed delivery"), button("Create waiting topic", "create_delay", {}, { main: true, verb: "Create" })), await liveTable([
    { name: "Topic", value: (d) => d.topic, cell: (d) => link(path("delays", d.topic), d.topic), class: "name" },
    { name: "State", value: state, cell: (d) => pill(state(d), state(d) === "on time" ? "good" : "bad") }, ...PROGRESS,
  ], () => api("/delays"), { filter: "Filter topics", start: empty("No topic has a waiting topic. Create one to deliver records at a later time.") }));
}
