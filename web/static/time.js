// The time bar: it selects the revision that the tree shows, by default the newest.

import { getJSON } from "./api.js";
import { button } from "./button.js";
import { explain } from "./files.js";
import { element } from "./line.js";
import { searchOf, timeOf } from "./log.js";
import { format, withZone } from "./moment.js";
import { revisionAt } from "./past.js";
import { ageAt, positionOf, POSITIONS } from "./time-scale.js";
import { nextChange, previousChange } from "./time-steps.js";

const SPARE = 250; // ms between two places while the slider moves; browsers block a page that navigates faster for long

export class TimeBar {
  #element;
  #route;
  #place = { rev: 0, filter: "" };
  #now = 0; // the newest revision
  #floor = 0; // the oldest revision in the history of the node; its journal can have older ones
  #begins = 0; // the earliest time of the history and the journal, in ms; 0 without times: then the slider has revisions
  #skew = 0; // ms that the cluster's clock is ahead of the browser's
  #shownTime = 0; // the time of the selected revision, in ms; 0 until it is known
  #seeking = ""; // the time whose revision is requested
  #moving = 0; // a timer, while the slider moves
  #isDragged = false; // whether the user has chosen the slider's position, which then stays
  #stepping = null; // aborts the search for the previous or the next change

  #slider = element("input", "slider");
  #field = element("input", "field at");
  #label = element("span", "when");
  #time = element("input", "field moment");
  #problem = element("span", "problem");
  #back = button("Back to now", () => this.#go(0), "primary");

  constructor(el, route) {
    this.#element = el;
    this.#route = route;
    this.#label.tabIndex = -1;
    this.#slider.type = "range";
    this.#slider.setAttribute("aria-label", "Point in the past to look at");
    this.#field.type = "text";
    this.#field.inputMode = "numeric";
    this.#field.setAttribute("aria-label", "Number of the revision");
    this.#slider.title = "the tree as it was; ← and → go from change to change";
    this.#time.type = "text";
    this.#time.placeholder = "Go to: yesterday 14:00";
    this.#time.setAttribute("aria-label", "Time to look at");
    this.#time.title = 'the tree as it was at a time: 10m, 14:00, "yesterday 14:00", "2026-10-01 14:00" or 2026-10-01T12:00:00Z';
    this.#time.autocapitalize = "off";
    this.#time.autocomplete = "off";
    this.#problem.setAttribute("role", "status");
    const revision = element("label", "revision", "revision ");
    revision.append(this.#field);
    el.append(this.#label, this.#time, this.#slider, revision, this.#back, this.#problem);
    this.#slider.addEventListener("input", () => this.#move());
    this.#slider.addEventListener("change", () => this.#arrive());
    this.#slider.addEventListener("focus", () => this.#reach());
    this.#field.addEventListener("change", () => this.#go(Number(this.#field.value.replace(/\D/g, ""))));
    this.#time.addEventListener("change", () => this.#seek(this.#time.value));
    el.addEventListener("keydown", (e) => this.#key(e));
    document.addEventListener("keydown", (e) => this.#leave(e));
    this.#reach();
  }

  show(place) {
    const isOther = place.rev !== this.#place.rev;
    if (isOther || place.filter !== this.#place.filter) this.#stepping?.abort();
    this.#place = place;
    if (!place.rev) this.#isDragged = false;
    const past = place.rev > 0;
    const focused = document.activeElement;
    this.#element.classList.toggle("past", past);
    document.body.classList.toggle("past", past);
    this.#label.textContent = past ? "The past" : "Now";
    this.#back.hidden = !past;
    if (this.#element.contains(focused) && !focused.offsetParent) this.#label.focus();
    this.#draw();
    if (!isOther) return; // the user may be typing a time
    this.#shownTime = 0;
    this.#problem.textContent = "";
    this.#date();
  }

  // Shows when the tree had the selected revision. When the node answers, there may be another one, or the user
  // may be typing.
  async #date() {
    const { rev } = this.#place;
    const shown = this.#time.value;
    let time;
    try {
      time = rev > 0 && (await timeOf(rev));
    } catch {
      // Other parts of the page show that the node does not answer.
    }
    if (rev > 0 && rev === this.#place.rev) {
      this.#shownTime = time ? Date.parse(time) : rev < this.#floor ? this.#begins : 0;
      if (!this.#isDragged) this.#draw();
    }
    const isOutdated = rev !== this.#place.rev || this.#seeking || this.#time.value !== shown;
    if (!isOutdated) this.#time.value = time ? format(new Date(time)) : "";
  }

  // Goes to the revision that the tree had at a time, or shows why that is not possible.
  async #seek(text, isDragged = false) {
    this.#isDragged = isDragged;
    this.#seeking = text.trim();
    this.#problem.textContent = "";
    this.#time.ariaBusy = this.#seeking !== ""; // if only the journal goes back so far, this can take seconds
    if (!this.#seeking) return this.#date();
    try {
      const rev = await revisionAt(isDragged ? text : withZone(this.#seeking));
      if (!this.#endSearch(text)) return;
      this.#go(rev, isDragged);
      this.#date();
    } catch (err) {
      if (!this.#endSearch(text)) return;
      this.#problem.textContent = explain(err).replace(/^At: /, "");
    }
  }

  // Ends the search for a time. Returns false if the user has typed another one since.
  #endSearch(text) {
    if (text.trim() !== this.#seeking) return false;
    this.#seeking = "";
    this.#time.ariaBusy = false;
    return true;
  }

  hide() {
    this.#stepping?.abort();
    document.body.classList.remove("past");
  }

  changed() {}

  refresh() {
    this.#reach();
  }

  // Takes the newest revision, also while the bar is out of sight.
  setNewest(rev) {
    this.#now = rev;
    if (!this.#moving) this.#draw();
  }

  #draw() {
    const at = this.#place.rev || this.#now;
    this.#slider.min = this.#begins ? 0 : Math.min(this.#floor, at);
    this.#slider.max = this.#begins ? POSITIONS : Math.max(this.#now, at);
    this.#slider.ariaValueText = this.#place.rev ? `revision ${at}` : "now";
    if (!this.#begins) this.#slider.value = at;
    else if (!this.#place.rev && !this.#seeking) this.#slider.value = POSITIONS;
    else if (this.#shownTime && !this.#isDragged) this.#slider.value = positionOf(this.#ageOf(this.#shownTime), this.#ageOf(this.#begins));
    if (document.activeElement !== this.#field || this.#place.rev) this.#field.value = at;
  }

  #ageOf(time) {
    return Math.max(1, Date.now() + this.#skew - time);
  }

  // The time at the slider's position.
  get #draggedTime() {
    const age = ageAt(this.#slider.valueAsNumber, this.#ageOf(this.#begins));
    return new Date(Math.max(this.#begins + 1, Date.now() + this.#skew - age)); // #begins is rounded down
  }

  // Finds out how far back the history and the journal reach.
  async #reach() {
    try {
      const [{ floor }, { begins, node }] = await Promise.all([getJSON("changes", { limit: 1, skip: "0", local: 1 }), getJSON("cluster", {})]);
      this.#floor = floor;
      this.#begins = Date.parse(begins) || 0;
      this.#skew = Date.parse(node.time) > 0 ? Date.parse(node.time) - Date.now() : 0;
      if (!this.#moving) this.#draw();
    } catch {
      // The slider keeps its range. Other parts of the page show that the node does not answer.
    }
  }

  #move() {
    if (this.#begins) this.#time.value = format(this.#draggedTime);
    else this.#field.value = this.#slider.value;
    this.#moving ||= setTimeout(() => this.#arrive(), SPARE);
  }

  #arrive() {
    clearTimeout(this.#moving);
    this.#moving = 0;
    if (!this.#begins) this.#go(this.#slider.valueAsNumber);
    else if (this.#slider.valueAsNumber < POSITIONS) this.#seek(this.#draggedTime.toISOString(), true);
    else this.#seek("").then(() => this.#seeking || this.#go(0));
  }

  // Goes to a revision. The newest one and all above it mean now. This ends a search for a time.
  #go(rev, isDragged = false) {
    this.#endSearch(this.#seeking);
    this.#isDragged = isDragged;
    this.#route.go({ rev: rev < (this.#now || Infinity) ? rev : 0 }, this.#place.rev > 0 && rev > 0);
    this.#draw();
  }

  #key(e) {
    if (e.key === "Escape") this.#leave(e);
    const back = e.key === "ArrowLeft" || e.key === "ArrowDown";
    if (e.target !== this.#slider || !(back || e.key === "ArrowRight" || e.key === "ArrowUp")) return;
    e.preventDefault();
    this.#step(back);
  }

  // Goes to the previous or the next change of those that the view "Changes" has with the same filter.
  async #step(back) {
    if (this.#stepping) return;
    this.#stepping = new AbortController();
    const { signal } = this.#stepping;
    const { rev, filter } = this.#place;
    this.#problem.textContent = "";
    this.#time.ariaBusy = true; // the search of the journal can take seconds
    try {
      const to = await (back ? previousChange : nextChange)(searchOf(filter), rev || this.#now, signal);
      signal.throwIfAborted();
      if (to) this.#go(to);
      else this.#problem.textContent = `This node knows no earlier change${filter && " that matches the search"}.`;
    } catch (err) {
      if (!signal.aborted) this.#problem.textContent = explain(err);
    } finally {
      this.#stepping = null;
      this.#time.ariaBusy = this.#seeking !== "";
    }
  }

  #leave(e) {
    if (e.key !== "Escape" || e.defaultPrevented || !this.#place.rev || this.#element.hidden) return;
    e.preventDefault();
    this.#go(0);
  }
}
