// The unfinished edits. Typed text stays, wherever the user navigates on the page.

import { Editor } from "./edit.js";

export class Edits {
  #editors = new Map(); // path to Editor
  #open = new Set(); // paths whose editor is in sight, and not put aside
  #ended; // (path, stored, notice): called when an editor is done, or put aside; stored is then { rev, sentAt }, or null

  constructor(ended) {
    this.#ended = ended;
    window.addEventListener("beforeunload", (e) => {
      if ([...this.#open].some((path) => this.#editors.get(path).changed)) e.preventDefault();
    });
  }

  // The editor to show at a path; undefined if there is none.
  open(path) {
    return this.#open.has(path) ? this.#editors.get(path) : undefined;
  }

  // Whether there is an edit, in sight or put aside.
  has(path) {
    return this.#editors.has(path);
  }

  // Gives the editor of a path the current content.
  see(path, now) {
    this.#editors.get(path)?.see(now);
  }

  // Begins to edit the current content. This replaces an edit that was put aside.
  begin(path, now) {
    const end = (keep, stored, notice = "") => {
      if (!keep) this.#editors.delete(path);
      this.#open.delete(path);
      this.#ended(path, stored, notice);
    };
    this.#editors.set(path, new Editor(path, now, { done: (notice, stored) => end(false, stored, notice), close: (keep) => end(keep, null) }));
    this.resume(path);
  }

  // Continues an edit.
  resume(path) {
    this.#open.add(path);
  }
}
