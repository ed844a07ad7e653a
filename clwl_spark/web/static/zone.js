// The lake's time zone. A local time is what its clocks show, in milliseconds as if that were UTC.

const DAY = 864e5;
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

/** Parse a timestamp, or a date as its start. Anything else, such as an age, is NaN. */
export function parseTime(text) {
  if (!/^\d{4}-/.test(text)) return NaN;
  return text.length === 10 ? fromLocal(Date.parse(text)) : Date.parse(text);
}
