// Draws the form of a schema, and reads JSON from it. Numbers stay as they are typed, with every digit.
import { h } from "./dom.js";
import { print, stringify, syntax } from "./json.js";

const isNumber = (text) => /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/.test(text);

/** The JSON of a value that has no text of its own in a control. */
const blankOf = (node) => node && ["null", '""', "[]", "{}"].find((text) => text === print(node));

/**
 * Each control has `element` and `text()`: the JSON of its value, or undefined if the field is left out.
 * `field` says what an empty control means. `node` is the syntax tree of the value to begin with.
 */
export function form(input, path, field = { required: true }, node = undefined) {
  const blank = blankOf(node), given = !node || blank ? "" : input.kind !== "json" && node.text?.startsWith('"') ? JSON.parse(node.text) : print(node);
  const empty = (text) => blank ?? (field.default !== undefined || (!field.required && !field.nullable) ? undefined : field.nullable ? "null" : text(""));
  const hint = blank ?? (field.default !== undefined ? `default ${stringify(field.default)}` : field.nullable ? "null" : null);
  const simple = (control, text) => {
    if (given) control.value = given;
    return { element: control, text: () => control.value === "" ? empty(text) : text(control.value) };
  };
  const choice = (options, text) => {
    const control = h("select", { "data-path": path }, (hint || !field.required) && h("option", { value: "" }, hint ?? "omitted"), options.map((option) => h("option", { value: option }, option)));
    return simple(control, text);
  };
  switch (input.kind) {
    case "number": return simple(h("input", { inputmode: "decimal", placeholder: hint ?? (input.whole ? "0" : "0.0"), "data-path": path }), (text) => isNumber(text.trim()) ? text.trim() : JSON.stringify(text));
    case "boolean": return choice(["true", "false"], (text) => text || "false");
    case "choice": return choice(input.options, (text) => JSON.stringify(text));
    case "object": return object(input.fields, path, field, node);
    case "list": return list(input.items, path, field, node);
    case "map": return map(input.values, path, field, node);
    case "json": {
      const control = h("textarea", { class: "low", placeholder: [hint, input.example, "JSON"].filter(Boolean).join("; "), "data-path": path });
      // Invalid JSON is sent as text, so that the error names this field.
      return simple(control, (text) => { try { JSON.parse(text); return text; } catch { return JSON.stringify(text); } });
    }
    default: return simple(h("input", { placeholder: [hint, input.example].filter(Boolean).join("; ") || null, "data-path": path }), (text) => JSON.stringify(text));
  }
}

/** Fields below each other. Optional fields are closed at first. */
function object(fields, path, field, node) {
  const given = new Map(node?.entries), drawn = fields.map((one) => ({ one, control: form(one.input, `${path}.${one.name}`, one, given.get(one.name)) }));
  const rows = drawn.map(({ one, control }) => {
    const name = [one.name, one.required && !one.nullable ? " *" : "", one.doc && h("span", { class: "muted" }, ` ${one.doc}`)];
    return ["object", "list", "map"].includes(one.input.kind) ? h("fieldset", {}, h("legend", {}, name), control.element) : h("label", {}, h("span", {}, name), control.element);
  });
  const text = () => `{${drawn.flatMap(({ one, control }) => { const value = control.text(); return value === undefined ? [] : [`${JSON.stringify(one.name)}:${value}`]; }).join(",")}}`;
  if (field.required && !field.nullable) return { element: h("div", { class: "fields", "data-path": path }, rows), text };
  const open = h("details", { "data-path": path, open: !!node?.entries }, h("summary", {}, "Fill in"), h("div", { class: "fields" }, rows));
  return { element: open, text: () => open.open ? text() : node?.text === "null" || field.nullable && field.default === undefined ? "null" : undefined };
}

/** Rows that can be added and removed. `draw(given, index)` returns a row with an `element`, and `all` has the current ones. */
export function rows(draw, given, path, verb = "Add") {
  const all = [], body = h("div", { class: "fields", "data-path": path });
  const changed = () => body.dispatchEvent(new Event("input", { bubbles: true }));
  const add = (one) => {
    const entry = draw(one, all.length);
    const remove = () => { all.splice(all.indexOf(entry), 1); row.remove(); button.focus(); changed(); };
    const row = h("div", { class: "entry" }, entry.element, h("button", { type: "button", "aria-label": "Remove", "data-once": true, click: remove }, "×"));
    all.push(entry);
    body.append(row);
    return row;
  };
  const button = h("button", { type: "button", click() { add().querySelector("input, select, textarea")?.focus(); changed(); } }, verb);
  given.forEach((one) => add(one));
  return { element: h("div", {}, body, button), all };
}

/** The entries of a list or a map, between `brackets`. */
function entries(draw, path, field, node, brackets) {
  const { element, all } = rows(draw, node?.entries ?? [], path);
  const none = () => blankOf(node) ?? (field.default !== undefined || !field.required && !field.nullable ? undefined : field.nullable ? "null" : brackets);
  return { element, text: () => all.length ? brackets[0] + all.map((entry) => entry.text()).join(",") + brackets[1] : none() };
}

const list = (items, path, field, node) => entries((given, i) => form(items, `${path}.${i}`, undefined, given?.[1]), path, field, node, "[]");

const map = (values, path, field, node) => entries((given, i) => {
  const name = h("input", { placeholder: "name", "aria-label": "Name", value: given?.[0] }), value = form(values, `${path}.${i}`, undefined, given?.[1]);
  return { element: h("div", { class: "entry" }, name, value.element), text: () => `${JSON.stringify(name.value)}:${value.text()}` };
}, path, field, node, "{}");

/** Whether a syntax tree has all values of `part`, unchanged. */
function includes(whole, part) {
  if (!part.entries) return whole?.text === part.text || [whole?.text, part.text].every((text) => text?.startsWith('"')) && JSON.parse(whole.text) === JSON.parse(part.text);
  const members = new Map(whole?.entries);
  return whole?.isArray === part.isArray && part.entries.every(([name, child]) => includes(members.get(name), child));
}

/** The form with the values of some JSON; null if the form would drop or change one of them. */
export function filledForm(input, path, json) {
  const node = syntax(json), filled = node && form(input, path, undefined, node);
  return filled && includes(syntax(filled.text()), node) ? filled : null;
}
