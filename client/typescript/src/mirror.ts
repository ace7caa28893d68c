import { type CallOptions, stoppingAt } from "./abort.js";
import { isOldNodes } from "./api_level.js";
import { Backoff } from "./backoff.js";
import { Closable } from "./closable.js";
import type { Snapshot } from "./copy_format.js";
import { Denied, DoozerError, OldCopy, Rejected, TooLate, Unavailable } from "./errors.js";
import type { File } from "./files.js";
import { checkPath } from "./nodes.js";
import { checkRelisting } from "./relisting.js";
import type { Reporter } from "./reports.js";
import type { Requester, WholeClient } from "./requester.js";
import type { Progress } from "./resumer.js";
import { readCluster, SavedCopy } from "./saved_copy.js";
import type { Selection } from "./selection.js";
import { checkGlob, checkOptionNames, checkTimeout, newPathCheck } from "./slips.js";
import { type Changed, comparePaths, isSame, State } from "./state.js";
import { after, sleep, within } from "./time.js";
import { checkOptions, checkRev } from "./values.js";
import { newFile, readFiles } from "./walk.js";
import { Watch } from "./watch.js";

const pause = 100; // milliseconds between two attempts to read the files for the first time
const leastWait = 250; // milliseconds that a mirror with a copy waits during a known outage, since that may just have ended
const noteFailure = Symbol("noteFailure"); // a name could collide with that of a subclass
const noteDifferences = Symbol("noteDifferences");
const observer = Symbol("observer");
const reporter = Symbol("reporter");
const reportState = Symbol("reportState");

/** The options of a mirror. */
export interface MirrorOptions<T = unknown> extends CallOptions {
  /**
   * Gets each state, and returns the mirror's `value`, such as parsed settings. It rejects the state if it throws or returns false. The
   * mirror shows and saves only states that pass. It must not be async. A check that returns true or false gives no `value`, so return a
   * switch in an object.
   */
  check?: ((view: View) => T) | undefined;
  /** The name of a file on this machine in which the mirror keeps a copy. Its folder has to exist. Each glob needs a file of its own. */
  save?: string | undefined;
  /**
   * With `save`: after so many milliseconds without the files from a node, the mirror starts with the copy. 3,000 by default. The time
   * counts from the client's first attempt that has had no answer, so the waits of several mirrors overlap.
   */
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

/** A view with the result of the mirror's check, which is undefined without a check. */
export interface CheckedView<T> extends View {
  readonly value: T;
}

/** A watch, and the controller that ends it. */
interface Changes {
  watch: Watch;
  end: AbortController;
}

/** Gets each change of the files that the mirror of a discovery shows. A missing file is undefined. */
interface Observer {
  noteChange(path: string, old: File | undefined, now: File | undefined): void;
}

/** Returns the view of a state, which collects its files when they are first read, or why it does not pass a check. */
function viewOf<T>(state: State, check: MirrorOptions<T>["check"]): CheckedView<T> | Rejected {
  let files: Map<string, File> | undefined;
  const view: View = {
    get files() {
      return (files ??= state.toMap());
    },
    rev: state.rev,
  };
  if (!check) return view as CheckedView<T>;

  try {
    const value = check(view);
    if (value === false) throw new Error("the check has returned false");
    if (value === true) return Object.defineProperty(view, "value", { get: refuseVerdict }) as CheckedView<T>;
    if (!(value instanceof Promise)) return Object.assign(view, { value });
    value.catch(() => undefined); // an unhandled rejection would end the program
    throw new TypeError("the check must not be async");
  } catch (why) {
    return new Rejected(state.rev, why);
  }
}

/** Stands for the value of a check that returns true. If that were a switch, the mirror would reject its other position, and keep it on. */
function refuseVerdict(): never {
  throw new TypeError("a check that returns true or false only accepts or rejects the files, so it gives no value: return an object, as in { enabled }");
}

/** A loop over the changes of a mirror. */
class Loop {
  /** The files that have changed since, as the loop knows them. */
  readonly known = new Map<string, File | undefined>();
  isOver = false;
  wake = (): void => undefined;

  /** Waits until `wake` is called. */
  sleep(): Promise<void> {
    return new Promise((resolve) => (this.wake = resolve));
  }

  /** Returns the differences, after which the loop knows these files. */
  take(files: State): Difference[] {
    const { known } = this;
    if (known.size === 0) return [];
    const found: Difference[] = [];
    for (const [path, old] of known) {
      const now = files.get(path);
      if (!isSame(old, now)) found.push({ path, old, now });
    }
    known.clear();
    return found.length > 1 ? found.sort((a, b) => comparePaths(a.path, b.path)) : found;
  }
}

/**
 * A live copy of the files that match a glob. It is complete from the beginning, and shows the changes of a transaction together.
 *
 * It follows the changes, at another node when one fails. If the nodes no longer have all of them, if another cluster has replaced
 * this one, or if the user may read other files than before, it reads the files again, and the differences appear as changes.
 *
 * Only `close` ends a mirror. During an outage, or while its login is refused, it keeps the latest files, and `problem` says why they may
 * be old. While a rule forbids the files, `get`, `view` and `wait` throw `Denied`, loops over `changes` wait, and only `value` stays.
 */
export class Mirror<T = unknown, C extends Requester = WholeClient> extends Closable {
  private readonly closed = new AbortController();
  private first: View | undefined; // undefined until the mirror has files
  private readonly loops = new Set<Loop>();
  private latest = State.of([], 0, ""); // the latest state from a node
  private shown = this.latest; // the latest state that has passed the check
  private shownView!: CheckedView<T>; // set before begin returns
  private rejection: Rejected | undefined; // why the latest state is not shown
  private confirmed = 0; // when the files were last known to be current, by Date.now()
  private mustRead = true; // no watch can continue from the present files
  private hasOtherRights = false; // than when the latest state was read
  private isFromDisk = false; // the files are those of the saved copy
  private end: Error | undefined; // why the mirror has ended: it is closed, or its start has failed
  private forbidden: Denied | undefined; // the denial by a rule, until the files have been read again
  private refusedBy: string | undefined; // the cluster that has denied access since the files were last read
  private outage: Error | undefined; // why there is no watch
  private progress: Progress = {};
  private readonly selected: Selection;
  private readonly [observer]: Observer | undefined;
  private readonly [reporter]: Reporter;
  private readonly checkInside: (path: string) => void;
  private readonly forget: () => void; // removes the mirror from what its client closes

  protected constructor(
    readonly client: C,
    readonly glob: string,
    private readonly copy: SavedCopy | undefined,
    private readonly parse: MirrorOptions<T>["check"],
    discovery?: Observer,
  ) {
    super();
    this.selected = { glob, instances: discovery !== undefined };
    this[observer] = discovery;
    this.checkInside = newPathCheck(glob);
    this[reporter] = client.sharing.reporting.open(glob);
    this.forget = client.nodes.closers.add(() => {
      this.close();
      return copy?.close();
    });
  }

  /** Returns a mirror that has all files and a watch, or else the files of its saved copy. A discovery passes its observer. */
  static async begin<T = unknown, C extends Requester = any>(client: C, glob: string, options: MirrorOptions<T> = {}, signal?: AbortSignal, discovery?: Observer): Promise<Mirror<T, C>> {
    checkOptions(options, 'save: "config.json"');
    const { save, wait = 3000, check } = options;
    if (check !== undefined && typeof check !== "function") throw new TypeError("check is a function that takes a view");
    if (save !== undefined && (typeof save !== "string" || save === "")) throw new TypeError("save is the name of a file");
    if (typeof wait !== "number" || !(wait >= 0)) throw new TypeError("wait is a number of milliseconds");
    checkGlob("mirror", glob);
    checkOptionNames("mirror", options, ["save", "wait", "check", "signal"]);

    const { addresses, user } = client.nodes;
    const copy = save === undefined ? undefined : await SavedCopy.find(save, { addresses, glob, user, instances: discovery !== undefined });
    signal?.throwIfAborted();
    const mirror = new Mirror(client, glob, copy, check, discovery);
    await stoppingAt(signal, () => mirror.close(), client.sharing.gatherDuring(() => mirror.start(wait)));
    return mirror;
  }

  /** Gives the mirror its first files, and lets it follow them. */
  private async start(wait: number): Promise<void> {
    const waited = this.client.nodes.silence.lengthAt(performance.now());
    const connecting = this.connectFirst();
    let isAnswered = false; // by the files, or by an error that is no outage
    const ended = connecting.then(
      () => (isAnswered = true),
      (why) => (isAnswered = !(why instanceof Unavailable)),
    );

    let unusable = ""; // why the copy is of no help, as the end of a message
    const useCopy = async (isNeeded: () => boolean) => {
      try {
        const saved = isNeeded() && (await this.copy?.read(this.latest.cluster));
        if (saved && isNeeded()) this.showSaved(saved);
      } catch (why) {
        unusable = `; the saved copy ${this.copy?.path} cannot be used: ${(why as Error).message}`;
      }
    };
    if (this.copy) await within(ended, Math.min(wait, Math.max(leastWait, wait - waited)));
    await useCopy(() => !isAnswered);

    try {
      if (!this.isFromDisk) await connecting;
      await useCopy(() => !this.shownView);
      if (this.rejection && !this.shownView) throw new Rejected(this.rejection.rev, this.rejection.cause, unusable);
    } catch (why) {
      this.closed.abort();
      await this.fail(why as Error);
      if (!unusable || !(why instanceof Unavailable)) throw why;
      throw new Unavailable(why.detail + unusable, why.code, why.status, why.reason);
    }
    if (this.rejection) console.warn(`doozer: the mirror of ${this.glob} starts with its saved copy: ${this.rejection.detail}`);
    else if (this.problem instanceof OldCopy) console.warn(`doozer: the mirror of ${this.glob} is not live: ${this.problem.message}`);
    this.first = this.view;
    this[reportState]();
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

  /** Shows a saved copy, or throws. It may be from a program with another check. */
  private showSaved({ files, rev, time, cluster }: Snapshot): void {
    const state = State.of(files, rev, cluster);
    const view = viewOf(state, this.parse);
    if (view instanceof Rejected) throw view;
    this[noteDifferences](state);
    this.latest = this.latest.sharing(state);
    [this.shown, this.shownView, this.confirmed, this.isFromDisk] = [state, view, time, true];
    if (!this.rejection) this.outage = new Unavailable("no node has answered in time");
  }

  /** Follows the files until the mirror is closed. */
  private async run(connecting: Promise<Changes>): Promise<void> {
    for (const backoff = new Backoff(); ; connecting = this.connect()) {
      try {
        await this.follow(await connecting);
      } catch (why) {
        if (!this.end) await this[noteFailure](why as Error);
      }
      await sleep(backoff.next(), this.closed.signal);
      if (this.end) return;
    }
  }

  /** Notes why the mirror has lost its watch, or has got no new one. */
  private async [noteFailure](why: Error): Promise<void> {
    const isExpected = (why instanceof TooLate || why instanceof Unavailable) && !isOldNodes(why);
    if (!isExpected && why.message !== this.outage?.message) console.warn(`doozer: the mirror of ${this.glob} is not live, and keeps trying: ${why.message}`);
    [this.outage, this.progress] = [why, {}];
    this.mustRead ||= !(why instanceof Unavailable);
    if (why instanceof TooLate && why.reason === "RIGHTS_CHANGED") {
      this.hasOtherRights = true;
      // The copy may have files that are hidden now. With a check no new copy may follow, so connect decides, as it does for a discovery.
      if (!this.parse && !this[observer]) await this.copy?.delete(this.shown.cluster);
    }
    if (!isRefusal(why)) return;

    if (why.status === 403) this.forbidden = why; // A refused login has the status 401.
    this.wake();
    // The copy is deleted only once, because another worker with a valid login may share its file.
    if (this.refusedBy !== why.cluster) await this.copy?.discard(this.shown.cluster, why.cluster);
    this.refusedBy = why.cluster;
  }

  /** Reads the files if that is necessary, and begins a watch of the changes after them. */
  private async connect(): Promise<Changes> {
    const [asked, inBackground] = [Date.now(), this.first !== undefined];
    const read = this.mustRead ? await this.readState(inBackground) : undefined;
    const shown = read && this.shownView ? this.shown.toMap().values() : undefined;
    if (read) await checkRelisting(this.client, read, shown, this.copy, { signal: this.closed.signal, inBackground });
    if (read && this.hasOtherRights && this.losesShownFile(read)) await this.copy?.delete(this.shown.cluster);

    const seen = (read ?? this.latest).rev;
    const progress: Progress = { seen, keepsCopy: true, reporter: this[reporter], confirm: () => this.confirm() };
    if (read) this[reporter].noteReread();
    const end = new AbortController();
    const stop = () => end.abort();
    this.closed.signal.addEventListener("abort", stop, { signal: end.signal });
    if (this.closed.signal.aborted) stop();
    try {
      const watch = await Watch.begin(this.client, this.selected, { rev: seen + 1, hasRead: read !== undefined, inBackground }, progress, end.signal);
      if (read) this.offer(read.sharing(this.shown), asked);
      [this.outage, this.progress] = [undefined, progress];
      return { watch, end };
    } catch (why) {
      stop();
      // Without a watch these files are still the newest ones, and they need not be read again.
      if (read && this.first && why instanceof Unavailable) this.offer(read.sharing(this.shown), asked);
      throw why;
    }
  }

  /** Returns whether the step from the latest state to the next one removes a file that the mirror shows. */
  private losesShownFile(next: State): boolean {
    return [...this.shown.toMap().keys()].some((path) => this.latest.get(path) && !next.get(path));
  }

  private async readState(inBackground: boolean): Promise<State> {
    const { client } = this;
    const more = { signal: this.closed.signal, inBackground };
    const { files, rev } = await readFiles(client, this.selected, more);
    return State.of(files, rev, this.copy ? await readCluster(client, rev, more) : "");
  }

  /** Applies transactions when they are complete. */
  private async follow({ watch, end }: Changes): Promise<void> {
    const changed: Changed = new Map();
    try {
      for (let change = await watch.next(); change; change = await watch.next()) {
        const { path, value, rev, instance } = change;
        changed.set(path, value && newFile(path, value, rev, instance));
        if (this.progress.hasMore) continue;
        const paths = this.shown === this.latest ? changed.keys() : undefined;
        this.offer(this.latest.after(changed, rev), this.progress.isLive ? Date.now() : this.confirmed, paths);
        changed.clear();
      }
    } finally {
      end.abort();
    }
  }

  /** Takes a state that was current at `time`, and shows it if it passes the check. `paths` may differ, by default all files. */
  private offer(state: State, time: number, paths?: Iterable<string>): void {
    if (this.end) return;
    this.latest = state;
    this.mustRead = this.hasOtherRights = false;
    this.forbidden = this.refusedBy = undefined;
    const view = viewOf(state, this.parse);
    if (view instanceof Rejected) {
      if (this.first && !this.rejection) console.warn(`doozer: the mirror of ${this.glob} keeps its files: ${view.detail}`);
      this.rejection = view;
    } else {
      this[noteDifferences](state, paths);
      this.shown = state;
      this.shownView = view;
      this.confirmed = time;
      this.rejection = undefined;
      this.isFromDisk = false;
      void this.save(true);
    }
    this.wake();
    this[reportState]();
  }

  /** Passes the state to the reporter, if the program can read it, and it is from a node. */
  private [reportState](): void {
    if (this.first && !this.mustRead) this[reporter].noteState(this.latest.rev, this.shown.rev, this.rejection);
  }

  /** Tells the loops and the observer how a state differs from the shown one. `paths` may differ, by default all files. */
  private [noteDifferences](state: State, paths?: Iterable<string>): void {
    if (this.loops.size === 0 && !this[observer]) return;
    for (const path of paths ?? new Set([...this.shown.toMap().keys(), ...state.toMap().keys()])) {
      const old = this.shown.get(path);
      const now = state.get(path);
      if (isSame(old, now)) continue;
      for (const { known } of this.loops) if (!known.has(path)) known.set(path, old);
      this[observer]?.noteChange(path, old, now);
    }
  }

  /** Notes that the files are current. */
  private confirm(): void {
    if (this.rejection) return;
    this.confirmed = Date.now();
    void this.save(false);
  }

  /** Brings the saved copy up to date, if there is one. */
  private save(hasChanged: boolean): Promise<void> | undefined {
    if (!this.copy || this.end) return undefined;
    const snapshot = (): Snapshot => {
      const view = this.shownView; // its files are collected only if they are written
      return { files: { [Symbol.iterator]: () => view.files.values() }, rev: view.rev, time: this.confirmed, cluster: this.shown.cluster };
    };
    return this.copy.save(snapshot, hasChanged);
  }

  /** Ends a mirror whose start has failed. The program learns of a refusal only when the saved copy is gone, since it may exit then. */
  private async fail(why: Error): Promise<void> {
    this.outage = why;
    if (isRefusal(why)) await this.copy?.discard(this.shown.cluster, why.cluster);
    await this.copy?.close();
    this.finish(why);
  }

  private finish(why: Error): void {
    this.end ??= why;
    this.forget();
    this[reporter].close();
    this.wake();
  }

  private wake(): void {
    for (const loop of this.loops) loop.wake();
  }

  private check(): void {
    if (this.end) throw this.end;
    if (this.forbidden) throw this.forbidden;
  }

  /** All files, as they were at the latest revision that has passed the check. */
  get view(): CheckedView<T> {
    this.check();
    return this.shownView;
  }

  /** The result of the check for the latest state that has passed it. */
  get value(): T {
    if (!this.parse) throw new TypeError(`the mirror of ${this.glob} has no check, so it has no value: read its files with get or view`);
    if (this.end) throw this.end;
    return this.shownView.value;
  }

  /** Why the latest state did not pass the check, or undefined if the mirror shows it. */
  get rejected(): Rejected | undefined {
    return this.rejection;
  }

  /** Why the files may be old, or why the mirror has ended. Undefined while it follows the cluster. It is `OldCopy` for saved files. */
  get problem(): Error | undefined {
    const problem = this.outage ?? this.progress.problem ?? this.rejection;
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

  /** Returns the latest state of a file, or undefined if there is no such file. Throws if the path is outside of the glob. */
  get(path: string): File | undefined {
    checkPath(path);
    this.check();
    const file = this.shown.get(path);
    if (!file) this.checkInside(path);
    return file;
  }

  /**
   * Yields what has changed since a view, or since the mirror was made, and then each change as it happens. The changes of a
   * transaction come together. A loop that is slow gets several transactions as one, with the first and the last state of each file.
   * It ends when the mirror is closed.
   */
  changes(since: View = this.first ?? this.view): AsyncGenerator<Difference[], void, undefined> {
    if (this.end) throw this.end;
    if (!since || !("files" in Object(since))) throw new TypeError("changes takes a view of the mirror, and no options: close the mirror to end its loops");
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
    const paths = since === this.shownView ? [] : new Set([...since.files.keys(), ...this.shown.toMap().keys()]);
    for (const path of paths) loop.known.set(path, since.files.get(path));
    this.loops.add(loop);
    try {
      while (!loop.isOver) {
        const found = this.forbidden ? [] : loop.take(this.shown);
        if (found.length > 0) yield found;
        else if (this.end) return;
        else await loop.sleep();
      }
    } finally {
      this.loops.delete(loop);
    }
  }

  /**
   * Waits until the mirror has the change of a revision, such as one of your own, and returns all files. The change must match the glob.
   * `timeout` is in milliseconds, by default that of the client. The error is `Unavailable` if it was too short, and `Rejected` if
   * the files did not pass the check.
   */
  async wait(rev: number, timeout = this.client.timeout): Promise<CheckedView<T>> {
    checkRev(rev); // such as the promise of a write
    checkTimeout("mirror.wait", timeout);
    if (this.latest.rev < rev) this.client.sharing.endGathering();
    const loop = new Loop();
    this.loops.add(loop);
    const timer = after(timeout, () => {
      loop.isOver = true;
      loop.wake();
    });
    while (Math.max(this.shown.rev, this.latest.rev) < rev && !this.end && !this.forbidden && !loop.isOver) await loop.sleep();
    clearTimeout(timer);
    this.loops.delete(loop);
    this.check();
    if (this.shown.rev >= rev) return this.view;
    if (this.rejection && this.latest.rev >= rev) throw this.rejection;
    throw new Unavailable(`the mirror of ${this.glob} is at revision ${this.shown.rev}, not yet at ${rev}`);
  }

  /** Ends the mirror and its loops. The latest changes are still saved, unless the program calls `process.exit` at once. */
  close(): void {
    this.closed.abort();
    void this.copy?.close();
    this.finish(new DoozerError(`the mirror of ${this.glob} is closed`));
  }
}

/** Reports whether a cluster has refused the login, or a rule forbids the files. */
const isRefusal = (why: Error): why is Denied => why instanceof Denied && why.reason === "PERMISSION_DENIED";
