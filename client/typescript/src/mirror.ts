import { Backoff } from "./backoff.js";
import type { Client, File, Walk } from "./client.js";
import type { Snapshot } from "./copy_format.js";
import { Denied, DoozerError, errorOf, NotFound, OldCopy, TooLate, Unavailable } from "./errors.js";
import { checkPath } from "./nodes.js";
import { SavedCopy } from "./saved_copy.js";
import { after, sleep, within } from "./time.js";
import { checkOptions, checkRev } from "./values.js";
import { newFile, readFiles } from "./walk.js";
import { beginWatch, changesOf, type Change, type Progress } from "./watch.js";

const pause = 100; // milliseconds between two attempts to read the files for the first time

/** The options of a mirror. */
export interface MirrorOptions {
  /** The name of a file on this machine in which the mirror keeps a copy. Its folder has to exist. Each glob needs a file of its own. */
  save?: string | undefined;
  /** With `save`: after so many milliseconds without the files from a node, the mirror starts with the copy. 3,000 by default. */
  wait?: number;
}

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
type Changes = AsyncIterable<Change>;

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
 * It follows the changes, at another node when one fails. If the nodes no longer have all of them, if another cluster has replaced
 * this one, or if the user may read other files than before, it reads the files again, and the differences appear as changes.
 *
 * During an outage the mirror keeps the latest files, and `problem` says why they may be old. After `close`, or an error that another
 * attempt would not solve, reads throw the reason.
 */
export class Mirror {
  private readonly closed = new AbortController();
  private first: View | undefined; // undefined until the mirror has files
  private readonly loops = new Set<Loop>();
  private readonly files = new Files(new Map());
  private rev = 0;
  private confirmed = 0; // when the files were last known to be current, by Date.now()
  private mustRead = true; // no watch can continue from the present files
  private isFromDisk = false; // the files are those of the saved copy
  private latest: View | undefined; // of the present files, if there is one yet
  private end: Error | undefined; // why the mirror has ended
  private outage: Error | undefined; // why there is no watch
  private progress: Progress = {};

  private constructor(
    readonly client: Client,
    readonly glob: string,
    private readonly copy: SavedCopy | undefined,
  ) {}

  /** Returns a mirror that has all files and a watch, or else the files of its saved copy. */
  static async begin(client: Client, glob: string, options: MirrorOptions = {}): Promise<Mirror> {
    checkOptions(options, 'save: "config.json"');
    const { save, wait = 3000 } = options;
    if (save !== undefined && (typeof save !== "string" || save === "")) throw new TypeError("save is the name of a file");
    if (typeof wait !== "number" || !(wait >= 0)) throw new TypeError("wait is a number of milliseconds");
    // A node would take an empty glob, such as a variable that is not set, for all files.
    if (glob === "") throw errorOf(400, "BAD_PATH", 'the glob is empty: all files are "/**"');

    const { addresses, user } = client.nodes;
    const copy = save === undefined ? undefined : await SavedCopy.find(save, { addresses, glob, user });
    const mirror = new Mirror(client, glob, copy);
    await mirror.start(wait);
    return mirror;
  }

  /** Gives the mirror its first files, and lets it follow them. */
  private async start(wait: number): Promise<void> {
    const connecting = this.connectFirst();
    let isAnswered = false; // by the files, or by an error that is no outage
    const ended = connecting.then(
      () => (isAnswered = true),
      (why) => (isAnswered = !(why instanceof Unavailable)),
    );

    let unusable: Error | undefined; // why the copy is of no help
    if (this.copy) await within(ended, wait);
    if (this.copy && !isAnswered) {
      const saved = await this.copy.read().catch((why: Error) => void (unusable = why));
      if (saved && !isAnswered) this.showSaved(saved);
    }

    try {
      if (!this.isFromDisk) await connecting;
    } catch (why) {
      await this.fail(why as Error);
      if (!unusable || !(why instanceof Unavailable)) throw why;
      const detail = `${why.detail}; the saved copy ${this.copy?.path} cannot be used: ${unusable.message}`;
      throw new Unavailable(detail, why.code, why.status, why.reason);
    }
    this.first = this.view;
    void this.run(connecting);
    if (!this.isFromDisk) await this.save(false); // so a program that ends soon has its copy, too
  }

  /** Connects for the first time. If the history is short, the revision of the first files can be gone before the watch begins. */
  private async connectFirst(): Promise<Changes> {
    for (const begun = performance.now(); ; await sleep(pause)) {
      try {
        return await this.connect();
      } catch (why) {
        if (!(why instanceof TooLate) || performance.now() - begun > this.client.timeout) throw why;
      }
    }
  }

  private showSaved({ files, rev, time }: Snapshot): void {
    for (const file of files) this.files.set(file.path, file);
    [this.rev, this.confirmed, this.isFromDisk] = [rev, time, true];
    this.outage = new Unavailable("no node has answered in time");
  }

  /** Follows the files until another attempt would not help. */
  private async run(connecting: Promise<Changes>): Promise<void> {
    for (const backoff = new Backoff(); ; connecting = this.connect()) {
      try {
        await this.follow(await connecting);
      } catch (why) {
        if (!(why instanceof TooLate || why instanceof Unavailable)) return this.fail(why as Error);
        this.mustRead ||= why instanceof TooLate;
        [this.outage, this.progress] = [why, {}];
      }
      await sleep(backoff.next(), this.closed.signal);
      if (this.end) return;
    }
  }

  /** Reads the files if that is necessary, and begins a watch of the changes after them. */
  private async connect(): Promise<Changes> {
    const { client, glob } = this;
    const [asked, inBackground] = [Date.now(), this.first !== undefined];
    const read = this.mustRead ? await readFiles(client, glob, { signal: this.closed.signal, inBackground }) : undefined;
    if (read?.files.length === 0 && !inBackground) await checkNoDirectory(client, glob);

    const seen = read?.rev ?? this.rev;
    const progress: Progress = { seen, keepsCopy: true, confirm: () => this.confirm() };
    const end = new AbortController();
    const stop = () => end.abort();
    this.closed.signal.addEventListener("abort", stop, { signal: end.signal });
    if (this.closed.signal.aborted) stop();
    try {
      const stream = await beginWatch(client, glob, { rev: seen + 1, inBackground }, progress, end.signal);
      if (read) this.replace(read, asked);
      [this.outage, this.progress] = [undefined, progress];
      return changesOf(client, glob, Promise.resolve(stream), end, progress);
    } catch (why) {
      stop();
      // Without a watch these files are still the newest ones, and they need not be read again.
      if (read && this.first && why instanceof Unavailable) this.replace(read, asked);
      throw why;
    }
  }

  /** Applies transactions when they are complete. */
  private async follow(changes: Changes): Promise<void> {
    let changed: Changed = new Map();
    for await (const { path, value, rev } of changes) {
      changed.set(path, value && newFile(path, value, rev));
      if (this.progress.hasMore) continue;
      this.apply(changed, rev, this.progress.isLive ? Date.now() : this.confirmed);
      changed = new Map();
    }
  }

  /** Applies the differences from files that were current at a time. */
  private replace({ files, rev }: Walk, time: number): void {
    const changed: Changed = new Map();
    for (const path of this.files.toMap().keys()) changed.set(path, undefined);
    for (const file of files) changed.set(file.path, file);
    [this.mustRead, this.isFromDisk] = [false, false];
    if (!this.end) this.apply(changed, rev, time);
  }

  /** Sets files, and deletes those that are undefined. The result was current at `time`. */
  private apply(changed: Changed, rev: number, time: number): void {
    for (const [path, now] of changed) {
      const old = this.files.get(path);
      if (isSame(old, now)) continue;
      for (const { known } of this.loops) if (!known.has(path)) known.set(path, old);
      this.files.set(path, now);
    }
    [this.rev, this.confirmed, this.latest] = [rev, time, undefined];
    void this.save(true);
    this.wake();
  }

  /** Notes that the files are current. */
  private confirm(): void {
    this.confirmed = Date.now();
    void this.save(false);
  }

  /** Brings the saved copy up to date, if there is one. */
  private save(hasChanged: boolean): Promise<void> | undefined {
    if (!this.copy || this.end) return undefined;
    const snapshot = (): Snapshot => {
      const view = this.files.toView(this.rev); // its files are collected only if they are written
      return { files: { [Symbol.iterator]: () => view.files.values() }, rev: this.rev, time: this.confirmed };
    };
    return this.copy.save(snapshot, hasChanged);
  }

  /** Ends the mirror after an error. The program learns of a refusal only when the saved copy is gone, since it may exit then. */
  private async fail(why: Error): Promise<void> {
    this.outage = why;
    await (why instanceof Denied && why.reason === "PERMISSION_DENIED" ? this.copy?.discard() : this.copy?.close());
    this.finish(why);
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

  /** Why the files may be old, or why the mirror has ended. Undefined while it follows the cluster. It is `OldCopy` for saved files. */
  get problem(): Error | undefined {
    const problem = this.outage ?? this.progress.problem;
    if (this.end || !this.isFromDisk || !problem || !this.copy) return this.end ?? problem;
    return new OldCopy(this.copy.path, new Date(this.confirmed), problem);
  }

  /** The milliseconds since a node last confirmed that the files were current. It is 0 while there is no `problem`. */
  get age(): number {
    return this.problem ? Math.max(0, Date.now() - this.confirmed) : 0;
  }

  /** Why the latest attempt to write the saved copy has failed, or undefined. The mirror continues, and tries again. */
  get saveProblem(): Error | undefined {
    return this.copy?.problem;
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
  changes(since: View = this.first ?? this.view): AsyncGenerator<Difference[], void, undefined> {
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

  /** Ends the mirror and its loops. The latest changes are still saved, unless the program calls `process.exit` at once. */
  close(): void {
    this.closed.abort();
    void this.copy?.close();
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
