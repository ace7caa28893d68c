// Files in the node's store: reading one, and writing it by compare-and-set.

import { ApiError, getJSON, refused, request, revisionOf } from "./api.js";
import { CANNOT_WRITE, kindOf, lacksQuorum, LOGIN_REFUSED, NO_ANSWER, NO_QUORUM, OUTCOME_UNKNOWN } from "./failure.js";
import { localize } from "./moment.js";
import { textOf } from "./text.js";
import { lifetimeOf } from "./timeleft.js";

const PATIENCE = 30_000; // ms to wait for a value; the node itself gives up after some 5 s, and its journal after 25 s

// The address of a file below /v1. Browsers turn "/a/../b" into "/b", which is another file, and proxies do so even if the slashes
// are encoded. So such a path goes into the query.
export function place(path) {
  const names = path.split("/");
  if (names.some((name) => /^\.\.?$/.test(name))) return `files/?file=${encodeURIComponent(path)}`;
  return `files${names.map(encodeURIComponent).join("/")}`;
}

/**
 * Adds to the address of a write that the page holds no lock. So the holder of a lock that the write takes gets time to stop.
 * @param {string} what
 */
export const asOutsider = (what) => `${what}${what.includes("?") ? "&" : "?"}revoke=1`;

const LOCK_HELD = "This would take a lock from a program that may still run. End its session in the view Services, or wait if it is already stopping.";

/**
 * Throws the node's error BAD_PATH, with the cause, if no file can have a path.
 * @param {string} path
 * @param {AbortSignal} signal
 */
export async function checkPath(path, signal = AbortSignal.timeout(PATIENCE)) {
  await request("GET", "access", { query: { path }, signal });
}

/** @typedef {{rev: number, asOf: number, bytes?: Uint8Array, text?: string | null, entries?: object[]} & Record<string, unknown>} Content */

// Reads a path: { rev, bytes, text, lifetime, time, by, ofSession } for a file, where text is null if it is binary; { entries } for a directory,
// with more if these are not all; { rev: 0 } if there is nothing. It reads what the cluster agreed on last. With
// local it reads the state of this node, which the tree shows, and with rev that revision. The state that it
// has read is at least of revision asOf, which is a further field of the result.
/** @type {(path: string, more?: {rev?: number, local?: boolean, signal?: AbortSignal}) => Promise<Content>} */
export async function read(path, { rev = 0, local = false, signal } = {}) {
  const patience = AbortSignal.timeout(PATIENCE);
  signal = signal ? AbortSignal.any([signal, patience]) : patience;
  const query = { at: rev, local: local && !rev ? 1 : 0 };
  if (/[*?]/.test(path)) await checkPath(path, signal); // the search below would take it for a glob
  // Search for the path before requesting it, because browsers log "not found" as an error of the page.
  const { files: [first], rev: asOf } = path === "/" ? { files: [] } : await getJSON("walk", { glob: path, limit: 1, ...query }, signal);
  const file = first?.path === path ? first : undefined; // a directory gives its first file
  const lifetime = lifetimeOf(file);
  const origin = { time: file?.time, by: file?.by, ofSession: file?.ofSession };
  if (file?.text !== undefined && !file.cut) return { rev: file.rev, text: file.text, bytes: new TextEncoder().encode(file.text), lifetime, asOf, ...origin };
  if (!first && path !== "/") return { rev: 0, asOf };
  const answer = await request("GET", place(path), { query, signal });
  if (!answer.headers.get("ETag")) {
    const { entries, next } = await answer.json();
    return { rev: 0, entries, more: next !== undefined, asOf };
  }
  const bytes = new Uint8Array(await answer.arrayBuffer());
  return { rev: revisionOf(answer), bytes, text: textOf(bytes), lifetime, asOf, ...(file?.rev === revisionOf(answer) && origin) };
}

// Writes bytes to a path if its revision is still rev; 0: if there is no file. Returns the new revision. It has no
// time limit, because the browser may have to ask the user for a secret.
export async function write(path, bytes, rev, reason, signal) {
  const headers = rev ? { "If-Match": `"${rev}"` } : { "If-None-Match": "*" };
  return revisionOf(await reason.requestWrite("PUT", asOutsider(place(path)), { headers, body: bytes, signal }).catch(blame(path)));
}

// Asks the node whether "doozer edit" would question a new value. Returns { warning, line }; or, if it would not, {}
// or { notice }.
export async function checkEdit(path, bytes, signal) {
  try {
    return await (await request("POST", "check-edit", { query: { path }, body: bytes, signal })).json();
  } catch (err) {
    if (signal.aborted || err.status === 401 || err.reason === "PERMISSION_DENIED") throw err;
    // A proxy can refuse the check, and still take the write.
    if (err instanceof ApiError) return { warning: `the new text was not checked: ${err.message}` };
    await request("GET", "health", { signal }).catch((failure) => {
      if (!(failure instanceof ApiError)) throw failure; // the node itself is unreachable
    });
    return { warning: "the new text was not checked: the check got no answer" };
  }
}

// Deletes the file at a path if its revision is still rev.
export async function remove(path, rev, reason) {
  await reason.requestWrite("DELETE", asOutsider(place(path)), { headers: { "If-Match": `"${rev}"` } }).catch(blame(path));
}

// Returns a function that throws an error again, with the path of the file that has caused it.
export const blame = (path) => (err) => {
  throw Object.assign(err, { path });
};

// Performs a write, and returns a sentence about its outcome.
export async function attempt(done, act) {
  try {
    await act();
    return done;
  } catch (err) {
    return explainWrite(err);
  }
}

// The error of a write as sentences, which also say whether anything was written. changed replaces those for a failed comparison.
export function explainWrite(err, changed = "") {
  if (changed && err.error === "REV_MISMATCH") return changed;
  if (refused(err)) return `${explain(err)} Nothing was written.`;
  return OUTCOME_UNKNOWN;
}

// An error as a sentence for the user.
export function explain(err) {
  if (kindOf(err) === "down") return NO_ANSWER;
  if (err.status === 401) return err.hasPrompted ? "The node has not accepted your login for this. Try again, and log in with a secret that may write." : LOGIN_REFUSED;
  if (err.reason === "PERMISSION_DENIED") return "Your permissions do not allow this.";
  if (err.reason === "LOCK_HELD") return LOCK_HELD;
  if (lacksQuorum(err)) return NO_QUORUM;
  switch (err.error) {
    case "READONLY":
      return CANNOT_WRITE;
    case "REV_MISMATCH":
      return `${err.path ?? "A file"} has changed meanwhile.`;
    case "BAD_PATH":
      return `This path is invalid: ${err.detail.replace("bad path: ", "")}.`;
    case "ISDIR":
      return `${err.path ?? "This path"} is a directory.`;
    case "NOTDIR":
      return `A parent of ${err.path ?? "this path"} is a file, not a directory.`;
    case "TOO_LATE":
      return sentence(localize(err.detail));
  }
  return err.error === "OTHER" ? sentence(err.detail) : err.message;
}

export const sentence = (text) => `${text.slice(0, 1).toUpperCase()}${text.slice(1)}.`;
