// The view of the tree: the current files from the stream, or the files at a past revision.

import { isTransient, RETRY } from "./failure.js";
import { explain } from "./files.js";
import { caselessTestOf, valueTextOf } from "./filter.js";
import { FilterField } from "./filterfield.js";
import { element } from "./line.js";
import { List } from "./list.js";
import { isClientsFile } from "./log.js";
import { filesAt } from "./past.js";
import { ValueSearch } from "./search.js";
import { press } from "./tree-keys.js";
import { Tree } from "./tree.js";

const FADE = 600; // ms that a deleted file stays in sight
const SMALL = 20; // files, without the cluster's own, up to which a tree is open at first
const LARGE = 100; // entries above which a directory of such a tree is folded at first

export class TreeView {
  live; // the tree that the stream keeps up to date
  #tree; // the tree that is shown
  #opened = new Map([["/ctl", false]]); // for both trees; few users come for the cluster's own files
  #known = false; // whether the first tree has arrived
  #seenFrom = Infinity; // the page sees changes after this revision when they happen
  #since = 0; // the earliest time that the node knows, in ms since 1970; changes without a time were before it

  #route;
  #place = { path: "/", rev: 0, filter: "" };
  #travel = new AbortController(); // aborts the request for a past revision
  #problem = ""; // why a past revision cannot be shown
  #isReading = false; // whether the tree that is shown is not yet that of the selected revision
  #search = new ValueSearch(() => this.#found());
  #isHidden = false; // then there is no search

  #field;
  #scroller = element("div", "list");
  #list = new List(this.#scroller);
  #cursor; // the node under the keyboard's cursor, or undefined
  #cursorRow = 0;

  constructor(el, route) {
    this.live = this.#tree = new Tree(this.#opened);
    this.#route = route;
    this.#field = new FilterField(route, () => this.focus(), { placeholder: "Search paths and values, or /config/**", label: "Search paths and values" });
    this.#scroller.role = "tree";
    this.#scroller.ariaLabel = "Files";
    this.#scroller.tabIndex = 0;
    el.prepend(this.#field.element);
    el.append(headings(), this.#scroller);
    this.#scroller.addEventListener("click", (e) => this.#click(e));
    this.#scroller.addEventListener("keydown", (e) => this.#key(e));
    this.#scroller.addEventListener("focus", () => this.#draw());
  }

  // Whether a path is that of a file, or could be: there is no directory, neither now nor in the tree that is shown.
  // Before the first tree has arrived, no path is.
  isFile(path) {
    return this.#known && path !== "/" && ![this.live, this.#tree].some((tree) => tree.find(path)?.entries);
  }

  // Called when the stream begins or continues. The page did not see the changes up to this revision happen.
  begin(rev, since) {
    this.#seenFrom = rev;
    this.#since = since ? Date.parse(since) : Date.now();
  }

  // Makes the live tree consist of these files, and returns the changes. The files of the first tree do not count as
  // new.
  replace(files) {
    const changes = this.live.changesTo(files);
    if (this.#known) {
      this.apply(changes);
      return changes;
    }
    this.#known = true;
    for (const node of this.live.apply(changes).changed) node.before = this.#since;
    if (!foldUnlessSmall(this.live)) this.live.rows.foldLarge(LARGE);
    if (this.#tree === this.live) this.#turnTo(this.live);
    return changes;
  }

  // Applies changes to the live tree.
  apply(files) {
    const now = Date.now();
    this.#change(this.live, files, (node) => (node.file.rev > this.#seenFrom ? now : 0));
  }

  show(place) {
    const old = this.#place;
    this.#place = place;
    this.#field.show(place.filter);
    if (place.filter !== old.filter || place.rev !== old.rev || this.#isHidden) this.#search.begin(valueTextOf(place.filter), place.rev);
    this.#isHidden = false;
    if (place.rev !== old.rev) this.#go(place.rev);
    if (place.filter !== old.filter) this.#turnTo(this.#tree);
    else if (place.path !== old.path) this.#arrive();
  }

  hide() {
    this.#isHidden = true;
    this.#search.begin("", 0);
  }

  focus() {
    this.#scroller.focus();
  }

  changed(files) {
    this.#search.changed(files); // apply has shown them
  }

  refresh() {
    const { rev, filter } = this.#place;
    if (rev > 0) this.#go(rev, this.#problem);
    if (this.#search.problem) this.#search.begin(valueTextOf(filter), rev);
  }

  // Shows the result of a search. A match whose file has changed during the search causes another one.
  #found() {
    this.#tree.rows.filterAgain();
    this.#draw();
    this.#search.changed([...this.#search.matches.values()].filter(({ path, rev }) => this.live.find(path)?.file?.rev > rev));
  }

  // Changes a tree, and shows the result. Each changed node is marked with the time that timeOf returns.
  #change(tree, files, timeOf, flash = true) {
    const { changed, gone } = tree.apply(files);
    for (const node of changed) Object.assign(node, { changed: timeOf(node), before: this.#since });
    if (gone.length > 0) {
      setTimeout(() => {
        tree.bury(gone);
        this.#draw();
      }, FADE);
    }
    this.#draw();
    // Renewals and reports would keep a folded /ctl flashing.
    if (flash && tree === this.#tree) this.#list.flash(changed.filter((node) => isClientsFile(node.path) || tree.rows.of(node) >= 0));
  }

  // Goes to a revision; 0 is now. problem is that of the previous attempt.
  async #go(rev, problem = "") {
    this.#travel.abort();
    this.#travel = new AbortController();
    const { signal } = this.#travel;
    this.#problem = problem;
    this.#isReading = rev > 0; // from the journal of the node this can take seconds
    if (rev === 0) return this.#turnTo(this.live);
    if (this.#tree === this.live) this.#turnTo(new Tree(this.#opened));
    this.#draw();
    let files;
    try {
      files = await filesAt(rev, signal);
    } catch (err) {
      if (signal.aborted) return;
      [this.#problem, this.#isReading] = [explain(err), false];
      if (isTransient(err)) setTimeout(() => signal.aborted || this.#go(rev, this.#problem), RETRY);
      return this.#turnTo(new Tree(this.#opened));
    }
    if (signal.aborted) return;
    [this.#problem, this.#isReading] = ["", false];
    const first = this.#tree.size === 0;
    this.#change(this.#tree, this.#tree.changesTo(files), () => 0, !first);
    if (!first) return;
    foldUnlessSmall(this.#tree);
    this.#arrive();
  }

  // Shows a tree with the current filter, and scrolls to the selected node.
  #turnTo(tree) {
    this.#tree = tree;
    const passes = caselessTestOf(this.#place.filter);
    tree.rows.filter(passes && ((path) => passes(path) || this.#search.matches.has(path)));
    this.#list.show(tree.rows);
    this.#arrive();
  }

  // Unfolds the selected node and the directories that contain it, and scrolls to it.
  #arrive() {
    const node = this.#tree.find(this.#place.path);
    if (node?.parent) {
      this.#tree.rows.reveal(node);
      if (node.entries) this.#tree.rows.setOpen(node, true);
      this.#cursor = node;
    }
    this.#draw();
    if (node?.rows) this.#list.reach(node);
  }

  #draw() {
    this.#settle();
    this.#scroller.classList.toggle("discreet", this.#tree.rows.startsFolded);
    this.#list.cursor = this.#cursor;
    this.#list.selected = this.#tree.find(this.#place.path);
    this.#list.matches = this.#search.matches;
    this.#list.update();
    this.#scroller.ariaBusy = this.#isReading;
    this.#field.note(this.#problem || (this.#isReading ? "Reading…" : this.#hits()), Boolean(this.#problem || this.#search.problem));
  }

  // Keeps the cursor on its node, or on a new node at the same path, or else on the same row.
  #settle() {
    const { rows } = this.#tree;
    if (rows.length === 0) this.#cursor = undefined;
    else if (!this.#cursor || rows.of(this.#cursor) < 0) {
      const again = this.#cursor && this.#tree.find(this.#cursor.path);
      this.#cursor = again?.rows ? rows.standIn(again) : rows.at(Math.min(this.#cursorRow, rows.length - 1));
    }
    this.#cursorRow = this.#cursor ? rows.of(this.#cursor) : 0;
  }

  // How many files pass the filter, as text. The cluster's own files count apart, because the page's header leaves them out.
  #hits() {
    const { userFiles, rows } = this.#tree;
    const [found, total, own] = [rows.hits - rows.ctlHits, userFiles, rows.ctlHits].map((n) => n.toLocaleString("en"));
    const remark = this.#search.isPending ? "Searching values…" : this.#search.problem;
    return this.#place.filter && `${found} of ${total}${rows.ctlHits > 0 ? `, and ${own} in /ctl` : ""}${remark && `. ${remark}`}`;
  }

  #click(e) {
    const node = this.#list.nodeOf(e.target);
    if (!node || !getSelection().isCollapsed) return; // the user selected text, and did not click a row
    this.#cursor = node;
    this.#press(node, !e.target.classList.contains("fold"));
  }

  // Folds or unfolds a directory. If go is true, it also goes to the address of the node.
  #press(node, go) {
    const open = node.entries && this.#tree.rows.isOpen(node);
    if (go) this.#route.go({ path: node.path });
    if (node.entries) this.#tree.rows.setOpen(node, !open);
    this.#draw();
  }

  #key(e) {
    if (e.ctrlKey || e.metaKey || e.altKey || !this.#cursor) return;
    if (e.key === "Enter" || e.key === " ") {
      this.#press(this.#cursor, true);
    } else if (e.key === "Escape" && this.#place.path !== "/") {
      this.#route.go({ path: "/" });
    } else {
      const row = press(e.key, this.#tree.rows, this.#cursorRow, this.#list.page);
      if (row === undefined) return;
      this.#cursor = this.#tree.rows.at(row);
      this.#draw();
      this.#list.reach(this.#cursor);
    }
    e.preventDefault();
  }
}

// Folds a tree that is more than a first try, because its values may be passwords. Returns whether it did.
function foldUnlessSmall(tree) {
  const large = tree.userFiles > SMALL;
  if (large) tree.rows.foldAll();
  return large;
}

function headings() {
  const row = element("div", "row headings");
  row.ariaHidden = true;
  row.append(element("span", "", "Name"), element("span", "", "Value"));
  row.append(element("span", "size", "Size"), element("span", "age", "Age"), element("span", "rev", "Revision"));
  return row;
}
