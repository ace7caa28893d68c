// Why a request has failed, in the terms in which a user can act on it.

import { ApiError } from "./api.js";
import { format } from "./moment.js";

/** The ms before a view repeats a read that has failed. */
export const RETRY = 2_000;

export const NO_ANSWER = "This node does not answer.";
export const CANNOT_WRITE = "This node cannot write now; another one may.";
export const OUTCOME_UNKNOWN = "No answer, so it is not known whether this was done, or will be.";
export const LOGIN_REFUSED = "The node refuses your login. Log in again.";

/**
 * The kind of a failure: the node does not answer, it refuses the login, the user lacks a permission, or the node answers and
 * cannot give the data.
 * @typedef {"down" | "login" | "permission" | "unreadable"} FailureKind
 */

/**
 * Returns the kind of a request's error. Only a proxy answers with an error that has none of the protocol's names.
 * @param {unknown} err
 * @returns {FailureKind}
 */
export function kindOf(err) {
  if (!(err instanceof ApiError)) return "down";
  if (err.status === 401) return "login";
  if (err.status === 403) return "permission";
  return err.status >= 502 && !/^[A-Z_]+$/.test(err.error) ? "down" : "unreadable";
}

/**
 * Whether the user may not read the data. A view then drops what it has, whereas it keeps an old state after other errors.
 * @param {unknown} err
 */
export const isRefusal = (err) => ["login", "permission"].includes(kindOf(err));

/**
 * Whether the same read can succeed later, while the user's permissions stay as they are.
 * @param {any} err
 */
export const isTransient = (err) => !(err instanceof ApiError) || err.status === 401 || err.status === 429 || err.status >= 500;

/**
 * Says that a view shows an old state.
 * @param {number} asOf when the view has read it, in ms
 */
export const describeAge = (asOf) => `The page shows the last state that it could read, at ${format(new Date(asOf))}.`;

let isSilent = false;
/** @type {(() => void)[]} */
const silenceListeners = [];

/**
 * Returns NO_ANSWER while the banner gets no answer from the node, and otherwise "". The banner notices a node that hangs within
 * seconds, whereas a view has to wait much longer for its own requests, which may read the journal.
 */
export const describeSilence = () => (isSilent ? NO_ANSWER : "");

/**
 * Calls a function whenever the result of describeSilence changes.
 * @param {() => void} listener
 */
export function followSilence(listener) {
  silenceListeners.push(listener);
}

/** @param {boolean} silent whether the banner's latest request got no answer */
export function noteSilence(silent) {
  if (silent === isSilent) return;
  isSilent = silent;
  for (const listener of silenceListeners) listener();
}

/** Whether the banner says that the cluster is down. */
export const isClusterDown = () => document.body.dataset.health === "down";

/** Whether the banner says that the cluster works. */
export const isClusterUp = () => ["well", "at risk"].includes(document.body.dataset.health ?? "");

/**
 * Whether a node has refused a request because it has no quorum. A node that has lost quorum some time ago refuses writes
 * without naming that cause.
 * @param {ApiError} err
 */
export const lacksQuorum = (err) => err.reason === "NO_QUORUM" || (err.error === "READONLY" && (err.detail.includes("no quorum") || isClusterDown()));

export const NO_QUORUM = "This node has no quorum: it cannot reach a majority of the members.";

/**
 * Says why a view cannot show its data.
 * @param {any} err
 * @param {string} what the data, as in "the sessions"
 * @returns {string}
 */
export function explainRead(err, what) {
  switch (kindOf(err)) {
    case "down":
      return NO_ANSWER;
    case "login":
      return LOGIN_REFUSED;
    case "permission":
      return `You are not permitted to read ${what}.`;
    default:
      return `The node cannot read ${what}: ${err.detail || err.error}.`;
  }
}
