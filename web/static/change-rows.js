// The rows of the view "Changes". A value appears only on a click, because it can be a password.

import { button } from "./button.js";
import { foldRuns } from "./change-runs.js";
import { element } from "./line.js";
import { format } from "./route.js";
import { originOf, printable, size } from "./value.js";

/** @typedef {import("./change-runs.js").Change} Change */
/** @typedef {import("./change-runs.js").Run} Run */

/** A list with a row for each import, undo, transaction and single change. */
export class ChangeRows {
  #list;
  /** @type {Map<string, {state: string, row: HTMLElement}>} */
  #shown = new Map();

  /** @param {HTMLElement} list */
  constructor(list) {
    this.#list = list;
  }

  /**
   * Shows runs. Rows that stay the same keep their elements, with what the user has opened.
   * @param {Run[]} runs
   * @param {boolean} hasOlder whether the log continues before the runs
   * @param {boolean} areNews whether new rows stand out
   */
  show(runs, hasOlder, areNews) {
    const before = this.#shown;
    const loadedFrom = hasOlder ? (runs.at(-1)?.oldest ?? 0) : 0;
    this.#shown = new Map();
    for (const [key, run] of foldRuns(runs)) {
      const isPart = (run.first.command?.begun ?? Infinity) + 1 < loadedFrom;
      const state = `${run.newest} ${run.count} ${isPart}`;
      let shown = before.get(key);
      if (shown?.state !== state) {
        const isOpen = Boolean(shown?.row.querySelector("ol"));
        shown = { state, row: run.count === 1 ? changeRow(run.first) : foldedRow(run, isPart, isOpen) };
        shown.row.classList.toggle("fresh", areNews);
      }
      this.#shown.set(key, shown);
    }

    for (const [key, { row }] of before) {
      if (this.#shown.get(key)?.row !== row) row.remove();
    }
    let next = this.#list.firstChild;
    for (const { row } of this.#shown.values()) {
      if (row === next) next = row.nextSibling;
      else this.#list.insertBefore(row, next);
    }
  }
}

/**
 * Returns a row with its cells.
 * @param {Change} change gives the revision, the time and the author
 * @param {{kind: string, name: HTMLElement, bytes: string, value: HTMLElement}} cells
 * @returns {HTMLElement}
 */
function rowOf({ rev, time, by }, { kind, name, bytes, value }) {
  const at = element("a", "rev", String(rev));
  at.href = format({ rev });
  at.title = `the tree at revision ${rev}`;
  const row = element("li", `change ${kind === "del" ? "del" : ""}`);
  row.title = originOf({ time, by }).join(" ");
  row.append(at, element("span", "kind", kind), name, element("span", "size", bytes));
  row.append(element("span", "made", row.title), value);
  return row;
}

/**
 * @param {Change} change
 * @returns {HTMLElement}
 */
function changeRow(change) {
  const { path, del, len = 0 } = change;
  const name = element("a", "name");
  name.append(element("bdi", "", path)); // see changes.css
  name.href = format({ path });
  name.title = path;
  const value = element("span", "value stored");
  if (len > 0) value.append(button("Show value", () => showValue(value, change), "reveal"));
  return rowOf(change, { kind: del ? "del" : "set", name, bytes: del ? "" : size(len), value });
}

/**
 * Replaces the button in a cell by the value.
 * @param {HTMLElement} cell
 * @param {Change} change
 */
function showValue(cell, { text, hex = "", cut = false }) {
  cell.tabIndex = -1;
  if (cell.contains(document.activeElement)) cell.focus();
  cell.classList.toggle("cut", cut);
  cell.classList.toggle("binary", text === undefined);
  cell.textContent = hex.replace(/../g, "$& ").trimEnd();
  for (const [part, escaped] of printable(text ?? "")) cell.append(escaped ? element("span", "esc", part) : part);
}

/**
 * Returns the row for several changes, with a button that lists them.
 * @param {Run} run
 * @param {boolean} isPart whether older changes may belong to it
 * @param {boolean} isOpen
 * @returns {HTMLElement}
 */
function foldedRow({ first, changes, count, deleted, dir }, isPart, isOpen) {
  const files = `${isPart ? "at least " : ""}${count.toLocaleString("en")} files in ${dir}`;
  const name = element("span", "name summary", deleted ? `${files}, ${deleted.toLocaleString("en")} deleted` : files);
  const value = element("span", "value");
  const row = rowOf(first, { kind: first.command?.kind ?? "txn", name, bytes: "", value });
  const toggle = button("", () => setOpen(toggle.ariaExpanded !== "true"));
  value.append(toggle);

  /** @param {boolean} open */
  function setOpen(open) {
    toggle.textContent = open ? "Hide files" : "Show files";
    toggle.ariaExpanded = String(open);
    row.querySelector("ol")?.remove();
    if (!open) return;
    const list = element("ol", "log");
    list.append(...changes.map(changeRow));
    const more = count - changes.length;
    if (more > 0) list.append(element("li", "quiet", `and ${more.toLocaleString("en")} more, which the filter finds`));
    row.append(list);
  }
  setOpen(isOpen);
  return row;
}
