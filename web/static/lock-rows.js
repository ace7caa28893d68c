// The rows for the locks and sessions of /v1/sessions, and the dialog that ends a session. web/session_list.go defines the types.

import { confirmAction } from "./confirm.js";
import { explainWrite } from "./files.js";
import { element } from "./line.js";
import { requestWrite } from "./resend.js";
import { format as addressOf } from "./route.js";
import { inUnits } from "./timeleft.js";
import { plural } from "./value.js";

/** @typedef {{count: number, paths: string[]}} LockPaths */
/** @typedef {{session: string, label?: string, files: number, holds: LockPaths, awaits: LockPaths, version: string}} Session */
/**
 * @typedef {object} Place
 * @property {string} file
 * @property {"holder" | "waiter" | "obstacle"} role
 * @property {number} rank
 * @property {number} token
 * @property {string} [session]
 * @property {string} [label]
 * @property {string} [value]
 * @property {number} [age_ms]
 * @property {boolean} [expires]
 * @property {boolean} [stopping]
 * @property {number} [time_left_ms]
 * @property {boolean} [may_end]
 * @property {Session} [owner]
 */
/** @typedef {{path: string, limit: number, holders: number, waiters: number, obstacles: number, omitted: number, queue: Place[]}} Lock */
/** @typedef {{key?: string, look?: string, heading?: boolean, cells: object}} Row */
/** @typedef {(text: string) => void} Say */

/** The class of each column, by the column's name. */
export const LOCK_COLUMNS = { "Lock and queue": "place", State: "look", "In the queue": "age", Value: "address", Token: "token", "": "action" };
export const SESSION_COLUMNS = { Session: "node", Owner: "by", Holds: "holds", "Waits for": "awaits", Files: "waiting" };

const LOOKS = { holder: "well", waiter: "free", obstacle: "weak" };

/**
 * Returns the address of the view that shows only one session, with its locks and instances.
 * @param {string} session
 */
const addressOfSession = (session) => addressOf({ view: "services", filter: session });

/**
 * Returns a heading for a lock, and a row for each place in its queue.
 * @param {Lock} lock
 * @param {number} elapsed the ms since the node's answer
 * @param {Say | null} say shows the outcome of ending a session; null if the rows are to have no button for that
 * @returns {Row[]}
 */
export function rowsOfLock(lock, elapsed, say) {
  const { path, holders, waiters, obstacles, omitted, queue } = lock;
  const counts = [plural(holders, "holder"), plural(waiters, "waiter"), obstacles > 0 && `${plural(obstacles, "file")} in the way`];
  const heading = { "Lock and queue": { text: path, href: addressOf({ path }) }, State: counts.filter(Boolean).join(", ") };
  /** @type {Row[]} */
  const rows = [{ key: path, heading: true, look: obstacles > 0 ? "weak" : "", cells: heading }];
  for (const place of queue) {
    const { file, role, token, session, label, value = "", age_ms: age, stopping } = place;
    const cells = {
      "Lock and queue": session ? { text: label || session, href: addressOfSession(session) } : { text: file, href: addressOf({ path: file }) },
      State: describeRole(place, lock) + (stopping ? describeStop(place, elapsed) : ""),
      "In the queue": age === undefined ? "" : inUnits(age + elapsed),
      Value: { stored: value },
      Token: role === "holder" ? String(token) : "",
      "": say && place.may_end ? buttonOf(path, place, say) : "",
    };
    rows.push({ key: `${file} ${token}`, look: stopping ? "weak" : LOOKS[role], cells });
  }
  if (omitted > 0) rows.push({ cells: { "Lock and queue": `And ${omitted.toLocaleString("en")} more. The filter finds them.` } });
  return rows;
}

/**
 * @param {Place} place
 * @param {Lock} lock
 * @returns {string}
 */
function describeRole({ role, rank, expires }, { limit, waiters }) {
  if (role === "obstacle") return expires ? "is in the way until it expires" : "is in the way";
  if (role === "waiter") return `waiter ${rank} of ${waiters}`;
  return limit > 1 ? `holder ${rank} of ${limit}` : "holder";
}

/**
 * Says how long the place of an ended session stays.
 * @param {Place} place
 * @param {number} elapsed the ms since the node's answer
 * @returns {string}
 */
function describeStop({ role, time_left_ms: left }, elapsed) {
  const when = left === undefined ? "when its program has had time to stop" : left - elapsed < 1000 ? "in a moment" : `in ${inUnits(left - elapsed)}`;
  return `: its session has ended, and ${role === "holder" ? "the lock passes on" : "it leaves the queue"} ${when}`;
}

/**
 * Returns the cell with the action for a place, or "" if there is none.
 * @param {string} lock
 * @param {Place} place
 * @param {Say} say
 */
function buttonOf(lock, place, say) {
  const { owner, stopping } = place;
  if (stopping) return { text: "At once", act: () => skipWait(lock, place, say) };
  return owner ? { text: "End session", act: () => endHolder(lock, place, owner, say) } : "";
}

/**
 * @param {LockPaths} locks
 * @returns {string}
 */
function listPaths({ count, paths }) {
  return paths.join(", ") + (count > paths.length ? ` and ${(count - paths.length).toLocaleString("en")} more` : "");
}

/**
 * Returns the row of a session.
 * @param {Session} session
 * @returns {Row}
 */
export function rowOfSession({ session, label = "", files, holds, awaits }) {
  const name = { text: session, href: addressOfSession(session) };
  return { key: session, cells: { Session: name, Owner: label, Holds: listPaths(holds), "Waits for": listPaths(awaits), Files: String(files) } };
}

/**
 * Asks, and ends the session of a lock's holder, unless the session is no longer as the dialog has shown it.
 * @param {string} lock
 * @param {Place} place
 * @param {Session} owner
 * @param {Say} say
 */
async function endHolder(lock, { file, token }, { session, label, files, holds, awaits, version }, say) {
  const by = label || session;
  const preview = element("div");
  preview.append(element("p", "", `It holds ${listPaths(holds)}.`));
  if (awaits.count > 0) preview.append(element("p", "", `It waits for ${listPaths(awaits)}.`));
  const details = [`Its locks and services end with it: ${plural(files, "file")} in all.`];
  const question = `End the session of ${by}, which holds ${lock}?`;
  const conditions = { place: file, token: String(token), version };
  await endSession(session, say, { by, dialog: { question, details, preview }, conditions, named: `${by}, which held ${lock},` });
}

/**
 * Asks, and takes the locks from a session that has ended, before its program's time to stop is over.
 * @param {string} lock
 * @param {Place} place
 * @param {Say} say
 */
async function skipWait(lock, { file, token, session = "", label }, say) {
  const by = label || session;
  const details = [`Its session has ended. It keeps its place at ${lock}, and at any other lock, until it has had time to stop.`];
  const warnings = ["Continue only if you have stopped the program. Otherwise it may still work while the next holder starts."];
  if (!(await confirmAction({ question: `Pass the locks of ${by} on at once?`, details, warnings, action: "Pass the locks on" }))) return;

  say(`Passing the locks of ${by} on…`);
  const done = `The locks of ${by} have passed on.`;
  say(await deleteSession(session, { now: "1", place: file, token: String(token) }, { by, done, changed: `${by} has left ${lock} meanwhile. Nothing was written.` }));
}

/**
 * Sends the deletion of a session, and returns sentences about the outcome.
 * @param {string} session
 * @param {Record<string, string>} query
 * @param {{by: string, done: string, changed: string}} words its program, and the sentences for a success and a failed condition
 * @returns {Promise<string>}
 */
function deleteSession(session, query, { by, done, changed }) {
  const explainFailure = (/** @type {any} */ err) => (err.error === "REV_MISMATCH" ? changed : `${by}: ${explainWrite(err)}`);
  return requestWrite("DELETE", `sessions/${encodeURIComponent(session)}?${new URLSearchParams(query)}`, {}).then(() => done, explainFailure);
}

/**
 * Asks, and ends a session. Its locks pass on when its program has had time to stop, unless the user chooses otherwise.
 * @param {string} session
 * @param {Say} say
 * @param {object} [known] what the caller knows about the session
 * @param {string} [known.by] its program
 * @param {string} [known.named] its program, in the sentence for a failed condition
 * @param {object} [known.dialog] parts of the dialog
 * @param {Record<string, string>} [known.conditions] the request's conditions
 */
export async function endSession(session, say, { by = session, named = by, dialog = {}, conditions = {} } = {}) {
  const [question, details] = [`End the session ${session}?`, ["Its locks and services end with it."]];
  const warnings = ["The holder may still run. It loses the lock when it hears from the cluster."];
  const when = element("select", "field");
  when.append(new Option("When the holder has had time to stop", "revoke"), new Option("At once: I have stopped the holder", "now"));
  const field = element("label", "reason-field", "Pass its locks on");
  field.append(when);
  if (!(await confirmAction({ question, details, ...dialog, warnings, action: "End the session", field }))) return;

  say(`Ending the session of ${by}…`);
  const later = when.value === "revoke" ? " Its locks pass on within its lease and lock-delay." : "";
  const [done, changed] = [`The session of ${by} has ended.${later}`, `The session of ${named} has changed meanwhile. No session was ended.`];
  say(await deleteSession(session, { [when.value]: "1", ...conditions }, { by, done, changed }));
}
