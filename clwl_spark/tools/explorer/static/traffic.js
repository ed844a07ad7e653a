// Routed messages: how they end, over time, and the failures.

import { lake, use } from "./api.js";
import { h } from "./dom.js";
import { periodVerdict } from "./episodes.js";
import { loadGrid, mainCharts } from "./hosts.js";
import { messagePanel } from "./message.js";
import { listedPeriod, messageList } from "./messages.js";
import { messagesLink } from "./outages.js";
import { periodForm } from "./period.js";
import { causesByStatus, currentVerdict } from "./problems.js";
import { count, periodText } from "./text.js";
import { DISPOSITIONS, codeBlock, column, command, figure, loaded, numberColumn, periodOptions, putColumns, reasonText, servesFiles, table } from "./widgets.js";

const TONES = { delivered: "", no_subscriber: "", no_reader: "warn", unknown: "unknown" };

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
      traffic.dispositions_expected && "Copies that a subscription forwards are counted by their expected shares. ",
      traffic.history.progress.arrived_late > 0 && messagesLink("late"), " ", traffic.history.progress.waiting > 0 && messagesLink("waiting")),
  ];
}

export function trafficDetails(traffic) {
  return [
    mainCharts(),
    loadGrid(),
    h("div.cards", {},
      (traffic.failures.length > 0 || rejections(traffic).length > 0) && h("div", {},
        table("Failures", [...putColumns((x) => ({ snapshot: x.snapshot_id })), column("Reason", (x) => reasonText(x.reason)), numberColumn("Messages", "messages")], traffic.failures,
          { most: 5, note: "Puts that the sending queue manager refused." }),
        table("Rejected messages", [column("Error", "error"), column("Why", (x) => traffic.why_rejected[x.error]), numberColumn("Messages", "messages")], rejections(traffic))),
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
  if (now.message) return messagePanel(now.message);
  const traffic = use("traffic", listedPeriod());
  const body = [
    h("div.heading", {}, now.messages_of ? h("span") : h("h1", {}, "Traffic"), periodForm(now, use("traffic").data?.period)),
    loaded(traffic, (x) => (now.messages_of ? messageList(x, now.messages_of) : [periodVerdict(x), trafficSummary(x), currentVerdict(x), causesByStatus(x, { most: 3 }), trafficDetails(x)])),
  ];
  return { body, command: command("report", ...periodOptions(), "--out", "report") };
}
