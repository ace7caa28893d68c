import type { Client, File, Walk } from "./client.js";
import { Denied, DoozerError, errorOf, NotFound, TooLate, Unavailable } from "./errors.js";
import { checkPath } from "./nodes.js";
import { after, sleep } from "./time.js";
import { checkRev, decode } from "./values.js";
import { beginWatch, changesOf, type Progress } from "./watch.js";

const pause = 100; // milliseconds between two attempts to read the files

/** A file in two states of a mirror. `old` is undefined if the file is new, and `now` is undefined if it was deleted. */
export interface Difference {
  path: string;
  old: File | undefined;
  now: File | undefined;
}

/** The files of a mirror by their paths, all as they were at the revision `rev`. It never changes. */
export interface View {
  readonly files: ReadonlyMap<string, File>;
  rev: number;
}

type Changed = Map<string, File | undefined>; // undefined: the file is deleted

/** Files by their paths. A view takes O(sqrt(n)) steps until its files are read, so one after each change stays cheap. */
class Files {
  private later: Changed | undefined; // the changes since a view has the base, which then never changes

  constructor(private base: Map<string, File>) {}

  get(path: string): File | undefined {
    return this.later?.has(path) ? this.later.get(path) : this.base.get(path);
  }

  set(path: string, file: File | undefined): void {
    if (!this.later) return setIn(this.base, path, file);

    this.later.set(path, file);
    if (this.later.size ** 2 > this.base.size) [this.base, this.later] = [this.toMap(), undefined];
  }

  toMap(): Map<string, File> {
    const files = new Map(this.base);
    for (const [path, file] of this.later ?? []) setIn(files, path, file);
    return files;
  }

  toView(rev: number): View {
    const copy = new Files(this.base);
    copy.later = new Map((this.later ??= new Map()));

    let sorted: Map<string, File> | undefined;
    return {
      get files() {
        return (sorted ??= new Map([...copy.toMap()].sort(([a], [b]) => comparePaths(a, b))));
      },
      rev,
    };
  }
}

function setIn(files: Map<string, File>, path: string, file: File | undefined): void {
  if (file) files.set(path, file);
  else files.delete(path);
}

/** A loop over the changes of a mirror. */
class Loop {
  /** The files that have changed since, as the loop knows them. */
  known = new Map<string, File | undefined>();
  isOver = false;
  wake = (): void => undefined;

  /** Waits until `wake` is called. */
  sleep(): Promise<void> {
    return new Promise((resolve) => (this.wake = resolve));
  }

  /** Returns the differences, after which the loop knows these files. */
  take(files: Files): Difference[] {
    const { known } = this;
    this.known = new Map();
    const found = [...known].map(([path, old]) => ({ path, old, now: files.get(path) }));
    return found.filter(({ old, now }) => !isSame(old, now)).sort((a, b) => comparePaths(a.path, b.path));
  }
}

/**
 * A live copy of the files that match a glob. It is complete from the beginning, and shows the changes of a transaction together.
 *
 * It follows the changes, at another node when one fails. If the nodes no longer have all of them, or another cluster has replaced
 * this one, it reads the files again, and the differences appear as changes.
 *
 * During an outage the mirror keeps the latest files, and `problem` says why they may be old. After `close`, or an error that another
 * attempt would not solve, reads throw the reason.
 */
export class Mirror {
  private readonly closed = new AbortController();
  private readonly first: View;
  private readonly loops = new Set<Loop>();
  private readonly files: Files;
  private rev: number;
  private latest: View | undefined; // of the present files, if there is one yet
  private end: Error | undefined; // why the mirror has ended
  private outage: Error | undefined; // why there is no watch
  private progress: Progress = {};

  private constructor(
    readonly client: Client,
    readonly glob: string,
    { files, rev }: Walk,
  ) {
    this.files = new Files(new Map(files.map((file) => [file.path, file])));
    this.rev = rev;
    this.first = this.view;
    void this.run();
  }

  /** Reads all files. If the history is short, the revision of the first ones can be gone before the last ones are read. */
  static async begin(client: Client, glob: string): Promise<Mirror> {
    // A node would take an empty glob, such as a variable that is not set, for all files.
    if (glob === "") throw errorOf(400, "BAD_PATH", 'the glob is empty: all files are "/**"');

    for (const begun = performance.now(); ; await sleep(pause)) {
      try {
        const walk = await client.walk(glob);
        if (walk.files.length === 0) await checkNoDirectory(client, glob);
        return new Mirror(client, glob, walk);
      } catch (why) {
        if (!(why instanceof TooLate) || performance.now() - begun > client.timeout) throw why;
      }
    }
  }

  /** Follows the files until another attempt would not help. */
  private async run(): Promise<void> {
    let isLate = false; // the next change is gone, so all files have to be read
    while (!this.end) {
      try {
        if (isLate) await this.readAgain();
        isLate = false;
        await this.follow();
      } catch (why) {
        if (!(why instanceof TooLate || why instanceof Unavailable)) return this.finish(why as Error);
        isLate ||= why instanceof TooLate;
        [this.outage, this.progress] = [why, {}];
        await sleep(pause, this.closed.signal);
      }
    }
  }

  /** Applies transactions when they are complete. */
  private async follow(): Promise<void> {
    const end = new AbortController();
    const stop = () => end.abort();
    this.closed.signal.addEventListener("abort", stop);
    try {
      const begun = await beginWatch(this.client, this.glob, this.rev + 1, undefined, end.signal, this.rev);
      const progress: Progress = (this.progress = { seen: this.rev });
      this.outage = undefined;
      let changed = new Map<string, File | undefined>();
      for await (const { path, value, rev } of changesOf(this.client, this.glob, Promise.resolve(begun), end, progress)) {
        changed.set(path, value && { path, value, text: decode(value), rev });
        if (progress.hasMore) continue;
        this.apply(changed, rev);
        changed = new Map();
      }
    } finally {
      this.closed.signal.removeEventListener("abort", stop);
    }
  }

  /** Reads all files, and applies the differences. */
  private async readAgain(): Promise<void> {
    const { files, rev } = await this.client.walk(this.glob);
    const changed = new Map<string, File | undefined>();
    for (const path of this.files.toMap().keys()) changed.set(path, undefined);
    for (const file of files) changed.set(file.path, file);
    if (!this.end) this.apply(changed, rev);
  }

  /** Sets files, and deletes those that are undefined. */
  private apply(changed: Map<string, File | undefined>, rev: number): void {
    for (const [path, now] of changed) {
      const old = this.files.get(path);
      if (isSame(old, now)) continue;
      for (const { known } of this.loops) if (!known.has(path)) known.set(path, old);
      this.files.set(path, now);
    }
    [this.rev, this.latest, this.outage] = [rev, undefined, undefined];
    this.wake();
  }

  private finish(why: Error): void {
    this.end ??= why;
    this.wake();
  }

  private wake(): void {
    for (const loop of this.loops) loop.wake();
  }

  private check(): void {
    if (this.end) throw this.end;
  }

  /** All files, as they were at the latest revision that the mirror has. */
  get view(): View {
    this.check();
    return (this.latest ??= this.files.toView(this.rev));
  }

  /** Why the files may be old, or why the mirror has ended. Undefined while it follows the cluster. */
  get problem(): Error | undefined {
    return this.end ?? this.outage ?? this.progress.problem;
  }

  /** Returns the latest state of a file, or undefined if there is no such file. */
  get(path: string): File | undefined {
    checkPath(path);
    this.check();
    return this.files.get(path);
  }

  /**
   * Yields what has changed since a view, or since the mirror was made, and then each change as it happens. The changes of a
   * transaction come together. A loop that is slow gets several transactions as one, with the first and the last state of each file.
   * It ends when the mirror is closed.
   */
  changes(since: View = this.first): AsyncGenerator<Difference[], void, undefined> {
    this.check();
    const loop = new Loop();
    const changes = this.differences(since, loop);
    const finish = changes.return.bind(changes);
    changes.return = (value) => {
      loop.isOver = true; // a generator alone would first wait for the next change
      loop.wake();
      return finish(value);
    };
    return changes;
  }

  private async *differences(since: View, loop: Loop): AsyncGenerator<Difference[], void, undefined> {
    for (const path of new Set([...since.files.keys(), ...this.files.toMap().keys()])) loop.known.set(path, since.files.get(path));
    this.loops.add(loop);
    try {
      while (!loop.isOver) {
        const found = loop.take(this.files);
        if (found.length > 0) yield found;
        else if (this.closed.signal.aborted) return;
        else if (this.end) throw this.end;
        else await loop.sleep();
      }
    } finally {
      this.loops.delete(loop);
    }
  }

  /**
   * Waits until the mirror has the change of a revision, such as one of your own, and returns all files. The change must match the glob.
   * `timeout` is in milliseconds, by default that of the client. The error is `Unavailable` if it was too short.
   */
  async wait(rev: number, timeout = this.client.timeout): Promise<View> {
    checkRev(rev); // such as the promise of a write
    const loop = new Loop();
    this.loops.add(loop);
    const timer = after(timeout, () => {
      loop.isOver = true;
      loop.wake();
    });
    while (this.rev < rev && !this.end && !loop.isOver) await loop.sleep();
    clearTimeout(timer);
    this.loops.delete(loop);
    this.check();
    if (this.rev < rev) throw new Unavailable(`the mirror of ${this.glob} is at revision ${this.rev}, not yet at ${rev}`);
    return this.view;
  }

  /** Ends the mirror and its loops. */
  close(): void {
    this.closed.abort();
    this.finish(new DoozerError(`the mirror of ${this.glob} is closed`));
  }
}

/** Throws if a glob is the path of a directory. Its mirror would stay empty. */
async function checkNoDirectory(client: Client, glob: string): Promise<void> {
  if (/[*?]/.test(glob)) return;

  try {
    await client.get(glob);
  } catch (why) {
    if (why instanceof NotFound || why instanceof Denied) return;
    if (!(why instanceof DoozerError) || why.code !== "ISDIR") throw why;
    throw errorOf(409, "ISDIR", `${glob} is a directory: its files are "${glob.replace(/\/$/, "")}/**"`);
  }
}

/** Compares paths in the order of a walk: the files of a directory come before names that only begin like it. */
function comparePaths(a: string, b: string): number {
  let i = 0;
  while (i < a.length && i < b.length && a.charCodeAt(i) === b.charCodeAt(i)) i++;

  const rank = (path: string) => (i === path.length ? -1 : path[i] === "/" ? 0 : path.charCodeAt(i));
  return rank(a) - rank(b);
}

function isSame(a: File | undefined, b: File | undefined): boolean {
  if (!a || !b || a.rev !== b.rev) return a === b;
  return a === b || (a.value.length === b.value.length && a.value.every((byte, i) => byte === b.value[i])); // clusters may give the same revisions
}
