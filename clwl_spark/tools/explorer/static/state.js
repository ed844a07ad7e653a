// The URL is the only state of a view, so that every view can be shared and reloaded.

// A selection is dropped when the user leaves it. The other keys are choices, which stay until they are changed.
const SELECTION = ["view", "from", "object", "type", "object_qmgr", "via", "bind", "length", "reply_to", "reply_to_qmgr", "qmgr", "channel", "cluster", "possible", "cause", "code", "unfold", "estimate", "split", "message", "messages_of", "listed_since"];
const KEYS = [...SELECTION, "snapshot", "since", "until", "as_of", "base", "table", "map", "method", "start", "end", "swept", "traffic_times"];

/** In a report, the documents that were saved with it, by request. In the explorer, null. */
export const SAVED = JSON.parse(document.getElementById("saved")?.textContent ?? "null");

// A report can be in a frame or an attachment whose URL cannot be changed.
let savedQuery = "";

/** Merge this into an update to leave the current selection. Changes, the snapshot and the period stay. */
export const NO_SELECTION = Object.fromEntries(SELECTION.map((key) => [key, ""]));

export function state() {
  const parameters = new URLSearchParams(SAVED ? savedQuery : location.search);
  const values = Object.fromEntries(KEYS.map((key) => [key, parameters.get(key) ?? ""]));
  return { ...values, change: parameters.getAll("change"), toggle: parameters.getAll("toggle") };
}

/** Encode parameters. Empty ones are left out, and a list repeats its key. */
export function query(values) {
  const pairs = Object.entries(values).flatMap(([key, value]) => [value].flat().filter(Boolean).map((x) => [key, x]));
  return new URLSearchParams(pairs).toString();
}

/** The period, as parameters of a request. One without an end stops at `as_of`, where the lake ended when the link was made. */
export function period() {
  const { since, until, as_of } = state();
  return { since, until: until || as_of };
}

export const href = (update) => `?${query({ ...state(), ...update })}`;

export const redraw = () => dispatchEvent(new Event("redraw"));

function record(update) {
  if (SAVED) savedQuery = href(update);
  else history.pushState(null, "", href(update));
}

export function go(update) {
  record(update);
  dispatchEvent(new Event("popstate"));
}

/** Change what the map shows. Unlike `go`, this keeps the scroll position and the focus. */
export function show(update) {
  record(update);
  redraw();
}

export const setChanges = (change) => go({ change });

export const addChange = (mqsc) => setChanges([...state().change, mqsc]);

export const selectQmgr = (qmgr) => ({ ...NO_SELECTION, qmgr });

/** Select a put, given as a row of the API. Without `qmgr`, only the object is selected. */
export const selectPut = (row) => ({
  ...NO_SELECTION,
  from: row.qmgr,
  object: row.object_name,
  type: row.object_type === "TOPIC" ? "TOPIC" : "",
  object_qmgr: row.object_qmgr,
  via: row.via === "CLUSTER" ? "CLUSTER" : "",
  bind: row.bind === "AS_Q_DEF" ? "" : row.bind,
  length: row.length,
});
