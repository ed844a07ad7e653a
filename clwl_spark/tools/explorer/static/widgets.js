// Small parts that several views share.

import { forgetErrors, lake } from "./api.js";
import { h, roving } from "./dom.js";
import { NO_SELECTION, SAVED, go, href, period, redraw, selectPut, selectQmgr, state } from "./state.js";
import { capitalised, count, csv, fieldTime, shellWord } from "./text.js";

export const DISPOSITIONS = {
  delivered: "delivered", no_reader: "not read", refused: "refused", waiting: "waiting", dead_lettered: "dead-lettered",
  blocking: "blocking a channel", discarded: "discarded", no_subscriber: "no subscriber", looping: "looping", unknown: "unknown",
};

/** A link to another view. A report has no other views, so there it is only text. */
export function link(update, ...children) {
  if (SAVED) return h("span", {}, children);
  const onclick = (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    go(update);
  };
  return h("a", { href: href(update), onclick }, children);
}

export const qmgrLink = (name) => link(selectQmgr(name), name);
export const channelLink = (channel) => link({ ...NO_SELECTION, channel }, channel);
export const objectLink = (name, type) => link(selectPut({ object_name: name, object_type: type }), name);
export const putText = (put) => `${put.object_name === "*" ? "any queue" : put.object_name ?? "an unknown queue"}${put.object_qmgr ? ` at ${put.object_qmgr}` : ""}`;
export const reasonText = (code) => `${code} ${lake.reasons[code] ?? ""}`.trim();

/** The CSS class of a channel status, from the tier that the server gives it. */
function health(status) {
  if (!status) return "unknown";
  if (status === "INACTIVE") return "idle";
  return ["running", "starting", "retrying"][lake.tiers[status] - 1] ?? "stopped";
}
export const tag = (kind, text) => h(`span.tag.${kind}`, {}, text);
export const statusTag = (status) => tag(health(status), status ?? "no status");
export const labelled = (label, text) => text && h("p", {}, h("strong", {}, `${label}: `), text);

/** A document's verdict. An `ok` that rests on missing input, or has a reservation, is not green. */
export function verdict({ verdict: word, verdict_text: text, assumption }, hasReservation = false, when = "") {
  // No snapshot can list dynamic queues, so that assumption is no gap in the input. Any other comes before it.
  const hasGap = assumption && !assumption.startsWith("The dynamic queues");
  return h(`div.verdict.${word !== "ok" ? word : hasGap ? "unknown" : hasReservation ? "warn" : "ok"}`, { "data-announce": "" },
    h("strong", {}, word.toUpperCase(), when), " ", h("p", {}, capitalised(text), assumption && ` ${assumption}`));
}

const disclosed = new Map();

/** A part that opens on demand, and stays open when the page is redrawn. */
export function disclosure(key, isOpenAtFirst, summary, ...body) {
  const onclick = () => disclosed.set(key, !details.open);
  const details = h("details", { open: (disclosed.get(key) ?? isOpenAtFirst) && "" }, h("summary", { onclick }, summary), h("div", {}, body));
  return details;
}

const forms = new Map();

/** A form that outlives redraws, so that typing is not lost when a document arrives. It is built again when the `values` that it shows change. */
export function keptForm(name, values, build) {
  const key = JSON.stringify(values);
  if (forms.get(name)?.key !== key) forms.set(name, { key, form: build() });
  return forms.get(name).form;
}

/** Set apart what a page with changes cannot show for the changed estate. */
export const beforeChanges = (...body) => body.flat(Infinity).some(Boolean) &&
  h("section.unchanged", { "aria-label": "Before your changes" }, h("p.as-of", {}, "Before your changes"), body);

/** A highlighted message. The kind is a state, such as harm, warn or unknown. */
export const notice = (kind, ...children) => h(`div.notice.${kind}`, {}, children);

/** Draw a document of `use`, or its error, or a placeholder. */
export function loaded(entry, draw, waiting = "Working…") {
  if (entry.data) return draw(entry.data);
  if (!entry.error) return h("p.loading", { "aria-busy": "true" }, waiting);
  if (SAVED) return h("p.hint", {}, entry.error);
  const retry = () => {
    forgetErrors();
    redraw();
  };
  return h("div.notice.error", { role: "alert" }, h("p", {}, entry.error), h("button.small", { onclick: retry }, "Try again"));
}

export function copyButton(label, text) {
  const onclick = async ({ currentTarget: button }) => {
    // The clipboard API exists only on localhost and over HTTPS.
    if (!navigator.clipboard) return void prompt("Copy this text", text);
    await navigator.clipboard.writeText(text);
    button.textContent = "Copied";
    setTimeout(() => (button.textContent = label), 1200);
  };
  return h("button.small", { onclick }, label);
}

export const servesFiles = () => lake.arguments.includes("--files");

const READING_FILES = ["trace", "what-if", "lint", "review", "diagnose"];

/** A clwl command about the same lake or files, quoted for a POSIX shell. */
export function command(name, ...words) {
  let source = lake.arguments;
  if (servesFiles()) {
    // The other commands need a lake, so offer the one that creates it.
    if (!READING_FILES.includes(name)) return ["clwl", "ingest", ...source.filter((x) => x !== "--files"), "--lake", "lake", "--snapshot", "today"].map(shellWord).join(" ");
    // Files have no snapshot name, and two commands take them as operands.
    words = name === "review" ? words.slice(1) : words.filter((x, at) => x !== "--snapshot" && words[at - 1] !== "--snapshot");
    if (["review", "diagnose"].includes(name)) source = source.filter((x) => x !== "--files");
  }
  return ["clwl", name, ...source, ...words].map(shellWord).join(" ");
}

/** The options for the selected period, or else for that of `clwl serve`. */
export const periodOptions = () => Object.entries(period()).map(([name, x]) => [`--${name}`, x || lake.period?.[name]]).filter(([, x]) => x).flat();

/** Positional arguments of a command, protected from being read as options. */
export const operands = (...words) => (words.some((x) => x.startsWith("-")) ? ["--", ...words] : words);

export const codeBlock = (text) => h("div.code", {}, h("pre", {}, text), copyButton("Copy", text));

export function download(name, text) {
  const url = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  h("a", { href: url, download: name }).click();
  URL.revokeObjectURL(url);
}

/** Each column is {name, value(row)}. The file is named after its title, the selection and the period. */
export function downloadCsv(title, columns, rows) {
  const cells = [columns.map((x) => x.name), ...rows.map((row) => columns.map((x) => x.value(row)))];
  const now = state();
  const name = [title, now.from, now.object, now.channel, now.qmgr, now.cluster, now.code, fieldTime(now.since), fieldTime(now.until)].filter(Boolean).join(" ");
  // Excel needs the byte order mark to read UTF-8.
  download(`${name.toLowerCase().replace(/\W+/g, "-")}.csv`, `\ufeff${csv(cells)}`);
}

function downloadable(title, onclick, ...body) {
  const button = onclick && h("button.quiet.csv", { onclick, "aria-label": `Download CSV: ${title}` }, "CSV");
  return h("section", { "aria-label": title }, h("h2", {}, title), body, button);
}

/** A section with a CSV download of its rows. */
export const section = (title, columns, rows, ...body) => downloadable(title, rows.length > 0 && (() => downloadCsv(title, columns, rows)), body);

/** A column for `section` and `table`. `value` is a key or a function, and `draw` builds the cell. */
export function column(name, value, draw) {
  return { name, value: typeof value === "string" ? (row) => row[value] : value, draw };
}
export function numberColumn(name, value, format = count) {
  const plain = column(name, value);
  return { ...plain, isNumber: true, draw: (row) => (plain.value(row) == null ? "" : format(plain.value(row))) };
}
export const qmgrColumn = (name, key) => column(name, key, (row) => row[key] && qmgrLink(row[key]));
export const channelColumn = column("Channel", "channel", (row) => channelLink(row.channel));
export const statusColumn = column("Status", "status", (x) => [statusTag(x.status), x.backlog > 0 && h("p.muted", {}, `${count(x.backlog)} waiting`)]);
export const putColumns = (update = () => ({})) => [
  column("From", "qmgr"),
  column("To", putText, (row) => link({ ...selectPut(row), ...update(row) }, putText(row))),
];

/** The titles of the lists that show all of their rows. */
export const expanded = new Set();

/** Draw the first rows, and a button that shows the rest. */
export function firstRows(title, rows, most, draw) {
  const shown = expanded.has(title) ? rows : rows.slice(0, most);
  const onclick = () => {
    expanded.add(title);
    redraw();
  };
  return [draw(shown), shown.length < rows.length && h("button.quiet", { onclick }, `Show all ${count(rows.length)}`)];
}

/** A titled table, or nothing if there are no rows. `action` adds a last cell that the CSV omits. */
export function table(title, columns, rows, { most = 8, action, note, name = title, onDownload = () => downloadCsv(title, columns, rows) } = {}) {
  if (!rows.length) return null;
  const kind = (x) => (x.isNumber ? ".number" : "");
  const cell = (x, row) => h(`td${kind(x)}${/^\S{1,16}$/.test(x.value(row)) ? ".short" : ""}`, { "data-column": x.name }, x.draw ? x.draw(row) : String(x.value(row) ?? ""));
  const line = (row) => h("tr", {}, columns.map((x) => cell(x, row)), action && h("td.number", {}, action(row)));
  const head = h("tr", {}, columns.map((x) => h(`th${kind(x)}`, { scope: "col" }, x.name)), action && h("td"));
  const draw = (shown) => roving(h("table", {}, h("thead", {}, head), h("tbody", {}, shown.map(line))));
  const whole = downloadable(title, onDownload, note && h("p.muted", {}, note), firstRows(name, rows, most, draw));
  whole.ariaLabel = name;
  return whole;
}

export const bar = (share, kind = "") => h(`span.bar.${kind}`, {}, h("i", { style: { width: `${100 * Math.min(share, 1)}%` } }));

export const figure = (label, value, kind = "") => h(`div.figure.${kind}`, {}, h("strong", {}, value), h("span", {}, label));
