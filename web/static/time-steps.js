// The steps of the time slider from change to change. They cross restarts, at which revisions jump, and continue in the journal.

import { changesOf } from "./log.js";

const PAGE = 100; // changes that a search forward requests at once

/** @typedef {{glob: string, clients: boolean, text?: string, has: (path: string) => boolean}} Selection a result of searchOf */

/**
 * Returns the revisions of the latest changes up to a revision, the newest first.
 * @param {Selection} selection
 * @param {{upTo?: number, known?: number, limit?: number}} range the search may end at the revision known
 * @param {AbortSignal} signal
 * @returns {Promise<number[]>}
 */
async function revisionsOf({ glob, clients, text = "" }, { upTo, known = 0, limit = 1 }, signal) {
  const query = { clients, text, known, limit, before: upTo === undefined ? 0 : upTo + 1 };
  let page = await changesOf(glob, query, signal);
  if (page.changes.length === 0 && page.older === "journal" && page.floor > known + 1) {
    page = await changesOf(glob, { ...query, before: Math.min(query.before || page.floor, page.floor), journal: true }, signal);
  }
  return page.changes.map((/** @type {{rev: number}} */ { rev }) => rev);
}

/**
 * The user sees the effect of the latest change up to a revision. Returns the revision of the change before that one, or
 * undefined if there is none.
 * @param {Selection} selection
 * @param {number} at
 * @param {AbortSignal} signal
 * @returns {Promise<number | undefined>}
 */
export async function previousChange(selection, at, signal) {
  const [last] = await revisionsOf(selection, { upTo: at }, signal);
  return last && (await revisionsOf(selection, { upTo: last - 1 }, signal))[0];
}

/**
 * Returns the revision of the first change after a revision, or Infinity if there is none.
 * @param {Selection} selection
 * @param {number} at
 * @param {AbortSignal} signal
 * @returns {Promise<number>}
 */
export async function nextChange(selection, at, signal) {
  const [newest = 0] = await revisionsOf(selection, { known: at }, signal);
  if (newest <= at) return Number.POSITIVE_INFINITY;
  // A watch finds no text, and does not cross each recovery, or a change of the user's permissions.
  const watched = selection.text ? 0 : await watchFirst(selection, at, signal).catch(() => 0);
  return watched || bisect(selection, at, newest, signal);
}

/**
 * Returns the revision of the first change after a revision, from a watch.
 * @param {Selection} selection
 * @param {number} at
 * @param {AbortSignal} signal
 * @returns {Promise<number>}
 */
async function watchFirst({ glob, has }, at, signal) {
  const wants = new URLSearchParams({ glob, rev: String(at + 1), page: "1" }); // a full node has a place for it
  const watch = new EventSource(`v1/watch?${wants}`);
  try {
    return await new Promise((resolve, reject) => {
      const see = (/** @type {MessageEvent} */ e) => has(JSON.parse(e.data).path) && resolve(Number.parseInt(e.lastEventId, 10));
      for (const kind of ["set", "del"]) watch.addEventListener(kind, see);
      for (const kind of ["end", "error"]) watch.addEventListener(kind, reject);
      signal.addEventListener("abort", reject);
    });
  } finally {
    watch.close();
  }
}

/**
 * Returns the revision of the first change after at, from the log. Every other request asks for the changes just before the
 * earliest known one. That crosses the jump of a restart at once, which halving alone would do in dozens of requests.
 * @param {Selection} selection
 * @param {number} at
 * @param {number} later the revision of any change after at
 * @param {AbortSignal} signal
 * @returns {Promise<number>}
 */
async function bisect(selection, at, later, signal) {
  let [low, high] = [at, later]; // no change lies in (at, low], and one lies at high
  for (let isHalf = false; high - low > 1; isHalf = !isHalf) {
    const upTo = isHalf ? low + Math.floor((high - low) / 2) : high - 1;
    const revs = await revisionsOf(selection, { upTo, known: low, limit: PAGE }, signal);
    const earliest = revs.findLast((rev) => rev > low);
    if (earliest === undefined) low = upTo;
    else if (earliest === revs.at(-1)) high = earliest;
    else return earliest;
  }
  return high;
}
