// Dead letters: counted by origin and cause, and written back.
import { api, bytes, count, empty, h, link, many, may, path, say, table } from "../dom.js";
import { act, reload } from "../act.js";
import { keepFresh, live, liveTable } from "../live.js";

export const json = ([topic]) => topic == null ? "/dead-letters" : path("dead-letters", topic);

const causes = (found) => table([
  { name: "Source topic", value: (c) => c.origin, cell: (c) => c.origin === "unknown" || c.origin === "others" ? c.origin : link(path("topics", c.origin), c.origin), class: "name" },
  { name: "Records", value: (c) => c.letters, cell: (c) => count(c.letters), number: true }, { name: "Error", value: (c) => c.cause, cell: (c) => c.cause || "–", class: "name" },
], found.causes);

const summary = (found) => [
  many(found.letters, "failed record"), found.has_more && "more have not been counted yet", found.without_origin > 0 && `${count(found.without_origin)} without a source topic`,
].filter(Boolean).join(", ") + ".";

function redriven(found) {
  reload();
  say(`${many(found.letters, "record")} written back.${found.unavailable ? ` ${many(found.unavailable, "record")} could not be sent.` : ""}${found.has_more ? " More remain: run this again." : ""}${found.notes.length ? ` ${found.notes[0]}` : ""}`);
}

const details = (found) => [
  h("p", {}, summary(found), " ", link(path("topics", found.topic), "Show the records")),
  found.without_origin > 0 && empty("A sink connector records the source and the cause only with `errors.deadletterqueue.context.headers.enable=true`. To write back records without a source, name a topic in “To”."),
  found.causes.length ? causes(found) : empty("The topic has no dead letters left to write back."),
];

async function letters(topic, signal) {
  const content = live(details);
  let origins;
  async function refresh() {
    const found = await api(path("dead-letters", topic));
    origins = new Set(found.causes.map((c) => c.origin).filter((one) => !["unknown", "others"].includes(one)));
    content.show(found);
  }
  await refresh();
  const redrive = () => act("redrive_dead_letters", { topic }, { verb: "Write back", fields: { origin: { options: [...origins, "*"], none: "Not specified" } }, done: redriven });
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, topic, h("small", {}, "dead letters")), may("redrive_dead_letters", { topic }) && h("button", { type: "button", class: "main", click: redrive }, "Write back")),
    keepFresh(refresh, signal), content.element);
}

/** Returns the cells with the number of letters that each topic has left. Offsets would include transaction markers. */
function counter(signal) {
  const cells = new Map();
  let queue = Promise.resolve();
  // Counting reads a topic, so topics are counted in turn, and again only after they have changed.
  return ({ topic, records }) => {
    if (cells.get(topic)?.records !== records || !cells.has(topic)) {
      const cell = h("span", {}, records === 0 ? "0" : "…");
      const fill = () => api(path("dead-letters", topic)).then((found) => (found.has_more ? "at least " : "") + count(found.letters), () => "unknown").then((text) => { cell.textContent = text; });
      if (records !== 0) queue = queue.then(() => signal.aborted || fill());
      cells.set(topic, { records, cell });
    }
    return cells.get(topic).cell;
  };
}

export async function show([topic], signal) {
  if (topic != null) return letters(topic, signal);
  const start = empty("No connector specifies a dead-letter topic, and no topic name contains dlq or dead-letter. To keep the records that a sink rejects, set `errors.tolerance=all` and `errors.deadletterqueue.topic.name` on the connector.");
  return h("div", {}, h("h1", {}, "Dead letters"), await liveTable([
    { name: "Topic", value: (t) => t.topic, cell: (t) => link(path("dead-letters", t.topic), t.topic), class: "name" }, { name: "To write back", cell: counter(signal), number: true },
    { name: "Size", value: (t) => t.size_bytes, cell: (t) => bytes(t.size_bytes), number: true }, { name: "Connectors", value: (t) => t.connectors.join(", "), cell: (t) => t.connectors.length ? t.connectors.map((name, i) => [i > 0 && ", ", link(path("connectors", name), name)]) : "–", wide: true },
  ], () => api("/dead-letters"), { filter: "Filter topics", start }));
}
