// The selected period, replayed with its outages before and after the changes.

import { h } from "./dom.js";
import { count, duration, time } from "./text.js";
import { column, notice, numberColumn, table, verdict } from "./widgets.js";
import { zone } from "./zone.js";

const SIDES = ["before", "after"];
const ALWAYS_SHOWN = { arrived: "Arrived on time", arrived_late: "Arrived late", waiting: "Still waiting", failed: "Failed" };
const LABELS = { ...ALWAYS_SHOWN, no_subscriber: "No subscriber", unknown: "Unknown" };

/** The texts of the two fields, which have to outlast a redraw. */
const times = { start: "", end: "" };

function timeField(name, label, placeholder) {
  const oninput = ({ target }) => (times[name] = target.value.trim());
  return h("label", {}, label, h("input", { "aria-label": label, value: times[name], placeholder, oninput, autocomplete: "off" }));
}

function progressTable({ progress, longest_delay_seconds: delays }) {
  const rows = Object.entries(LABELS)
    .filter(([key]) => key in ALWAYS_SHOWN || progress.before[key] || progress.after[key])
    .map(([key, label]) => ({ label, before: count(progress.before[key]), after: count(progress.after[key]) }));
  const [before, after] = SIDES.map((side) => (delays[side] ? duration(delays[side] / 60, Math.ceil) : "none"));
  rows.push({ label: "Longest delay", before, after });
  const sideColumn = (name, key) => ({ ...column(name, key), isNumber: true });
  return table("Replayed messages", [column("Result", "label"), sideColumn("Before", "before"), sideColumn("After", "after")], rows);
}

function queueTable({ transmission_queues: queues }) {
  const rows = SIDES.flatMap((side) => queues[side].map((queue) => ({ ...queue, side })));
  return table("Transmission queues", [
    column("Queue", (queue) => `${queue.xmitq} on ${queue.qmgr}`),
    column("Side", "side"),
    column("Full at", (queue) => time(queue.full_at) || (queue.maxdepth === null ? "unknown" : "never")),
    numberColumn("MAXDEPTH needed", "maxdepth_needed"),
  ], rows, { most: 4 });
}

function replayedPeriod(result) {
  const { since, until } = result.applies;
  return [
    verdict(result),
    since && h("p.muted", {}, `The changes apply from ${time(since)}${until ? ` until ${time(until)}` : ""}. Both sides are simulated.`),
    progressTable(result),
    queueTable(result),
    table("Problems with the changes in place", [numberColumn("Messages", "messages"), column("Cause", "detail")], result.problems.after, { most: 3 }),
    // The verdict has the first doubt.
    result.doubts.slice(1).map((doubt) => notice("unknown", `${doubt.detail}. ${doubt.remedy}.`)),
  ];
}

/** Draw the form and the latest line of its replay. `start` takes the changes' start and end. */
export function historySection({ progress, error, result }, hadOutage, start) {
  const onsubmit = (event) => {
    event.preventDefault();
    start(times);
  };
  return h("section", { "aria-label": "Replay of the period" },
    hadOutage && !result && notice("warn", "This period had an outage. Replay it to see whether the changes would have helped."),
    progress
      ? h("label.progress", {}, "Replaying the period ", h("progress", { max: progress.total || 1, value: progress.done || null }))
      : h("form.rehearsal", { onsubmit }, timeField("start", `Start (${zone})`, "optional"), timeField("end", `End (${zone})`, "optional"), h("button.small", {}, "Replay the period")),
    error && notice("error", error),
    result && replayedPeriod(result));
}
