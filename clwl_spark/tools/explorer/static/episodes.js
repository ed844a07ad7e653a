// What happened in the period: its verdict, its days, and its episodes with their causes.

import { h } from "./dom.js";
import { later, selectPeriod } from "./period.js";
import { SAVED } from "./state.js";
import { capitalised, counted, dayText, spanText } from "./text.js";
import { column, disclosure, firstRows, labelled, section, tag, verdict } from "./widgets.js";
import { parseTime } from "./zone.js";

const DAY = 864e5;
const MOST_DAYS = 31;
const MOST_FINDINGS = 20;
const WORST_FIRST = ["harm", "unknown", "ok"];
const COLUMNS = ["severity", "since", "until", "text", "cause", "fix"].map((name) => column(name, name));

/** An OK is plain green only without a warning. */
export const periodVerdict = (traffic) => verdict(traffic, traffic.episodes.some((episode) => episode.severity === "warn"));

/** A day has the worst verdict of its feeds. In a long period, only the days that are not OK are listed. */
function dayList(rows) {
  const days = [...Map.groupBy(rows, (row) => row.put_date).values()].map((feeds) => WORST_FIRST.map((word) => feeds.find((row) => row.verdict === word)).find(Boolean));
  const listed = days.length > MOST_DAYS ? days.filter((day) => day.verdict !== "ok") : days;
  const entry = (day) => {
    const start = parseTime(day.put_date);
    const attributes = { title: capitalised(day.headline), onclick: SAVED ? () => {} : () => selectPeriod(start, later(start, DAY)) };
    return h("li", {}, h(SAVED ? "span" : "button.quiet", attributes, `${dayText(start)} `, tag(day.verdict, day.verdict)));
  };
  const draw = (shown) => h("ol.days", { "aria-label": "Days" }, shown.map(entry), listed !== days && h("li.muted", {}, `${counted(days.length - listed.length, "day")} OK`));
  return days.length > 1 && firstRows("Days", listed, MOST_DAYS, draw);
}

function card(episode) {
  const [first, ...others] = episode.findings;
  const lines = others.slice(0, MOST_FINDINGS).map((finding) => h("li", {}, capitalised(finding.text)));
  if (others.length > MOST_FINDINGS) lines.push(h("li.muted", {}, `and ${others.length - MOST_FINDINGS} more, in the table findings`));
  const more = [others.length > 0 && counted(others.length, "more finding"), episode.fix && "what to do"].filter(Boolean).join(", and ");
  const severity = first.is_accepted ? "idle" : episode.severity;
  return h(`li.card.episode.${severity}`, {},
    h("p.when", {}, tag(severity, first.is_accepted ? "accepted" : severity), " ", h("strong", {}, spanText(episode))),
    h("div", {},
      h("p", {}, capitalised(episode.text)),
      more && disclosure(`Episode ${episode.key}`, false, more[0].toUpperCase() + more.slice(1), h("ul", {}, lines), labelled("Fix", episode.fix))));
}

export function periodAnswer(traffic) {
  const { episodes } = traffic;
  return [
    periodVerdict(traffic),
    dayList(traffic.days),
    episodes.length > 0 && section("Episodes, worst first", COLUMNS, episodes, firstRows("Episodes", episodes, SAVED ? 6 : 3, (shown) => h("ol.plain", {}, shown.map(card)))),
  ];
}
