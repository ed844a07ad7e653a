// The effect of the stacked changes on all traffic, by the one method that the URL names, and the MQSC to copy.

import { lake, pinned, stream, use } from "./api.js";
import { useFlows } from "./canvas.js";
import { h } from "./dom.js";
import { href, period, query, redraw, setChanges, show, state } from "./state.js";
import { count, counted } from "./text.js";
import { replayedPeriod, timesForm } from "./what_if_history.js";
import { DISPOSITIONS, codeBlock, column, command, figure, firstRows, labelled, loaded, notice, numberColumn, periodOptions, putColumns, putText, table, verdict } from "./widgets.js";

/** The latest line of each replay, by its request. */
const replays = new Map();

/** After an incident, the snapshot usually has the fix that the user wants to replay. Then there is nothing to estimate. */
export const useCheck = (now, snapshot) => use("what-if/check", { change: now.change, snapshot });

/** The command for the method that is shown. Without an estimate, only the period can be replayed. */
export function whatIfCommand(now, snapshot) {
  const changes = now.change.flatMap((x) => ["--change", x]);
  const isHistory = now.method === "history" || (lake.has_messages && useCheck(now, snapshot).data?.has_effect === false);
  if (!isHistory) return command("what-if", "--snapshot", snapshot, ...periodOptions(), "--method", now.method === "replay" ? "replay" : "plans", ...changes);
  const limits = ["start", "end"].flatMap((name) => (now[name] ? [`--${name}`, now[name]] : []));
  return command("what-if", ...periodOptions(), "--method", "history", ...limits, ...changes);
}

export function changeList(changes) {
  return changes.map((mqsc, at) => h("li", {},
    h("code", {}, mqsc),
    h("button.quiet", { "aria-label": `Remove ${mqsc}`, onclick: () => setChanges(changes.toSpliced(at, 1)) }, "✕")));
}

/** Run a replay to its end. The server runs one at a time, so an unfinished one is dropped. */
async function replay(key, path, parameters) {
  for (const [other, { line, controller }] of replays) {
    if (!line.progress) continue;
    controller.abort();
    replays.delete(other);
  }
  const own = { line: { progress: { done: 0, total: 0 } }, controller: new AbortController(), version: lake.version };
  replays.set(key, own);
  const update = (line) => {
    if (JSON.stringify(line) === JSON.stringify(own.line)) return;
    own.line = line;
    redraw();
  };
  try {
    for await (const line of stream(path, parameters, own.controller.signal)) update(line);
  } catch (error) {
    update({ error: error.message });
  }
}

/** Draw the replay that the URL names. It is slow, so it is not repeated by itself when the lake changes. */
function replayed(now, snapshot, draw) {
  const path = `what-if/${now.method}`;
  const parameters = { change: now.change, ...period(), ...(now.method === "history" ? { start: now.start, end: now.end } : { snapshot }) };
  const key = `${path}?${query(parameters)}`;
  if (!replays.has(key)) replay(key, path, parameters);
  const { line: { progress, error, result }, version } = replays.get(key);
  if (progress) return h("label.progress", { "aria-busy": "true" }, "Replaying the messages ", h("progress", { max: progress.total || 1, value: progress.done || null }));
  const again = h("button.small", { onclick: () => replays.delete(key) && redraw() }, "Replay again");
  if (error) return h("div.notice.error", { role: "alert" }, h("p", {}, error), again);
  return [draw(result), version !== lake.version && h("p.source", {}, "The lake may have changed since this replay. ", again)];
}

/** A time of day means the period's last day, so the URL of a replay also fixes where the period ends. */
function chooseReplay(update) {
  const chosen = { ...pinned(state()), ...update };
  if (href(chosen) !== href({})) show(chosen);
}

const estimateButton = () => h("button.small", { onclick: () => show({ method: "" }) }, "Show the estimate");

const isOwnPut = (x) => x.cause === "QMGR_DOWN" && x.disposition === "refused";

/** Every ended queue manager refuses its own puts, so the verdict leads with what happens to the others. */
function withOwnPutsLast(effect) {
  if (effect.verdict !== "harm" || !effect.new_harm.some(isOwnPut)) return effect;
  const own = `Applications on ${effect.down.join(", ")} cannot put during the outage.`;
  const worst = effect.new_harm.find((x) => !isOwnPut(x));
  if (worst) return { ...effect, verdict_text: `Messages from ${worst.puts[0].qmgr} to ${putText(worst.puts[0])} are ${worst.text}: ${worst.detail}. ${own}` };
  const isSettled = !effect.unknowns.length && !effect.not_simulated.length && effect.findings.every((x) => x.kind === "stopped");
  return isSettled ? { ...effect, verdict_text: `No messages from other queue managers stop arriving. ${own}` } : effect;
}

/** One row for each put, however many endings it has. */
function stoppedFlows(effect) {
  const rows = effect.new_harm.toSorted((a, b) => isOwnPut(a) - isOwnPut(b)).flatMap((x) => x.puts.map((put) => ({ put, text: `${DISPOSITIONS[x.disposition]} on ${x.qmgr}${x.reason ? ` (${x.reason})` : ""}` })));
  return [...Map.groupBy(rows, (x) => JSON.stringify(x.put)).values()].map((own) => ({ ...own[0].put, text: [...new Set(own.map((x) => x.text))].join(", ") }));
}

/** The changed flows, followed to their ends. The map draws the same document. */
function wholePaths({ effect, unit, not_followed: skipped }) {
  const result = (x) => [
    x.stopped > 0 && `${count(x.stopped)} stop arriving${x.rerouted ? "" : "; no other host takes over"}`,
    x.rerouted > 0 && `${count(x.rerouted)} arrive on ${x.to} instead`,
  ].filter(Boolean).join(", and ") || "their arrival cannot be confirmed";
  return [
    h("div.figures", {},
      figure(`${unit}s stop arriving`, count(effect.stopped), effect.stopped ? "worse" : ""),
      figure("arrive elsewhere", count(effect.rerouted)),
      effect.repaired > 0 && figure("arrive again", count(effect.repaired), "better"),
      effect.unread > 0 && figure("more have no reader", count(effect.unread), "warn"),
      effect.not_put > 0 && figure("are not put", count(effect.not_put), "warn")),
    skipped > 0 && notice("unknown", `These figures leave out ${counted(skipped, "possible put")}.`),
    table("Affected queues", [column("Queue", "queue"), column("On", "from"), column("Result", result)], effect.queues, { most: 5 }),
  ];
}

function basis(effect) {
  if (effect.basis !== "messages") return "There are no messages, so each possible put counts once.";
  return `Estimate for the whole paths of ${counted(effect.dispositions.reduce((sum, x) => sum + x.before, 0), "message")}.`;
}

function replayedCounts(effect) {
  const moved = effect.by_queue_manager.filter((x) => x.before !== x.after);
  const totals = Object.entries({ outcomes: "Puts", failed: "Failed", waiting: "Waiting" }).map(([key, label]) => ({ label, ...effect[key] }));
  const sides = [numberColumn("Before", "before"), numberColumn("After", "after")];
  return [
    h("p.lead", {}, `Exact replay: ${count(effect.moved)} of ${counted(effect.outcomes.before, "put")} take another route.`),
    table("Replayed puts", [column("Result", "label"), ...sides], totals),
    table("Puts by destination, at every hop", [column("Queue manager", "dest_qmgr"), ...sides], moved, { most: 4 }),
  ];
}

/** A document of `clwl what-if`, with the figures of its method and what that method offers next. */
const effectBody = (effect, figures, ...controls) => [
  verdict(withOwnPutsLast(effect), effect.dispositions.some((x) => x.disposition === "no_reader" && x.after > x.before)),
  figures,
  table("Flows that stop arriving", [...putColumns(), column("Result", "text")], stoppedFlows(effect), { most: 4 }),
  effect.notes.map((x) => h("p.hint", {}, x)),
  effect.not_simulated.map((x) => notice("unknown", labelled("Not simulated", x))),
  h("div.basis", {}, controls),
  effect.mqsc.length > 0 && h("section", { "aria-label": "MQSC" }, h("h2", {}, "To make this change"),
    firstRows("MQSC", effect.mqsc, 3, (shown) => shown.map((x) => [h("p.muted", {}, `On ${x.qmgr}`), codeBlock(x.text.trim())]))),
];

const periodReplay = (now, ...body) => lake.has_messages &&
  h("section", { "aria-label": "Replay of the period" }, timesForm(now, (times) => chooseReplay({ method: "history", ...times })), body);

const effectBox = (now, ...body) =>
  h("div.effect", {}, h("h2", {}, now.since || now.until || lake.period ? "Effect on the period's traffic" : "Effect on all traffic"), body);

/** The panel for the replay of the period, and for changes that the snapshot has already. */
export const historyPanel = (now, snapshot, hasEffect) => effectBox(now, now.method === "history"
  ? periodReplay(now, h("h3", {}, "Replay, each message under the snapshot of its time"), replayed(now, snapshot, replayedPeriod), hasEffect && h("p.source", {}, estimateButton()))
  : [periodReplay(now), h("p.hint", {}, `Snapshot ${snapshot} has these changes already, so there is nothing to estimate.`, lake.has_messages && " “Replay the period” shows whether they would have helped earlier.")]);

/** The panel for changes that apply to one snapshot, all the time. */
export function effectPanel(now, snapshot) {
  if (!now.change.length) return null;
  const title = (method) => h("h3", {}, `${method} under snapshot ${snapshot}, with your changes`);
  if (now.method === "replay") return effectBox(now, periodReplay(now), title("Replay"), replayed(now, snapshot, (x) => effectBody(x, replayedCounts(x), estimateButton())));
  const entry = use("what-if", { change: now.change, snapshot });
  const exactly = lake.has_messages && h("button.small", { onclick: () => chooseReplay({ method: "replay" }) }, "Replay exactly");
  return effectBox(now,
    periodReplay(now, entry.data?.had_outage && notice("warn", "This period had an outage. Replay it to see whether the changes would have helped.")),
    title("Estimate"),
    loaded(entry, (x) => effectBody(x, loaded(useFlows(now, snapshot), wholePaths), h("span.muted", {}, basis(x)), exactly)));
}
