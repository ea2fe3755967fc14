// Writes saved JSON lines: validates all of them, shows the first ones, and writes them when the user confirms.
import { check, empty, failed, h, many, path, post } from "./dom.js";
import { inline } from "./highlight.js";
import { syntax } from "./json.js";

const PREVIEWED = 3;
/** The limits of one request. */
const MAX_LINES = 500, MAX_LENGTH = 1_000_000;

/** The lines in the order of writing, and a notice if offsets descend. They are reversed if those of every partition do. */
function ordered(lines) {
  const last = new Map();
  let descent = 0, hasOther = false;
  for (const { text, number } of lines) {
    const { topic, partition, offset } = JSON.parse(text), origin = `${topic}:${partition}`;
    if (!Number.isInteger(partition) || !Number.isInteger(offset)) { hasOther = true; continue; }
    if (offset < last.get(origin)) descent ||= number;
    else if (last.has(origin)) hasOther = true;
    last.set(origin, offset);
  }
  if (!descent) return [lines, ""];
  if (hasOther) return [lines, `Line ${descent} is older than an earlier line for the same partition but is written after it`];
  return [lines.reverse(), "The file is ordered newest first and is written oldest first"];
}

/** The lines of a file that are not blank, with their numbers. */
async function linesOf(file) {
  const bytes = await file.arrayBuffer();
  let text;
  try { text = new TextDecoder("utf-8", { fatal: true }).decode(bytes); } catch { throw new Error("The file is not UTF-8"); }
  return text.split(/\r\n?|\n/).map((line, i) => ({ text: line.trim(), number: i + 1 })).filter((line) => line.text);
}

function preview(lines) {
  const row = ({ text }) => {
    const members = new Map(syntax(text)?.entries);
    members.set("value", members.get("value") ?? members.get("payload"));
    return h("tr", {}, ["key", "value", "headers"].map((name) => h("td", {}, members.get(name) && inline(members.get(name), 120))));
  };
  return [h("h2", {}, `Preview: ${Math.min(PREVIEWED, lines.length)} of ${many(lines.length, "record")}`),
    h("div", { class: "scroll", tabindex: 0 }, h("table", { class: "mono preview" },
      h("thead", {}, h("tr", {}, ["Key", "Value", "Headers"].map((name) => h("th", { scope: "col" }, name)))), h("tbody", {}, lines.slice(0, PREVIEWED).map(row))))];
}

/** `written()` is called after records have been written. */
export function recordFile(topic, written) {
  const result = h("div", { role: "status" }), timestamps = check("Keep timestamps"), partitions = check("Keep partitions");
  const file = h("input", { type: "file", accept: ".jsonl,.ndjson,.json,.txt", click() { file.value = ""; validate(); } });
  // Counts changes, so that an outdated validation stops.
  let version = 0;

  /** Sends the lines in pieces, and yields the result of each, with the number of lines so far. */
  async function* send(lines, validate_only) {
    const options = { validate_only, keep_timestamps: timestamps.box.checked, keep_partitions: partitions.box.checked };
    for (let start = 0, end = 0; start < lines.length; start = end) {
      let size = lines[end++].text.length;
      while (end < lines.length && end - start < MAX_LINES && (size += lines[end].text.length) < MAX_LENGTH) end++;
      const done = await post(path("topics", topic, "records", "file"), { lines: lines.slice(start, end).map((line) => line.text), ...options });
      const sentence = (problem) => problem && `Line ${lines[start + problem.line].number}: ${problem.cause}`;
      yield { end, count: done.written, error: sentence(done.error), warning: sentence(done.warning) };
    }
  }

  async function write(lines) {
    let total = 0;
    controls.disabled = true;
    result.replaceChildren(empty(`Writing ${many(lines.length, "record")}…`));
    try {
      for await (const { count, error } of send(lines, false)) {
        total += count;
        if (error) throw new Error(error);
        result.replaceChildren(empty(`${total} of ${many(lines.length, "record")} written`));
      }
    } catch (error) { result.replaceChildren(failed(new Error(`${error.message}. Records confirmed written: ${total}.`))); }
    file.value = "";
    controls.disabled = false;
    written();
  }

  async function validate() {
    const mine = ++version, show = (...content) => { if (mine === version) result.replaceChildren(h("div", {}, content)); };
    if (!file.files.length) return show();
    show(empty("Validating…"));
    try {
      const lines = await linesOf(file.files[0]);
      if (!lines.length) throw new Error("The file has no records");
      let doubt;
      for await (const { end, error, warning } of send(lines, true)) {
        if (mine !== version) return;
        if (error) throw new Error(error);
        doubt ??= warning && `${warning}. The first is used`;
        show(empty(`${end} of ${many(lines.length, "record")} validated`));
      }
      const [inOrder, notice] = ordered(lines);
      show(preview(inOrder), [doubt, notice].filter(Boolean).map((text) => h("p", { class: "notice warn" }, `${text}.`)),
        h("p", {}, h("button", { type: "button", class: "main", click: () => write(inOrder) }, `Write ${many(lines.length, "record")}`)));
    } catch (error) { show(failed(new Error(`Nothing was written. ${error.message}.`))); }
  }

  const controls = h("fieldset", { change: validate }, h("label", {}, "JSON lines, as saved from the Records tab", file), timestamps.element, partitions.element);
  return h("details", {}, h("summary", {}, "Write records from a file"),
    h("div", { class: "import saved" }, h("form", { class: "write", submit: (event) => event.preventDefault() }, controls), result));
}
