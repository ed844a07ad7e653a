// The form that selects the period of every page.

import { lake } from "./api.js";
import { h, onSubmit } from "./dom.js";
import { show } from "./state.js";
import { fieldTime } from "./text.js";
import { keptForm } from "./widgets.js";
import { fromLocal, iso, periodParameters, toLocal, zone } from "./zone.js";

const HOUR = 36e5;
const EXAMPLES = "A date such as 2026-03-03, a time such as 9:00 or 2026-03-03 14:00, or an age such as 2d. After a start, 4h is a duration";

/** A new period has its own last snapshot and its own causes. */
const choose = (period) => show({ ...period, cause: "", snapshot: "", map: "", estimate: "", listed_since: "" });

export const selectPeriod = (since, until) => choose({ since: since != null && iso(since), until: until != null && iso(until) });

/** Add a length of time. Beyond an hour it follows the clocks, so that a day can have 23 or 25 hours. */
export const later = (ms, size) => (Math.abs(size) > HOUR ? fromLocal(toLocal(ms) + size) : ms + size);

/** `period` is that of the document which the page shows, once that has arrived. */
export function periodForm(now, period = {}) {
  const [since, until] = [period.since, period.until].map(Date.parse);
  const size = toLocal(until) - toLocal(since) || until - since;
  const button = (label, onclick, name) => h("button.small", { type: "button", onclick, "aria-label": name, title: name }, label);
  const form = keptForm("period", [now.since, now.until, zone], () => {
    const input = (name, label) => h("input", { name, "aria-label": `${label} (${zone})`, placeholder: `${label} (${zone})`, value: fieldTime(now[name]), title: EXAMPLES, autocomplete: "off" });
    const fields = h("form", {}, input("since", "Since"), input("until", "Until"), h("button.small", {}, "Apply"));
    onSubmit(fields, (typed) => choose(periodParameters(typed, Date.parse(fields.dataset.lastPut))));
    return fields;
  });
  form.dataset.lastPut = period.last_put ?? period.since ?? lake.as_of;
  return h("div.period", { role: "group", "aria-label": "Period" },
    now.since && until > since && [button("‹", () => selectPeriod(later(since, -size), since), "Previous period"), button("›", () => selectPeriod(until, later(until, size)), "Next period")],
    (now.since || now.until) && button("All times", () => selectPeriod()),
    form);
}
