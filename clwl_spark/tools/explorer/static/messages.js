// The messages that met a cause, are late or still wait, with the user's kept columns.

import { get, use } from "./api.js";
import { fill, h } from "./dom.js";
import { delay } from "./outages.js";
import { causeName } from "./problems.js";
import { NO_SELECTION, period, redraw, state } from "./state.js";
import { count, counted, periodText, time } from "./text.js";
import { DISPOSITIONS, column, downloadCsv, link, loaded, notice, numberColumn, putText, table } from "./widgets.js";

const MOST_DOWNLOADED = 100_000;
const FIRST_LISTED = 500;

/** The list of an outage includes the earlier puts that waited when the period began. */
export const listedPeriod = () => ({ ...period(), ...(state().listed_since && { since: state().listed_since }) });

const keptColumns = ({ kept_columns: names }) => names.map((name) => column(name, (row) => row.kept[name]));
const identifier = (row) => row.own_message_id ?? row.message_id;

function csvColumns(found) {
  const plain = (names) => names.split(" ").map((name) => column(name, name));
  return [
    ...plain("put_time message"), column("message_id", identifier),
    ...plain("qmgr object_name object_qmgr disposition final_qmgr final_queue final_reason subscription copies delay_seconds"), ...keptColumns(found),
  ];
}

/** The page lists only the first messages, so the download asks for the others. */
async function downloadAll(cause, which, status) {
  fill(status, "Reading the messages…");
  try {
    const found = await get("traffic/messages", { ...listedPeriod(), cause, limit: MOST_DOWNLOADED });
    downloadCsv(`${found.is_complete ? "" : `first ${MOST_DOWNLOADED} `}messages ${which}`, csvColumns(found), found.messages);
    fill(status, !found.is_complete && notice("warn", `The file has only the first ${count(MOST_DOWNLOADED)} messages. Select shorter periods, or query the view puts.`));
  } catch (error) {
    fill(status, notice("error", error.message));
  }
}

/** The number of messages to request, and the progress of the download, by list. */
const lists = new Map();

function messageTable(cause, which, total) {
  const key = JSON.stringify([cause, listedPeriod()]);
  if (!lists.has(key)) lists.set(key, { limit: FIRST_LISTED, status: h("div", { role: "status" }) });
  const list = lists.get(key);
  const listMore = () => {
    list.limit = Math.min(4 * list.limit, MOST_DOWNLOADED);
    redraw();
  };
  return loaded(use("traffic/messages", { ...listedPeriod(), cause, limit: list.limit }), (found) => {
    const has = (value) => found.messages.some(value);
    const columns = [
      column("Put", "message", (row) => (row.message ? link({ ...NO_SELECTION, view: "traffic", message: row.message }, time(row.put_time)) : time(row.put_time))),
      ...(has((row) => row.own_message_id) ? [column("ID", identifier)] : []), ...keptColumns(found),
      column("From", "qmgr"), column("To", putText),
      column("Result", (row) => `${DISPOSITIONS[row.disposition]} on ${row.final_qmgr}`),
      ...(has((row) => row.delay_seconds != null) ? [column("Late by up to", (row) => (row.delay_seconds == null ? "" : delay(row.delay_seconds)))] : []),
      ...(has((row) => row.copies < 1) ? [numberColumn("Chance", "copies", (share) => `${Math.round(100 * share)}%`)] : []),
    ];
    const note = !found.is_complete && `The first ${count(found.messages.length)} of ${counted(total, "message")}. The CSV file has up to ${count(MOST_DOWNLOADED)}.`;
    return [
      table("Messages", columns, found.messages, { most: Infinity, note, onDownload: () => downloadAll(cause, which, list.status) }),
      !found.is_complete && list.limit < MOST_DOWNLOADED && h("p.source", {}, h("button.small", { onclick: listMore }, "List more")),
      list.status,
    ];
  }, "Finding the messages…");
}

/** The page that lists messages. `id` is that of a cause, or `late` or `waiting`. */
export function messageList({ history, period: covered }, id) {
  const cause = history.causes.find((x) => x.id === id);
  const byProgress = new Map([["late", [history.progress.arrived_late, "arrived late"]], ["waiting", [history.progress.waiting, "still waiting"]]]);
  if (!cause && !byProgress.has(id)) return notice("warn", "No message of this period met that cause.");
  const [total, which] = cause ? [cause.routed_messages, `met ${causeName(cause)}`] : byProgress.get(id);
  return [
    h("h1", { "data-announce": "" }, `${counted(total, "message")} ${which}`, h("span.muted", {}, ` ${periodText(covered)}`)),
    cause && h("p.lead", {}, h("strong", {}, "Cause: "), cause.summary),
    history.basis && h("p.source", {}, history.basis),
    messageTable(id, which, total),
  ];
}
