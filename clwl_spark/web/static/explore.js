// The main view: the answer for the selection, next to the map. A put's path takes the whole width.

import { lake, use } from "./api.js";
import { causeSelection, drawCanvas, routedSelection } from "./canvas.js";
import { byId, fill, h } from "./dom.js";
import { codePanel } from "./evidence.js";
import { channelPanel, objectPanel, overviewTables, qmgrPanel } from "./objects.js";
import { currentVerdict, periodCauses, problemsPanel } from "./problems.js";
import { causesOf, hasPeriod, hasRouted, isEstimated, routedOrEstimated } from "./routed.js";
import { routesPanel } from "./routes.js";
import { drawTimeline } from "./timeline.js";
import { changeList, effectPanel, replayPanel, useCheck, useEffect, whatIfCommand } from "./what_if.js";
import { command, loaded, periodOptions } from "./widgets.js";

/** Whether the view is the first page of a routed lake. */
export const showsPeriod = (now, snapshot) => hasRouted(now, snapshot)
  && !(now.view || now.object || now.channel || now.qmgr || now.code || now.cluster || now.change.length);

/** Return the side panel, and the selection that the map shows. */
function selected(now, snapshot) {
  const inputs = { now, snapshot, effect: useEffect(now, snapshot)?.data, changes: effectPanel(now, snapshot) };
  const selection = (kind, name, word, qmgrs) => ({ kind, name, title: `${word} ${name}`, qmgrs });
  if (now.object) {
    const [entry, kind] = [use("instances", { name: now.object, snapshot }), now.type === "TOPIC" ? "topic" : "queue"];
    const subject = selection(kind, now.object, "to", entry.data?.[`${kind}s`].slice(0, 24).map((x) => x.qmgr));
    return [objectPanel(entry, subject, inputs), subject];
  }
  if (now.channel) {
    const entry = use("channel", { name: now.channel, snapshot });
    const subject = selection("channel", now.channel, "over", entry.data?.definitions.filter((x) => x.chltype !== "CLUSSDR").map((x) => x.qmgr));
    return [channelPanel(entry, subject, inputs), subject];
  }
  if (now.qmgr) {
    const subject = selection("qmgr", now.qmgr, "of", [now.qmgr]);
    return [qmgrPanel(subject, inputs), subject];
  }
  if (now.code) return codePanel(now, snapshot);
  if (showsPeriod(now, snapshot)) {
    const traffic = use("traffic");
    const causes = !traffic.error && loaded(traffic, (x) => [currentVerdict(x), periodCauses(x), overviewTables(inputs)]);
    return [[h("h1", {}, "Do messages arrive now?"), causes], routedSelection(now, traffic.data)];
  }
  if (now.cluster && !now.cause) {
    const subject = selection("cluster", now.cluster, "of cluster");
    return [[
      h("h1", {}, h("span.muted", {}, "Cluster "), now.cluster), inputs.changes,
      routedOrEstimated(now, snapshot, subject, "Estimate for the whole estate", () => problemsPanel(snapshot)),
      !isEstimated(now, snapshot, subject) && causesOf(now, snapshot, subject, () => false),
      overviewTables(inputs),
    ], subject];
  }
  // The diagnosis counts all traffic, so it would contradict the effect on a period.
  if (hasPeriod(now) && lake.has_outcomes) return [[h("h1", {}, "What if?"), inputs.changes, overviewTables(inputs)], {}];
  const title = h("h1", {}, "Do messages arrive?");
  return [[inputs.changes, title, problemsPanel(snapshot), overviewTables(inputs)], causeSelection(now, snapshot)];
}

/** Return the side panel and the map's selection; none for a put, whose path takes the whole width. */
function answer(now, snapshot) {
  const check = now.change.length > 0 && useCheck(now, snapshot);
  if (check && !check.data?.has_effect) {
    const unchanged = hasRouted(now, snapshot) ? routedSelection(now) : {};
    return [loaded(check, () => replayPanel(now, snapshot)), { ...unchanged, title: "without your changes", isUnchanged: true }];
  }
  if (now.from && now.object) return [routesPanel(now, snapshot)];
  const [panel, selection] = selected(now, snapshot);
  if (selection.isRouted || !selection.kind || selection.kind === "cause") return [panel, selection];
  return [panel, { ...selection, canBeRouted: hasRouted(now, snapshot) && !now.change.length, isRouted: !isEstimated(now, snapshot, selection) }];
}

function equivalentCommand(now, snapshot) {
  const option = (name, value) => (value ? [name, value] : []);
  const at = ["--snapshot", snapshot];
  if (showsPeriod(now, snapshot)) return command("report", ...periodOptions(), "--out", "report");
  if (now.change.length) return whatIfCommand(now, snapshot);
  if (now.object && !now.type && (hasPeriod(now) || !now.from) && hasRouted(now, snapshot) && !now.estimate) return command("ask", "host-shares", "--object", now.object, ...periodOptions());
  if (now.from && now.object) {
    const more = ["object_qmgr", "via", "bind", "length", "reply_to", "reply_to_qmgr"].flatMap((x) => option(`--${x.replaceAll("_", "-")}`, now[x]));
    return command("trace", ...at, "--from", now.from, "--object", now.object, ...option("--object-type", now.type), ...more);
  }
  return now.qmgr ? command("export", ...at, "--qmgr", now.qmgr, "--out", "mqsc") : command("diagnose", ...at);
}

/** Draw the view, and return its equivalent command. */
export function drawExplore(now, snapshot) {
  const [panel, selection] = answer(now, snapshot);
  const isPut = !selection;
  byId("canvas").hidden = isPut;
  byId("panel").className = isPut ? "whole" : now.object || now.channel || now.qmgr ? "half" : "";
  drawTimeline(showsPeriod(now, snapshot) ? use("traffic") : null, now);
  fill(byId("panel"), panel);
  if (!isPut) drawCanvas(selection.isUnchanged ? { ...now, change: [] } : now, snapshot, selection);
  fill(byId("changes"), changeList(now.change));
  byId("undo").disabled = !now.change.length;
  return equivalentCommand(now, snapshot);
}
