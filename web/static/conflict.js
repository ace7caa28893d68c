// A conflict: the file has changed while the user edits it. The user sees that change, and chooses either version or both.

import { button } from "./button.js";
import { element } from "./line.js";
import { changesOf } from "./log.js";
import { merge } from "./merge.js";
import { difference } from "./shown.js";
import { write } from "./table.js";
import { lineEnd } from "./text.js";
import { size } from "./value.js";

const MOST = 100; // changes whose authors are named

export class Conflict {
  element = element("section", "conflict");
  #base;
  #now;
  #merged = null; // with line feeds only, like a text field; null if there is none
  #merge;
  #heading = element("h3");
  #verdict = element("p", "verdict");

  // base is the file with which the edit began, and now the file as it was read. over, take and both(text) are the actions of
  // the buttons.
  constructor(path, base, now, { over, take, both }) {
    this.#base = base;
    this.#now = now;
    this.#merge = button("Merge both changes", () => both(this.#merged), "primary");
    this.#heading.role = "alert";
    const buttons = element("p", "buttons");
    this.element.append(this.#heading);
    if (now.rev) {
      this.element.append(theirChange(base, now), this.#verdict);
      buttons.append(this.#merge, button("Overwrite that change", over, "danger"), button("Discard your edit", take));
    } else {
      buttons.append(button("Create it with your text", over, "danger"), button("Leave it deleted", take));
    }
    this.element.append(buttons, element("h3", "", "Your version, which you can still edit:"));
    this.#name([]);
    changesOf(path, { before: now.rev && now.rev + 1, limit: now.rev ? MOST : 1 }).then(
      ({ changes }) => this.#name(changes.filter(({ rev }) => rev > base.rev)),
      () => {}, // the heading has the last author
    );
  }

  // Offers to merge the user's present text, if that is possible.
  compare(mine) {
    const theirs = this.#now.text;
    const isText = typeof theirs === "string" && lineEnd(theirs) !== null;
    this.#merged = isText ? merge(...[this.#base.text, mine, theirs].map((text) => text.replaceAll("\r\n", "\n"))) : null;
    this.#merge.hidden = this.#merged === null;
    if (isText) write(this.#verdict, this.#merged === null ? "Your changes overlap with these or are too close to them, so the texts cannot be merged." : "Your changes do not overlap with these.");
  }

  // Names the authors of the file, and of the changes that led to it.
  #name(changes) {
    const authors = new Set([this.#now, ...changes].map(({ by }) => by).filter(Boolean));
    const by = authors.size > 0 ? ` by ${new Intl.ListFormat("en").format(authors)}` : "";
    write(this.#heading, this.#now.rev ? `The file was changed meanwhile${by}:` : `The file was deleted meanwhile${by}.`);
  }
}

function theirChange(base, now) {
  if (now.text === null) return element("p", "quiet", `a binary value of ${size(now.bytes.length)}`);
  return now.text === base.text ? element("p", "quiet", "the same value again") : difference(base.text, now.text);
}
