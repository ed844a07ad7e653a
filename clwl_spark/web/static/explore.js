// The main view: the answer for the selection, next to the map. A put's path takes the whole width.

import { lake, use } from "./api.js";
import { causeSelection, drawCanvas, routedSelection } from "./canvas.js";
import { byId, fill, h } from "./dom.js";
import { codePanel } from "./evidence.js";
import { channelPanel, objectPanel, overviewTables, qmgrPanel } from "./objects.js";
import { currentVerdict, periodCauses, problemsPanel } from "./problems.js";
import { routesPanel } from "./routes.js";
import { drawTimeline } from "./timeline.js";
import { changeList, effectPanel, useEffect } from "./what_if.js";
import { command, loaded, periodOptions } from "./widgets.js";

/** Whether the view is the first page of a routed lake. An earlier snapshot shows its own diagnosis instead. */
export const showsPeriod = (now, snapshot) => lake.has_outcomes && (snapshot === lake.latest || now.since || now.until)
  && !(now.view || now.object || now.channel || now.qmgr || now.code || now.cluster || now.change.length);

/** Return the side panel, and the selection that the map shows. */
function selected(now, snapshot) {
  const inputs = { now, snapshot, effect: useEffect(now, snapshot)?.data, changes: effectPanel(now, snapshot) };
  const selection = (kind, name, word, qmgrs) => ({ kind, name, title: `${word} ${name}`, qmgrs });
  if (now.object) {
    const [entry, kind] = [use("instances", { name: now.object, snapshot }), now.type === "TOPIC" ? "topic" : "queue"];
    return [objectPanel(entry, inputs), selection(kind, now.object, "to", entry.data?.[`${kind}s`].slice(0, 24).map((x) => x.qmgr))];
  }
  if (now.channel) {
    const entry = use("channel", { name: now.channel, snapshot });
    return [channelPanel(entry, inputs), selection("channel", now.channel, "over", entry.data?.definitions.filter((x) => x.chltype !== "CLUSSDR").map((x) => x.qmgr))];
  }
  if (now.qmgr) return [qmgrPanel(inputs), selection("qmgr", now.qmgr, "of", [now.qmgr])];
  if (now.code) return codePanel(now, snapshot);
  if (showsPeriod(now, snapshot)) {
    const traffic = use("traffic");
    const causes = !traffic.error && loaded(traffic, (x) => [currentVerdict(x), periodCauses(x), overviewTables(inputs)]);
    return [[h("h1", {}, "Do messages arrive now?"), causes], routedSelection(now, traffic.data)];
  }
  const overview = [inputs.changes, h("h1", {}, "Do messages arrive?"), problemsPanel(snapshot), overviewTables(inputs)];
  return [overview, now.cluster && !now.cause ? selection("cluster", now.cluster, "of cluster") : causeSelection(now, snapshot)];
}

function equivalentCommand(now, snapshot) {
  const option = (name, value) => (value ? [name, value] : []);
  const at = ["--snapshot", snapshot];
  if (showsPeriod(now, snapshot)) return command("report", ...periodOptions(), "--out", "report");
  if (now.change.length) return command("what-if", ...at, ...periodOptions(), "--method", "plans", ...now.change.flatMap((x) => ["--change", x]));
  if (now.from && now.object) {
    const more = ["object_qmgr", "via", "bind", "length", "reply_to", "reply_to_qmgr"].flatMap((x) => option(`--${x.replaceAll("_", "-")}`, now[x]));
    return command("trace", ...at, "--from", now.from, "--object", now.object, ...option("--object-type", now.type), ...more);
  }
  return now.qmgr ? command("export", ...at, "--qmgr", now.qmgr, "--out", "mqsc") : command("diagnose", ...at);
}

/** Draw the view, and return its equivalent command. */
export function drawExplore(now, snapshot) {
  const isPut = Boolean(now.from && now.object);
  const [panel, selection] = isPut ? [routesPanel(now, snapshot)] : selected(now, snapshot);
  byId("canvas").hidden = isPut;
  byId("panel").className = isPut ? "whole" : now.object || now.channel || now.qmgr ? "half" : "";
  drawTimeline(showsPeriod(now, snapshot) ? use("traffic") : null, now);
  fill(byId("panel"), panel);
  if (!isPut) drawCanvas(now, snapshot, selection);
  fill(byId("changes"), changeList(now.change));
  byId("undo").disabled = !now.change.length;
  return equivalentCommand(now, snapshot);
}
