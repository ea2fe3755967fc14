// Imports a file: the server validates it and reports the column types, and the user confirms.
import { run } from "./act.js";
import { about, api, check, empty, failed, h, many, may, path, post, repeat, say } from "./dom.js";
import { inline } from "./highlight.js";
import { syntax } from "./json.js";
import { firstRows } from "./sql-topics.js";

/** The file must fit into one request as Base64. */
const MAX_BYTES = 3_000_000;

const list = (text) => text.split(",").map((item) => item.trim());
const lines = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);
function lineNumber(text) {
  if (!/^\d+$/.test(text)) throw new Error(`"${text}" is not a line number`);
  return Number(text);
}

/** Name, label, example, parser, and the flag by which the server refers to the option if it is not the name. */
const OPTIONS = [
  ["format", "Format", "csv, json, lines, parquet or avro", String],
  ["records", "Array of records", "such as data or result.items", String],
  ["encoding", "Encoding", "such as windows-1252", String],
  ["types", "Column types", "one per line, such as zip=text", lines, "type"],
  ["nulls", "Null texts", "one per line, such as n/a", lines, "null"],
  ["decimal_separator", "Decimal separator", ". or ,", String],
  ["date_order", "Date order", "dmy, mdy or ymd", String],
  ["delimiter", "Delimiter", "such as ; or tab", String],
  ["header_line", "Header line", "such as 3", lineNumber],
  ["last_line", "Last line", "such as 65", lineNumber],
  ["columns", "Column names", "such as id,name", list],
  ["skip_lines", "Lines to skip", "such as 2,17", (text) => list(text).map(lineNumber), "skip_line"],
];

const FLAGS = [
  ["keep_totals", "Keep totals"],
  ["keep_text_rows", "Keep text rows"],
  ["ragged", "Accept short rows"],
  ["trim", "Trim quoted cells"],
  ["unescape_formulas", "Restore formulas"],
];

const LABELS = new Map([["key_column", "Key column"], ...[...OPTIONS, ...FLAGS].map(([name, label, , , flag]) => [flag ?? name, label])]);

/** Replaces the command-line flags in a message with the labels of their fields. Quoted cells stay unchanged. */
const withLabels = (message) => message.replace(/"(?:[^"\\\n]|\\.)*"|--([a-z-]+)/g, (text, flag) => {
  const label = LABELS.get(flag?.replaceAll("-", "_"));
  return label ? `“${label}”` : text;
});

const base64Of = (file) => new Promise((resolve, reject) => {
  const reader = new FileReader();
  reader.onload = () => resolve(reader.result.split(";base64,")[1] ?? "");
  reader.onerror = () => reject(new Error("The file has changed or cannot be read; select it again"));
  reader.readAsDataURL(file);
});

/** The first records as a table with the column types, and every choice that affects their values. */
function previewOf({ summary, preview }) {
  const cells = (node) => new Map(node?.entries && !node.isArray ? node.entries : node && [["value", node]]);
  const rows = preview.map((json) => summary.is_text ? new Map([["line", json]]) : cells(syntax(json))), types = new Map(summary.columns);
  const names = [...new Set(rows.flatMap((row) => [...row.keys()]))];
  const notes = [...summary.notes, ...summary.columns.filter(([, type]) => type.includes(",")).map(([name, type]) => `${name}: ${type}`)].map(withLabels);
  if (summary.is_export) notes.push("warning: the file looks like saved records; “Write records from a file” in a topic's Write tab restores their keys and values");
  return [
    h("h2", {}, `Preview: ${preview.length} of ${many(summary.rows, summary.is_text ? "line" : summary.is_json ? "record" : "row")}`),
    h("div", { class: "scroll", tabindex: 0 }, h("table", { class: "mono preview" },
      h("thead", {}, h("tr", {}, names.map((name) => h("th", { scope: "col" }, name, h("small", {}, ` ${types.get(name)?.split(",")[0] ?? ""}`))))),
      h("tbody", {}, rows.map((row) => h("tr", {}, names.map((name) => h("td", {}, summary.is_text ? row.get(name) : row.has(name) && inline(row.get(name))))))))),
    h("ul", { class: "muted" }, notes.map((note) => h("li", { class: note.startsWith("warning") && "bad" }, note))),
  ];
}

/** The sum of the start or end offsets of all partitions. */
const offsets = ({ partitions }, name) => partitions.reduce((sum, p) => sum + Number(String(p[name] ?? 0)), 0);

/** A bar that follows the end offsets of a topic from `start` until `signal` is aborted. The records of other producers also advance it. */
function progressOf(topic, start, records, signal) {
  const bar = h("progress", { max: records, "aria-label": "Records written" });
  repeat(signal, 1, async () => { bar.value = offsets(await api(path("topics", topic)), "end_offset") - start; }, { isDrawn: true });
  return bar;
}

/** Ends at a query of a new topic if the user can run one, and otherwise at the records. */
async function showResult(topic, isNew) {
  const canQuery = isNew && (await about()).sql && may("select_rows");
  if (canQuery) sessionStorage.setItem("sql-next", firstRows(topic));
  document.dispatchEvent(new CustomEvent("go", { detail: canQuery ? "/sql" : path("topics", topic) }));
}

/** The form. Without an `existing` topic, it creates one. `schemas` has the latest key and value schemas, if any. */
export function csvImport(existing, schemas = {}) {
  let isNamed = false;
  const name = h("input", { required: true, pattern: "[A-Za-z0-9._\\-]{1,249}", title: "Letters, digits, dots, underscores and hyphens", input() { isNamed = name.value !== ""; } });
  const topic = () => existing ?? name.value;
  const file = h("input", { type: "file", click() { file.value = ""; reset(); }, change() {
    const words = file.files[0]?.name.replace(/\.\w+(\.gz)?$/i, "").normalize("NFD").replace(/\p{M}/gu, "").toLowerCase().match(/[a-z\d]+/g);
    if (!isNamed) name.value = words?.join("_").slice(0, 100) ?? "imported";
  } });
  const key = h("input", { list: "csv-columns", placeholder: "none" }), names = h("datalist", { id: "csv-columns" });
  const keyName = () => key.value || undefined;
  const [keySchema, valueSchema] = ["key", "value"].map((side) => schemas[side]?.subject && check(`Encode ${side}s with ${schemas[side].subject}`, { checked: true }));
  const inputs = OPTIONS.map(([, , example, parse]) => h(parse === lines ? "textarea" : "input", { placeholder: example, class: "low" }));
  const flags = FLAGS.map(([, label]) => check(label));
  const more = h("details", {}, h("summary", {}, "Options"), OPTIONS.map(([, label], i) => h("label", {}, label, inputs[i])), flags.map((flag) => flag.element));
  const problem = h("div"), result = h("div", { role: "status" });
  const send = (file, validate_only) => post(path("topics", topic(), "records", "file"), { file, validate_only });
  // Counts changes, so that the response to an outdated validation is ignored.
  let version = 0;
  const reset = () => { problem.replaceChildren(); result.replaceChildren(); return ++version; };

  /** Shows an error below the name of the file, and the options if it refers to one. */
  function fail(message) {
    const text = withLabels(message);
    if ([...OPTIONS, ...FLAGS].some(([, label]) => text.includes(`“${label}”`))) more.open = true;
    result.replaceChildren();
    problem.replaceChildren(failed(new Error(text)));
    problem.scrollIntoView({ block: "center" });
  }

  async function upload(chosen) {
    if (chosen.size > MAX_BYTES) throw new Error("the console imports files of up to 3 MB; compress the file with gzip, or split it");
    const options = { file_name: chosen.name, key_column: keyName(), ...Object.fromEntries(FLAGS.map(([name], i) => [name, flags[i].box.checked])) };
    OPTIONS.forEach(([name, , , parse], i) => { if (inputs[i].value.trim()) options[name] = parse(inputs[i].value.trim()); });
    if (/\.(json|jsonl|ndjson)(\.gz)?$/i.test(chosen.name)) options.format ??= "json";
    return {
      base64: await base64Of(chosen), options, new_topic: !existing,
      key_subject: keyName() && keySchema?.box.checked ? schemas.key.subject : undefined,
      value_subject: valueSchema?.box.checked ? schemas.value.subject : undefined,
    };
  }

  async function write(content, records) {
    controls.disabled = true;
    result.replaceChildren(empty(`Writing ${many(records, "record")}…`));
    try {
      if (!existing) await run("create_topic", { topic: topic() });
    } catch (error) {
      controls.disabled = false;
      return fail(`Nothing was written: ${error.message}`);
    }
    const writing = new AbortController();
    try {
      const before = await api(path("topics", topic())).catch(() => ({ partitions: [] }));
      const end = offsets(before, "end_offset"), earlier = end - offsets(before, "start_offset");
      result.append(progressOf(topic(), end, records, writing.signal));
      const { written, error } = await send(content, false).finally(() => writing.abort());
      if (!error) {
        say(`${many(written, "record")} written to ${topic()}${earlier > 0 ? `, appended to about ${many(earlier, "existing record")}` : ""}.`);
        return result.isConnected && await showResult(topic(), !existing);
      }
      fail(`${error.cause}. Records confirmed written: ${written}.`);
    } catch (error) { fail(`${error.message}. Check the topic for written records before you try again.`); }
    file.value = "";
    controls.disabled = false;
  }

  /** A button that validates the file again with the array that the server has found in it. */
  const selectRecords = ([field, count]) => h("button", { type: "button", click() {
    inputs[OPTIONS.findIndex(([name]) => name === "records")].value = field;
    more.open = true;
    validate();
  } }, `Read the array in ${field} as ${many(count, "record")}`);

  async function validate() {
    const current = reset();
    if (!file.files.length || !existing && !name.reportValidity()) return;
    result.replaceChildren(empty("Validating…"), h("progress", { "aria-label": "Validation" }));
    try {
      const content = await upload(file.files[0]);
      if (!existing) await run("create_topic", { topic: topic(), dry_run: true });
      const { summary, preview, warning } = await send(content, true);
      if (current !== version) return;
      names.replaceChildren(...summary.columns.map(([name]) => h("option", { value: name })));
      result.replaceChildren(h("div", {},
        previewOf({ summary, preview }),
        summary.nested_records && h("p", {}, selectRecords(summary.nested_records)),
        warning && failed(new Error(warning.cause)),
        h("button", { type: "button", class: "main", click: () => write(content, summary.rows) }, `${existing ? "Write" : "Create topic and write"} ${many(summary.rows, "record")}`)));
    } catch (error) {
      if (current === version) fail(`Nothing was written: ${error.message}`);
    }
  }

  const controls = h("fieldset", { input: reset, change: validate },
    h("label", {}, "CSV, JSON, Parquet, Avro or log file of up to 3 MB; text can be compressed with gzip, and a record can have about 1 MiB", file), problem,
    !existing && h("label", {}, "New topic", name), h("label", {}, "Key column", key), names, keySchema?.element, valueSchema?.element, more,
    h("div", {}, h("button", { type: "button", click: validate }, "Validate")));
  return h("div", { class: "import" }, h("form", { class: "write", submit: (event) => event.preventDefault() }, controls), result);
}
