// The journals of the nodes, as `doozer status` shows them. The sentences with revisions and dates open on a click.

import { element } from "./line.js";
import { Table, write } from "./table.js";

const COLUMNS = { Address: "address", Journal: "look", Free: "amount", History: "amount", Verified: "amount" };

/** @typedef {{addr: string, journal: string, free: string, history: string, verified: string}} Journal */

/**
 * Returns the row of a journal.
 * @param {Journal} one
 */
function journalRow({ addr, journal, free, history, verified }) {
  const look = { ok: "well", failing: "bad", "": "free" }[journal] ?? "weak";
  return { look, cells: { Address: addr, Journal: journal || "no report", Free: free, History: history, Verified: verified } };
}

/** The section "Recovery" of the cluster's view. */
export class Recovery {
  element = element("section", "recovery");
  #table = new Table("The journals of the nodes", COLUMNS);
  #frame = element("div", "scroll");
  #summary = element("summary");
  #sentences = element("ul");

  constructor() {
    const details = element("details");
    details.append(this.#summary, this.#sentences);
    this.#frame.append(this.#table.element);
    this.element.append(element("h2", "", "Recovery"), this.#frame, details);
    this.element.hidden = true;
  }

  /**
   * Shows an answer of /v1/cluster.
   * @param {{recovery?: string[], recovery_summary?: string, journals?: Journal[]}} cluster
   */
  show({ recovery = [], recovery_summary: summary = "", journals = [] }) {
    this.element.hidden = recovery.length === 0;
    this.#frame.hidden = journals.length === 0;
    this.#table.show(journals.map(journalRow));
    write(this.#summary, summary);

    const items = this.#sentences.children;
    while (items.length > recovery.length) this.#sentences.lastChild?.remove();
    while (items.length < recovery.length) this.#sentences.append(element("li"));
    for (const [i, text] of recovery.entries()) write(items[i], text);
  }
}
