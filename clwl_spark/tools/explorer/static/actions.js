// The dialog that turns a click on a channel, queue manager or queue into an MQSC change.

import { currentSnapshot, get } from "./api.js";
import { byId, fill, h, onSubmit } from "./dom.js";
import { addChange, selectQmgr, state } from "./state.js";
import { link, notice } from "./widgets.js";

const dialog = byId("actions");
dialog.addEventListener("click", (event) => {
  if (event.target === dialog || event.target.closest("a")) dialog.close();
});

export const tryButton = (what, onclick) => h("button.small", { onclick, "aria-label": `Try a change: ${what}` }, "Try…");

function apply(mqsc) {
  dialog.close();
  addChange(mqsc);
}

const action = ({ label, change }) => h("button.action", { onclick: () => apply(change) }, label, h("code", {}, change));

function weightForm({ channel, clwlwght }, parameters) {
  const input = h("input", { type: "number", name: "weight", min: 1, max: 99, required: "", value: clwlwght });
  const form = h("form.action", {}, h("label", {}, `Weight of ${channel} (CLWLWGHT, 1 to 99)`, input), h("button", {}, "Set"));
  onSubmit(form, ({ weight }) => get("actions", { ...parameters, channel, weight }).then((x) => apply(x.weights[0].change), (x) => form.after(notice("error", x.message))));
  return form;
}

/** Offer the changes that the server suggests for a queue manager, its queue and a channel to it. */
async function open(qmgr, objects) {
  const now = state();
  const parameters = { qmgr, ...objects, snapshot: currentSnapshot(now), change: now.change };
  const body = await get("actions", parameters).then(
    (found) => [found.objects.map((x) => [h("h3", {}, x.title), x.actions.map(action)]), found.weights.map((x) => weightForm(x, parameters))],
    (error) => notice("error", error.message));
  fill(dialog, h("div", {},
    h("div.heading", {}, h("h2", { id: "actions-title" }, "Try a change"), h("span.muted", {}, "Nothing is sent to MQ or written to the lake.")),
    body,
    h("div.links", {},
      qmgr && link(selectQmgr(qmgr), `Details of ${qmgr}`),
      now.object && now.from !== qmgr && link({ from: qmgr }, `Put from ${qmgr}`),
      h("button", { onclick: () => dialog.close() }, "Close"))));
  if (!dialog.open) dialog.showModal();
}

export const openChannelActions = (channel, queue) => open(channel.dest_qmgr, { channel: channel.channel, sender: channel.qmgr, queue });
export const openQmgrActions = (qmgr, queue) => open(qmgr, { queue });
