// The form of a connector. The worker returns the properties of the connector class, and validates their values.
import { about, api, check, failed, go, h, many, path, say } from "./dom.js";
import { openDialog, planOf, run, showDialog } from "./act.js";
import { commandBox, commandLine } from "./command.js";
import { ACTIONS } from "./actions.js";
import { connectorFields } from "./connector-fields.js";
import { pairs } from "./fields.js";

const CONFIGURE = "configure_connector", CLASS = "connector.class";
/** Names of properties that no class has described as a password, but that may be one. */
const SECRET = /password|secret|token|credential|jaas|user\.info/i;

/** The stored connector, and a plan that is older, with which the server notices any later change. */
async function stored(name) {
  const basis = await planOf(CONFIGURE, { connector: name, config: {} });
  return { ...await api(path("connectors", name)), basis };
}

/** Stores an edited configuration, unless someone else has changed the connector since the form was opened. */
async function save(name, config, opened) {
  // A plan does not cover secrets, so those that the user has left alone take their current values.
  const untouched = opened.secret_properties.filter((key) => config[key] === opened.config[key]);
  const current = untouched.length ? await api(path("connectors", name)).then((found) => found.config, () => opened.config) : {};
  const values = { connector: name, config: { ...config, ...Object.fromEntries(untouched.map((key) => [key, current[key]])) } };
  return run(CONFIGURE, { ...values, plan: await planOf(CONFIGURE, values, opened.basis) });
}

/** Opens the form for a new connector, or for the configuration of an existing one. */
export const configure = (name) => openDialog(async () => {
  const [known, plugins, opened] = await Promise.all([about(), api("/connector-classes?all=1"), name != null && stored(name)]);
  const { name: _, [CLASS]: storedClass, ...properties } = opened ? opened.config : {}, secrets = new Set(opened ? opened.secret_properties : []);
  const title = h("input", { id: "connector-name", value: name ?? "", disabled: !!opened, required: true, autocomplete: "off", spellcheck: "false" });
  const kind = h("select", { id: "connector-class", required: true, input: () => chooseClass() }, h("option", { value: "" }, "Choose a class"),
    plugins.filter((one) => ["source", "sink"].includes(one.type)).map((one) => h("option", { value: one.class }, `${one.class.split(".").at(-1)} (${one.type})`)));
  const search = h("input", { type: "search", placeholder: "Find a property", "aria-label": "Find a property", class: "grow" }), all = check("All properties");
  const place = h("div"), state = h("div", { role: "status", class: "validation" }), line = commandBox(), result = h("div");
  const other = h("textarea", { id: "other", rows: 2, placeholder: "name=value, one per line", spellcheck: "false" });
  const main = h("button", { class: "main" }, opened ? "Save" : "Create");
  const type = () => storedClass ?? kind.value, connector = () => name ?? title.value.trim();
  // Each class has its own values, so that none is sent to a connector for which it was not typed.
  const classes = new Map();
  let edits = 0, config, fields;

  function chooseClass() {
    if (!classes.has(type())) {
      const own = new Map(Object.entries(properties));
      classes.set(type(), [own, connectorFields(own, secrets, plugins)]);
    }
    [config, fields] = classes.get(type());
    place.replaceChildren(fields.element);
  }
  function whole() {
    const added = pairs(other.value), twice = Object.keys(added).find((key) => config.has(key) || key === CLASS || key === "name");
    if (twice) throw new Error(`${twice} is set both in its field and in the other properties; remove one of them.`);
    return { ...Object.fromEntries(config), ...added, [CLASS]: type() };
  }
  function filter() {
    const wanted = search.value.trim().toLowerCase();
    for (const field of place.querySelectorAll(".field")) field.hidden = wanted ? !field.textContent.toLowerCase().includes(wanted) : !all.box.checked && !field.dataset.important;
  }
  function showCommand() {
    const redacted = ([key, value]) => [key, secrets.has(key) || SECRET.test(key) ? "[hidden]" : value];
    try {
      line.show(commandLine(ACTIONS[CONFIGURE], { connector: connector() || "NAME", config: Object.fromEntries(Object.entries(whole()).map(redacted)), create_only: !opened }, known));
    } catch { /* The other properties are incomplete, which the validation reports. */ }
  }
  function edited() {
    edits++;
    state.replaceChildren();
    result.replaceChildren();
    showCommand();
  }
  /** Asks the worker when a field is left, because a check may log in to another system. */
  async function validate() {
    const mine = ++edits, asked = fields;
    if (!type()) return;
    try {
      const found = await run("check_connector_config", { class: type(), config: { ...whole(), name: connector() || "new" } });
      const described = found.properties.filter((one) => !["name", CLASS].includes(one.name)), wrong = described.filter((one) => one.errors.length).length;
      if (mine === edits) {
        asked.show(described);
        state.replaceChildren(h("p", { class: "muted" }, wrong ? `${many(wrong, "property is", "properties are")} missing or invalid.` : "The configuration is valid."));
      } else if (!asked.element.hasChildNodes()) asked.show(described.map((one) => ({ ...one, errors: [] })));
    } catch (error) {
      if (mine === edits) state.replaceChildren(failed(error));
      // The stored properties can be edited without their descriptions.
      if (!asked.element.hasChildNodes()) asked.show([]);
    }
    filter();
    showCommand();
  }
  async function submit(event) {
    event.preventDefault();
    if (main.ariaDisabled) return;
    main.ariaDisabled = "true";
    try {
      const wanted = { ...whole(), name: connector() };
      const saved = await (opened ? save(name, wanted, opened) : run(CONFIGURE, { connector: connector(), create_only: true, config: wanted }));
      dialog.close();
      say(opened ? "Saved" : "Created");
      saved.warnings?.forEach((warning) => say(warning));
      go(path("connectors", wanted.name));
    } catch (error) {
      result.replaceChildren(failed(error));
      result.scrollIntoView({ block: "center" });
    }
    main.ariaDisabled = null;
  }
  const form = h("form", { "data-long": true, input: edited, change: validate, submit }, h("h2", { id: "dialog-title" }, opened ? `Configuration of ${name}` : "Create a connector"),
    h("div", { class: "field" }, h("label", { for: "connector-name" }, "Name"), title),
    !opened && h("div", { class: "field" }, h("label", { for: "connector-class" }, "Class"), kind),
    h("div", { class: "bar", input(event) { event.stopPropagation(); filter(); }, change: (event) => event.stopPropagation() }, search, all.element), state, place,
    h("div", { class: "field" }, h("label", { for: "other" }, "Other properties, such as transforms"), other), result,
    h("h3", {}, "Command line"), line.element,
    h("div", { class: "buttons" }, h("button", { type: "button", click: () => dialog.close() }, "Cancel"), main));
  chooseClass();
  showCommand();
  const dialog = showDialog(form, { class: "large", "data-action": CONFIGURE });
  (opened ? search : title).focus();
  validate();
});
