// Makes elements: html("button", { onclick: run }, "Run"). Attributes that begin with "on" are event handlers.

function make(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element[name] = value;
    else if (value !== null && value !== false) element.setAttribute(name, value);
  }
  element.append(...children.filter((child) => child !== null));
  return element;
}

export const html = (name, attributes = {}, ...children) =>
  make(document.createElement(name), attributes, children);

export const svg = (name, attributes = {}, ...children) =>
  make(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);

// Replaces only those children of `root` that look different now, so that no button is replaced in the middle of a click.
// What a handler does must therefore show in its element, for example in `value`. Focus and scrolling are kept.
export function update(root, ...children) {
  children.forEach((child, i) => {
    const old = root.children[i];
    if (!old) root.append(child);
    else if (old.tagName === "DIV" && old.cloneNode().isEqualNode(child.cloneNode())) update(old, ...child.children);
    else if (old.outerHTML !== child.outerHTML) {
      const hadFocus = old === document.activeElement;
      old.replaceWith(child);
      if (hadFocus) child.focus();
    }
  });
  while (root.children.length > children.length) root.lastElementChild.remove();
}

export const find = (id) => document.getElementById(id);

// A handler for elements that act like buttons: click, Enter and space.
export const asButton = (action) => ({
  tabindex: 0,
  role: "button",
  onclick: action,
  onkeydown: (event) => {
    if (event.key === "Enter" || event.key === " ") {
      event.preventDefault();
      action();
    }
  },
});

export const number = (value) => value.toLocaleString("en");

export function table(columns, rows) {
  const cell = (value) => (value === null ? html("td", { class: "null" }, "null") : html("td", {}, value));
  const head = html("thead", {}, html("tr", {}, ...columns.map((name) => html("th", {}, name))));
  const body = html("tbody", {}, ...rows.map((row) => html("tr", {}, ...row.map(cell))));
  return html("div", { class: "scroll", tabindex: 0 }, html("table", {}, head, body));
}

export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
