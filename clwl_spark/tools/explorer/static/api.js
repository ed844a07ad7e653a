// Fetch documents. Views call `use` while they draw, and are drawn again when a document arrives.

import { SAVED, period, query, redraw } from "./state.js";
import { parseTime, timeParameter, useZone } from "./zone.js";

const MOST_KEPT = 60;
const POLL_MS = 3000;
/** The documents that follow the selected period. A review always weighs all traffic. */
const TIMED = ["traffic", "traffic/flows", "traffic/grid", "traffic/hosts", "traffic/messages", "flows", "what-if", "what-if/check", "dependents", "instances", "split"];
const entries = new Map();

/** The latest document of /api/lake, and `error` while the server cannot be reached. */
export const lake = {};
useZone(SAVED?.traffic?.history.time_zone);

async function request(path, parameters, options) {
  const response = await fetch(`api/${path}?${query(parameters)}`, options).catch(() => {
    throw new Error("the server cannot be reached; check that clwl serve is still running");
  });
  if (response.ok) return response;
  const body = await response.json().catch(() => ({}));
  // The server names the command's options, for which the page has fields.
  const withFields = body.error?.replace(/--(since|until|start|end)\b/g, (_, name) => name[0].toUpperCase() + name.slice(1));
  throw new Error(withFields ?? `the server answered with status ${response.status}`);
}

export const get = async (path, parameters = {}) => (await request(path, parameters)).json();

export async function post(path, body) {
  return (await request(path, {}, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) })).json();
}

/** Return {data} or {error}, or neither while loading. Old data stays visible while it is refreshed. */
export function use(path, parameters = {}) {
  if (TIMED.includes(path)) parameters = { ...period(), ...parameters };
  const key = `${path}?${query(parameters)}`;
  if (SAVED) return { data: SAVED[key.replace(/\?$/, "")], error: "This view was not saved in the report. Run clwl serve to see it." };
  const entry = entries.get(key) ?? {};
  entries.delete(key);
  entries.set(key, entry);
  if (entries.size > MOST_KEPT) entries.delete(entries.keys().next().value);
  if (entry.version !== lake.version && !entry.isLoading) {
    Object.assign(entry, { version: lake.version, isLoading: true });
    get(path, parameters)
      .then((data) => ({ data, error: null }), (error) => ({ data: null, error: error.message }))
      .then((result) => {
        Object.assign(entry, result, { isLoading: false });
        redraw();
      });
  }
  return entry;
}

/** The valid snapshots that start before a time. Without one, there are none. */
const startedBefore = (ms) => lake.snapshots.filter((head) => head.status === "VALID" && Date.parse(head.valid_from) < ms).map((head) => head.snapshot_id);

/** The last snapshot of a period with this end, as the commands choose it. */
export function lastSnapshot(until) {
  const end = parseTime(until);
  return (!Number.isNaN(end) && (startedBefore(end).at(-1) ?? startedBefore(Infinity)[0])) || lake.latest;
}

/** The snapshot of every page: the chosen one, or else the period's last. */
export const currentSnapshot = (now) => now.snapshot || lastSnapshot(now.until || now.as_of);

/** Whether a snapshot was in force at some time of the selected period. */
export function wasInForce(snapshot, now) {
  const replaced = startedBefore(parseTime(now.since) + 1).slice(0, -1);
  const started = startedBefore(parseTime(now.until) || Infinity);
  return snapshot === lastSnapshot(now.until) || (started.includes(snapshot) && !replaced.includes(snapshot));
}

/** An update after which the URL means the same when the lake has grown. */
export const pinned = (now) => ({ since: timeParameter(now.since), until: timeParameter(now.until), as_of: now.until ? "" : now.as_of || lake.as_of });

export function forgetErrors() {
  for (const [key, entry] of entries) if (entry.error) entries.delete(key);
}

/** Poll the lake, so that new snapshots and batches appear by themselves. */
export async function watchLake() {
  if (!document.hidden || !lake.version) {
    const latest = await get("lake").then((x) => ({ skipped_snapshots: [], ...x, error: null }), (x) => ({ ...lake, error: x.message }));
    const hasChanged = latest.version !== lake.version || latest.error !== lake.error;
    Object.assign(lake, latest);
    useZone(lake.time_zone);
    if (hasChanged) {
      forgetErrors();
      redraw();
    }
  }
  setTimeout(watchLake, POLL_MS);
}

/** Yield the documents of a JSON Lines response as they arrive. */
export async function* stream(path, parameters, signal) {
  const response = await request(path, parameters, { method: "POST", signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop();
    yield* lines.map((line) => JSON.parse(line));
  }
}
