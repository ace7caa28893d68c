// The view "Changes": what clients changed, newest first, updated while the store changes.

import { button } from "./button.js";
import { ChangeRows } from "./change-rows.js";
import { joinRuns, runsOf } from "./change-runs.js";
import { explain } from "./files.js";
import { FilterField } from "./filterfield.js";
import { Latest } from "./latest.js";
import { element } from "./line.js";
import { changesOf, selectionOf } from "./log.js";
import { endOfLog, LogGaps } from "./log-gaps.js";

const PAGE = 100; // changes requested at once
const LONG_PAGE = 1000; // the same within a command of several transactions
const MOST = 1000; // runs kept here; those dropped at either end are requested again
const REST = 300; // ms between two requests, however much changes

export class Changes {
  #element;
  #filter = null; // the filter of the shown changes; null while the view is hidden
  #selection; // the changes that it stands for
  #runs = []; // the shown changes, without gaps
  #hasOlder = false; // whether the node may have changes before them
  #newest = true; // whether they begin with the newest change
  #journal = null; // aborts the search of the journal, once the user has asked for that
  #paused = false;
  #wanted = false; // whether the user waits for the newest changes, which a pause does not hold back
  #bottom; // notices that the end of the list comes near
  #latest = new Latest(REST, (signal) => this.#load(signal));

  #field;
  #pause = button("Pause", () => this.#toggle());
  #news = button("Newer changes", () => this.#top(), "primary");
  #list = element("ol", "log");
  #rows = new ChangeRows(this.#list);
  #end = element("p", "quiet");
  #gaps = new LogGaps();

  constructor(el, route) {
    this.#element = el;
    this.#field = new FilterField(route, () => this.#list.focus());
    this.#list.tabIndex = -1;
    const tools = this.#field.element;
    tools.append(this.#pause, this.#news);
    el.append(tools, this.#list, this.#end, this.#gaps.element);
    this.#list.addEventListener("undo", () => this.#paused || this.#toggle());
    el.addEventListener("scroll", () => this.#scrolled());
    this.#bottom = new IntersectionObserver((seen) => seen.at(-1).isIntersecting && this.#more(), { root: el, rootMargin: "400px" });
  }

  show({ filter }) {
    if (filter === this.#filter) return;
    this.#filter = filter;
    this.#selection = selectionOf(filter);
    this.#replace([]);
    this.#field.show(filter);
    this.#top();
  }

  hide() {
    this.#latest.stop();
    this.#journal?.abort();
    this.#filter = null;
  }

  changed(files) {
    const selected = files.filter(({ path }) => this.#selection.has(path));
    if (selected.length === 0) return;
    if (this.#paused || !this.#newest || this.#element.scrollTop > 0) this.#news.hidden = false;
    else this.#latest.soon(selected);
  }

  // Starts again with the newest changes.
  #top() {
    this.#element.scrollTop = 0;
    this.#news.hidden = true;
    this.#newest = this.#wanted = true;
    this.#latest.now();
  }

  #toggle() {
    this.#paused = !this.#paused;
    this.#pause.textContent = this.#paused ? "Resume" : "Pause";
    if (!this.#paused) this.#top();
  }

  #scrolled() {
    if (this.#element.scrollTop === 0 && !this.#news.hidden && !this.#paused) this.#top();
  }

  // Shows new changes. If there are more than one answer holds, the list starts again with that answer. So the list
  // has no gaps, and the work does not grow with the number of changes.
  async #load(signal) {
    const page = await this.#ask(0, signal);
    if (!page) return;
    const fresh = page.changes.filter(({ rev }) => rev > (this.#runs[0]?.newest ?? 0));
    if (this.#paused && !this.#wanted) { // the request is from before the pause
      if (fresh.length > 0) this.#news.hidden = false;
      return;
    }

    this.#wanted = false;
    const hasOnlyOlder = this.#journal && page.changes.length === 0 && this.#runs.length < MOST; // all are from the journal
    if (fresh.length < page.changes.length || hasOnlyOlder) {
      this.#put(runsOf(fresh), true);
    } else {
      this.#hasOlder = Boolean(page.next);
      this.#replace(fresh);
      this.#tell(page);
    }
    return page.rev;
  }

  // Shows older changes.
  async #more() {
    const last = this.#runs.at(-1);
    const signal = this.#journal?.signal;
    if (!last && !signal) return;
    const selection = this.#selection;
    const page = await this.#ask(last?.oldest, signal, last?.first.command ? LONG_PAGE : PAGE, Boolean(signal)).catch(() => null); // aborted
    if (!page || selection !== this.#selection || last?.oldest !== this.#runs.at(-1)?.oldest) return;
    this.#hasOlder = Boolean(page.next);
    this.#put(runsOf(page.changes), false);
    this.#tell(page);
  }

  #searchJournal() {
    this.#journal = new AbortController();
    this.#end.textContent = "Searching the journal…";
    this.#more();
  }

  async #ask(before, signal, limit = PAGE, journal = false) {
    try {
      const { glob, clients } = this.#selection;
      const page = await changesOf(glob, { limit, before, clients, journal }, signal);
      signal?.throwIfAborted();
      return page;
    } catch (err) {
      signal?.throwIfAborted();
      this.#end.textContent = explain(err);
      return null;
    }
  }

  #replace(changes) {
    this.#journal?.abort();
    this.#journal = null;
    this.#gaps.clear();
    this.#runs = runsOf(changes);
    this.#rows.show(this.#runs, this.#hasOlder, false);
  }

  // Adds runs above or below. If there are too many then, it removes runs at the other end.
  #put(runs, above) {
    const all = joinRuns(above ? [...runs, ...this.#runs] : [...this.#runs, ...runs]);
    this.#runs = above ? all.slice(0, MOST) : all.slice(-MOST);
    if (all.length > MOST && above) {
      this.#hasOlder = true;
      this.#goOn();
    } else if (all.length > MOST) {
      this.#newest = this.#news.hidden = false;
    }
    this.#rows.show(this.#runs, this.#hasOlder, above);
  }

  // Shows where the log ends, or prepares to load more if the last page was not its end.
  #tell(page) {
    this.#bottom.disconnect();
    this.#gaps.notePage(page);
    if (page.next) {
      this.#goOn();
      return;
    }
    if (page.older === "journal") {
      this.#end.replaceChildren(this.#runs.length === 0 ? "No recent changes match. " : "", button("Older changes", () => this.#searchJournal()));
      return;
    }
    const none = this.#runs.length === 0 ? "No matching changes. " : "";
    const own = this.#selection.clients ? " The filter /ctl shows the cluster's own changes." : "";
    this.#end.textContent = `${none}${endOfLog(page)}${own}`;
  }

  // Loads more as soon as the end of the list comes near.
  #goOn() {
    this.#end.textContent = "…";
    this.#bottom.observe(this.#end);
  }
}
