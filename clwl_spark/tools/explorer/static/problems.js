// The first page's answer: the verdict, and the ranked causes with their flows and fixes.

import { lake, use } from "./api.js";
import { h } from "./dom.js";
import { outageList } from "./outages.js";
import { NO_SELECTION, SAVED, show, state } from "./state.js";
import { count, counted, percent, time } from "./text.js";
import { column, disclosure, firstRows, labelled, link, loaded, numberColumn, putColumns, qmgrLink, section, table, tag, verdict } from "./widgets.js";

const IMPACTS = {
  harm: ["harm", "not arriving"], unread: ["warn", "not read"], suspected: ["unknown", "suspected"],
  diverted: ["warn", "diverted"], risk: ["warn", "at risk"], unclear: ["unknown", "unclear"],
};
const FOLDED = {
  unclear: "that this evidence cannot settle", unused: "on objects that no known put uses", recovered: "from which MQ has recovered", noise: "without an effect on delivery",
};
const OPENS_FIRST = !state().cause; // unless the link that was followed selects another
const UNITS = {
  recorded_messages: ["recorded message", "recorded messages"], undelivered_messages: ["message seen undelivered", "messages seen undelivered"],
  estimated_messages: ["estimated message", "estimated messages"], flows: ["flow", "flows"], log_entries: ["log entry", "log entries"],
};
const COLUMNS = [
  ...["status", "impact", "qmgr", "object", "summary", "fix", "messages", "flow_count"].map((x) => column(x, x)),
  ...["recorded_messages", "estimated_messages", "undelivered_messages"].map((x) => column(x, (cause) => cause.counts[x])),
];

const STATUSES = { broken: "Broken now, worst first", unproven: "Not proven repaired", repaired: "Repaired", minor: "Other findings in the latest snapshot" };
const PAST = { harm: "not delivered", unread: "not read", unclear: "end unknown" };

export const causeName = (cause) => [...new Set([cause.object, cause.qmgr])].filter(Boolean).join(" on ") || cause.kind;

/** The units can count the same messages, so each is shown by itself. */
function sizes(cause) {
  const units = cause.routed_messages ? { ...UNITS, recorded_messages: ["message", "messages"] } : UNITS;
  const isOutside = cause.id && !cause.routed_messages && cause.status !== "minor";
  // On an object's page, only some of a cause's messages may be that object's.
  const part = cause.own_messages < cause.routed_messages ? `${count(cause.own_messages)} here, of ` : "";
  const amounts = Object.entries(cause.counts).map(([unit, n]) => n > 0 && `${unit === "recorded_messages" ? part : ""}${count(n)} ${units[unit][+(n !== 1)]}`);
  return [isOutside && "not among this period's routed messages", ...amounts, cause.certainty === "likely" && "likely"];
}

/** A cause with a `rank` is shown on the map while it is the one that was opened last. */
function card(cause, isOpen, rank) {
  const past = { unproven: "unknown", repaired: "idle" }[cause.status];
  const [tone, label] = past ? [past, PAST[cause.impact]] : IMPACTS[cause.impact] ?? ["idle", cause.impact];
  const [name, size, number] = [causeName(cause), sizes(cause), rank && (cause.id ?? rank)];
  const summary = past ? `At the time: ${cause.summary}` : cause.summary;
  const isSelected = number && state().cause === number;
  const amount = lake.has_messages ? numberColumn("Messages", "messages") : numberColumn("Share", "share", percent);
  const estimated = cause.flows.some((x) => x.estimated) ? [numberColumn("Estimated", "estimated")] : [];
  const note = [
    cause.flow_count > cause.flows.length && `The largest ${cause.flows.length} of ${count(cause.flow_count)}.`,
    !lake.has_messages && "This is a sample: one sender stands for those that are configured alike. Open a queue for all of its senders.",
  ].filter(Boolean).join(" ");
  const key = `${name} (${cause.kind}${past ? `, ${cause.status}` : ""})`;
  const details = disclosure(key, isOpen || isSelected,
    [h("strong", {}, rank && [undefined, "broken"].includes(cause.status) && `${rank}. `, name), h("span.facts", {}, tag(tone, label), size.filter(Boolean).join(" · ")), h("span.preview", {}, cause.status === "unproven" ? cause.status_text : summary)],
    h("p", {}, summary),
    cause.first_put && labelled("Puts", `${time(cause.first_put).slice(0, 19)} to ${time(cause.last_put)}`),
    labelled("Applications", cause.applications.join(", ")),
    labelled("Now", cause.status_text),
    cause.status !== "repaired" && labelled("Fix", cause.fix),
    labelled("To confirm", cause.confirm),
    table("Flows", [...putColumns(() => (past ? { snapshot: cause.snapshot_id } : {})), amount, ...estimated], cause.flows, { most: 3, note, name: `Flows of ${key}` }),
    h("p.source", {}, number && cause.flow_count > 0 && !isSelected && h("button.small", { onclick: () => show({ cause: number }) }, "Show on the map"), " ",
      (cause.qmgrs ?? [cause.qmgr]).slice(0, 5).map((x) => x && [qmgrLink(x), " "]), cause.evidence.filter((x) => x.line).slice(0, 2).map((x) => h("span", { title: `${x.file}: ${x.text}` }, ` · ${x.file.split("/").at(-1)}:${x.line}`))));
  if (number) details.firstChild.addEventListener("click", () => (details.open ? isSelected && show({ cause: "" }) : show({ cause: number })));
  return h(`li.card.${tone}${isSelected ? ".selected" : ""}`, {}, details,
    !SAVED && cause.routed_messages > 0 && h("p.source", {}, link({ ...NO_SELECTION, view: "traffic", messages_of: cause.id }, "List the messages")));
}

export function causeList(title, causes, { opensFirst = false, isRanked = false, most = 20 } = {}) {
  const draw = (shown) => h("ol.plain", {}, shown.map((x, at) => card(x, opensFirst && at === 0, isRanked && String(at + 1))));
  return causes.length > 0 && section(title, COLUMNS, causes, firstRows(title, causes, most, draw));
}

export const problemsOf = (snapshot, test) => loaded(use("diagnose", { snapshot }), (x) => causeList("Problems here", x.causes.filter(test)));

export const foldedFindings = (diagnosis) => diagnosis.folded.map((x) => disclosure(x.impact, x.impact === "unclear" && diagnosis.verdict === "unknown",
  `${counted(x.count, "finding")} ${FOLDED[x.impact] ?? x.impact}`, h("ol.plain", {}, x.examples.map((y) => card(y, false)))));

export const rankedCauses = (diagnosis) => [
  causeList("Causes, worst first", diagnosis.causes, { opensFirst: OPENS_FIRST, isRanked: true }),
  foldedFindings(diagnosis),
  h("p.source", {}, diagnosis.examined.text, " ", diagnosis.scope),
];

/** The verdict on the latest snapshot. It is plain green only if nothing is open. */
export const currentVerdict = ({ now, history }) => verdict(now, history.causes.some((x) => ["broken", "unproven"].includes(x.status)), " NOW");

/** The causes of /api/traffic, by what the latest snapshot shows about them. */
export const causesByStatus = ({ history }, options) => Object.entries(STATUSES).map(([status, title]) =>
  causeList(title, history.causes.filter((x) => x.status === status), { ...options, opensFirst: options.isRanked && OPENS_FIRST && status === "broken" }));

export function periodCauses(traffic, most) {
  const { diagnosis } = traffic;
  return [
    currentVerdict(traffic),
    causesByStatus(traffic, { isRanked: true, most }),
    outageList(traffic),
    diagnosis && [foldedFindings(diagnosis), h("p.source", {}, diagnosis.examined.text)],
  ];
}

export const problemsPanel = (snapshot) =>
  loaded(use("diagnose", { snapshot }), (x) => [verdict(x, x.causes.length > 0), rankedCauses(x)], "Following the flows of the whole estate…");

/** The first cause of the first page, for the pages that answer a narrower question. */
export const worstCause = (snapshot) => loaded(use("diagnose", { snapshot }), (x) => x.causes.length > 0 && [
  causeList(`Worst cause in snapshot ${x.snapshot_id}`, x.causes.slice(0, 1)),
  x.causes.length > 1 && h("p.source", {}, link(NO_SELECTION, "All causes")),
]);
