// The view "Changes": what clients changed, newest first, updated while the store changes.

import { button } from "./button.js";
import { ChangeRows } from "./change-rows.js";
import { joinRuns, runsOf } from "./change-runs.js";
import { describeAge, describeSilence, explainRead, followSilence, isRefusal, isTransient, RETRY } from "./failure.js";
import { explain } from "./files.js";
import { FilterField } from "./filterfield.js";
import { Latest } from "./latest.js";
import { element } from "./line.js";
import { changesOf, searchOf } from "./log.js";
import { endOfLog, LogGaps } from "./log-gaps.js";
import { showLastingOutcome } from "./outcome.js";
import { write } from "./table.js";

const PAGE = 100; // changes requested at once
const LONG_PAGE = 1000; // the same within a command of several transactions
const MOST = 1000; // runs kept here; those dropped at either end are requested again
const REST = 300; // ms between two requests, however much changes

export class Changes {
  #element;
  #filter = null; // the filter of the shown changes; null while the view is hidden
  #selection; // the changes that it stands for
  #runs = []; // the shown changes, without gaps
  #loadedFrom = 0; // the revision from which on they lack no change
  #upTo = 0; // the revision up to which they lack no change; 0 if that is not known
  #asOf = 0; // when the node last answered, in ms
  #failure = ""; // why the latest request has failed
  #retry = 0; // a timer, after a request has failed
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
  #rows = new ChangeRows(this.#list, (text) => showLastingOutcome(this.#notice, text));
  #problem = element("p", "asof");
  #notice = element("p", "notice"); // about an undo
  #end = element("p", "quiet");
  #gaps = new LogGaps();

  constructor(el, route) {
    this.#element = el;
    this.#field = new FilterField(route, () => this.#list.focus(), { placeholder: "Filter: path, author, reason or /config/**", label: "Filter by kind, path, author or reason" });
    this.#list.tabIndex = -1;
    const tools = this.#field.element;
    tools.append(this.#pause, this.#news);
    this.#problem.role = "alert";
    this.#notice.role = "status";
    const head = element("div", "head");
    head.append(tools, this.#problem, this.#notice);
    el.append(head, this.#list, this.#end, this.#gaps.element);
    followSilence(() => this.#complain(this.#failure));
    el.addEventListener("scroll", () => this.#scrolled());
    this.#bottom = new IntersectionObserver((seen) => seen.at(-1).isIntersecting && this.#more(), { root: el, rootMargin: "400px" });
  }

  show({ filter }) {
    if (filter === this.#filter) return;
    this.#filter = filter;
    this.#selection = searchOf(filter);
    this.#rows.isFiltered = filter !== "" && filter !== "/";
    this.#clear();
    this.#end.textContent = "Searching…";
    write(this.#notice, "");
    this.#field.show(filter);
    this.#top();
  }

  hide() {
    this.#latest.stop();
    this.#journal?.abort();
    clearTimeout(this.#retry);
    this.#filter = null;
  }

  changed(files) {
    const selected = files.filter(({ path }) => this.#selection.has(path));
    if (selected.length === 0) return;
    if (!this.#isHeld) this.#latest.soon(selected);
    else if (!this.#selection.text) this.#news.hidden = false;
    else if (this.#news.hidden) this.#latest.soon(selected); // only the node knows whether they match
  }

  refresh() {
    this.#latest.soon();
  }

  // Whether new changes have to wait, so that the list holds still.
  get #isHeld() {
    return this.#paused || !this.#newest || this.#element.scrollTop > 0;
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
    const known = this.#upTo;
    const page = await this.#ask({ known }, signal);
    if (!page) return;
    const fresh = page.changes.filter(({ rev }) => rev > (this.#runs[0]?.newest ?? 0));
    if (this.#isHeld && !this.#wanted) {
      if (fresh.length > 0) this.#news.hidden = false;
      else this.#upTo = page.rev;
      return;
    }

    this.#wanted = false;
    const hasOnlyOlder = this.#journal && page.changes.length === 0 && this.#runs.length < MOST; // all are from the journal
    const adjoins = known > 0 && (page.next ?? page.floor) <= known + 1 && (this.#runs.length > 0 || fresh.length === 0);
    if (fresh.length < page.changes.length || hasOnlyOlder || adjoins) {
      this.#put(runsOf(fresh), true);
    } else {
      this.#loadedFrom = loadedFrom(page);
      this.#replace(fresh);
      this.#tell(page);
    }
    this.#upTo = page.rev;
    return page.rev;
  }

  // Shows older changes.
  async #more() {
    const last = this.#runs.at(-1);
    const signal = this.#journal?.signal;
    if (!last && !signal) return;
    const query = { before: last?.oldest, limit: last?.first.command ? LONG_PAGE : PAGE, journal: Boolean(signal) };
    const selection = this.#selection;
    const page = await this.#ask(query, signal, () => this.#more()).catch(() => null); // aborted
    if (!page || selection !== this.#selection || last?.oldest !== this.#runs.at(-1)?.oldest) return;
    const hasGaps = page.missing.length > 0 || this.#gaps.hasGaps;
    if (!hasGaps) this.#loadedFrom = loadedFrom(page);
    this.#put(runsOf(page.changes), false);
    this.#tell(page);
  }

  #searchJournal() {
    this.#journal = new AbortController();
    this.#end.textContent = "Searching the journal…";
    this.#more();
  }

  // Returns a page of the log, or else says why there is none, and calls again later.
  async #ask(query, signal, again = () => this.#latest.soon()) {
    const selection = this.#selection;
    try {
      const { glob, clients, text } = selection;
      const page = await changesOf(glob, { limit: PAGE, clients, text, ...query }, signal);
      signal?.throwIfAborted();
      this.#asOf = Date.now();
      this.#complain("");
      return page;
    } catch (err) {
      signal?.throwIfAborted();
      if (selection !== this.#selection || this.#filter === null) return null;
      if (isRefusal(err)) this.#clear();
      this.#complain(err.status === 400 ? explain(err) : explainRead(err, "the changes"));
      clearTimeout(this.#retry);
      if (isTransient(err)) this.#retry = setTimeout(this.#runs.length > 0 ? again : () => this.#top(), RETRY);
      return null;
    }
  }

  #complain(failure) {
    this.#failure = failure;
    const why = failure || describeSilence();
    const problem = why && this.#runs.length > 0 ? `${why} ${describeAge(this.#asOf)}` : why;
    write(this.#problem, problem);
    this.#element.classList.toggle("failed", problem !== "");
  }

  #clear() {
    this.#upTo = 0;
    this.#wanted = true;
    this.#replace([]);
  }

  #replace(changes) {
    this.#journal?.abort();
    this.#journal = null;
    this.#gaps.clear();
    this.#runs = runsOf(changes);
    this.#rows.show(this.#runs, this.#loadedFrom, false);
  }

  // Adds runs above or below. If there are too many then, it removes runs at the other end.
  #put(runs, above) {
    const all = joinRuns(above ? [...runs, ...this.#runs] : [...this.#runs, ...runs]);
    this.#runs = above ? all.slice(0, MOST) : all.slice(-MOST);
    if (all.length > MOST && above) {
      this.#loadedFrom = this.#runs.at(-1).oldest;
      this.#goOn();
    } else if (all.length > MOST) {
      this.#newest = this.#news.hidden = false;
      this.#upTo = 0;
    }
    this.#rows.show(this.#runs, this.#loadedFrom, above);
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

// The revision from which on a list lacks no change, if it ends with a page. The node can have lost the beginning of a command.
const loadedFrom = ({ next, floor }) => next ?? floor;
