// The states of a mirror. A state never changes, yet the step to the next one takes constant time on average, however many files there are.
import type { File } from "./files.js";
import type { InstanceFile } from "./instance_fields.js";

/** The changes of a transaction, by path. A deleted file is undefined. */
export type Changed = Map<string, File | undefined>;

/** A file as the transaction with the number `step` has left it. */
interface Version {
  file: File | undefined;
  step: number;
  older: Version | undefined;
}

/** Returns about how many bytes of memory a file takes. */
const sizeOf = (file: File | undefined): number => 256 + 2 * (file?.value.length ?? 0);

/** Some files, and the versions that later transactions have added. Consecutive states share one history. */
class History {
  /** The latest version of each file that has changed since `base`. */
  readonly versions = new Map<string, Version>();
  /** True if a version has a path that `base` lacks. */
  hasNewPaths = false;
  /** The bytes that further versions may take. Versions get a quarter of the size of `base`, which bounds the memory of outdated files. */
  room = 0;

  /** `base` is in the order of a walk. */
  constructor(readonly base: ReadonlyMap<string, File>) {
    for (const file of base.values()) this.room += sizeOf(file) / 4;
  }
}

/** The files at a revision. */
export class State {
  private constructor(
    private readonly history: History,
    private readonly step: number, // how many transactions of the history this state includes
    readonly rev: number,
    /** The id of the cluster. Only a mirror with a saved copy knows it. */
    readonly cluster: string,
  ) {}

  /** Returns the state with these files, which may be in any order. */
  static of(files: Iterable<File>, rev: number, cluster: string): State {
    return new State(new History(sortByPath(files)), 0, rev, cluster);
  }

  /** Returns the file at a path, or undefined. */
  get(path: string): File | undefined {
    let version = this.history.versions.get(path);
    while (version && version.step > this.step) version = version.older;
    return version ? version.file : this.history.base.get(path);
  }

  /** Returns an equal state that has the objects of an older one for the unchanged files. Programs may compare files by identity. */
  sharing(old: State): State {
    const known = old.toMap();
    if (known.size === 0) return this;
    const files = this.toMap();
    for (const [path, file] of known) if (isSame(file, files.get(path))) files.set(path, file);
    return new State(new History(files), 0, this.rev, this.cluster);
  }

  /** Returns the state after a transaction. Call it only on the latest state, because it extends the shared history. */
  after(changed: Changed, rev: number): State {
    const { history } = this;
    const next = new State(history, this.step + 1, rev, this.cluster);
    for (const [path, file] of changed) {
      const before = history.base.get(path);
      const older = history.versions.get(path);
      history.versions.set(path, { file, step: next.step, older });
      history.hasNewPaths ||= !before;
      history.room -= Math.max(sizeOf(file), older ? 0 : sizeOf(before)); // A large file that has been deleted or replaced counts too.
    }
    return history.room >= 0 ? next : new State(new History(next.toMap()), 0, rev, this.cluster);
  }

  /** Returns a new map of all files, in the order of a walk. */
  toMap(): Map<string, File> {
    const { base, versions, hasNewPaths } = this.history;
    const files = new Map(base);
    for (const path of versions.keys()) {
      const file = this.get(path);
      if (file) files.set(path, file);
      else files.delete(path);
    }
    return hasNewPaths ? sortByPath(files.values()) : files;
  }
}

function sortByPath(files: Iterable<File>): Map<string, File> {
  const sorted = new Map<string, File>();
  for (const file of [...files].sort((a, b) => comparePaths(a.path, b.path))) sorted.set(file.path, file);
  return sorted;
}

/** Compares paths in the order of a walk: the files of a directory come before names that only begin like it. */
export function comparePaths(a: string, b: string): number {
  let i = 0;
  while (i < a.length && i < b.length && a.charCodeAt(i) === b.charCodeAt(i)) i++;
  return rankAt(a, i) - rankAt(b, i);
}

const rankAt = (path: string, i: number): number => (i === path.length ? -1 : path[i] === "/" ? 0 : path.charCodeAt(i));

/** Reports whether two files have the same revision and value, or are both missing. */
export function isSame(a: InstanceFile | undefined, b: InstanceFile | undefined): boolean {
  if (!a || !b || a.rev !== b.rev) return a === b;
  if (!a.instance !== !b.instance) return false; // A node's fields replace a raw value from a saved copy.
  // The values are compared too, because different clusters may give the same revisions.
  return a === b || (a.value.length === b.value.length && a.value.every((byte, i) => byte === b.value[i]));
}
