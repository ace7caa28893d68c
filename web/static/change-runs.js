// Which changes belong together: those of one command of several transactions, or else those of one revision.

/** The changes that a run keeps. It only counts the others. */
const KEPT = 200;

/** @typedef {{from: string, to: string}} Move */

/**
 * A change, as /v1/changes has it.
 * @typedef {object} Change
 * @property {string} path
 * @property {number} rev
 * @property {boolean} [del]
 * @property {string} [text]
 * @property {string} [hex]
 * @property {number} [len]
 * @property {boolean} [cut]
 * @property {string} [time]
 * @property {string} [by]
 * @property {string} [reason]
 * @property {string} [verb]
 * @property {boolean} [ofSession]
 * @property {string} [lock]
 * @property {Move} [move]
 * @property {string} [commandKey]
 * @property {{kind: string, begun: number}} [command]
 */

/**
 * Changes that belong together.
 * @typedef {object} Run
 * @property {string} key the same for runs that belong together
 * @property {Change} first the newest change
 * @property {Change[]} changes the newest ones
 * @property {string} reason the newest one, or ""
 * @property {Move | undefined} move the paths, if the changes are a move
 * @property {number} count of all changes
 * @property {number} deleted how many of them are deletions
 * @property {string} dir the directory that has all files, with a slash at its end
 * @property {number} newest revision
 * @property {number} oldest revision
 */

/**
 * Returns the runs of changes, which come the newest first.
 * @param {Change[]} changes
 * @returns {Run[]}
 */
export function runsOf(changes) {
  return joinRuns(
    changes.map((change) => {
      const { path, rev, del, reason = "", move, commandKey } = change;
      return {
        key: commandKey ?? String(rev),
        first: change,
        changes: [change],
        reason,
        move,
        count: 1,
        deleted: del ? 1 : 0,
        dir: dirOf(path),
        newest: rev,
        oldest: rev,
      };
    }),
  );
}

/**
 * Joins neighbours that belong together. So either end of the result can be cut off without a gap.
 * @param {Run[]} runs
 * @returns {Run[]}
 */
export function joinRuns(runs) {
  /** @type {Run[]} */
  const joined = [];
  for (const run of runs) {
    const last = joined.at(-1);
    if (last?.key === run.key) joined[joined.length - 1] = sumOf(last, run);
    else joined.push(run);
  }
  return joined;
}

/**
 * Joins all runs that belong together, also if other clients have written in between.
 * @param {Run[]} runs
 * @returns {Map<string, Run>} by key, the newest first
 */
export function foldRuns(runs) {
  /** @type {Map<string, Run>} */
  const folded = new Map();
  for (const run of runs) {
    const newer = folded.get(run.key);
    folded.set(run.key, newer ? sumOf(newer, run) : run);
  }
  return folded;
}

/**
 * @param {Run} newer
 * @param {Run} older
 * @returns {Run}
 */
function sumOf(newer, older) {
  let { dir } = newer;
  while (!older.dir.startsWith(dir)) dir = dirOf(dir.slice(0, -1));
  return {
    ...newer,
    changes: newer.changes.length < KEPT ? [...newer.changes, ...older.changes].slice(0, KEPT) : newer.changes,
    reason: newer.reason || older.reason,
    move: newer.move ?? older.move,
    count: newer.count + older.count,
    deleted: newer.deleted + older.deleted,
    dir,
    oldest: older.oldest,
  };
}

/**
 * @param {string} path
 * @returns {string}
 */
function dirOf(path) {
  return path.slice(0, path.lastIndexOf("/") + 1);
}
