// The revisions of one file that are kept, newest first, each with its changes.

import { button } from "./button.js";
import { explain, read } from "./files.js";
import { element } from "./line.js";
import { changesOf } from "./log.js";
import { endOfLog, LogGaps } from "./log-gaps.js";
import { reasonOf } from "./reason.js";
import { format } from "./route.js";
import { difference } from "./shown.js";
import { ago, nameRevision, size } from "./value.js";

const PAGE = 20; // revisions requested at once
const MOST = 500; // new rows above which the list of a busy file starts again

export class History {
  element = element("div");
  #path;
  #on; // restore(change) and undo(change) ask first; undo is null for a file of the cluster itself. grown(): there are older rows
  #list = element("ol");
  #rows = []; // { element, action, told, change, older, isBelowGap }, the newest first
  #added = 0; // rows at the top since the list began
  #upTo = 0; // the revision up to which the log was searched
  #isInJournal = false; // whether the node has sent the search on to its journal. A proxy may refuse that parameter
  #search = new AbortController(); // for older revisions
  #clock = 0; // keeps the times up to date while the list is on the page
  #end = element("p", "quiet");
  #gaps = new LogGaps();

  constructor(path, on) {
    this.#path = path;
    this.#on = on;
    this.#end.tabIndex = -1;
    this.element.append(this.#list, this.#end, this.#gaps.element);
  }

  // Whether a change of the file is known.
  get isKnown() {
    return this.#rows.length > 0;
  }

  // The latest change, if one is known.
  get newest() {
    return this.#rows[0]?.change;
  }

  // Requests the newest revisions. If they do not reach down to the known ones, the list starts again, so that it has no
  // gaps.
  async load(signal) {
    const page = await changesOf(this.#path, { limit: PAGE }, signal);
    signal.throwIfAborted();
    this.#clock ||= setInterval(() => this.#tick(), 10_000);
    const { newest } = this;
    const adjoins = this.#upTo > 0 && (page.next ?? page.floor) <= this.#upTo + 1;
    const continues = adjoins && (newest ? newest.rev <= page.rev : page.changes.length === 0);
    this.#upTo = page.rev;
    if (continues && this.#added < MOST) {
      const fresh = page.changes.filter(({ rev }) => rev > newest.rev);
      const rows = fresh.map((change, i) => this.#row(change, fresh[i + 1] ?? (this.#gaps.hasGaps ? undefined : newest)));
      this.#added += rows.length;
      this.#rows.unshift(...rows);
      this.#list.prepend(...rows.map((row) => row.element));
      return;
    }
    this.stop();
    [this.#rows, this.#added, this.#isInJournal] = [[], 0, false];
    this.#list.replaceChildren();
    this.#gaps.clear();
    this.#append(page);
    this.#tell(page);
  }

  // Ends the search for older revisions.
  stop() {
    this.#search.abort();
  }

  #tick() {
    if (!this.element.isConnected) {
      clearInterval(this.#clock);
      this.#clock = 0;
    }
    for (const { told, change } of this.#rows) told.textContent = summary(change);
  }

  // Marks the change that is shown, and gives each row the one action that works there, if any. Only the newest change can be
  // undone, because an undo leaves a file alone that has changed since, or may have in a gap of the journal.
  // now is the content that the panel shows.
  mark(now, isWritable) {
    const current = this.#rows.find(({ change }) => !now.past || change.rev <= now.past);
    for (const row of this.#rows) {
      const { change, older } = row;
      const isPresent = row === current && (change.del ? !now.rev : change.rev === now.rev);
      const works = isPresent ? this.#on.undo && !change.ofSession && !row.isBelowGap && !isSame(preview(change), older && preview(older)) : !change.del && !change.ofSession && !isSame(preview(change), now);
      const isLater = change.rev > Math.max(now.asOf, now.rev); // the panel will show that change in a moment
      const label = !isWritable || now.past || isLater || !works ? "" : isPresent ? "Undo this change" : "Restore";
      row.element.ariaCurrent = row === current;
      if (row.action.textContent !== label) row.action.replaceChildren(label && button(label, () => (isPresent ? this.#on.undo : this.#on.restore)(change)));
    }
  }

  // Shows the revisions after a page as they arrive, also those of the journal.
  async #more(page) {
    this.#search = new AbortController();
    const { signal } = this.#search;
    const wanted = this.#rows.length + PAGE;
    this.#end.focus({ preventScroll: true });
    this.#end.textContent = "Searching…";
    try {
      do {
        this.#isInJournal ||= page.older === "journal";
        page = await changesOf(this.#path, { before: page.next ?? page.floor, limit: PAGE, journal: this.#isInJournal }, signal);
        signal.throwIfAborted();
        this.#append(page);
        this.#on.grown();
      } while (hasOlder(page) && this.#rows.length < wanted);
      this.#tell(page);
    } catch (err) {
      if (signal.aborted) return;
      this.#tell(page);
      this.#end.append(` ${explain(err)}`);
    }
  }

  // Adds the rows of a page at the end. Its first change shows what the row above has changed.
  #append(page) {
    this.#gaps.notePage(page);
    const first = page.next || page.older ? undefined : { del: true }; // the state before all changes
    const olders = this.#gaps.hasGaps ? [] : [...page.changes, first];
    const above = this.#rows.at(-1);
    if (above && olders[0]) {
      above.older = olders[0];
      if (!above.element.lastChild.open) above.element.lastChild.replaceWith(this.#changed(above.change, above.older));
    }
    const rows = page.changes.map((change, i) => ({ ...this.#row(change, olders[i + 1]), isBelowGap: this.#gaps.hasGaps }));
    this.#rows.push(...rows);
    this.#list.append(...rows.map((row) => row.element));
  }

  // Shows how far back the history reaches, or a button for older revisions.
  #tell(page) {
    this.#end.replaceChildren(hasOlder(page) ? button("Older revisions", () => this.#more(page)) : endOfLog(page));
  }

  #row(change, older) {
    const action = element("span", "action");
    const told = element("a", "made", summary(change));
    told.href = format({ path: this.#path, rev: change.rev });
    told.title = `the tree after the change of ${nameRevision(change)}`;
    const facts = element("span", "quiet", "revision ");
    facts.append(element("span", "rev", `${change.rev}`), change.del ? "" : `, ${size(change.len ?? 0)}`);
    const about = element("div", "about");
    about.append(told, facts);
    const head = element("div", "head");
    head.append(about, action);
    const row = element("li");
    row.append(head, reasonOf(change), this.#changed(change, older));
    return { element: row, action, told, change, older };
  }

  // The difference that a revision made. Short values have arrived completely; others are requested on demand.
  #changed(change, older) {
    const now = preview(change);
    const before = older && preview(older);
    if (now && before) return compared(before, now);
    const el = element("details");
    el.append(element("summary", "", "What changed"));
    el.addEventListener("toggle", async () => el.append(await differenceOf(change)), { once: true });
    return el;
  }
}

// Requests the difference that a change made, and returns it as an element, or else why there is none.
export async function differenceOf({ path, rev }) {
  try {
    const [before, now] = await Promise.all([rev > 1 ? read(path, { rev: rev - 1 }) : { rev: 0 }, read(path, { rev })]);
    return compared(before, now);
  } catch (err) {
    return element("p", "quiet", explain(err));
  }
}

// Whether the node can search below a page of the log.
const hasOlder = (page) => page.next > 0 || page.older === "journal";

// What a change did, and who made it, as in "changed 3 minutes ago by deploy@10.0.3.7".
function summary(change) {
  const did = change.del ? "deleted" : "changed";
  const who = change.by ? ` by ${change.by}` : "";
  return change.time ? `${did} ${ago(change.time)}${who}` : did;
}

// A change's value in the form that read returns, if enough of it has arrived.
function preview({ rev, text = null, cut, del }) {
  if (del) return { rev: 0 };
  return cut && text !== null ? undefined : { rev, text };
}

// Whether two states are known to have the same value.
const isSame = (a, b) => typeof a?.text === "string" && a.text === b?.text;

// The difference between two results of read.
export function compared(before, now) {
  if ((now.rev ? now : before).text === null) return element("p", "quiet", "a binary value");
  if (before.rev && before.text === now.text) return element("p", "quiet", "the same value again");
  return difference(before.text ?? "", now.text ?? "");
}
