// The panel of one path: its content, its history, and its editor.

import { getJSON } from "./api.js";
import { button } from "./button.js";
import { confirmAction } from "./confirm.js";
import { confirmDeletion, deleteDirectory, downloadDirectory, planDeletion } from "./directory.js";
import { editable } from "./edit.js";
import { Edits } from "./edits.js";
import { describeAge, describeSilence, followSilence, isRefusal, isTransient, RETRY } from "./failure.js";
import { download, entriesOf, factsOf, lastChangeOf, valueOf } from "./filebody.js";
import { History } from "./filehistory.js";
import { attempt, explain, read, remove, write } from "./files.js";
import { Latest } from "./latest.js";
import { element } from "./line.js";
import { endSession } from "./lock-rows.js";
import { hadFiles, isClientsFile } from "./log.js";
import { login } from "./login.js";
import { newFile } from "./newfile.js";
import { showLastingOutcome } from "./outcome.js";
import { Reason } from "./reason.js";
import { confirmRestore } from "./restore.js";
import { Rollout } from "./rollout.js";
import { format } from "./route.js";
import { askForTransfer, commitTransfer } from "./transfer.js";
import { commit, explainUndo } from "./undo.js";
import { Undo } from "./undoview.js";
import { confirmUpload, uploadButton } from "./upload.js";
import { nameRevision, plural } from "./value.js";
import { countFollowers, Watchers } from "./watchers.js";

const REST = 200; // ms between two requests for a file that changes all the time
const TICK = 1000; // ms between two updates of a file's age, and of the time that it has left
const SESSION = /^\/ctl\/sess\/([^/]+)$/; // the file of a session, with its name
const OWN = /^\/ctl(\/|$)/; // the cluster's own paths

export class FilePanel {
  #route;
  #element;
  #tree; // the live one
  #closePanel; // (hadFocus): hides the panel
  #open; // shows the panel, also for a directory on a phone, and gives it the focus
  #place = { path: "", rev: 0 };
  #now = null; // the content when it was last read
  #wanted = ""; // a path where the user wants a new file, if there is none
  #asOf = 0; // when #now was read, in ms
  #failure = ""; // why the last read has failed
  #retry = 0; // a timer, after a read has failed
  #down = false; // whether the panel says that the node takes no writes
  #hadFiles = false; // whether files were deleted at or below the path, which its history does not show
  #isPlanning = false; // whether a plan is being requested, so that a second click asks no second question
  #failedTransfer = null; // the dialog begins with its path and its reason again
  #history = null;
  #undo = null;
  #edits = new Edits((path, stored, notice) => this.#leave(path, stored, notice));
  #watchers = new Watchers();
  #rollout = new Rollout((rev) => this.#undo.takeBack(rev));
  #latest = new Latest(REST, (signal) => this.#load(signal));

  #name = element("h2", "path");
  #facts = element("p", "facts");
  #origin = element("p", "origin");
  #problem = element("p", "asof"); // why the content may be old, or is missing
  #notice = element("p", "notice");
  #tools = element("p", "buttons");
  #body = element("div", "body");
  #past = element("section", "history");
  #below = element("a", "", "All changes below this directory");

  constructor(el, route, tree, { close: closePanel, open }) {
    this.#tree = tree;
    this.#route = route;
    this.#element = el;
    this.#closePanel = closePanel;
    this.#open = open;
    this.#name.tabIndex = -1;
    this.#notice.setAttribute("role", "status");
    this.#problem.role = "alert";
    const close = button("×", () => this.#close(), "close");
    close.setAttribute("aria-label", "Close");
    const head = element("header");
    head.append(this.#name, button("Copy path", () => this.#copy(), "copy"), close);
    el.append(head, this.#problem, this.#origin, this.#facts, this.#notice, this.#rollout.element, this.#tools, this.#body, this.#watchers.element, this.#past);
    document.addEventListener("keydown", (e) => {
      if (e.key !== "Escape" || e.defaultPrevented || el.hidden) return;
      e.preventDefault();
      this.#close();
    });
    followSilence(() => this.#tell(this.#failure));
    setInterval(() => this.#now && this.#place.path && this.#drawFacts(), TICK);
  }

  show({ path, rev }) {
    if (path === this.#place.path && rev === this.#place.rev) return;
    if (path !== this.#place.path) this.#keepFocus(() => this.#turn(path));
    else this.#keepFocus(() => this.#forget(rev));
    this.#place = { path, rev };
    this.#tell("");
    const shown = this.#tree.find(path)?.file;
    this.#latest.stop();
    this.#latest.soon(shown ? [shown] : []);
  }

  hide() {
    this.#rollout.hide();
    this.#history?.stop();
    this.#latest.stop();
    clearTimeout(this.#retry);
    this.#place = { path: "", rev: 0 };
  }

  focus() {
    this.#name.focus();
  }

  changed(files) {
    const { path } = this.#place;
    const concerns = (file) => file.path === path || file.path.startsWith(path + "/") || file.path === `/ctl/link${path}`;
    const own = files.filter(path === "/" ? (file) => isClientsFile(file.path) : concerns);
    if (this.#down || own.length > 0) this.#latest.soon(own);
  }

  refresh() {
    this.#latest.soon();
  }

  // Removes the content and its buttons, because they are not those of the revision that the panel is about; 0 is now.
  #forget(rev) {
    this.#now = null;
    for (const part of [this.#facts, this.#origin, this.#tools, this.#body]) part.replaceChildren();
    this.#history?.mark({ past: rev }, false);
    this.#undo?.offer(false, rev);
    this.#watchers.hide();
    this.#rollout.hide();
  }

  // Switches to another path.
  #turn(path) {
    this.#forget(0);
    this.#down = false;
    this.#hadFiles = false;
    this.#failedTransfer = null;
    this.#name.textContent = path;
    this.#say("");
    this.#history?.stop();
    this.#history = new History(path, {
      restore: (change) => this.#restore(path, change),
      undo: OWN.test(path) ? null : ({ rev }) => this.#undo.takeBack(rev),
      grown: () => this.#offerForOlderRows(),
    });
    this.#undo = new Undo(path, (text) => this.#report(path, text));
    this.#past.hidden = true; // until it is loaded
    this.#below.href = format({ view: "changes", filter: path === "/" ? "" : `${path}/**` });
    this.#past.replaceChildren(this.#undo.element, this.#below, this.#history.element);
  }

  async #load(signal) {
    const { path, rev } = this.#place;
    clearTimeout(this.#retry);
    try {
      const now = await read(path, { rev, local: true, signal });
      if (!now.entries) await this.#history.load(signal);
      const { health } = await getJSON("cluster", {}, signal);
      const down = health === "down";
      // Without a login, the browser asks for one at the first write.
      const may = !login.user && !login.isReader ? { write: true } : await getJSON("access", { path, below: now.entries && 1 }, signal);
      const fixed = !may.write;
      const allFixed = now.entries !== undefined && fixed && !may.writeSome; // a directory in which the user may write nothing
      signal.throwIfAborted();
      this.#asOf = Date.now();
      this.#tell("");
      if (down !== this.#down) this.#say(down ? "Nothing can be written now: this node has lost quorum." : "");
      this.#down = down;
      const isMissing = !rev && !now.rev && !now.entries && !this.#history.isKnown;
      const later = rev && !now.rev && !now.entries ? this.#tree.find(path) : undefined; // it was created after that revision
      const isLater = { isLaterFile: Boolean(later?.file), isLaterDir: Boolean(later?.entries) };
      this.#show({ ...now, ...isLater, past: rev, down, fixed, allFixed, owned: !rev && this.#isOwned(now), deleted: isMissing && this.#hadFiles });
      if (isMissing && !this.#hadFiles) await this.#findDeletion(path, signal);
      return rev ? undefined : now.asOf;
    } catch (err) {
      signal.throwIfAborted();
      this.#keepFocus(() => this.#fail(err));
      if (isTransient(err)) this.#retry = setTimeout(() => this.#latest.soon(), RETRY);
    }
  }

  // Says why a read has failed. An old state stays in sight without buttons, unless the user may no longer read it. An edit stays
  // in any case.
  #fail(err) {
    const { path, rev } = this.#place;
    const editor = rev ? undefined : this.#edits.open(path);
    if (isRefusal(err) && !editor) this.#forget(rev);
    if (isRefusal(err)) this.#past.hidden = true;
    if (this.#now) this.#show({ ...this.#now, down: true }, false);
    this.#tell(explain(err));
  }

  // Shows the failure of a read, or else that the node is silent. The style sheet then dims the content, and hides the buttons that
  // write. So a short silence ends neither a half-typed name nor the planning of an undo.
  #tell(failure) {
    this.#failure = failure;
    const why = failure || describeSilence();
    const problem = why && this.#now && !this.#body.querySelector(".editor") ? `${why} ${describeAge(this.#asOf)}` : why;
    if (this.#problem.textContent !== problem) this.#problem.textContent = problem;
    this.#keepFocus(() => this.#element.classList.toggle("failed", problem !== ""));
  }

  // The first rows of a history can show that a deleted path was a file.
  #offerForOlderRows() {
    const now = this.#now;
    if (now && this.#history.isKnown) this.#show({ ...now, owned: !now.past && this.#isOwned(now), deleted: false });
  }

  // Whether the file belongs to a session, or did until its deletion. Only that session decides about it.
  #isOwned(now) {
    return Boolean(now.rev ? now.ofSession : !now.entries && this.#history.newest?.ofSession);
  }

  // This can need the journal, so the panel is drawn first.
  async #findDeletion(path, signal) {
    const found = await hadFiles(path, signal);
    signal.throwIfAborted();
    this.#hadFiles = found;
    if (found) this.#show({ ...this.#now, deleted: true });
  }

  #show(now, hasHistory = true) {
    const { path } = this.#place;
    const old = this.#now;
    this.#now = now;
    const isDirectory = now.entries !== undefined || now.deleted || now.isLaterDir;
    this.#history.element.hidden = now.entries !== undefined; // a deleted path may have been a file
    this.#keepFocus(() => this.#history.mark(now, !now.fixed && !now.down && !now.owned));
    this.#below.hidden = !isDirectory;
    const isWritableFile = (now.rev > 0 || now.isLaterFile || this.#history.isKnown) && !now.fixed && !now.owned;
    const isOffered = (isWritableFile || isDirectory) && !now.allFixed && !now.down && !OWN.test(path) && (path !== "/" || now.past > 0);
    this.#keepFocus(() => this.#undo.offer(isOffered, now.past, !isDirectory && this.#history.isKnown));
    if (hasHistory) this.#past.hidden = false;
    void this.#watchers.offer(path, now);
    this.#rollout.see(now);
    if (!now.past) this.#edits.see(path, now);
    const hasEditor = this.#body.querySelector(".editor") !== null; // it may have ended since this content was first read
    if (this.#wanted === path && editable(now) && !now.rev && !now.fixed) this.#edit(this.#edits.has(path));
    else if (!old || hasEditor || old.past !== now.past || old.rev !== now.rev || old.down !== now.down || old.fixed !== now.fixed || old.allFixed !== now.allFixed || old.owned !== now.owned || !old.entries !== !now.entries) this.#draw();
    else if (now.entries) this.#drawDir(path, now); // its buttons stay, with their focus
    else this.#drawFacts();
    this.#wanted = "";
  }

  #draw() {
    if (this.#now) this.#keepFocus(() => this.#fill());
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
    const hasForm = !now.past && !now.allFixed && !now.down;
    if (hasForm && this.#body.querySelector(".new-file")) this.#body.firstChild.replaceWith(entriesOf(now));
    else this.#body.replaceChildren(entriesOf(now), hasForm ? newFile(path, (file) => this.make(file)) : "");
  }

  // The buttons for a path. The past cannot be changed, nor files that the user may only read, and nothing can while the node
  // takes no writes.
  #offers(path, now) {
    const isFixed = now.past || now.down || now.fixed;
    const transfer = (verb) => button(verb, () => this.#transfer(verb, path));
    const copy = now.past || now.down || login.isReader || OWN.test(path) || path === "/" ? [] : [transfer("Copy")];
    const upload = uploadButton((file) => this.#upload(path, now.entries ? `${path.replace(/\/$/, "")}/${file.name.normalize("NFC")}` : path, file));
    if (now.entries) {
      const save = button("Download", () => this.#downloadDir(path, now.past));
      if (path === "/") return isFixed ? [save] : [upload, save];
      return isFixed || OWN.test(path) ? [...copy, save] : [transfer("Move"), ...copy, button("Delete", () => this.#deleteDir(path)), upload, save];
    }
    const save = now.rev ? [download(path, now.past)] : [];
    if (isFixed) return now.rev ? [...copy, ...save] : [];
    const offers = OWN.test(path) ? save : [upload, ...save];
    if (now.rev) offers.unshift(...copy, button("Delete", () => this.#delete(path, now)));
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
    if (stored && !this.#place.rev) void this.#rollout.follow(path, stored);
    this.#latest.now();
  }

  // Goes to the path of a new file, and begins to edit it if there is no file yet.
  make(path) {
    this.#wanted = path;
    this.#route.go({ path });
    this.#latest.now();
  }

  async #delete(path, { rev, owned }) {
    const session = SESSION.exec(path)?.[1];
    if (session) return endSession(session, (text) => this.#report(path, text));
    const followers = await this.#prepare(path, () => countFollowers(path, false));
    if (!followers) return;
    const reason = new Reason(`delete ${path}`);
    const details = ["Its history is kept.", ...followers.details];
    const warnings = owned ? ["A session owns this file, such as a lock or a service. Its program may still run, and an undo does not bring the file back."] : [];
    warnings.push(...followers.warnings);
    if (!(await confirmAction({ question: `Delete ${path}?`, details, warnings, action: "Delete the file", reason }))) return;
    await this.#write(path, "The file was deleted. Its history is kept.", () => remove(path, rev, reason), reason);
  }

  async #deleteDir(path) {
    const undo = this.#undo;
    const plan = await this.#prepare(path, () => planDeletion(path));
    const reason = new Reason(`delete ${path}`);
    if (!plan || !(await confirmDeletion(plan, reason))) return;
    const act = async () => undo.deleted(await deleteDirectory(plan, reason));
    await this.#write(path, `Deleted ${plural(plan.count, "file")}.`, act, reason);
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
    this.#say("Writing…");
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
    const reason = new Reason(`upload ${target}`);
    const answer = await confirmUpload(target, file, reason);
    const act = () => write(target, answer.bytes, answer.rev, reason);
    if (typeof answer === "string") this.#report(path, answer);
    else await this.#write(path, `Uploaded ${file.name} to ${target}.`, act, reason);
  }

  async #restore(path, change) {
    const reason = new Reason(`restore ${path}`);
    const transaction = await this.#prepare(path, () => confirmRestore(path, change, reason));
    if (transaction) await this.#write(path, `The file has the value of ${nameRevision(change)} again.`, () => commit(transaction, reason), reason);
  }

  // Returns the result of a function that asks the node for a plan, or else says why there is none.
  async #prepare(path, plan) {
    if (this.#isPlanning) return null;
    this.#isPlanning = true;
    try {
      const result = await plan();
      return path === this.#place.path ? result : null;
    } catch (err) {
      this.#report(path, `${explainUndo(err)} Nothing was written.`);
      return null;
    } finally {
      this.#isPlanning = false;
    }
  }

  async #write(path, done, act, reason) {
    if (path === this.#place.path) this.#say("Writing…");
    this.#report(path, reason.addRemark(await attempt(done, act)));
  }

  // The panel can be at another path by now, because the browser's back button works during a question.
  #report(path, text) {
    if (path !== this.#place.path) return;
    this.#say(text);
    this.#notice.scrollIntoView({ block: "nearest" });
    this.#latest.soon();
  }

  #say(text) {
    showLastingOutcome(this.#notice, text);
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
    this.#closePanel(this.#element.contains(document.activeElement));
  }
}
