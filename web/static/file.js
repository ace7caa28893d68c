// The panel of one path: its content, its history, and its editor.

import { getJSON } from "./api.js";
import { button, careful } from "./button.js";
import { editable } from "./edit.js";
import { Edits } from "./edits.js";
import { download, entriesOf, factsOf, valueOf } from "./filebody.js";
import { History } from "./filehistory.js";
import { attempt, explain, read, remove, write } from "./files.js";
import { Latest } from "./latest.js";
import { element } from "./line.js";
import { newFile } from "./newfile.js";
import { format } from "./route.js";
import { Undo } from "./undoview.js";

const REST = 200; // ms between two requests for a file that changes all the time
const TICK = 1000; // ms between two updates of the time that a file has left

export class FilePanel {
  user = ""; // the name of the user, whose rules decide about writes; "" for clients with a secret of the cluster, or none
  #route;
  #element;
  #closed; // called when the panel closes while it has the keyboard's focus
  #place = { path: "", rev: 0 };
  #now = null; // the content when it was last read
  #wanted = ""; // a path where the user wants a new file, if there is none
  #failed = false; // whether the last read failed
  #down = false; // whether the panel says that the node takes no writes
  #history = null;
  #undo = null;
  #edits = new Edits((path, stored) => this.#leave(path, stored));
  #latest = new Latest(REST, (signal) => this.#load(signal));

  #name = element("h2", "path");
  #facts = element("p", "facts");
  #notice = element("p", "notice");
  #tools = element("p", "buttons");
  #body = element("div", "body");
  #past = element("section", "history");
  #below = element("a", "", "All changes below this directory");

  constructor(el, route, closed) {
    this.#route = route;
    this.#element = el;
    this.#closed = closed;
    this.#name.tabIndex = -1;
    this.#notice.setAttribute("role", "status");
    const close = button("×", () => this.#close(), "close");
    close.setAttribute("aria-label", "Close");
    const head = element("header");
    head.append(this.#name, button("Copy path", () => this.#copy(), "copy"), close);
    el.append(head, this.#facts, this.#notice, this.#tools, this.#body, this.#past);
    document.addEventListener("keydown", (e) => {
      if (e.key !== "Escape" || e.defaultPrevented || el.hidden) return;
      e.preventDefault();
      this.#close();
    });
    setInterval(() => this.#now?.lifetime && this.#place.path && this.#drawFacts(), TICK);
  }

  show({ path, rev }) {
    if (path === this.#place.path && rev === this.#place.rev) return;
    if (path !== this.#place.path) this.#turn(path);
    this.#place = { path, rev };
    this.#latest.now();
  }

  hide() {
    this.#latest.stop();
    this.#place = { path: "", rev: 0 };
  }

  changed(files) {
    const { path } = this.#place;
    const concerns = (file) => file.path === path || file.path.startsWith(path + "/") || file.path === `/ctl/link${path}`;
    if (this.#failed || this.#down || files.some(concerns)) this.#latest.soon();
  }

  // Switches to another path.
  #turn(path) {
    this.#now = null;
    this.#down = false;
    this.#name.textContent = path;
    this.#say("");
    for (const part of [this.#facts, this.#tools, this.#body]) part.replaceChildren();
    this.#history = new History(path, (change) => this.#restore(change));
    this.#undo = new Undo(path, (done, act) => this.#write(done, act));
    this.#past.hidden = true; // until it is loaded
    this.#below.href = format({ view: "changes", filter: `${path}/` });
    this.#past.replaceChildren(this.#undo.element, this.#below, this.#history.element);
  }

  async #load(signal) {
    const { path, rev } = this.#place;
    const failed = this.#failed;
    try {
      const now = await read(path, { rev, local: true, signal });
      if (!now.entries) await this.#history.load(signal);
      const down = (await getJSON("cluster", {}, signal)).health === "down";
      const fixed = !now.entries && this.user !== "" && !(await getJSON("access", { path }, signal)).write;
      signal.throwIfAborted();
      this.#failed = false;
      if (failed) this.#say("");
      if (down !== this.#down) this.#say(down ? "Nothing can be written now: this node has lost quorum." : "");
      this.#down = down;
      this.#show({ ...now, past: rev, down, fixed });
    } catch (err) {
      signal.throwIfAborted();
      this.#failed = true;
      this.#say(explain(err));
    }
  }

  #show(now) {
    const { path } = this.#place;
    const old = this.#now;
    this.#now = now;
    this.#history.element.hidden = now.entries !== undefined;
    this.#history.mark(now.past, now.fixed);
    this.#below.hidden = now.entries === undefined;
    const isOffered = (now.rev > 0 || now.entries !== undefined || this.#history.isKnown) && !now.down && !now.fixed && !/^\/ctl(\/|$)/.test(path);
    this.#undo.offer(isOffered, now.past);
    this.#past.hidden = false;
    if (!now.past) this.#edits.see(path, now);
    const hasEditor = this.#body.querySelector(".editor") !== null; // it may have ended since this content was first read
    if (this.#wanted === path && editable(now) && !now.rev && !now.fixed) this.#edit(this.#edits.has(path));
    else if (!old || hasEditor || old.past !== now.past || old.rev !== now.rev || old.down !== now.down || old.fixed !== now.fixed || old.entries || now.entries) this.#draw();
    else this.#drawFacts();
    this.#wanted = "";
  }

  // Draws the panel again. The focus stays in the panel, even if the focused element is gone.
  #draw() {
    const held = this.#element.contains(document.activeElement);
    this.#fill();
    if (held && !this.#element.contains(document.activeElement)) this.#name.focus();
  }

  // An equal text is not set again, because that would end a selection in it.
  #drawFacts() {
    const facts = factsOf(this.#now);
    if (facts !== this.#facts.textContent) this.#facts.textContent = facts;
  }

  #fill() {
    const { path } = this.#place;
    const now = this.#now;
    const editor = now.past ? undefined : this.#edits.open(path);
    this.#drawFacts();
    this.#tools.replaceChildren(...(editor ? [] : this.#offers(path, now)));
    if (editor?.element.isConnected) return; // inserting it again would take the focus from the text field
    if (editor) this.#body.replaceChildren(editor.element);
    else if (now.entries) this.#drawDir(path, now);
    else if (now.rev) this.#body.replaceChildren(valueOf(now, this.#body.querySelector(".toggle[aria-pressed=true]") !== null));
    else this.#body.replaceChildren();
  }

  // Keeps the form for a new file, so that a half-typed name survives a change of the entries.
  #drawDir(path, now) {
    const form = now.past ? null : this.#body.querySelector(".new-file");
    if (form) this.#body.firstChild.replaceWith(entriesOf(now));
    else this.#body.replaceChildren(entriesOf(now), now.past ? "" : newFile(path, (file) => this.make(file)));
  }

  // The buttons for a file. The past cannot be changed, nor a file that the user may only read, and nothing can while the node
  // takes no writes.
  #offers(path, now) {
    if (now.entries) return [];
    const offers = now.rev ? [download(path, now.past)] : [];
    if (now.past || now.down || now.fixed) return offers;
    if (now.rev) offers.unshift(careful("Delete", `Delete revision ${now.rev}`, () => this.#delete(now.rev)));
    if (editable(now)) offers.unshift(button(now.rev ? "Edit" : "Create it", () => this.#edit()));
    if (this.#edits.has(path)) offers.unshift(button("Resume editing", () => this.#edit(true), "primary"));
    return offers;
  }

  #edit(again = false) {
    const { path } = this.#place;
    if (again) this.#edits.resume(path);
    else this.#edits.begin(path, this.#now);
    this.#draw();
    this.#edits.open(path).focus();
  }

  // After an edit, shows the previous content again. If the edit was stored, the new content follows soon.
  #leave(path, stored) {
    if (path !== this.#place.path) return;
    if (!stored) this.#draw();
    this.#latest.now();
  }

  // Goes to the path of a new file, and begins to edit it if there is no file yet.
  make(path) {
    this.#wanted = path;
    this.#route.go({ path });
    this.#latest.now();
  }

  async #delete(rev) {
    await this.#write(`Revision ${rev} was deleted. Its history is kept.`, (path) => remove(path, rev));
  }

  async #restore({ rev }) {
    const shown = this.#now.rev;
    await this.#write(`Revision ${rev} was written again.`, async (path) => write(path, (await read(path, { rev })).bytes, shown));
  }

  async #write(done, act) {
    const { path } = this.#place;
    const said = await attempt(done, () => act(path));
    if (path !== this.#place.path) return;
    this.#say(said);
    this.#latest.now();
  }

  #say(text) {
    this.#notice.textContent = text;
  }

  async #copy() {
    try {
      await navigator.clipboard.writeText(this.#place.path);
      this.#say("Copied.");
    } catch {
      getSelection().selectAllChildren(this.#name); // a page over plain HTTP from another machine may not copy, so select the path
    }
  }

  #close() {
    const held = this.#element.contains(document.activeElement);
    this.#route.go({ path: "/" });
    if (held) this.#closed();
  }
}
