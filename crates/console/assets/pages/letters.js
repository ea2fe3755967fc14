// Dead letters: counted by origin and cause, and written back.
import { api, bytes, count, empty, h, link, many, may, path, table } from "../dom.js";
import { act } from "../act.js";

export const json = ([topic]) => topic == null ? "/dead-letters" : path("dead-letters", topic);

const causes = (found) => table([
  { name: "Source topic", value: (c) => c.origin, cell: (c) => c.origin === "unknown" || c.origin === "others" ? c.origin : link(path("topics", c.origin), c.origin), class: "name" },
  { name: "Records", value: (c) => c.letters, cell: (c) => count(c.letters), number: true }, { name: "Error", value: (c) => c.cause, cell: (c) => c.cause || "–", class: "name" },
], found.causes);

const summary = (found) => [
  many(found.letters, "failed record"), found.has_more && "more have not been counted yet", found.without_origin > 0 && `${count(found.without_origin)} without a source topic`,
].filter(Boolean).join(", ") + ".";

function redriven(found) {
  document.dispatchEvent(new Event("reload"));
  document.getElementById("status").append(h("div", {}, `${many(found.letters, "record")} written back.${found.unavailable ? ` ${many(found.unavailable, "record")} could not be sent.` : ""}${found.has_more ? " More remain: run this again." : ""}${found.notes.length ? ` ${found.notes[0]}` : ""}`));
}

async function letters(topic) {
  const found = await api(path("dead-letters", topic));
  const redrive = () => act("redrive_dead_letters", { topic }, { verb: "Write back", fields: { origin: { options: found.causes.map((c) => c.origin).filter((one, i, all) => all.indexOf(one) === i && one !== "unknown").concat("*"), none: "Not specified" } }, done: redriven });
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, topic, h("small", {}, "dead letters")), may("redrive_dead_letters", { topic }) && h("button", { type: "button", class: "main", disabled: !found.letters && !found.left_out, click: redrive }, "Write back")),
    h("p", {}, summary(found), " ", link(path("topics", topic), "Show the records")), found.causes.length ? causes(found) : empty("The topic has no dead letters left to write back."));
}

export async function show([topic]) {
  if (topic != null) return letters(topic);
  const all = await api("/dead-letters");
  return h("div", {}, h("h1", {}, "Dead letters"), all.length ? table([
    { name: "Topic", value: (t) => t.topic, cell: (t) => link(path("dead-letters", t.topic), t.topic), class: "name" }, { name: "Records", value: (t) => t.records, cell: (t) => t.records == null ? "unknown" : count(t.records), number: true },
    { name: "Size", value: (t) => t.size_bytes, cell: (t) => bytes(t.size_bytes), number: true }, { name: "Connectors", value: (t) => t.connectors.join(", "), cell: (t) => t.connectors.length ? t.connectors.map((name, i) => [i > 0 && ", ", link(path("connectors", name), name)]) : "–", wide: true },
  ], all, { filter: "Filter topics" }) : empty("No dead-letter topic was found: no connector specifies one, and no topic name contains dlq or dead-letter. To keep the records that a sink rejects, set `errors.tolerance=all` and `errors.deadletterqueue.topic.name` on the connector."));
}
