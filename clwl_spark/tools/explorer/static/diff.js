// What changed between two snapshots: first the effects on flows, then the rows.

import { lake, use } from "./api.js";
import { h } from "./dom.js";
import { reviewPanel } from "./review.js";
import { go } from "./state.js";
import { counted } from "./text.js";
import { column, command, loaded, operands, qmgrLink, table } from "./widgets.js";

export function diffPage(now, snapshot) {
  const names = lake.snapshots.map((x) => x.snapshot_id);
  const at = names.indexOf(snapshot);
  // The first snapshot has no predecessor, so it is compared with its successor.
  const other = now.base || (names[at - 1] ?? names[at + 1]);
  if (!other) {
    return { body: h("div.empty", {}, h("h1", {}, "There is only one snapshot"), h("p", {}, "Ingest another one to see what changed.")), command: command("snapshots") };
  }
  const [before, after] = names.indexOf(other) < at ? [other, snapshot] : [snapshot, other];
  const options = names.filter((x) => x !== snapshot).map((x) => h("option", { value: x, selected: x === other && "" }, x));
  const picker = h("select", { "aria-label": "Compare with", onchange: (event) => go({ snapshot, base: event.target.value }) }, options);
  const body = [
    h("div.heading", {}, h("h1", {}, h("span.muted", {}, "Changes from "), before, h("span.muted", {}, " to "), after), h("label", {}, `Compare ${snapshot} with `, picker)),
    loaded(use("diff/review", { before, after }), (x) => reviewPanel(x, { snapshot: after }), "Comparing the flows of the two snapshots…"),
    loaded(use("diff", { before, after }), ({ objects }) => table("Changed objects", [
      column("Change", "change"), column("Queue manager", "location", (x) => (x.location === x.qmgr ? qmgrLink(x.qmgr) : x.location)), column("Object", "text"),
    ], objects, { most: 25, note: counted(objects.length, "object") }) ?? h("p.lead", {}, "The two snapshots have the same topology.")),
  ];
  return { body, command: command("review", ...operands(before, after)) };
}
