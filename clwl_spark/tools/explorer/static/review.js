// The review of a pasted script, or of the difference between two snapshots.

import { currentSnapshot, get, post } from "./api.js";
import { byId, h, onSubmit } from "./dom.js";
import { redraw, state } from "./state.js";
import { capitalised, count, counted } from "./text.js";
import { codeBlock, column, command, disclosure, download, firstRows, labelled, loaded, notice, putColumns, section, table, tag, verdict } from "./widgets.js";

const KINDS = {
  stopped: "stops arriving", channel: "may not start", shifted: "shares shift", single_point: "single point of failure",
  rejected: "command rejected", reset: "attributes reset", order: "order matters",
};
const COLUMNS = ["verdict", "kind", "text", "fix", "messages"].map((x) => column(x, x));

/** The last review. A script can hold passwords, so it is kept out of the URL and of storage. */
let last = null;

const commandLine = (x) => h("li", {}, x.difference || h("code", {}, x.command), h("span.muted", {}, x.qmgr && ` on ${x.qmgr}`, x.line > 0 && `, line ${x.line}`));

function card(finding, at, linksTo) {
  const tone = finding.verdict !== "ok" ? finding.verdict : { repaired: "ok", shifted: "idle", not_checked: "unknown" }[finding.kind] ?? "warn";
  const size = [finding.messages > 0 && counted(finding.messages, "message"), finding.flows.length > 0 && counted(finding.flows.length, "flow")];
  return h(`li.card.${tone}`, {}, disclosure(finding.text, at === 0,
    [h("span", {}, capitalised(finding.text)), h("span.facts", {}, tag(tone, KINDS[finding.kind] ?? finding.kind.replace("_", " ")), size.filter(Boolean).join(" · "))],
    firstRows(finding.text, finding.causes, 4, (shown) => h("ul.plain", {}, shown.map(commandLine))),
    labelled("Path", finding.path.join(" → ")),
    labelled("Fix", finding.fix),
    labelled("Key", finding.accept.join(" ")),
    finding.safe_order.length > 0 && [h("p", {}, "A safe order:"), h("ol.plain", {}, finding.safe_order.map(commandLine))],
    table("Flows", putColumns(() => linksTo), finding.flows, { most: 3, name: `Flows of effect ${at + 1}`, note: linksTo.snapshot ? "" : "A link shows the path before this change." })));
}

function backOut({ scripts, limits, verified }) {
  const files = Object.entries(scripts);
  return h("section", { "aria-label": "Back-out" }, h("h2", {}, "Back-out"),
    verified
      ? h("p.muted", {}, files.length ? "In a simulation, it restored the original definitions." : "There are no definitions to restore.")
      : notice("warn", "This back-out is not verified."),
    limits.map((x) => notice("warn", x)),
    files.map(([qmgr, text]) => [h("p.lead", {}, `On ${qmgr}`), codeBlock(text.trim())]));
}

/** Draw a review. `linksTo` is merged into the links to its flows. */
export function reviewPanel(review, linksTo = {}) {
  const { findings } = review;
  return [
    verdict(review, findings.some((x) => !["shifted", "repaired"].includes(x.kind))),
    review.back_out && h("div.downloads", {}, Object.entries(review.back_out.scripts).map(([qmgr, text]) =>
      h("button", { onclick: () => download(`back-out-${qmgr}.mqsc`, text) }, `Download the ${review.back_out.verified ? "" : "incomplete "}back-out for ${qmgr}`))),
    findings.length > 0 && section("Effects", COLUMNS, findings, firstRows("Effects", findings, 10, (shown) => h("ol.plain", {}, shown.map((x, at) => card(x, at, linksTo))))),
    review.back_out && backOut(review.back_out),
    h("p.source", {}, `Compared ${counted(review.flows_compared, "flow")}, of which ${count(review.flows_changed)} changed. `,
      review.old_problems > 0 && `The verdict leaves out ${counted(review.old_problems, "earlier problem")}. `, review.notes.join(" ")),
  ];
}

export function reviewPage(snapshot) {
  let body = h("p.hint", {}, `The review applies the script to snapshot ${snapshot}. It shows which messages would stop arriving, which commands MQ would reject, and the MQSC that undoes the change.`);
  if (last?.snapshot === snapshot) body = last.error ? h("div.notice.error", { role: "alert" }, last.error) : [h("h3", {}, `Applied to snapshot ${snapshot}`), loaded(last, reviewPanel)];
  const observer = last?.qmgr ? ["--observer", last.qmgr] : [];
  return { body, command: command("review", snapshot, "--script", "change.mqsc", ...observer, "--back-out", "back-out") };
}

async function readScript(files, snapshot) {
  if (files.length > 1) throw new Error("drop one script at a time. To review several together, use clwl review");
  const [file] = files;
  const text = await file.text().catch(() => Promise.reject(new Error(`${file.name} cannot be read`)));
  // As for clwl review, a script can be named after its queue manager.
  const stem = file.name.replace(/\.[^.]*$/, "");
  const { matches } = await get("search", { text: stem, kind: "qmgr", snapshot });
  return { text, qmgr: matches.find((match) => match.name === stem)?.name };
}

export async function dropScript(files) {
  const { elements } = byId("script");
  const snapshot = currentSnapshot(state());
  try {
    const { text, qmgr = elements.qmgr.value } = await readScript(files, snapshot);
    elements.text.value = text;
    elements.qmgr.value = qmgr;
    last = null;
    byId("script").requestSubmit();
  } catch (error) {
    last = { snapshot, error: error.message };
  }
  redraw();
}

export function startReview() {
  const form = byId("script");
  onSubmit(form, async ({ text, qmgr }) => {
    const own = (last = { qmgr: qmgr.trim(), snapshot: currentSnapshot(state()) });
    redraw();
    Object.assign(own, await post("review", { ...own, text }).then((data) => ({ data }), (x) => ({ error: x.message })));
    redraw();
  });
  // A verdict must not stay next to a script that it is not about.
  form.addEventListener("input", () => {
    last = null;
    redraw();
  });
}
