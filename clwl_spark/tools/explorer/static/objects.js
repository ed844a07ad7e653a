// The side panel without a put: the inventory, or one queue manager, channel, queue or topic.

import { openChannelActions, openQmgrActions, tryButton } from "./actions.js";
import { lake, use } from "./api.js";
import { useFlows } from "./canvas.js";
import { dependentsPanel, sendersPanel } from "./dependents.js";
import { h } from "./dom.js";
import { findingsPanel } from "./findings.js";
import { splitTable } from "./flows.js";
import { causesOf, routedOrEstimated } from "./routed.js";
import { NO_SELECTION, selectPut } from "./state.js";
import { count } from "./text.js";
import { beforeChanges, channelColumn, column, link, loaded, notice, numberColumn, objectLink, putColumns, qmgrColumn, statusColumn, table } from "./widgets.js";

const queueColumn = column("Queue", "queue", (x) => objectLink(x.queue));
const tryChannel = (x) => tryButton(`${x.channel} on ${x.qmgr}`, () => openChannelActions({ dest_qmgr: x.remote_qmgr, ...x }));
const tryQueue = (x) => tryButton(`${x.queue} on ${x.qmgr}`, () => openQmgrActions(x.qmgr, x.queue));
const tryQmgr = (x) => tryButton(x.qmgr, () => openQmgrActions(x.qmgr));
const asOf = (now, snapshot) => h("p.as-of", {}, `In snapshot ${snapshot}`, now.change.length > 0 && ", after your changes");

/** Request a list of objects, as they are after any changes. */
export const useObjects = (path, name, now, snapshot) => use(path, { name, snapshot, change: now.change });

/** Arrange an object's page. Only its definitions and status are known after a change, so the rest then moves below them. */
const arranged = (now, snapshot, { traffic, objects, findings }) =>
  (now.change.length ? [asOf(now, snapshot), objects, beforeChanges(traffic, findings)] : [traffic, asOf(now, snapshot), objects, findings]);

function queueFacts(x) {
  return [
    x.qtype === "QALIAS" && `alias of ${x.target}`,
    x.qtype === "QREMOTE" && `remote: ${x.rname || "any queue"} at ${x.rqmname || "any queue manager"}`,
    x.usage === "XMITQ" && "transmission queue",
    !x.put_enabled && "put-disabled",
    x.ipprocs != null && `IPPROCS ${x.ipprocs}`,
    x.curdepth > 0 && `depth ${count(x.curdepth)}`,
    x.clwlrank > 0 && `rank ${x.clwlrank}`,
    x.clwlprty > 0 && `priority ${x.clwlprty}`,
  ].filter(Boolean).join(", ");
}

export function overviewTables({ now, snapshot }) {
  return use("diagnose", { snapshot }).data && loaded(useObjects("overview", "", now, snapshot), (overview) => {
    const { totals } = overview;
    const list = (title, key, columns, action, rows = overview[key]) =>
      table(title, columns, rows, { most: 5, action, note: totals[key] > rows.length && `The first ${count(rows.length)} of ${count(totals[key])}.` });
    return [
      lake.has_outcomes && !now.change.length && loaded(use("traffic"), (x) => table("Busiest puts", [...putColumns(), numberColumn("Messages", "messages")], x.history.puts, { most: 6 })),
      asOf(now, snapshot),
      list("Ended queue managers", "ended", [qmgrColumn("Queue manager", "qmgr")], tryQmgr),
      list("Unhealthy cluster channels", "channels", [qmgrColumn("From", "qmgr"), channelColumn, statusColumn], tryChannel),
      list("Instances without a reader", "without_reader", [queueColumn, qmgrColumn("On", "qmgr"), numberColumn("Depth", "curdepth")], tryQueue),
      list("Put-disabled instances", "put_disabled", [queueColumn, qmgrColumn("On", "qmgr")], tryQueue),
      list("Suspended queue managers", "suspended", [qmgrColumn("Queue manager", "qmgr"), column("Cluster", "cluster")], tryQmgr),
      table("Clusters", [
        column("Cluster", "cluster", (x) => link({ ...NO_SELECTION, cluster: x.cluster }, x.cluster)),
        numberColumn("Members", "members"), column("Full repositories", (x) => x.repositories.join(", ")),
      ], overview.clusters),
    ];
  });
}

export function qmgrPanel(subject, { now, snapshot, changes }) {
  const { qmgr } = now;
  const putFromHere = (name, type) => link(selectPut({ qmgr, object_name: name, object_type: type }), name);
  return [
    h("div.heading", {}, h("h1", {}, h("span.muted", {}, "Queue manager "), qmgr), tryQmgr({ qmgr })),
    loaded(useObjects("queue-manager", qmgr, now, snapshot), (details) => [
      details.receivers.length + details.queues.length === 0 && notice("warn", `Snapshot ${snapshot} has no cluster channels or queues of ${qmgr}.`),
      changes,
      arranged(now, snapshot, {
        traffic: [
          routedOrEstimated(now, snapshot, subject, "Estimate what depends on it", () => dependentsPanel("qmgr", now, snapshot)),
          details.receivers.some((x) => x.qmtype === "REPOS") && notice("info", "It is a full repository. The first open of a cluster name needs one, which these flows do not show."),
          causesOf(now, snapshot, subject, (x) => x.qmgr === qmgr || x.flows.some((y) => y.qmgr === qmgr)),
        ],
        objects: [
          details.is_ended && notice("harm", `${qmgr} is ended. Its channels do not run, and its applications cannot put or get.`),
          table("Sender channels", [channelColumn, qmgrColumn("From", "qmgr"), qmgrColumn("To", "dest_qmgr"), statusColumn], details.channels, { action: tryChannel }),
          table("Cluster receivers", [
            channelColumn, column("Cluster", (x) => `${x.cluster}${x.qmtype === "REPOS" ? " ★" : ""}${x.suspended ? " (suspended)" : ""}`),
            numberColumn("Weight", "clwlwght"), numberColumn("Rank", "clwlrank"), numberColumn("Priority", "clwlprty"),
          ], details.receivers),
          table("Cluster senders", [channelColumn, qmgrColumn("To", "remote_qmgr"), statusColumn], details.senders, { action: tryChannel }),
          table("Queues", [column("Queue", "queue", (x) => putFromHere(x.queue)), column("Cluster", "cluster"), column("Notes", queueFacts)], details.queues, { action: tryQueue }),
          table("Topics", [column("Topic string", "topicstr", (x) => putFromHere(x.topicstr, "TOPIC")), column("Cluster", "cluster"), column("CLROUTE", "clroute")], details.topics),
        ],
        findings: findingsPanel(snapshot, (x) => x.qmgr === qmgr),
      }),
    ]),
  ];
}

export function definitions({ name, queues, topics }) {
  const place = [qmgrColumn("On", "qmgr"), column("Cluster", "cluster")];
  return [
    table(`Definitions of ${name}`, [...place, column("Notes", queueFacts)], queues, { action: tryQueue }),
    table("Topic objects", [...place, column("Topic", "topic"), column("CLROUTE", "clroute")], topics),
  ];
}

export function objectPanel(entry, subject, { now, snapshot, changes }) {
  const isTopic = now.type === "TOPIC";
  const isChanged = now.change.length > 0;
  const split = () => !isTopic && loaded(useFlows(now, snapshot, subject), splitTable);
  const estimate = (details) => (isTopic
    ? table("Senders", [column("Publish from", "qmgr", (x) => link({ from: x.qmgr }, x.qmgr)), numberColumn("Messages", "messages")], details.senders)
    : [!isChanged && split(), sendersPanel(now.object, snapshot)]);
  return [
    h("h1", {}, h("span.muted", {}, isTopic ? "Topic " : "Queue "), now.object),
    changes,
    loaded(entry, (details) => arranged(now, snapshot, {
      traffic: [
        routedOrEstimated(now, snapshot, subject, isTopic ? "Estimate who can publish" : "Estimate the split, and who can send", () => estimate(details)),
        causesOf(now, snapshot, subject, (x) => x.object === now.object),
      ],
      objects: [isChanged && split(), definitions(details)],
      findings: findingsPanel(snapshot, (x) => x.queue === now.object),
    })),
  ];
}

const isKnown = (channel) => channel.definitions.length + channel.instances.length > 0;

export function channelPanel(entry, subject, { now, snapshot, changes }) {
  return [
    h("h1", {}, h("span.muted", {}, "Channel "), now.channel),
    changes,
    loaded(entry, (details) => arranged(now, snapshot, {
      traffic: [
        routedOrEstimated(now, snapshot, subject, "Estimate what depends on it", () => isKnown(details) && dependentsPanel("channel", now, snapshot)),
        causesOf(now, snapshot, subject, (x) => x.object === now.channel),
      ],
      objects: !isKnown(details) ? notice("warn", "There is no such channel.") : [
        table("Status", [qmgrColumn("From", "qmgr"), qmgrColumn("To", "dest_qmgr"), statusColumn], details.instances, { most: 5, action: tryChannel })
          ?? notice("unknown", "No sender shows a status for this channel. It is inactive, or its status was not ingested."),
        table("Definitions", [qmgrColumn("On", "qmgr"), column("Type", "chltype"), column("CONNAME", "conname"), column("Cluster or XMITQ", (x) => x.cluster || x.xmitq)], details.definitions),
      ],
      findings: findingsPanel(snapshot, (x) => x.channel === now.channel),
    })),
  ];
}
