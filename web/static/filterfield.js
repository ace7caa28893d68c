// The field above a list, for its filter.

import { element } from "./line.js";

export class FilterField {
  element = element("div", "tools");
  #input = element("input", "field filter");
  #note = element("output", "note");
  #leave; // moves the focus to the list

  constructor(route, leave, { placeholder = "Filter: /config/** or a part of a path", label = "Filter by path" } = {}) {
    this.#leave = leave;
    const input = this.#input;
    input.type = "search";
    input.placeholder = placeholder;
    input.ariaLabel = label;
    input.title = "shortcut: /";
    input.autocapitalize = "off";
    input.autocomplete = "off";
    input.spellcheck = false;
    this.element.append(input, this.#note);
    input.addEventListener("input", () => route.go({ filter: input.value.trim() }, true));
    input.addEventListener("keydown", (e) => this.#key(e));
    document.addEventListener("keydown", (e) => this.#slash(e));
  }

  show(filter) {
    if (this.#input.value.trim() !== filter) this.#input.value = filter;
  }

  // Shows a message next to the field. It stands out if problem is true.
  note(text, problem) {
    this.#note.classList.toggle("problem", problem);
    if (this.#note.textContent !== text) this.#note.textContent = text;
  }

  #key(e) {
    const clear = e.key === "Escape" && this.#input.value !== "";
    if (!clear && !["Escape", "Enter", "ArrowDown"].includes(e.key)) return;
    e.preventDefault();
    if (!clear) return this.#leave();
    this.#input.value = "";
    this.#input.dispatchEvent(new Event("input"));
  }

  // The key "/" moves the focus here, unless the user is typing in a field.
  #slash(e) {
    const hidden = this.element.offsetParent === null;
    if (e.key !== "/" || e.ctrlKey || e.metaKey || e.altKey || hidden || e.target.closest("input, textarea, select")) return;
    e.preventDefault();
    this.#input.focus();
    this.#input.select();
  }
}
