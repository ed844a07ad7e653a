// Start the explorer, and draw the view that the URL describes.

import { currentSnapshot, get, lake, pinned, use, wasInForce, watchLake } from "./api.js";
import { diffPage } from "./diff.js";
import { byId, fill, h, onSubmit } from "./dom.js";
import { dropEvidence, evidencePage, startEvidence } from "./evidence.js";
import { drawExplore, showsPeriod } from "./explore.js";
import { findingsPage } from "./findings.js";
import { sweepCommand } from "./hosts.js";
import { dropScript, reviewPage, startReview } from "./review.js";
import { hasPeriod } from "./routed.js";
import { startSearch } from "./search.js";
import { NO_SELECTION, addChange, go, href, redraw, setChanges, state } from "./state.js";
import { count, duration, periodText, time } from "./text.js";
import { trafficPage } from "./traffic.js";
import { codeBlock, command, copyButton, link, notice, servesFiles } from "./widgets.js";

const VIEWS = { "": "Overview", diagnose: "Diagnose", review: "Review a change", changes: "What changed", findings: "Findings", traffic: "Traffic" };
const FRESH_MINUTES = 60;

let shownSnapshot;

function emptyLake() {
  const body = h("div.empty", {},
    h("h1", {}, "This lake has no snapshot yet"),
    h("p", {}, "A snapshot is the state of your queue managers at one time. The map appears here as soon as you ingest one."),
    h("h2", {}, "1. Save each queue manager's definitions and channel status"),
    codeBlock(`mkdir -p exports\ndmpmqcfg -m QM1 -a > exports/QM1.mqsc\necho '${lake.status_command}' | runmqsc QM1 > exports/QM1.status.txt`),
    h("h2", {}, "2. Ingest the files"),
    codeBlock(command("ingest", "exports", "--snapshot", "today")),
    h("p.muted", {}, "If the queue managers have the REST API, ", h("code", {}, "clwl collect"), " does both steps."),
    h("h2", {}, "Or look at a sample cluster first"),
    codeBlock("clwl demo --tutorial build/tutorial\nclwl serve --lake build/tutorial/three-days"));
  return { body, command: command("snapshots") };
}

/** A snapshot's time defaults to that of its ingest, so its status can be older but not newer. */
function drawAge() {
  const snapshot = shownSnapshot;
  const head = lake.snapshots?.find((x) => x.snapshot_id === snapshot);
  if (!head) return fill(byId("age"));
  const { total, with_status: known } = use("estate", { snapshot }).data ?? {};
  const minutes = servesFiles() ? NaN : (Date.now() - Date.parse(head.valid_from)) / 60_000;
  const age = minutes >= 1 ? `at least ${duration(minutes)} old` : minutes > -1 ? "just ingested" : "of unknown age";
  const text = known === 0 ? "No channel status" : `${known ? "Status" : "Snapshot"} ${age}${known < total ? `, for ${count(known)} of ${count(total)}` : ""}`;
  fill(byId("age"), h(`span.tag.${known < total || servesFiles() ? "unknown" : minutes > FRESH_MINUTES ? "warn" : "idle"}`, { title: time(head.valid_from) }, text));
}

function drawHeader(now, snapshot) {
  fill(byId("tabs"), snapshot && Object.entries(VIEWS).map(([view, label]) => {
    const tab = link({ ...NO_SELECTION, view }, label);
    if (view === now.view) tab.setAttribute("aria-current", "page");
    return tab;
  }));
  byId("search").hidden = byId("picker").hidden = !snapshot;
  const picker = byId("snapshot");
  if (picker.dataset.version !== lake.version) {
    const describe = (x) => [x.snapshot_id, x.status !== "VALID" && x.status?.toLowerCase(), time(x.valid_from)].filter(Boolean).join(" · ");
    fill(picker, h("option", { value: "" }, `${lake.latest} (latest)`), lake.snapshots.toReversed().map((x) => h("option", { value: x.snapshot_id }, describe(x))));
    picker.dataset.version = lake.version;
  }
  const isChosen = snapshot === now.snapshot;
  picker.options[0].text = isChosen || snapshot === lake.latest ? `${lake.latest} (latest)` : `${snapshot} (the period's last)`;
  picker.value = isChosen ? snapshot : "";
}

function banner(now, snapshot) {
  if (lake.error) return lake.error;
  const head = lake.snapshots.find((x) => x.snapshot_id === snapshot);
  if (head?.status === "QUARANTINED") {
    return [`Snapshot ${snapshot} failed a gate, so routing does not use it. `, link({ view: "findings" }, "See why"), " or ", link({ view: "changes" }, "see what changed"), "."];
  }
  const skipped = lake.skipped_snapshots.at(-1);
  if (skipped && snapshot === skipped.used) {
    return [`You are viewing snapshot ${snapshot}. The newer snapshot ${skipped.snapshot_id} is quarantined, because ${skipped.reason}. `, link({ view: "findings", snapshot: skipped.snapshot_id }, "See why"), "."];
  }
  if (now.snapshot && hasPeriod(now) && now.view !== "changes" && !wasInForce(snapshot, now)) {
    return [`Snapshot ${snapshot} was not in force in the selected period. `, link({ snapshot: "" }, "Use the period's last snapshot"), "."];
  }
  return now.snapshot === snapshot && snapshot !== lake.latest && now.view !== "changes" && !hasPeriod(now) && [`This is not the latest snapshot. `, link({ view: "changes" }, "See what changed"), " or ", link({ snapshot: "", as_of: "", base: "", cause: "" }, "return to the latest"), "."];
}

/** The first page and the traffic state their period themselves. */
function periodBanner(now, snapshot) {
  if (hasPeriod(now) && now.view && now.view !== "traffic") return ` This page is about snapshot ${snapshot}. Its counts are estimates for all traffic, not only that of the selected period.`;
  const isSelected = !now.view && (now.since || now.until);
  if (!(isSelected || lake.period) || showsPeriod(now, snapshot) || now.view === "traffic") return null;
  return [` Only the messages that were put ${periodText(isSelected ? now : lake.period)} are counted. `, isSelected && link({ since: "", until: "" }, "Count all")];
}

const linkBanner = (now) => !now.until && now.as_of && now.as_of !== lake.as_of &&
  [` This link shows the messages and snapshots until ${time(now.as_of)}. `, link({ as_of: "" }, "Include the later ones"), "."];

const changesBanner = (now) => now.view && now.change.length > 0 &&
  [" This page shows the estate before your changes. ", link({ view: "" }, "See their effect"), " or ", link({ change: [] }, "remove them"), "."];

function draw() {
  if (!lake.version) return fill(byId("banner"), lake.error);
  const now = state();
  const snapshot = lake.latest && currentSnapshot(now);
  const pages = new Map([
    ["findings", () => findingsPage(snapshot)],
    ["diagnose", () => evidencePage(snapshot)],
    ["review", () => reviewPage(snapshot)],
    ["traffic", () => trafficPage(now)],
    ["changes", () => diffPage(now, snapshot)],
  ]);
  const page = snapshot ? pages.get(now.view)?.() : emptyLake();
  drawHeader(now, snapshot);
  shownSnapshot = snapshot;
  drawAge();
  fill(byId("banner"), banner(now, snapshot), periodBanner(now, snapshot), linkBanner(now), changesBanner(now));
  byId("explore").hidden = Boolean(page);
  byId("page").hidden = !page;
  byId("lookup").hidden = !(snapshot && now.view === "traffic" && lake.has_outcomes);
  byId("script").hidden = !(snapshot && now.view === "review");
  byId("evidence").hidden = !(snapshot && now.view === "diagnose");
  fill(byId("content"), page?.body);
  const line = page ? sweepCommand(now) || page.command : drawExplore(now, snapshot);
  const shared = new URL(href(pinned(now)), location).href;
  fill(byId("footer"), h("code", { title: line }, line), copyButton("Copy command", line), copyButton("Copy link", shared));
  const main = answerPart();
  document.title = `${main.querySelector(":not([hidden]) > h1")?.textContent ?? "Explorer"} · clwl`;
  const answer = main.querySelector("[data-announce]")?.textContent ?? "";
  if (byId("announcer").textContent !== answer) fill(byId("announcer"), answer);
}

function navigated(event) {
  const now = state();
  for (const name of ["from", "type", "object", "object_qmgr"]) byId("put").elements[name].value = now[name];
  byId("put").elements.from.value ||= now.qmgr;
  byId("lookup").elements.message.value = now.message;
  fill(byId("mistake"));
  for (const part of [byId("panel"), byId("page"), document.querySelector("main")]) part.scrollTop = 0;
  draw();
  // The keyboard continues in the answer, unless the user is working in a form or on the map.
  if (event && !document.activeElement.closest("#tray, #picker, #canvas button, #content select")) focusAnswer();
}

const answerPart = () => ["page", "period", "panel"].map(byId).find((part) => !part.hidden);

function focusAnswer() {
  (document.querySelector(".paste:not([hidden]) textarea") ?? answerPart()).focus();
}

function startTheme() {
  const root = document.documentElement;
  root.style.colorScheme = localStorage.getItem("theme") ?? "";
  byId("theme").addEventListener("click", () => {
    const isDark = root.style.colorScheme ? root.style.colorScheme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    localStorage.setItem("theme", (root.style.colorScheme = isDark ? "light" : "dark"));
  });
}

onSubmit(byId("put"), (put) =>
  go({ ...NO_SELECTION, ...put, estimate: hasPeriod(state()) && "1", from: put.from.trim(), object: put.type ? put.object : put.object.trim(), object_qmgr: put.object_qmgr.trim() }));
onSubmit(byId("lookup"), ({ message }) => go({ ...NO_SELECTION, view: "traffic", message: message.trim() }));
// A change is checked first, so that a mistyped one stays in its field.
onSubmit(byId("change"), ({ mqsc }) => {
  const now = state();
  fill(byId("mistake"), h("p.loading", {}, "Checking the change…"));
  get("what-if/check", { change: [...now.change, mqsc], snapshot: currentSnapshot(now) }).then(() => {
    if (String(state().change) !== String(now.change)) return; // Enter was pressed twice
    byId("change").reset();
    addChange(mqsc);
  }, (error) => fill(byId("mistake"), h("div", { role: "alert" }, notice("error", error.message))));
});
byId("undo").addEventListener("click", () => setChanges(state().change.slice(0, -1)));
byId("snapshot").addEventListener("change", (event) => go({ snapshot: event.target.value, base: "", cause: "" }));
byId("skip").addEventListener("click", focusAnswer);
byId("skip-to-map").addEventListener("click", () => byId("map").querySelector("[tabindex='0']")?.focus());
setInterval(drawAge, 30_000);
addEventListener("popstate", navigated);
addEventListener("redraw", draw);
addEventListener("resize", () => byId("timeline").hidden || redraw());
addEventListener("dragover", (event) => event.dataTransfer.types.includes("Files") && event.preventDefault());
addEventListener("drop", (event) => {
  const files = [...event.dataTransfer.files];
  if (!files.length) return;
  event.preventDefault();
  (state().view === "review" ? dropScript : dropEvidence)(files);
});
startTheme();
startEvidence();
startReview();
startSearch();
navigated();
watchLake();
