// The fields of a connector's configuration: one for each property that the worker describes or that is stored.
// A field is never replaced while the user may be typing in it.
import { h } from "./dom.js";

const NUMBERS = ["INT", "LONG", "SHORT", "DOUBLE"], MAX_CHOICES = 50;
/** The properties that name a plugin, with the type of the plugin. */
const PLUGINS = [[/^(key|value)\.converter$/, "converter"], [/^header\.converter$/, "header_converter"], [/^transforms\.[^.]+\.type$/, "transformation"], [/^predicates\.[^.]+\.type$/, "predicate"]];
const UNDESCRIBED = { group: "Other stored properties", errors: [], doc: "" };

const choicesOf = ({ type, choices }) => type === "BOOLEAN" ? ["true", "false"] : type !== "LIST" && choices?.length > 0 && choices.length < MAX_CHOICES ? choices : null;

/** The element that edits a value. It can hold the stored value as it is, even one that the worker rejects. */
function controlOf(one, value, isSecret) {
  const choices = choicesOf(one), common = { id: `property-${one.name}`, "aria-describedby": `property-${one.name}-doc`, spellcheck: "false", autocomplete: "off" };
  const control = choices ? h("select", common, h("option", { value: "" }, one.default ? `${one.default} (default)` : "–"), [...new Set([...choices, value])].filter(Boolean).map((choice) => h("option", { value: choice }, choice)))
    : value.includes("\n") ? h("textarea", { ...common, rows: 4, class: isSecret && "secret" })
    : h("input", { ...common, type: isSecret ? "password" : "text", inputmode: NUMBERS.includes(one.type) ? "decimal" : null });
  control.value = value;
  return control;
}

/**
 * The fields edit the map `config`. `secrets` is the set of secret names, to which the worker's descriptions add, and
 * `plugins` are the classes of the worker. `show(properties)` takes the worker's descriptions and errors.
 */
export function connectorFields(config, secrets, plugins) {
  const element = h("div", { class: "properties" }), fields = new Map(), groups = new Map();

  function field(name) {
    const label = h("label", { for: `property-${name}`, class: "mono" }), errors = h("div"), doc = h("small", { id: `property-${name}-doc` });
    const type = PLUGINS.find(([pattern]) => pattern.test(name))?.[1];
    const classes = type && h("datalist", { id: `property-${name}-classes` }, plugins.filter((one) => one.type === type).map((one) => h("option", { value: one.class })));
    const remove = h("button", { type: "button", "aria-label": `Remove ${name}`, click() {
      control.value = "";
      control.focus();
      for (const event of ["input", "change"]) control.dispatchEvent(new Event(event, { bubbles: true }));
    } }, "Remove");
    let control = h("input"), kind;
    const whole = h("div", { class: "field", "data-name": name, input() {
      if (control.value === "") config.delete(name); else config.set(name, control.value);
      remove.hidden = !config.has(name);
      whole.dataset.important = "yes";
      errors.replaceChildren();
      control.ariaInvalid = null;
    } }, label, h("div", { class: "entry" }, control, remove), errors, doc, classes);

    function show(one) {
      const wanted = String([choicesOf(one), secrets.has(name)]), isSet = config.has(name);
      if (wanted !== kind && control !== document.activeElement) {
        const next = controlOf(one, config.get(name) ?? "", secrets.has(name));
        control.replaceWith(next);
        [control, kind] = [next, wanted];
        if (classes) control.setAttribute("list", classes.id);
      }
      if (control.tagName !== "SELECT") control.placeholder = isSet ? "" : one.default ?? "";
      control.ariaInvalid = one.errors.length && isSet ? "true" : null;
      label.replaceChildren(h("span", {}, name, one.required && h("b", { title: "required" }, " *")));
      errors.replaceChildren(...one.errors.map((error) => h("p", { class: isSet ? "bad" : "muted" }, error)));
      doc.textContent = one.doc ?? "";
      remove.hidden = !isSet;
      if (one.required || one.importance === "HIGH" || isSet || one.errors.length) whole.dataset.important = "yes";
    }
    return { element: whole, show };
  }

  function show(properties) {
    const shown = new Map(properties.filter((one) => one.visible !== false || config.has(one.name)).map((one) => [one.name, one]));
    for (const name of config.keys()) if (!shown.has(name)) shown.set(name, { ...UNDESCRIBED, name });
    for (const [name, one] of shown) {
      if (one.type === "PASSWORD") secrets.add(name);
      const group = one.group || "Others";
      if (!groups.has(group)) groups.set(group, element.appendChild(h("fieldset", {}, h("legend", {}, group))));
      if (!fields.has(name)) {
        fields.set(name, field(name));
        groups.get(group).append(fields.get(name).element);
      }
      fields.get(name).show(one);
    }
    for (const [name, one] of fields) {
      if (shown.has(name) || one.element.contains(document.activeElement)) continue;
      one.element.remove();
      fields.delete(name);
    }
  }
  return { element, show };
}
