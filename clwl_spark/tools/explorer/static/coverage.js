// What each source covers, and its holes, as lanes below the timeline.
import { h } from "./dom.js";
import { capitalised, counted, time } from "./text.js";
import { disclosure } from "./widgets.js";
import { iso } from "./zone.js";

const KINDS = { feed: ["Feed", "feed"], definitions: ["Definitions", "queue manager"], status: ["Status", "sender"] };
const LANES_WITH_HOLES = 3;
const NAMED = 5;

const startOf = (period) => Date.parse(period.since);
const endOf = (period) => (period.until ? Date.parse(period.until) : Infinity);
const holesOf = (source) => source.periods.filter((period) => !period.is_covered);

/** The sources of one kind that have a period on the axis. A blank name stands for all of them. */
function sourcesOf(periods, kind, scale) {
  const shown = periods.filter((period) => period.kind === kind && startOf(period) < scale.end && endOf(period) > scale.start);
  return [...Map.groupBy(shown, (period) => period.source)].map(([name, own]) => ({ name, periods: own }));
}

/** Sources with the same holes share a lane, and so do all that have none. The lanes stay few. */
function grouped(sources) {
  const byHoles = Map.groupBy(sources, (source) => holesOf(source).map((hole) => `${hole.since} ${hole.until}`).join());
  const whole = byHoles.get("") ?? [];
  byHoles.delete("");
  const groups = [...byHoles.values()];
  const rest = groups.length > LANES_WITH_HOLES ? groups.splice(LANES_WITH_HOLES - 1).flat() : [];
  return [...groups, rest, whole].filter((group) => group.length);
}

/** Join the covered periods of several sources, so that a lane needs few elements. */
function coveredTimes(periods) {
  const times = [];
  for (const period of periods.filter((x) => x.is_covered).sort((a, b) => startOf(a) - startOf(b))) {
    const last = times.at(-1);
    if (last && startOf(period) <= last.end) last.end = Math.max(last.end, endOf(period));
    else times.push({ start: startOf(period), end: endOf(period) });
  }
  return times;
}

function lane(kind, sources, scale) {
  const [title, noun] = KINDS[kind];
  const names = sources.map((source) => source.name || "all");
  const label = names.length > 1 ? counted(names.length, noun) : names[0];
  const listed = `${names.slice(0, NAMED).join(", ")}${names.length > NAMED ? ` and ${names.length - NAMED} more` : ""}`;
  const place = (start, end) => scale.place(start, Math.min(end, scale.end) - start);
  const holes = [...new Map(sources.flatMap(holesOf).map((hole) => [`${hole.since} ${hole.until}`, hole])).values()];
  const covered = coveredTimes(sources.flatMap((source) => source.periods));
  const during = (start, end) => `from ${time(iso(start))}${end < Infinity ? ` until ${time(iso(end))}` : " on"}`;
  const describe = (hole) => `Hole ${during(startOf(hole), endOf(hole))}: ${hole.reason}. ${capitalised(hole.remedy)}.`;
  const summary = `${title} of ${listed}: ${holes.length ? counted(holes.length, "hole") : "no holes"}`;
  const drawing = h("span.lane", { role: "img", "aria-label": summary, title: summary },
    h("span", {}, title),
    h("span.track", {},
      covered.map(({ start, end }) => h("i.fill.covered", { style: place(start, end) })),
      holes.map((hole) => h("i.fill.hole", { style: place(startOf(hole), endOf(hole)), title: describe(hole) })),
      h("span", {}, label)));
  return disclosure(summary, false, drawing, h("ul.plain", {},
    covered.map(({ start, end }) => h("li", {}, `${capitalised(listed)}: covered ${during(start, end)}.`)),
    holes.map((hole) => h("li", {}, describe(hole)))));
}

/** Draw a few lanes for each kind of source. A lane opens to list its times. Where they merge sources, each can be shown by itself. */
export function coverageLanes(periods, scale) {
  const kinds = Object.keys(KINDS).map((kind) => [kind, sourcesOf(periods, kind, scale)]);
  const lanes = kinds.flatMap(([kind, sources]) => grouped(sources).map((group) => lane(kind, group, scale)));
  const total = kinds.reduce((sum, [, sources]) => sum + sources.length, 0);
  const each = () => kinds.flatMap(([kind, sources]) => sources.map((source) => lane(kind, [source], scale)));
  return lanes.length > 0 && h("div.coverage", { role: "group", "aria-label": "Coverage" }, lanes,
    total > lanes.length && disclosure("Each source", false, h("span.all", {}, `Each of the ${total} sources`), h("div.each", {}, each())));
}

export const coverageKey = (periods) => periods.length > 0 && [
  h("li", {}, h("i.fill.covered"), " covered"),
  periods.some((period) => !period.is_covered) && h("li", {}, h("i.fill.hole"), " hole"),
];
