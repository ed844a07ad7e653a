// The lake's time zone. A local time is what its clocks show, in milliseconds as if that were UTC.

const DAY = 864e5;
const UNITS = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: DAY };
const AGE_PART = /(\d{1,6})(ms|s|m|h|d)/g;
export let zone = "UTC";
let offsets = null;

export function useZone(name) {
  if (!name || name === zone) return;
  zone = name;
  offsets = new Intl.DateTimeFormat("en", { timeZone: name, timeZoneName: "longOffset" });
}

function offsetAt(ms) {
  if (!offsets || Number.isNaN(ms)) return 0;
  const [, sign, hours = 0, minutes = 0] = offsets.format(ms).match(/GMT(?:([+-])(\d\d):(\d\d))?/);
  return (sign === "-" ? -6e4 : 6e4) * (60 * hours + +minutes);
}

export const toLocal = (ms) => ms + offsetAt(ms);

/** The first instant of a local time. One that the clocks skip is moved forward. */
export function fromLocal(local) {
  const [before, after] = [local - offsetAt(local - DAY), local - offsetAt(local + DAY)];
  return toLocal(before) !== local && toLocal(after) === local ? after : before;
}

export const iso = (ms) => new Date(ms).toISOString().replace(".000", "");

const CLOCK = /^\d?\d:\d\d(:\d\d)?$/;

/** The length of a duration such as 1h30m. Anything else is NaN. */
const parseDuration = (text) => (text && !text.replace(AGE_PART, "") ? [...text.matchAll(AGE_PART)].reduce((ms, [, size, unit]) => ms + size * UNITS[unit], 0) : NaN);

/** Parse a date, a timestamp as the page or ISO 8601 writes it, or an age. Anything else is NaN. */
export function parseTime(text) {
  if (!Number.isNaN(parseDuration(text))) return Date.now() - parseDuration(text);
  const [, date, typedClock = "00:00", offset = zone] = text?.match(/^(\d{4}-\d\d-\d\d)(?:[T ](\d?\d:\d\d[\d:.]*))? ?(\S+)?$/) ?? [];
  // JavaScript would take 30 February for a day in March.
  if (new Date(date).toJSON()?.slice(0, 10) !== date) return NaN;
  const clock = typedClock.replace(/^\d:/, "0$&");
  if (offset === zone) return fromLocal(Date.parse(`${date}T${clock}Z`));
  return Date.parse(`${date}T${clock}${offset === "UTC" ? "Z" : offset}`);
}

/** Return a field's text in the form that a URL and a command take. An age becomes a timestamp, so that a link keeps its meaning. */
export function timeParameter(typed) {
  const text = typed.trim();
  const ms = parseTime(text);
  return Number.isNaN(ms) || /^[\d-]+$/.test(text) ? text : iso(ms);
}

/** The server places a rehearsal's time of day, and adds a duration to its start. */
export const rehearsalTime = (typed) => (Number.isNaN(parseDuration(typed.trim())) ? timeParameter(typed) : typed.trim());

/** Return a period's fields as parameters. A time of day is on the day of `lastPut`, and an end follows its start. */
export function periodParameters(typed, lastPut) {
  const [start, end] = [typed.since.trim(), typed.until.trim()];
  const onDay = (ms, text) => (CLOCK.test(text) && ms ? `${iso(toLocal(ms)).slice(0, 10)} ${text}` : text);
  const since = timeParameter(onDay(lastPut, start));
  const sinceMs = parseTime(since);
  // After an age, the end is an age too, as in "since 2d until 1d".
  if (sinceMs && parseDuration(end) && !parseDuration(start)) return { since, until: iso(sinceMs + parseDuration(end)) };
  const sameDay = onDay(sinceMs || lastPut, end);
  const isOvernight = CLOCK.test(end) && parseTime(sameDay) <= sinceMs;
  return { since, until: timeParameter(isOvernight ? onDay(fromLocal(toLocal(sinceMs) + DAY), end) : sameDay) };
}
