// The dialog that finds topics, groups, schemas, connectors, queries and pages by name.
import { api, count, h, inWords, may, path } from "./dom.js";
import { isInternal, label } from "./names.js";
import { PAGES } from "./pages.js";

const TYPING_MS = 150, TIMEOUT_MS = 8_000, MAX_TEXT = 255;
/** Names shown for each kind at first, and after "Show more". */
const LIMIT = 5, MAX_LIMIT = 50;
/** The kinds of the API, with their headings and the first part of their addresses. */
const KINDS = {
  topics: ["Topics", "topics"],
  groups: ["Groups", "groups"],
  schemas: ["Schemas", "schemas"],
  connectors: ["Connectors", "connectors"],
  queries: ["Queries", "sql"],
};

/** A name with the first occurrence of the text marked. */
function marked(name, text) {
  const at = name.toLowerCase().indexOf(text.toLowerCase()), end = at + text.length;
  return at < 0 || !text ? name : [name.slice(0, at), h("mark", {}, name.slice(at, end)), name.slice(end)];
}

/** Searches one kind. A failure becomes a result that says why the kind was not searched. */
async function searchKind(kind, contains, limit, signal) {
  const failure = (reason) => ({ names: [], total: 0, not_searched: reason });
  if (!may("search_names")) return failure("your roles do not allow it");
  const options = { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) };
  return api(`/search?${new URLSearchParams({ contains, kind, limit })}`, options)
    .then(({ results }) => results[0], (error) => failure(error.message));
}

/** The sections of the list. Each option has an `href`, or the kind of which it shows `more`. */
function sections(text, results) {
  const found = Object.entries(KINDS).map(([kind, [title, first]]) => {
    const { names = [], total = 0 } = results[kind] ?? {}, isCut = total > names.length;
    const options = names.map((name) => ({
      href: path(first, name),
      content: isInternal(name) && label(name) !== name ? label(name) : marked(name, text),
    }));
    if (isCut && names.length < MAX_LIMIT) options.push({ more: kind, content: `Show more ${kind}` });
    return { title, options, note: isCut && `${count(names.length)} of ${count(total)}` };
  });
  const pages = Object.entries(PAGES)
    .filter(([, page]) => may(page.reads) && page.name.toLowerCase().includes(text.toLowerCase()))
    .map(([address, page]) => ({ href: `/${address}`, content: marked(page.name, text), keys: ["g", page.key] }));
  return [...found, { title: "Pages", options: pages }].filter((section) => section.options.length);
}

/** Sentences about the kinds that were not searched, or only in part. Kinds with the same reason share one. */
function gaps(results) {
  const reasons = (field, words) => {
    const kinds = Object.keys(KINDS).filter((kind) => results[kind]?.[field]);
    return [...Map.groupBy(kinds, (kind) => results[kind][field])].map(([reason, all]) =>
      h("p", {}, h("b", {}, `${words} ${all.join(", ")}:`), " ", inWords(reason)));
  };
  return [...reasons("not_searched", "Could not search"), ...reasons("warning", "There may be more")];
}

class Search {
  text = "";
  results = {};
  options = [];
  /** The option that the user has moved to; otherwise the first one is selected. */
  chosen = null;
  /** Whether Enter was pressed before the results had arrived. */
  isEntered = false;
  requests = new AbortController();

  constructor() {
    this.input = h("input", {
      type: "text", role: "combobox", "aria-label": "Search by name", "aria-controls": "found", maxlength: MAX_TEXT,
      "aria-autocomplete": "list", placeholder: "Topic, group, schema, connector or query", enterkeyhint: "go",
      autocomplete: "off", autocapitalize: "none", spellcheck: "false",
      input: () => this.start(), keydown: (event) => this.press(event),
    });
    this.list = h("div", { id: "found", role: "listbox", "aria-label": "Results" });
    this.notes = h("div", { class: "notes", role: "status" });
    const close = h("button", { type: "button", class: "small", click: () => this.dialog.close() }, "Close");
    this.dialog = h("dialog", {
      class: "search", "aria-label": "Search",
      click: (event) => { if (event.target === this.dialog) this.dialog.close(); },
      close: () => { this.cancel(); this.dialog.remove(); },
    }, h("div", { class: "query" }, this.input, close), this.list, this.notes);
    document.body.append(this.dialog);
    this.draw();
    this.dialog.showModal();
  }

  cancel() {
    clearTimeout(this.typing);
    this.requests.abort();
    this.requests = new AbortController();
  }

  /** Searches each kind with its own request, so that a slow server does not delay the other results. */
  start() {
    this.cancel();
    [this.text, this.chosen, this.isEntered] = [this.input.value.trim(), null, false];
    // Names that still match stay in the list until the new ones arrive.
    for (const [kind, { names }] of Object.entries(this.results)) {
      const kept = names.filter((name) => this.text && name.toLowerCase().includes(this.text.toLowerCase()));
      this.results[kind] = { names: kept, isOutdated: true };
    }
    this.draw();
    if (this.text) this.typing = setTimeout(() => Object.keys(KINDS).forEach((kind) => this.load(kind)), TYPING_MS);
  }

  async load(kind, limit = LIMIT) {
    const { signal } = this.requests, before = this.results[kind]?.names.length;
    const result = await searchKind(kind, this.text, limit, signal);
    if (signal.aborted) return;
    this.results[kind] = result;
    if (this.chosen === kind && result.names[before]) this.chosen = path(KINDS[kind][1], result.names[before]);
    this.draw();
    if (this.isEntered) this.enter();
  }

  pending() {
    return Object.keys(KINDS).filter((kind) => this.text && (this.results[kind]?.isOutdated ?? !this.results[kind]));
  }

  draw() {
    const all = sections(this.text, this.results), pending = this.pending();
    this.options = all.flatMap((section) => section.options);
    this.options.forEach((option, i) => {
      option.element = h("div", {
        id: `found-${i}`, role: "option", class: option.more && "more", click: () => this.open(option),
        // The input keeps the focus.
        mousedown: (event) => event.preventDefault(),
      }, h("span", {}, option.content), option.keys && h("span", { class: "keys", "aria-hidden": "true" },
        option.keys.map((key) => h("kbd", {}, key))));
    });
    this.list.replaceChildren(...all.map(({ title, note, options }) =>
      h("div", { role: "group", "aria-label": note ? `${title}, ${note}` : title },
        h("div", { class: "kind", "aria-hidden": "true" }, title, note && h("span", {}, note)),
        options.map((option) => option.element))));
    this.list.hidden = !all.length;
    this.input.setAttribute("aria-expanded", all.length > 0);
    const progress = pending.length ? `Searching ${pending.join(", ")}…`
      : !all.length && `Nothing was found for “${this.text}”.`;
    this.notes.replaceChildren(...progress ? [h("p", {}, progress)] : [], ...gaps(this.results));
    this.select();
  }

  selected() {
    return this.options.find((option) => (option.href ?? option.more) === this.chosen) ?? this.options[0];
  }

  select() {
    const selected = this.selected();
    for (const option of this.options) option.element.setAttribute("aria-selected", option === selected);
    if (!selected) return this.input.removeAttribute("aria-activedescendant");
    this.input.setAttribute("aria-activedescendant", selected.element.id);
    selected.element.scrollIntoView({ block: "nearest" });
  }

  press(event) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (event.isComposing || !step && event.key !== "Enter") return;
    event.preventDefault();
    if (!step) return this.enter();
    const next = this.options.at((this.options.indexOf(this.selected()) + step) % this.options.length);
    [this.chosen, this.isEntered] = [next?.href ?? next?.more, false];
    this.select();
  }

  /** Opens the selected option. The first one is final only when no kind above it is still being searched. */
  enter() {
    const pending = this.pending();
    const first = Object.keys(KINDS).find((kind) => pending.includes(kind) || this.results[kind]?.names.length);
    this.isEntered = this.chosen == null && pending.includes(first);
    if (!this.isEntered && this.selected()) this.open(this.selected());
  }

  open({ href, more }) {
    if (more) {
      this.chosen = more;
      return this.load(more, MAX_LIMIT);
    }
    this.dialog.close();
    document.dispatchEvent(new CustomEvent("go", { detail: href }));
  }
}

export const openSearch = () => { new Search(); };
