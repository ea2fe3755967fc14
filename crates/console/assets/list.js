// A list that the server filters, sorts and cuts into pages, and that stays up to date. The address of the page has the filter and the order.
import { api, count, failed, h, inWords, redraw, shownPage } from "./dom.js";
import { stringify } from "./json.js";
import { keepFresh, poll } from "./live.js";

/**
 * Columns: {name, cell: row => content, sort: key of the server, number, wide, class}.
 * `address(query)` is that of the JSON, whose answer has `total` and, under `rows`, the entries. `later` are parameters for what takes longer:
 * the rows appear without, and are drawn again with it. `extra` are further parameters, and controls beside the filter.
 * `implied` are parameters that the address of the page does not need. `start` is the first step, shown while the list is empty.
 */
export function list(columns, { address, rows, noun, later, extra = () => ({}), implied = () => ({}), controls = [], first = "name", size = 100, start }) {
  const url = new URL(location), given = (name) => url.searchParams.get(name) ?? "";
  let [sort, descending, skip, run] = [given("sort") || first, given("descending") === "1", Number(given("skip")) || 0, 0];
  // The address with all columns, and the last result.
  let source, drawn;
  const { signal } = shownPage, body = h("tbody"), state = h("p", { class: "muted", role: "status" });
  const classes = (column) => [column.number && "n", column.wide && "wide", column.class].filter(Boolean).join(" ") || null;
  const filter = h("input", { type: "search", value: given("contains"), placeholder: `Filter ${noun}`, "aria-label": `Filter ${noun}`, class: "grow", "data-search": true });
  const heads = columns.map((column) => h("th", { class: classes(column), scope: "col" }, column.sort ? h("button", { type: "button", click() {
    descending = sort === column.sort ? !descending : !!column.number;
    [sort, skip] = [column.sort, 0];
    load();
  } }, column.name) : column.name));
  const back = h("button", { type: "button", click() { skip = Math.max(0, skip - size); load(); } }, "Previous"), next = h("button", { type: "button", click() { skip += size; load(); } }, "Next");
  back.hidden = next.hidden = true;
  const pager = h("div", { class: "bar pager" }, state, back, next);

  const hint = h("div", { hidden: true }, start);
  const warning = h("p", { class: "notice warn", hidden: true });
  const trouble = keepFresh(async () => {
    const mine = run, found = await poll(source);
    if (mine === run && stringify(found) !== drawn) redraw(body, () => draw(found));
  });
  const draw = (found) => {
    drawn = stringify(found);
    trouble.replaceChildren();
    warning.hidden = !found.warning;
    warning.textContent = inWords(found.warning ?? "");
    hint.hidden = found.total > 0 || filter.value !== "";
    const shown = found[rows];
    body.replaceChildren(...shown.map((row) => h("tr", {}, columns.map((column) => h("td", { class: classes(column), "data-name": column.name }, column.cell(row) ?? "–")))));
    if (!shown.length) body.append(h("tr", {}, h("td", { colspan: columns.length, class: "muted" }, filter.value ? `No ${noun} match “${filter.value}”.` : `There are no ${noun}, or none that you may see.`)));
    state.textContent = found.total > size ? `${count(skip + 1)}–${count(skip + shown.length)} of ${count(found.total)}` : shown.length ? `${count(found.total)} total` : "";
    back.hidden = next.hidden = found.total <= size;
    back.disabled = !skip;
    next.disabled = skip + size >= found.total;
  };
  async function load() {
    if (signal.aborted) return;
    const mine = ++run, wanted = { ...extra(), contains: filter.value.trim(), sort: sort === first ? "" : sort, descending: descending ? "1" : "", skip: skip || "" };
    const query = new URLSearchParams(Object.entries(wanted).filter(([, value]) => value !== "" && value !== false));
    history.replaceState(null, "", location.pathname + (query.size ? "?" + query : ""));
    document.dispatchEvent(new Event("address"));
    heads.forEach((head, i) => columns[i].sort === sort ? head.setAttribute("aria-sort", descending ? "descending" : "ascending") : head.removeAttribute("aria-sort"));
    for (const [name, value] of Object.entries({ ...implied(filter.value.trim()), limit: size })) query.set(name, value);
    source = `${address}?${query}${[later ?? []].flat().map((name) => `&${name}=1`).join("")}`;
    try {
      const found = await api(`${address}?${query}`);
      if (mine !== run) return;
      draw(found);
      if (!later) return;
      const whole = await api(source);
      if (mine === run) redraw(body, () => draw(whole));
    } catch (error) {
      if (mine === run) trouble.replaceChildren(failed(error));
    }
  }
  let typing;
  filter.addEventListener("input", () => { clearTimeout(typing); typing = setTimeout(() => { skip = 0; load(); }, 150); });
  const ready = load();
  return { ready, load: () => { skip = 0; return load(); }, element: h("div", {}, h("div", { class: "bar" }, filter, controls), trouble, warning, h("div", { class: "scroll" }, h("table", { class: "blocks" }, h("thead", {}, h("tr", {}, heads)), body)), hint, pager) };
}
