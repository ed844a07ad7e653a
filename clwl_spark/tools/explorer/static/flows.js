// Draw a document of /api/flows: senders, queues and hosts, with bands as wide as their traffic.

import { h, roving, svg } from "./dom.js";
import { NO_SELECTION, selectPut, selectQmgr } from "./state.js";
import { count, counted, percent } from "./text.js";
import { DISPOSITIONS, bar, channelLink, column, link, numberColumn, qmgrColumn, table } from "./widgets.js";

const GAP = 5;
const THINNEST = 1.5; // a failing flow must stay visible next to a thousand times as much traffic
const THICKEST = 260;
const COLUMNS = [["Senders", "sender"], ["Queues and topics", "name"], ["Where messages end", "queue manager"]];

const sum = (values) => values.reduce((a, b) => a + b, 0);

/** A disposition in words. A delivery that rests on an assumption says so. */
export function result({ disposition, state }) {
  if (state === "harm" && disposition === "no_reader") return "unreadable";
  return state === "unknown" && disposition !== "unknown" ? "delivered, unconfirmed" : DISPOSITIONS[disposition];
}

const nameOf = (node, at) =>
  node.name || (node.cluster ? `${count(node.size)} more in ${node.cluster}` : counted(node.size, `other ${COLUMNS[at][1]}`));

function target(node, at) {
  if (!node.name) return node.cluster && { ...NO_SELECTION, cluster: node.cluster };
  if (node.object_type === "QUEUE" && /.\*$/.test(node.name)) return null; // dynamic queues
  return at === 1 ? selectPut({ object_name: node.name, object_type: node.object_type }) : selectQmgr(node.name);
}

function box(node, at, flows, selected) {
  const hasMoved = flows.has_before && at === 2 && count(node.before) !== count(node.amount);
  const amount = `${hasMoved ? `${count(node.before)} → ` : ""}${count(node.amount)}`;
  const [name, update] = [nameOf(node, at), target(node, at)];
  return h(`div.box.node.${node.amount ? node.state : "idle"}${node.name ? "" : ".group"}${node.name === selected ? ".selected" : ""}`, {},
    h("strong", { title: name }, update ? link(update, name) : name), " ",
    h("span", {}, at === 2 ? `${amount} ${result(node)}` : amount));
}

/** Give each box its height and each band its ends. The largest scale that fits the height wins. */
function arrange(columns, links, room) {
  for (const node of columns.flat()) node.element.style.height = "";
  for (const node of columns.flat()) node.least = node.element.offsetHeight;
  const thickness = (x, scale) => Math.max(THINNEST, x.amount * scale);
  const heightOf = (node, scale) => Math.max(node.least, ...[node.outgoing, node.incoming].map((own) => sum(own.map((x) => thickness(x, scale)))));
  const extent = (nodes, scale) => sum(nodes.map((x) => heightOf(x, scale) + GAP)) - GAP;
  const tallest = (scale) => Math.max(...columns.map((x) => extent(x, scale)));
  let scale = THICKEST / (sum(columns[0].map((x) => x.amount)) || 1);
  while (tallest(scale) > Math.max(room, 1.08 * tallest(0))) scale *= 0.92;
  const height = tallest(scale);
  for (const nodes of columns) {
    // A short column is spread out a little and centred, which keeps its bands level.
    const gap = Math.min(28, GAP + (height - extent(nodes, scale)) / nodes.length);
    let top = (height - extent(nodes, scale) - (gap - GAP) * (nodes.length - 1)) / 2;
    for (const node of nodes) {
      Object.assign(node, { top, height: heightOf(node, scale) });
      Object.assign(node.element.style, { top: `${top}px`, height: `${node.height}px` });
      top += node.height + gap;
    }
  }
  for (const x of links) x.width = thickness(x, scale);
  for (const node of columns.flat()) {
    for (const [own, other, end] of [[node.outgoing, "target", "start"], [node.incoming, "source", "end"]]) {
      let y = node.top + (node.height - sum(own.map((x) => x.width))) / 2;
      for (const x of own.toSorted((a, b) => a[other].top - b[other].top)) [x[end], y] = [y, y + x.width];
    }
  }
  return height;
}

export function flowDrawing(flows, selected) {
  const columns = flows.columns.map((nodes, at) =>
    nodes.map((x) => ({ ...x, at, element: box(x, at, flows, selected), incoming: [], outgoing: [] })));
  const nodes = new Map(columns.flat().map((x) => [x.id, x]));
  // The worst come first in the document, and are painted last.
  const links = flows.links.toReversed().map((x) => {
    const [source, target] = [nodes.get(x.from), nodes.get(x.to)];
    const text = `${nameOf(source, source.at)} → ${nameOf(target, target.at)}: ${counted(x.amount, flows.unit)} ${result(x)}`;
    const band = { ...x, source, target, element: svg("path", { class: `band ${x.state}` }, svg("title", {}, text)) };
    source.outgoing.unshift(band);
    target.incoming.unshift(band);
    return band;
  });
  // Fewer bands cross if senders and hosts are level with their queues. Problems and names stay on top.
  const level = (own, end) => sum(own.map((x) => x.amount * columns[1].indexOf(x[end]))) / sum(own.map((x) => x.amount)) || 0;
  const levelOf = (x) => (x.amount ? level(x.outgoing, "target") + level(x.incoming, "source") : columns[1].length);
  for (const own of [columns[0], columns[2]]) {
    const tier = new Map(own.map((x) => [x, 2 * own.findIndex((y) => y.state === x.state) + !x.name]));
    own.sort((a, b) => tier.get(a) - tier.get(b) || levelOf(a) - levelOf(b));
  }
  const gaps = [0, 1].map((at) => svg("svg", { preserveAspectRatio: "none", "aria-hidden": "true" }, links.filter((x) => x.source.at === at).map((x) => x.element)));
  const stacks = columns.map((own, at) => h("div.stack", { role: "group", "aria-label": COLUMNS[at][0] }, own.map((x) => x.element)));
  const sheet = h("div.bands", {}, stacks[0], gaps[0], stacks[1], gaps[1], stacks[2]);
  const heads = h("div.heads", { "aria-hidden": "true" }, COLUMNS.map(([title]) => h("p", {}, h("b", {}, title), ` (${flows.unit}s)`)));
  const frame = roving(h("div.flows", { role: "group", "aria-label": "Map of the flows", tabindex: "-1" }, heads, sheet));
  for (const node of nodes.values()) {
    const mark = (isOn) => () => [...node.incoming, ...node.outgoing].forEach((x) => x.element.classList.toggle("lit", isOn));
    for (const [event, isOn] of [["pointerenter", true], ["pointerleave", false], ["focusin", true], ["focusout", false]]) node.element.addEventListener(event, mark(isOn));
  }
  const fit = () => {
    if (!frame.offsetWidth) return;
    const height = arrange(columns, links, frame.clientHeight - heads.offsetHeight - 12);
    sheet.style.height = `${height}px`;
    for (const x of gaps) x.setAttribute("viewBox", `0 0 100 ${height}`);
    for (const { element, start: a, end: b, width: w } of links) element.setAttribute("d", `M0,${a}C50,${a} 50,${b} 100,${b}v${w}C50,${b + w} 50,${a + w} 0,${a + w}z`);
    // A frame that scrolls must be within reach of the keyboard, even if it has no links.
    frame.tabIndex = frame.querySelector("a") ? -1 : 0;
  };
  queueMicrotask(fit);
  new ResizeObserver(() => requestAnimationFrame(fit)).observe(frame);
  return frame;
}

const unitColumn = (flows) => numberColumn(flows.unit === "flow" ? "Flows" : "Messages", "amount");

export function flowTable(flows) {
  const names = new Map(flows.columns.flatMap((nodes, at) => nodes.map((x) => [x.id, nameOf(x, at)])));
  const columns = [column("From", (x) => names.get(x.from)), column("To", (x) => names.get(x.to)), column("Result", result), unitColumn(flows)];
  return table("Flows on the map", columns, flows.links);
}

/** How a cluster queue's messages are divided, with the weights and rules that decide it. */
export function splitTable(flows) {
  const why = (x) => [
    ...x.channels.map((y) => [channelLink(y.channel), ` has CLWLWGHT ${y.clwlwght}`]),
    ...(x.amount && !x.channels.length ? [["local instance"]] : []),
    ...x.eliminated.slice(0, 3).map((y) => [`${y.senders && `Not from ${y.senders}: `}${y.why}${y.rule > 0 ? ` (rule ${y.rule})` : ""}`]),
  ];
  const words = (x) => why(x).map((line) => line.map((y) => y.textContent ?? y).join("")).join("; ");
  return table("Split", [
    qmgrColumn("Instance on", "qmgr"),
    column("Share", "share", (x) => h("span.share", {}, bar(x.share), percent(x.share))),
    column("Why", words, (x) => why(x).map((line) => h("p", {}, line))),
  ], flows.split, { note: `Long-run shares of the ${flows.unit === "flow" ? "possible flows" : "loaded messages"}. A handle that binds on open keeps to one instance.` });
}
