// One message: how it ends, and the hops that lead there. The server words every statement, as for clwl where.

import { use } from "./api.js";
import { h } from "./dom.js";
import { causeName } from "./problems.js";
import { href, selectPut } from "./state.js";
import { count, percent, time } from "./text.js";
import { DISPOSITIONS, column, command, labelled, link, loaded, notice, numberColumn, operands, putText, reasonText, table } from "./widgets.js";

const EVIDENCE = { predicted: "predicted by clwl", confirmed: "confirmed by MQ's records", corrected: "corrected by MQ's records" };

function candidateVerdict(row) {
  if (row.eliminated_by == null) return row.isChosen ? "Chosen" : "Valid route";
  return `Removed by rule ${row.eliminated_by}: ${row.why}`;
}

function endsTable({ dispositions: ends }) {
  const ifAny = (key, draw) => (ends.some((end) => end[key]) ? [draw] : []);
  return table("How it ends", [
    ...ifAny("subscription", column("Subscription", "subscription")),
    column("Result", (end) => DISPOSITIONS[end.disposition]), column("On", "qmgr"),
    ...ifAny("queue", column("Queue", "queue")),
    ...ifAny("reason", column("Reason", (end) => (end.reason ? reasonText(end.reason) : ""))),
    ...ifAny("object", column("Cause", (end) => end.object && causeName({ object: end.object, qmgr: end.owner || end.qmgr }))),
    ...(ends.length > 1 ? ifAny("detail", column("Why", "detail")) : []),
    ...(ends.some((end) => end.share < 1) ? [numberColumn("Chance", "share", percent)] : []),
  ], ends);
}

function messageCard(message) {
  const { hops, dispositions: ends } = message;
  const fixes = new Set(ends.map((end) => end.fix));
  const target = message.object_name == null ? "a queue that is not named" : link({ ...selectPut(message), snapshot: hops[0]?.snapshot_id ?? "" }, putText(message));
  const candidates = hops.flatMap(({ hop, qmgr, dest_qmgr: chosen, channel, candidates: rows }) =>
    rows.map((row) => ({ ...row, hop, qmgr, isChosen: row.dest_qmgr === chosen && (row.is_local || row.channel === channel) })));
  return h("div.effect.message", {},
    h("h1", { "data-announce": "" }, message.summary),
    h("p", {}, "Put", message.qmgr && ` on ${message.qmgr}`, message.put_time && ` at ${time(message.put_time)}`, " to ", target,
      ends.length > 0 && `. The result is ${EVIDENCE[message.evidence]}`, "."),
    Object.entries({ "Message ID": message.own_message_id ?? message.message_id, ...message.kept }).map(([name, value]) => labelled(name, value)),
    message.key && labelled("Key", link({ message: message.key }, message.key)),
    [...fixes].map((fix) => labelled("Fix", fix)),
    endsTable(message),
    message.differs_from_record && notice("warn", "MQ recorded another route than the simulated one below."),
    table("The message's hops", [numberColumn("Hop", "hop"), column("On", "qmgr"), column("Route", "way"), column("State", "state"), column("Evidence", "why")], hops),
    table("Candidates at each hop", [
      numberColumn("Hop", "hop"), column("On", "qmgr"), column("Candidate", "dest_qmgr"), column("Channel", (row) => (row.is_local ? "local" : row.channel)), column("Verdict", candidateVerdict),
    ], candidates, { most: 12 }),
    h("ul.notes", {}, hops.flatMap((hop) => [...hop.warnings, ...hop.notes]).map((remark) => h("li", {}, remark))));
}

function foundMessages(found, identifier) {
  const more = found[0].more_matches;
  const why = found[0].key === identifier ? " They differ in nothing that their key covers: sender, time, target, and ID or kept columns." : "";
  const matches = `${count(found.length + more)} messages match ${identifier}.${why}${more ? ` The latest ${count(found.length)} are shown.` : ""}`;
  const listed = (message) => h("li", {}, message.key ? link({ message: message.key }, time(message.put_time)) : time(message.put_time), `: ${message.summary}`);
  return [
    found.length + more > 1 && notice("warn", h("p", { "data-announce": "" }, h("strong", {}, matches)), h("ul.plain", {}, found.map(listed))),
    found.map(messageCard),
  ];
}

export function messagePanel(asked) {
  const entry = use("where", { message: asked });
  // A rerun gives QM:PUT_SEQ to another message, so that must not stay in a URL that can be copied.
  const [first, ...others] = entry.data ?? [];
  const isByNumber = first?.key && !others.length && asked.startsWith(`${first.qmgr}:`) && /:\d+$/.test(asked);
  const identifier = isByNumber ? first.key : asked;
  if (isByNumber) history.replaceState(null, "", href({ message: identifier }));
  const body = loaded(entry, (found) => foundMessages(found, identifier));
  return { body, command: command("where", ...operands(identifier)) };
}
