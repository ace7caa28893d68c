// The editor of one file. It writes by compare-and-set with the revision of the text that it began with. The text
// stays until it is stored or its author discards it, even if the write fails or the file changes meanwhile.

import { button } from "./button.js";
import { conflict } from "./conflict.js";
import { explain, read, refused, write } from "./files.js";
import { lineOfError } from "./json-syntax.js";
import { element } from "./line.js";
import { lineEnd } from "./text.js";
import { size } from "./value.js";

export class Editor {
  element = element("section", "editor");
  #path;
  #on; // done(): the text is stored; close(keep): the editor closes, and keep says whether text would be lost otherwise
  #rev = 0; // revision of the text that the edit began with; 0: there was no file
  #base = ""; // the text that the edit began with
  #end = "\n"; // the line ending; the text field knows only line feeds
  #sent = null; // the text of a write with an unknown outcome
  #writing = null; // aborts the write in progress

  #conflict = element("div");
  #field = element("textarea", "field");
  #ending = element("span", "ending");
  #syntax = element("p", "message syntax");
  #message = element("p", "message");
  #save = button("Save", () => this.save(), "primary");
  #cancel = button("Cancel", () => this.#stop());

  // Edits the content of a path: a file with text, or no file yet.
  constructor(path, now, on) {
    this.#path = path;
    this.#on = on;
    this.#field.spellcheck = false;
    this.#field.setAttribute("aria-label", `New value of ${path}`);
    this.#field.addEventListener("input", () => this.#measure());
    this.#message.setAttribute("role", "status");
    this.#syntax.setAttribute("role", "status");
    const buttons = element("p", "buttons");
    buttons.append(this.#save, this.#cancel, this.#ending);
    this.element.append(this.#conflict, this.#field, buttons, this.#message, this.#syntax);
    this.element.addEventListener("keydown", (e) => this.#key(e));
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
    if (!newer || this.#writing || this.#conflict.firstChild) return;
    if (this.#sent !== null && now.text === this.#sent && now.text === this.text) this.#on.done();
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
    const text = this.text;
    this.#wait(new AbortController());
    try {
      await write(this.#path, new TextEncoder().encode(text), rev, this.#writing.signal);
      this.#on.done();
    } catch (err) {
      if (refused(err) && err.error !== "REV_MISMATCH") this.#say(`${explain(err)} Nothing was written; your text is still here.`);
      else await this.#look(rev, err);
    } finally {
      this.#wait(null);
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
    if (now.text === this.text) this.#on.done();
    else if (now.rev !== rev) this.#differ(now);
    else this.#say("It is not known whether this will be written; so far it was not. Your text is still here, and it is safe to save again.");
  }

  #differ(now) {
    this.#say("");
    this.#save.hidden = true;
    const over = () => (this.#agree(), this.#rebase(now), this.save());
    const take = () => (this.#agree(), this.#on.close(this.changed));
    this.#conflict.replaceChildren(conflict(now, this.text, { over, take }));
  }

  #agree() {
    this.#conflict.replaceChildren();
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
    this.#message.textContent = text;
  }

  #measure() {
    const { text } = this;
    const feed = text.endsWith("\n") ? "ends with a newline" : "no newline at the end";
    this.#ending.textContent = `${size(new TextEncoder().encode(text).length)}, ${text ? feed : "empty"}`;
    const line = /\.json$/i.test(this.#path) ? lineOfError(text) : 0;
    this.#syntax.textContent = line ? `This is not valid JSON: see line ${line}.` : "";
    this.#save.textContent = line ? "Save anyway" : "Save";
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
