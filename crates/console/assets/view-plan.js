// The plan of a materialized view: a row for each operator, and lines from the sources down to the result.
import { h, many, pill } from "./dom.js";
import { svg } from "./topology.js";

/** The distance between two lines, and that of an operator's mark from the top of its row. */
const LANE = 16, TOP = 19;
const GROWTH = {
  none: ["bounded", "good"], watermark: ["released by the watermark", "good"],
  tables: ["grows and shrinks with the source tables", "muted"], unbounded: ["▲ grows without bound", "warn"],
};

/** The operators, each after its inputs, so that a branch occupies adjacent rows. */
function ordered(operators) {
  const byId = new Map(operators.map((one) => [one.id, one])), all = new Set();
  const visit = (one) => {
    if (all.has(one)) return;
    one.inputs.forEach((id) => visit(byId.get(id)));
    all.add(one);
  };
  visit(operators.at(-1));
  return [...all];
}

/** The lane of each operator, those of its inputs, and those that pass it. A line keeps its lane until its last reader. */
function lanes(all) {
  const lastReader = new Map(all.flatMap((one) => one.inputs.map((id) => [id, one])));
  let open = [];
  return all.map((one) => {
    const inputs = one.inputs.map((id) => open.indexOf(id));
    open = open.map((id) => lastReader.get(id) === one ? null : id);
    const passing = open.flatMap((id, lane) => id == null ? [] : [lane]);
    const own = inputs.find((lane) => open[lane] == null) ?? [...open, null].indexOf(null);
    open[own] = one.id;
    return { own, inputs, passing };
  });
}

/** The lines and the mark of one row, whose height depends on its text. */
function lines({ own, inputs, passing }, hasState, isLast, width) {
  const x = (lane) => (lane + 0.5) * LANE, down = (lane, y1) => svg("line", { x1: x(lane), x2: x(lane), y1, y2: "100%" });
  return svg("svg", { width, "aria-hidden": "true" }, ...passing.map((lane) => down(lane, 0)), ...(isLast ? [] : [down(own, TOP)]),
    ...inputs.map((lane) => svg("path", { d: `M${x(lane)} 0Q${x(lane)} ${TOP} ${x(own)} ${TOP}` })),
    hasState ? svg("rect", { x: x(own) - 5, y: TOP - 5, width: 10, height: 10 }) : svg("circle", { cx: x(own), cy: TOP, r: 4 }));
}

/** Draws the `operators` of a query description. */
export function viewPlan(operators) {
  const all = ordered(operators), places = lanes(all), number = new Map(all.map((one, i) => [one.id, i + 1]));
  const width = (Math.max(...places.map(({ own }) => own)) + 1) * LANE;
  const row = ({ inputs, kind, detail, state, growth }, i) => {
    const sources = inputs.map((id) => number.get(id));
    return h("li", { class: growth === "unbounded" && "unbounded" }, h("div", { class: "lines" }, lines(places[i], state != null, i === all.length - 1, width)),
      h("div", { class: "operator" }, h("span", { class: "muted" }, i + 1, " "), h("b", {}, kind), " ",
        sources.some((source) => source !== i) && h("span", { class: "muted" }, `(reads ${sources.join(", ")}) `), h("span", { class: "mono" }, detail),
        state != null && h("p", {}, `State: ${state} `, pill(...GROWTH[growth] ?? [growth]))));
  };
  const stateful = all.filter((one) => one.state != null).length, unbounded = all.filter((one) => one.growth === "unbounded").map((one) => number.get(one.id));
  const summary = `${many(all.length, "operator")}, ${stateful || "none"} with state. `
    + (unbounded.length ? `State grows without bound in ${unbounded.length > 1 ? "operators" : "operator"} ${unbounded.join(", ")}.` : "No state grows without bound.");
  return h("div", {}, h("p", {}, summary), h("ol", { class: "plan panel", tabindex: "0", "aria-label": "Operators, from the sources to the result" }, all.map(row)));
}
