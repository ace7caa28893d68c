// The three-way merge of texts, line by line: pure functions.

import { diff, lines } from "./diff.js";

/**
 * A text that replaces the lines of the base with from <= index < to.
 * @typedef {{from: number, to: number, text: string}} Hunk
 */

/**
 * Returns base with the changes of both sides, or null if they overlap: they change the same line in different ways, or
 * one inserts next to a change of the other. Such lines can belong to a section that the other side has deleted.
 * @param {string} base
 * @param {string} mine
 * @param {string} theirs
 * @returns {string | null}
 */
export function merge(base, mine, theirs) {
  // With a further line feed each line has one, so appending a line does not change the one before.
  const old = lines(`${base}\n`);
  const hunks = [mine, theirs].flatMap((side) => hunksOf(`${base}\n`, `${side}\n`));
  hunks.sort((a, b) => a.from - b.from || a.to - b.to);

  let merged = "";
  let last = { from: -1, to: 0, text: "" };
  for (const hunk of hunks) {
    const isSamePlace = hunk.from === last.from && hunk.to === last.to;
    if (isSamePlace && hunk.text === last.text) continue;
    const hasInsertion = hunk.from === hunk.to || last.from === last.to;
    const isAdjacent = last.from >= 0 && hunk.from === last.to;
    if (hunk.from < last.to || (isAdjacent && hasInsertion)) return null;
    merged += old.slice(last.to, hunk.from).join("") + hunk.text;
    last = hunk;
  }
  return (merged + old.slice(last.to).join("")).slice(0, -1);
}

/**
 * @param {string} before
 * @param {string} after
 * @returns {Hunk[]}
 */
function hunksOf(before, after) {
  /** @type {Hunk[]} */
  const hunks = [];
  let at = 0;
  for (const [kind, line] of diff(before, after)) {
    if (kind === " ") {
      at++;
      continue;
    }
    let hunk = hunks.at(-1);
    if (hunk?.to !== at) {
      hunk = { from: at, to: at, text: "" };
      hunks.push(hunk);
    }
    if (kind === "+") hunk.text += line;
    else hunk.to = ++at;
  }
  return hunks;
}
