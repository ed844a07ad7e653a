// The map next to an answer: the flows of the selection, or the whole estate, or both as tables.

import { lake, use } from "./api.js";
import { byId, fill, h } from "./dom.js";
import { flowDrawing, flowTable, result } from "./flows.js";
import { hostChart } from "./hosts.js";
import { estateDrawing, estateLegend, estateTables, estateTitle } from "./map.js";
import { causeName } from "./problems.js";
import { useRouted } from "./routed.js";
import { SAVED, show } from "./state.js";
import { count, counted } from "./text.js";
import { loaded, notice } from "./widgets.js";

let drawn = [];

/** Request the flows of a selection, which is {kind, name}. */
export function useFlows(now, snapshot, { kind, name } = {}) {
  // A cause's number is its rank in the diagnosis of all traffic.
  const times = kind === "cause" && { since: "", until: "" };
  return use("flows", { kind, name, snapshot, change: now.change, unfold: now.unfold && "true", ...times });
}

function flowsBody(flows, now, selection) {
  const incomplete = flows.not_followed > 0 && notice("unknown", `This map is incomplete: ${counted(flows.not_followed, "more possible put")} were not followed.`);
  const none = now.change.length && !selection.kind ? "No known flow ends differently after your changes." : flows.is_routed ? "No routed message of the period matches this selection." : "There are no known flows for this selection.";
  return [incomplete, flows.links.length ? flowDrawing(flows, selection.name) : h("p.hint", {}, none)];
}

const flowsLegend = (flows) => [
  h("li", {}, flows.is_routed ? "Each under the snapshot of its time:" : flows.unit === "flow" ? "Possible flows, for lack of recorded messages:" : `Estimate, if all were put under snapshot ${flows.snapshot_id}${flows.has_before ? " with your changes" : ""}:`),
  flows.totals.map((x) => h("li", {}, h(`i.dot.${x.state}`), `${count(x.amount)} ${result(x)}`)),
];

/**
 * Draw the map of a selection, which is {kind, name, title, qmgrs}, or {} for everything.
 * Without traffic or a selection, the estate says more than its possible flows do.
 */
export function drawCanvas(now, snapshot, selection) {
  const { isRouted, cause } = selection;
  const chosen = now.map || selection.map || (lake.has_messages || selection.kind || now.change.length ? "flows" : "estate");
  // The first page has its own estimate. An object's page is either routed or estimated as a whole.
  const isObject = Boolean(selection.name);
  const isEstimate = isObject ? selection.canBeRouted && !isRouted : isRouted && !cause && Boolean(now.estimate || chosen === "estimate");
  // A queue's page opens with its chart. One that nobody chooses, such as a transmission queue, has none.
  const hosts = selection.kind === "queue" && isRouted === true && use("traffic/hosts", { name: selection.name });
  const hasChart = Boolean(hosts) && hosts.data?.charts.length !== 0;
  const mode = now.table ? "table" : chosen === "estate" ? "estate" : hasChart && !now.map ? "hosts" : "flows";
  const useWhole = () => use("traffic/flows", { cause, estimate: isEstimate && "true", unfold: now.unfold && "true" });
  const flows = mode !== "estate" && (!isRouted ? useFlows(now, snapshot, selection) : isObject ? useRouted(now, selection) : useWhole());
  const estate = ["estate", "table"].includes(mode) && use("estate", { snapshot });
  const inputs = [JSON.stringify([now, snapshot, selection, mode]), flows.data, flows.error, estate.data, estate.error, hosts.data];
  if (!["table", "hosts"].includes(mode) && !flows.error && inputs.every((x, at) => x === drawn[at])) return;
  drawn = inputs;
  const button = (label, update, isOn) => h("button.small", { onclick: () => show(update), "aria-pressed": isOn == null ? null : String(isOn) }, label);
  const subject = selection.title ?? (now.change.length ? "that move" : isEstimate ? "under the latest snapshot" : isRouted ? "in this period" : "");
  const what = mode === "hosts" ? "Where its messages went, and why" : mode === "estate"
    ? [estateTitle(estate.data), snapshot && `, in snapshot ${snapshot}`]
    : [flows.data?.unit === "message" && !flows.data.is_routed && "Estimate: ", flows.data ? `${counted(flows.data.flow_count, "flow")} ` : "Flows ", subject];
  const title = [what, selection.isUnchanged || (now.change.length && mode === "estate") ? ", before your changes" : now.change.length > 0 && " after your changes"];
  const estatePart = () => [snapshot && h("p.as-of", {}, `In snapshot ${snapshot}`, now.change.length > 0 && ", before your changes"), loaded(estate, estateTables)];
  const isFolded = flows.data?.columns.flat().some((x) => !x.name);
  const body = {
    hosts: () => h("div.tables", { tabindex: "0", role: "group", "aria-label": "Chart" }, loaded(hosts, (x) => x.charts.map(hostChart), "Reading the shares…")),
    flows: () => loaded(flows, (x) => flowsBody(x, now, selection), "Following the flows…"),
    estate: () => loaded(estate, (x) => estateDrawing(x, now, selection.qmgrs ?? [])),
    table: () => h("div.tables", {}, loaded(flows, flowTable), estatePart()),
  }[mode]();
  fill(byId("canvas"),
    h("div.heading", {}, h("h2", {}, title), h("div.modes", {},
      selection.kind === "cause" && button("Clear selection", { cause: "" }),
      !SAVED && ["flows", "table"].includes(mode) && (isFolded || now.unfold) && button("More names", { unfold: now.unfold ? "" : "1" }, Boolean(now.unfold)),
      (hasChart || (isEstimate && selection.kind === "queue")) && button("Hosts", { map: "", table: "", estimate: "" }, mode === "hosts"),
      button("Flows", { map: "flows", table: "", estimate: "" }, mode === "flows" && !isEstimate),
      (isRouted || isEstimate) && button(isObject ? "Estimate" : "Estimate for now", { map: "", estimate: "1", table: "", cause: "" }, mode === "flows" && isEstimate),
      button("Estate", { map: "estate", table: "" }, mode === "estate"),
      button("Table", { table: now.table ? "" : "1" }, mode === "table"))),
    h("div", { id: "map" }, body),
    ["flows", "estate"].includes(mode) && h("ul", { id: "legend", "aria-label": "Legend" }, mode === "estate" ? estateLegend() : flows.data && flowsLegend(flows.data)));
  queueMicrotask(() => (byId("map").querySelector(":focus") ?? byId("map").querySelector(".selected"))?.closest(".box")?.scrollIntoView({ block: "nearest", inline: "nearest" }));
}

/** The selection of a period's routed messages. Harm that none of them has met yet needs the estimate. */
export function routedSelection(now, traffic) {
  const cause = traffic?.history.causes.find((x) => x.id === now.cause);
  if (cause) return { isRouted: true, map: "flows", kind: "cause", cause: cause.id, title: `of ${causeName(cause)}`, qmgrs: cause.qmgrs };
  const isNewHarm = traffic?.now.verdict === "harm" && !traffic.history.not_arrived && !now.since && !now.until;
  return { isRouted: true, map: isNewHarm ? "estimate" : "flows" };
}

/** The selection for the cause that the URL names, if any. */
export function causeSelection(now, snapshot) {
  const cause = now.cause && use("diagnose", { snapshot }).data?.causes[now.cause - 1];
  return cause ? { kind: "cause", name: now.cause, title: `of cause ${count(Number(now.cause))}`, qmgrs: [cause.qmgr] } : {};
}
