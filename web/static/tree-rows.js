// The visible rows of a tree: all but those in folded directories and those that a filter hides.

export class Rows {
  hits = 0; // files that pass the filter
  ctlHits = 0; // those of them in /ctl
  #top;
  #passes = null; // the filter: a test of paths; null: everything passes
  #opened; // whether a directory is open, by its path, if that was chosen
  #openedHits = new Map(); // the same while there is a filter
  #foldsOthers = false; // whether the other directories are folded while there is no filter

  constructor(top, opened) {
    this.#top = top;
    this.#opened = opened;
  }

  // Whether directories are folded until they are opened.
  get startsFolded() {
    return this.#foldsOthers && !this.#passes;
  }

  // Folds all directories that were not opened, also future ones.
  foldAll() {
    this.#foldsOthers = true;
    this.filterAgain();
  }

  get length() {
    return this.#top.entries.rows;
  }

  // The node in a row.
  at(row) {
    let dir = this.#top;
    for (;;) {
      const [node, rest] = dir.entries.atRow(row);
      if (rest === 0) return node;
      dir = node;
      row = rest - 1; // without the directory's own row
    }
  }

  // The row of a node, or -1 if it has none.
  of(node) {
    if (node.rows === 0) return -1;
    let row = -1;
    let at = node;
    for (; at.parent; at = at.parent) {
      if (at !== node && !this.isOpen(at)) return -1;
      row += at.parent.entries.before(at).rows + 1;
    }
    return at === this.#top ? row : -1;
  }

  // The position of a node among the entries of its directory, from 1 on, and the number of entries. With a filter
  // the list has only some of the entries, so both are unknown: null and -1.
  placeOf(node) {
    const { entries } = node.parent;
    return this.#passes ? { at: null, of: -1 } : { at: entries.before(node).entries + 1, of: entries.length };
  }

  // The node that stands for a node in the list: itself, or the outermost folded directory that contains it.
  standIn(node) {
    let seen = node;
    for (let dir = node.parent; dir?.parent; dir = dir.parent) {
      if (!this.isOpen(dir)) seen = dir;
    }
    return seen;
  }

  isOpen(dir) {
    return this.#choices.get(dir.path) ?? !this.startsFolded;
  }

  get #choices() {
    return this.#passes ? this.#openedHits : this.#opened;
  }

  // Opens or folds a directory. If its only entry is a directory that nobody has folded, that opens with it, so that a
  // long path takes one click.
  setOpen(dir, open) {
    this.#choices.set(dir.path, open);
    this.fit(dir);
    const [only] = dir.entries.length === 1 ? dir.entries : [];
    if (open && only?.entries && !this.#choices.has(only.path)) this.setOpen(only, true);
  }

  // Unfolds all directories that contain a node.
  reveal(node) {
    for (let dir = node.parent; dir?.parent; dir = dir.parent) {
      this.setOpen(dir, true); // also if it is open: another tree may fold it otherwise
    }
  }

  // Folds the directories that have more than the given number of entries.
  foldLarge(entries, dir = this.#top) {
    for (const node of dir.entries) {
      if (node.entries) this.foldLarge(entries, node);
    }
    if (dir.parent && dir.entries.length > entries) this.setOpen(dir, false);
  }

  // Shows only files whose paths pass a test, and the directories above them; null: everything.
  filter(passes) {
    this.#passes = passes;
    this.#openedHits.clear();
    this.filterAgain();
  }

  // Applies the test again, because its answers have changed.
  filterAgain() {
    this.hits = this.ctlHits = 0;
    this.#fitAll(this.#top);
  }

  #fitAll(dir) {
    dir.entries.resizeAll((node) => {
      if (node.entries) this.#fitAll(node);
      else if (node.gone) node.hit = false;
      else this.enter(node);
      return this.#rowsOf(node);
    });
  }

  // enter and leave count the files that pass the filter, when a file is new and when it is gone.
  enter(node) {
    node.hit = !this.#passes || this.#passes(node.path);
    node.rows = node.hit ? 1 : 0;
    this.#count(node, 1);
  }

  leave(node) {
    this.#count(node, -1);
  }

  #count(node, change) {
    if (node.hit) this.hits += change;
    if (node.hit && node.path.startsWith("/ctl/")) this.ctlHits += change;
  }

  // Updates the number of rows of a directory, after its entries or their rows have changed.
  fit(dir) {
    for (; dir.parent; dir = dir.parent) {
      const rows = this.#rowsOf(dir);
      if (rows === dir.rows) return;
      dir.parent.entries.resize(dir, rows);
    }
  }

  #rowsOf(node) {
    if (!node.entries) return node.hit ? 1 : 0;
    const { rows } = node.entries;
    if (rows === 0) return 0;
    return this.isOpen(node) ? 1 + rows : 1;
  }
}
