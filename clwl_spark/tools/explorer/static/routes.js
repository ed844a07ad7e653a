// The answer for one put: its verdict and path, the reply, the candidates and the caveats.

import { openChannelActions, openQmgrActions, tryButton } from "./actions.js";
import { use } from "./api.js";
import { h, onSubmit, roving } from "./dom.js";
import { findingsPanel } from "./findings.js";
import { definitions, useObjects } from "./objects.js";
import { amount, pathDrawing } from "./path.js";
import { causesOf, estimateButton, estimateNotice, hasPeriod, hasRouted, routedSummary } from "./routed.js";
import { go, period, selectPut, show } from "./state.js";
import { count, percent } from "./text.js";
import { effectPanel } from "./what_if.js";
import { DISPOSITIONS, bar, beforeChanges, codeBlock, column, firstRows, keptForm, labelled, link, loaded, notice, numberColumn, objectLink, putText, qmgrColumn, section, statusTag, table, verdict } from "./widgets.js";

function replyControls(now, path) {
  const replyForm = keptForm("reply", [now.from, now.object, now.reply_to, now.reply_to_qmgr], () => {
    const input = (name, label, placeholder) => h("input", { name, value: now[name], "aria-label": label, placeholder, autocomplete: "off", spellcheck: "false" });
    const form = h("form", {}, input("reply_to", "Reply queue", "ReplyToQ"), input("reply_to_qmgr", "Reply queue manager", "ReplyToQMgr, if set"), h("button", {}, "Show reply"));
    onSubmit(form, (x) => go({ reply_to: x.reply_to.trim(), reply_to_qmgr: x.reply_to.trim() && x.reply_to_qmgr.trim() }));
    return form;
  });
  return h("div.reply", {}, h("h2", {}, "Reply"), replyForm,
    path.reply_queues.length > 0 && [h("span.muted", {}, "Recorded:"), path.reply_queues.slice(0, 4).map((x) => link(x, `${x.reply_to} at ${x.reply_to_qmgr}`))]);
}

const endingsOf = (path) => [path.request, path.reply].flatMap((x) => x?.nodes ?? []).flatMap((x) => x.endings);

/** A path shows only what is simulated, so it cannot be green next to a change that is not. */
function withUnsimulated(path, { change }, snapshot) {
  const isPartial = path.verdict === "ok" && change.length > 0 && use("what-if", { change, snapshot }).data?.not_simulated.length > 0;
  return isPartial ? { ...path, assumption: `This assumes that what is not simulated has no effect. ${path.assumption}`.trim() } : path;
}

function causes(path) {
  const byText = new Map([...endingsOf(path), ...path.doubts].filter((x) => x.detail).map((x) => [x.detail, x]));
  return [...byText.values()].map((x) => notice(x.state ?? "unknown", labelled("Cause", x.detail), labelled("Fix", x.fix)));
}

function destinations(path) {
  const rows = new Map();
  for (const [side, ends] of [["before", path.before ?? []], ["after", path.dispositions]]) {
    for (const end of ends) {
      if (!rows.has(end.text)) rows.set(end.text, { ...end, before: 0, after: 0 });
      rows.get(end.text)[side] += end.share;
    }
  }
  const share = (name, side) => column(name, side, (x) => h("span.share", {}, bar(x[side], side), amount(path.request, x[side])));
  return table("Where the messages end", [
    qmgrColumn("Queue manager", "qmgr"), column("Queue", "queue", (x) => x.queue && objectLink(x.queue)), column("Result", (x) => DISPOSITIONS[x.disposition]),
    ...(path.before ? [share("Before", "before"), share("After", "after")] : [share("Amount", "after")]),
  ], [...rows.values()]);
}

function candidates(explain, isAssumed) {
  const { plan } = explain;
  if (!explain.candidates.length) return null;
  const routeOf = (row) => explain.routes.find((x) => x.dest_qmgr === row.dest_qmgr && x.channel === row.channel);
  const shareOf = (row) => (row.eliminated_by == null ? routeOf(row)?.expected_share : null);
  const rows = explain.candidates.toSorted((a, b) => (a.eliminated_by != null) - (b.eliminated_by != null));
  const draw = (row) => {
    const isRoute = row.eliminated_by == null;
    const open = () => (row.is_local
      ? openQmgrActions(row.dest_qmgr, plan.resolved_object)
      : openChannelActions({ ...row, qmgr: plan.qmgr }, plan.resolved_object));
    const why = isRoute
      ? `Route with weight ${routeOf(row)?.clwlwght ?? row.clwlwght}: ${percent(shareOf(row) ?? 0)}`
      : `${row.eliminated_by > 0 ? `Rule ${row.eliminated_by}` : "Eliminated"}: ${row.why}`;
    return h(`li.${isRoute ? "kept" : "eliminated"}`, {},
      h("span.mark", { "aria-hidden": "true" }, isRoute ? "✓" : "✕"),
      h("div", {},
        h("p", {}, h("strong", {}, row.dest_qmgr), row.is_local ? " local instance" : [` via ${row.channel} `, statusTag(isAssumed && row.status === "INACTIVE" ? null : row.status)]),
        h("p.why", {}, why)),
      tryButton(`${row.dest_qmgr} via ${row.channel}`, open));
  };
  const columns = ["dest_qmgr", "channel", "channel_cluster", "status", "eliminated_by", "why"].map((x) => column(x, x));
  return section("Candidates", [...columns, column("share", shareOf)], rows,
    firstRows("Candidates", rows, 10, (shown) => roving(h("ul.candidates", {}, shown.map(draw)))));
}

function hops({ nodes, edges }) {
  return table("Hops", [
    column("From", (x) => nodes[x.from].qmgr), column("To", (x) => nodes[x.to].qmgr), column("Channel", "channel"), numberColumn("Share", "share", percent),
  ], edges, { most: 4 });
}

function caveats(explain, trace) {
  const both = (key) => [...new Set([...explain[key], ...trace[key]])];
  return [
    both("warnings").map((x) => notice("warn", x)),
    table("Subscriptions", [column("Queue manager", "qmgr"), column("Subscription", "sub_name"), column("Destination", "dest")], trace.subscriptions),
    table("STREAMQ copies", [column("Queue manager", "qmgr"), column("Queue", "queue"), column("Copied to", "streamq"), numberColumn("Share", "share", percent)], trace.copies),
    h("section", {}, h("h2", {}, "Notes"), h("ul.notes", {}, ["Shares are long-run averages.", ...both("notes")].map((x) => h("li", {}, x)))),
  ];
}

/** The details are requested only after the path has arrived, so that they do not delay it. */
function details(now, put, path) {
  // An ended queue manager chooses nothing, and its channels do not run.
  if (path.dispositions.every((x) => x.cause === "QMGR_DOWN" && x.disposition === "refused")) return null;
  const { snapshot } = put;
  const after = (name, draw) => (now.change.length ? loaded(use(`what-if/${name}`, { ...put, change: now.change }), (x) => draw(x.after)) : loaded(use(name, put), draw));
  return after("explain", (explain) => {
    const { plan } = explain;
    const names = [now.object, ...(plan.resolution_path ?? []), ...explain.candidates.map((x) => x.channel)].filter(Boolean);
    const isLost = plan.reason > 0 && !explain.candidates.length;
    const findings = findingsPanel(snapshot, (x) => names.includes(x.queue) || names.includes(x.channel));
    return [
      candidates(explain, path.request.edges.some((x) => x.from === 0 && x.state === "unknown")),
      isLost && loaded(useObjects("instances", names.at(-1), now, snapshot), definitions),
      after("trace", (trace) => caveats(explain, trace)),
      now.change.length ? beforeChanges(findings) : findings,
    ];
  });
}

/** The split by the weights, as routed and as recorded. It routes traffic, so it waits for a click. */
function splitOfTraffic(now, put) {
  if (!now.split) return h("p", {}, h("button.small", { onclick: () => show({ split: "1" }) }, "Compare with the traffic"));
  return loaded(use("split", put), ({ split, causes: found }) => {
    if (!split.messages) return h("p.hint", {}, "There are no loaded messages of this put to compare.");
    const shares = Object.entries({ Weights: "share", Routed: "routed", Recorded: "recorded", "After fix": "after_fix" })
      .filter(([, name]) => split.destinations[0][name] !== null)
      .map(([title, name]) => numberColumn(title, name, percent));
    return [
      table("Split of the traffic", [qmgrColumn("Queue manager", "qmgr"), ...shares], split.destinations, { note: `${split.text} Messages routed: ${count(split.messages)}. ${split.notes.join(" ")}` }),
      found.filter((x) => ["catching-up", "shared-channels", "recorded-split"].includes(x.kind)).map((x) => notice("warn", h("p", {}, x.summary), labelled("Fix", x.fix))),
      split.fix_commands.length > 0 && codeBlock(split.fix_commands.join("\n")),
    ];
  });
}

export function routesPanel(now, snapshot) {
  const { object_qmgr, via, bind, length, reply_to, reply_to_qmgr, change } = now;
  const put = { qmgr: now.from, object_name: now.object, object_type: now.type, object_qmgr, via, bind, snapshot };
  const options = (x) => [x.length > 0 && `${count(Number(x.length))} bytes`, x.bind && `bind ${x.bind}`].filter(Boolean).join(", ");
  const isThisPut = (x) => x.qmgr === now.from && x.object_name === now.object && x.object_qmgr === object_qmgr;
  const subject = { kind: now.type === "TOPIC" ? "topic" : "queue", name: now.object, qmgr: now.from, object_qmgr };
  const problems = () => causesOf(now, snapshot, subject, (x) => x.flows.some(isThisPut));
  const title = h("h1", {}, now.from, h("span.muted", {}, now.type === "TOPIC" ? " publishes to " : " puts to "), putText(put),
    h("span.muted", {}, options(now) && ` (${options(now)})`, change.length > 0 && `, in snapshot ${snapshot} after your changes`));
  const showsRouted = hasRouted(now, snapshot) && !change.length && !now.estimate;
  if (showsRouted && hasPeriod(now)) return [title, routedSummary(now, subject), problems(), estimateButton(`Estimate its path under snapshot ${snapshot}`)];
  // With a change, the period's traffic can block this put's channels.
  const changed = change.length > 0 && { change, ...period() };
  return [
    title,
    showsRouted ? [routedSummary(now, subject), h("p.as-of", {}, `Estimate for a new put under snapshot ${snapshot}`)] : estimateNotice(now, snapshot),
    loaded(use("path", { ...put, length, reply_to, reply_to_qmgr, ...changed }), (path) => [
      verdict(withUnsimulated(path, now, snapshot), endingsOf(path).some((x) => x.state === "warn") || path.failing_variants.length > 0),
      path.failing_variants.map((x) => notice(x.verdict, h("p", {}, link(selectPut(x), `Recorded puts with ${options(x)}`), `: ${x.verdict_text}`))),
      pathDrawing("Path of the put", path.request),
      !path.request.is_publication && replyControls(now, path),
      reply_to && (path.reply ? pathDrawing("Path of the reply", path.reply, { scrollsIntoView: true }) : h("p.lead", {}, "No request is known to arrive, so there is no reply to follow.")),
      h("div.cards", {},
        h("div", {}, causes(path), destinations(path),
          !change.length && !path.request.is_publication && path.dispositions.length > 1 && splitOfTraffic(now, put),
          change.length ? effectPanel(now, snapshot) : problems(), hops(path.request)),
        h("div", {}, details(now, put, path))),
    ]),
  ];
}
