// Lint and gate findings: all of them as a page, or those of some objects in the side panel.

import { use } from "./api.js";
import { h } from "./dom.js";
import { worstCause } from "./problems.js";
import { count, counted } from "./text.js";
import { channelLink, column, command, firstRows, loaded, notice, objectLink, qmgrLink, section, servesFiles } from "./widgets.js";

const COLUMNS = ["severity", "gate", "qmgr", "channel", "queue", "topic", "cluster", "detail", "title", "remedy"].map((x) => column(x, x));

/** One row per finding that passes the test, together with its gate's texts. */
function findingsOn(findings, test) {
  return (findings?.gates ?? []).flatMap((gate) => gate.rows.filter(test).map((row) => ({ ...gate, ...row })));
}

function objectLine(row) {
  const names = [row.queue && objectLink(row.queue), row.channel && channelLink(row.channel), row.topic, row.qmgr && qmgrLink(row.qmgr)].filter(Boolean);
  const parts = names.length ? names : [row.cluster].filter(Boolean);
  return h("li", {}, parts.map((x, at) => [at > 0 && (at === parts.length - 1 && row.qmgr ? " on " : ", "), x]), parts.length > 0 && row.detail && ": ", row.detail);
}

function card(gate, rows) {
  return h(`article.finding.${gate.severity}`, {},
    h("h3", {}, h(`span.tag.${gate.severity === "error" ? "stopped" : "retrying"}`, {}, gate.severity === "error" ? "error" : "warning"), ` ${gate.gate}`),
    gate.error && h("p", {}, `This check could not run: ${gate.error}`),
    firstRows(gate.gate, rows, 4, (shown) => h("ul", {}, shown.map(objectLine))),
    gate.failing > gate.rows.length && h("p.muted", {}, `Only the first ${count(gate.rows.length)} of ${count(gate.failing)} findings were kept.`),
    h("p.muted", {}, h("strong", {}, "Expected: "), `${gate.title} ${gate.why}`),
    h("p.muted", {}, h("strong", {}, "Fix: "), gate.remedy));
}

export function findingsPanel(snapshot, test) {
  const findings = use("findings", { snapshot }).data;
  const rows = findingsOn(findings, test);
  const gates = (findings?.gates ?? []).filter((x) => x.rows.some(test));
  return rows.length > 0 && section("Findings", COLUMNS, rows, gates.map((x) => card(x, x.rows.filter(test))));
}

export function findingsPage(snapshot) {
  const body = loaded(use("findings", { snapshot }), (findings) => {
    const failed = (severity) => findings.gates.filter((x) => x.severity === severity).length;
    return [
      h("h1", {}, `Snapshot ${snapshot} has ${counted(failed("error"), "error")} and ${counted(failed("warn"), "warning")}`),
      !findings.is_validated && notice("info", "This snapshot has not been validated, so only lint findings are shown. To run all gates", servesFiles() ? ", first create a lake: " : ": ", h("code", {}, command("validate", "--snapshot", snapshot))),
      worstCause(snapshot),
      section("Findings", COLUMNS, findingsOn(findings, () => true), h("div.cards", {}, findings.gates.map((x) => card(x, x.rows)))),
    ];
  });
  return { body, command: command("lint", "--snapshot", snapshot) };
}
