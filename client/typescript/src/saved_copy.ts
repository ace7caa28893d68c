import { beginsCopy, decodeCopy, encodeCopy, encodeHead, hasFilesOfOther, OtherSource, type Snapshot, type Source, splitHead } from "./copy_format.js";
import { hashOf, PrivateFile } from "./disk.js";
import { Denied, NotFound } from "./errors.js";
import type { Request } from "./nodes.js";
import type { Requester } from "./requester.js";
import { sleep } from "./time.js";
import { encode } from "./values.js";

const pause = 1000; // milliseconds between two writes, at least
const share = 10; // the pause is at least so many times as long as the write before it
const keptByOthers = 60_000; // milliseconds. A file with such a recent time is kept by another program, such as a worker of the same server

/** Returns the id that the cluster of a revision had before any recovery, or "" if its nodes do not say. */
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
  private wanted: (() => Snapshot) | undefined; // returns what is not saved yet
  private hasChanged = false; // the files in wanted may be others than those on disk
  private writing: Promise<void> = Promise.resolve(); // the latest write
  private running: Promise<void> | undefined; // the loop of writes

  private constructor(
    private readonly file: PrivateFile,
    private readonly source: Source,
  ) {}

  /** Returns the copy with the name of a file, which need not exist. It saves only a hash of the user: see `userIn`. */
  static async find(name: string, source: Source): Promise<SavedCopy> {
    return new SavedCopy(await PrivateFile.find(name), { ...source, user: source.user && (await hashOf(source.user)) });
  }

  /** The absolute path of the file. */
  get path(): string {
    return this.file.path;
  }

  /** Returns the saved files, or throws why they must not be used. `cluster` is the one that answers, or "". */
  async read(cluster: string): Promise<Snapshot> {
    return decodeCopy(await this.file.read(), this.source, cluster);
  }

  /**
   * Saves what `snapshot` returns, at once or after the pause between two writes. Without `hasChanged` only its time is new. The
   * promise ends with the write that runs now, and never fails.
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
      this.hasChanged = true; // the next confirmation causes another attempt
      this.report(`the copy of the mirror of ${this.source.glob} is not saved as ${this.path}`, why);
    }
  }

  /** Replaces the file, unless that would destroy data that the cluster does not have. */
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

  /** Overwrites the time alone. It returns false if the whole file has to be written. */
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

  /** Notes a failure. The first one in a row is a warning, too: otherwise it might be noticed only when the copy is needed. */
  private report(what: string, cause: unknown): void {
    const problem = new Error(`${what}: ${(cause as Error).message}`, { cause });
    if (!this.problem) console.warn(`doozer: ${problem.message}`);
    this.problem = problem;
  }

  /** Saves what is left, without a pause. The promise ends after that. */
  async close(): Promise<void> {
    this.closed.abort();
    await this.running;
  }

  /** Deletes the copy, and what waits to be saved. Any other file stays. The caller must not save before the promise ends. */
  async delete(cluster: string): Promise<void> {
    this.wanted = undefined;
    await this.writing;
    if (await this.isOtherFile().catch(() => false)) return;
    if ((await this.read(cluster).catch((why: unknown) => why)) instanceof OtherSource) return;
    await this.file.delete().catch((why) => this.report(`the user has lost access to files, but ${this.path} is not deleted`, why));
  }

  /** Deletes the copy, because a cluster has refused its user. That of another cluster stays: an empty one has no users. */
  async discard(cluster: string, refusing: string): Promise<void> {
    const savedFrom = (await this.read(cluster).catch(() => undefined))?.cluster;
    if (!refusing || !savedFrom || savedFrom === refusing) await this.delete(cluster);
  }
}
