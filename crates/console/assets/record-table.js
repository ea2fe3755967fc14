// The table of records, with fields of their values as columns, and the names of their schemas.
import { api, bytes, check, h, link, may, path, pill, time } from "./dom.js";
import { inline } from "./highlight.js";
import { syntax } from "./json.js";

/** The column with the whole value. Fields are named as in a condition: value.customer.city. */
const VALUE = "value";
/** Values with more top-level fields start as one column. */
const MAX_DEFAULT_COLUMNS = 8;
const MAX_FIELDS = 200, MAX_FIELD_DEPTH = 4, MAX_LISTED_SCHEMAS = 8;
export const FORMATS = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

/** The fields of an object and of the objects in it, by column name. */
function fieldsOf(node, prefix = VALUE, depth = 1, fields = new Map()) {
  if (!node?.entries || node.isArray || depth > MAX_FIELD_DEPTH) return fields;
  for (const [name, child] of node.entries) {
    const column = `${prefix}.${/^\w+$/.test(name) ? name : JSON.stringify(name)}`;
    fields.set(column, { node: child, depth });
    fieldsOf(child, column, depth + 1, fields);
  }
  return fields;
}

/** The JSON pointer of a column's field. */
const pointerOf = (column) => [...column.matchAll(/\.(\w+|"(?:[^"\\]|\\.)*")/g)]
  .map(([, name]) => `/${(syntax(name)?.text?.startsWith('"') ? JSON.parse(name) : name).replaceAll("~", "~0").replaceAll("/", "~1")}`).join("");

function summary(part) {
  if (part == null) return h("span", { class: "muted" }, "null");
  if (part.text == null) return part.number ? [part.number, h("span", { class: "muted" }, ` 0x${part.hex}`)] : `0x${part.hex}`;
  const node = syntax(part.text);
  return node?.entries ? inline(node) : part.text;
}

const schemaId = (part) => part?.schema_id ?? part?.schema_guid;

/** Returns a function that labels the schema of a key or value. The label has the id alone until the registry answers. */
function schemaLabels(topic) {
  const requests = new Map();
  return (side, part) => {
    const id = schemaId(part);
    if (id == null) return null;
    const label = h("span", {}, `ID ${id}`);
    if (!requests.has(id) && may("find_schema")) requests.set(id, api(path("schema-ids", id)));
    requests.get(id)?.then(({ type, versions }) => {
      // Several subjects can share a schema.
      const own = versions.find((one) => one.subject === `${topic}-${side.toLowerCase()}`) ?? versions.find((one) => one.subject.startsWith(`${topic}-`)) ?? versions[0];
      label.replaceChildren(h("span", {}, own && link(`${path("schemas", own.subject)}?version=${own.version}`, `${own.subject} v${own.version}`), ` (${FORMATS[type] ?? type}, ID ${id})`));
    }, () => {});
    return label;
  };
}

/**
 * `detail(record, schemaLabel)` is the content of an opened record. The chosen columns are the parameters `column` of the page's address.
 * `laidOut(fields)` gets the JSON pointers of the fields that are columns.
 */
export function recordTable(topic, detail, laidOut) {
  const head = h("tr"), body = h("tbody"), choices = h("div"), schemas = h("div", { class: "schemas muted" }), title = h("summary", {}, "Columns");
  const schemaLabel = schemaLabels(topic), listedSchemas = new Set(), depths = new Map(), boxes = new Map();
  let chosen = new URL(location).searchParams.getAll("column"), columns = [], entries = [];
  const nameOf = (column) => column === VALUE ? "Value" : column.slice(VALUE.length + 1);

  function choose(wanted) {
    chosen = wanted;
    const url = new URL(location);
    url.searchParams.delete("column");
    chosen.forEach((column) => url.searchParams.append("column", column));
    history.replaceState(null, "", url);
    layOut([]);
  }

  function drawRow({ record, fields, row, open, more }) {
    const whole = (colspan) => h("td", { class: "whole", colspan }, h("div", {}, record.value == null ? pill("tombstone") : [record.value.schema_error && [pill("not decoded", "bad"), " "], record.value.size && [pill("truncated"), " "], summary(record.value)]));
    const field = (node) => h("td", { class: /^[-\d]/.test(node?.text) ? "exact" : node?.entries ? "cut nested" : "cut" }, node && inline(node));
    row.replaceChildren(h("td", { class: "fit" }, open), h("td", { class: "wide fit muted" }, time(record.timestamp)), h("td", { class: "cut fit" }, summary(record.key)),
      ...(fields.size ? columns.map((column) => column === VALUE ? whole() : field(fields.get(column)?.node)) : [whole(columns.length)]),
      h("td", { class: "n wide fit muted" }, bytes(record.size)));
    more.firstChild.colSpan = columns.length + 4;
  }

  /** Draws the new rows, or all rows if the columns have changed. */
  function layOut(added) {
    const top = [...depths.keys()].filter((column) => depths.get(column) === 1), before = String(columns);
    columns = chosen.length ? chosen : top.length && top.length <= MAX_DEFAULT_COLUMNS && depths.size < MAX_FIELDS ? top : [VALUE];
    for (const column of new Set([VALUE, ...depths.keys(), ...columns])) {
      if (!boxes.has(column)) {
        const change = () => { const rest = columns.filter((one) => one !== column); choose(box.checked ? [...rest, column] : rest.length ? rest : [VALUE]); };
        const { box, element } = check(column === VALUE ? "Full value" : nameOf(column), { change });
        boxes.set(column, box);
        choices.append(element);
      }
      boxes.get(column).checked = columns.includes(column);
    }
    const th = (name, kind) => h("th", { scope: "col", class: kind }, name);
    head.replaceChildren(th("Offset"), th("Time", "wide"), th("Key"), ...columns.map((column) => th(nameOf(column), column !== VALUE && "t-name")), th("Size", "n wide"));
    (before === String(columns) ? added : entries).forEach(drawRow);
    laidOut(columns.map(pointerOf).filter(Boolean));
  }

  function entry(record) {
    const fields = fieldsOf(syntax(record.value?.text)), place = `${record.partition}:${record.offset}`;
    for (const [column, { depth }] of fields) if (depths.size < MAX_FIELDS) depths.set(column, depth);
    for (const [side, part] of [["Key", record.key], ["Value", record.value]]) {
      if (schemaId(part) == null || listedSchemas.has(side + schemaId(part)) || listedSchemas.size > MAX_LISTED_SCHEMAS) continue;
      listedSchemas.add(side + schemaId(part));
      schemas.append(h("span", {}, listedSchemas.size > MAX_LISTED_SCHEMAS ? "and more schemas" : [`${side} schema: `, schemaLabel(side, part)]));
    }
    const more = h("tr", { class: "detail", hidden: true }, h("td")), open = h("button", { "aria-expanded": "false", "aria-label": `Record ${place}` }, place);
    const drawDetail = () => more.hidden || more.firstChild.replaceChildren(detail(record, schemaLabel));
    const row = h("tr", { class: "row", click() {
      if (String(getSelection())) return;
      more.hidden = !more.hidden;
      open.setAttribute("aria-expanded", String(!more.hidden));
      drawDetail();
    } });
    return { record, fields, row, open, more, drawDetail };
  }

  const preset = (text, wanted) => h("button", { type: "button", class: "small", click: () => choose(wanted) }, text);
  const picker = h("details", { class: "picker", keydown(event) { if (event.key === "Escape") { picker.open = false; title.focus(); } } }, title,
    h("div", { class: "panel" }, h("div", { class: "buttons" }, preset("Automatic", []), preset("Value only", [VALUE])), choices));
  layOut([]);
  return {
    element: h("div", { click(event) { picker.open &&= picker.contains(event.target); } }, h("div", { class: "above" }, schemas, picker),
      h("div", { class: "scroll record-list" }, h("table", { class: "records" }, h("thead", {}, head), body))),
    parameters: () => chosen.map((column) => ["column", column]),
    redrawDetails: () => entries.forEach((one) => one.drawDetail()),
    clear() { entries = []; listedSchemas.clear(); schemas.replaceChildren(); body.replaceChildren(); layOut([]); },
    /** Adds rows at the end or on top, and keeps the first `limit` rows. */
    add(records, { onTop, limit = Infinity } = {}) {
      const added = records.map(entry);
      entries = onTop ? [...added, ...entries] : [...entries, ...added];
      body[onTop ? "prepend" : "append"](...added.flatMap(({ row, more }) => [row, more]));
      for (const { row, more } of entries.splice(limit)) { row.remove(); more.remove(); }
      layOut(added);
    },
  };
}
