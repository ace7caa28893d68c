// What the log of this node lacks, with links to the nodes that may have it.

import { askForOtherPages, linksTo } from "./banner.js";
import { sentence } from "./files.js";
import { element } from "./line.js";
import { format, localize } from "./moment.js";

/** @typedef {{floor: number, older?: string, begins?: string, missing: string[]}} Page an answer of changesOf */

/**
 * Says where a log ends.
 * @param {Page} page the last one
 * @returns {string}
 */
export function endOfLog({ floor, older, begins }) {
  if (!older) return `The history is kept from revision ${floor} on.`;
  return `This node has kept no changes before ${begins ? format(new Date(begins)) : `revision ${floor}`}.`;
}

/** The note below a list of changes. It is empty while the list is complete. */
export class LogGaps {
  element = element("div", "gaps quiet");
  /** @type {Set<string>} */
  #missing = new Set();

  /** Whether changes can be missing between those of the pages so far. */
  get hasGaps() {
    return this.#missing.size > 0;
  }

  clear() {
    this.#missing.clear();
    this.element.replaceChildren();
  }

  /** @param {Page} page */
  async notePage({ older, missing }) {
    if (missing.length === 0 && older !== "nodes") return;
    for (const text of missing) this.#missing.add(text);
    const links = element("div");
    this.element.replaceChildren(...[...this.#missing].map((text) => element("p", "notice", sentence(localize(text)))), links);
    const pages = await askForOtherPages().catch(() => []);
    if (pages.length > 0) links.append(element("p", "", "Another node may have more, and doozer log asks them all."), linksTo(pages));
  }
}
