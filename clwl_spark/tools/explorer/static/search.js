// The search box, and the name suggestions of the put form.

import { currentSnapshot, get, lake } from "./api.js";
import { byId, fill, h, onSubmit } from "./dom.js";
import { NO_SELECTION, selectPut, state } from "./state.js";
import { link } from "./widgets.js";

const KINDS = { qmgr: "queue manager", queue: "queue", topic: "topic", channel: "channel", cluster: "cluster", host: "host", code: "code", message: "find this message" };

const PAUSE_MS = 400;

const find = async (text, kind) => (await get("search", { text, kind, snapshot: currentSnapshot(state()) })).matches;

function target({ kind, name, qmgr, channel }) {
  if (kind === "host") return { ...NO_SELECTION, qmgr, channel };
  if (kind === "code") return { ...NO_SELECTION, code: name.split(" ")[0] };
  if (kind === "message") return { ...NO_SELECTION, view: "traffic", message: name };
  if (["cluster", "qmgr", "channel"].includes(kind)) return { ...NO_SELECTION, [kind]: name };
  return selectPut({ object_name: name, object_type: kind.toUpperCase() });
}

function startSearchBox() {
  const [form, list] = [byId("search"), byId("matches")];
  const input = form.elements.text;
  const draw = (text, matches, otherwise) => {
    if (text !== input.value) return;
    fill(list, matches.map((x) => link(target(x), h("span", {}, x.name), h("span.muted", {}, KINDS[x.kind], x.kind === "host" && ` of ${x.qmgr ?? x.channel}`))), !matches.length && h("p.muted", {}, otherwise));
    list.hidden = !text || !form.contains(document.activeElement);
  };
  // The server reads the messages only if no name matches, because that is slow. So ask for them once the typing pauses.
  const addMessages = (text, names) => text === input.value && find(text.trim(), "message").then((found) => found.length && draw(text, [...names, ...found]), () => {});
  const update = async () => {
    const text = input.value;
    try {
      const matches = text ? await find(text.trim()) : [];
      draw(text, matches, "No match");
      if (lake.has_messages && matches.length && matches.every((x) => x.kind !== "message")) setTimeout(addMessages, PAUSE_MS, text, matches);
    } catch (error) {
      draw(text, [], `Cannot search: ${error.message}`);
    }
  };
  input.addEventListener("input", update);
  onSubmit(form, () => update().then(() => list.querySelector("a")?.click()));
  list.addEventListener("mousedown", (event) => event.preventDefault()); // keeps the list open until the click
  list.addEventListener("click", () => {
    form.reset();
    list.hidden = true;
    byId("panel").focus();
  });
  form.addEventListener("focusout", (event) => (list.hidden ||= !form.contains(event.relatedTarget)));
  form.addEventListener("keydown", (event) => {
    const stops = [input, ...list.querySelectorAll("a")];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) event.preventDefault();
    if (step) stops[stops.indexOf(event.target) + step]?.focus();
    if (event.key === "Escape") list.hidden = true;
  });
  addEventListener("keydown", (event) => {
    if (event.key !== "/" || event.target.closest("input, select, textarea")) return;
    event.preventDefault();
    input.focus();
  });
}

function suggest(input, kind) {
  const update = async () => {
    const text = input.value;
    const matches = await find(text, kind()).catch(() => []);
    if (text === input.value) fill(input.list, matches.map((x) => h("option", { value: x.name })));
  };
  input.addEventListener("focus", update);
  input.addEventListener("input", update);
}

export function startSearch() {
  const fields = byId("put").elements;
  startSearchBox();
  for (const form of ["script", "evidence"]) suggest(byId(form).elements.qmgr, () => "qmgr");
  suggest(fields.from, () => "qmgr");
  suggest(fields.object_qmgr, () => "qmgr");
  suggest(fields.object, () => (fields.type.value ? "topic" : "queue"));
}
