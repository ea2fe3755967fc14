// Statements of SQL, their rows as they come, and the queries that run.
import { about, api, count, empty, failed, h, link, many, may, path, pill, repeat, table, time } from "../dom.js";
import { button, run } from "../act.js";
import { editor, statements, words } from "../editor.js";
import { jsonView } from "../highlight.js";
import { stringify } from "../json.js";
import { queryResult } from "../sql-result.js";
import { topicList } from "../sql-topics.js";
import { topology } from "../topology.js";
import { viewPlan } from "../view-plan.js";

const FIRST = "SHOW STREAMS;\n\n-- Query any topic by its name, as in SELECT COUNT(*) FROM orders\n-- Ctrl+Enter runs the statement at the cursor. Ctrl+Space shows completions.\n";

export const json = ([query]) => query == null ? "/queries" : path("queries", query);

const state = (text) => pill((text || "unknown").toLowerCase(), { RUNNING: "good", WAITING: "warn", ERROR: "bad", UNRESPONSIVE: "bad" }[text]);
const cell = (value) => value == null ? h("span", { class: "muted" }, "null") : typeof value === "object" ? stringify(value) : String(value);

const VIEW = "MATERIALIZED VIEW";
const quoted = (name) => `\`${name.replaceAll("`", "``")}\``;

const warned = ({ message }) => h("p", { class: "notice warn" }, message);

/** The result of a statement that is not a query. */
function answered(element) {
  const status = element.commandStatus, list = Object.entries(element).find(([name, value]) => Array.isArray(value) && name !== "warnings" && value.every((one) => one && typeof one === "object"));
  if (element["@type"] === "warning_entity") return warned(element);
  if (status) return h("p", { class: `notice${status.status === "ERROR" ? " error" : ""}` }, status.message);
  const explained = element.queryDescription;
  if (explained) return explained.operators ? viewPlan(explained.operators) : topology(explained.topology || explained.executionPlan);
  const described = element.sourceDescription;
  if (described) return h("div", {}, h("h3", {}, `${described.isView ? VIEW : described.type} ${described.name}`), h("p", { class: "muted" }, "Topic ", link(path("topics", described.topic), described.topic)), grid(described.fields.map((f) => ({ column: f.name, type: f.schema.type, key: f.type ?? "" }))), described.statement && h("pre", { class: "panel" }, described.statement));
  if (list?.[1].length) return grid(list[1].map(({ isView, ...one }) => isView ? { ...one, type: VIEW } : one));
  if (list) return empty(`There are no ${words(element.statementText ?? "")[1] === "MATERIALIZED" ? "materialized views" : list[0].toLowerCase()}.`);
  return jsonView(stringify(element), "Result");
}

/** A table of objects. Members that are objects themselves are left to the JSON. */
function grid(objects) {
  const names = Object.keys(objects[0]).filter((name) => typeof objects[0][name] !== "object" || Array.isArray(objects[0][name]));
  return table(names.map((name) => ({ name, value: (one) => typeof one[name] === "object" ? stringify(one[name]) : one[name], cell: (one) => Array.isArray(one[name]) ? one[name].join(", ") || "–" : cell(one[name]), class: "name" })), objects);
}

const isQuery = (statement) => ["SELECT", "WITH", "PRINT"].includes(words(statement)[0]);
const createsView = (statement) => /^(EXPLAIN )?CREATE (OR REPLACE )?MATERIALIZED VIEW\b/.test(words(statement).join(" "));

/** The place of an error in the whole text. */
function place(text, at, line, column) {
  const before = text.slice(at).split("\n").slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
  return at + before + column;
}

/** The words that the editor completes. */
const completions = ({ sources, functions }) => [
  ...sources.map(({ name, kind }) => ({ name, kind: kind.toLowerCase() })),
  ...sources.flatMap(({ name, columns }) => columns.map((column) => ({ name: column.name, kind: `${column.type.toLowerCase()} of ${name}` }))),
  ...functions.map((name) => ({ name, kind: "function" })),
];

/** The streams, tables and views. `select` runs a statement; false if the user may not. */
function sourceTable(sources, select) {
  const columns = (s) => h("details", {}, h("summary", {}, many(s.columns.length, "column")),
    s.columns.map((column) => h("div", { class: "mono" }, column.name, " ", h("span", { class: "t-word" }, column.type, column.key && " KEY"))));
  const preview = (s) => h("button", { type: "button", class: "small", "aria-label": `Query ${s.name}`, click: () => select(`SELECT * FROM ${quoted(s.name)}${s.kind === VIEW ? "" : " EMIT CHANGES"} LIMIT 20;`) }, "Query");
  const name = (s) => s.kind === VIEW && s.written_by.length ? link(path("sql", s.written_by[0]), s.name) : s.name;
  return !sources.length ? empty("There are no streams, tables or views. SELECT reads a topic without one, and CREATE STREAM declares one.") : table([
    { name: "Name", value: (s) => s.name, cell: (s) => [name(s), s.errors && h("div", { class: "bad" }, s.errors)], class: "name" }, { name: "Type", value: (s) => s.kind, cell: (s) => pill(s.kind.toLowerCase()) },
    { name: "Topic", value: (s) => s.topic, cell: (s) => link(path("topics", s.topic), s.topic), class: "name" }, { name: "Format", value: (s) => s.value_format, wide: true },
    { name: "Columns", value: (s) => s.columns.map((column) => column.name).join(" "), cell: columns }, ...(select ? [{ name: "Actions", cell: preview }] : []),
  ], sources, { filter: "Filter streams, tables and views" });
}

/** The editor and its results. `names()` returns the completions, and `changed()` follows a statement that is not a query. */
function workshop(signal, names, changed) {
  const output = h("div", { class: "results" });
  let stopping = new AbortController(), typing, checked = 0;
  signal.addEventListener("abort", () => stopping.abort());
  const from = h("select", { "aria-label": "Start position for new queries" }, h("option", { value: "earliest" }, "From the first record"), h("option", { value: "latest" }, "New records only"));
  // A view always reads from the first record, and refuses another start position.
  const set = (statement) => ({ "auto.offset.reset": createsView(statement) ? "earliest" : from.value });
  const current = () => {
    const all = statements(input.text.value), at = input.text.selectionStart;
    return all.findLast(([start]) => start <= at) ?? all[0];
  };
  const failure = (error, start, text) => {
    const [, line, column] = /line (\d+):(\d+)/.exec(error.message) ?? [];
    if (line) input.mark({ at: place(input.text.value, start, Number(line), Number(column)), message: error.message });
    return h("div", {}, h("pre", { class: "muted" }, text), failed(error));
  };
  async function execute(all) {
    stopping.abort();
    stopping = new AbortController();
    const { signal } = stopping;
    output.replaceChildren();
    sessionStorage.setItem("sql", input.text.value);
    for (const [start, text] of all) {
      const section = h("section", { "aria-label": text.slice(0, 60) });
      output.append(section);
      try {
        if (isQuery(text)) {
          if (!await queryResult(text, set(text), signal, section)) return;
        } else section.replaceChildren(...(await run("run_sql", { statements: text, set: set(text) })).flatMap((element) => [...(element.warnings ?? []).map(warned), answered(element)]));
        if (!isQuery(text)) changed();
        if (!section.childNodes.length) section.append(h("p", { class: "notice" }, "Done."));
      } catch (error) { section.replaceChildren(failure(error, start, text)); return; }
      if (signal.aborted) return;
    }
  }
  /** Checks the statement at the cursor after a pause in typing. */
  const check = () => {
    clearTimeout(typing);
    typing = setTimeout(async () => {
      const [start, text] = current() ?? [], mine = ++checked;
      if (!text?.endsWith(";")) return;
      const found = await run("check_sql", { statement: text }).catch(() => null);
      if (mine === checked && found && !found.valid && input.text.value.includes(text)) input.mark({ at: found.line ? place(input.text.value, start, found.line, found.column) : start, message: found.message });
    }, 600);
  };
  const input = editor({ value: sessionStorage.getItem("sql") ?? FIRST, names, changed: check, run: () => current() && execute([current()]) });
  const go = h("button", { type: "button", class: "main", click: () => current() && execute([current()]) }, "Run"), all = h("button", { type: "button", click: () => execute(statements(input.text.value)) }, "Run all");
  const select = (statement) => {
    input.text.value = `${input.text.value.trimEnd()}\n${statement}`;
    input.text.dispatchEvent(new Event("input"));
    input.text.focus();
    execute([[input.text.value.length - statement.length, statement]]);
  };
  return { select, output, editor: h("div", {}, input.element, h("div", { class: "bar" }, go, all, from)) };
}

function queries(signal) {
  const list = h("div"), trouble = h("div"), small = (q, text, name, options) => {
    const one = button(text, name, { query: q.query }, options);
    if (one) { one.className = "small"; one.setAttribute("aria-label", `${text} ${q.query}`); }
    return one;
  };
  repeat(signal, 10, async () => {
    const all = await api("/queries");
    list.replaceChildren(all.length ? table([
      { name: "Query", value: (q) => q.query, cell: (q) => q.type === "PUSH" ? q.query : link(path("sql", q.query), q.query), class: "name" }, { name: "State", value: (q) => q.state, cell: (q) => [state(q.state), q.restored_percent != null && ` restoring ${q.restored_percent}%`, q.history_percent != null && ` catching up ${q.history_percent}%`] },
      { name: "Writes", value: (q) => q.topics.join(", "), cell: (q) => q.topics.length ? q.topics.map((topic) => link(path("topics", topic), topic)) : "–", class: "name", wide: true },
      { name: "Statement", value: (q) => q.statement, cell: (q) => h("span", { class: "mono clip", title: q.statement }, q.statement), wide: true },
      ...(!["pause_query", "resume_query", "terminate_query"].some((name) => may(name)) ? [] : [{ name: "Actions", cell: (q) => q.type !== "PUSH" && h("div", { class: "buttons" }, q.state === "PAUSED" || q.state === "STOPPED" ? small(q, "Resume", "resume_query") : small(q, "Pause", "pause_query"), small(q, "Terminate", "terminate_query", { danger: true })) }]),
    ], all) : empty("No queries are running. CREATE STREAM … AS SELECT starts one that writes its results to a topic."));
  }, { trouble });
  return [h("h2", {}, "Running queries"), trouble, list];
}

/** The late records and the watermark of a query with windows. */
function eventTime({ late_records, watermark_ms, watermark_held_by: held }) {
  const watermark = watermark_ms == null ? "none yet" : time(watermark_ms);
  return [
    late_records != null && h("p", {}, `Late records: ${count(late_records)}`),
    (watermark_ms != null || held) && h("p", {}, `Watermark: ${watermark}`, held && [`, held back by partition ${held.partition} of `, link(path("topics", held.topic), held.topic)]),
  ];
}

/** Warnings that the page of a query already shows in another form. */
const SHOWN_ELSEWHERE = ["query_failed", "query_waiting", "query_restoring", "view_catching_up"];

const toList = () => document.dispatchEvent(new CustomEvent("go", { detail: "/sql" }));
const dropView = (name) => button("Drop view", "run_sql", { statements: `DROP ${VIEW} ${quoted(name)};` }, {
  danger: true, type: name, title: `Drop ${name}`, description: "Terminates the view's query, and deletes its state and its topic.", fields: { set: null }, done: toList,
});

async function query(id) {
  const found = await api(path("queries", id));
  const { sources } = await api("/sql?errors=1").catch(() => ({ sources: [] }));
  const skipped = sources.filter((s) => s.errors && s.read_by.includes(id)).map((s) => h("p", { class: "notice warn" }, `The queries that read ${s.name} report ${s.errors}. See the processing log.`));
  const list = (title, names) => names?.length > 0 && h("p", {}, `${title}: ${names.join(", ")}`);
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, id, h("small", {}, found.operators && "materialized view, ", (found.state ?? "").toLowerCase())), h("div", { class: "buttons" },
    found.state === "PAUSED" ? button("Resume", "resume_query", { query: id }) : button("Pause", "pause_query", { query: id }), button("Terminate", "terminate_query", { query: id }, { danger: true, type: id, done: toList }), found.operators && dropView(found.sinks[0]))),
  (found.errors ?? []).map((error) => failed(new Error(error.errorMessage))), skipped,
  (found.warnings ?? []).filter(({ code }) => !SHOWN_ELSEWHERE.includes(code)).map(({ message }) => h("p", { class: "notice warn" }, message)),
  found.restored_percent != null && h("p", { class: "notice warn" }, `The query is restoring its state: ${found.restored_percent}% done.`),
  found.history_percent != null && h("p", { class: "notice warn" }, `The view has processed ${found.history_percent}% of the records that existed at its creation, so its rows are incomplete.`),
  h("pre", { class: "panel" }, found.statement), list("Reads", found.sources), list("Writes", found.sinks), found.group && h("p", {}, "Group: ", link(path("groups", found.group), found.group)),
  eventTime(found), found.operators
    ? [h("h2", {}, "Plan"), viewPlan(found.operators), h("details", {}, h("summary", {}, "Topology"), topology(found.topology ?? ""))]
    : [h("h2", {}, "Topology"), topology(found.topology ?? ""), h("details", {}, h("summary", {}, "Plan"), h("pre", {}, found.plan))]);
}

export async function show([id], signal) {
  const known = await about();
  if (!known.sql) return h("div", {}, h("h1", {}, "SQL"), empty("No SQL server is configured. Use `ottla console --sql-server URL`, or set ottla.sql.listener on the node."));
  if (id != null) return query(id);
  const sources = h("div"), inferred = new Map();
  let names = [], requests = 0;
  async function load() {
    const mine = ++requests;
    try {
      const found = await api("/sql?errors=1");
      if (mine !== requests) return;
      names = completions(found);
      sources.replaceChildren(sourceTable(found.sources, may("select_rows") && input.select));
    } catch (error) { sources.replaceChildren(failed(error)); }
  }
  const input = (may("select_rows") || may("run_sql")) && workshop(signal, () => [...names, ...[...inferred.values()].flat()], load);
  const learn = (name, columns) => inferred.set(name, completions({ sources: [{ name, kind: "topic", columns }], functions: [] }));
  load();
  // An import continues here. The statement is not in the address, so that no link can run one.
  const next = sessionStorage.getItem("sql-next");
  sessionStorage.removeItem("sql-next");
  if (next && input) input.select(next);
  const topics = may("select_rows") && may("list_topics")
    && h("section", { "aria-label": "Topics" }, topicList(input.select, learn));
  return h("div", {}, h("h1", {}, "SQL"), input && [h("div", { class: "workshop" }, input.editor, topics), input.output],
    may("list_sql_names") && [h("h2", {}, "Streams, tables and views"), sources], queries(signal));
}
