// One row of the tree in the document: a directory, or a file with the beginning of its value.

import { printable, size } from "./value.js";

const FLASH = [{ backgroundColor: "var(--flash)", "--faint": "var(--text)" }, {}]; // faint text would be unreadable on this background
const FLASH_TIME = 2000; // ms

let lines = 0; // number of lines so far, for their ids

export function element(tag, className, text) {
  const el = document.createElement(tag);
  if (className) el.className = className;
  if (text !== undefined) el.textContent = text;
  return el;
}

export class Line {
  #file = null; // the file as it is shown
  #match; // the part of its value that a search has found, or undefined
  #name = element("span", "name");
  #value = element("span", "value stored");
  #size = element("span", "size");
  #rev = element("span", "rev");
  #age = element("span", "age");
  #flash = null;

  constructor(node) {
    this.node = node;
    this.element = element("div", node.entries ? "row dir" : "row file");
    this.element.id = `row${lines++}`;
    this.element.role = "treeitem";
    this.element.ariaLevel = node.level;
    this.element.style.setProperty("--level", node.level - 1);
    this.#name.textContent = node.name;
    if (node.entries) this.#name.prepend(element("span", "fold"));
    this.element.append(this.#name, this.#value, this.#size, this.#age, this.#rev);
  }

  // Shows the current state of the node. The list knows whether it is open, selected, or under the keyboard's cursor.
  update({ open, selected, cursor, match, now }) {
    const { node, element: el } = this;
    el.classList.toggle("gone", node.gone);
    el.classList.toggle("cursor", cursor);
    el.ariaSelected = selected;
    if (node.entries) {
      el.ariaExpanded = open;
      set(this.#size, `${node.live.toLocaleString("en")} ${node.live === 1 ? "entry" : "entries"}`);
    } else if (node.file !== this.#file || match !== this.#match) {
      this.#show(node.file, match);
    }
    this.age(now);
  }

  // Tells screen readers the position of this entry in its directory and the number of entries, because the document
  // contains only some of them.
  place({ at, of }) {
    this.element.ariaPosInSet = at;
    this.element.ariaSetSize = of;
  }

  // Shows the time since the last change. If the page did not see that change, the time is the cluster's.
  age(now) {
    const { changed, file, before } = this.node;
    if (!file) return;
    const at = changed || Date.parse(file.time);
    set(this.#age, at ? since(now - at) : before ? `>${since(now - before)}` : "");
  }

  // Flashes the line. If it is flashing already, the flash starts again.
  flash() {
    const calm = matchMedia("(prefers-reduced-motion: reduce)").matches;
    this.#flash ??= this.element.animate(FLASH, { id: "flash", duration: FLASH_TIME, easing: calm ? "step-end" : "ease-out" });
    this.#flash.currentTime = 0;
    this.#flash.play();
  }

  #show(file, match) {
    this.#match = match;
    this.#file = file;
    const { text, hex, len = 0, cut = false, rev } = file;
    this.#value.classList.toggle("binary", text === undefined);
    this.#value.classList.toggle("cut", cut);
    if (match?.rev === rev) {
      const found = element("mark");
      found.append(...escaped(match.match));
      this.#value.replaceChildren(match.line > 1 ? element("span", "esc", `${match.line}: `) : "", ...escaped(match.before), found, ...escaped(match.after));
    } else if (text === undefined) {
      this.#value.textContent = hex.replace(/../g, "$& ").trimEnd();
    } else {
      this.#value.replaceChildren(...escaped(text));
    }
    set(this.#size, size(len));
    set(this.#rev, String(rev));
  }
}

const escaped = (text) => printable(text).map(([part, isEscape]) => (isEscape ? element("span", "esc", part) : part));

// Sets a text only if it differs, because every new text costs a layout.
function set(el, text) {
  if (el.textContent !== text) el.textContent = text;
}

// A time span in ms, as text for people.
export function since(ms) {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 86400) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} d`;
}
