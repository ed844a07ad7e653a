// Draw boxes and arrows from left to right, or downwards on a phone. The browser measures the boxes, and dagre places them.

import { h, roving, svg } from "./dom.js";
import { Graph, layout } from "./vendor/dagre.esm.js";

const SMALLEST_SCALE = 0.78; // a drawing that would need smaller text scrolls instead
const LARGEST_SCALE = 1.15;
const PHONE = matchMedia("(max-width: 600px)");

const sizeOf = (element) => ({ width: element.offsetWidth, height: element.offsetHeight });
const transposed = ({ x, y, width, height }) => ({ x: y, y: x, width: height, height: width });
const place = (element, box) => Object.assign(element.style, { left: `${box.x - box.width / 2}px`, top: `${box.y - box.height / 2}px` });

/** A curve from the side of one box to the side of another, level where it passes its label. */
function wire(edge, route, from, to) {
  const way = Math.sign(to.x - from.x) || 1;
  const inner = route.points.slice(1, -1).flatMap((point) =>
    (route.width && Math.abs(point.x - route.x) < 1 ? [-way, way].map((side) => ({ x: point.x + (side * route.width) / 2, y: point.y })) : point));
  const port = (box, side, near) => ({ x: box.x + (side * box.width) / 2, y: box.y + Math.max(-box.height / 3, Math.min(box.height / 3, (near.y - box.y) / 2)) });
  const tip = port(to, -way, inner.at(-1));
  const end = { x: tip.x - (edge.hasArrow ? 7 * way : 0), y: tip.y };
  const points = [port(from, way, inner[0]), ...inner, end];
  const d = points.map(({ x, y }, at) => {
    const last = points[at - 1];
    return last ? `C${(last.x + x) / 2},${last.y} ${(last.x + x) / 2},${y} ${x},${y}` : `M${x},${y}`;
  });
  return svg("g", { class: `wire ${edge.kind}` },
    svg("path", { d: d.join("") }),
    edge.hasArrow && svg("polygon", { points: `${tip.x},${tip.y} ${end.x},${end.y - 4.5} ${end.x},${end.y + 4.5}` }));
}

/** A downward drawing is laid out from left to right too, and then mirrored along its diagonal. */
function arrange(sheet, nodes, edges, gap, isDownward) {
  const turn = isDownward ? transposed : (box) => box;
  const model = new Graph({ multigraph: true }).setGraph({ rankdir: "LR", nodesep: 12, edgesep: 6, ranksep: gap, marginx: 6, marginy: 6 });
  for (const x of nodes) model.setNode(x.id, turn(sizeOf(x.element)));
  // dagre stacks siblings from the bottom up.
  [...edges.entries()].reverse().forEach(([at, x]) => model.setEdge(x.from, x.to, { ...(x.label && turn(sizeOf(x.label))), labelpos: "c", minlen: x.span ?? 1 }, `edge${at}`));
  layout(model);
  for (const x of nodes) place(x.element, turn(model.node(x.id)));
  const wires = edges.map((x, at) => {
    const route = model.edge(x.from, x.to, `edge${at}`);
    if (x.label) place(x.label, turn(route));
    return wire(x, route, model.node(x.from), model.node(x.to));
  });
  const { width, height } = turn(model.graph());
  sheet.querySelector(":scope > svg")?.remove();
  sheet.prepend(svg("svg", { width, height, "aria-hidden": "true" }, svg("g", isDownward ? { transform: "matrix(0 1 1 0 0 0)" } : {}, wires)));
  return { width, height };
}

/**
 * Return a drawing, which lays itself out once it is on the page.
 * A node is {id, element}. An edge is {from, to, kind}, and optionally {label, hasArrow, span}.
 */
export function graph(name, nodes, edges, { gap = 60, fitsHeight = false } = {}) {
  const sheet = h("div.sheet", {}, nodes.map((node) => [node.element, edges.filter((x) => x.from === node.id).map((x) => x.label)]));
  const scaled = h("div", {}, sheet);
  const frame = roving(h("div.graph", { role: "group", "aria-label": name }, scaled));
  let size;
  let wasPhone;
  const fit = () => {
    if (!frame.offsetWidth || !nodes.length) return;
    if (wasPhone !== PHONE.matches) {
      wasPhone = PHONE.matches;
      size = arrange(sheet, nodes, edges, gap, false);
      if (wasPhone && size.width > size.height) size = arrange(sheet, nodes, edges, gap, true);
    }
    const room = Math.min((frame.offsetWidth - 20) / size.width, fitsHeight ? (frame.offsetHeight - 4) / size.height : 1);
    const scale = Math.max(SMALLEST_SCALE, Math.min(room, LARGEST_SCALE));
    sheet.style.scale = scale;
    Object.assign(scaled.style, { width: `${size.width * scale}px`, height: `${size.height * scale}px` });
  };
  queueMicrotask(fit);
  new ResizeObserver(() => requestAnimationFrame(fit)).observe(frame);
  return frame;
}
