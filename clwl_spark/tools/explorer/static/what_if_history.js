// The selected period, replayed with its outages before and after the changes.

import { h, onSubmit } from "./dom.js";
import { count, duration, fieldTime, time } from "./text.js";
import { column, keptForm, notice, numberColumn, qmgrColumn, table, verdict } from "./widgets.js";
import { rehearsalTime, zone } from "./zone.js";

const SIDES = ["before", "after"];
const ALWAYS_SHOWN = { arrived: "Arrived on time", arrived_late: "Arrived late", waiting: "Still waiting", failed: "Failed" };
const LABELS = { ...ALWAYS_SHOWN, no_subscriber: "No subscriber", unknown: "Unknown" };

/** The form for the changes' start and end, which it passes to `replay`. */
export const timesForm = (now, replay) => keptForm("times", [now.start, now.end, zone], () => {
  const field = (name, label, placeholder) => h("label", {}, label, h("input", { name, "aria-label": label, value: fieldTime(now[name]), placeholder, autocomplete: "off" }));
  const form = h("form.rehearsal", {}, field("start", `Start (${zone})`, "such as 9:00"), field("end", `End (${zone})`, "14:00 or 4h"), h("button.small", {}, "Replay the period"));
  onSubmit(form, ({ start, end }) => replay({ start: rehearsalTime(start), end: rehearsalTime(end) }));
  return form;
});

function progressTable({ progress, no_reader: unread, longest_delay_seconds: delays }) {
  const rows = Object.entries(LABELS)
    .filter(([key]) => key in ALWAYS_SHOWN || progress.before[key] || progress.after[key])
    .map(([key, label]) => ({ label, before: count(progress.before[key]), after: count(progress.after[key]) }));
  if (unread.before || unread.after) rows.splice(2, 0, { label: "Of the arrivals, without a reader", before: count(unread.before), after: count(unread.after) });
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

export function replayedPeriod(result) {
  const { since, until } = result.applies;
  return [
    verdict(result, result.problems.after.length > 0 || result.no_reader.after > result.no_reader.before),
    since && h("p.muted", {}, `The changes apply from ${time(since)}${until ? ` until ${time(until)}` : ""}. Both sides are simulated.`),
    progressTable(result),
    queueTable(result),
    table("Problems with the changes in place", [numberColumn("Messages", "messages"), qmgrColumn("On", "qmgr"), column("Cause", "detail")], result.problems.after, { most: 3 }),
    // The verdict has the first doubt.
    result.doubts.slice(1).map((doubt) => notice("unknown", `${doubt.detail}. ${doubt.remedy}.`)),
  ];
}
