// Draw a diagram of /api/path: the hops from left to right, with their rules and dispositions.

import { h } from "./dom.js";
import { graph } from "./graph.js";
import { percent } from "./text.js";
import { DISPOSITIONS, channelLink, qmgrLink, reasonText } from "./widgets.js";

const MOST_HOPS_DRAWN = 150;
const drawings = new WeakMap();

/** A publication is copied, so its amounts are numbers of copies and not shares. */
export function amount(diagram, share) {
  if (share == null) return "loops";
  const copies = +share.toFixed(2);
  return diagram.is_publication ? `${copies} ${copies === 1 ? "copy" : "copies"}` : percent(share);
}

function box(diagram, node, isAssumed) {
  const ending = (x) => h(`p.ending.${isAssumed && x.state === "ok" ? "unknown" : x.state}`, {},
    h("strong", {}, x.disposition !== "no_subscriber" && `${amount(diagram, x.share)} `, DISPOSITIONS[x.disposition]), x.reason > 0 && h("span", {}, reasonText(x.reason)));
  return h(`div.box.hop${node.is_reached ? "" : ".unreached"}`, {},
    h("strong", {}, qmgrLink(node.qmgr)),
    h("p", {}, node.target),
    node.resolves_to && h("p", {}, `→ ${node.resolves_to}`),
    h("p.rule", {}, node.is_reached ? node.decision : "Not reached"),
    // An arriving message always prefers the local instance (rule 6), which needs no explanation.
    node.eliminated.filter((x) => x.rule !== 6 || !diagram.edges.some((y) => y.to === node.id))
      .map((x) => h("p.rule", {}, h("b", {}, `${x.rule > 0 ? `Rule ${x.rule}` : "The exit"} eliminates ${x.qmgrs}: `), x.why)),
    node.endings.map(ending));
}

export function pathDrawing(name, diagram, { scrollsIntoView = false } = {}) {
  if (diagram.nodes.length > MOST_HOPS_DRAWN) return h("p.lead", {}, `This path has ${diagram.nodes.length} hops, which are too many to draw.`);
  if (!drawings.has(diagram)) {
    const isAssumed = diagram.edges.some((x) => x.state === "unknown");
    const nodes = diagram.nodes.map((x) => ({ id: `hop${x.id}`, element: box(diagram, x, isAssumed) }));
    const edges = diagram.edges.map((x) => ({
      from: `hop${x.from}`, to: `hop${x.to}`, kind: x.state, hasArrow: true,
      label: h("div.label", {}, x.channel && channelLink(x.channel), " ", h("b", {}, x.state === "harm" ? "blocked" : amount(diagram, x.share)), x.subscription && h("p", {}, `for ${x.subscription}`)),
    }));
    drawings.set(diagram, graph(name, nodes, edges, { gap: 76 }));
    if (scrollsIntoView) requestAnimationFrame(() => drawings.get(diagram).scrollIntoView({ block: "nearest" }));
  }
  return drawings.get(diagram);
}
