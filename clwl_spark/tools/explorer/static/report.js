// Start the report: the explorer's first page and its traffic, drawn from the documents in the file.

import { lake } from "./api.js";
import { drawCanvas, routedSelection } from "./canvas.js";
import { byId, fill, h } from "./dom.js";
import { periodCauses } from "./problems.js";
import { SAVED, state } from "./state.js";
import { percent } from "./text.js";
import { drawTimeline } from "./timeline.js";
import { trafficDetails, trafficSummary } from "./traffic.js";
import { DISPOSITIONS, column, disclosure, labelled, notice, numberColumn, table } from "./widgets.js";

const { report, traffic } = SAVED;

const shares = () => table("Shares by sender", [
  column("Chosen on", "qmgr"), column("To", "at_object_name"), column("Host", "host"),
  numberColumn("Messages", "messages"), numberColumn("Share", (row) => row.messages / row.total, percent), column("Reason", "reason"),
], report.shares, { most: 20, note: "A host has a row for each reason that it had during the period." });

const publications = () => table("Copies by subscription", [
  column("From", "qmgr"), column("Topic", "object_name"), column("Subscription", "subscription"), column("On", "final_qmgr"), column("Queue", "final_queue"),
  column("Result", (row) => DISPOSITIONS[row.disposition]), numberColumn("Copies", "messages"),
], report.publications, { most: 20 });

const part = (title, note, body) => body && disclosure(title, false, [h("strong", {}, title), ": ", note], body);

function draw() {
  const now = state();
  byId("summary").hidden = true;
  fill(byId("content"), report.warning && notice("warn", labelled("Warning", report.warning)));
  drawTimeline({ data: traffic }, now);
  byId("stage").hidden = false;
  fill(byId("panel"), h("h1", {}, "The latest snapshot"), periodCauses(traffic, 6));
  drawCanvas(now, undefined, routedSelection(now, traffic));
  fill(byId("page"), trafficSummary(traffic), trafficDetails(traffic),
    part("Shares on senders and gateways", "the busiest first", shares()),
    part("Publications", "the busiest first", publications()),
    h("p.source", {}, `Lake ${report.lake}. Algorithm ${report.algorithm}. `, report.notes.join(" ")));
}

Object.assign(lake, SAVED.lake);
for (const event of ["popstate", "redraw"]) addEventListener(event, draw);
addEventListener("resize", () => drawTimeline({ data: traffic }, state()));
addEventListener("beforeprint", () => document.querySelectorAll("details").forEach((x) => (x.open = true)));
draw();
