// What became of the routed messages of one object. An estimate replaces them only on request.

import { lake, lastSnapshot, use } from "./api.js";
import { h } from "./dom.js";
import { result } from "./flows.js";
import { outageList } from "./outages.js";
import { causesByStatus, problemsOf } from "./problems.js";
import { show } from "./state.js";
import { count, counted, periodText } from "./text.js";
import { column, figure, loaded, notice, numberColumn, objectLink, putColumns, qmgrColumn, table, tag } from "./widgets.js";

const SUBJECTS = {
  queue: "put or routed to this queue", topic: "published to this topic", channel: "routed to this channel",
  qmgr: "put on it, passed on by it, or ending on it", cluster: "routed within this cluster", reason: "that failed with this reason",
};

export const hasPeriod = (now) => Boolean(now.since || now.until);

/** Whether the view can show what happened. An earlier snapshot without a period shows its own diagnosis instead. */
export const hasRouted = (now, snapshot) => lake.has_outcomes && (hasPeriod(now) || snapshot === lastSnapshot(now.as_of));

/** Request the routed messages of a subject, which is {kind, name} and for one put {qmgr, object_qmgr}. */
export const useRouted = (now, { kind, name, qmgr, object_qmgr }) => use("traffic/flows", { kind, name, qmgr, object_qmgr, unfold: now.unfold && "true" });

/** Whether a subject's page follows the puts under one snapshot. Without a period or any routed message, nothing else can be shown. */
export function isEstimated(now, snapshot, subject) {
  if (!hasRouted(now, snapshot) || now.estimate || now.change.length) return true;
  return !hasPeriod(now) && useRouted(now, subject).data?.selection.messages === 0;
}

/** The label of an estimate, for the top of its page. */
export function estimateNotice(now, snapshot) {
  if (!lake.has_outcomes || now.change.length) return null;
  const back = now.estimate && hasRouted(now, snapshot) && h("button.small", { onclick: () => show({ estimate: "" }) }, "Show what happened");
  return notice("info", h("p", {}, h("strong", {}, "Estimate: "), `the puts are followed as if all were made under snapshot ${snapshot}.`), back);
}

export const estimateButton = (label) => h("p.source", {}, h("button.small", { onclick: () => show({ estimate: "1" }) }, label));

const resultColumn = column("Result", result, (row) => tag(row.state, result(row)));

export function routedSummary(now, subject) {
  return loaded(useRouted(now, subject), ({ selection, period }) => {
    const which = `${subject.qmgr ? "of this put" : SUBJECTS[subject.kind]} ${periodText(period ?? {})}`.trim();
    if (!selection.messages) return h("p.lead", { "data-announce": "" }, `There are no routed messages ${which}.`);
    const late = selection.totals.reduce((sum, row) => sum + row.late, 0);
    const amounts = [numberColumn("Messages", "messages"), ...(late ? [numberColumn("Of them late", "late")] : [])];
    return [
      h("p.lead", { "data-announce": "" }, selection.is_expected && h("strong", {}, "Partly expected shares: "), `${counted(selection.messages, "message")} ${which}.`),
      h("div.figures.totals", {}, selection.totals.map((row) => figure(result(row), count(row.messages), row.state)), late > 0 && figure("of the arrivals are late", count(late))),
      table("Where they ended", [qmgrColumn("On", "final_qmgr"), column("Queue", "final_queue", (row) => row.final_queue && objectLink(row.final_queue)), resultColumn, ...amounts], selection.ends),
      !subject.qmgr && table("Senders", [...putColumns(), resultColumn, ...amounts], selection.senders),
    ];
  }, "Counting the messages…");
}

/** An outage is named after the queue manager that is out, or as "OBJECT on QMGR". */
const isOutageOf = ({ kind, name }) => ({ outage }) => outage.split(" on ").at(kind === "qmgr" ? -1 : 0) === name;

/** The causes that a subject's messages met, those of the snapshot that pass a test, and its outages. */
export function causesOf(now, snapshot, subject, test) {
  if (isEstimated(now, snapshot, subject)) return problemsOf(snapshot, test);
  const met = useRouted(now, subject).data?.selection.causes;
  return met && loaded(use("traffic"), ({ history }) => {
    const causes = history.causes.filter((cause) => cause.id in met || test(cause)).map((cause) => ({ ...cause, own_messages: met[cause.id] }));
    return [causesByStatus({ history: { causes } }, { most: 5 }), outageList({ history: { outages: history.outages.filter(isOutageOf(subject)) } })];
  });
}

/** The top of a subject's page. `estimate` draws the other answer, and `label` offers it. */
export const routedOrEstimated = (now, snapshot, subject, label, estimate) =>
  (isEstimated(now, snapshot, subject) ? [estimateNotice(now, snapshot), estimate()] : [routedSummary(now, subject), estimateButton(label)]);
