import { beginsCopy, decodeCopy, encodeCopy, encodeHead, hasFilesOfOther, OtherSource, type Snapshot, type Source, splitHead } from "./copy_format.js";
import { hashOf, PrivateFile } from "./disk.js";
import { Denied, NotFound } from "./errors.js";
import type { Request } from "./nodes.js";
import type { Requester } from "./requester.js";
import { sleep } from "./time.js";
import { encode } from "./values.js";

const pause = 1000; // the least milliseconds between two writes of the copy
const share = 10; // The pause after a write is at least this multiple of the write's duration.
/**
 * If the copy on disk differs from this program's, but its time is within this many milliseconds, another program keeps it up to date, such
 * as a worker of the same server. It is then not rewritten only to renew its time.
 */
const keptByOthers = 60_000;

/** Returns the cluster's original id, which a recovery does not change, as of the revision `rev`. Returns "" if the id cannot be read. */
export async function readCluster(client: Requester, rev: number, more: Partial<Request>): Promise<string> {
  for (const path of ["/ctl/recovery/begun", "/ctl/id"]) {
    try {
      const answer = await client.ask("GET", `/v1/files${path}`, { rev }, more);
      return (await answer.text()).replace(/ .*/s, "");
    } catch (why) {
      if (!(why instanceof NotFound || why instanceof Denied)) throw why;
    }
  }
  return "";
}

/** Keeps the files of a mirror on disk. It writes in the background, so a slow or full disk neither delays nor ends the mirror. */
export class SavedCopy {
  /** Why the latest attempt to write or delete the file has failed. */
  problem: Error | undefined;

  private readonly closed = new AbortController();
  private wanted: (() => Snapshot) | undefined; // returns the snapshot that waits to be saved; undefined if there is none
  private hasChanged = false; // True if the files in `wanted` may differ from those on disk.
  private writing: Promise<void> = Promise.resolve(); // the running write, or else the latest one
  private running: Promise<void> | undefined; // the loop in `run`, while it runs

  private constructor(
    private readonly file: PrivateFile,
    private readonly source: Source,
  ) {}

  /**
   * Returns the saved copy at the path `name`, which need not exist yet. The copy holds only a hash of the user's name, because that name
   * can be a part of a secret: see `userIn`.
   */
  static async find(name: string, source: Source): Promise<SavedCopy> {
    return new SavedCopy(await PrivateFile.find(name), { ...source, user: source.user && (await hashOf(source.user)) });
  }

  /** The absolute path of the file. */
  get path(): string {
    return this.file.path;
  }

  /**
   * Returns the saved files, or throws an error that says why they must not be used. `cluster` is the id of the cluster that the client has
   * reached, or "".
   */
  async read(cluster: string): Promise<Snapshot> {
    return decodeCopy(await this.file.read(), this.source, cluster);
  }

  /**
   * Saves the result of `snapshot`, at once or after the pause between two writes. If `hasChanged` is false, the files are unchanged, and
   * only the copy's time is renewed. The promise resolves when the write that is running now has ended, and never rejects.
   */
  save(snapshot: () => Snapshot, hasChanged: boolean): Promise<void> {
    this.wanted = snapshot;
    this.hasChanged ||= hasChanged;
    this.running ??= this.run();
    return this.writing;
  }

  private async run(): Promise<void> {
    while (this.wanted) {
      const begun = performance.now();
      const [snapshot, hasChanged] = [this.wanted(), this.hasChanged];
      [this.wanted, this.hasChanged] = [undefined, false];
      this.writing = this.write(snapshot, hasChanged);
      await this.writing;
      await sleep(Math.max(pause, share * (performance.now() - begun)), this.closed.signal);
    }
    this.running = undefined;
  }

  private async write(snapshot: Snapshot, hasChanged: boolean): Promise<void> {
    try {
      if (hasChanged || !(await this.renewTime(snapshot))) await this.replace(snapshot);
      this.problem = undefined;
    } catch (why) {
      this.hasChanged = true; // The next call of `save` then writes the whole file again.
      this.report(`the copy of the mirror of ${this.source.glob} is not saved as ${this.path}`, why);
    }
  }

  /**
   * Replaces the file on disk. Throws instead if that file is no saved copy, or if an empty snapshot would overwrite the files of another
   * cluster.
   */
  private async replace(snapshot: Snapshot): Promise<void> {
    if (await this.isOtherFile()) throw new Error("that file is no saved copy: name another one, or delete it");
    const [first] = snapshot.files;
    if (!first && hasFilesOfOther(await this.file.peek(), snapshot.cluster)) {
      throw new Error("it has the files of another cluster, and this cluster has none: delete it if that is right");
    }
    await this.file.replace(encodeCopy(this.source, snapshot));
  }

  private async isOtherFile(): Promise<boolean> {
    return !beginsCopy(await this.file.peek(512));
  }

  /** Overwrites only the time in the file on disk. Returns false if the whole file has to be written instead. */
  private async renewTime(snapshot: Snapshot): Promise<boolean> {
    const head = encodeHead(this.source, snapshot);
    let isKept = false;
    const edit = (start: string) => {
      const found = splitHead(start);
      const isSame = found.rest === splitHead(head).rest;
      isKept = isSame || Math.abs(snapshot.time - found.time) < keptByOthers;
      return isSame ? head : undefined;
    };
    return this.file.editStart(encode(head).length, edit).then(
      () => isKept,
      () => false,
    );
  }

  /**
   * Sets `problem`, and prints a warning for the first failure in a row. Otherwise the failure might be noticed only when the copy is
   * needed.
   */
  private report(what: string, cause: unknown): void {
    const problem = new Error(`${what}: ${(cause as Error).message}`, { cause });
    if (!this.problem) console.warn(`doozer: ${problem.message}`);
    this.problem = problem;
  }

  /** Saves the pending snapshot without the usual pause, and resolves when it is written. */
  async close(): Promise<void> {
    this.closed.abort();
    await this.running;
  }

  /**
   * Deletes the copy, and drops the pending snapshot. A file that is not this mirror's copy is left alone. The caller must not call `save`
   * before the promise resolves.
   */
  async delete(cluster: string): Promise<void> {
    this.wanted = undefined;
    await this.writing;
    if (await this.isOtherFile().catch(() => false)) return;
    if ((await this.read(cluster).catch((why: unknown) => why)) instanceof OtherSource) return;
    await this.file.delete().catch((why) => this.report(`the user has lost access to files, but ${this.path} is not deleted`, why));
  }

  /**
   * Deletes the copy, because the cluster with the id `refusing` has denied the user access. A copy from another cluster is kept: the
   * client may have reached a new, empty cluster, which has no users yet.
   */
  async discard(cluster: string, refusing: string): Promise<void> {
    const savedFrom = (await this.read(cluster).catch(() => undefined))?.cluster;
    if (!refusing || !savedFrom || savedFrom === refusing) await this.delete(cluster);
  }
}
