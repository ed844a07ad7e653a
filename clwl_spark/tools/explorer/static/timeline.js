// Arrivals and failures over time, by cause, with the snapshots marked. In the explorer it selects the period.

import { coverageKey, coverageLanes } from "./coverage.js";
import { byId, fill, h, roving } from "./dom.js";
import { periodAnswer } from "./episodes.js";
import { backlogLane } from "./outages.js";
import { later, periodForm, selectPeriod } from "./period.js";
import { causeName } from "./problems.js";
import { NO_SELECTION, SAVED, show } from "./state.js";
import { count, counted, percent, periodText, time } from "./text.js";
import { column, expanded, link, loaded, section } from "./widgets.js";
import { iso, toLocal } from "./zone.js";

const [SECOND, MINUTE, HOUR, DAY] = [1e3, 6e4, 36e5, 864e5];
const STEPS = [SECOND, 5 * SECOND, 15 * SECOND, MINUTE, 5 * MINUTE, 10 * MINUTE, 30 * MINUTE, HOUR, 2 * HOUR, 3 * HOUR, 6 * HOUR, ...[1, 2, 7, 14, 28, 56, 112, 448, 1792, 7168].map((x) => x * DAY)];
const COLOURS = 5;
const LEAST_BARS = 12;
const RESULTS = { arrived: "arrived", unread: "arrived, not read", no_subscriber: "no subscriber", unknown: "unknown", not_arrived: "failed", waiting: "still waiting", arrived_late: "arrived late" };
const resultOf = (x) => (["waiting", "arrived_late"].includes(x.progress) ? x.progress : x.result);

const sum = (rows) => rows.reduce((total, x) => total + x.messages, 0);

function length(ms) {
  const [size, unit] = [[DAY, "day"], [HOUR, "hour"], [MINUTE, "minute"], [SECOND, "second"]].find(([x]) => ms % x === 0);
  return ms === size ? unit : counted(ms / size, unit);
}

/** The time axis. It starts and ends on a labelled step, so that each label selects a whole day or hour. */
function scaleOf({ bars, bucket_seconds: seconds }, labels) {
  const width = seconds * SECOND;
  const first = Date.parse(bars[0].from);
  const last = Math.max(Date.parse(bars.at(-1).from), first + (LEAST_BARS - 1) * width);
  const startOf = (step) => later(first, -(((toLocal(first) % Math.min(step, DAY)) + Math.min(step, DAY)) % Math.min(step, DAY)));
  const fits = (x) => x % width === 0 && (last - startOf(x)) / x < labels && (x >= DAY || last - first < DAY);
  const step = STEPS.find(fits) ?? width * Math.ceil((last - first) / width / labels);
  const start = startOf(step);
  const steps = [start];
  while (steps.at(-1) <= last) steps.push(later(start, steps.length * step));
  const end = steps.pop();
  const at = (ms) => Math.min(100, Math.max(0, (100 * (ms - start)) / (end - start)));
  return { width, step, steps, start, end, at, place: (from, size) => ({ left: `${at(from)}%`, width: `${at(from + size) - at(from)}%` }) };
}

/** The series in stacking order. The largest causes have their own colour and pattern. */
function seriesOf({ bars, causes }) {
  const named = causes.filter((x) => x.impact === "harm" && x.routed_messages > 0).sort((a, b) => b.routed_messages - a.routed_messages).slice(0, COLOURS);
  const rows = Map.groupBy(bars, (x) => (named.some((y) => y.id === x.cause) ? x.cause : resultOf(x)));
  return [
    ...named.map((x, at) => ({ key: x.id, cause: x.id, label: causeName(x), fill: `cause${at}`, fails: true })),
    { key: "not_arrived", label: "other causes", fill: "other", fails: true },
    { key: "waiting", label: "other waits", fill: "waiting", fails: true },
    ...["arrived", "arrived_late", "unread", "no_subscriber", "unknown"].map((key) => ({ key, label: RESULTS[key], fill: key, fails: false })),
  ].filter((x) => rows.has(x.key)).map((x) => ({ ...x, rows: rows.get(x.key) }));
}

/** Select bars by clicking, by dragging, or with Shift and the arrow keys followed by Enter. */
function makeSelectable(plot, starts, width) {
  const bars = [...plot.children];
  let [anchor, end] = [null, null];
  const paint = (to) => {
    end = to;
    bars.forEach((x, at) => x.classList.toggle("chosen", anchor != null && (at - anchor) * (at - to) <= 0));
  };
  const commit = (to) => selectPeriod(starts[Math.min(anchor ?? to, to)], later(starts[Math.max(anchor ?? to, to)], width));
  const nearest = ({ clientX }) => Math.max(0, bars.findLastIndex((x) => x.getBoundingClientRect().left <= clientX));
  plot.addEventListener("pointerdown", (event) => {
    if (event.button) return;
    plot.setPointerCapture(event.pointerId);
    paint((anchor = nearest(event)));
  });
  plot.addEventListener("pointermove", (event) => plot.hasPointerCapture(event.pointerId) && paint(nearest(event)));
  plot.addEventListener("pointerup", (event) => plot.hasPointerCapture(event.pointerId) && commit(end));
  plot.addEventListener("pointercancel", () => paint((anchor = null)));
  plot.addEventListener("click", (event) => event.detail === 0 && bars.includes(event.target) && commit(bars.indexOf(event.target)));
  plot.addEventListener("keydown", (event) => {
    if (!/^(Arrow|Home|End|Escape)/.test(event.key)) return;
    anchor = event.shiftKey ? anchor ?? bars.indexOf(event.target) : null;
    paint(bars.indexOf(document.activeElement));
  });
}

/** Failures have their own lane and scale, so that a few stay visible next to millions of arrivals. */
function lanes(series, scale, cause) {
  const parts = series.flatMap((x) => [...Map.groupBy(x.rows, (row) => row.from)].map(([from, rows]) => ({ ...x, start: Date.parse(from), messages: sum(rows), results: [...new Set(rows.map((row) => RESULTS[resultOf(row)]))].join(" or ") })));
  const buckets = [...Map.groupBy(parts, (x) => x.start)].sort(([a], [b]) => a - b);
  const peaks = new Map([true, false].map((fails) => [fails, Math.max(...buckets.map(([, own]) => sum(own.filter((x) => x.fails === fails))))]));
  const isDimmed = (x) => x.fails && x.cause !== cause && series.some((y) => y.cause === cause);
  const readout = h("p.readout", { "aria-hidden": "true" });
  const plot = roving(h("div.plot", { role: "group", "aria-label": "Bars" }, buckets.map(([start, own]) => {
    const text = `${time(iso(start))}: ${own.map((x) => `${count(x.messages)} ${x.fails ? `${x.results} (${x.label})` : x.label}`).join(", ")}`;
    const [tell, clear] = [() => fill(readout, text), () => fill(readout)];
    return h("button", { "aria-label": text, style: scale.place(start, later(start, scale.width) - start), onpointerenter: tell, onfocus: tell, onpointerleave: clear, onblur: clear },
      [...peaks].map(([fails, peak]) => h("span", {}, own.filter((x) => x.fails === fails).map((x) =>
        h(`i.fill.${x.fill}${isDimmed(x) ? ".dimmed" : ""}`, { style: { height: `${(100 * x.messages) / peak}%` } })))));
  })));
  if (!SAVED) makeSelectable(plot, buckets.map(([start]) => start), scale.width);
  const others = series.some((x) => ["unknown", "no_subscriber"].includes(x.key)) ? "Other messages" : "Arrived";
  const titles = [...peaks].map(([fails, peak]) => h("p", {}, h("b", {}, fails ? "Failed or waiting" : others), peak ? `tallest bar: ${count(peak)}` : "none"));
  return [h("div.lanes", {}, titles), plot, readout];
}

/** A snapshot outside the axis is marked at its edge. A name is shown if there is room for it. */
function snapshotMarks(marks, scale, pixels) {
  const places = marks.map((x) => scale.at(Date.parse(x.valid_from)));
  const isDense = marks.length * 30 > pixels;
  return roving(h(`div.marks${isDense ? ".dense" : ""}`, { role: "group", "aria-label": "Snapshots" }, marks.map((x, at) => {
    const isLater = places[at] === 100;
    const room = (places[at + 1] ?? 100) - places[at];
    const text = `Snapshot ${x.snapshot_id}${x.count > 1 ? ` and ${count(x.count - 1)} before it` : ""}, from ${time(x.valid_from)}`;
    // A snapshot can be named TIME or BASE@TIME, and only the time distinguishes it from its neighbours.
    const label = /(^|@)[\d-]{10}T\d\d:?\d\d/.test(x.snapshot_id) ? time(x.valid_from).slice(11, 16) : x.snapshot_id;
    const mark = link({ ...NO_SELECTION, view: "changes", snapshot: x.snapshot_id, base: x.base }, !isDense && room * pixels > 4500 && h("span", {}, label));
    Object.assign(mark, { title: text, className: isLater ? "later" : "" }, SAVED ? { role: "img", ariaLabel: text } : { ariaLabel: `${text}: what changed` });
    Object.assign(mark.style, { left: `${places[at]}%`, maxWidth: `${room}%` });
    return mark;
  })));
}

function axis({ steps, end, step, place }) {
  const day = (ms) => new Date(ms).toUTCString().slice(step > DAY ? 5 : 0, step > 28 * DAY ? 16 : 11).replace(",", "").replace(/\b0/, "");
  const label = (ms) => (step < DAY ? iso(toLocal(ms)).slice(11, step < MINUTE ? 19 : 16) : day(toLocal(ms)));
  const next = (at) => steps[at + 1] ?? end;
  return roving(h("div.steps", { role: "group", "aria-label": "Time axis" }, steps.map((x, at) =>
    h(SAVED ? "span" : "button", { style: place(x, next(at) - x), ...(!SAVED && { onclick: () => selectPeriod(x, next(at)), title: `Select this ${length(step)}` }) }, label(x)))));
}

/** Shade the times of some findings behind the bars. One outside the axis is marked at its edge. */
function bands(findings, pattern, scale, label) {
  const spans = findings.map(({ since, until }) => [since ? Date.parse(since) : scale.start, until ? Date.parse(until) : scale.end]);
  // Findings of one episode overlap, and their labels would too.
  const merged = [];
  for (const [start, end] of spans.toSorted(([a], [b]) => a - b)) {
    const last = merged.at(-1);
    if (last && start <= last[1]) last[1] = Math.max(last[1], end);
    else merged.push([start, end]);
  }
  return h("div.doubts", { "aria-hidden": "true" }, merged.map(([start, end]) => h(`i.fill.${pattern}`, { style: scale.place(start, end - start) }, label && h("span", {}, label))));
}

function headline({ history: { messages, progress: x, evidence }, dispositions_expected: isExpected, doubts }) {
  if (!messages) return "No routed messages in this period";
  const parts = [
    `${count(x.arrived)} of ${counted(messages, "message")} arrived${x.arrived_late ? ` (${count(x.arrived_late)} late)` : ""}`,
    x.waiting && `${count(x.waiting)} still waiting`, x.failed && `${count(x.failed)} failed (${percent(x.failed / messages)})`,
    doubts.length && `with ${counted(doubts.length, "doubt")}`,
  ];
  const source = evidence?.corrected ? "Corrected by MQ's records" : "Predicted";
  return `${isExpected ? "Estimated" : source}: ${parts.filter(Boolean).join(", ")}`;
}

function chart({ history, doubts, episodes }, now, pixels) {
  if (!history.bars.length) return null;
  const breaches = episodes.flatMap((episode) => episode.findings).filter((finding) => finding.kind === "assertion" && finding.severity === "harm" && !finding.is_accepted);
  const [series, scale] = [seriesOf(history), scaleOf(history, Math.max(4, Math.min(16, Math.floor(pixels / 68))))];
  const names = new Map(history.causes.map((x) => [x.id, causeName(x)]));
  const entry = (x) => {
    const body = [h(`i.fill.${x.fill}`), h("b", {}, count(sum(x.rows))), ` ${x.label}`];
    const isOn = now.cause === x.cause;
    return h("li", {}, x.cause ? h("button", { "aria-pressed": String(isOn), onclick: () => show({ cause: isOn ? "" : x.cause }) }, body) : body);
  };
  const columns = [column("From", "from"), column("Result", (x) => RESULTS[resultOf(x)]), column("Cause", (x) => names.get(x.cause)), column("Messages", "messages")];
  return section("Arrivals and failures", columns, history.bars,
    h(`div.frame${history.outages.length ? ".held" : ""}`, {}, bands(doubts, "doubtful", scale), bands(breaches, "breached", scale, "broken assertion"), h("p", {}, "Snapshots"), snapshotMarks(history.marks, scale, pixels), lanes(series, scale, now.cause),
      history.outages.length > 0 && backlogLane(history.outages, scale), h("p", {}, `Per ${length(scale.width)}`), axis(scale)),
    coverageLanes(history.coverage, scale),
    roving(h("ul.key", { "aria-label": "Series" }, series.map(entry), doubts.length > 0 && h("li", {}, h("i.fill.doubtful"), " doubtful period"), breaches.length > 0 && h("li", {}, h("i.fill.breached"), " broken assertion"), coverageKey(history.coverage), !SAVED && h("li.how", {}, "To select a period, drag or click the axis"))));
}

let drawn = [];

/** Draw the period's answer and its timeline from a request for /api/traffic. Redrawing without need would interrupt typing and dragging. */
export function drawTimeline(entry, now) {
  const element = byId("timeline");
  element.hidden = byId("period").hidden = !entry;
  const inputs = [entry?.data, entry?.error, now.since, now.until, now.cause, element.clientWidth, expanded.size];
  if (!entry || inputs.every((x, at) => x === drawn[at])) return;
  drawn = inputs;
  const traffic = entry.data;
  fill(byId("period"),
    h("div.heading", {}, h("h1", {}, "What happened ", traffic && h("span.muted", {}, periodText(traffic.period))), !SAVED && periodForm(now, traffic?.period)),
    loaded(entry, periodAnswer, "Reading the findings…"));
  fill(element, traffic && [
    h("div.heading", {}, h("p", {}, h("strong", {}, headline(traffic)))),
    traffic.history.basis && h("p.basis", {}, traffic.history.basis),
    chart(traffic, now, element.clientWidth - 130),
  ]);
}
