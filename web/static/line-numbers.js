// Line numbers for a text field whose lines wrap.
//
// A text field does not tell where it wraps. So an invisible copy of its text lies on top of it, with an element for each
// line, and only the numbers of those elements are visible.

import { element } from "./line.js";

// Lines before and after the top of the field that get a number. With numbers for all, a new line in a long text is slow.
const NEAR = 150;

export class LineNumbers {
  /** Contains the field. */
  element = element("div", "numbered");
  #field;
  #copy = element("div", "field line-numbers");
  /** @type {string[]} */
  #lines = [];
  /** @type {Element[]} */
  #numbered = [];

  /** @param {HTMLTextAreaElement} field */
  constructor(field) {
    this.#field = field;
    this.#copy.ariaHidden = "true";
    this.element.append(field, this.#copy);
    field.addEventListener("scroll", () => this.#follow());
    new ResizeObserver(() => this.#follow()).observe(field);
  }

  /** Follows a change of the field's text. The elements of the unchanged first and last lines stay. */
  update() {
    const old = this.#lines;
    const lines = this.#field.value.split("\n");
    const most = Math.min(old.length, lines.length);
    let head = 0;
    while (head < most && old[head] === lines[head]) head++;
    let tail = 0;
    while (head + tail < most && old.at(-1 - tail) === lines.at(-1 - tail)) tail++;

    const changed = new Range();
    changed.setStart(this.#copy, head);
    changed.setEnd(this.#copy, old.length - tail);
    changed.deleteContents();
    const added = new DocumentFragment();
    for (const line of lines.slice(head, lines.length - tail)) added.append(element("div", "", line));
    changed.insertNode(added);

    this.#lines = lines;
    this.element.style.setProperty("--digits", String(Math.max(2, String(lines.length).length)));
    this.#follow();
  }

  /** Scrolls the copy to the field's position, and numbers the lines there. */
  #follow() {
    this.#copy.scrollTop = this.#field.scrollTop;
    const first = Math.max(0, this.#topLine() - NEAR);
    const near = Array.from({ length: 2 * NEAR }, (_, i) => this.#copy.children.item(first + i)).filter((row) => row !== null);
    for (const row of this.#numbered) if (!near.includes(row)) row.removeAttribute("data-line");
    for (const [i, row] of near.entries()) row.setAttribute("data-line", String(first + i + 1));
    this.#numbered = near;
  }

  /** Returns the index of the first line that begins below the top of the field. */
  #topLine() {
    const { top } = this.#copy.getBoundingClientRect();
    let [low, high] = [0, this.#lines.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#copy.children.item(middle)?.getBoundingClientRect().top ?? top) < top) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
