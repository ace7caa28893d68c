// The rows of the view "Changes". A value appears only on a click, because it can be a password.

import { button } from "./button.js";
import { foldRuns } from "./change-runs.js";
import { undoCell } from "./change-undo.js";
import { differenceOf } from "./filehistory.js";
import { element } from "./line.js";
import { DRAINED } from "./owned.js";
import { reasonOf } from "./reason.js";
import { format } from "./route.js";
import { originOf, plural, printable, size } from "./value.js";

/** @typedef {import("./change-runs.js").Change} Change */
/** @typedef {import("./change-runs.js").Run} Run */

/** A list with a row for each command. */
export class ChangeRows {
  /** Whether a filter may leave out some files of a command. */
  isFiltered = false;
  #list;
  #say;
  /** @type {Map<string, {state: string, row: HTMLElement}>} */
  #shown = new Map();

  /**
   * @param {HTMLElement} list
   * @param {(text: string) => void} say shows the progress and the outcome of an undo
   */
  constructor(list, say) {
    this.#list = list;
    this.#say = say;
  }

  /**
   * Shows runs. Rows that stay the same keep their elements, with what the user has opened.
   * @param {Run[]} runs
   * @param {number} loadedFrom the revision from which on the runs lack no change
   * @param {boolean} areNews whether new rows stand out
   */
  show(runs, loadedFrom, areNews) {
    const before = this.#shown;
    this.#shown = new Map();
    for (const [key, run] of foldRuns(runs)) {
      const isPart = (run.first.command?.begun ?? Infinity) + 1 < loadedFrom;
      const state = `${run.newest} ${run.count} ${isPart}`;
      let shown = before.get(key);
      if (shown?.state !== state) {
        const isOpen = Boolean(shown?.row.querySelector("ol"));
        shown = { state, row: commandRow(run, summarize(run, isPart, this.isFiltered), isOpen, this.#say) };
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
 * Says which files a command has changed.
 * @param {Run} run
 * @param {boolean} isPart whether older changes may belong to it
 * @param {boolean} isFiltered
 * @returns {string}
 */
function summarize({ first, changes, count, deleted, dir, move }, isPart, isFiltered) {
  const drainMarks = changes.filter(({ verb }) => verb === "drain" || verb === "undrain");
  if (drainMarks.length > 0) return drainMarks.map(({ path }) => path.slice(DRAINED.length)).join(", ");
  /** @param {number} n */
  const files = (n) => `${isPart ? "at least " : ""}${plural(n, isFiltered ? "matching file" : "file")}`;
  // A filter, or the rules of the user, can hide either path of a moved file. An undo can also restore files that a move had replaced.
  if (move && (first.verb !== "undo" || count === 2 * deleted)) return `${files(Math.max(deleted, count - deleted))} from ${move.from} to ${move.to}`;
  return `${files(count)} in ${dir}${deleted ? `, ${deleted.toLocaleString("en")} deleted` : ""}`;
}

/**
 * Returns the row of a command: its time, author and kind, its file or their number, its undo, and its reason.
 * @param {Run} run
 * @param {string} summary for a command with several files
 * @param {boolean} isOpen whether its files are listed
 * @param {(text: string) => void} say
 * @returns {HTMLElement}
 */
function commandRow(run, summary, isOpen, say) {
  const { first, count } = run;
  const isExpiry = run.deleted === count && !first.by;
  const kind = run.changes.find(({ verb }) => verb)?.verb ?? (isExpiry ? "del" : count > 1 ? "txn" : undefined);
  const row = count > 1 ? foldedRow(run, kind, summary, isOpen) : new FileRow(first, kind).element;
  const [time = "", by = ""] = originOf({ time: first.time, by: first.by });
  row.prepend(element("span", "made", time), Object.assign(element("span", "by", by), { title: by }));
  row.querySelector(".rev")?.after(kind === "drain" || kind === "undrain" ? "" : undoCell(row, run, say), reasonOf(run));
  return row;
}

/**
 * Returns a link to the tree after a change.
 * @param {Change} change
 * @returns {HTMLElement}
 */
function revisionLink({ rev }) {
  const at = element("a", "rev", String(rev));
  at.href = format({ rev });
  at.title = `the tree at revision ${rev}`;
  return at;
}

/** The row for the change of one file. */
class FileRow {
  /** @type {HTMLElement} */
  element = element("li", "change");
  #change;
  #toggle = button("Show difference", () => (this.#shown ? this.#replaceDifference(null) : this.showDifference()));
  /** @type {HTMLElement | null} */
  #shown = null;

  /**
   * @param {Change} change
   * @param {string} kind
   */
  constructor(change, kind = change.del ? "del" : "set") {
    const { path, lock, del = false, len = 0 } = change;
    this.#change = change;
    const name = element("a", "name");
    name.append(element("bdi", "", lock ? `${lock} (lock)` : path)); // see changes.css
    name.href = format({ path });
    name.title = path;
    const value = element("span", "value stored");
    if (len > 0) value.append(button("Show value", () => showValue(value, change), "reveal"));
    const compare = element("span", "compare");
    compare.append(this.#toggle);
    this.#toggle.ariaExpanded = "false";

    const bytes = element("span", "size", !del ? size(len) : kind === "del" ? "" : "deleted");
    this.element.classList.toggle("del", del);
    this.element.append(element("span", "kind", kind), name, bytes, value, compare, revisionLink(change));
  }

  async showDifference() {
    if (this.#shown) return;
    const shown = element("div", "difference");
    shown.append(element("p", "quiet", "…"));
    this.#replaceDifference(shown);
    shown.replaceChildren(await differenceOf(this.#change));
  }

  /** @param {HTMLElement | null} shown */
  #replaceDifference(shown) {
    this.#shown?.remove();
    this.#shown = shown;
    this.#toggle.textContent = shown ? "Hide difference" : "Show difference";
    this.#toggle.ariaExpanded = String(shown !== null);
    if (shown) this.element.append(shown);
  }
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
 * Returns the row for several changes, with buttons that list them, without and with differences.
 * @param {Run} run
 * @param {string | undefined} kind
 * @param {string} summary
 * @param {boolean} isOpen
 * @returns {HTMLElement}
 */
function foldedRow({ first, changes, count }, kind, summary, isOpen) {
  const name = Object.assign(element("span", "name summary", summary), { title: summary });
  const toggle = button("", () => setOpen(toggle.ariaExpanded !== "true"));
  const [value, compare] = [element("span", "value"), element("span", "compare")];
  value.append(toggle);
  compare.append(button("Show differences", showDifferences));
  const row = element("li", "change");
  row.append(element("span", "kind", kind), name, value, compare, revisionLink(first));
  /** @type {FileRow[]} */
  let listed = [];

  /** @param {boolean} open */
  function setOpen(open) {
    toggle.textContent = open ? "Hide files" : "Show files";
    toggle.ariaExpanded = String(open);
    row.querySelector("ol")?.remove();
    listed = open ? changes.map((change) => new FileRow(change)) : [];
    if (!open) return;
    const list = element("ol", "log");
    list.append(...listed.map((file) => file.element));
    const more = count - changes.length;
    if (more > 0) list.append(element("li", "quiet", `and ${more.toLocaleString("en")} more, which the filter finds`));
    row.append(list);
  }

  // One file after the other, because each can need the journal.
  async function showDifferences() {
    if (listed.length === 0) setOpen(true);
    for (const file of listed) {
      if (file.element.isConnected) await file.showDifference();
    }
  }

  setOpen(isOpen);
  return row;
}
