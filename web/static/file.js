// The panel of one path: its content, its history, and its editor.

import { getJSON } from "./api.js";
import { button } from "./button.js";
import { confirmAction } from "./confirm.js";
import { confirmDeletion, contentsOf, deleteDirectory, downloadDirectory } from "./directory.js";
import { editable } from "./edit.js";
import { Edits } from "./edits.js";
import { download, entriesOf, factsOf, lastChangeOf, valueOf } from "./filebody.js";
import { compared, History } from "./filehistory.js";
import { attempt, explain, read, remove, write } from "./files.js";
import { Latest } from "./latest.js";
import { element } from "./line.js";
import { hadFiles } from "./log.js";
import { newFile } from "./newfile.js";
import { isName, sessionOf } from "./owned.js";
import { Reason } from "./reason.js";
import { format } from "./route.js";
import { askForTransfer, commitTransfer } from "./transfer.js";
import { Undo } from "./undoview.js";
import { confirmUpload, uploadButton } from "./upload.js";
import { nameRevision, plural } from "./value.js";

const REST = 200; // ms between two requests for a file that changes all the time
const TICK = 1000; // ms between two updates of a file's age, and of the time that it has left
const OWN = /^\/ctl(\/|$)/; // the cluster's own paths

export class FilePanel {
  user = ""; // the name of the user, whose rules decide about writes; "" for clients with a secret of the cluster, or none
  #route;
  #element;
  #tree; // the live one
  #closed; // called when the panel closes while it has the keyboard's focus
  #open; // shows the panel, also for a directory on a phone, and gives it the focus
  #place = { path: "", rev: 0 };
  #now = null; // the content when it was last read
  #wanted = ""; // a path where the user wants a new file, if there is none
  #failed = false; // whether the last read failed
  #down = false; // whether the panel says that the node takes no writes
  #hadFiles = false; // whether files were deleted at or below the path, which its history does not show
  #isRestoring = false; // whether an old value is being read, so that a second click asks no second question
  #failedTransfer = null; // the dialog begins with its path and its reason again
  #history = null;
  #undo = null;
  #edits = new Edits((path, stored, notice) => this.#leave(path, stored, notice));
  #latest = new Latest(REST, (signal) => this.#load(signal));

  #name = element("h2", "path");
  #facts = element("p", "facts");
  #origin = element("p", "origin");
  #notice = element("p", "notice");
  #tools = element("p", "buttons");
  #body = element("div", "body");
  #past = element("section", "history");
  #below = element("a", "", "All changes below this directory");

  constructor(el, route, tree, { closed, open }) {
    this.#tree = tree;
    this.#route = route;
    this.#element = el;
    this.#closed = closed;
    this.#open = open;
    this.#name.tabIndex = -1;
    this.#notice.setAttribute("role", "status");
    const close = button("×", () => this.#close(), "close");
    close.setAttribute("aria-label", "Close");
    const head = element("header");
    head.append(this.#name, button("Copy path", () => this.#copy(), "copy"), close);
    el.append(head, this.#origin, this.#facts, this.#notice, this.#tools, this.#body, this.#past);
    document.addEventListener("keydown", (e) => {
      if (e.key !== "Escape" || e.defaultPrevented || el.hidden) return;
      e.preventDefault();
      this.#close();
    });
    setInterval(() => this.#now && this.#place.path && this.#drawFacts(), TICK);
  }

  show({ path, rev }) {
    if (path === this.#place.path && rev === this.#place.rev) return;
    if (path !== this.#place.path) this.#keepFocus(() => this.#turn(path));
    this.#place = { path, rev };
    const shown = this.#tree.find(path)?.file;
    this.#latest.stop();
    this.#latest.soon(shown ? [shown] : []);
  }

  hide() {
    this.#history?.stop();
    this.#latest.stop();
    this.#place = { path: "", rev: 0 };
  }

  focus() {
    this.#name.focus();
  }

  changed(files) {
    const { path } = this.#place;
    const concerns = (file) => file.path === path || file.path.startsWith(path + "/") || file.path === `/ctl/link${path}`;
    const own = files.filter(concerns);
    if (this.#failed || this.#down || own.length > 0) this.#latest.soon(own);
  }

  // Switches to another path.
  #turn(path) {
    this.#now = null;
    this.#down = false;
    this.#hadFiles = false;
    this.#failedTransfer = null;
    this.#name.textContent = path;
    this.#say("");
    for (const part of [this.#facts, this.#origin, this.#tools, this.#body]) part.replaceChildren();
    this.#history?.stop();
    this.#history = new History(path, {
      restore: (change) => this.#restore(path, change),
      undo: OWN.test(path) ? null : ({ rev }) => this.#undo.takeBack(rev),
      grown: (signal) => this.#offerForOlderRows(path, signal),
    });
    this.#undo = new Undo(path, (done, act, reason) => this.#write(path, done, act, reason));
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
      const { health, node } = await getJSON("cluster", {}, signal);
      const down = health === "down";
      const may = this.user === "" ? { write: true } : await getJSON("access", { path, below: now.entries && 1 }, signal);
      const fixed = !may.write;
      const allFixed = now.entries !== undefined && fixed && !may.writeSome; // a directory in which the user may write nothing
      const owned = !rev && !now.entries && (await this.#isOwned(path, signal));
      signal.throwIfAborted();
      this.#failed = false;
      if (failed) this.#say("");
      if (down !== this.#down) this.#say(down ? "Nothing can be written now: this node has lost quorum." : "");
      this.#down = down;
      const isMissing = !rev && !now.rev && !now.entries && !this.#history.isKnown;
      this.#show({ ...now, past: rev, down, fixed, allFixed, owned, node, deleted: isMissing && this.#hadFiles });
      if (isMissing && !this.#hadFiles) await this.#findDeletion(path, signal);
      return rev ? undefined : now.asOf;
    } catch (err) {
      signal.throwIfAborted();
      this.#failed = true;
      this.#say(explain(err));
    }
  }

  // The first rows of a history can show that a deleted path was a file.
  async #offerForOlderRows(path, signal) {
    const now = this.#now;
    if (!now || !this.#history.isKnown) return;
    const owned = await this.#isOwned(path, signal);
    if (!signal.aborted && now === this.#now) this.#show({ ...now, owned, deleted: false });
  }

  // Whether the file belongs to a session, or did until its deletion. Only that session decides about it.
  async #isOwned(path, signal) {
    const { newest } = this.#history;
    if (!newest?.del) return sessionOf(this.#tree, path) !== "";
    const { files } = await getJSON("walk", { glob: `/ctl/link${path}`, at: newest.rev - 1 }, signal).catch(() => ({ files: [] }));
    return files[0]?.path === `/ctl/link${path}` && isName(files[0].text);
  }

  // This can need the journal, so the panel is drawn first.
  async #findDeletion(path, signal) {
    const found = await hadFiles(path, signal);
    signal.throwIfAborted();
    this.#hadFiles = found;
    if (found) this.#show({ ...this.#now, deleted: true });
  }

  #show(now) {
    const { path } = this.#place;
    const old = this.#now;
    this.#now = now;
    const isDirectory = now.entries !== undefined || now.deleted;
    this.#history.element.hidden = now.entries !== undefined; // a deleted path may have been a file
    this.#keepFocus(() => this.#history.mark(now, !now.fixed && !now.down && !now.owned));
    this.#below.hidden = !isDirectory;
    const isWritableFile = (now.rev > 0 || this.#history.isKnown) && !now.fixed && !now.owned;
    const isOffered = (isWritableFile || isDirectory) && !now.allFixed && !now.down && !OWN.test(path);
    this.#keepFocus(() => this.#undo.offer(isOffered, now.past, !isDirectory && this.#history.isKnown));
    this.#past.hidden = false;
    if (!now.past) this.#edits.see(path, now);
    const hasEditor = this.#body.querySelector(".editor") !== null; // it may have ended since this content was first read
    if (this.#wanted === path && editable(now) && !now.rev && !now.fixed) this.#edit(this.#edits.has(path));
    else if (!old || hasEditor || old.past !== now.past || old.rev !== now.rev || old.down !== now.down || old.fixed !== now.fixed || old.owned !== now.owned || !old.entries !== !now.entries) this.#draw();
    else if (now.entries) this.#drawDir(path, now); // its buttons stay, with their focus
    else this.#drawFacts();
    this.#wanted = "";
  }

  #draw() {
    this.#keepFocus(() => this.#fill());
  }

  // Changes the panel. The focus stays in it, even if the change removes or hides the focused element.
  #keepFocus(change) {
    const hasFocus = () => this.#element.contains(document.activeElement) && !document.activeElement.closest("[hidden]");
    const held = hasFocus();
    change();
    if (held && !hasFocus()) this.#name.focus();
  }

  // An equal text is not set again, because that would end a selection in it.
  #drawFacts() {
    const facts = factsOf(this.#now);
    if (facts !== this.#facts.textContent) this.#facts.textContent = facts;
    const origin = lastChangeOf(this.#now);
    if (origin !== this.#origin.textContent) this.#origin.textContent = origin;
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
    const hasForm = !now.past && !now.allFixed;
    if (hasForm && this.#body.querySelector(".new-file")) this.#body.firstChild.replaceWith(entriesOf(now));
    else this.#body.replaceChildren(entriesOf(now), hasForm ? newFile(path, (file) => this.make(file)) : "");
  }

  // The buttons for a path. The past cannot be changed, nor files that the user may only read, and nothing can while the node
  // takes no writes.
  #offers(path, now) {
    const isFixed = now.past || now.down || now.fixed;
    const transfer = (verb) => button(verb, () => this.#transfer(verb, path));
    const copy = now.past || now.down || OWN.test(path) ? [] : [transfer("Copy")];
    const upload = uploadButton((file) => this.#upload(path, now.entries ? `${path}/${file.name.normalize("NFC")}` : path, file));
    if (now.entries) {
      const save = button("Download", () => this.#downloadDir(path, now.past));
      return isFixed || OWN.test(path) ? [...copy, save] : [transfer("Move"), ...copy, button("Delete", () => this.#deleteDir(path)), upload, save];
    }
    const save = now.rev ? [download(path, now.past)] : [];
    if (isFixed) return now.rev ? [...copy, ...save] : [];
    const offers = OWN.test(path) ? save : [upload, ...save];
    if (now.rev) offers.unshift(...copy, button("Delete", () => this.#delete(path, now.rev)));
    if (now.rev && !now.owned && !OWN.test(path)) offers.unshift(transfer("Rename"));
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
  #leave(path, stored, notice) {
    if (path !== this.#place.path) return;
    if (stored) this.#say(notice && `Saved. ${notice}`);
    else this.#draw();
    this.#latest.now();
  }

  // Goes to the path of a new file, and begins to edit it if there is no file yet.
  make(path) {
    this.#wanted = path;
    this.#route.go({ path });
    this.#latest.now();
  }

  async #delete(path, rev) {
    const reason = new Reason();
    const details = ["Its history is kept."];
    if (!(await confirmAction({ question: `Delete ${path}?`, details, action: "Delete the file", reason }))) return;
    await this.#write(path, "The file was deleted. Its history is kept.", () => remove(path, rev, reason), reason);
  }

  async #deleteDir(path) {
    const contents = contentsOf(this.#tree, path);
    const undo = this.#undo;
    if (contents.count === 0) return this.#say("The page has not received these files yet.");
    const reason = new Reason();
    if (!(await confirmDeletion(contents, this.#now.node, reason))) return;
    const act = async () => undo.deleted(await deleteDirectory(contents, reason));
    const changed = "The directory has changed since the question. Nothing was deleted.";
    await this.#write(path, `Deleted ${plural(contents.count, "file")}.`, act, reason, changed);
  }

  async #downloadDir(path, past) {
    this.#say("Downloading…");
    const which = this.#now.fixed ? "the files that you may read" : "the files";
    const said = await downloadDirectory(path, past).then((name) => `The download has ${which}. To write them back: doozer import ${name} ${path}`, explain);
    if (path === this.#place.path) this.#say(said);
  }

  async #transfer(verb, path) {
    const { entries, fixed } = this.#now;
    const isRepeat = this.#failedTransfer?.verb === verb;
    const transfer = isRepeat ? this.#failedTransfer : { verb, from: path, to: path, reason: new Reason() };
    const plan = await askForTransfer(transfer, Boolean(entries && fixed));
    if (!plan) return;
    const { isDone, said } = await commitTransfer(transfer, plan);
    if (path !== this.#place.path) return;
    if (isDone) {
      this.#route.go({ path: plan.to });
      this.#open();
    } else {
      this.#failedTransfer = { ...transfer, to: plan.to };
    }
    this.#say(said);
  }

  // Writes a local file to target, which is the panel's path or lies in that directory.
  async #upload(path, target, file) {
    const reason = new Reason();
    const answer = await confirmUpload(target, file, reason);
    const act = () => write(target, answer.bytes, answer.rev, reason);
    if (typeof answer === "string") await this.#write(path, answer, () => {});
    else await this.#write(path, `Uploaded ${file.name} to ${target}.`, act, reason);
  }

  async #restore(path, change) {
    if (this.#isRestoring) return;
    const shown = this.#now;
    this.#isRestoring = true;
    const then = await read(path, { rev: change.rev }).catch((err) => this.#write(path, explain(err), () => {}));
    this.#isRestoring = false;
    if (!then || path !== this.#place.path) return;
    const details = [`The file gets the value of ${nameRevision(change)} again.`];
    const reason = new Reason();
    const [question, preview] = [`Restore ${path}?`, compared(shown, then)];
    if (!(await confirmAction({ question, details, preview, action: "Restore the file", reason }))) return;
    const act = () => write(path, then.bytes, shown.rev, reason);
    await this.#write(path, `The file has the value of ${nameRevision(change)} again.`, act, reason);
  }

  // The panel can be at another path by now, because the browser's back button works during a question.
  async #write(path, done, act, reason, changed) {
    const said = await attempt(done, act, changed);
    if (path !== this.#place.path) return;
    this.#say(reason?.addRemark(said) ?? said);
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
