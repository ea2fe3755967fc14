// The topics that SELECT can read, with the columns that it infers.
import { failed, h, link, path } from "./dom.js";
import { list } from "./list.js";
import { columnsOf } from "./sql-result.js";

export const firstRows = (topic) => `SELECT * FROM \`${topic}\` LIMIT 20;`;

/** `select` runs a statement, and `learn` receives the columns of a topic. Inferring them reads records, so it waits for a click. */
export function topicList(select, learn) {
  function columns({ name }) {
    const found = h("div");
    return h("details", { async toggle({ target }) {
      if (!target.open) return;
      found.replaceChildren("Reading a sample…");
      try {
        const all = await columnsOf(name);
        learn(name, all);
        found.replaceChildren(...all.map((column) => h("div", { class: "mono" }, column.name, " ", h("span", { class: "t-word" }, column.type))));
      } catch (error) { found.replaceChildren(failed(error)); }
    } }, h("summary", { "aria-label": `Show the columns of ${name}` }, "Show"), found);
  }
  return list([
    { name: "Topic", sort: "name", cell: ({ name }) => link(path("topics", name), name), class: "name" },
    { name: "Columns", cell: columns, class: "columns" },
    { name: "Actions", cell: ({ name }) => h("button", { type: "button", class: "small", "aria-label": `Query ${name}`, click: () => select(firstRows(name)) }, "Query") },
  ], { address: "/topics", rows: "topics", noun: "topics", size: 10, implied: (filter) => filter.startsWith("_") ? {} : { hide_underscore: 1 } });
}
