// Subjects of the schema registry: their versions with the differences, what refers to them, the level, and new schemas.
import { about, api, count, empty, go, h, link, many, may, path, tabs } from "../dom.js";
import { act, button, run } from "../act.js";
import { list } from "../list.js";
import { highlight, jsonView, PROTOBUF_TOKENS } from "../highlight.js";
import { indent } from "../json.js";
import { FORMATS } from "../record-table.js";

const LEVELS = {
  BACKWARD: "a new schema can read data written with the previous version", BACKWARD_TRANSITIVE: "a new schema can read data written with all versions",
  FORWARD: "the previous version can read data written with a new schema", FORWARD_TRANSITIVE: "all versions can read data written with a new schema",
  FULL: "the new and previous versions can read each other's data", FULL_TRANSITIVE: "all versions can read each other's data", NONE: "compatibility is not checked",
};

export const json = ([subject, tab]) => subject == null ? "/schemas" + location.search : path("schemas", subject, ...(tab === "differences" ? [tab] : []));

const pretty = (text) => { try { return indent(text); } catch { return text; } };
const options = Object.entries(LEVELS).map(([level, meaning]) => [level, `${level}: ${meaning}`]);

/** A notice about changes that pass the compatibility check but alter values, if there are any. */
const warnings = (found) => found.warnings && h("div", { class: "notice error" }, h("b", {}, "The schema passes the compatibility check, but data can be misread."), h("ul", {}, found.warnings.map((warning) => h("li", {}, warning))));

/**
 * The causes of an incompatibility. Registries report each as `{errorType:'…', description:'…', additionalInfo:'…'}`,
 * among entries with the old schema and the settings. Null if the text has another form.
 */
function incompatible(text) {
  const causes = new Set(Array.from(text.matchAll(/description:\s*(['"])(.*?)\1(?:,\s*additionalInfo:|\s*\})/gs), (found) => found[2]));
  return causes.size ? h("div", { class: "notice error", role: "alert" }, h("b", {}, "The schema is not compatible; change it, or the subject's compatibility level."),
    h("ul", {}, [...causes].map((cause) => h("li", {}, cause)))) : null;
}

async function trial(values) {
  const found = await run("try_schema", values);
  return found.compatible ? warnings(found) ?? h("p", { class: "notice" }, "The schema is compatible and can be registered as the next version.")
    : incompatible(found.reasons.join("\n")) ?? h("div", { class: "notice error" }, h("b", {}, "The schema is not compatible."), h("ul", {}, found.reasons.map((reason) => h("li", {}, reason))));
}

/** The dialog for a new subject, or for a version that begins as a copy of `base`. */
const register = (subject, base = {}) => act("register_schema", subject == null ? {} : { subject }, {
  title: subject == null ? "Register a schema" : `New version of ${subject}`, verb: "Register",
  check: may("try_schema") ? ["Check compatibility", trial] : undefined, failed: (error) => incompatible(error.message),
  fields: { subject: { placeholder: "orders-value" }, schema: { value: base.schema && pretty(base.schema), rows: 14 }, type: { value: base.type }, references: { value: base.references?.length ? base.references : null, rows: 2 } },
  done: (found, values) => go(path("schemas", values.subject)),
});

/** The button for a compatibility level, which is the field `level` of the JSON at `address`. */
const levelButton = (text, action, given, address) => button(text, action, given, {
  verb: "Set", fields: { level: { label: "Compatibility", options } }, current: async () => ({ level: (await api(address)).level }),
});

const marks = { same: " ", added: "+", removed: "−" };
/** Unchanged lines that stay visible around a change. */
const CONTEXT = 4;

/** The lines of two versions, with unchanged runs folded. A sign stands before each, so that colours are not needed. */
function differences(found, tokens) {
  const runs = [], total = (change) => found.lines.filter((line) => line.change === change).length, changed = total("added") + total("removed");
  let before = 0, after = 0;
  found.lines.forEach(({ change, text }, i) => {
    const isFolded = found.lines.slice(Math.max(0, i - CONTEXT), i + CONTEXT + 1).every((near) => near.change === "same");
    if (runs.at(-1)?.isFolded !== isFolded) runs.push({ isFolded, lines: [] });
    runs.at(-1).lines.push(h("div", { class: `line ${change}` }, h("i", {}, change !== "added" && ++before), h("i", {}, change !== "removed" && ++after), h("span", {}, `${marks[change]} `, highlight(text, tokens))));
  });
  const summary = found.from == null ? "This is the first version, so there is no earlier one to compare." : !changed ? "The two versions are identical."
    : `${many(changed, "line differs", "lines differ")} between versions ${found.from} and ${found.to}: ${count(total("added"))} added, ${count(total("removed"))} removed.`;
  return h("div", {}, h("p", { class: "muted" }, summary), h("div", { class: "difference panel" },
    runs.map(({ isFolded, lines }) => isFolded && lines.length > 1 ? h("details", {}, h("summary", {}, many(lines.length, "unchanged line")), lines) : lines)));
}

function references(found) {
  const name = (reference) => [link(`${path("schemas", reference.subject)}?version=${reference.version}`, reference.subject), ` version ${reference.version}`];
  return [
    found.references.length > 0 && [h("h2", {}, "References"), h("ul", { class: "plain" }, found.references.map((one) => h("li", {}, name(one), one.name !== one.subject && h("span", { class: "muted" }, ` as ${one.name}`))))],
    found.referenced_by.length > 0 && [h("h2", {}, "Referenced by"), h("ul", { class: "plain" }, found.referenced_by.map((one) => h("li", {}, name(one))))],
  ];
}

async function subject(name, tab) {
  const given = new URL(location).searchParams, version = given.get("version"), found = await api(path("schemas", name) + (version ? `?${new URLSearchParams({ version })}` : ""));
  const select = (label, current, query) => h("label", {}, label,
    h("select", { change(event) { go(`${path("schemas", name, ...(tab ? [tab] : []))}?${query}${event.target.value}`); } },
      found.versions.toReversed().map((number) => h("option", { value: number, selected: number === current }, `Version ${number}`))));
  const compared = tab === "differences" && await api(`${path("schemas", name, "differences")}?${new URLSearchParams({ to: found.version, from: given.get("from") ?? "" })}`);
  const versions = [compared.from && select("From", compared.from, `version=${found.version}&from=`), select(compared.from ? "To" : "Version", found.version, "version=")];
  const tokens = found.type === "PROTOBUF" ? PROTOBUF_TOKENS : undefined;
  const text = () => tokens ? h("div", { class: "json panel" }, highlight(found.schema, tokens)) : jsonView(found.schema, "Schema");
  const content = compared ? differences(compared, tokens) : tab === "" ? [text(), references(found)] : empty("Page not found.");
  const buttons = h("div", { class: "buttons" },
    may("register_schema") && h("button", { type: "button", class: "main", click: () => register(name, found) }, "New version"),
    levelButton("Compatibility", "set_schema_level", { subject: name }, path("schemas", name)),
    button("Delete", "delete_schema", { subject: name }, { danger: true, verb: "Delete", description: "Soft-deletes a version, or the subject. Consumers can still read its records until it is deleted permanently, in the list of schemas.", fields: { permanent: null, version: { doc: `Only this version, such as ${found.version}. Leave it empty to delete the whole subject.` } }, done: () => go("/schemas") }));
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, name, h("small", {}, `${FORMATS[found.type] ?? found.type}, ID ${found.id}`)), buttons),
    h("p", { class: "muted" }, `Compatibility ${found.level}: ${LEVELS[found.level] ?? "compatibility of new versions"}${found.has_own_level ? "" : " (global setting)"}.`),
    warnings(found), tabs(path("schemas", name), [["", "Schema"], ["differences", "Differences"]], tab), h("div", { class: "bar" }, versions), content);
}

export async function show([name, tab = ""]) {
  const known = await about();
  if (!known.schema_registry) return h("div", {}, h("h1", {}, "Schemas"), empty("No schema registry is configured. Use `ottla console --schema-registry URL`, or set ottla.schema.registry.listener on the node."));
  if (name != null) return subject(name, tab);
  const subjects = list([
    { name: "Subject", cell: (s) => link(path("schemas", s.subject), s.subject), class: "name" }, { name: "Format", cell: (s) => FORMATS[s.type] ?? s.type },
    { name: "Latest version", cell: (s) => count(s.version), number: true }, { name: "ID", cell: (s) => s.id, number: true, wide: true },
  ], { address: "/schemas", rows: "subjects", noun: "subjects", later: "details", first: "", start: may("register_schema") && empty("Register a schema under the subject `TOPIC-value` to describe the values of a topic. Producers and SQL queries that write Avro or Protobuf register theirs automatically.") });
  await subjects.ready;
  const purge = button("Delete permanently", "delete_schema", { permanent: true }, {
    danger: true, title: "Delete a subject or a version permanently", description: "Deletes schemas that were soft-deleted before. Consumers can then no longer read their records.",
  });
  const buttons = h("div", { class: "buttons" }, purge, levelButton("Global compatibility", "set_default_schema_level", {}, "/schemas?limit=1"), may("register_schema") && h("button", { type: "button", class: "main", click: () => register() }, "Register a schema"));
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, "Schemas"), buttons), subjects.element);
}
