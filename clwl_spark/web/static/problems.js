// The first page's answer: the verdict, and the ranked causes with their flows and fixes.

import { lake, use } from "./api.js";
import { h } from "./dom.js";
import { NO_SELECTION, show, state } from "./state.js";
import { count, counted, percent } from "./text.js";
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
  flows: ["flow", "flows"], log_entries: ["log entry", "log entries"],
};
const COLUMNS = [
  ...["impact", "qmgr", "object", "summary", "fix", "messages", "flow_count"].map((x) => column(x, x)),
  ...["recorded_messages", "undelivered_messages"].map((x) => column(x, (cause) => cause.counts[x])),
];

/** A cause with a `number` is shown on the map while it is the one that was opened last. */
function card(cause, isOpen, number) {
  const [tone, label] = IMPACTS[cause.impact] ?? ["idle", cause.impact];
  const name = [cause.object, cause.qmgr].filter(Boolean).join(" on ") || cause.kind;
  // The units can count the same messages, so each is shown by itself.
  const size = [...Object.entries(cause.counts).map(([unit, n]) => n > 0 && `${count(n)} ${UNITS[unit][+(n !== 1)]}`), cause.certainty === "likely" && "likely"];
  const isSelected = number && state().cause === number;
  const amount = lake.has_messages ? numberColumn("Messages", "messages") : numberColumn("Share", "share", percent);
  const note = cause.flow_count > cause.flows.length && `The largest ${cause.flows.length} of ${count(cause.flow_count)}.`;
  const key = `${name} (${cause.kind})`;
  const details = disclosure(key, isOpen || isSelected,
    [h("strong", {}, number && `${number}. `, name), h("span.facts", {}, tag(tone, label), size.filter(Boolean).join(" · ")), h("span.preview", {}, cause.summary)],
    h("p", {}, cause.summary),
    labelled("Fix", cause.fix),
    labelled("To confirm", cause.confirm),
    table("Flows", [...putColumns(), amount], cause.flows, { most: 3, note, name: `Flows of ${key}` }),
    h("p.source", {}, number && cause.flow_count > 0 && !isSelected && h("button.small", { onclick: () => show({ cause: number }) }, "Show on the map"), " ",
      cause.qmgr && [qmgrLink(cause.qmgr), " "], cause.evidence.filter((x) => x.line).slice(0, 2).map((x) => h("span", { title: `${x.file}: ${x.text}` }, ` · ${x.file.split("/").at(-1)}:${x.line}`))));
  if (number) details.firstChild.addEventListener("click", () => (details.open ? isSelected && show({ cause: "" }) : show({ cause: number })));
  return h(`li.card.${tone}${isSelected ? ".selected" : ""}`, {}, details);
}

export function causeList(title, causes, { opensFirst = false, isRanked = false, most = 20 } = {}) {
  const draw = (shown) => h("ol.plain", {}, shown.map((x, at) => card(x, opensFirst && at === 0, isRanked && String(at + 1))));
  return causes.length > 0 && section(title, COLUMNS, causes, firstRows(title, causes, most, draw));
}

export const problemsOf = (snapshot, test) => loaded(use("diagnose", { snapshot }), (x) => causeList("Problems here", x.causes.filter(test)));

export const foldedFindings = (diagnosis) => diagnosis.folded.map((x) => disclosure(x.impact, x.impact === "unclear" && diagnosis.verdict === "unknown",
  `${counted(x.count, "finding")} ${FOLDED[x.impact] ?? x.impact}`, h("ol.plain", {}, x.examples.map((y) => card(y, false)))));

export const rankedCauses = (diagnosis, most) => [
  causeList("Causes, worst first", diagnosis.causes, { opensFirst: OPENS_FIRST, isRanked: true, most }),
  foldedFindings(diagnosis),
  h("p.source", {}, diagnosis.examined.text),
];

export const problemsPanel = (snapshot) =>
  loaded(use("diagnose", { snapshot }), (x) => [verdict(x, x.causes.length > 0), rankedCauses(x)], "Following the flows of the whole estate…");

/** The first cause of the first page, for the pages that answer a narrower question. */
export const worstCause = (snapshot) => loaded(use("diagnose", { snapshot }), (x) => x.causes.length > 0 && [
  causeList(`Worst cause in snapshot ${x.snapshot_id}`, x.causes.slice(0, 1)),
  x.causes.length > 1 && h("p.source", {}, link(NO_SELECTION, "All causes")),
]);
