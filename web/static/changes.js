// The view "Changes": what clients changed, newest first, updated while the store changes.

import { button } from "./button.js";
import { explain } from "./files.js";
import { FilterField } from "./filterfield.js";
import { Latest } from "./latest.js";
import { element } from "./line.js";
import { changesOf, selectionOf } from "./log.js";
import { format } from "./route.js";
import { originOf, printable, size } from "./value.js";

const PAGE = 100; // changes requested at once
const MOST = 1000; // changes kept here; those dropped at either end are requested again
const REST = 300; // ms between two requests, however much changes

export class Changes {
  #element;
  #filter = null; // the filter of the shown changes; null while the view is hidden
  #selection; // the changes that it stands for
  #rows = []; // { rev, element }: the shown changes, without gaps
  #newest = true; // whether they begin with the newest change
  #paused = false;
  #wanted = false; // whether the user waits for the newest changes, which a pause does not hold back
  #bottom; // notices that the end of the list comes near
  #latest = new Latest(REST, (signal) => this.#load(signal));

  #field;
  #pause = button("Pause", () => this.#toggle());
  #news = button("Newer changes", () => this.#top(), "primary");
  #list = element("ol", "log");
  #end = element("p", "quiet");

  constructor(el, route) {
    this.#element = el;
    this.#field = new FilterField(route, () => this.#list.focus());
    this.#list.tabIndex = -1;
    const tools = this.#field.element;
    tools.append(this.#pause, this.#news);
    el.append(tools, this.#list, this.#end);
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
    this.#filter = null;
  }

  changed(files) {
    if (!files.some(({ path }) => this.#selection.has(path))) return;
    if (this.#paused || !this.#newest || this.#element.scrollTop > 0) this.#news.hidden = false;
    else this.#latest.soon();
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
    this.#pause.textContent = this.#paused ? "Go on" : "Pause";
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
    const fresh = page.changes.filter(({ rev }) => rev > (this.#rows[0]?.rev ?? 0));
    if (this.#paused && !this.#wanted) { // the request is from before the pause
      if (fresh.length > 0) this.#news.hidden = false;
      return;
    }

    this.#wanted = false;
    if (fresh.length < page.changes.length) {
      this.#put(fresh.map(row), true);
    } else {
      this.#replace(fresh);
      this.#tell(page);
    }
  }

  // Shows older changes.
  async #more() {
    const oldest = this.#rows.at(-1);
    if (!oldest) return;
    const page = await this.#ask(oldest.rev);
    if (!page || oldest !== this.#rows.at(-1)) return;
    this.#put(page.changes.map(row), false);
    this.#tell(page);
  }

  async #ask(before, signal) {
    try {
      const { glob, clients } = this.#selection;
      const page = await changesOf(glob, { limit: PAGE, before, clients }, signal);
      signal?.throwIfAborted();
      return page;
    } catch (err) {
      signal?.throwIfAborted();
      this.#end.textContent = explain(err);
      return null;
    }
  }

  #replace(changes) {
    this.#rows = changes.map(row);
    this.#list.replaceChildren(...this.#rows.map((row) => row.element));
  }

  // Adds rows above or below. If there are too many then, it removes rows at the other end.
  #put(rows, above) {
    const elements = rows.map((row) => row.element);
    if (above) {
      for (const el of elements) el.classList.add("fresh");
      this.#list.prepend(...elements);
      this.#rows.unshift(...rows);
      const many = this.#rows.splice(MOST);
      for (const row of many) row.element.remove();
      if (many.length > 0) this.#goOn();
    } else {
      this.#list.append(...elements);
      this.#rows.push(...rows);
      const many = this.#rows.splice(0, Math.max(0, this.#rows.length - MOST));
      for (const row of many) row.element.remove();
      if (many.length > 0) this.#newest = this.#news.hidden = false;
    }
  }

  // Shows where the log ends, or prepares to load more if the last page was not its end.
  #tell({ next, floor }) {
    this.#bottom.disconnect();
    if (next) {
      this.#goOn();
      return;
    }
    const none = this.#rows.length === 0 ? "Nothing that fits was changed. " : "";
    const own = this.#selection.clients ? " The filter /ctl shows the cluster's own changes." : "";
    this.#end.textContent = `${none}The history is kept from revision ${floor} on.${own}`;
  }

  // Loads more as soon as the end of the list comes near.
  #goOn() {
    this.#end.textContent = "…";
    this.#bottom.observe(this.#end);
  }
}

function row(change) {
  const { path, rev, del, text, hex, len = 0, cut } = change;
  const el = element("li", del ? "change del" : "change");
  const at = element("a", "rev", String(rev));
  at.href = format({ rev });
  at.title = `the tree at revision ${rev}`;
  const name = element("a", "name");
  name.append(element("bdi", "", path)); // see changes.css
  name.href = format({ path });
  name.title = path;
  const value = element("span", cut ? "value cut" : "value");
  if (del) value.textContent = "";
  else if (text === undefined) value.textContent = hex.replace(/../g, "$& ").trimEnd();
  else value.append(...printable(text).map(([part, escaped]) => (escaped ? element("span", "esc", part) : part)));
  value.classList.toggle("binary", !del && text === undefined);
  const made = element("span", "made", originOf(change).join(" "));
  el.title = made.textContent;
  el.append(at, element("span", "kind", del ? "del" : "set"), name, element("span", "size", del ? "" : size(len)), made, value);
  return { rev, element: el };
}
