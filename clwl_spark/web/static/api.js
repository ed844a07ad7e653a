// Fetch documents. Views call `use` while they draw, and are drawn again when a document arrives.

import { SAVED, period, query, redraw } from "./state.js";
import { parseTime, useZone } from "./zone.js";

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
  throw new Error(body.error ?? `the server answered with status ${response.status}`);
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

/** The selected snapshot, or else the last one of the selected period, or else the latest. */
export function currentSnapshot(now) {
  const until = parseTime(now.until);
  const last = lake.snapshots.findLast((head) => head.status === "VALID" && Date.parse(head.valid_from) < until);
  return now.snapshot || last?.snapshot_id || lake.latest;
}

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
export async function* stream(path, parameters) {
  const response = await request(path, parameters, { method: "POST" });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop();
    yield* lines.map((line) => JSON.parse(line));
  }
}
