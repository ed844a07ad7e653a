// Start the report: the explorer's first page and its traffic, drawn from the documents in the file.

import { lake } from "./api.js";
import { drawCanvas, routedSelection } from "./canvas.js";
import { byId, fill, h } from "./dom.js";
import { currentVerdict, periodCauses } from "./problems.js";
import { SAVED, state } from "./state.js";
import { count, counted, percent, time } from "./text.js";
import { drawTimeline } from "./timeline.js";
import { trafficDetails, trafficSummary } from "./traffic.js";
import { bar, column, disclosure, firstRows, labelled, notice, numberColumn, section, table, tag } from "./widgets.js";

const { report, traffic } = SAVED;
const { head } = report;
const shareColumn = (name, share, text = (x) => percent(share(x))) => column(name, share, (x) => h("span.share", {}, bar(share(x)), text(x)));

function facts() {
  const snapshots = head.snapshots.slice(0, 5).map((x) => `${x.snapshot_id} (${counted(x.outcomes, "outcome")}${x.valid_from ? `, since ${time(x.valid_from)}` : ""})`);
  if (head.snapshots.length > 5) snapshots.push(`${count(head.snapshots.length - 5)} more`);
  return h("p.source", {}, `Lake ${head.lake}. `, head.first && `Put from ${time(head.first)} to ${time(head.last)}. `,
    snapshots.length > 0 && `Snapshots: ${snapshots.join(", ")}. `, `Algorithm ${head.algorithm}. `, report.notes.join(" "));
}

function surprises() {
  const line = (x) => h("li", {}, tag("idle", x.kind), " ", x.sentence, x.ask && h("p", {}, h("code.muted", {}, x.ask)));
  const [title, rows] = ["Findings on routes", report.surprises];
  return section(title, ["kind", "about", "messages", "sentence", "ask"].map((x) => column(x, x)), rows,
    rows.length ? firstRows(title, rows, 5, (shown) => h("ol.plain.lines", {}, shown.map(line))) : h("p", {}, "Every put took its expected route."));
}

function shares(one) {
  const name = `${one.object_name} from ${one.qmgr}`;
  return table(name, [
    column("Destination", "dest_qmgr"),
    numberColumn("Messages", "messages"), shareColumn("Share", (x) => x.messages / one.messages), numberColumn("Expected", "expected", percent),
  ], one.shares, { note: one.others > 0 && `${counted(one.others, "message")} went to ${counted(one.ways - one.shares.length, "other host")}.` });
}

const rules = () => table(`Candidates after each rule, in ${head.algorithm} order`, [
  column("Rule", "rule"), numberColumn("Eliminated", "eliminated"),
  column("Remaining", "remaining", (x) => h("span.share", {}, bar(x.remaining / report.rules[0].remaining), count(x.remaining))),
], report.rules, {
  most: Infinity,
  note: "A candidate is a queue instance and a channel to it. Each counts once per message, including bound messages. Rule 15 uses the history after the last batch.",
});

function publication(one) {
  const names = (subscriptions) => subscriptions.map((x) => `${x.sub_name}${x.dest ? ` into ${x.dest}` : ""}`).join(", ");
  return table(`${one.topic} from ${one.qmgr}, snapshot ${one.snapshot_id}`, [
    column("From", "at_qmgr"), column("To", "dest_qmgr"), column("Channel", (x) => x.channel ?? "local"),
    column("Subscriptions", (x) => names(x.subscriptions) || (x.is_sent_on ? "forwarded" : "")), numberColumn("Copies", "messages"),
  ], one.copies, { note: one.own.length > 0 && `Delivered on ${one.qmgr} itself, without balancing: ${names(one.own)}.` });
}

const part = (title, note, rows, body) => rows.length > 0 && disclosure(title, false, [h("strong", {}, title), ": ", note], body);

function draw() {
  const now = state();
  byId("summary").hidden = true;
  fill(byId("content"), currentVerdict(traffic), report.warning && notice("warn", labelled("Warning", report.warning)));
  drawTimeline({ data: traffic }, now);
  byId("stage").hidden = false;
  fill(byId("panel"), h("h1", {}, "Causes"), !traffic.history.causes.length && h("p.lead", {}, "None was found in this period or in the latest snapshot."), periodCauses(traffic, 6));
  drawCanvas(now, undefined, routedSelection(now, traffic));
  fill(byId("page"), trafficSummary(traffic), facts(), trafficDetails(traffic), surprises(),
    part("Shares on senders and gateways", `the ${count(report.shares.length)} busiest of ${counted(report.pairs, "pair")} of sender and object`, report.shares, h("div.cards", {}, report.shares.map(shares))),
    part("Rules", "the candidates that each one eliminates", report.rules, rules()),
    part("Publications", "the busiest, through their topic hosts to the subscriptions", report.publications, report.publications.map(publication)));
}

Object.assign(lake, SAVED.lake);
for (const event of ["popstate", "redraw"]) addEventListener(event, draw);
addEventListener("resize", () => drawTimeline({ data: traffic }, state()));
addEventListener("beforeprint", () => document.querySelectorAll("details").forEach((x) => (x.open = true)));
draw();
