// Diagnose pasted or dropped evidence together with the estate, and explain one code.

import { currentSnapshot, post, use } from "./api.js";
import { useFlows } from "./canvas.js";
import { byId, fill, h, onSubmit } from "./dom.js";
import { result } from "./flows.js";
import { causeList, foldedFindings } from "./problems.js";
import { causesOf, routedOrEstimated } from "./routed.js";
import { NO_SELECTION, go, redraw, state } from "./state.js";
import { counted } from "./text.js";
import { command, labelled, link, loaded, notice, verdict } from "./widgets.js";

const MOST_BYTES = 20 * 2 ** 20; // Base64 and JSON then stay within the server's limit

/** The last diagnosis and the chosen files. Logs and message bodies stay out of the URL and of storage. */
let last = null;
let files = [];

const encoded = (blob) => new Promise((resolve, reject) => {
  const reader = Object.assign(new FileReader(), {
    onload: () => resolve(reader.result.split("base64,")[1] ?? ""),
    onerror: () => reject(new Error(`${blob.name} cannot be read; for a folder, choose its files or a zip of it`)),
  });
  reader.readAsDataURL(blob);
});

async function diagnose({ text, qmgr }) {
  const all = [...(text.trim() ? [new File([text], "pasted text")] : []), ...files];
  if (!all.length) throw new Error("paste some text or choose a file first");
  if (all.reduce((sum, x) => sum + x.size, 0) > MOST_BYTES) throw new Error("the evidence is larger than 20 MiB; compress it, or use clwl diagnose");
  const uploads = await Promise.all(all.map(async (x) => ({ name: x.name, content: await encoded(x) })));
  // A copy of a file would count its dead letters twice.
  const distinct = uploads.filter((upload) => upload === uploads.find((other) => other.content === upload.content));
  return post("diagnose", { files: distinct, qmgr: qmgr.trim(), snapshot: currentSnapshot(state()) });
}

function answer(diagnosis) {
  const place = (x) => `${x.file}${x.line ? `:${x.line}` : ""}: ${x.text}`;
  const own = diagnosis.causes.filter((x) => x.in_upload);
  const minor = diagnosis.minor_in_logs;
  return [
    diagnosis.damaged.map((x) => notice("unknown", labelled("Not read", place(x)))),
    diagnosis.skipped.map((x) => notice("info", labelled("Skipped", place(x)))),
    causeList("Causes in your evidence", own, { opensFirst: true }),
    causeList("Failures in your evidence that are over, or may be", minor, { opensFirst: !own.length, most: 5 }),
    !own.length && !minor.length && h("p.lead", {}, "Your evidence adds no cause to those of the snapshot."),
    h("section", {}, h("h2", {}, "The whole estate, with your evidence"), verdict(diagnosis, diagnosis.causes.length > 0)),
    foldedFindings({ ...diagnosis, folded: diagnosis.folded.filter((x) => x.count > minor.filter((y) => y.impact === x.impact).length) }),
    causeList("Other causes in the estate", diagnosis.causes.filter((x) => !x.in_upload), { most: 5 }),
    h("p.source", {}, diagnosis.examined.text),
  ];
}

export function evidencePage(snapshot) {
  let body = h("p.hint", {}, "The diagnosis compares your evidence with this snapshot's definitions and status, and names the cause and its fix.");
  if (last?.snapshot === snapshot) body = last.error ? h("div.notice.error", { role: "alert" }, last.error) : loaded(last, answer, "Reading the evidence…");
  return { body, command: command("diagnose", "--snapshot", snapshot, "evidence") };
}

function choose(chosen) {
  [files, last] = [chosen, null];
  byId("evidence").elements.files.value = "";
  fill(byId("chosen"), files.map((x) => h("li", {}, h("code", {}, x.name),
    h("button.quiet", { type: "button", "aria-label": `Remove ${x.name}`, onclick: () => choose(files.filter((y) => y !== x)) }, "✕"))));
  redraw();
}

function add(chosen) {
  const isNew = (file) => !files.some((other) => ["name", "size", "lastModified"].every((key) => other[key] === file[key]));
  choose([...files, ...chosen.filter(isNew)]);
  byId("evidence").requestSubmit();
}

export function dropEvidence(dropped) {
  if (state().view !== "diagnose") go({ ...NO_SELECTION, view: "diagnose" });
  add(dropped);
}

export function startEvidence() {
  const form = byId("evidence");
  onSubmit(form, async (fields) => {
    const own = (last = { snapshot: currentSnapshot(state()) });
    redraw();
    Object.assign(own, await diagnose(fields).then((data) => ({ data }), (x) => ({ error: x.message })));
    redraw();
  });
  // A verdict must not stay next to evidence that it is not about.
  form.addEventListener("input", ({ target }) => (target.type === "file" ? add([...target.files]) : choose(files)));
}

/** Return the side panel for a reason code or a log message's ID, and its selection on the map. */
export function codePanel(now, snapshot) {
  const entry = use("code", { name: now.code });
  const reason = entry.data?.reason;
  const selection = reason ? { kind: "reason", name: String(reason), title: `that fail with ${reason}` } : {};
  const failing = (flows) => h("p.lead", { "data-announce": "" }, flows.flow_count
    ? `${counted(flows.flow_count, "flow")} in this snapshot can fail with it: ${flows.totals.filter((x) => x.state === "harm").map((x) => `${counted(x.amount, flows.unit)} ${result(x)}`).join(", ") || "see the map"}.`
    : "No known put fails with it in this snapshot. Your application may make a call that the snapshot does not show.");
  const panel = loaded(entry, (code) => [
    h("h1", {}, h("span.muted", {}, reason ? "Reason " : "Message "), code.title),
    h("p.lead", {}, code.meaning),
    h("div.lead", {}, labelled("Usual fix", code.fix)),
    reason && [
      routedOrEstimated(now, snapshot, selection, "Estimate which puts can fail with it", () => loaded(useFlows(now, snapshot, selection), failing)),
      causesOf(now, snapshot, selection, (x) => new RegExp(`\\b${reason}\\b`).test(x.summary)),
    ],
    notice("info", h("p", {}, "To find the cause, ", link({ ...NO_SELECTION, view: "diagnose" }, `paste the ${reason ? "application's error" : "log"}`), ".")),
  ]);
  return [panel, selection];
}
