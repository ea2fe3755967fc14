// An editor for SQL with colours, completion, and marks at errors. The text is in an ordinary text area.
import { h } from "./dom.js";

const WORDS = `ADD ALL ALTER AND AS ASC ASSERT AVG BEGINNING BETWEEN BY CASE CAST CHANGES COLUMNS COUNT CREATE CONNECTOR DEFINE DELETE DESC DESCRIBE DISTINCT DROP ELSE EMIT END EXISTS EXPLAIN EXTENDED EXTRACT FILTER FINAL
FROM FULL GRACE GROUP HAVING HEADER HEADERS HOPPING IF ILIKE IN INNER INSERT INTERVAL INTO IS JOIN KEY LEFT LIKE LIMIT MAX MIN NOT NULL NULLS OFFSET ON OR ORDER OUTER PARTITION PARTITIONS PAUSE PERIOD PRIMARY PRINT PROPERTIES QUERIES
QUERY REPLACE RESUME RETENTION RIGHT SELECT SESSION SET SHOW SINK SIZE SOURCE STREAM STREAMS SUM TABLE TABLES TERMINATE THEN TOPIC TOPICS TUMBLING TYPE TYPES UNSET VALUES WHEN WHERE WINDOW WITH WITHIN
CROSS CURRENT FOLLOWING MATERIALIZED OVER PRECEDING QUALIFY RANGE ROW ROWS UNBOUNDED UNION USING VIEW VIEWS
ARRAY BIGINT BOOLEAN BYTES DATE DECIMAL DOUBLE INT INTEGER MAP STRING STRUCT TIME TIMESTAMP VARCHAR`.split(/\s+/);
const KEYWORDS = new Set(WORDS);
const TOKENS = /(--[^\n]*|\/\*[\s\S]*?(?:\*\/|$))|('(?:[^']|'')*(?:'|$))|(`[^`]*(?:`|$)|"[^"]*(?:"|$))|(\b\d+(?:\.\d+)?\b)|([A-Za-z_]\w*)|([\s\S])/g;

/** The unquoted words of a statement in upper case, without comments and strings. */
export const words = (text) => [...text.matchAll(TOKENS)].flatMap((token) => token[5]?.toUpperCase() ?? []);

/** The words, strings and symbols of a statement, as they are written. */
export const tokens = (text) => [...text.matchAll(TOKENS)].filter(([all, comment]) => !comment && all.trim()).map(([all]) => all);

/** Statements with the place where each begins. A semicolon in a text or a comment does not end a statement. */
export function statements(text) {
  const all = [];
  let start = 0;
  for (const token of text.matchAll(TOKENS)) if (token[6] === ";") { all.push([start, text.slice(start, token.index + 1)]); start = token.index + 1; }
  if (text.slice(start).trim()) all.push([start, text.slice(start)]);
  return all.map(([at, one]) => [at + one.length - one.trimStart().length, one.trim()]).filter(([, one]) => one.replace(/--[^\n]*/g, "").trim() !== "" && one !== ";");
}

/** The text as coloured pieces, with a mark under the error. */
function coloured(text, error) {
  const pieces = [];
  for (const token of text.matchAll(TOKENS)) {
    const [all, comment, string, quoted, number, word] = token;
    const kind = comment ? "comment" : string ? "string" : number ? "number" : word && KEYWORDS.has(word.toUpperCase()) ? "word" : quoted ? "quoted" : null;
    const isWrong = error && token.index <= error.at && error.at < token.index + all.length;
    pieces.push(kind || isWrong ? h("span", { class: [kind, isWrong && "wrong"].filter(Boolean).join(" ") }, all) : all);
  }
  return [...pieces, "\n"];
}

/**
 * Returns the editor's element, its text area, and `mark(error)`, whose `at` is a place in the text. `names()` are the names that can be completed:
 * [{name, kind}]. `changed` is called when somebody has typed, `run` for Ctrl+Enter.
 */
export function editor({ value = "", names, changed, run }) {
  const back = h("pre", { "aria-hidden": "true" }), message = h("p", { class: "bad", id: "sql-error", role: "status" });
  const choices = h("ul", { id: "choices", role: "listbox", "aria-label": "Completions", hidden: true });
  const text = h("textarea", {
    "aria-label": "SQL statements", spellcheck: "false", autocomplete: "off", autocapitalize: "none", "aria-describedby": "sql-error", "aria-autocomplete": "list", "aria-controls": "choices", "data-search": true,
    input() { mark(null); offer(); changed?.(); }, scroll: () => align(), blur: () => setTimeout(close, 150), click: close, keydown,
  });
  text.value = value;
  // Enter starts a line, unless the user has asked for the completions or has moved to one.
  let offered = [], chosen = 0, isChoosing = false, wrong = null;
  const align = () => { back.scrollTop = text.scrollTop; back.scrollLeft = text.scrollLeft; };
  const draw = () => { back.replaceChildren(...coloured(text.value, wrong)); align(); };
  function mark(error) {
    wrong = error;
    message.textContent = error?.message ?? "";
    text.toggleAttribute("aria-invalid", !!error);
    draw();
  }
  function close() { choices.hidden = true; text.removeAttribute("aria-activedescendant"); offered = []; }

  /** The word before the caret, and the names that continue it. */
  function offer(isAsked) {
    const before = text.value.slice(0, text.selectionStart), word = /[A-Za-z_][\w.]*$/.exec(before)?.[0] ?? "";
    if (!word && !isAsked) return close();
    const start = word.toUpperCase(), all = [...names(), ...WORDS.map((name) => ({ name, kind: "" }))];
    offered = all.filter(({ name }, i) => name.toUpperCase().startsWith(start) && name.toUpperCase() !== start && all.findIndex((one) => one.name === name) === i).slice(0, 12);
    if (!offered.length) return close();
    [chosen, isChoosing] = [0, !!isAsked];
    const lines = before.split("\n"), style = getComputedStyle(text), line = parseFloat(style.lineHeight), probe = h("span", { class: "probe" }, "0".repeat(20));
    back.append(probe);
    const letter = probe.getBoundingClientRect().width / 20;
    probe.remove();
    choices.style.left = `${Math.min(text.clientWidth - 220, 10 + (lines.at(-1).length - word.length) * letter - text.scrollLeft)}px`;
    choices.style.top = `${12 + lines.length * line - text.scrollTop}px`;
    choices.hidden = false;
    show(word);
  }
  function show(word) {
    choices.replaceChildren(...offered.map(({ name, kind }, i) => h("li", { id: `choice-${i}`, role: "option", "aria-selected": String(isChoosing && i === chosen), mousedown(event) { event.preventDefault(); take(i, word); } }, name, h("small", {}, kind))));
    if (isChoosing) text.setAttribute("aria-activedescendant", `choice-${chosen}`); else text.removeAttribute("aria-activedescendant");
  }
  function take(i) {
    const at = text.selectionStart, word = /[A-Za-z_][\w.]*$/.exec(text.value.slice(0, at))?.[0] ?? "";
    text.setRangeText(offered[i].name, at - word.length, at, "end");
    close();
    mark(null);
    changed?.();
  }
  function keydown(event) {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) { event.preventDefault(); close(); run?.(); return; }
    if (event.key === " " && event.ctrlKey) { event.preventDefault(); offer(true); return; }
    if (choices.hidden) return;
    if (event.key === "ArrowDown" || event.key === "ArrowUp") {
      event.preventDefault();
      if (isChoosing || event.key === "ArrowUp") chosen = (chosen + (event.key === "ArrowDown" ? 1 : offered.length - 1)) % offered.length;
      isChoosing = true;
      show();
    } else if (event.key === "Enter" && isChoosing || event.key === "Tab" && !event.shiftKey) { event.preventDefault(); take(chosen); }
    else if (["ArrowLeft", "ArrowRight", "Home", "End"].includes(event.key)) close();
    else if (event.key === "Escape") { event.preventDefault(); close(); }
  }
  draw();
  return { element: h("div", {}, h("div", { class: "editor" }, back, text, choices), message), text, mark, draw };
}
