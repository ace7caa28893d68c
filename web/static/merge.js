// The three-way merge of texts, line by line: pure functions.
//
// A difference does not say which of several equal lines was changed, so a merge of two differences can move an edit to
// another entry of a list. This merge cuts the texts at anchors: lines whose place is certain in all three. Each part
// between two anchors comes whole from one side.

import { alwaysKept, lines } from "./diff.js";

/**
 * Returns base with the changes of both sides, or null if no anchor separates them.
 * @param {string} base
 * @param {string} mine
 * @param {string} theirs
 * @returns {string | null}
 */
export function merge(base, mine, theirs) {
  if (mine === theirs) return mine;
  const old = lines(base);
  const left = lines(mine);
  const right = lines(theirs);

  let merged = "";
  let from = { old: 0, left: 0, right: 0 };
  for (const to of [...anchorsOf(old, left, right), { old: old.length, left: left.length, right: right.length }]) {
    const part = mergePart(old.slice(from.old, to.old), left.slice(from.left, to.left), right.slice(from.right, to.right));
    if (part === null) return null;
    merged += part + (old[to.old] ?? "");
    from = { old: to.old + 1, left: to.left + 1, right: to.right + 1 };
  }
  return merged;
}

/**
 * Returns the indexes of the lines that occur once in each text, and that every shortest difference keeps.
 * @param {string[]} old
 * @param {string[]} left
 * @param {string[]} right
 */
function anchorsOf(old, left, right) {
  const repeated = new Set([old, left, right].flatMap(repeatedLines));
  const inLeft = alwaysKept(old, left);
  const inRight = alwaysKept(old, right);
  return old.flatMap((line, i) => {
    const [l, r] = [inLeft.get(i), inRight.get(i)];
    return l === undefined || r === undefined || repeated.has(line) ? [] : [{ old: i, left: l, right: r }];
  });
}

/** @param {string[]} text */
function repeatedLines(text) {
  const last = new Map(text.map((line, i) => [line, i]));
  return text.filter((line, i) => last.get(line) !== i);
}

/**
 * Returns the text of the side that has changed a part, or null for a conflict.
 * @param {string[]} old
 * @param {string[]} left
 * @param {string[]} right
 * @returns {string | null}
 */
function mergePart(old, left, right) {
  const [base, mine, theirs] = [old.join(""), left.join(""), right.join("")];
  if (mine === base) return theirs;
  if (theirs === base) return mine;
  return mine === theirs && hasOneDifference(old, left) ? mine : null;
}

/**
 * Whether it is certain which lines an edit has changed. Otherwise two edits with the same result can be different ones,
 * such as the deletions of two equal entries.
 * @param {string[]} old
 * @param {string[]} edited
 */
function hasOneDifference(old, edited) {
  const kept = alwaysKept(old, edited);
  const present = new Set(edited);
  return old.every((line, i) => kept.has(i) || !present.has(line));
}
