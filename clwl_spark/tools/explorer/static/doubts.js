// The reasons to distrust a period's counts, as bands on the timeline.
import { h } from "./dom.js";

/** Hatch the doubtful times behind the bars. A doubt outside the axis is marked at its edge. */
export function doubtBands(doubts, scale) {
  const bands = doubts.map((doubt) => {
    const start = doubt.since ? Date.parse(doubt.since) : scale.start;
    const end = doubt.until ? Date.parse(doubt.until) : scale.end;
    return h("i.fill.doubtful", { style: scale.place(start, end - start) });
  });
  return h("div.doubts", { "aria-hidden": "true" }, bands);
}
