// A bar or line chart of a query result with several series, as SVG. Positions use doubles; tooltips keep the exact values.
import { svg } from "./chart.js";
import { check, count, h, many } from "./dom.js";
import { print } from "./json.js";

const MAX_BARS = 50, MAX_SERIES = 6, MAX_DOTS = 2000;
/** In pixels. CHARACTER is the width of a Latin character in the chart's monospace font. */
const BAR_HEIGHT = 22, LINE_HEIGHT = 280, CHARACTER = 6.7, GAP = 8;

const isNumeric = ({ type }) => /^(INT|BIGINT|DOUBLE|DECIMAL)/.test(type);
const isTime = ({ type }) => /^(DATE|TIME)/.test(type);
/** The text of a cell, with control characters made visible. */
const textOf = (node) => h("span", {}, !node ? "null" : node.text?.startsWith('"') ? JSON.parse(node.text) : print(node)).textContent;
/** East Asian characters and emoji are about twice as wide as others. */
const widthOf = (text) => [...text.slice(0, 200)].reduce((sum, c) => sum + (c >= "\u2e80" ? 2 : 1), 0) * CHARACTER;
const widest = (texts) => Math.max(...texts.map(widthOf));
const scale = (low, high, from, to) => (value) => low === high ? (from + to) / 2 : from + (value / 2 - low / 2) / (high / 2 - low / 2) * (to - from);
const tooltip = (point) => svg("title", {}, `${point.label}${point.of ? `, ${point.of}` : ""}: ${point.exact}`);
/** At most two decimal places, or three digits of a small number. */
const readable = (n) => n && Math.abs(Math.log10(Math.abs(n))) > 12 ? n.toExponential(2) : count(Number(Math.abs(n) < 1 ? n.toPrecision(3) : n.toFixed(2)));

/** Text that is shortened to at most `width` pixels. */
function label(text, x, y, anchor, width = Infinity) {
  const kept = [...text.slice(0, 200)], isLong = widthOf(text) > width;
  while (isLong && kept.length && widthOf(kept.join("") + "…") > width) kept.pop();
  return svg("text", { x, y, "text-anchor": anchor }, isLong ? kept.join("") + "…" : text);
}

/** The position of a label on the horizontal axis; NaN for a null number or time. Other types keep the order of the rows. */
function position(column, text, index) {
  if (isNumeric(column)) return Number(text);
  if (!isTime(column)) return index;
  return Date.parse({ DATE: text, TIME: `1970-01-01T${text}Z`, TIMESTAMP: `${text}Z` }[column.type]);
}

/** The range of the values, which always includes zero. */
function range(points) {
  const values = points.map((point) => point.value), low = Math.min(0, ...values), high = Math.max(0, ...values);
  return [low, low === high ? 1 : high];
}

/** Round values that span a range. */
function ticks(low, high) {
  const least = high / 5 - low / 5, power = 10 ** Math.floor(Math.log10(least)), step = power * [1, 2, 5, 10].find((n) => n * power >= least);
  const first = Math.floor(low / step), all = Array.from({ length: Math.ceil(high / step) - first + 1 }, (_, i) => Number(((first + i) * step).toPrecision(3)));
  return all.length > 1 && all.every(Number.isFinite) ? all : [low, high];
}

function bars(points, width) {
  const left = Math.min(widest(points.map((point) => point.label)), width * 0.3), right = Math.min(widest(points.map((point) => readable(point.value))), width * 0.4);
  const x = scale(...range(points), left + GAP, width - right - GAP), height = points.length * BAR_HEIGHT;
  const bar = (point, i) => svg("g", { class: `s${point.series}`, transform: `translate(0 ${i * BAR_HEIGHT})` }, tooltip(point), label(points[i - 1]?.at === point.at ? "" : point.label, left, 15, "end", left),
    svg("rect", { x: x(Math.min(0, point.value)), y: 3, width: Math.abs(x(point.value) - x(0)), height: BAR_HEIGHT - 6, rx: 2 }),
    label(readable(point.value), x(Math.max(0, point.value)) + GAP, 15, "start", right));
  return [height, svg("line", { class: "grid", x1: x(0), x2: x(0), y1: 0, y2: height }), ...points.map(bar)];
}

function line(unsorted, width) {
  const points = unsorted.toSorted((a, b) => a.at - b.at), marks = ticks(...range(points));
  const texts = marks.map((n) => n && Math.abs(Math.log10(Math.abs(n))) > 9 ? n.toExponential(1) : count(n)), left = widest(texts) + GAP;
  const x = scale(points[0].at, points.at(-1).at, left + GAP, width - GAP), y = scale(marks[0], marks.at(-1), LINE_HEIGHT - 26, GAP);
  const shapes = marks.flatMap((n, i) => [svg("line", { class: "grid", x1: left, x2: width, y1: y(n), y2: y(n) }), label(texts[i], left - GAP, y(n) + 4, "end")]);
  // Labels as many points as fit without overlapping.
  const room = Math.min(widest(points.map((point) => point.label)), width * 0.4, 160);
  let free = 0;
  for (const point of points) {
    const at = x(point.at), center = Math.min(Math.max(at, room / 2), width - room / 2);
    if (center < free) continue;
    shapes.push(svg("line", { class: "grid", x1: at, x2: at, y1: GAP, y2: LINE_HEIGHT - 21 }), label(point.label, center, LINE_HEIGHT - 6, "middle", room));
    free = center + room + 3 * GAP;
  }
  for (const series of new Set(points.map((point) => point.series))) {
    const own = points.filter((point) => point.series === series), dotted = points.length > MAX_DOTS ? [] : own;
    const path = svg("path", { d: own.map((point, i) => `${i ? "L" : "M"}${x(point.at).toFixed(1)} ${y(point.value).toFixed(1)}`).join("") });
    shapes.push(svg("g", { class: `s${series}` }, path, ...dotted.map((point) => svg("circle", { cx: x(point.at), cy: y(point.value), r: own.length > 100 ? 1 : 3 }, tooltip(point)))));
  }
  return [LINE_HEIGHT, ...shapes];
}

/** The column by which the rows are sorted, or else the last one, and those of a similar size. */
function likelyValues(numeric, rows) {
  const values = (column) => rows.slice(0, 1000).map((row) => Number(textOf(row[column.at]))).filter(Number.isFinite);
  const isSorted = (all) => all[0] !== all.at(-1) && [1, -1].some((sign) => all.every((n, i) => !i || sign * (n - all[i - 1]) >= 0));
  const main = numeric.findLast((column) => isSorted(values(column))) ?? numeric.at(-1), size = (column) => Math.max(...values(column).map(Math.abs));
  return [main, ...numeric.filter((column) => column !== main && Math.abs(Math.log10(size(column) / size(main))) < 0.7)].slice(0, 3);
}

/** The number of different combinations of values in some columns. */
const distinct = (rows, ...columns) => new Set(rows.map((row) => columns.map(({ at }) => row[at]?.text).join("\n"))).size;

/** A time, or a text that identifies the rows. Otherwise a number before the last one, such as a year in GROUP BY. */
function likelyLabels(columns, rows) {
  // The key of a materialized view repeats its other columns as JSON.
  const others = columns.filter((column) => !isNumeric(column)), text = others.find((column) => column.name !== "ROWKEY") ?? others[0];
  const [key, more] = columns.filter(isNumeric);
  const texts = text ? distinct(rows, text) : 0, isKey = more && texts < rows.length && (key.at === 0 || texts > 1);
  return columns.find(isTime) ?? (isKey ? key : text ?? key);
}

/** The column that tells the rows with the same label apart. */
function likelySplit(columns, rows, by) {
  const separates = (column) => column !== by && !isNumeric(column) && distinct(rows, by, column) === rows.length;
  return distinct(rows, by) < rows.length ? columns.find(separates) : undefined;
}

/** One point for each row and column of `values`. With a `split` column, each of its values has its own series. */
function pointsOf(rows, by, values, split, isBar) {
  const names = new Map(), places = new Map(), indexIn = (map, key) => map.get(key) ?? map.set(key, map.size).size - 1;
  const isDays = by.type === "TIMESTAMP" && rows.every((row) => /^null$|T00:00:00\.000$/.test(textOf(row[by.at])));
  const points = rows.flatMap((row, number) => {
    const text = textOf(row[by.at]), index = split ? indexIn(places, text) : number;
    const label = by.type === "TIMESTAMP" ? text.replace(isDays ? /T.*/ : /(:00)?\.000$/, "").replace("T", " ") : text;
    return values.map((column) => {
      const of = [split && textOf(row[split.at]), values.length > 1 && column.name].filter(Boolean).join(" "), exact = textOf(row[column.at]);
      return { label, of, series: indexIn(names, of), exact, value: Number(exact), at: isBar ? index : position(by, text, index) };
    });
  });
  return [points.filter((point) => point.series < MAX_SERIES).sort((a, b) => isBar ? a.at - b.at : 0), [...names.keys()]];
}

/**
 * The chart and its controls, or null if no column is numeric. `columns` are {name, type, at}. `update(rows, total, note)` takes
 * arrays of syntax nodes, which the caller limits. With `showsLatest`, a bar chart omits the first rows instead of the last.
 */
export function resultChart(columns, showsLatest) {
  const numeric = columns.filter(isNumeric);
  if (!numeric.length) return null;
  // The controls that the user has set. The others follow the rows.
  const touched = new Set(), change = ({ target }) => { touched.add(target); draw(); };
  const select = (options) => h("select", { change }, options.map((one) => h("option", { value: one.at }, one.name)));
  const kind = select(["None", "Bar", "Line"].map((name) => ({ name, at: name })));
  const labels = select(columns);
  const splits = select([{ name: "None", at: -1 }, ...columns]);
  let isChosen = false;
  const values = numeric.map((column) => check(column.name, { change() { isChosen = true; draw(); } }));
  const choices = [h("label", { hidden: true }, "Labels", labels), h("label", { hidden: true }, "Series by", splits),
    h("div", { hidden: true, class: "buttons values", role: "group", "aria-label": "Values" }, values.map((one) => one.element))];
  const picture = svg("svg", { role: "img" }), caption = h("figcaption"), figure = h("figure", { class: "chart result", hidden: true }, caption, picture);
  let rows = [], total = 0, note, width = 0;

  function draw() {
    for (const element of [figure, ...choices]) element.hidden = kind.value === "None";
    if (figure.hidden) return;
    const sample = rows.slice(0, 1000);
    if (!touched.has(labels)) labels.value = likelyLabels(columns, sample).at;
    if (!touched.has(splits)) splits.value = likelySplit(columns, sample, columns[labels.value])?.at ?? -1;
    const isBar = kind.value === "Bar", by = columns[labels.value], split = columns[splits.value];
    if (!isChosen) {
      const others = numeric.filter((column) => column !== by && column !== split), likely = likelyValues(others.length ? others : numeric, rows);
      values.forEach(({ box }, i) => box.checked = likely.slice(0, split || isBar ? 1 : MAX_SERIES).includes(numeric[i]));
    }
    const of = numeric.filter((_, i) => values[i].box.checked), title = `${of.map((column) => column.name).join(", ") || "No values"} by ${by.name}`;
    const chosen = !isBar ? rows : showsLatest ? rows.slice(-MAX_BARS) : rows.slice(0, MAX_BARS);
    const [all, series] = pointsOf(chosen, by, of, split, isBar), points = all.filter((point) => Number.isFinite(point.value) && Number.isFinite(point.at));
    const notes = [
      note,
      chosen.length < total && `Showing the ${showsLatest ? "last" : "first"} ${count(chosen.length)} of ${many(total, "row")}.`,
      series.length > MAX_SERIES && `Showing ${MAX_SERIES} of ${count(series.length)} series.`,
      points.length < all.length && `Omitted ${many(all.length - points.length, "null or non-finite value")}.`,
    ].filter(Boolean).join(" ");
    const legend = series.length > 1 && series.slice(0, MAX_SERIES).map((name, i) => h("span", { class: `key s${i}` }, name));
    caption.replaceChildren(h("span", {}, h("b", {}, title), legend), h("span", {}, notes));
    // One unit is one pixel, so that text has the same size on every screen.
    width = picture.clientWidth;
    const [height, ...shapes] = points.length ? (isBar ? bars : line)(points, width) : [40, label("No rows to draw", width / 2, 24, "middle")];
    picture.setAttribute("viewBox", `0 0 ${width} ${height}`);
    picture.setAttribute("aria-label", `${kind.value} chart of ${title}. The table below has the values.`);
    picture.replaceChildren(...shapes);
  }
  new ResizeObserver(() => picture.clientWidth !== width && requestAnimationFrame(draw)).observe(figure);
  const element = h("div", {}, h("div", { class: "bar chart-options" }, h("label", {}, "Chart", kind), choices), figure);
  return { element, update(...state) { [rows, total, note] = state; draw(); } };
}
