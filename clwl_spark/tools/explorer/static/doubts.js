// The reasons to distrust a period's counts: as bands on the timeline, and as a list.
import { h } from "./dom.js";
import { capitalised, time } from "./text.js";
import { column, firstRows, section, tag } from "./widgets.js";

const COLUMNS = ["kind", "since", "until", "qmgr", "subject", "size", "detail", "remedy"].map((name) => column(name, name));

/** Hatch the doubtful times behind the bars. A doubt outside the axis is marked at its edge. */
export function doubtBands(doubts, scale) {
  const bands = doubts.map((doubt) => {
    const start = doubt.since ? Date.parse(doubt.since) : scale.start;
    const end = doubt.until ? Date.parse(doubt.until) : scale.end;
    return h("i.fill.doubtful", { style: scale.place(start, end - start) });
  });
  return h("div.doubts", { "aria-hidden": "true" }, bands);
}

function card(doubt) {
  const limits = [doubt.since && `from ${time(doubt.since)}`, doubt.until && `until ${time(doubt.until)}`].filter(Boolean);
  return h("li.card.doubt.unknown", {},
    h("p", {}, tag("unknown", doubt.kind), ` ${capitalised(doubt.detail)}.`),
    h("p", {}, `${doubt.remedy}.`),
    h("p.source", {}, `Puts ${limits.join(" ") || "of any time"}`));
}

export const doubtList = ({ doubts }) => doubts.length > 0 &&
  section("Doubts", COLUMNS, doubts, firstRows("Doubts", doubts, 3, (shown) => h("ol.plain", {}, shown.map(card))));
