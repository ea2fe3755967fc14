// Dialogs for actions: fields, required permissions, and the command line. The server generates the list of actions.
import { ACTIONS } from "./actions.js";
import { about, api, capital, failed, h, may, path, post, say } from "./dom.js";
import { commandBox, commandLine } from "./command.js";
import { field } from "./fields.js";

/** The address of an action, and the arguments that are not in it. */
function route(name, values) {
  const rest = { ...values };
  const parts = ACTIONS[name].path.split("/").filter(Boolean).map((part) => {
    const parameter = /^\{(\w+)\}$/.exec(part)?.[1];
    if (!parameter) return part;
    const value = rest[parameter];
    if (value == null || value === "") throw new Error(`Enter the name of the ${parameter}.`);
    delete rest[parameter];
    return value;
  });
  return [path(...parts), rest];
}

/** Runs an action, and returns its result. */
export const run = async (name, values) => post(...route(name, values));

/** Returns the plan of a dry run. With the plan of an earlier one as `basis`, it fails if someone else has made a change since. */
export const planOf = async (name, values, basis) => (await run(name, { ...values, dry_run: true, plan: basis })).plan;

let isOpening = false;
/** Calls `open`, which loads what a dialog needs and shows it, unless there is a dialog already. */
export async function openDialog(open) {
  if (isOpening || document.querySelector("dialog[open]")) return undefined;
  isOpening = true;
  try { return await open(); } catch (error) { say(capital(error.message)); } finally { isOpening = false; }
}

/** Shows a form as a modal dialog. Its heading has the ID `dialog-title`. */
export function showDialog(form, attributes) {
  const dialog = h("dialog", { ...attributes, "aria-labelledby": "dialog-title", close: () => dialog.remove() }, form);
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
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
 * `current()` reads the values that the fields open with, by parameter; the action is refused if someone else changes them meanwhile,
 * `adapt(fields, values)` after each change, `values(typed)` makes the arguments of what was typed,
 * `type` is a text that has to be typed first, `preview(result)` adds to the summary of a dry run, and leaves it to the user to request one,
 * `checked(result)` shows an optional dry run, `check` is another test in its place: [label, async values => content],
 * `failed(error)` shows an error, `message(result)` announces a success,
 * `done(result, values)` follows a success in place of a new look at the page.
 * An action with the parameter `plan` runs only with the plan of the preview that the dialog shows.
 */
export const act = (name, given = {}, options = {}) => openDialog(() => open(name, given, options));

async function open(name, given, options) {
  const action = ACTIONS[name], title = options.title ?? action.title;
  const [known, stored] = await Promise.all([about().catch(() => null), options.current?.()]);
  const has = (name) => action.parameters.some((parameter) => parameter.name === name), hasPreview = has("plan");
  const isTyped = (parameter) => !(parameter.name in given) && !["dry_run", "plan"].includes(parameter.name) && options.fields?.[parameter.name] !== null;
  const own = ({ name }) => ({ ...options.fields?.[name], ...stored && name in stored && { value: stored[name] } });
  const fields = Object.fromEntries((options.parameters ?? action.parameters).filter(isTyped).map((parameter) => [parameter.name, field(parameter, own(parameter))]));
  const typed = options.type && h("input", { id: "typed", autocomplete: "off", spellcheck: "false", autocapitalize: "none" });
  const line = commandBox(), result = h("div", { role: "status" });
  // `edits` counts the changes of the arguments. A plan and a verdict belong to the arguments for which they were requested.
  let plan, edits = 0, requested, timer, isChecking = false, isRunning = false;

  const values = () => {
    const filled = Object.entries(fields).map(([name, field]) => [name, field.value()]).filter(([, value]) => value !== undefined);
    return { ...given, ...(options.values ?? ((all) => all))(Object.fromEntries(filled)) };
  };
  const current = () => { try { return values(); } catch { return given; /* The input is incomplete. */ } };
  const basis = stored && hasPreview ? await planOf(name, current()).catch(() => undefined) : undefined;
  const main = h("button", { class: LOSES.test(name) || options.danger ? "main danger" : "main" }, options.verb ?? title);
  const cancel = h("button", { type: "button", click: () => dialog.close() }, "Cancel");
  const [checkLabel, check] = options.check ?? [hasPreview ? "Preview" : "Check"];
  const look = (check || has("dry_run")) && h("button", { type: "button", click: () => form.reportValidity() && preview() }, checkLabel);

  function update() {
    options.adapt?.(fields, current());
    line.show(commandLine(action, current(), known));
    const lacksPlan = hasPreview && plan == null;
    main.disabled = isRunning || lacksPlan || !!options.type && typed.value !== options.type;
    clearTimeout(timer);
    if (lacksPlan && !options.preview && !isChecking && requested !== edits) timer = setTimeout(() => dialog.open && form.checkValidity() && preview(), PAUSE);
  }
  function edited({ target }) {
    if (target !== typed) {
      [plan, edits] = [undefined, edits + 1];
      result.replaceChildren();
    }
    update();
  }
  function tell(content) {
    result.replaceChildren(content);
    result.scrollIntoView({ block: "nearest" });
  }
  const refusal = (error) => options.failed?.(error) ?? failed(error);
  async function verdict() {
    if (check) return [await check(values())];
    const found = await run(name, { ...values(), dry_run: true, plan: basis });
    return hasPreview ? [h("div", {}, summary(found), options.preview?.(found)), found.plan]
      : [options.checked?.(found) ?? h("p", { class: "notice" }, "The change is valid. Nothing has been changed yet.")];
  }
  async function preview() {
    if (isChecking && requested === edits || isRunning) return;
    const mine = requested = edits;
    [isChecking, plan] = [true, undefined];
    update();
    const [content, planned] = await verdict().catch((error) => [refusal(error)]);
    if (mine !== requested) return;
    isChecking = false;
    if (mine === edits) { plan = planned; tell(content); }
    update();
  }
  async function execute() {
    // A plan is sent once. After a failure, the user has to request and read a new preview.
    const confirmed = plan;
    [isRunning, plan] = [true, undefined];
    update();
    try {
      const wanted = values(), found = await run(name, { ...wanted, plan: confirmed });
      dialog.close();
      say(options.message?.(found) ?? `Done: ${title}`);
      if (options.done) options.done(found, wanted); else reload();
    } catch (error) {
      // The user may have closed the dialog without waiting for the outcome.
      if (dialog.open) tell(refusal(error)); else say(`${title}: ${error.message}`);
    }
    isRunning = false;
    update();
    if (dialog.open && (!dialog.contains(document.activeElement) || document.activeElement.disabled)) (main.disabled ? look || cancel : main).focus();
  }
  const form = h("form", { input: edited, submit(event) { event.preventDefault(); if (!main.disabled) execute(); } },
    h("h2", { id: "dialog-title" }, title), h("p", { class: "muted" }, options.description ?? action.description), options.before, h("div", { class: "inputs" }, Object.values(fields).map((one) => one.element)),
    typed && h("div", { class: "field" }, h("label", { for: "typed" }, "Type ", h("b", {}, options.type), " to confirm"), typed),
    result, action.command && options.command !== false && [h("h3", {}, "Command line"), line.element], permissions(action, given),
    h("div", { class: "buttons" }, cancel, look, main));
  const dialog = showDialog(form, { "data-action": name });
  update();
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
  parameters: [{ name: "value", kind: entry.value?.includes("\n") ? "document" : "text", required: false, doc: "Durations and sizes can include a unit, such as 7d or 1GiB. Leave the field empty to reset the property to its default." }],
  // A configuration is read and changed at the same address.
  current: async () => ({ value: (await api(route(name, given)[0])).find((one) => one.name === entry.name && !one.sensitive)?.value ?? "" }),
  values: ({ value }) => value == null ? { unset: [entry.name] } : { set: { [entry.name]: value } },
});
