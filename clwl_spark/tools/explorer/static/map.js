// The whole estate: a box for each group of queue managers, and the links between the groups.

import { h } from "./dom.js";
import { graph } from "./graph.js";
import { show } from "./state.js";
import { count, counted } from "./text.js";
import { channelColumn, channelLink, column, qmgrColumn, qmgrLink, statusColumn, table } from "./widgets.js";

const SMALL_ESTATE = 24;
const SMALL_GROUP = 4;
const STATES = { harm: "stops messages", unreachable: "unreachable", warn: "needs a look", affected: "affected", unknown: "unknown", ok: "healthy" };

const dot = (state) => h(`i.dot.${state}`);
const titleOf = ({ kind, clusters }) => ({ cluster: clusters[0], gateway: "Gateways", outside: "No cluster", partner: "Not ingested" })[kind];
const nameOf = ({ kind, clusters }) =>
  ({ partner: "Not ingested", cluster: "Cluster ", gateway: "Gateways of ", outside: clusters.length ? "No cluster, linked to " : "No cluster" })[kind] + clusters.join(", ");

function chip(member, selected) {
  const isRepository = member.repository_of.length > 0;
  const link = qmgrLink(member.qmgr);
  link.prepend(dot(member.state));
  link.append(isRepository ? " ★" : "");
  link.className = `chip ${member.state}${selected.includes(member.qmgr) ? " selected" : ""}`;
  link.title = `Queue manager ${member.qmgr}${isRepository ? ", full repository" : ""}: ${STATES[member.state]}`;
  if (link.href) link.ariaLabel = link.title;
  return link;
}

/** Name the channels that are down. One cluster channel is often down on many senders. */
function downChannels({ down }, most) {
  const byName = [...Map.groupBy(down, (x) => x.channel)];
  return [
    byName.slice(0, most).map(([name, [{ state, status }]]) =>
      h(`p.down.${state}`, {}, channelLink(name), ` ${!status || status === "RUNNING" ? "cannot send" : status.toLowerCase()}`)),
    byName.length > most && h("p.muted", {}, `${count(byName.length - most)} more down`),
  ];
}

function box(group, estate, now, selected, rootId) {
  const { id, members } = group;
  const opensItself = estate.total <= SMALL_ESTATE || members.length <= SMALL_GROUP || id === `cluster:${now.cluster}`;
  const isToggled = now.toggle.includes(id);
  const isOpen = opensItself !== isToggled;
  const onclick = () => show({ toggle: isToggled ? now.toggle.filter((x) => x !== id) : [...now.toggle, id] });
  const named = members.filter((x, at) => isOpen || selected.includes(x.qmgr) || (["harm", "unreachable"].includes(x.state) && at < SMALL_GROUP));
  const inside = estate.links.find((x) => x.from === id && x.to === id);
  return h(`div.box.${group.kind}${named.length > 12 ? ".wide" : estate.groups.length > 3 && id === rootId ? ".root" : ""}`, {},
    h("button", { onclick, "aria-expanded": String(isOpen), title: nameOf(group) },
      h("strong", {}, titleOf(group)), " ", h("span.muted", {}, group.kind === "cluster" ? `cluster of ${count(group.size)}` : count(group.size))),
    h("div.members", {}, named.map((x) => chip(x, selected)),
      members.filter((x) => !named.includes(x)).map((x) => h(`i.dot.${x.state}`, { title: `${x.qmgr}: ${STATES[x.state]}`, onclick }))),
    inside?.senders > 0 && h("p.rule", {}, counted(inside.senders, "sender channel")),
    inside && downChannels(inside, isOpen ? 8 : 1));
}

/** Order the groups outwards from the best-connected cluster, so that the map reads as a tree. */
function outwards(groups, links) {
  const neighbours = (id) => links.flatMap((x) => (x.from === id ? x.to : x.to === id ? x.from : []));
  const weight = (x) => (x.kind === "cluster" ? neighbours(x.id).length : -1);
  const order = new Set();
  for (const { id } of groups.toSorted((a, b) => weight(b) - weight(a))) {
    if (!order.has(id)) for (const next of order.add(id)) neighbours(next).forEach((x) => order.add(x));
  }
  return [...order];
}

/** Draw the document of /api/estate, with some queue managers highlighted. */
export function estateDrawing(estate, now, selected) {
  const links = estate.links.filter((x) => x.from !== x.to);
  const order = outwards(estate.groups, links);
  const nodes = order.map((id) => ({ id, element: box(estate.groups.find((x) => x.id === id), estate, now, selected, order[0]) }));
  const edges = links.map((link) => {
    const [from, to] = order.filter((x) => x === link.from || x === link.to);
    if (!link.senders) return { from, to, kind: "membership" };
    const label = h("div.label", {}, link.down.length ? downChannels(link, 1) : counted(link.senders, "sender channel"));
    // The label then shares a column with the gateways' clusters, which halves the map's height.
    return { from, to, label, kind: link.state, span: from.startsWith("gateway") ? 2 : 1 };
  });
  return graph("Map of the estate", nodes, edges, { gap: 44, fitsHeight: true });
}

export function estateTables(estate) {
  const members = estate.groups.flatMap((group) => group.members.map((x) => ({ ...x, group: nameOf(group) })));
  return [
    table("Channels on the map", [channelColumn, qmgrColumn("From", "qmgr"), qmgrColumn("To", "dest_qmgr"), statusColumn], estate.channels),
    table("Queue managers on the map", [
      qmgrColumn("Queue manager", "qmgr"), column("Group", "group"), column("State", (x) => STATES[x.state]),
      column("Full repository of", (x) => x.repository_of.join(", ")),
    ], members, { most: 100 }),
  ];
}

export const estateTitle = (estate) =>
  (estate ? `${counted(estate.total, "queue manager")} in ${counted(estate.groups.filter((x) => x.kind === "cluster").length, "cluster")}` : "Estate");

export const estateLegend = () => [Object.entries(STATES).map(([state, text]) => h("li", {}, dot(state), text)), h("li", {}, "★ full repository")];
