// Routed messages: over time, the failures, and one message's whereabouts.

import { lake, use } from "./api.js";
import { h } from "./dom.js";
import { loadGrid, mainCharts } from "./hosts.js";
import { causeMessages } from "./messages.js";
import { causeName, causesByStatus, currentVerdict } from "./problems.js";
import { count, counted, periodText, time } from "./text.js";
import { DISPOSITIONS, codeBlock, column, command, figure, labelled, link, loaded, notice, numberColumn, operands, periodOptions, putColumns, putText, reasonText, servesFiles, table } from "./widgets.js";
import { selectPut } from "./state.js";

const TONES = { delivered: "", no_subscriber: "", no_reader: "warn", unknown: "unknown" };

function candidateVerdict(row) {
  if (row.eliminated_by == null) return row.isChosen ? "Chosen" : "Valid route";
  return `Removed by rule ${row.eliminated_by}: ${row.why}`;
}

function messagesOfCause(traffic, id) {
  const cause = traffic.history.causes.find((x) => x.id === id);
  if (!cause) return notice("warn", "No message of this period met that cause.");
  return [
    h("h1", { "data-announce": "" }, `${counted(cause.routed_messages, "message")} met ${causeName(cause)}`, h("span.muted", {}, ` ${periodText(traffic.period)}`)),
    h("p.lead", {}, cause.summary),
    traffic.history.basis && h("p.source", {}, traffic.history.basis),
    causeMessages(cause),
  ];
}

function foundMessages(found) {
  const more = found[0].more_matches;
  return [more > 0 && notice("info", `These are the latest matches. ${count(more)} more are not shown.`), found.map(messageCard)];
}

function messageCard(message) {
  const advice = message.hops.flatMap((x) => [...x.causes.map((y) => `Fix: ${y.fix}`), ...x.warnings, ...x.notes]);
  return h("div.effect", {},
    h("h1", { "data-announce": "" }, `${message.qmgr}:${message.put_seq}`, h("span.muted", {}, ` ${message.summary}`)),
    h("p", {}, `Put at ${time(message.put_time)} to `, link({ ...selectPut(message), snapshot: message.hops[0]?.snapshot_id }, putText(message))),
    Object.entries({ "Message ID": message.own_message_id ?? message.message_id, ...message.kept }).map(([name, value]) => labelled(name, value)),
    table("The message's hops", [numberColumn("Hop", "hop"), column("On", "qmgr"), column("Route", "way"), column("State", "state"), column("Evidence", "why")], message.hops),
    table("Candidates at each hop", [
      numberColumn("Hop", "hop"), column("On", "qmgr"), column("Candidate", "dest_qmgr"), column("Channel", (row) => (row.is_local ? "local" : row.channel)), column("Verdict", candidateVerdict),
    ], message.hops.flatMap(({ hop, qmgr, dest_qmgr: chosen, channel, candidates }) =>
      candidates.map((row) => ({ ...row, hop, qmgr, isChosen: row.dest_qmgr === chosen && (row.is_local || row.channel === channel) }))), { most: 12 }),
    h("ul.notes", {}, advice.map((x) => h("li", {}, x))));
}

const rejections = (traffic) => Object.entries(traffic.rejected).map(([error, messages]) => ({ error, messages }));

/** How the routed messages end. */
export function trafficSummary(traffic) {
  const rejected = rejections(traffic).reduce((sum, x) => sum + x.messages, 0);
  const total = traffic.dispositions.reduce((sum, x) => sum + x.messages, 0);
  // A queue that will not get a reader is harm, and counts in the verdict's number.
  const unreadable = traffic.problems.filter((x) => x.disposition === "no_reader").reduce((sum, x) => sum + x.messages, 0);
  const ends = traffic.dispositions.map((x) => [DISPOSITIONS[x.disposition], x.messages - (x.disposition === "no_reader" ? unreadable : 0), TONES[x.disposition] ?? "worse"]);
  return [
    h("div.figures.totals", {},
      figure(`messages ${periodText(traffic.period)}`, count(total)),
      [...ends, ["of the arrivals are late", traffic.history.progress.arrived_late], ["unreadable", unreadable, "worse"]].map(([label, messages, tone]) => messages > 1e-6 && figure(label, count(messages), tone)),
      rejected > 0 && figure("more rejected as invalid", count(rejected), "unknown")),
    h("p.source", {}, "Each subscriber's copy counts as a message. ",
      traffic.dispositions_expected && "Copies that a subscription forwards are counted by their expected shares."),
  ];
}

export function trafficDetails(traffic) {
  const evidence = traffic.history.evidence;
  const hasRecords = Boolean(evidence?.corrected || evidence?.confirmed);
  return [
    mainCharts(),
    loadGrid(),
    hasRecords && h("p", {}, h("strong", {}, "The failures and findings below are the prediction, without the corrections from MQ's records.")),
    h("div.cards", {},
      (traffic.failures.length > 0 || rejections(traffic).length > 0) && h("div", {},
        table("Failures", [...putColumns((x) => ({ snapshot: x.snapshot_id })), column("Reason", (x) => reasonText(x.reason)), numberColumn("Messages", "messages")], traffic.failures,
          { most: 5, note: "Puts that the sending queue manager refused." }),
        table("Rejected messages", [column("Error", "error"), numberColumn("Messages", "messages")], rejections(traffic))),
      table("Busiest puts", [...putColumns(), numberColumn("Messages", "messages")], traffic.history.puts, { most: 6 })),
  ];
}

export function trafficPage(now) {
  if (!lake.has_outcomes) {
    const steps = servesFiles()
      ? [command("ingest"), "clwl load --lake lake messages.csv", "clwl route --hops 8 --lake lake", "clwl serve --lake lake"]
      : [!lake.has_messages && command("load", "messages.csv"), command("route", "--hops=8")].filter(Boolean);
    return { body: h("div.empty", {}, h("h1", {}, "No messages have been routed yet"), h("p", {}, "Traffic appears here once you run:"), steps.map(codeBlock)), command: command("route", "--hops=8") };
  }
  const body = [
    now.message && loaded(use("where", { message: now.message }), foundMessages),
    loaded(use("traffic"), (x) => (now.messages_of ? messagesOfCause(x, now.messages_of) : [currentVerdict(x), trafficSummary(x), causesByStatus(x, { most: 3 }), trafficDetails(x)])),
  ];
  return { body, command: now.message ? command("where", ...operands(now.message)) : command("report", ...periodOptions(), "--out", "report") };
}
