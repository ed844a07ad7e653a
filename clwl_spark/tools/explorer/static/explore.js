// The main view: the answer for the selection, next to the map. A put's path takes the whole width.

import { use } from "./api.js";
import { causeSelection, drawCanvas, routedSelection } from "./canvas.js";
import { byId, fill, h } from "./dom.js";
import { codePanel } from "./evidence.js";
import { findingsPanel } from "./findings.js";
import { channelPanel, objectPanel, overviewTables, qmgrPanel, useObjects } from "./objects.js";
import { periodCauses, problemsPanel, rankedCauses } from "./problems.js";
import { causesOf, hasPeriod, hasRouted, isEstimated, routedOrEstimated } from "./routed.js";
import { routesPanel } from "./routes.js";
import { drawTimeline } from "./timeline.js";
import { changeList, effectPanel, historyPanel, useCheck, whatIfCommand } from "./what_if.js";
import { beforeChanges, command, loaded, periodOptions } from "./widgets.js";

const hasSubject = (now) => Boolean(now.object || now.channel || now.qmgr || now.code || now.cluster);

/** Whether the view is the first page of a routed lake. */
export const showsPeriod = (now, snapshot) => hasRouted(now, snapshot) && !(now.view || hasSubject(now) || now.change.length);

/** Return the side panel, and the selection that the map shows. */
function selected(now, snapshot) {
  const inputs = { now, snapshot, changes: effectPanel(now, snapshot) };
  const selection = (kind, name, word, qmgrs) => ({ kind, name, title: `${word} ${name}`, qmgrs });
  if (now.object) {
    const [entry, kind] = [useObjects("instances", now.object, now, snapshot), now.type === "TOPIC" ? "topic" : "queue"];
    const subject = selection(kind, now.object, "to", entry.data?.[`${kind}s`].slice(0, 24).map((x) => x.qmgr));
    return [objectPanel(entry, subject, inputs), subject];
  }
  if (now.channel) {
    const entry = useObjects("channel", now.channel, now, snapshot);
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
    const causes = !traffic.error && loaded(traffic, (x) => [periodCauses(x), overviewTables(inputs)]);
    return [[h("h1", {}, "The latest snapshot"), causes], routedSelection(now, traffic.data)];
  }
  // A change has its own verdict. The diagnosis counts all traffic, so it would also contradict the effect on a period.
  const withChanges = () => [inputs.changes, overviewTables(inputs),
    !hasPeriod(now) && loaded(use("diagnose", { snapshot }), (x) => x.causes.length > 0 && beforeChanges(rankedCauses(x)))];
  if (now.cluster && !now.cause) {
    const subject = selection("cluster", now.cluster, "of cluster");
    return [[h("h1", {}, h("span.muted", {}, "Cluster "), now.cluster), now.change.length ? withChanges() : [
      routedOrEstimated(now, snapshot, subject, "Estimate for the whole estate", () => problemsPanel(snapshot)),
      !isEstimated(now, snapshot, subject) && causesOf(now, snapshot, subject, () => false),
      overviewTables(inputs),
      findingsPanel(snapshot, (x) => x.cluster === now.cluster),
    ]], subject];
  }
  const panel = now.change.length ? [h("h1", {}, "What if?"), withChanges()] : [h("h1", {}, "Do messages arrive?"), problemsPanel(snapshot), overviewTables(inputs)];
  return [panel, causeSelection(now, snapshot)];
}

/** Return the side panel and the map's selection; none for a put, whose path takes the whole width. */
function answer(now, snapshot) {
  if (!now.change.length) return underSnapshot(now, snapshot);
  const check = useCheck(now, snapshot);
  const hasEffect = check.data?.has_effect;
  const isHistory = now.method === "history";
  if (hasEffect && !isHistory && !now.code) return underSnapshot(now, snapshot);
  // A replay of the period has no single changed estate to show, and a code's page shows no objects.
  const effect = isHistory ? historyPanel(now, snapshot, hasEffect) : loaded(check, () => (hasEffect ? effectPanel(now, snapshot) : historyPanel(now, snapshot)));
  const showsSubject = hasSubject(now) && (isHistory || check.data);
  const unchanged = !(now.from && now.object) && (hasRouted(now, snapshot) ? routedSelection(now) : {});
  const [panel, selection] = showsSubject ? underSnapshot({ ...now, change: [] }, snapshot) : [null, unchanged];
  return [[h("h1", {}, "What if?"), effect, beforeChanges(panel)], selection && { ...selection, isUnchanged: true }];
}

/** Return what `answer` does, for one snapshot with any changes applied to it. */
function underSnapshot(now, snapshot) {
  if (now.from && now.object) return [routesPanel(now, snapshot)];
  const [panel, selection] = selected(now, snapshot);
  if (selection.isRouted || !selection.kind || selection.kind === "cause") return [panel, selection];
  return [panel, { ...selection, canBeRouted: hasRouted(now, snapshot) && !now.change.length, isRouted: !isEstimated(now, snapshot, selection) }];
}

function equivalentCommand(now, snapshot, selection) {
  const option = (name, value) => (value ? [name, value] : []);
  const at = ["--snapshot", snapshot];
  if (showsPeriod(now, snapshot)) return command("report", ...periodOptions(), "--out", "report");
  if (now.change.length) return whatIfCommand(now, snapshot);
  if (now.split) return command("diagnose", ...at, ...periodOptions(), "--from", now.from, "--object", now.object, ...option("--object-qmgr", now.object_qmgr));
  if (selection ? selection.isRouted : hasPeriod(now) && hasRouted(now, snapshot) && !now.estimate) {
    if (now.object) return command("ask", now.type ? "arrivals" : "host-shares", "--object", now.object, ...periodOptions());
    if (now.channel || now.code) return command("ask", now.channel ? "busiest-channels" : "causes", ...periodOptions());
    return command("report", ...periodOptions(), "--out", "report");
  }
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
  return equivalentCommand(now, snapshot, selection);
}
