// The tree of files. It does not use the document.
//
// Its nodes are files and directories. A directory exists as long as it has entries. A deleted file keeps its row
// until it is buried, so that users see it disappear.

import { Entries } from "./tree-entries.js";
import { Rows } from "./tree-rows.js";

class File {
  rows = 0; // rows in the list: one or none
  hit = true; // whether it passes the filter
  gone = false;
  changed = 0; // when the page saw it change, in ms since 1970, or 0
  before = 0; // when it had certainly changed, in ms since 1970, if the node does not know the time

  constructor(name, parent, file) {
    this.name = name;
    this.parent = parent; // null once it is buried
    this.level = parent.level + 1;
    this.file = file; // as the stream sent it
  }

  get path() {
    return this.file.path;
  }
}

class Dir {
  entries = new Entries();
  live = 0; // entries that are not gone
  rows = 0; // its own row, and those of its entries if it is open

  constructor(name, parent) {
    this.name = name;
    this.parent = parent; // null once it is buried, and for the top
    this.level = parent ? parent.level + 1 : 0;
    this.path = parent ? `${parent.path}/${name}` : "";
  }

  get gone() {
    return this.live === 0;
  }
}

export class Tree {
  size = 0; // files
  userFiles = 0; // the number of files outside /ctl, which has the cluster's own
  #top = new Dir("", null);

  // opened says for paths of directories whether they are open. Trees that share it fold the same directories.
  constructor(opened = new Map()) {
    this.rows = new Rows(this.#top, opened);
  }

  // The file or directory at a path, or undefined.
  find(path) {
    let node = this.#top;
    for (const name of namesOf(path)) node = node?.entries?.get(name);
    return node?.gone ? undefined : node;
  }

  // All files, in order, as the stream sent them.
  *files(dir = this.#top) {
    for (const node of dir.entries) {
      if (node.entries) yield* this.files(node);
      else if (!node.gone) yield node.file;
    }
  }

  // The changes that make the tree consist of these files, for apply.
  changesTo(files) {
    if (this.size === 0) return files;
    const kept = new Set(files.map(({ path }) => path));
    const gone = [];
    for (const { path } of this.files()) {
      if (!kept.has(path)) gone.push({ path, del: true });
    }
    return gone.concat(files.filter((file) => !same(this.find(file.path)?.file, file)));
  }

  // Applies changes as the stream sends them, deletions first. It returns the nodes that changed, and the deleted
  // ones that are still to be buried.
  apply(changes) {
    const changed = [];
    const gone = [];
    for (const file of changes) {
      if (!file.del) changed.push(this.#set(file));
      else if (this.find(file.path)?.file) gone.push(this.#delete(file.path));
    }
    return { changed, gone };
  }

  // Removes deleted nodes, and the directories that are empty without them. Nodes that exist again stay.
  bury(nodes) {
    for (const node of nodes) {
      if (!node.gone || !node.parent) continue;
      let dir = this.#detach(node);
      while (dir.entries.length === 0 && dir.parent) dir = this.#detach(dir);
    }
  }

  #set(file) {
    const names = namesOf(file.path);
    const name = names.pop();
    const dir = this.#dirOf(names);
    const old = dir.entries.get(name);
    if (old && !old.gone) {
      old.file = file;
      return old;
    }
    if (old) this.#detach(old);
    const node = new File(name, dir, file);
    this.rows.enter(node);
    dir.entries.add(node);
    this.rows.fit(dir);
    this.size++;
    if (!file.path.startsWith("/ctl/")) this.userFiles++;
    for (let at = dir; at && at.live++ === 0; ) at = at.parent;
    return node;
  }

  // The directory with these names. Missing directories are made.
  #dirOf(names) {
    let dir = this.#top;
    for (const name of names) {
      let next = dir.entries.get(name);
      if (!next?.entries) {
        if (next) this.#detach(next); // a deleted file
        next = new Dir(name, dir);
        dir.entries.add(next);
      }
      dir = next;
    }
    return dir;
  }

  #delete(path) {
    const node = this.find(path);
    node.gone = true;
    this.rows.leave(node);
    this.size--;
    if (!path.startsWith("/ctl/")) this.userFiles--;
    for (let dir = node.parent; dir && --dir.live === 0; ) dir = dir.parent;
    return node;
  }

  // Removes a node from its directory, and returns the directory.
  #detach(node) {
    const dir = node.parent;
    dir.entries.remove(node);
    node.parent = null;
    this.rows.fit(dir);
    return dir;
  }
}

function namesOf(path) {
  return path === "/" ? [] : path.slice(1).split("/");
}

function same(a, b) {
  return a !== undefined && a.rev === b.rev && a.len === b.len && a.text === b.text && a.hex === b.hex;
}
