// Data that a view keeps asking the node for, together with what is known about its freshness.

import { request } from "./api.js";
import { describeAge, describeSilence, explainRead, isRefusal, RETRY } from "./failure.js";
import { Latest } from "./latest.js";

const REST = 300; // ms between an answer and the next request, at least
const PATIENCE = 30_000; // ms that an answer may take

const CUT_OFF = "This node has lost quorum, or the other members find it sick. What it shows may be out of date.";

/** The latest answer of one route, from the state of the node itself. */
export class Reading {
  /** @type {any} null before the first answer, and once the user may no longer see it */
  answer = null;
  asOf = 0; // when the answer arrived, in ms
  isCutOff = false; // whether the node has said that it may lag behind its cluster

  #failure = ""; // why the latest request has failed
  #settled = 0; // when the latest request ended, in ms; Infinity while one is open
  #latest = new Latest(REST, (/** @type {AbortSignal} */ signal) => this.#read(signal));
  #what;
  #route;
  #query;
  #draw;

  /**
   * @param {string} what the data, as in "the sessions"
   * @param {string} route its address below /v1
   * @param {() => object} query returns the parameters of the next request
   * @param {() => void} draw is called after each answer or error
   */
  constructor(what, route, query, draw) {
    this.#what = what;
    this.#route = route;
    this.#query = query;
    this.#draw = draw;
  }

  /** Why the answer may be old, or is missing; "" if it is current. */
  get problem() {
    return this.#failure || describeSilence();
  }

  /**
   * Asks soon, and again until the answer has some changes.
   * @param {{rev?: number}[]} [changes]
   */
  soon(changes = []) {
    this.#latest.soon(changes);
  }

  /**
   * Asks again if the latest request has ended some time ago. After an error, a shorter time is enough.
   * @param {number} ms
   */
  refreshAfter(ms) {
    if (Date.now() - this.#settled >= (this.#failure ? Math.min(ms, RETRY) : ms)) this.soon();
  }

  /** Ends the requests, and forgets the answer. */
  stop() {
    this.#latest.stop();
    [this.answer, this.#failure, this.isCutOff] = [null, "", false];
  }

  /**
   * Returns the revision of the answer, which can be older than the stream. A long list takes the node longer, so the next
   * request waits that much longer.
   * @param {AbortSignal} signal
   * @returns {Promise<number | undefined>}
   */
  async #read(signal) {
    const began = Date.now();
    this.#settled = Number.POSITIVE_INFINITY;
    try {
      const patient = AbortSignal.any([signal, AbortSignal.timeout(PATIENCE)]);
      const response = await request("GET", this.#route, { query: { ...this.#query(), local: 1 }, signal: patient });
      const answer = await response.json();
      signal.throwIfAborted();
      [this.answer, this.asOf, this.#failure, this.isCutOff] = [answer, Date.now(), "", response.headers.has("Doozer-Sick")];
    } catch (err) {
      signal.throwIfAborted();
      [this.#failure, this.isCutOff] = [explainRead(err, this.#what), false];
      if (isRefusal(err)) this.answer = null;
    }
    this.#settled = Date.now();
    this.#draw();
    await new Promise((resolve) => setTimeout(resolve, this.#failure ? RETRY : Math.min(3 * (Date.now() - began), RETRY)));
    return this.#failure ? undefined : this.answer?.rev;
  }
}

/**
 * Says why the data of a view may not be current, or returns "" if it is.
 * @param {Reading[]} readings
 * @returns {string}
 */
export function describeProblems(readings) {
  const sentences = new Set(readings.map(({ problem, isCutOff }) => (isCutOff ? CUT_OFF : problem)));
  const old = readings.filter(({ problem, answer }) => problem && answer).map(({ asOf }) => asOf);
  if (old.length > 0) sentences.add(describeAge(Math.max(...old)));
  return [...sentences].filter(Boolean).join(" ");
}
