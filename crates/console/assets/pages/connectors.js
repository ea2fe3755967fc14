// Connectors of Kafka Connect: their state, tasks, errors, lag and configuration. New ones have a module of their own.
import { about, api, count, empty, go, h, link, many, may, path, pill, table, tile, time } from "../dom.js";
import { act, button } from "../act.js";
import { firstStep } from "../command.js";
import { indent, stringify } from "../json.js";
import { configure } from "../connector-form.js";
import { keepFresh, live, liveTable, poll } from "../live.js";

export const json = ([name]) => name == null ? "/connectors" : path("connectors", name);

const KINDS = { RUNNING: "good", FAILED: "bad", DEGRADED: "bad", UNASSIGNED: "bad" };
const state = (text) => pill((text ?? "unknown").toLowerCase(), KINDS[text]);
/** A connector reports RUNNING even when its tasks have failed. */
const overall = (text, failed, tasks) => text !== "RUNNING" || !failed ? text : failed < tasks ? "DEGRADED" : "FAILED";
const short = (name) => name?.split(".").at(-1) ?? "–";

function taskList(name, found) {
  const restart = (task) => h("button", { type: "button", class: "small", "aria-label": `Restart task ${task.id}`, click: () => act("restart_connector", { connector: name, task: task.id }, { title: `Restart task ${task.id}`, verb: "Restart", fields: { only_failed: null } }) }, "Restart");
  return table([
    { name: "Task", value: (t) => t.id, number: true }, { name: "State", value: (t) => t.state, cell: (t) => state(t.state) }, { name: "Worker", value: (t) => t.worker_id, class: "name", wide: true },
    ...(may("restart_connector") ? [{ name: "Actions", cell: restart }] : []),
  ], found.tasks ?? []);
}

/** A time of the worker in the browser's zone. */
const local = (text) => Number.isNaN(Date.parse(text)) ? text : time(Date.parse(text));

/** The errors of the connector and its tasks, with the earlier failures from the worker. */
function errors(found) {
  const failed = [["Connector", found.state], ...(found.tasks ?? []).map((task) => [`Task ${task.id}`, task])].filter(([, status]) => status?.trace || status?.failures);
  return failed.map(([title, { failures, trace = "" }]) => {
    const [first, ...rest] = trace.trim().split("\n"), reason = first && (!failures || first.includes(failures.reason)) ? first : failures?.reason, more = (reason === first ? rest.join("\n") : trace).trim();
    return h("div", { class: "notice error" }, h("b", {}, title), h("p", {}, reason),
      failures && h("p", {}, `${many(failures.count, "failure")} in a row since ${local(failures.since)}.`, failures.next_restart && ` It will restart at ${local(failures.next_restart)}.`),
      more && h("details", { "data-name": title }, h("summary", {}, "Trace"), h("pre", {}, more)));
  });
}

/** Where a sink puts the records that it rejects. */
function deadLetters(config) {
  const topic = config["errors.deadletterqueue.topic.name"]?.trim(), hasContext = config["errors.deadletterqueue.context.headers.enable"]?.trim().toLowerCase() === "true";
  return topic && h("p", {}, "Dead letters: ", link(path("dead-letters", topic), topic), ".",
    !hasContext && [" To record their source and cause, set ", h("code", {}, "errors.deadletterqueue.context.headers.enable=true"), "."]);
}

function diagnostics(tasks) {
  return tasks.flatMap((task) => (task.diagnostics ?? []).map((entry) => h("div", { class: "notice" },
    h("b", {}, `Task ${task.id}: ${entry.code}, ${many(entry.count, "time")}`), h("p", {}, entry.message), entry.remedy && h("p", {}, entry.remedy))));
}

function offsets(found) {
  const text = (value) => value == null ? "–" : typeof value === "object" ? Object.entries(value).map(([name, one]) => `${name} ${typeof one === "object" ? stringify(one) : one}`).join(", ") : String(value);
  return found.offsets?.length ? table([{ name: "Partition", value: (o) => text(o.partition), class: "name" }, { name: "Offset", value: (o) => text(o.offset), class: "name" }], found.offsets, { limit: 200 }) : empty("The connector has not stored any offsets yet.");
}

function actions(name, found) {
  const given = { connector: name }, isStopped = found.state?.state === "STOPPED", isRunning = found.state?.state === "RUNNING" || found.state?.state === "FAILED";
  return h("div", { class: "buttons" },
    isRunning ? [button("Pause", "pause_connector", given), button("Stop", "stop_connector", given, { danger: true }), button("Restart", "restart_connector", given, { fields: { task: { options: (found.tasks ?? []).map((t) => [String(t.id), `Task ${t.id}`]), none: "The connector and all tasks", doc: "" } }, values: ({ task, ...rest }) => ({ ...rest, ...(task != null && { task: Number(task) }) }) })]
      : button("Start", "start_connector", given, { main: true }),
    isStopped && [button("Change offsets", "alter_connector_offsets", given, { current: async () => ({ offsets: indent(stringify((await api(path("connectors", name))).offsets ?? [])) }) }), button("Reset offsets", "reset_connector_offsets", given, { danger: true })],
    button("Delete", "delete_connector", given, { danger: true, type: name, done: () => go("/connectors") }));
}

function figures(found) {
  const tasks = found.tasks ?? [], broken = tasks.filter((task) => task.state === "FAILED").length, shown = overall(found.state?.state, broken, tasks.length);
  return [
    tile((shown ?? "unknown").toLowerCase(), "state", KINDS[shown]), tile(count(tasks.length), (tasks.length === 1 ? "task" : "tasks") + (broken ? `, ${count(broken)} failed` : ""), broken && "bad"),
    found.lag != null && tile(count(found.lag), "lag of committed offsets"), found.topics?.length > 0 && tile(count(found.topics.length), found.topics.length === 1 ? "topic" : "topics"),
  ];
}

const topicsOf = (found) => found.topics?.length > 0 && h("p", {}, "Topics: ", found.topics.map((topic, i) => [i > 0 && ", ", link(path("topics", topic), topic)]),
  found.group && [". Group: ", link(path("groups", found.group), found.group)]);

const properties = ({ config, secret_properties: secrets, plugins_without_types: untyped }) => [
  untyped.length > 0 && h("p", { class: "muted" }, `The worker did not return the property types of ${untyped.join(", ")}, so all their values are hidden.`),
  table([
    { name: "Property", value: ([key]) => key, class: "property mono" },
    { name: "Value", value: ([, value]) => value, cell: ([key, value]) => secrets.includes(key) ? h("span", { class: "muted" }, "hidden") : value, class: "name mono" },
  ], Object.entries(config)),
];

async function connector(name, signal) {
  const type = h("small"), tiles = live(figures, { class: "tiles" }), buttons = live((found) => actions(name, found)), list = live((found) => taskList(name, found)), settings = live(properties);
  const problems = live((found) => [errors(found), diagnostics(found.tasks ?? []), found.warnings.map((text) => empty(text))]);
  const places = live((found) => [topicsOf(found), deadLetters(found.config), offsets(found)]);
  const draw = async () => {
    const found = await poll(path("connectors", name)), { config, secret_properties, plugins_without_types } = found;
    type.textContent = `${short(config["connector.class"])}, ${found.type}`;
    for (const part of [tiles, problems, places]) part.show(found);
    // Controls are replaced only after a change, so that they do not disappear under the pointer.
    const states = { state: { state: found.state?.state }, tasks: found.tasks?.map(({ id, state, worker_id }) => ({ id, state, worker_id })) };
    for (const part of [buttons, list]) part.show(states);
    settings.show({ config, secret_properties, plugins_without_types });
  };
  await draw();
  const edit = may("configure_connector") && h("button", { type: "button", click: () => configure(name) }, "Change");
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, name, type), buttons.element), keepFresh(draw, signal), tiles.element, problems.element,
    h("h2", {}, "Tasks"), list.element, h("h2", {}, "Offsets"), places.element, h("div", { class: "head" }, h("h2", {}, "Configuration"), edit), settings.element);
}

export async function show([name], signal) {
  const known = await about();
  if (!known.connect) return h("div", {}, h("h1", {}, "Connectors"), empty("No Connect worker is configured. Start one with `ottla connect distributed FILE`. Then use `ottla console --connect URL`, or set ottla.console.connect on the node."));
  if (name != null) return connector(name, signal);
  const start = may("configure_connector") && firstStep("A connector copies data between topics and another system. Create one with the button above, where `DatagenConnector` generates sample data, or from a properties or JSON file:", "ottla connector create FILE", "Connect");
  try {
    return h("div", {}, h("div", { class: "head" }, h("h1", {}, "Connectors"), may("configure_connector") && h("button", { type: "button", class: "main", click: () => configure() }, "Create connector")), await liveTable([
      { name: "Connector", value: (c) => c.connector, cell: (c) => link(path("connectors", c.connector), c.connector), class: "name" }, { name: "State", value: (c) => overall(c.state, c.failed_tasks, c.tasks), cell: (c) => state(overall(c.state, c.failed_tasks, c.tasks)) },
      { name: "Tasks", value: (c) => c.tasks, cell: (c) => [count(c.tasks), c.failed_tasks > 0 && [" ", pill(`${c.failed_tasks} failed`, "bad")], c.diagnostics > 0 && [" ", pill(many(c.diagnostics, "diagnostic"))]], number: true },
      { name: "Type", value: (c) => c.type, wide: true }, { name: "Class", value: (c) => short(c.class), wide: true }, { name: "Topics", value: (c) => c.topics ?? "–", class: "name", wide: true },
    ], () => api("/connectors"), { filter: "Filter connectors", start }));
  } catch (error) {
    if (error.status !== 502) throw error;
    return h("div", {}, h("h1", {}, "Connectors"), empty(`The Connect worker at ${known.connect} is not available. Start it with \`ottla connect distributed FILE\`, or for development with \`ottla connect standalone\`.`), h("p", { class: "muted" }, error.message));
  }
}
