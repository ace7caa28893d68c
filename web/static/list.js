// The rows of a tree in the document: only those in sight, and a few around them. All rows have the same height, so
// the position of each is known without the others.

import { Line, element } from "./line.js";

const MARGIN = 8; // extra rows above and below those in sight

export class List {
  selected; // a node, or undefined
  cursor; // the node under the keyboard's cursor, or undefined
  matches = new Map(); // of the search in values, by path

  #rows;
  #lines = new Map(); // node to Line, in the order of the rows
  #scroller;
  #space = element("div", "space"); // as high as all rows
  #window = element("div", "rows"); // holds the rows that are in the document
  #rowHeight = 0; // in px, like the next two
  #height = 0; // height of the visible part; 0 while the list is hidden
  #top = 0; // scroll position

  constructor(scroller) {
    this.#scroller = scroller;
    this.#space.append(this.#window);
    scroller.append(this.#space);
    scroller.addEventListener("scroll", () => {
      this.#top = scroller.scrollTop;
      this.#draw();
    });
    new ResizeObserver(() => this.#measure()).observe(scroller);
    setInterval(() => this.#age(), 1000);
  }

  // How many complete rows are in sight.
  get page() {
    return Math.max(1, Math.floor(this.#height / this.#rowHeight));
  }

  // Shows these rows, beginning with the first.
  show(rows) {
    this.#rows = rows;
    this.#scrollTo(0);
  }

  // Shows the rows in their current state. Rows in sight stay in place, even if rows above them appear or disappear.
  update() {
    const stays = this.#top > 0 && [...this.#lines.values()].find((line) => this.#bottom(line) > this.#top && this.#rows.of(line.node) >= 0);
    if (stays) this.#scrollTo(this.#top + (this.#rows.of(stays.node) - stays.row) * this.#rowHeight);
    else this.#draw();
  }

  // Flashes nodes, or the folded directories that contain them.
  flash(nodes) {
    for (const seen of new Set(nodes.map((node) => this.#rows.standIn(node)))) this.#lines.get(seen)?.flash();
  }

  // Scrolls a node into sight: no farther than needed, or, if it was far away, with some rows around it.
  reach(node) {
    if (this.#height === 0) this.#measure(); // the list was hidden until now
    const top = this.#rows.of(node) * this.#rowHeight;
    const above = this.#top - top;
    const below = top + this.#rowHeight - this.#top - this.#height;
    const far = Math.max(above, below) > this.#height ? this.#height / 3 : 0;
    if (above > 0) this.#scrollTo(top - far);
    else if (below > 0) this.#scrollTo(this.#top + below + far);
    else this.#draw();
  }

  // The node that an element of the document belongs to.
  nodeOf(target) {
    const row = target.closest(".row");
    return [...this.#lines.values()].find((line) => line.element === row)?.node;
  }

  #bottom(line) {
    return (line.row + 1) * this.#rowHeight;
  }

  // Measures the list. Its size may also change the height of the rows. Then the first row in sight stays the first,
  // unless that would move the selected row out of sight.
  #measure() {
    const line = this.#lines.get(this.selected);
    const inSight = line && this.#bottom(line) > this.#top && this.#bottom(line) <= this.#top + this.#height;
    this.#height = this.#scroller.clientHeight;
    if (this.#height === 0) return;
    const old = this.#rowHeight;
    this.#rowHeight = parseFloat(getComputedStyle(this.#window).getPropertyValue("--row"));
    this.#scrollTo(old ? (this.#top / old) * this.#rowHeight : this.#top);
    if (inSight || (line && old !== this.#rowHeight)) this.reach(this.selected);
  }

  #scrollTo(top) {
    const most = (this.#rows?.length ?? 0) * this.#rowHeight - this.#height;
    this.#top = Math.max(0, Math.min(top, most));
    this.#draw();
    this.#scroller.scrollTop = this.#top;
  }

  #draw() {
    if (!this.#rows || this.#height === 0) return;
    const first = Math.max(0, Math.floor(this.#top / this.#rowHeight) - MARGIN);
    const end = Math.min(this.#rows.length, Math.ceil((this.#top + this.#height) / this.#rowHeight) + MARGIN);
    this.#space.style.height = `${this.#rows.length * this.#rowHeight}px`;
    this.#window.style.transform = `translateY(${first * this.#rowHeight}px)`;
    this.#fill(first, end);
    this.#scroller.setAttribute("aria-activedescendant", this.#lines.get(this.cursor)?.element.id ?? "");
  }

  // Makes lines for the rows from first up to end, and reuses those that exist.
  #fill(first, end) {
    const old = this.#lines;
    const now = Date.now();
    this.#lines = new Map();
    for (let row = first; row < end; row++) {
      const node = this.#rows.at(row);
      const line = old.get(node) ?? new Line(node);
      old.delete(node);
      this.#lines.set(node, line);
      line.row = row;
      line.update({ open: this.#rows.isOpen(node), selected: node === this.selected, cursor: node === this.cursor, match: this.matches.get(node.path), now });
      line.place(this.#rows.placeOf(node));
    }
    for (const { element } of old.values()) element.remove();
    let next = this.#window.firstChild;
    for (const { element } of this.#lines.values()) {
      if (element === next) next = next.nextSibling;
      else this.#window.insertBefore(element, next);
    }
  }

  #age() {
    const now = Date.now();
    for (const line of this.#lines.values()) line.age(now);
  }
}
