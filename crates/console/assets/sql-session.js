// What SET and DEFINE say, and the text of the editor. The server keeps nothing between statements, so the tab does.
import { h, home } from "./dom.js";
import { tokens, words } from "./editor.js";

export const START = "auto.offset.reset";

/** Reads and writes a value of this tab and cluster. A full storage loses it only when the document is loaded again. */
export function kept(name, initial) {
  const key = `${home}/sql/${name}`;
  let value = JSON.parse(sessionStorage.getItem(key)) ?? initial;
  return {
    get: () => value,
    set(next) {
      value = next;
      try { sessionStorage.setItem(key, JSON.stringify(next)); } catch { sessionStorage.removeItem(key); }
    },
  };
}

const state = kept("session", { set: {}, variables: {} });

/** The arguments that give a statement the properties and variables of the session. */
export const session = state.get;

/** Sets a property or a variable, or removes it if `value` is undefined. The names of variables have no case. */
export function assign(kind, name, value) {
  const isSame = (known) => kind === "set" ? known === name : known.toUpperCase() === name.toUpperCase();
  const others = Object.entries(session()[kind]).filter(([known]) => !isSame(known));
  state.set({ ...session(), [kind]: Object.fromEntries(value === undefined ? others : [...others, [name, value]]) });
}

/** The value of a string literal, with its variables replaced. */
const textOf = (literal) => literal.slice(1, -1).replaceAll("''", "'").replace(/\$\{(\w+)\}/g,
  (all, name) => Object.entries(session().variables).find(([known]) => known.toUpperCase() === name.toUpperCase())?.[1] ?? all);

/** What each statement of the session changes, and whether it has a value. */
const VERBS = new Map([["SET", ["set", true]], ["UNSET", ["set"]], ["DEFINE", ["variables", true]], ["UNDEFINE", ["variables"]]]);

export const isOfSession = (statement) => VERBS.has(words(statement)[0]);

/** Applies a statement of the session that the server has accepted. Returns a sentence about it. */
export function remember(statement) {
  const [verb, subject, , literal] = tokens(statement), [kind, sets] = VERBS.get(verb.toUpperCase()), name = kind === "set" ? textOf(subject) : subject;
  assign(kind, name, sets && textOf(literal));
  return `${kind === "set" ? "Property" : "Variable"} ${name} is ${sets ? "set for the later statements in this tab" : "no longer set"}.`;
}

/** The properties and variables, each with a button that removes it and calls `changed`. The start position has its own control. */
export const sessionList = (changed) => Object.entries(session()).flatMap(([kind, all]) => Object.entries(all).filter(([name]) => name !== START).map(([name, value]) =>
  h("li", { class: "mono" }, `${kind === "set" ? name : `\${${name}}`} = ${value} `,
    h("button", { type: "button", class: "small", "aria-label": `Remove ${name}`, click() { assign(kind, name); changed(); } }, "×"))));
