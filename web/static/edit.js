// The editor of one file. It writes by compare-and-set with the revision of the text that it began with. The text
// stays until it is stored or its author discards it, even if the write fails or the file changes meanwhile.

import { refused } from "./api.js";
import { button } from "./button.js";
import { confirmAction } from "./confirm.js";
import { Conflict } from "./conflict.js";
import { lines } from "./diff.js";
import { checkEdit, explain, read, sentence, write } from "./files.js";
import { element } from "./line.js";
import { LineNumbers } from "./line-numbers.js";
import { showLastingOutcome } from "./outcome.js";
import { Reason } from "./reason.js";
import { difference } from "./shown.js";
import { lineEnd } from "./text.js";
import { size } from "./value.js";

export class Editor {
  element = element("section", "editor stored");
  #path;
  #on; // done(notice, { rev, sentAt }): the text is stored; close(keep): the editor closes, and keep says whether text would be lost otherwise
  #rev = 0; // revision of the text that the edit began with; 0: there was no file
  #base = ""; // the text that the edit began with
  #end = "\n"; // the line ending; the text field knows only line feeds
  #sent = null; // the text of a write with an unknown outcome
  #sentAt = 0; // when the latest write was sent, by performance.now()
  #writing = null; // aborts the write in progress
  #conflict = null; // until the user resolves it
  #notice = ""; // why the text of the latest write was not checked, as a sentence
  #missed = null; // the content that arrived during a write

  #field = element("textarea", "field");
  #numbers = new LineNumbers(this.#field);
  #reason = new Reason();
  #ending = element("span", "ending");
  #preview = element("div", "preview");
  #message = element("p", "message");
  #save = button("Save", () => this.save(), "primary");
  #compare = button("Show changes", () => this.#showChanges(this.#preview.hidden));
  #cancel = button("Cancel", () => this.#stop());

  // Edits the content of a path: a file with text, or no file yet.
  constructor(path, now, on) {
    this.#path = path;
    this.#on = on;
    this.#field.spellcheck = false;
    this.#field.setAttribute("aria-label", `New value of ${path}`);
    this.#field.addEventListener("input", () => {
      if (this.#sent === null) this.#say(""); // it was about the earlier text, but an unknown outcome still matters
      this.#measure();
    });
    this.#reason.onEnter = () => this.#save.hidden || this.save();
    this.#message.setAttribute("role", "status");
    const buttons = element("p", "buttons");
    buttons.append(this.#save, this.#compare, this.#cancel, this.#ending);
    this.element.append(this.#numbers.element, this.#reason.element, buttons, this.#message, this.#preview);
    this.element.addEventListener("keydown", (e) => this.#key(e));
    this.#showChanges(false);
    this.#begin(now);
  }

  get text() {
    return this.#field.value.replaceAll("\n", this.#end);
  }

  // Whether closing the editor would lose text.
  get changed() {
    return this.text !== this.#base;
  }

  focus() {
    this.#field.focus();
  }

  // Compares the edit with the current content of the path. Once a conflict is shown, it stays as it is until it is
  // resolved, because a button must not change its meaning just before it is pressed.
  see(now) {
    const newer = now.rev > this.#rev || (now.rev === 0 && this.#rev > 0);
    this.#missed = this.#writing && now;
    if (!newer || this.#writing || this.#conflict) return;
    if (this.#sent !== null && now.text === this.#sent && now.text === this.text) this.#done(this.#notice, now.rev);
    else if (now.text === this.text || (now.text && now.text === this.#sent)) this.#rebase(now);
    else if (this.changed) this.#differ(now);
    else if (editable(now) && now.rev) this.#begin(now);
    else this.#on.close(this.changed);
  }

  // Writes the text if the file is still at revision rev.
  async save(rev = this.#rev) {
    if (this.#writing) return;
    if (rev && !this.changed) {
      this.#on.close(this.changed);
      return;
    }
    if (!this.#reason.checkLength()) return;
    const bytes = new TextEncoder().encode(this.text);
    this.#wait(new AbortController());
    this.#field.focus({ preventScroll: true }); // the disabled button would lose the focus
    if (!(await this.#check(bytes))) {
      this.#wait(null);
      this.focus();
      if (this.#missed) this.see(this.#missed);
      return;
    }
    try {
      this.#say("Saving…");
      this.#sentAt = performance.now();
      const written = await write(this.#path, bytes, rev, this.#reason, this.#writing.signal);
      this.#done(this.#reason.addRemark(this.#notice), written);
    } catch (err) {
      if (refused(err) && err.error !== "REV_MISMATCH") this.#say(`${explain(err)} Nothing was written; your text is still here.`);
      else await this.#look(rev, err);
    } finally {
      this.#wait(null);
    }
  }

  // Returns whether to write a text. It asks if the text is probably a mistake, and puts the cursor in that line.
  async #check(bytes) {
    try {
      const { warning, line, notice } = await checkEdit(this.#path, bytes, this.#writing.signal);
      this.#notice = notice ? sentence(notice) : "";
      if (!warning) return true;
      this.#say(sentence(warning));
      if (line) this.#field.selectionStart = this.#field.selectionEnd = lines(this.#field.value).slice(0, line - 1).join("").length;
      return await confirmAction({ question: `Save ${this.#path} anyway?`, details: [], warnings: [sentence(warning)], action: "Save anyway" });
    } catch (err) {
      this.#say(`${explain(err)} Your text was not saved this time, and is still here.`);
      return false;
    }
  }

  // Reads the current content after a write that failed or has an unknown outcome.
  async #look(rev, err) {
    if (!refused(err)) this.#sent = this.text;
    let now;
    try {
      now = await read(this.#path);
    } catch {
      this.#say("No answer, so it is not known whether this was written. Your text is still here: save it again when the node answers.");
      return;
    }
    if (now.text === this.text) this.#done(this.#notice, now.rev);
    else if (now.rev !== rev) this.#differ(now);
    else this.#say("It is not known whether this will be written; so far it was not. Your text is still here, and it is safe to save again.");
  }

  #done(notice, rev) {
    this.#on.done(notice, { rev, sentAt: this.#sentAt });
  }

  #differ(now) {
    this.#say("");
    this.#save.hidden = true;
    const over = () => (this.#agree(), this.#rebase(now), this.save());
    const take = () => (this.#agree(), this.#on.close(this.changed));
    const both = (merged) => {
      this.#agree();
      this.#begin(now);
      this.#field.value = merged;
      this.#showChanges(true);
      this.#say("The text now has both changes. Check it, and save it.");
      this.focus();
    };
    this.#conflict = new Conflict(this.#path, { rev: this.#rev, text: this.#base }, now, { over, take, both });
    this.element.prepend(this.#conflict.element);
    this.#measure();
  }

  #showChanges(isShown) {
    this.#preview.hidden = !isShown;
    this.#compare.ariaPressed = isShown;
    this.#measure();
  }

  #agree() {
    this.focus();
    this.#conflict.element.remove();
    this.#conflict = null;
    this.#save.hidden = false;
  }

  #begin(now) {
    this.#rebase(now);
    this.#end = lineEnd(this.#base) ?? "\n";
    this.#field.value = this.#base;
    this.#measure();
  }

  #rebase(now) {
    this.#rev = now.rev;
    this.#base = now.text ?? "";
    this.#sent = null;
    this.#measure();
  }

  #wait(writing) {
    this.#writing = writing;
    this.#field.readOnly = this.#save.disabled = writing !== null;
    this.#cancel.textContent = writing ? "Stop waiting" : "Cancel";
    if (writing) this.#say("Saving…");
  }

  #stop() {
    if (this.#writing) this.#writing.abort();
    else this.#on.close(this.changed);
  }

  #say(text) {
    showLastingOutcome(this.#message, text);
  }

  #measure() {
    const { text } = this;
    const feed = text.endsWith("\n") ? "ends with a newline" : "no newline at the end";
    this.#ending.textContent = `${size(new TextEncoder().encode(text).length)}, ${text ? feed : "empty"}`;
    this.#numbers.update();
    this.#conflict?.compare(text);
    if (!this.#preview.hidden) this.#preview.replaceChildren(this.changed ? difference(this.#base, text) : element("p", "quiet", "No changes."));
  }

  #key(e) {
    if (e.key === "Escape") e.preventDefault(); // the panel must not close while the user types
    if ((e.ctrlKey || e.metaKey) && (e.key === "s" || e.key === "Enter")) {
      e.preventDefault();
      if (!this.#save.hidden) this.save();
    }
  }
}

// Whether the content of a path can be edited as text, and stored again without other changes.
export function editable(now) {
  return !now.entries && now.text !== null && lineEnd(now.text ?? "") !== null;
}
