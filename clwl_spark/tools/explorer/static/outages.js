// The outages that held messages up, each with its backlog growing and draining.
import { h } from "./dom.js";
import { count, counted, duration, time } from "./text.js";
import { NO_SELECTION, SAVED } from "./state.js";
import { column, firstRows, link, section, tag } from "./widgets.js";

const COLUMNS = "outage cause started_at ended_at channels peak_backlog longest_delay_seconds sent moved waiting failed would_fill_at no_other_route".split(" ").map((x) => column(x, x));

/** Link to the period's messages that are `late` or `waiting`. An earlier `since` widens the list, but not the period. */
export const messagesLink = (progress, since) =>
  !SAVED && link({ ...NO_SELECTION, view: "traffic", messages_of: progress, listed_since: since }, `List all ${progress} messages`);

export const delay = (seconds) => (seconds < 120 ? counted(Math.ceil(seconds), "second") : duration(seconds / 60, Math.ceil));
const lastTime = (x) => Date.parse(x.ended_at ?? x.points.at(-1)?.at ?? x.started_at);

/** A backlog as an area between two times. Messages join it gradually, and leave it at once. */
function area(outage, [start, end], peak, style) {
  const corners = [[Date.parse(outage.started_at), 0]];
  for (const { at, backlog } of outage.points) corners.push([Date.parse(at), Math.max(backlog, corners.at(-1)[1])], [Date.parse(at), backlog]);
  const right = Math.max(end, corners.at(-1)[0]);
  corners.push([right, corners.at(-1)[1]], [right, 0]);
  const polygon = corners.map(([at, n]) => `${(100 * (at - start)) / (end - start || 1)}% ${100 - (100 * n) / (peak || 1)}%`);
  return h(`i.fill.${outage.waiting ? "waiting" : "arrived_late"}`, { style: { ...style, clipPath: `polygon(${polygon.join()})` } });
}

/** The timeline's lane of all backlogs. A short one is widened, so that it stays visible. */
export function backlogLane(outages, scale) {
  const peak = Math.max(...outages.map((x) => x.peak_backlog));
  return [
    h("p", {}, h("b", {}, "Backlogs"), h("br"), `peak: ${count(peak)}`),
    h("div.backlogs", { role: "img", "aria-label": `Backlogs of ${counted(outages.length, "outage")}` }, outages.map((x) => {
      const [start, end] = [Math.max(scale.start, Date.parse(x.started_at)), x.waiting ? scale.end : Math.min(scale.end, lastTime(x))];
      return start < scale.end && Object.assign(area(x, [start, end], peak, scale.place(start, end - start)), { title: `${x.outage}: peak ${count(x.peak_backlog)}` });
    })),
  ];
}

function card(x) {
  const [tone, label] = x.waiting ? ["harm", "still waiting"] : x.failed ? ["warn", "some failed"] : ["idle", "delayed only"];
  const results = [[x.sent, "sent late"], [x.moved, "reallocated"], [x.waiting, "still waiting"], [x.failed, "failed"]].filter(([n]) => n).map(([n, text]) => `${count(n)} ${text}`);
  const start = Date.parse(x.started_at);
  return h(`li.card.outage.${tone}`, {},
    h("p", {}, h("strong", {}, x.outage), " ", tag(tone, label), ` ${x.cause.toLowerCase().replaceAll("_", " ")}${x.channels > 1 ? `, ${x.channels} channels` : ""}`),
    h("div.backlogs", { role: "img", "aria-label": `Backlog with a peak of ${count(x.peak_backlog)}` }, area(x, [start, start + 1.05 * (lastTime(x) - start) + 1], x.peak_backlog, { width: "100%" })),
    h("p.source", {}, `${time(x.started_at)} ${x.ended_at ? `to ${time(x.ended_at)}` : "with no end recorded"}`),
    h("p", {}, `Peak ${count(x.peak_backlog)}: ${results.join(", ")}.`, x.longest_delay_seconds > 0 && ` Longest wait: up to ${delay(x.longest_delay_seconds)}.`,
      x.earlier_messages > 0 && ` This includes ${counted(x.earlier_messages, "message")} from before the period, which waited at its start.`,
      x.would_fill_at && ` If it lasted, the transmission queue was full from ${time(x.would_fill_at)}.`),
    x.no_other_route && h("p", {}, h("strong", {}, "Why no other route: "), x.no_other_route),
    h("p.source", {}, x.sent + x.moved > 0 && messagesLink("late", x.earlier_from), " ", x.waiting > 0 && messagesLink("waiting", x.earlier_from)));
}

export const outageList = ({ history: { outages } }) => outages.length > 0 &&
  section("Outages in the period", COLUMNS, outages, firstRows("Outages", outages, 3, (shown) => h("ol.plain", {}, shown.map(card))));
