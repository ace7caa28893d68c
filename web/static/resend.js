// Writes that survive a lost answer. All attempts have the same id and stamp, so the cluster applies only one of them.

import { ApiError, latestStamp, refused, request } from "./api.js";

const RESEND = 10_000; // ms in which further attempts begin
const PAUSE = 100; // ms after the first failed attempt; it doubles up to a second
const LATE = 3500; // ms without an answer before a further attempt, which a load balancer may give to another node
const RATE = 100; // bytes of a body that add 1 ms to that
const STARTS = 3; // ids for one write; the error of the last one counts

/** @typedef {{headers?: Record<string, string>, body?: any, signal?: AbortSignal}} Content */

/**
 * Is `request` for a write. Without a stamp it makes only one attempt.
 * @param {string} method
 * @param {string} what
 * @param {Content} content
 * @returns {Promise<Response>}
 */
export async function requestWrite(method, what, content) {
  for (let starts = 1, stamp = latestStamp(); stamp; starts++) {
    const id = Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
    const over = new AbortController();
    const signal = AbortSignal.any([over.signal, content.signal ?? over.signal]);
    const send = async () => {
      const answer = await request(method, what, { ...content, query: { id, stamp }, signal });
      return new Response(await answer.blob(), answer); // the body can be lost, too
    };
    try {
      return await settleWrite(send, LATE + (content.body?.length ?? 0) / RATE, signal);
    } catch (err) {
      if (!(err instanceof ApiError && isStale(err)) || starts === STARTS) throw err;
      stamp = err.stamp;
    } finally {
      over.abort();
    }
  }
  return request(method, what, content);
}

/**
 * Whether a node has refused the stamp.
 * @param {ApiError} err
 */
export const isStale = (err) => err.reason === "STALE_STAMP";

/** What the failed attempts of a write have shown. The libraries have the same rule: see client/testdata/resend.json. */
export class Outcome {
  /** @type {unknown} the error of an attempt that may have been applied */
  doubt = null;
  isStopped = false; // each further attempt would fail, or ask for the secret again

  /**
   * Notes the failure of an attempt. It throws the error of the write, if no attempt can change that any longer.
   * @param {any} err
   * @param {number} open the other attempts that are unanswered
   */
  noteFailure(err, open) {
    if (err instanceof ApiError && err.isRecorded) throw err;
    if (!refused(err)) this.doubt = err;
    if (isStale(err) || err.status === 401) this.isStopped = true;
    if (open === 0 && (!this.doubt || this.isStopped)) throw this.doubt ?? err;
  }
}

/**
 * Repeats a write until its outcome is known. An attempt has no time limit, because the browser may be asking for a secret.
 * @param {() => Promise<Response>} send
 * @param {number} late the ms after which an unanswered attempt is repeated
 * @param {AbortSignal} signal
 * @returns {Promise<Response>}
 */
async function settleWrite(send, late, signal) {
  const unanswered = new Set();
  let end = performance.now() + RESEND;
  const outcome = new Outcome();
  for (let due = 0, pause = PAUSE; due < end || unanswered.size > 0; ) {
    if (due < end && due <= performance.now()) {
      /** @type {Promise<object>} */
      const attempt = send().then((answer) => ({ attempt, answer }), (err) => ({ attempt, err }));
      unanswered.add(attempt);
      due = performance.now() + late;
    }
    const timer = new Promise((resolve) => due < end && setTimeout(resolve, due - performance.now(), {}));
    const { attempt, answer, err } = await Promise.race([...unanswered, timer]);
    if (answer) return answer;
    signal.throwIfAborted();
    if (!unanswered.delete(attempt)) continue;

    outcome.noteFailure(err, unanswered.size);
    if (outcome.isStopped) end = 0;
    [due, pause] = [performance.now() + pause, Math.min(2 * pause, 1000)];
  }
  throw outcome.doubt;
}
