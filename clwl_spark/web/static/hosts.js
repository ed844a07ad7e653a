// The charts of the hosts' arrivals, and of their load under failures. The server lays them out, as it does for a notebook.

import { use } from "./api.js";
import { h, svg } from "./dom.js";
import { SAVED, redraw } from "./state.js";
import { count, counted, percent, time } from "./text.js";
import { column, disclosure, loaded, numberColumn, objectLink, qmgrColumn, table } from "./widgets.js";

const element = ([tag, attributes, children]) => svg(tag, attributes, children.map((child) => (typeof child === "string" ? child : element(child))));

function sharesTable({ name, shares, share_count: total }) {
  const choosers = ({ chosen_on: names }) => (names.length > 2 ? counted(names.length, "queue manager") : names.join(", "));
  return table("Shares and their reasons", [
    qmgrColumn("Host", "host"), column("From", (row) => time(row.starts_at).slice(0, 16)), column("Until", (row) => time(row.ends_at).slice(0, 16)), column("Chosen on", choosers),
    numberColumn("Share", "share", percent), numberColumn("Arrived", "arrived"), numberColumn("Waiting", "waiting"), numberColumn("Failed", "failed"), column("Reason", "reason"),
  ], shares, { name: `Shares of ${name}`, note: total > shares.length && `The first ${count(shares.length)} of ${count(total)}.` });
}

export const hostChart = (chart) =>
  h("div.chart", {}, element(chart.drawing), disclosure(`Shares of ${chart.name}`, false, "As a table", sharesTable(chart)));

/** The charts of the period's main queues. */
export const mainCharts = () => loaded(use("traffic/hosts"), ({ charts, compared }) => charts.length > 0 &&
  h("section", { "aria-label": "Arrivals per host" }, h("h2", {}, "Arrivals per host"),
    compared > charts.length && h("p.muted", {}, `${count(charts.length)} of the ${count(compared)} queues that are busiest or fail most, ranked by the messages that moved, waited or failed.`),
    charts.map((chart) => [hostChart(chart), !SAVED && h("p.source", {}, "More on ", objectLink(chart.name))])), "Reading the shares…");

/** The sweep that the user has asked for. It takes a while, so none runs before that. */
let sweep = null;
const SWEPT = { "queue-managers": "queue manager", channels: "channel", clusters: "cluster" };

function sweepForm() {
  const onsubmit = (event) => {
    event.preventDefault();
    sweep = Object.fromEntries(new FormData(event.currentTarget));
    redraw();
  };
  return h("form.rehearsal.sweep", { onsubmit },
    h("label", {}, "Fail each ", h("select", { name: "swept" }, Object.entries(SWEPT).map(([value, text]) => h("option", { value, selected: value === sweep?.swept && "" }, text)))),
    h("label", {}, "Traffic times ", h("input", { name: "traffic_times", type: "number", min: 0.01, step: "any", required: "", value: sweep?.traffic_times ?? 1 })),
    h("button.small", {}, "Show the peak hours"));
}

const grid = ({ drawing, notes }) =>
  (drawing ? h("div.chart.load-grid", {}, element(drawing), notes.map((note) => h("p.muted", {}, note))) : h("p", {}, "This period has no messages."));

/** Each host's peak hour under each single failure. A job's report may have none. */
export function loadGrid() {
  if (SAVED && !SAVED["traffic/grid"]?.drawing) return null;
  return h("section", { "aria-label": "Load under each failure" }, h("h2", {}, "Load under each failure"),
    SAVED ? grid(SAVED["traffic/grid"]) : [sweepForm(), sweep && loaded(use("traffic/grid", sweep), grid, "Trying each failure…")]);
}
