// Build elements. Strings always become text nodes, so a name can never become markup.

export const byId = (id) => document.getElementById(id);

/** Control characters and direction marks could make one name look like another. */
const visible = (text) => text.replace(/(?![\t\r\n])[\p{Cc}\p{Cf}]/gu, "\ufffd");

/** Flatten nested children and drop the ones that a failed condition left behind. */
const nodes = (children) => children.flat(Infinity).filter(Boolean).map((x) => (typeof x === "string" ? visible(x) : x));

function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (name === "style") Object.assign(element.style, value);
    else if (value !== false && value != null) element.setAttribute(name, value);
  }
  element.append(...nodes(children));
  return element;
}

/** An HTML element. The tag may have classes, as in "p.muted". */
export function h(tag, attributes = {}, ...children) {
  const [name, ...classes] = tag.split(".").filter(Boolean);
  const own = { class: classes.join(" ") || null, ...attributes };
  return build(document.createElement(name), own, children);
}

export function svg(tag, attributes = {}, ...children) {
  return build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

const identity = (element) => element.getAttribute("aria-label") ?? element.getAttribute("name") ?? element.textContent;

/** Replace an element's content, and keep the keyboard focus on the same control. */
export function fill(element, ...children) {
  const active = document.activeElement;
  const hadFocus = active !== element && element.contains(active);
  const alike = () => [...element.querySelectorAll(active.tagName)].filter((x) => identity(x) === identity(active));
  const position = hadFocus && alike().indexOf(active);
  element.replaceChildren(...nodes(children));
  if (hadFocus) (alike()[position] ?? element.closest("[tabindex]"))?.focus({ preventScroll: true });
}

/** Make a group of controls a single Tab stop. The arrow keys, Home and End move within it. */
export function roving(group) {
  const controls = [...group.querySelectorAll("a, button")];
  const choose = (chosen) => controls.forEach((x) => (x.tabIndex = x === chosen ? 0 : -1));
  choose(controls[0]);
  group.addEventListener("focusin", ({ target }) => controls.includes(target) && choose(target));
  group.addEventListener("keydown", (event) => {
    const at = controls.indexOf(event.target);
    const rowOf = (x) => x.closest("tr, li, .box, .label");
    const inOtherRow = (x) => rowOf(x) !== rowOf(event.target);
    const next = {
      ArrowRight: controls[at + 1], ArrowLeft: controls[at - 1], Home: controls[0], End: controls.at(-1),
      ArrowDown: controls.slice(at + 1).find(inOtherRow), ArrowUp: controls.slice(0, at).findLast(inOtherRow),
    }[event.key];
    if (!next || event.altKey || event.metaKey) return;
    event.preventDefault();
    next.focus();
  });
  return group;
}

/** Handle a form in the page. Ctrl+Enter submits it from a text area too. */
export function onSubmit(form, handle) {
  form.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && event.target.matches("textarea")) form.requestSubmit();
  });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    handle(Object.fromEntries(new FormData(form)));
  });
}
