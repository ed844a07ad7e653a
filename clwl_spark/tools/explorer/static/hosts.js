// The charts of the hosts' arrivals, and of their load under failures. The server lays them out, as it does for a notebook.

import { currentSnapshot, use } from "./api.js";
import { h, onSubmit, svg } from "./dom.js";
import { SAVED, redraw, show, state } from "./state.js";
import { count, counted, percent, time } from "./text.js";
import { column, command, disclosure, keptForm, loaded, numberColumn, objectLink, periodOptions, qmgrColumn, table } from "./widgets.js";

const element = ([tag, attributes, children]) => svg(tag, attributes, children.map((child) => (typeof child === "string" ? child : element(child))));

const PHONE = matchMedia("(max-width: 720px)");
PHONE.addEventListener("change", redraw);

/** A phone gets the narrow layout. A drawing scrolls sideways where shrinking would make it unreadable. */
function scrolling({ drawing, narrow_drawing: narrow }, name) {
  const drawn = element(PHONE.matches ? narrow : drawing);
  drawn.style.minWidth = `${0.9 * drawn.getAttribute("width")}px`;
  return h("div.sideways", { tabindex: "0", role: "group", "aria-label": name }, drawn);
}

function sharesTable({ name, shares, share_count: total }) {
  const choosers = ({ chosen_on: names }) => (names.length > 2 ? counted(names.length, "queue manager") : names.join(", "));
  return table("Shares and their reasons", [
    qmgrColumn("Host", "host"), column("From", (row) => time(row.starts_at).slice(0, 16)), column("Until", (row) => time(row.ends_at).slice(0, 16)), column("Chosen on", choosers),
    numberColumn("Share", "share", percent), numberColumn("Arrived", "arrived"), numberColumn("Waiting", "waiting"), numberColumn("Failed", "failed"), column("Reason", "reason"),
  ], shares, { name: `Shares of ${name}`, note: total > shares.length && `The first ${count(shares.length)} of ${count(total)}.` });
}

export const hostChart = (chart) =>
  h("div.chart", {}, scrolling(chart, `Chart of ${chart.name}`), disclosure(`Shares of ${chart.name}`, false, "As a table", sharesTable(chart)));

/** The charts of the period's main queues. */
export const mainCharts = () => loaded(use("traffic/hosts"), ({ charts, compared }) => charts.length > 0 &&
  h("section", { "aria-label": "Arrivals per host" }, h("h2", {}, "Arrivals per host"),
    compared > charts.length && h("p.muted", {}, `${count(charts.length)} of the ${count(compared)} queues that are busiest or fail most, ranked by the messages that moved, waited or failed.`),
    charts.map((chart) => [hostChart(chart), !SAVED && h("p.source", {}, "More on ", objectLink(chart.name))])), "Reading the shares…");

const SWEPT = { "queue-managers": "queue manager", channels: "channel", clusters: "cluster" };

const sweepForm = (now) => keptForm("sweep", [now.swept, now.traffic_times], () => {
  const form = h("form.rehearsal.sweep", {},
    h("label", {}, "Fail each ", h("select", { name: "swept" }, Object.entries(SWEPT).map(([value, text]) => h("option", { value, selected: value === now.swept && "" }, text)))),
    h("label", {}, "Traffic times ", h("input", { name: "traffic_times", type: "number", min: 0.01, step: "any", required: "", value: now.traffic_times || 1 })),
    h("button.small", {}, "Show the peak hours"));
  onSubmit(form, show);
  return form;
});

const grid = (chart) =>
  (chart.drawing ? h("div.chart.load-grid", {}, scrolling(chart, "Grid of the peak hours"), chart.notes.map((note) => h("p.muted", {}, note))) : h("p", {}, "This period has no messages."));

/** A sweep takes a while, so none runs until the URL asks for it. */
function sweep(now) {
  const snapshot = currentSnapshot(now);
  return [sweepForm(now), now.swept && [
    h("p.source", {}, `Estimate under snapshot ${snapshot}${now.change.length ? ", before your changes" : ""}.`),
    loaded(use("traffic/grid", { swept: now.swept, traffic_times: now.traffic_times, snapshot }), grid, "Trying each failure…"),
  ]];
}

/** The command for the grid, if the page shows one. */
export const sweepCommand = (now) => now.swept && now.view === "traffic" && !now.message && !now.messages_of &&
  command("what-if", "--snapshot", currentSnapshot(now), ...periodOptions(), "--sweep", now.swept, "--traffic-times", now.traffic_times || "1");

/** Each host's peak hour under each single failure. A job's report may have none. */
export function loadGrid() {
  if (SAVED && !SAVED["traffic/grid"]?.drawing) return null;
  return h("section", { "aria-label": "Load under each failure" }, h("h2", {}, "Load under each failure"),
    SAVED ? grid(SAVED["traffic/grid"]) : sweep(state()));
}
