// The topology of a query as a picture: from the text that Kafka Streams writes, too.
import { h } from "./dom.js";

const WIDTH = 190, HEIGHT = 40, GAP_X = 26, GAP_Y = 28, MARGIN = 8;
export const svg = (tag, attributes, ...children) => {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
};

/** Names that Kafka Streams has made, without their prefix and the zeros of their number. */
const short = (name) => name.replace(/^KSTREAM-|^KTABLE-/, "").replace(/-0*(\d+)$/, " $1");

/** Reads `Source: NAME (topics: [a])` and the lines with `-->` below it. Topics and stores are nodes, too. */
export function read(text) {
  const nodes = new Map(), edges = [], add = (id, kind, label = id) => nodes.has(id) || nodes.set(id, { id, kind, label });
  let current = null;
  for (const line of text.split("\n")) {
    const [, kind, name, rest = ""] = /^\s*(Source|Processor|Sink):\s+(\S+)\s*(?:\((.*)\))?/.exec(line) ?? [];
    if (name) {
      current = name;
      add(name, kind.toLowerCase(), short(name));
      const listed = /(topics|stores|topic):\s*\[?([^\])]*)/.exec(rest), names = (listed?.[2] ?? "").split(",").map((one) => one.trim()).filter(Boolean);
      for (const one of names) {
        const id = `${listed[1].replace(/s$/, "")} ${one}`;
        add(id, listed[1].replace(/s$/, ""), listed[1] === "stores" ? short(one) : one);
        edges.push(kind === "Source" ? [id, name] : [name, id]);
      }
    }
    const next = /-->\s*(.*)$/.exec(line);
    if (next && current) next[1].split(",").map((one) => one.trim()).filter((one) => one && one !== "none").forEach((one) => edges.push([current, one]));
  }
  return { nodes, edges: edges.filter(([from, to]) => nodes.has(from) && nodes.has(to)) };
}

/** The row of each node: one below all that lead to it. */
function rows({ nodes, edges }) {
  const row = new Map([...nodes.keys()].map((id) => [id, 0]));
  for (let i = 0; i < nodes.size; i++) {
    let isStill = true;
    for (const [from, to] of edges) if (row.get(to) <= row.get(from)) { row.set(to, Math.min(row.get(from) + 1, nodes.size)); isStill = false; }
    if (isStill) break;
  }
  const all = [];
  for (const [id, at] of row) (all[at] ??= []).push(id);
  return all.filter(Boolean);
}

const cut = (text) => text.length > 24 ? text.slice(0, 23) + "…" : text;

/** The picture, with the text for screen readers. */
export function topology(text) {
  const graph = read(text);
  if (!graph.nodes.size) return h("pre", { class: "panel", tabindex: "0", "aria-label": "Topology" }, text);
  const levels = rows(graph), most = Math.max(...levels.map((level) => level.length)), width = most * (WIDTH + GAP_X) - GAP_X + 2 * MARGIN, height = levels.length * (HEIGHT + GAP_Y) - GAP_Y + 2 * MARGIN, place = new Map();
  levels.forEach((level, y) => level.forEach((id, x) => place.set(id, [MARGIN + (width - 2 * MARGIN - level.length * (WIDTH + GAP_X) + GAP_X) / 2 + x * (WIDTH + GAP_X), MARGIN + y * (HEIGHT + GAP_Y)])));
  const lines = graph.edges.map(([from, to]) => {
    const [x1, y1] = place.get(from), [x2, y2] = place.get(to), [a, b, c, d] = [x1 + WIDTH / 2, y1 + HEIGHT, x2 + WIDTH / 2, y2];
    return svg("path", { d: `M${a} ${b}C${a} ${b + GAP_Y / 2} ${c} ${d - GAP_Y / 2} ${c} ${d - 4}`, "marker-end": "url(#arrow)" });
  });
  const boxes = [...graph.nodes.values()].map(({ id, kind, label }) => {
    const [x, y] = place.get(id);
    return svg("g", { class: kind }, svg("title", {}, `${kind}: ${label}`), svg("rect", { x, y, width: WIDTH, height: HEIGHT, rx: kind === "topic" ? 20 : 6 }),
      svg("text", { x: x + WIDTH / 2, y: y + 17, "text-anchor": "middle", class: "kind" }, kind), svg("text", { x: x + WIDTH / 2, y: y + 32, "text-anchor": "middle" }, cut(label)));
  });
  const arrow = svg("marker", { id: "arrow", viewBox: "0 0 8 8", refX: 5, refY: 4, markerWidth: 7, markerHeight: 7, orient: "auto" }, svg("path", { d: "M0 0L8 4L0 8z" }));
  const names = [...graph.nodes.values()].map((node) => `${node.kind} ${node.label}`).join(", ");
  const picture = svg("svg", { viewBox: `0 0 ${width} ${height}`, width, height, role: "img", "aria-label": `Topology: ${names}` }, svg("defs", {}, arrow), ...lines, ...boxes);
  return h("div", {}, h("div", { class: "topology panel", tabindex: "0", role: "group", "aria-label": "Topology" }, picture), h("details", {}, h("summary", {}, "As text"), h("pre", {}, text)));
}
