// The tab that looks up the records of a key, without reading the topic.
import { api, check, empty, failed, h, link, many, path, time } from "./dom.js";
import { jsonView } from "./highlight.js";
import { truncation } from "./records.js";

const one = (topic, record) => h("section", {}, h("p", {}, link(`${path("topics", topic)}?partition=${record.partition}&from=offset&offset=${record.offset}`, `${record.partition}:${record.offset}`), ` ${time(record.timestamp)} `, truncation(topic, record, record.value)),
  record.value == null ? h("p", { class: "muted" }, "Deleted: the record has no value.") : jsonView(record.value.text ?? `0x${record.value.hex}`, `Value of ${record.partition}:${record.offset}`));

/** The address of the page contains the search, so that users can share it. */
export async function lookUp(topic) {
  const given = new URL(location).searchParams, found = h("div", { role: "status" });
  const key = h("input", { type: "search", "aria-label": "Key", value: given.get("key") ?? "", class: "grow", placeholder: "Key, as displayed in records", autocomplete: "off", spellcheck: "false", "data-search": true, input() { requests++; found.replaceChildren(); } });
  const all = check("Full history", { checked: given.get("all") === "1", change: () => look() });
  let requests = 0;
  async function look() {
    const mine = ++requests;
    if (!key.value) return;
    const query = new URLSearchParams({ key: key.value, ...(all.box.checked && { all: "1" }) });
    history.replaceState(null, "", `${location.pathname}?${query}`);
    try {
      const { records, incomplete, is_truncated, scope } = await api(path("topics", topic, "keys", key.value) + (all.box.checked ? "?all=1" : ""));
      if (mine !== requests) return;
      found.replaceChildren(...(records.length ? [all.box.checked && h("p", { class: "muted" }, `${many(records.length, "record")}, newest first${is_truncated ? ". The limit was reached: there may be older ones." : ""}`), ...records.map((record) => one(topic, record))].filter(Boolean) : [empty(incomplete ? "No record was found, but the key may exist." : "No record has this key.")]));
      if (scope) found.prepend(h("p", { class: "notice warn" }, scope));
      if (incomplete) found.prepend(h("p", { class: "notice warn", role: "alert" }, `Records may be missing because ${incomplete}`));
    } catch (error) { if (mine === requests) found.replaceChildren(failed(error)); }
  }
  await look();
  return h("div", {}, h("form", { class: "bar", submit(event) { event.preventDefault(); look(); } }, key, all.element, h("button", { class: "main" }, "Look up")), found);
}
