// A table of rows with a state. It keeps its cells and changes only their text, so that a selection in it survives.

import { element } from "./line.js";

export class Table {
  element = element("table", "nodes");
  #columns; // [name, class] of each
  #body = element("tbody");
  #rows = new Map(); // the elements of the rows, by key

  // columns has the class of each column by its name. The roles are explicit, because on a phone CSS turns the rows into
  // cards, and browsers no longer treat the element as a table.
  constructor(caption, columns) {
    this.#columns = Object.entries(columns);
    this.element.role = "table";
    this.#body.role = "rowgroup";
    const head = element("tr");
    for (const [name, style] of this.#columns) head.append(element("th", style, name));
    const top = element("thead");
    top.append(head);
    this.element.append(element("caption", "", caption), top, this.#body);
  }

  // Shows rows: each cell (see fill) by the name of its column, how the row stands out (look), and whether it is about this
  // node (self), or is the heading of the rows below it. A row with a button or a link needs a key that says what it is about.
  // Its element then moves with it, so that the focus never passes to another thing.
  show(rows) {
    const elements = this.#arrange(rows.map(({ key }, i) => key ?? i));
    rows.forEach(({ look = "", self = false, heading = false, cells }, i) => {
      const tr = elements[i];
      tr.dataset.look = look;
      tr.classList.toggle("self", self);
      tr.classList.toggle("heading", heading);
      this.#columns.forEach(([name], k) => fill(tr.cells[k], cells[name] ?? ""));
    });
  }

  // Returns the element for each key, after putting them in that order. The others move around the one with the focus, which
  // would lose it by a move.
  #arrange(keys) {
    const unused = this.#rows;
    this.#rows = new Map();
    const elements = keys.map((key) => {
      const tr = unused.get(key) ?? this.#emptyRow();
      unused.delete(key);
      this.#rows.set(this.#rows.has(key) ? Symbol() : key, tr);
      return tr;
    });
    for (const tr of unused.values()) tr.remove();

    let next = this.#body.firstChild;
    for (const tr of elements) {
      if (tr === next || tr.contains(document.activeElement)) next = tr.nextSibling;
      else this.#body.insertBefore(tr, next);
    }
    return elements;
  }

  #emptyRow() {
    const tr = element("tr");
    tr.role = "row";
    for (const [name, style] of this.#columns) {
      const td = element("td", style);
      td.role = "cell";
      td.dataset.name = name;
      tr.append(td);
    }
    return tr;
  }
}

// Fills a cell with a text, a link { text, href }, a button { text, act }, or { text, stored } if a stored value follows the text.
// { text, isBoxed } puts the text into an element, which unlike a cell can insist on its width.
function fill(td, cell) {
  const { text = "", href, act, stored, isBoxed } = typeof cell === "object" ? cell : { text: String(cell) };
  const tag = href ? "a" : act ? "button" : stored ? "span" : isBoxed && text ? "div" : undefined;
  if (td.textContent !== text + (stored ?? "") || td.lastElementChild?.localName !== tag) {
    td.textContent = href || act || isBoxed ? "" : text;
    if (tag) td.append(stored ? element(tag, "stored", stored) : element(tag, "", text));
  }
  if (href) td.lastChild.href = href;
  if (act) td.lastChild.onclick = act;
}

export function write(el, text) {
  if (el.textContent !== text) el.textContent = text;
}
