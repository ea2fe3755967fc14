// Fields for the parameters of actions.
import { check, h, ZONE } from "./dom.js";
import { texts } from "./command.js";
import { indent, number, parse, stringify } from "./json.js";

const words = (name) => name === "ip" ? "IP" : (name[0].toUpperCase() + name.slice(1)).replaceAll("_", " ");
/** Text in which backticks mark code. */
const marked = (text) => text.split("`").map((part, i) => i % 2 ? h("code", {}, part) : part);
const lines = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);
/** The local time as `datetime-local` wants it. */
export const local = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60000).toISOString().slice(0, 19);

/** `name=value` lines as an object. Throws for a line that has no value, or that another line would replace. */
export function pairs(text) {
  const all = new Map();
  for (const line of lines(text)) {
    const at = line.indexOf("="), name = line.slice(0, at).trim();
    if (at < 1) throw new Error(`Write “${line}” as name=value.`);
    if (all.has(name)) throw new Error(`${name} is set twice; remove one of its lines.`);
    all.set(name, line.slice(at + 1).trim());
  }
  return Object.fromEntries(all);
}

function objects(text) {
  try { return parse(text); } catch { throw new Error("The list is not valid JSON; write it as [{…}, {…}]."); }
}

/** The input element of each kind of parameter, and the conversion of its text. */
const KINDS = {
  text: { make: (common, value) => h("input", { ...common, value }) },
  secret: { make: (common) => h("input", { ...common, type: "password", autocomplete: "new-password" }) },
  number: {
    make: (common, value, { values }) => h("input", { ...common, type: "number", min: values?.[0], max: values?.[1], value }),
    read: number,
  },
  time: {
    make: (common, value) => h("input", { ...common, type: "datetime-local", step: 1, value: local(value ?? Date.now() - 3600000) }),
    read: (text) => new Date(text).toISOString(),
  },
  texts: { rows: 3, placeholder: "one per line", write: (value) => texts(value).join("\n"), read: lines },
  map: { rows: 3, placeholder: "name=value, one per line", write: (value) => texts(value).join("\n"), read: pairs },
  document: { rows: 10 },
  objects: { rows: 4, placeholder: "[{…}]", write: (value) => value ? indent(stringify(value)) : "", read: objects },
};

function choice(common, values, value, none = "–") {
  const options = values.map((one) => Array.isArray(one) ? one : [one, one]);
  return h("select", common, !common.required && h("option", { value: "" }, none), options.map(([key, text]) => h("option", { value: key, selected: key === value }, text)));
}

function area(common, kind, value, rows) {
  const control = h("textarea", { placeholder: kind.placeholder, ...common, rows: rows ?? kind.rows });
  control.value = kind.write ? kind.write(value) : value ?? "";
  return control;
}

/**
 * A field for a parameter: its element, its control, and its value, which is undefined if the field is empty or hidden.
 * `own` changes it: {value, options, none, label, doc, rows, placeholder, pattern, hidden, half, units}. `none` is the text of the empty option.
 * `units` of a number are [factor, name]; the factor -1 stands for no limit.
 */
export function field(parameter, own = {}) {
  const id = `field-${parameter.name}`, title = own.label ?? words(parameter.name), isTime = parameter.kind === "time";
  const said = own.doc ?? (isTime ? `In the time zone ${ZONE}.` : parameter.doc);
  const doc = h("small", { id: `${id}-doc` }, said === title ? "" : marked(said));
  if (parameter.kind === "flag") {
    const { box, element } = check(title, { id, checked: !!own.value, "aria-describedby": doc.id });
    return { element: h("div", { class: "field", hidden: !!own.hidden }, element, doc), control: box, value: () => box.checked || undefined };
  }
  const common = { id, required: parameter.required, placeholder: own.placeholder, pattern: own.pattern, "aria-describedby": doc.id, spellcheck: "false", autocomplete: "off", autocapitalize: "none" };
  if (common.placeholder == null) delete common.placeholder;
  const kind = KINDS[parameter.kind] ?? KINDS.text, values = own.options ?? (parameter.kind === "one-of" ? parameter.values : null);
  const control = values ? choice(common, values, own.value, own.none) : kind.make ? kind.make(common, own.value, parameter) : area(common, kind, own.value, own.rows);
  const unit = own.units && choice({ required: true, "aria-label": `Unit of ${title}`, input() { control.disabled = unit.value === "-1"; control.placeholder = control.disabled ? "" : own.placeholder; } }, own.units);
  const value = () => {
    if (unit?.value === "-1" && !control.closest("[hidden]")) return -1;
    if (control.value.trim() === "" || control.closest("[hidden]")) return undefined;
    if (unit) return number(String(BigInt(String(number(control.value))) * BigInt(unit.value)));
    return values || !kind.read ? control.value : kind.read(control.value);
  };
  // A field that is hidden at first appears when another choice needs it.
  const optional = !parameter.required && !own.hidden && !isTime && h("span", { class: "muted" }, " optional");
  return { element: h("div", { class: own.half ? "field half" : "field", hidden: !!own.hidden }, h("label", { for: id }, title, optional), unit ? h("div", { class: "quantity" }, control, unit) : control, doc), control, value };
}
