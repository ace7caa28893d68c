// The revisions of one file that are kept, newest first, each with its changes.

import { button } from "./button.js";
import { explain, read } from "./files.js";
import { element } from "./line.js";
import { changesOf } from "./log.js";
import { format } from "./route.js";
import { difference } from "./shown.js";
import { ago, originOf, size } from "./value.js";

const PAGE = 20; // revisions requested at once
const MOST = 500; // rows above which the list of a busy file starts again

export class History {
  element = element("div");
  #path;
  #restore; // (change): asks, and gives the file the value of that change again
  #undo; // (change): offers to take that change back; null for a file of the cluster itself
  #list = element("ol");
  #rows = new Map(); // revision to { element, restore, undo, told, change }
  #clock = 0; // keeps the times up to date while the list is on the page
  #past = 0; // the revision that is shown; 0: now
  #fixed = false; // whether the user may only read the file
  #end = element("p", "quiet");

  constructor(path, restore, undo) {
    this.#path = path;
    this.#restore = restore;
    this.#undo = undo;
    this.element.append(this.#list, this.#end);
  }

  // Whether a change of the file is known.
  get isKnown() {
    return this.#rows.size > 0;
  }

  // Requests the newest revisions. If none of the known ones is among them, the list starts again, so that it has no
  // gaps.
  async load(signal) {
    const page = await changesOf(this.#path, { limit: PAGE + 1 }, signal);
    signal.throwIfAborted();
    this.#clock ||= setInterval(() => this.#tick(), 10_000);
    const known = page.changes.some(({ rev }) => this.#rows.has(rev));
    if (known && this.#rows.size < MOST) {
      this.#list.prepend(...this.#add(page));
      return;
    }
    this.#rows.clear();
    this.#list.replaceChildren(...this.#add(page));
    this.#tell(page);
  }

  #tick() {
    if (!this.element.isConnected) {
      clearInterval(this.#clock);
      this.#clock = 0;
    }
    for (const { told, change } of this.#rows.values()) told.textContent = summary(change);
  }

  // Marks the change that was current at revision past; 0: now. The buttons show only if past is 0, and the file not fixed.
  mark(past, fixed) {
    this.#past = past;
    this.#fixed = fixed;
    const current = Math.max(...[...this.#rows.keys()].filter((rev) => !past || rev <= past));
    for (const [rev, row] of this.#rows) {
      row.element.ariaCurrent = rev === current;
      row.restore.hidden = rev === current || past > 0 || fixed;
      row.undo.hidden = !this.#undo || past > 0 || fixed;
    }
  }

  async #more() {
    try {
      const page = await changesOf(this.#path, { before: Math.min(...this.#rows.keys()), limit: PAGE + 1 });
      this.#list.append(...this.#add(page));
      this.#tell(page);
      this.mark(this.#past, this.#fixed);
    } catch (err) {
      this.#end.append(` ${explain(err)}`);
    }
  }

  // Makes rows for the new changes of a page, and returns their elements. The last change of the page only serves to
  // find out what the one above it changed, unless the log ends there.
  #add({ changes, next, floor }) {
    const all = next ? changes : [...changes, floor === 1 ? { del: true } : undefined];
    const fresh = [];
    all.slice(0, -1).forEach((change, i) => {
      if (this.#rows.has(change.rev)) return;
      const row = this.#row(change, all[i + 1]);
      this.#rows.set(change.rev, row);
      fresh.push(row.element);
    });
    return fresh;
  }

  // Shows how far back the history reaches, or a button for older revisions.
  #tell({ next, floor }) {
    this.#end.replaceChildren(next ? button("Older revisions", () => this.#more()) : `The history is kept from revision ${floor} on.`);
  }

  #row(change, older) {
    const restore = change.del ? element("span") : button("Restore", () => this.#restore(change));
    const undo = button("Undo this change", () => this.#undo(change));
    undo.title = "also in its other files; shows the difference first, and asks";
    const actions = element("span", "actions");
    actions.append(restore, undo);
    const place = element("a", "rev", `${change.rev}`);
    place.href = format({ path: this.#path, rev: change.rev });
    place.title = `the tree at revision ${change.rev}`;
    const head = element("div", "head");
    const told = element("span", "quiet", summary(change));
    told.title = originOf(change).join(" ");
    head.append(place, told, actions);
    const row = element("li");
    row.append(head, this.#changed(change, older));
    return { element: row, restore, undo, told, change };
  }

  // The difference that a revision made. Short values have arrived completely; others are requested on demand.
  #changed(change, older) {
    const now = preview(change);
    const before = older && preview(older);
    if (now && before) return compared(before, now);
    const el = element("details");
    el.append(element("summary", "", "What changed"));
    el.addEventListener("toggle", () => this.#compare(change, el), { once: true });
    return el;
  }

  async #compare({ rev }, el) {
    try {
      const [before, now] = await Promise.all([rev > 1 ? read(this.#path, { rev: rev - 1 }) : { rev: 0 }, read(this.#path, { rev })]);
      el.append(compared(before, now));
    } catch (err) {
      el.append(element("p", "quiet", explain(err)));
    }
  }
}

// What a change did, and who made it, as in "12 B, changed 3 minutes ago by deploy@10.0.3.7".
function summary(change) {
  const did = change.del ? "deleted" : "changed";
  const who = change.by ? ` by ${change.by}` : "";
  const made = change.time ? `${did} ${ago(change.time)}${who}` : change.del ? did : "";
  return [change.del ? "" : size(change.len ?? 0), made].filter(Boolean).join(", ");
}

// A change's value in the form that read returns, if enough of it has arrived.
function preview({ rev, text = null, cut, del }) {
  if (del) return { rev: 0 };
  return cut && text !== null ? undefined : { rev, text };
}

function compared(before, now) {
  if (now.rev && now.text === null) return element("p", "quiet", "a binary value");
  if (before.rev && before.text === now.text) return element("p", "quiet", "the same value again");
  return difference(before.text ?? "", now.text ?? "");
}
