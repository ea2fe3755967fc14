// The headers of a record to write. Each has its own fields, so that any name and any bytes stay as they are.
import { h } from "./dom.js";
import { rows } from "./form.js";

export const hexOf = (text) => Array.from(new TextEncoder().encode(text), (byte) => byte.toString(16).padStart(2, "0")).join("");

function header({ name = "", value = { text: "" } } = {}) {
  const key = h("input", { value: name, placeholder: "name", "aria-label": "Header name", required: true });
  // An input element removes line breaks.
  const hex = value?.hex ?? (/[\r\n]/.test(value?.text ?? "") ? hexOf(value.text) : null);
  const text = h("input", { value: hex ?? value?.text, placeholder: "value", "aria-label": "Header value", disabled: value == null });
  const kind = h("select", { "aria-label": "Format of the header", change() { text.disabled = kind.value === "null"; } },
    [["text", "Text"], ["hex", "Hexadecimal"], ["null", "Null"]].map(([value, label]) => h("option", { value }, label)));
  kind.value = value == null ? "null" : hex == null ? "text" : "hex";
  return { element: h("div", { class: "entry header" }, key, text, kind), read: () => [key.value, { text: text.value, hex: { hex: text.value }, null: null }[kind.value]] };
}

/** `given` are headers as the API shows them. `read()` returns the current ones, as the API takes them. */
export function headerFields(given) {
  const { element, all } = rows(header, given, "headers", "Add header");
  return { element: h("fieldset", {}, h("legend", {}, "Headers"), element), read: () => all.map((one) => one.read()) };
}
