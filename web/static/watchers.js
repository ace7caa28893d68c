// The programs that follow a path: the list in the file panel, and their number in a preview. A list makes the nodes ask
// each mirror, so the page requests one only when the user does.

import { getJSON } from "./api.js";
import { button } from "./button.js";
import { explainRead } from "./failure.js";
import { element, since } from "./line.js";
import { login } from "./login.js";
import { format } from "./moment.js";
import { plural, printable } from "./value.js";

/** The ms that a list may take. A node waits about a second for the mirrors, and longer for a silent node. */
export const PATIENCE = 15_000;

/** The most rows of a list. */
export const ROWS = 50;

const COUNT_PATIENCE = 3_000; // ms for which the count may delay a preview

/**
 * The watches that differ only in their hosts, processes, revisions and times.
 * @typedef {object} Row
 * @property {number} count
 * @property {string} program
 * @property {number} [pid]
 * @property {string[]} hosts
 * @property {number} host_count
 * @property {string} user
 * @property {string} glob
 * @property {string} port
 * @property {"current" | "behind" | "rejected" | "gone"} [state] plain watches have none
 * @property {number} [rev]
 * @property {string} [message]
 * @property {number} [since_ms]
 */

/**
 * The answer of /v1/watchers.
 * @typedef {object} Summary
 * @property {number} rev
 * @property {"confirmed" | "rejected" | "pending" | "unconfirmed" | "nobody"} outcome
 * @property {number} programs
 * @property {{current: number, behind: number, rejected: number, gone: number, plain: number}} counts
 * @property {Row[]} rows
 * @property {number} [more_rows]
 * @property {{addr: string, error: string}[]} [missing]
 */

/**
 * Returns an element with text from a client, in which invisible characters are escaped.
 * @param {string} tag
 * @param {string} className
 * @param {string} text
 * @param {string} [keep] the invisible characters that stay
 * @returns {HTMLElement}
 */
function clientsText(tag, className, text, keep) {
  const el = element(tag, className);
  for (const [part, isEscape] of printable(text, keep)) el.append(isEscape ? element("span", "esc", String(part)) : part);
  return el;
}

/** @param {Row} row */
function itemOf({ count, program, pid, hosts, host_count: hostCount, user, glob, port, state, rev, message, since_ms: sinceMS }) {
  const item = element("li");
  item.dataset.state = state ?? "plain";
  const name = `${count > 1 ? `${count.toLocaleString("en")} × ` : ""}${program || "(no name)"}${pid ? `[${pid}]` : ""}`;
  const others = hostCount > hosts.length ? ` and ${(hostCount - hosts.length).toLocaleString("en")} more` : "";
  const head = element("p");
  head.append(element("b", "standing", state ?? "plain watch"), " ", clientsText("bdi", "program", name), " on ");
  head.append(clientsText("bdi", "hosts", hosts.join(", ")), others);
  const facts = [glob, user && `user ${user}`, `port ${port}`, rev && `runs revision ${rev}`, state && sinceMS && `for ${since(sinceMS)}`];
  item.append(head, clientsText("p", "quiet", facts.filter(Boolean).join(" · ")));
  if (message) item.append(clientsText("pre", "stored", message, "\n\t")); // it can quote a value
  return item;
}

/**
 * Returns the elements for the rows of a list, and for the nodes that have not answered.
 * @param {Pick<Summary, "rows" | "more_rows" | "missing">} summary
 * @returns {HTMLElement[]}
 */
export function listOf({ rows, more_rows: more, missing = [] }) {
  const list = element("ul", "followers");
  list.append(...rows.map(itemOf));
  const notes = missing.map(({ addr, error }) => element("p", "missing", `The programs at ${addr} are missing: ${error}.`));
  if (more) notes.unshift(element("p", "quiet", `And ${plural(more, "more row")}, which doozer watchers lists.`));
  return [list, ...notes];
}

/**
 * Says how many programs follow something.
 * @param {Pick<Summary, "programs" | "missing">} summary
 * @param {string} what such as "this file"
 */
function describeCount({ programs, missing = [] }, what) {
  if (programs === 0) return missing.length > 0 ? `No program follows ${what} at the nodes that answer.` : `No program follows ${what}.`;
  return `${missing.length > 0 ? "At least " : ""}${plural(programs, "program")} ${programs === 1 ? "follows" : "follow"} ${what}.`;
}

/**
 * Returns whether a page without a user may write a path, or a part of it. Such a page offers all buttons, because the browser asks for a
 * secret at the first write. A refused list would be a line in the audit log, and this request is none.
 * @param {string} path
 * @param {boolean} isDirectory
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>}
 */
async function mayWriteWithoutUser(path, isDirectory, signal) {
  const may = await getJSON("access", { path, below: Number(isDirectory) }, signal);
  return Boolean(may.write || may.writeSome);
}

/**
 * What a preview says about the programs that follow its files. One of the fields has a sentence, unless the user may not know.
 * @typedef {{details: string[], warnings: string[]}} Followers
 */

/**
 * Counts the programs that follow the files which a deletion or a move would remove. It asks no mirror, and never fails.
 * @param {string} path
 * @param {boolean} isDirectory
 * @returns {Promise<Followers>}
 */
export async function countFollowers(path, isDirectory) {
  const what = isDirectory ? "these files" : "this file";
  const signal = AbortSignal.timeout(COUNT_PATIENCE);
  try {
    if (!login.user && !(await mayWriteWithoutUser(path, isDirectory, signal))) return { details: [], warnings: [] };
    /** @type {Summary} */
    const summary = await getJSON("watchers", { path, ask: "0", limit: 1 }, signal);
    const said = [describeCount(summary, what)];
    return summary.programs > 0 ? { details: [], warnings: said } : { details: said, warnings: [] };
  } catch {
    return { details: [`It is not known how many programs follow ${what}.`], warnings: [] };
  }
}

/** The part of the file panel that lists the followers of its path, once the user unfolds it. */
export class Watchers {
  /** @type {HTMLDetailsElement} */
  element = element("details", "watchers");
  #path = "";
  #isDirectory = false;
  #isWritable = false;
  #offering = new AbortController();
  #looking = new AbortController();
  #status = element("p");
  #list = element("div");

  constructor() {
    this.#status.role = "status";
    const head = element("div", "head");
    head.append(this.#status, button("Refresh", () => this.#look()));
    this.element.append(element("summary", "", "Programs that follow this path"), head, this.#list);
    this.element.addEventListener("toggle", () => (this.element.open ? this.#look() : this.#clear()));
    this.hide();
  }

  /**
   * Offers the list if the user may write the path, or a part of it, and the panel shows the present.
   * @param {string} path
   * @param {{past: number, entries?: object[], fixed: boolean, allFixed: boolean}} now the content of the panel
   */
  async offer(path, { past, entries, fixed, allFixed }) {
    this.#isDirectory = entries !== undefined;
    const isWritable = !past && !(entries ? allFixed : fixed);
    if (path !== this.#path || !isWritable) this.hide();
    this.#path = path;
    if (!isWritable || this.#isWritable) return;
    const { signal } = this.#offering;
    const isOffered = login.user !== "" || (await mayWriteWithoutUser(path, this.#isDirectory, signal).catch(() => false));
    if (signal.aborted || !isOffered) return;
    this.#isWritable = true;
    this.element.hidden = false;
  }

  /** Folds and hides the list. */
  hide() {
    this.#offering.abort();
    this.#offering = new AbortController();
    this.#clear();
    this.#isWritable = this.element.open = false;
    this.element.hidden = true;
  }

  #clear() {
    this.#looking.abort();
    this.#status.textContent = "";
    this.#list.replaceChildren();
  }

  async #look() {
    this.#clear();
    this.#looking = new AbortController();
    const { signal } = this.#looking;
    this.#status.textContent = "Asking the programs…";
    try {
      /** @type {Summary} */
      const summary = await getJSON("watchers", { path: this.#path, limit: ROWS }, AbortSignal.any([signal, AbortSignal.timeout(PATIENCE)]));
      const count = describeCount(summary, this.#isDirectory ? "files in this directory" : "this file");
      this.#status.textContent = `${count} As of ${format(new Date())}, revision ${summary.rev}.`;
      this.#list.replaceChildren(...listOf(summary));
    } catch (err) {
      if (!signal.aborted) this.#status.textContent = explainRead(err, "the list of programs");
    }
  }
}
