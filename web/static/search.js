// The search in values. The node does it, because the page has only their beginnings.

import { getJSON } from "./api.js";
import { explain } from "./files.js";
import { Latest } from "./latest.js";

const MOST = 1000; // matches at which a search stops
const TYPING = 150; // ms without a further key before a search begins
const REST = 2000; // ms between two searches for the same text, while files change
const PAUSE = 10; // a repeated search also waits so many times as long as the last one took, to spare a large tree
const LONGEST_PAUSE = 60_000; // ms

/**
 * A match of /v1/search.
 * @typedef {{path: string, rev: number, line: number, before: string, match: string, after: string}} Match
 */

/** Keeps the matches of a text up to date. */
export class ValueSearch {
  /** @type {Map<string, Match>} by path */
  matches = new Map();
  /** Whether the first answer is still to come. */
  isPending = false;
  /** Why matches may be missing, as a sentence. */
  problem = "";
  #text = "";
  #rev = 0;
  #delay = TYPING; // ms before the next search
  #found;
  #latest = new Latest(REST, (/** @type {AbortSignal} */ signal) => this.#search(signal));

  /** @param {() => void} found is called after each search */
  constructor(found) {
    this.#found = found;
  }

  /**
   * Drops the matches, and begins another search.
   * @param {string} text "" for none
   * @param {number} rev 0 for the present
   */
  begin(text, rev) {
    this.#text = text;
    this.#rev = rev;
    this.#delay = TYPING;
    this.matches = new Map();
    this.problem = "";
    this.isPending = text !== "";
    if (text) void this.#latest.now();
    else this.#latest.stop();
  }

  /**
   * Searches again if changes from the stream can alter the matches.
   * @param {{path: string, rev?: number, text?: string, cut?: boolean, del?: boolean}[]} files
   */
  changed(files) {
    if (!this.#text || this.#rev) return;
    const sought = this.#text.toUpperCase();
    const altering = files.filter(({ path, text, cut, del }) => {
      const mayMatch = !del && (cut || text === undefined || text.toUpperCase().includes(sought));
      return mayMatch || this.matches.has(path);
    });
    if (altering.length > 0) this.#latest.soon(altering);
  }

  /**
   * @param {AbortSignal} signal
   * @returns {Promise<number | undefined>} the revision at which the search began
   */
  async #search(signal) {
    await new Promise((resolve) => setTimeout(resolve, this.#delay));
    const began = performance.now();
    const matches = new Map();
    let problem = "";
    let asOf;
    try {
      let after = "";
      do {
        const query = { text: this.#text, at: this.#rev, local: 1, limit: MOST - matches.size, after };
        const { files, next, rev } = await getJSON("search", query, signal);
        asOf ??= rev;
        for (const match of files) matches.set(match.path, match);
        after = next;
      } while (after && matches.size < MOST);
      if (after) problem = `The search stopped after ${MOST.toLocaleString("en")} matching values: type a longer text.`;
    } catch (err) {
      problem = `Not all values were searched. ${explain(err)}`;
    }
    signal.throwIfAborted();
    this.#delay = Math.min(PAUSE * (performance.now() - began), LONGEST_PAUSE);
    this.matches = matches;
    this.problem = problem;
    this.isPending = false;
    this.#found();
    return this.#rev ? undefined : asOf;
  }
}
