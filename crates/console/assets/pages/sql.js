// Statements of SQL, their rows as they come, and the queries that run.
import { about, api, count, empty, failed, go, h, link, many, may, path, pill, table, time } from "../dom.js";
import { button, run } from "../act.js";
import { editor, statements, tokens, words } from "../editor.js";
import { jsonView } from "../highlight.js";
import { stringify } from "../json.js";
import { keepFresh } from "../live.js";
import { queryResult } from "../sql-result.js";
import { assign, isOfSession, kept, remember, session, sessionList, START } from "../sql-session.js";
import { topicList } from "../sql-topics.js";
import { topology } from "../topology.js";
import { viewPlan } from "../view-plan.js";

const FIRST = "SHOW STREAMS;\n\n-- Query any topic by its name, as in SELECT COUNT(*) FROM orders\n-- Ctrl+Enter runs the statement at the cursor. Ctrl+Space shows completions, and Tab accepts one.\n";
const draft = kept("text", FIRST);

export const json = ([query, view]) => view != null ? "/sql" : query == null ? "/queries" : path("queries", query);

const state = (text) => pill((text || "unknown").toLowerCase(), { RUNNING: "good", WAITING: "warn", ERROR: "bad", UNRESPONSIVE: "bad" }[text]);
const isHalted = (state) => state === "PAUSED" || state === "STOPPED";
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

/** A name as the server compares it. */
const nameOf = (token) => /^[`"]/.test(token) ? token.slice(1, -1).replaceAll(token[0] + token[0], token[0]) : token.toUpperCase();

/** The key columns of a query whose rows are the changes of a table: those of its GROUP BY, or of its only source. */
function keysOf(statement, sources) {
  const all = tokens(statement), at = (word) => all.findIndex((token) => token.toUpperCase() === word);
  if (at("JOIN") >= 0 || at("WINDOW") >= 0) return null;
  if (at("GROUP") >= 0) {
    const grouping = all.slice(at("GROUP") + 2, [at("HAVING"), at("EMIT")].find((end) => end >= 0));
    return grouping.every((token, i) => (token === ",") === (i % 2 === 1)) ? grouping.filter((token) => token !== ",").map(nameOf) : null;
  }
  const source = sources.find(({ name, kind }) => kind !== "STREAM" && name === nameOf(all[at("FROM") + 1] ?? ""));
  return source?.columns.filter((column) => column.key).map((column) => column.name);
}

/** The server adds the errors of a query to each of its sources, whichever has caused them, so they are shown with the query. */
const ERRORS = /^processing errors: (\d+)\n?/;
const warningsOf = (source) => (source.errors ?? "").replace(ERRORS, "");

/** The number of processing errors of a query, in words. It is an upper bound if all its sources have other readers too. */
function errorsOf(id, sources) {
  const own = sources.filter((source) => source.read_by.includes(id)), most = Math.min(...own.map((source) => Number(ERRORS.exec(source.errors ?? "")?.[1] ?? 0)));
  return own.length > 0 && most > 0 && (own.some((source) => source.read_by.length === 1) ? "" : "up to ") + many(most, "processing error");
}

/** The streams, tables and views. `select` runs a statement; false if the user may not. */
function sourceTable(select) {
  const columns = (s) => h("details", { "data-name": s.name }, h("summary", {}, many(s.columns.length, "column")),
    s.columns.map((column) => h("div", { class: "mono" }, column.name, " ", h("span", { class: "t-word" }, column.type, column.key && " KEY"))));
  const preview = (s) => h("button", { type: "button", class: "small", "data-once": true, "aria-label": `Query ${s.name}`, click: () => select(`SELECT * FROM ${quoted(s.name)}${s.kind === VIEW ? "" : " EMIT CHANGES"} LIMIT 20;`) }, "Query");
  const name = (s) => s.kind !== VIEW ? s.name : s.written_by.length ? link(path("sql", s.written_by[0]), s.name) : [link(path("sql", "views", s.name), s.name), " ", pill("terminated", "warn")];
  return table([
    { name: "Name", value: (s) => s.name, cell: (s) => [name(s), warningsOf(s) && h("div", { class: "bad" }, warningsOf(s))], class: "name" }, { name: "Type", value: (s) => s.kind, cell: (s) => pill(s.kind.toLowerCase()) },
    { name: "Topic", value: (s) => s.topic, cell: (s) => link(path("topics", s.topic), s.topic), class: "name" }, { name: "Format", value: (s) => s.value_format, wide: true },
    { name: "Columns", value: (s) => s.columns.map((column) => column.name).join(" "), cell: columns }, ...(select ? [{ name: "Actions", cell: preview }] : []),
  ], [], { filter: "Filter streams, tables and views", start: empty("SELECT reads a topic without a stream or table, and CREATE STREAM declares one.") });
}

/** The editor and its results. `names()` returns the completions, `sources()` the sources, and `changed()` follows a statement that is not a query. */
function workshop(signal, names, sources, changed) {
  const output = h("div", { class: "results" }), assigned = h("ul", { class: "subjects", "aria-label": "Properties and variables of this tab" });
  let stopping = new AbortController(), typing, checked = 0, isChanging = false;
  signal.addEventListener("abort", () => stopping.abort());
  const from = h("select", { "aria-label": "Start position for new queries", change: () => assign("set", START, from.value) },
    h("option", { value: "earliest" }, "From the first record"), h("option", { value: "latest" }, "New records only"));
  function showSession() {
    from.value = session().set[START]?.toLowerCase() === "latest" ? "latest" : "earliest";
    assigned.replaceChildren(...sessionList(showSession));
  }
  // A view always reads from the first record, and refuses another start position.
  const sessionOf = (statement) => ({ ...session(), set: { [START]: "earliest", ...session().set, ...createsView(statement) && { [START]: "earliest" } } });
  const current = () => {
    const all = statements(input.text.value), at = input.text.selectionStart;
    return all.findLast(([start]) => start <= at) ?? all[0];
  };
  const failure = (error, start, text) => {
    const [, line, column] = /line (\d+):(\d+)/.exec(error.message) ?? [];
    if (line && input.text.value.startsWith(text, start)) input.mark({ at: place(input.text.value, start, Number(line), Number(column)), message: error.message });
    return h("div", {}, h("pre", { class: "muted" }, text), failed(error));
  };
  async function change(text, section) {
    isChanging = true;
    const elements = await run("run_sql", { statements: text, ...sessionOf(text) }).finally(() => { isChanging = false; });
    section.append(...elements.flatMap((element) => [...(element.warnings ?? []).map(warned), answered(element)]));
    changed();
    if (!section.childNodes.length) section.append(h("p", { class: "notice" }, "Done."));
  }
  /** Running the statement also validates a property, but a user who only reads can have its syntax checked. */
  async function changeSession(text, section) {
    const { variables } = session();
    const found = await (may("run_sql") ? run("run_sql", { statements: text, variables }) : run("check_sql", { statement: text, variables }));
    if (found.valid === false) throw new Error(found.message);
    section.append(h("p", { class: "notice" }, remember(text)));
    showSession();
  }
  async function execute(all) {
    // A query can be replaced by the next one, but a statement such as INSERT would run twice.
    if (isChanging) return;
    stopping.abort();
    stopping = new AbortController();
    const { signal } = stopping;
    output.replaceChildren();
    clearTimeout(typing);
    checked++;
    input.mark(null);
    for (const [start, text] of all) {
      const section = h("section", { "aria-label": text.slice(0, 60) });
      output.append(section);
      try {
        if (!isQuery(text)) await (isOfSession(text) ? changeSession : change)(text, section);
        else if (!await queryResult(text, sessionOf(text), keysOf(text, sources()), signal, section)) return;
      } catch (error) {
        // The rows that have arrived stay.
        if (!section.querySelector("tbody tr")) section.replaceChildren();
        section.prepend(failure(error, start, text));
        return;
      }
      if (signal.aborted) return;
    }
  }
  /** Keeps the text, and checks the statement at the cursor after a pause in typing. */
  function edited() {
    const mine = ++checked;
    draft.set(input.text.value);
    clearTimeout(typing);
    typing = setTimeout(async () => {
      const [start, text] = current() ?? [];
      if (!text?.endsWith(";")) return;
      const found = await run("check_sql", { statement: text, variables: session().variables }).catch(() => null);
      if (mine === checked && found && !found.valid) input.mark({ at: found.line ? place(input.text.value, start, found.line, found.column) : start, message: found.message });
    }, 600);
  }
  const runCurrent = () => current() && execute([current()]), input = editor({ value: draft.get(), names, changed: edited, run: runCurrent });
  const select = (statement) => {
    input.text.value = `${input.text.value.trimEnd()}\n${statement}`;
    input.text.dispatchEvent(new Event("input"));
    input.text.focus();
    execute([[input.text.value.length - statement.length, statement]]);
  };
  showSession();
  return { select, output, editor: h("div", {}, input.element, h("div", { class: "bar" }, h("button", { type: "button", class: "main", click: runCurrent }, "Run"),
    h("button", { type: "button", "data-once": true, click: () => execute(statements(input.text.value)) }, "Run all"), from), assigned) };
}

/** The running queries. `changed()` follows an action, and leaves the editor and its results as they are. */
function queryTable(changed) {
  const small = (q, text, name, options) => {
    const one = button(text, name, { query: q.query }, { ...options, done: changed });
    if (one) { one.className = "small"; one.setAttribute("aria-label", `${text} ${q.query}`); }
    return one;
  };
  const actions = (q) => h("div", { class: "buttons" }, q.type !== "PUSH" && (isHalted(q.state) ? small(q, "Resume", "resume_query") : small(q, "Pause", "pause_query")),
    small(q, "Terminate", "terminate_query", { danger: true, type: q.type === "PUSH" ? undefined : q.query }));
  return table([
    { name: "Query", value: (q) => q.query, cell: (q) => q.type === "PUSH" ? q.query : link(path("sql", q.query), q.query), class: "name" }, { name: "State", value: (q) => q.state, cell: (q) => [state(q.state), q.restored_percent != null && ` restoring ${q.restored_percent}%`, q.history_percent != null && ` catching up ${q.history_percent}%`, q.errors && [" ", pill(q.errors, "warn")]] },
    { name: "Writes", value: (q) => q.topics.join(", "), cell: (q) => q.topics.length ? q.topics.map((topic) => link(path("topics", topic), topic)) : "–", class: "name", wide: true },
    { name: "Statement", value: (q) => q.statement, cell: (q) => h("span", { class: "mono clip", title: q.statement }, q.statement), wide: true },
    ...["pause_query", "resume_query", "terminate_query"].some((name) => may(name)) ? [{ name: "Actions", cell: actions }] : [],
  ], [], { start: empty("CREATE STREAM … AS SELECT starts a query that writes its results to a topic.") });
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

const toList = () => go("/sql");
const dropView = (name) => button("Drop view", "run_sql", { statements: `DROP ${VIEW} ${quoted(name)};` }, {
  danger: true, type: name, title: `Drop ${name}`, description: "Terminates the view's query, and deletes its state and its topic.", fields: { set: null, variables: null }, done: toList,
});

/** A view whose query was terminated. The server no longer has its plan. */
async function terminatedView(name) {
  const view = (await api("/sql")).sources.find((source) => source.kind === VIEW && source.name === name);
  if (!view) return empty(`There is no materialized view ${name}.`);
  if (view.written_by.length) return query(view.written_by[0]);
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, name, h("small", {}, "materialized view, terminated")), dropView(name)),
    h("p", { class: "notice warn" }, "The view's query was terminated, so its rows are no longer updated; drop the view and create it again to restart it."),
    h("pre", { class: "panel" }, view.statement), h("p", {}, "Topic: ", link(path("topics", view.topic), view.topic)));
}

async function query(id) {
  const [found, { sources }] = await Promise.all([api(path("queries", id)), api("/sql?errors=1").catch(() => ({ sources: [] }))]), errors = errorsOf(id, sources);
  const list = (title, names) => names?.length > 0 && h("p", {}, `${title}: ${names.join(", ")}`);
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, id, h("small", {}, found.operators && "materialized view, ", (found.state ?? "").toLowerCase())), h("div", { class: "buttons" },
    isHalted(found.state) ? button("Resume", "resume_query", { query: id }) : button("Pause", "pause_query", { query: id }), button("Terminate", "terminate_query", { query: id }, { danger: true, type: id, done: toList }), found.operators && dropView(found.sinks[0]))),
  (found.errors ?? []).map((error) => failed(new Error(error.errorMessage))),
  errors && h("p", { class: "notice warn" }, `The query has had ${errors}, such as a record that it could not read; the log of the SQL server has the causes.`),
  (found.warnings ?? []).filter(({ code }) => !SHOWN_ELSEWHERE.includes(code)).map(({ message }) => h("p", { class: "notice warn" }, message)),
  found.restored_percent != null && h("p", { class: "notice warn" }, `The query is restoring its state: ${found.restored_percent}% done.`),
  found.history_percent != null && h("p", { class: "notice warn" }, `The view has processed ${found.history_percent}% of the records that existed at its creation, so its rows are incomplete.`),
  h("pre", { class: "panel" }, found.statement), list("Reads", found.sources), list("Writes", found.sinks), found.group && h("p", {}, "Group: ", link(path("groups", found.group), found.group)),
  eventTime(found), found.operators
    ? [h("h2", {}, "Plan"), viewPlan(found.operators), h("details", {}, h("summary", {}, "Topology"), topology(found.topology ?? ""))]
    : [h("h2", {}, "Topology"), topology(found.topology ?? ""), h("details", {}, h("summary", {}, "Plan"), h("pre", {}, found.plan))]);
}

export async function show([id, view], signal) {
  const known = await about();
  if (!known.sql) return h("div", {}, h("h1", {}, "SQL"), empty("No SQL server is configured. Use `ottla console --sql-server URL`, or set ottla.sql.listener on the node."));
  if (id != null) return id === "views" && view != null ? terminatedView(view) : query(id);
  const inferred = new Map();
  let found = { sources: [], functions: [] }, requests = 0;
  async function refresh() {
    const mine = ++requests, [names, all] = await Promise.all([may("list_sql_names") ? api("/sql?errors=1") : found, api("/queries")]);
    if (mine !== requests) return;
    found = names;
    sources.update(found.sources);
    queries.update(all.map((one) => ({ ...one, errors: errorsOf(one.query, found.sources) })));
    lists.hidden = false;
  }
  const trouble = keepFresh(refresh, signal), load = () => refresh().catch((error) => trouble.replaceChildren(failed(error)));
  const input = (may("select_rows") || may("run_sql"))
    && workshop(signal, () => [...completions(found), ...[...inferred.values()].flat()], () => found.sources, () => { load(); if (topics) topics.load(); });
  const learn = (name, columns) => inferred.set(name, completions({ sources: [{ name, kind: "topic", columns }], functions: [] }));
  const sources = sourceTable(may("select_rows") && input.select), queries = queryTable(load);
  const lists = h("div", { hidden: true }, may("list_sql_names") && [h("h2", {}, "Streams, tables and views"), sources], h("h2", {}, "Running queries"), queries);
  const topics = may("select_rows") && may("list_topics") && topicList(input.select, learn);
  load();
  // An import continues here. The statement is not in the address, so that no link can run one.
  const next = sessionStorage.getItem("sql-next");
  sessionStorage.removeItem("sql-next");
  if (next && input) input.select(next);
  return h("div", {}, h("h1", {}, "SQL"),
    input && [h("div", { class: "workshop" }, input.editor, topics && h("section", { "aria-label": "Topics" }, topics.element)), input.output], trouble, lists);
}
