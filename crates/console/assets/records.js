// The tab with the records of a topic: browse, search, follow, save.
import { about, api, bytes, count, failed, h, home, may, path, say, time, ZONE } from "./dom.js";
import { jsonView } from "./highlight.js";
import { parse, syntax } from "./json.js";
import { recordTable } from "./record-table.js";
export { writeTab } from "./write.js";

const VIEWS = { auto: "Auto", text: "Text", json: "JSON", hex: "Hex" };
/** Records of one search until the button *More*, and rows that stay while a topic is followed. */
const WANTED = 50, MOST_ROWS = 1000;
/** Milliseconds of one step of a search. After each step the page shows the new records. */
const STEP = 400;
const MOST_WARNINGS = 6;

const encoder = new TextEncoder(), decoder = new TextDecoder();
const toBytes = (part) => part.hex == null ? encoder.encode(part.text) : Uint8Array.from(part.hex.match(/../g) ?? [], (pair) => parseInt(pair, 16));

/** Sixteen bytes a line: offset, digits, letters. */
function dump(part) {
  const all = toBytes(part), lines = [];
  for (let at = 0; at < all.length; at += 16) {
    const line = all.subarray(at, at + 16);
    const digits = Array.from(line, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const letters = Array.from(line, (byte) => byte > 31 && byte < 127 ? String.fromCharCode(byte) : ".").join("");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${digits.padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

/** Key or value in the chosen view. */
function shown(name, part, view) {
  const plain = (text) => h("pre", { class: "panel", tabindex: "0" }, text);
  if (part == null) return plain("null");
  if (view === "hex" || (part.hex != null && view !== "text")) return plain(dump(part));
  const text = part.text ?? decoder.decode(toBytes(part));
  if (view !== "text" && syntax(text)) return jsonView(text, name);
  return plain(view === "json" ? `not JSON:\n${text}` : text);
}

/** Copies text, also on pages without HTTPS. */
async function copy(text) {
  try { await navigator.clipboard.writeText(text); } catch {
    const area = h("textarea");
    area.value = text;
    document.body.append(area);
    area.select();
    document.execCommand("copy");
    area.remove();
  }
  say("Copied");
}

const at = (record) => `partition=${record.partition}&from=offset&offset=${record.offset}&limit=1`;

/** Says that only the beginning of a key, value or header is shown, and links to all of it. */
export const truncation = (topic, record, part) => part?.size
  && h("span", { class: "truncated" }, `truncated from ${bytes(part.size)}; `, h("a", { href: `/api${path("topics", topic, "records")}?${at(record)}&whole=1` }, "full record"));

/** The complete record as one line of JSON. */
async function lineOf(topic, record) {
  const response = await fetch(`${home}/api${path("topics", topic, "records", "file")}?${at(record)}`);
  const text = await response.text();
  if (!response.ok) throw new Error(JSON.parse(text).error);
  if (String(parse(text || "{}").offset) !== String(record.offset)) throw new Error("The record no longer exists.");
  return text.trim();
}

const addresses = (known) => (known.bootstrap_server ? ` --bootstrap-server ${known.bootstrap_server}` : "") + (known.schema_registry ? ` --schema-registry ${known.schema_registry}` : "");
/** The command that writes the record again. Nothing in it is special to a shell between the two marks. */
const command = async (topic, record) => `ottla produce ${topic} --json${addresses(await about())} <<'RECORD'\n${await lineOf(topic, record)}\nRECORD\n`;

function detail(topic, record, view, schemaLabel) {
  const block = (name, part) => [
    h("h2", { class: "muted" }, name, schemaLabel(name, part), truncation(topic, record, part)),
    part?.message && h("p", { class: "muted" }, `Message: ${part.message}`),
    part?.branches && h("p", { class: "muted" }, `Union branches: ${Object.entries(part.branches).map(([pointer, type]) => `${pointer} ${type}`).join(", ")}`),
    part?.schema_error && h("p", { class: "bad" }, `Not decoded: ${part.schema_error}`),
    shown(name, part, view),
  ];
  const attempt = (work) => async () => { try { await work(); } catch (error) { say(error.message); } };
  return h("div", {},
    block("Key", record.key), block("Value", record.value),
    record.headers.length > 0 && [h("h2", { class: "muted" }, "Headers"), h("pre", { class: "panel" }, record.headers.map(({ name, value }, i) => [i > 0 && "\n", `${name}: ${value == null ? "null" : value.text ?? `0x${value.hex}`}`, value?.size && ["… ", truncation(topic, record, value)]]))],
    h("div", { class: "bar" },
      h("button", { type: "button", click: attempt(async () => copy(await command(topic, record))) }, "Copy as command"),
      h("button", { type: "button", click: attempt(async () => copy(await lineOf(topic, record))) }, "Copy as JSON"),
      may("produce_records", { topic }) && h("a", { href: `${path("topics", topic, "write")}?like=${record.partition}:${record.offset}` }, "Write a similar record"),
      h("span", { class: "muted" }, `${record.timestamp_type} ${time(record.timestamp)} ${ZONE} · ${bytes(record.size)}`)));
}

/** Records that the search has left out. */
const damage = (found) => h("p", { class: "notice warn" }, found.first_offset === found.last_offset ? `The record ${found.partition}:${found.first_offset} is` : `The records ${found.partition}:${found.first_offset} to ${found.partition}:${found.last_offset} are`, ` skipped: ${found.cause}.`);

const leaderless = (partitions) => h("p", { class: "notice warn" }, partitions.length === 1 ? `Partition ${partitions[0]} has no leader, so its records are missing here.` : `Partitions ${partitions.join(", ")} have no leader, so their records are missing here.`);

const option = (value, label, selected) => h("option", { value, selected: value === selected }, label);

/** The tab with records. The search is in the address of the page, so that it can be sent to somebody. */
export async function recordsTab(topic, partitions) {
  const url = new URL(location), given = (name) => url.searchParams.get(name) ?? "";
  const field = (label, control, grow) => h("label", { class: grow ? "grow" : null }, label, control);
  const from = h("select", {}, option("latest", "Newest", given("from")), option("earliest", "Oldest", given("from")), option("offset", "From offset", given("from")), option("time", "From time", given("from")));
  const offset = h("input", { type: "number", min: 0, value: given("offset") || 0 });
  const local = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60000).toISOString().slice(0, 23);
  const since = h("input", { type: "datetime-local", step: 0.001, value: local(Number(given("time")) || Date.parse(given("time")) || Date.now() - 3600000) });
  const partition = h("select", {}, option("", "All", given("partition")), partitions.map((p) => option(String(p.partition), String(p.partition), given("partition"))));
  const key = h("input", { value: given("key"), placeholder: "exact, or 0x…", size: 12 });
  const q = h("input", { type: "search", value: given("q"), placeholder: "in key, value, headers; 0x… for bytes", "data-search": true });
  const where = h("input", { type: "search", value: given("where"), placeholder: "value.customer.city = 'Rome' AND offset > 100" });
  const view = h("select", { change: () => list.redrawDetails() },
    Object.entries(VIEWS).map(([value, label]) => option(value, label)));
  const offsetField = field("Offset", offset), timeField = field(`Time in ${ZONE}`, since);
  const adapt = () => { offsetField.hidden = from.value !== "offset"; timeField.hidden = from.value !== "time"; };
  from.addEventListener("change", adapt);
  adapt();
  const files = ["jsonl", "csv"].map((format) => h("a", { download: true, "data-format": format }, format === "csv" ? "CSV" : "JSON lines"));
  // The search whose results the table shows.
  let searched = new URLSearchParams();
  /** The files have all results of the search, and the CSV file has the columns of the table. */
  const linkFiles = (fields) => files.forEach((file) => {
    const { format } = file.dataset, columns = format === "csv" ? fields.map((pointer) => ["field", pointer]) : [];
    file.href = `${home}/api${path("topics", topic, "records", "file")}?${new URLSearchParams([...searched, ["format", format], ...columns])}`;
  });
  const list = recordTable(topic, (record, schemaLabel) => detail(topic, record, view.value, schemaLabel), linkFiles);
  const lost = h("div", { class: "lost" }), state = h("p", { class: "muted", role: "status" }), meter = h("progress", { max: 1, hidden: true, "aria-label": "Search progress" });
  const more = h("button", { type: "button", hidden: true, click: () => search(true) }, "More");
  const stop = h("button", { type: "button", hidden: true, click: () => { running++; ended(); } }, "Stop");
  const follow = h("button", { type: "button", "aria-pressed": "false", click: () => follow.getAttribute("aria-pressed") === "true" ? (running++, ended()) : followOn() }, "Follow");
  let next = null, ends = {}, topicId = "", total = 0, scanned = 0, running = 0, found = "", isLeft = false;

  const parameters = () => {
    const search = new URLSearchParams();
    if (from.value !== "latest") search.set("from", from.value);
    if (from.value === "offset") search.set("offset", offset.value || 0);
    if (from.value === "time") search.set("time", new Date(since.value).toJSON() ?? "");
    for (const [name, control] of Object.entries({ partition, key, q, where })) if (control.value) search.set(name, control.value);
    return search;
  };
  const read = (search) => api(`${path("topics", topic, "records")}?${search}`);
  // The page may be left while a search runs.
  const isOver = (run) => { isLeft ||= !!state.parentNode && !state.isConnected; return run !== running || isLeft; };
  function ended() {
    stop.hidden = meter.hidden = true;
    more.hidden = !next;
    follow.setAttribute("aria-pressed", "false");
    state.textContent = found;
  }
  /** Each step of a search has its own warnings. Shows each text once. */
  function warn({ warnings = [] }) {
    for (const warning of warnings) {
      const all = [...lost.querySelectorAll(".warning")], notice = h("p", { class: "notice warn warning" }, warning);
      if (all.length > MOST_WARNINGS || all.some((other) => other.isEqualNode(notice))) continue;
      if (all.length === MOST_WARNINGS) notice.textContent = "Further warnings are not shown.";
      lost.append(notice);
    }
  }
  const tell = (order) => {
    const rest = next ? (total ? "" : "; more may follow") : "; end of results";
    found = `${count(total)} ${total === 1 ? "record" : "records"}, ${order}${scanned > total ? `, of ${count(scanned)} read` : ""}${rest}`;
  };

  /** Where following begins. A partition without a leader begins at the end that it has when it returns. */
  const endsOf = (page) => ({ ...Object.fromEntries(page.unread_partitions.map((index) => [index, Number.MAX_SAFE_INTEGER])), ...page.end_offsets });

  /** Reads on step by step, and shows what each step finds, until there are enough records. Returns true if it got that far. */
  async function search(isNext) {
    const run = ++running, wanted = (isNext ? total : 0) + WANTED;
    if (!isNext) {
      searched = parameters();
      const address = new URLSearchParams([...searched, ...list.parameters()]);
      history.replaceState(null, "", location.pathname + (address.size ? "?" + address : ""));
      document.dispatchEvent(new Event("address"));
      [next, total, scanned] = [null, 0, 0];
      list.clear();
      lost.replaceChildren();
    }
    where.removeAttribute("aria-invalid");
    more.hidden = true;
    stop.hidden = false;
    state.textContent = "Reading…";
    try {
      do {
        const step = new URLSearchParams(searched);
        step.set("limit", wanted - total);
        step.set("within", STEP);
        if (next) Object.entries({ place: next, topic_id: topicId }).forEach(([name, value]) => step.set(name, value));
        const page = await read(step);
        if (isOver(run)) return;
        list.add(page.records);
        warn(page);
        if (!isNext && !next && page.unread_partitions.length) lost.append(leaderless(page.unread_partitions));
        lost.append(...page.damaged.map(damage));
        [next, total, scanned, ends, topicId] = [page.next, total + page.records.length, scanned + page.scanned, endsOf(page), page.topic_id];
        tell(page.order);
        meter.value = page.progress;
        meter.hidden = false;
        state.textContent = `Searching… ${found}`;
      } while (next && total < wanted);
      ended();
      return true;
    } catch (error) {
      if (isOver(run)) return;
      ended();
      if (error.field === "where") where.setAttribute("aria-invalid", "true");
      state.replaceChildren(failed(error));
    }
  }

  /** Shows new records as they come, the newest first. */
  async function followOn() {
    // The rows of another search do not belong among the new ones.
    if (String(parameters()) !== String(searched) && !await search(false)) return;
    const run = ++running;
    ended();
    follow.setAttribute("aria-pressed", "true");
    more.hidden = true;
    let shown = 0;
    while (!isOver(run)) {
      try {
        // The first search may not have ended.
        if (!Object.keys(ends).length) {
          const first = await read(new URLSearchParams({ limit: 1 }));
          [ends, topicId] = [endsOf(first), first.topic_id];
        }
        const place = Object.entries(ends).map(([index, end]) => `${index}:${end}`).join(",");
        const step = new URLSearchParams(searched);
        ["offset", "time"].forEach((name) => step.delete(name));
        Object.entries({ from: "earliest", place, topic_id: topicId, limit: 500, within: STEP }).forEach(([name, value]) => step.set(name, value));
        const page = await read(step);
        if (isOver(run)) return;
        list.add(page.records.toReversed(), { onTop: true, limit: MOST_ROWS });
        warn(page);
        // A place names the next offset of each partition. One without a leader keeps its offset.
        const reached = page.next ? Object.fromEntries(page.next.split(",").map((part) => part.split(":"))) : page.end_offsets;
        [ends, topicId] = [{ ...(page.topic_id === topicId ? ends : {}), ...reached }, page.topic_id];
        shown += page.records.length;
        state.textContent = `Following: ${count(shown)} new ${shown === 1 ? "record" : "records"}`;
        if (page.next) continue;
      } catch (error) {
        if (isOver(run)) return;
        state.replaceChildren(failed(error));
      }
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
  }

  const form = h("form", { class: "bar", submit(event) { event.preventDefault(); search(false); } },
    field("Start", from), offsetField, timeField, field("Partition", partition), field("Key", key), field("Contains", q, true), field("View", view), h("div", { class: "break" }), field("Where (times without an offset are UTC)", where, true), h("button", { class: "main" }, "Search"), stop, follow);
  search(false);
  return h("div", {}, form, lost, list.element, meter, state, h("div", { class: "bar" }, more, h("span", { class: "muted" }, "Save all search results: ", files[0], " · ", files[1])));
}
