// Dialogs for actions: fields, required permissions, and the command line. The server generates the list of actions.
import { ACTIONS } from "./actions.js";
import { about, api, failed, h, may, path, say } from "./dom.js";
import { commandBox, commandLine } from "./command.js";
import { field } from "./fields.js";
import { stringify } from "./json.js";

/** Runs an action, and returns its result. */
export function run(name, values) {
  const rest = { ...values };
  const parts = ACTIONS[name].path.split("/").filter(Boolean).map((part) => {
    const parameter = /^\{(\w+)\}$/.exec(part)?.[1];
    if (!parameter) return part;
    const value = rest[parameter];
    delete rest[parameter];
    return value;
  });
  return api(path(...parts), { method: "POST", headers: { "Content-Type": "application/json" }, body: stringify(rest) });
}

/** Actions that take something away. */
const LOSES = /^(abort|delete|remove|reset|stop|terminate)_/;

/** Loads the page again, after something has changed. */
export const reload = () => document.dispatchEvent(new Event("reload"));

const resource = ({ resource, name }, given) => {
  const kind = resource === "TransactionalId" ? "transactional ID" : resource.toLowerCase();
  return resource === "Cluster" ? "the cluster" : !name ? `each ${kind}` : given[name] ? `${kind} ${given[name]}` : `the ${kind}`;
};
const permissions = (action, given) => action.needs.length > 0 && h("p", { class: "muted" }, `In a cluster with ACLs, this requires ${action.needs.map((need) => `${need.operation} on ${resource(need, given)}`).join(" and ")}.`);

/** Milliseconds without input before a preview is requested. */
const PAUSE = 300;

const summary = (found) => found.summary.map((sentence) => h("p", { class: "notice" }, sentence));

/**
 * Opens the dialog of an action. `given` are the arguments that are known. Options:
 * `title`, `verb` and `description`, `before` with content above the fields, `command: false` hides the command line,
 * `fields` for single parameters, as `field` takes them; null leaves one out; `parameters` in place of those of the action,
 * `adapt(fields, values)` after each change, `values(typed)` makes the arguments of what was typed,
 * `type` is a text that has to be typed first, `preview(result)` adds to the summary of a dry run, and leaves it to the user to request one,
 * `checked(result)` shows an optional dry run, `message(result)` announces a success,
 * `done(result, values)` follows a success in place of a new look at the page.
 * An action with the parameter `plan` runs only with the plan of the preview that the dialog shows.
 */
export async function act(name, given = {}, options = {}) {
  const action = ACTIONS[name], known = await about().catch(() => null), title = options.title ?? action.title;
  const has = (name) => action.parameters.some((parameter) => parameter.name === name), hasPreview = has("plan");
  const isTyped = (parameter) => !(parameter.name in given) && !["dry_run", "plan"].includes(parameter.name) && options.fields?.[parameter.name] !== null;
  const fields = Object.fromEntries((options.parameters ?? action.parameters).filter(isTyped).map((parameter) => [parameter.name, field(parameter, options.fields?.[parameter.name])]));
  const typed = options.type && h("input", { id: "typed", autocomplete: "off", spellcheck: "false", autocapitalize: "none" });
  const line = commandBox(), result = h("div", { role: "status" });
  let plan, planned, requested, timer, isBusy = false;

  const values = () => {
    const filled = Object.entries(fields).map(([name, field]) => [name, field.value()]).filter(([, value]) => value !== undefined);
    return { ...given, ...(options.values ?? ((all) => all))(Object.fromEntries(filled)) };
  };
  const current = () => { try { return values(); } catch { return given; /* The input is incomplete. */ } };
  const main = h("button", { class: LOSES.test(name) || options.danger ? "main danger" : "main" }, options.verb ?? title);
  const cancel = h("button", { type: "button", click: () => dialog.close() }, "Cancel");
  const look = has("dry_run") && h("button", { type: "button", click: () => form.reportValidity() && attempt(true) }, hasPreview ? "Preview" : "Check");

  function update() {
    options.adapt?.(fields, current());
    const wanted = current();
    line.show(commandLine(action, wanted, known));
    // A plan belongs to the arguments for which it was shown.
    if (planned && planned !== stringify(wanted)) { plan = planned = requested = undefined; result.replaceChildren(); }
    const lacksPlan = hasPreview && planned !== stringify(wanted), lacksName = options.type && typed.value !== options.type;
    main.disabled = isBusy || !!lacksPlan || !!lacksName;
    if (look) look.disabled = isBusy;
    clearTimeout(timer);
    if (lacksPlan && !options.preview && !isBusy && requested !== stringify(wanted)) {
      timer = setTimeout(() => dialog.open && form.checkValidity() && attempt(true), PAUSE);
    }
  }
  async function attempt(isTrial) {
    isBusy = true;
    update();
    // A plan is sent once. After a failure, the user has to request and read a new preview.
    const confirmed = plan;
    [plan, planned, requested] = [undefined, undefined, stringify(current())];
    try {
      const wanted = values(), found = await run(name, { ...wanted, ...(isTrial ? { dry_run: true } : hasPreview ? { plan: confirmed ?? "" } : {}) });
      if (isTrial) {
        [plan, planned] = [found.plan, stringify(wanted)];
        result.replaceChildren(hasPreview ? h("div", {}, summary(found), options.preview?.(found))
          : options.checked?.(found) ?? h("p", { class: "notice" }, "The change is valid. Nothing has been changed yet."));
      } else {
        dialog.close();
        say(options.message?.(found) ?? `Done: ${title}`);
        if (options.done) options.done(found, wanted); else reload();
      }
    } catch (error) { result.replaceChildren(failed(error)); }
    result.scrollIntoView({ block: "nearest" });
    isBusy = false;
    update();
  }
  const form = h("form", { input: update, submit(event) { event.preventDefault(); attempt(false); } },
    h("h2", { id: "dialog-title" }, title), h("p", { class: "muted" }, options.description ?? action.description), options.before, h("div", { class: "inputs" }, Object.values(fields).map((one) => one.element)),
    typed && h("div", { class: "field" }, h("label", { for: "typed" }, "Type ", h("b", {}, options.type), " to confirm"), typed),
    result, action.command && options.command !== false && [h("h3", {}, "Command line"), line.element], permissions(action, given),
    h("div", { class: "buttons" }, cancel, look, main));
  const dialog = h("dialog", { "aria-labelledby": "dialog-title", close: () => dialog.remove() }, form);
  document.body.append(dialog);
  update();
  dialog.showModal();
  const focused = Object.values(fields).find((one) => !one.control.closest("[hidden]"))?.control ?? typed ?? (hasPreview ? cancel : main);
  focused.focus();
  // Scrolls a long text to its beginning.
  if (focused.tagName === "TEXTAREA") { focused.setSelectionRange(0, 0); focused.scrollTop = 0; }
  return { dialog, fields, update };
}

/** A button that opens the dialog of an action; false if the user may not do it. */
export const button = (text, name, given, options) => may(name, given) && h("button", { type: "button", class: options?.danger ? "danger" : options?.main ? "main" : null, click: () => act(name, given, { verb: text, ...options }) }, text);

/** The dialog for one property of a configuration. */
export const editProperty = (name, given, entry) => act(name, given, {
  title: `Change ${entry.name}`, verb: "Change",
  parameters: [{ name: "value", kind: "text", required: false, doc: "Durations and sizes can include a unit, such as 7d or 1GiB. Leave the field empty to reset the property to its default." }],
  fields: { value: { value: entry.sensitive ? "" : entry.value ?? "" } },
  values: ({ value }) => value == null ? { unset: [entry.name] } : { set: { [entry.name]: value } },
});
