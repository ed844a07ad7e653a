// Format numbers, and quote names for the places they are pasted into.

import { state } from "./state.js";
import { parseTime, toLocal, zone } from "./zone.js";

function clock(iso) {
  const local = toLocal(Date.parse(iso));
  return Number.isNaN(local) ? iso : new Date(local).toISOString().slice(0, 19).replace("T", " ");
}

export const count = (n) => n.toLocaleString("en", { maximumFractionDigits: n < 10 ? 1 : 0 });
export const counted = (n, noun) => `${count(n)} ${noun}${count(n) === "1" ? "" : "s"}`;
/** A little is not rounded to none, nor nearly all to all. */
export const percent = (share) => (share > 1e-6 && share < 0.0005 ? "<0.1%" : share >= 0.9995 && share < 1 - 1e-6 ? ">99.9%" : `${+(100 * share).toFixed(1)}%`);
export const time = (iso) => (iso ? `${clock(iso)} ${zone}` : "");
/** The text of a time's field, which is printed like the page's other times. */
export const fieldTime = (parameter) => (/T[\d:]+Z$/.test(parameter) ? clock(parameter).replace(/( 00:00)?:00$/, "") : parameter);
/** Start a clause with a capital, unless its first word could be a name. */
export const capitalised = (text) => text.replace(/^(?:all|cannot|channel|every|in|messages|no|nothing|on|some|the|there|this) /, (x) => x[0].toUpperCase() + x.slice(1));

/** State a document's `period`. The end that a link has added is not a selected one. */
export function periodText({ since, until: limit, first_put: first, last_put: last }) {
  const until = !state().until && parseTime(limit) === parseTime(state().as_of) ? "" : limit;
  const short = (value) => (value.includes("T") ? clock(value).replace(/:00$/, "") : value);
  const [start, end] = [since, until].map((x) => toLocal(parseTime(x)));
  if (start % 864e5 === 0 && end - start === 864e5) return `on ${new Date(start).toUTCString().slice(0, 3)} ${new Date(start).toISOString().slice(0, 10)} (${zone})`;
  if (since || until) return `${[since && `from ${short(since)}`, until && `until ${short(until)}`].filter(Boolean).join(" ")} ${zone}`;
  return first ? `from ${short(first).slice(0, 16)} to ${short(last).slice(0, 16)} ${zone}` : "";
}

export const dayText = (ms) => new Date(toLocal(ms)).toUTCString().slice(0, 11).replace(",", "").replace(/\b0/, "");

/** A finding's time, such as "Tue 3 Nov, 09:00 to 11:00". Either limit can be missing. */
export function spanText({ since, until }) {
  const [start, end] = [since, until].map((limit) => limit && [dayText(Date.parse(limit)), clock(limit).slice(11, 16)]);
  if (!start) return end ? `Until ${end.join(", ")}` : "At any time";
  if (!end) return `From ${start.join(", ")}`;
  if (String(start) === String(end)) return start.join(", ");
  return `${start.join(", ")} to ${start[0] === end[0] ? end[1] : end.join(", ")}`;
}

export function duration(minutes, round = Math.floor) {
  const [size, unit] = minutes >= 2880 ? [1440, "day"] : minutes >= 120 ? [60, "hour"] : [1, "minute"];
  return counted(round(minutes / size), unit);
}

export function shellWord(word) {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'"'"'`)}'`;
}

function csvCell(value) {
  if (typeof value === "number") return String(value);
  // A spreadsheet would run text that starts like a formula.
  const text = String(value ?? "").replace(/^(?=[\t\r]|\s*[=+\-@＝＋－＠])/, "'");
  return `"${text.replaceAll('"', '""')}"`;
}

export const csv = (rows) => rows.map((row) => `${row.map(csvCell).join(",")}\r\n`).join("");
