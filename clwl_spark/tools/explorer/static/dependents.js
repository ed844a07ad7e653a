// The flows that use a queue, a channel or a queue manager.

import { lake, use } from "./api.js";
import { h } from "./dom.js";
import { count, counted, percent } from "./text.js";
import { DISPOSITIONS, column, figure, link, loaded, notice, numberColumn, putColumns, table, tag } from "./widgets.js";

const FATES = {
  stops: ["harm", "would stop"], unread: ["harm", "would not be read"], failing: ["warn", "already failing"],
  unknown: ["unknown", "unknown"], rerouted: ["idle", "rerouted"], not_put: ["idle", "not put while it is down"],
};

const messages = () => (lake.has_messages ? [numberColumn("Messages", "messages")] : []);
const cutOff = (x) => x.flow_count > x.flows.length && `The first ${count(x.flows.length)} are listed.`;
const incomplete = (x) => x.not_followed > 0 && notice("unknown", `This list is incomplete: ${counted(x.not_followed, "more possible put")} were not followed.`);

export function sendersPanel(name, snapshot) {
  return loaded(use("dependents", { kind: "queue", name, snapshot, possible: "true" }), (found) => [
    h("p.lead", { "data-announce": "" }, `${counted(found.sender_count, "queue manager")} can send to it, in ${counted(found.flow_count, "flow")}.`,
      lake.has_messages && ` Messages were recorded for ${count(found.recorded_count)}.`),
    incomplete(found),
    table("Senders", [
      ...putColumns(), column("Through", (x) => x.through.join(", ")), ...messages(),
      column("Result", "disposition", (x) => tag(x.state, [x.share < 1 && `${percent(x.share)} `, DISPOSITIONS[x.disposition]])),
    ], found.flows, { note: cutOff(found) }),
  ]);
}

export function dependentsPanel(kind, now, snapshot) {
  return loaded(use("dependents", { kind, name: now[kind], snapshot, possible: now.possible }), (found) => [
    h("p.lead", { "data-announce": "" }, found.flow_count
      ? `It carries ${counted(found.flow_count, found.includes_possible ? "possible flow" : "recorded flow")} from ${counted(found.sender_count, "queue manager")}. Without it:`
      : "No put on an ingested queue manager is routed through it now. It may be a standby, or serve senders outside this snapshot."),
    h("div.figures", {}, Object.entries(FATES).map(([fate, [state, text]]) => found.outage[fate] && figure(text, count(found.outage[fate]), state === "idle" ? "" : state))),
    incomplete(found),
    table("Dependent flows", [...putColumns(), ...messages(), column("Without it", "outage", (x) => tag(...FATES[x.outage]))], found.flows, { note: cutOff(found) }),
    !found.includes_possible && h("p.source", {}, link({ possible: "true" }, "Include puts without recorded messages")),
  ]);
}
