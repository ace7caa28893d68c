// The progress after "Save": how many of the programs that follow the file run the change.

import { getJSON } from "./api.js";
import { button } from "./button.js";
import { explainRead, isRefusal } from "./failure.js";
import { element } from "./line.js";
import { listOf, PATIENCE, ROWS } from "./watchers.js";

const WAIT = 60_000; // ms after which the page stops asking, until the user asks again
const STEP = 1; // seconds that one request waits for an outcome
const UNDO_AGE = 1_000; // ms that an undo is assumed to be old when the panel shows it

/** @typedef {import("./watchers.js").Summary} Summary */

/**
 * A stored change.
 * @typedef {object} Saved
 * @property {number} rev
 * @property {number} sentAt when the write was sent, by performance.now()
 */

/** @param {Summary} summary */
const mirrorsOf = ({ counts }) => counts.current + counts.behind + counts.rejected + counts.gone;

/**
 * Says how far a change has come, and returns the outcome.
 * @param {Summary} summary
 * @param {number} seen the most mirrors of an earlier list. The mirrors of a node that has restarted are in no later one.
 * @returns {{outcome: Summary["outcome"], said: string}}
 */
export function describeProgress(summary, seen) {
  const { rev, counts } = summary;
  const mirrors = Math.max(seen, mirrorsOf(summary));
  const vanished = mirrors - mirrorsOf(summary);
  const outcome = vanished > 0 && ["confirmed", "nobody"].includes(summary.outcome) ? "unconfirmed" : summary.outcome;
  const share = (/** @type {number} */ n) => `${n.toLocaleString("en")} of ${mirrors.toLocaleString("en")} ${mirrors === 1 ? "mirror" : "mirrors"}`;
  const running = `Revision ${rev} runs in ${share(counts.current)}.`;
  switch (outcome) {
    case "nobody":
      return { outcome, said: "No program follows this file." };
    case "rejected":
      return { outcome, said: `Revision ${rev} is rejected by ${share(counts.rejected)}.` };
    case "unconfirmed": {
      const lost = vanished > 0 ? `${share(vanished)} can no longer be found.` : "";
      const plain = counts.plain > 0 ? "A plain watch cannot confirm a change." : "";
      return { outcome, said: [`Revision ${rev} is not confirmed by all programs.`, mirrors > 0 && `It runs in ${share(counts.current)}.`, lost, plain].filter(Boolean).join(" ") };
    }
    default:
      return { outcome, said: running };
  }
}

/**
 * Resolves when the tab is in sight.
 * @param {AbortSignal} signal
 */
async function untilVisible(signal) {
  while (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true, signal }));
}

/** The part of the file panel that follows the user's latest change. */
export class Rollout {
  element = element("div", "rollout");
  #undo;
  #path = "";
  #rev = 0; // the revision of the change; 0 if none is shown
  #isUndoing = false; // whether the user has asked to undo the change
  #isDeleted = false; // whether the panel has last shown no file
  #following = new AbortController();
  #status = element("p");
  #buttons = element("p", "buttons");
  #list = element("div");

  /** @param {(rev: number) => void} undo shows the undo of a change, and asks */
  constructor(undo) {
    this.#undo = undo;
    this.#status.role = "status";
    this.element.append(this.#status, this.#buttons, this.#list);
    this.hide();
  }

  /**
   * Shows the progress of a change until its outcome is known.
   * @param {string} path
   * @param {Saved} saved
   */
  async follow(path, saved) {
    this.hide();
    const { signal } = this.#following;
    const again = (/** @type {string} */ label) => button(label, () => this.follow(path, saved));
    [this.#path, this.#rev] = [path, saved.rev];
    this.#show("pending", `Asking the programs whether they run revision ${saved.rev}…`);
    try {
      const { summary, outcome, said } = await this.#await(saved, signal);
      const undo = button("Undo the change", () => this.#askToUndo(), "primary");
      const rows = summary.rows.filter(({ state }) => state !== "current");
      const list = listOf({ ...summary, rows, more_rows: rows.length < summary.rows.length ? 0 : (summary.more_rows ?? 0) }); // current rows come last
      if (outcome === "pending") this.#show("late", `${said} The page has stopped waiting.`, [again("Keep waiting"), undo], list);
      else this.#show(outcome, said, outcome === "rejected" ? [undo] : [], list);
    } catch (err) {
      if (signal.aborted) return;
      if (isRefusal(err)) this.hide();
      else this.#show("unconfirmed", `It is not known whether the programs run revision ${saved.rev}. ${explainRead(err, "the list of programs")}`, [again("Ask again")]);
    }
  }

  /**
   * Compares the change with the file that the panel shows. An outcome ends with the file's next change. Only the user's undo
   * is followed, so that a busy file causes no requests. A wait ends too: a mirror that runs the later change would count as
   * running this one, although it may have rejected it.
   * @param {{rev: number, asOf: number}} now
   */
  see({ rev, asOf }) {
    const latest = rev || asOf; // a deleted file has no revision
    const staysDeleted = this.#isDeleted && rev === 0;
    this.#isDeleted = rev === 0;
    if (this.#rev === 0 || latest <= this.#rev || staysDeleted) return;
    if (this.#isUndoing) void this.follow(this.#path, { rev: latest, sentAt: performance.now() - UNDO_AGE });
    else if (this.element.dataset.outcome === "pending") this.#giveUp(latest);
    else this.hide();
  }

  /** @param {number} latest the revision that has replaced the change */
  #giveUp(latest) {
    const said = `The file has changed again before the programs confirmed revision ${this.#rev}.`;
    this.hide();
    this.#rev = latest; // the sentence ends with the next change
    this.#show("unconfirmed", said);
  }

  /** Stops asking, and removes the outcome. */
  hide() {
    this.#following.abort();
    this.#following = new AbortController();
    [this.#rev, this.#isUndoing] = [0, false];
    this.#show("", "");
  }

  #askToUndo() {
    this.#isUndoing = true;
    this.#undo(this.#rev);
  }

  /**
   * Asks until the outcome is no longer pending, or the time is up.
   * @param {Saved} saved
   * @param {AbortSignal} signal
   */
  async #await({ rev, sentAt }, signal) {
    const end = performance.now() + WAIT;
    for (let seen = 0; ; ) {
      await untilVisible(signal);
      const query = { path: this.#path, rev, wait: STEP, since_ms: Math.ceil(performance.now() - sentAt), limit: ROWS };
      /** @type {Summary} */
      const summary = await getJSON("watchers", query, AbortSignal.any([signal, AbortSignal.timeout(PATIENCE)]));
      const { outcome, said } = describeProgress(summary, seen);
      if (outcome !== "pending" || performance.now() >= end) return { summary, outcome, said };
      seen = Math.max(seen, mirrorsOf(summary));
      this.#show(outcome, `${said} Waiting…`);
    }
  }

  /**
   * @param {string} outcome
   * @param {string} said "" hides the element
   * @param {HTMLElement[]} buttons
   * @param {HTMLElement[]} list
   */
  #show(outcome, said, buttons = [], list = []) {
    if (this.#buttons.contains(document.activeElement)) this.element.closest("[tabindex]")?.focus({ preventScroll: true });
    this.element.hidden = said === "";
    this.element.dataset.outcome = outcome;
    if (this.#status.textContent !== said) this.#status.textContent = said;
    this.#buttons.replaceChildren(...buttons);
    this.#list.replaceChildren(...list);
  }
}
