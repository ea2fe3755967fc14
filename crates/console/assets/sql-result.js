// The result of SELECT or PRINT: its rows as they arrive, progress, warnings, and whether it is complete.
import { ApiError, count, h, home, many, NO_RESPONSE } from "./dom.js";
import { words } from "./editor.js";
import { inline } from "./highlight.js";
import { syntax } from "./json.js";
import { resultChart } from "./sql-chart.js";
import { download } from "./sql-download.js";

/** The page keeps the first rows of a pull query, and the latest rows of a push query. */
const MAX_ROWS = 1000;
/** A chart of a pull query has further rows, up to this number of values. */
const MAX_CHART_VALUES = 50_000;
const MAX_WARNINGS = 100, REFRESH_MS = 250;
const INCOMPLETE = "The response ended early, so the result is incomplete.";

/** Reads lines as they arrive. */
async function* lines(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read().catch(() => { throw new Error(INCOMPLETE); });
    const all = (rest + (value ?? "")).split("\n");
    rest = done ? "" : all.pop();
    yield* all.filter((line) => line.trim());
    if (done) return;
  }
}

function parsed(line) {
  try { return JSON.parse(line); } catch { throw new Error(INCOMPLETE); }
}

/** Shows a warning. A push query repeats a warning with a higher count, which replaces the earlier one. */
function warn(list, text) {
  const key = text.replace(/^\d+ (\w+?)s? [^:]*/, "$1"), notice = h("p", { class: "notice warn", "data-key": key }, text);
  [...list.children].find((one) => one.dataset.key === key)?.remove();
  list.append(notice);
  if (list.children.length > MAX_WARNINGS) list.firstChild.remove();
}

async function open(body, signal) {
  const response = await fetch(home + "/api/sql/rows", { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body), signal })
    .catch(() => { throw new ApiError(NO_RESPONSE, 0); });
  if (!response.ok) throw new ApiError((await response.json().catch(() => ({}))).error ?? response.statusText, response.status);
  return lines(response);
}

const columnsIn = (header) => (header.columnLabels ?? header.columnNames).map((name, at) => ({ name, at, type: header.columnTypes?.[at] ?? "" }));

/** The columns that a query infers for a topic. */
export async function columnsOf(topic) {
  const { value } = await (await open({ statement: `SELECT * FROM \`${topic}\` LIMIT 0;` })).next();
  return columnsIn(parsed(value));
}

/** The current rows of a table, from its changes. A change whose other columns are all null deletes its row. */
function currentRows(changes, keys) {
  const rows = new Map();
  for (const row of changes) {
    const key = keys.map((at) => row[at]?.text).join("\n");
    if (row.length > keys.length && row.every((node, at) => keys.includes(at) || node.text === "null")) rows.delete(key); else rows.set(key, row);
  }
  return [...rows.values()];
}

/**
 * Runs a query with the arguments of `session`, and shows it in `place`; `signal` ends it. If its rows are the changes of a table, `keys` are the
 * names of the key columns. Returns false for a canceled pull query, and throws if the query fails.
 */
export async function queryResult(statement, session, keys, signal, place) {
  const text = words(statement).join(" "), isPrint = text.startsWith("PRINT"), isPull = !isPrint && !/\bEMIT (CHANGES|FINAL)\b/.test(text);
  const head = h("tr"), body = h("tbody"), warnings = h("div"), status = h("p", { class: "muted", role: "status" }, "Waiting for rows…");
  const progress = h("progress", { "aria-label": "Records read", hidden: true }), stopping = new AbortController();
  const stop = h("button", { type: "button", class: "small", click: () => stopping.abort() }, isPull ? "Cancel" : "Stop");
  const table = h("div", { class: "scroll", tabindex: 0 }, h("table", { class: "mono" }, h("thead", {}, head), body));
  signal.addEventListener("abort", () => stopping.abort());
  place.replaceChildren(warnings, h("div", { class: "bar outcome" }, status, stop), progress, table);

  const rows = [], file = download();
  let total = 0, names = [], counts, chart, keyColumns, awaitsSummary = false, state = "running", shown;
  function refresh() {
    const omitted = total > MAX_ROWS ? `, showing the ${isPull ? "first" : "last"} ${count(MAX_ROWS)}` : "";
    // The server does not count the records of a query that its limit ends early.
    const records = counts && (counts.recordsRead || !total) ? ` (${many(counts.recordsRead, "record")} read, ${count(counts.recordsSkipped)} skipped)` : "";
    const line = `${many(total, "row")}${omitted}, ${state === "running" && counts?.phase || state}${records}`;
    if (line === shown) return;
    status.textContent = shown = line;
    const charted = keyColumns ? currentRows(rows, keyColumns) : rows;
    const isIncomplete = keyColumns ? total > MAX_ROWS : isPull && state !== "finished", showsChanges = !isPull && keys && !keyColumns;
    chart?.update(charted, keyColumns ? charted.length : total,
      isIncomplete ? "The result is incomplete." : showsChanges && `Every change is drawn; select ${keys.join(" and ")} to draw the current rows.`);
  }
  function addRow(line) {
    if (!isPrint) file.add(line);
    const isHidden = ++total > MAX_ROWS && isPull;
    if (isHidden && (!chart || total * names.length > MAX_CHART_VALUES)) return;
    // The syntax tree keeps every digit of BIGINT and DECIMAL. A row that is too deeply nested for it appears as text.
    const nodes = isPrint ? null : syntax(line)?.entries.map(([, node]) => node);
    if (isHidden) return rows.push(nodes ?? []);
    const row = h("tr", {}, (nodes?.map((node) => inline(node, Infinity)) ?? [line]).map((value, at) => h("td", { class: /^"?-?\d[\d.:TE+-]*"?$/.test(nodes?.[at].text) && "time" }, value)));
    if (isPull) body.append(row);
    else body.prepend(row);
    if (rows.push(nodes ?? []) > MAX_ROWS) { rows.shift(); body.lastChild.remove(); }
  }
  function handle(item) {
    if (item.message) throw new ApiError(item.message, 400);
    for (const warning of item.warnings ?? []) warn(warnings, warning);
    if (item.columnNames) {
      const columns = columnsIn(item);
      names = item.columnNames;
      head.replaceChildren(...columns.map(({ name, type }) => h("th", { scope: "col" }, name, h("small", {}, ` ${type}`))));
      // ksqlDB neither announces nor sends a summary.
      awaitsSummary = isPull && item.summary === true;
      if (!isPull && keys?.every((key) => names.includes(key))) keyColumns = keys.map((key) => names.indexOf(key));
      chart = resultChart(columns, !isPull);
      if (chart) table.before(chart.element);
    } else if (item.progress) {
      counts = item.progress;
      Object.assign(progress, { hidden: false, max: counts.recordsTotal || 1, value: counts.recordsRead });
    } else if (item.summary) [counts, awaitsSummary] = [item.summary, false];
  }

  const timer = setInterval(refresh, REFRESH_MS);
  try {
    for await (const line of await open({ statement, ...session, progress: true }, stopping.signal)) {
      if (isPrint ? !line.startsWith('{"@type":"generic_error"') : line.startsWith("[")) addRow(line);
      else handle(parsed(line));
    }
    if (awaitsSummary) throw new Error(INCOMPLETE);
    // A push query also ends without an error if it is terminated, or if the server shuts down.
    const limit = Number([...statement.matchAll(/\bLIMIT\s+(\d+)/gi)].at(-1)?.[1] ?? Infinity);
    state = isPull || total >= limit ? "finished" : "ended by the server";
  } catch (error) {
    if (!stopping.signal.aborted) {
      state = "failed";
      refresh();
      throw error;
    }
    state = isPull ? "canceled" : "stopped";
    if (isPull) warn(warnings, "The query was canceled, so the result is incomplete.");
  } finally {
    clearInterval(timer);
    // Closing the connection ends the query on the server.
    stopping.abort();
    stop.remove();
    progress.remove();
  }
  refresh();
  if (state !== "canceled" && names.length) status.after(file.button(names));
  return state !== "canceled";
}
