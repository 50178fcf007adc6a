
"use strict";
// Creates and updates elements. Text from the cluster enters the page here, and never as markup.

const $ = (id) => document.getElementById(id);

function element(tag, name, ...inside) {
  const node = document.createElement(tag);
  if (name) node.className = name;
  node.append(...inside);
  return node;
}

function drawing(tag, attributes = {}) {
  const node = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  return node;
}

// Only what differs is written, so that a page in which nothing has changed costs nothing.
function text(node, value) {
  if (node.textContent !== String(value)) node.textContent = value;
  return node;
}
function attribute(node, name, value) {
  if (node.getAttribute(name) !== String(value)) node.setAttribute(name, value);
}
function className(node, value) {
  if (node.className !== value) node.className = value;
}

const children = new WeakMap();

/* Lets `parent` have one child per item, in that order. An item keeps its element as long as its key is there, and with
   it the focus and the selection. `make` creates the element, `fill` updates it. */
function sync(parent, items, key, make, fill = () => {}) {
  const old = children.get(parent) ?? new Map(), now = new Map();
  for (const item of items) now.set(key(item), old.get(key(item)) ?? make(item));
  for (const [name, node] of old) if (!now.has(name)) node.remove();
  let next = parent.firstElementChild;
  for (const node of now.values()) {
    if (node === next) next = next.nextElementSibling;
    else if (node.parentNode && parent.moveBefore) parent.moveBefore(node, next);
    else parent.insertBefore(node, next);
  }
  children.set(parent, now);
  for (const item of items) fill(now.get(key(item)), item);
}
function clear(parent) {
  parent.replaceChildren();
  children.delete(parent);
}

/* The sign of a state. Screen readers get a word instead of the shape. */
const SIGN_WORDS = { attention: "needs attention", trouble: "needs attention", lost: "unknown", succeeded: "finished" };
function sign(state, more) {
  const node = element("i");
  node.setAttribute("role", "img");
  return setSign(node, state, more);
}
function setSign(node, state, more = "") {
  className(node, `sign ${state} ${more}`.trim());
  attribute(node, "aria-label", SIGN_WORDS[state] ?? state);
  return node;
}
