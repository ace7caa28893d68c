// Registrations: files that exist while their program runs, and while it is healthy.
import { type CallOptions, stoppingAt } from "./abort.js";
import { whyLeftOut } from "./address.js";
import { callsUntil } from "./ask.js";
import { Backoff } from "./backoff.js";
import { Denied, DoozerError, Mismatch, NotFound, SessionLost, TooLate } from "./errors.js";
import type { File } from "./files.js";
import { Monitor, type HealthCheck } from "./health.js";
import { isOutage } from "./nodes.js";
import type { Requester, WholeClient } from "./requester.js";
import { Session, type SessionState } from "./session.js";
import { checkMilliseconds } from "./slips.js";
import { check, del, put, type Step } from "./steps.js";
import { sleep } from "./time.js";
import { longestPause, shortestPause } from "./timeouts.js";
import { encode } from "./values.js";
import { changesOf, Watch } from "./watch.js";

const links = "/ctl/link"; // The file /ctl/link/<path> names the session that owns the file at <path>.
const unhealthy = "/ctl/unhealthy"; // The file /ctl/unhealthy/<path> says why the server at <path> is not listed.
/**
 * The file /ctl/drained/<path> is the drain mark, by which an operator takes the server at <path> out of rotation. See
 * internal/meta/services/drain.go.
 */
const drained = "/ctl/drained";
/** A drained registration confirms the drain by beginning its file in /ctl/unhealthy with these words. */
const drainedWords = "drained: out of rotation";
const markInterval = 2000; // the milliseconds between two checks whether the drain mark has expired
/** A registration that has a health check or is drained attaches a note to its writes. The note begins with this prefix. */
const checkMark = "health-check:";
const maxNotedValue = 512; // While the server is not listed, the note also holds the registered value, if that has at most this many bytes.

/** The options of `Client.register`. */
export interface RegisterOptions extends CallOptions {
  /**
   * If true, `register` returns at once, even while the cluster is down, and writes the file in the background. If a node then refuses the
   * registration, it keeps trying, and its `problem` says why.
   */
  background?: boolean;
}

type Content = Pick<File, "path" | "value">;

/**
 * Keeps a file in the cluster as long as this program runs. If the file is deleted, or the session ends, the registration writes the file
 * again, unless another program has registered under the same name. It also keeps trying while Doozer refuses its login or its writes.
 *
 * With a health check, the file exists only while the service is healthy. At other times `/ctl/unhealthy/<path>` has the reason. The file
 * is also missing while "doozer drain" has taken the server out of rotation.
 */
export class Registration<C extends Requester = WholeClient> {
  /** True if another program has registered under the same name, which has ended this registration. */
  replaced = false;
  /** Why the latest attempt to write or keep the file has failed. Undefined if that attempt has succeeded. */
  problem: Error | undefined;

  private readonly closed = new AbortController();
  private changed = new AbortController(); // is aborted to wake `keep` when the health or the file has changed
  private readonly monitor: Monitor | undefined;
  private session: Session<C> | undefined;
  private readonly names: string[] = []; // the names of this registration's latest sessions, any of which may still own the file
  private written: Content | undefined; // the file as this registration last wrote or read it; undefined if it may have changed
  private rev = 0; // a revision at which the file matched `written`; 0 before the first write
  private isListed = false; // True if the latest successful write has listed the server, and its session is not closed yet.
  private watching: AbortController | undefined;
  private closing: Promise<void> | undefined;
  private isMarked = false; // True if the drain mark exists: the file by which an operator takes this server out of rotation.
  private isMarkHidden = false; // True if Doozer has refused the latest read of the drain mark, so that `isMarked` may be out of date.
  private markDue = 0; // when to read the drain mark again, while the server is drained

  protected constructor(
    readonly client: C,
    readonly path: string,
    public value: Uint8Array,
    health: HealthCheck | undefined,
  ) {
    this.monitor = health && new Monitor(path, health, () => this.changed.abort(), this.closed.signal);
    this.closed.signal.addEventListener("abort", client.nodes.closers.add(() => this.close()));
  }

  /** Creates a registration that keeps its file from now on. Unless `background` is set, it waits for the first write. */
  static async begin<C extends Requester>(client: C, path: string, value: Uint8Array, health?: HealthCheck, background = false, signal?: AbortSignal): Promise<Registration<C>> {
    const problem = whyLeftOut(path, value);
    if (problem) console.warn(`doozer: DNS, templates and Prometheus leave ${path} out: ${problem}`);
    const registration = new Registration(client, path, value, health);
    try {
      if (!background) await stoppingAt(signal, () => registration.closed.abort(), registration.writeFirst());
    } catch (why) {
      await registration.close();
      throw why;
    }
    void registration.keep();
    return registration;
  }

  /**
   * It is "ended" after `close` or a replacement, and "in doubt" until the first write and while the registration has no live session. The
   * registration does not delete its file during an outage, but the cluster does if the session expires.
   */
  get state(): SessionState {
    if (this.closed.signal.aborted) return "ended";
    return this.rev && this.session?.alive ? "alive" : "in doubt";
  }

  /** The file that should exist now: the registered file, or the reason in /ctl/unhealthy while the server is unhealthy or drained. */
  private get wanted(): Content {
    let reason = this.monitor?.reason;
    if (this.isMarked) reason = reason === undefined ? drainedWords : `${drainedWords}; ${reason}`;
    return reason === undefined ? this : { path: unhealthy + this.path, value: new TextEncoder().encode(reason) };
  }

  /**
   * Makes the first write, and retries it until the client's timeout. Under overload the new session can expire before the write, and an
   * existing drain mark always fails the first attempt.
   */
  private async writeFirst(): Promise<void> {
    for (const end = performance.now() + this.client.timeout; !this.rev && !this.closed.signal.aborted; ) {
      try {
        await this.write();
      } catch (why) {
        if (!(why instanceof SessionLost || why instanceof Mismatch) || performance.now() >= end) throw why;
      }
    }
  }

  /**
   * Writes either the registered file or the reason in /ctl/unhealthy, and deletes the other one. Begins a session if there is none.
   * `checks` are further conditions of the transaction.
   */
  private async write(...checks: Step[]): Promise<void> {
    if (!this.session || this.session.state === "ended") {
      this.session = await Session.begin(this.client, { persistent: true }, true, this.closed.signal);
      this.names.push(this.session.name);
      this.names.splice(0, this.names.length - 16);
    }
    const { session } = this;
    if (this.closed.signal.aborted) return session.close(); // `close` ran while the session was beginning, and so could not close it.

    const isFirst = checks.length === 0;
    if (!this.isMarkHidden) {
      try {
        return await this.sendFile(session, [...checks, check(drained + this.path, this.isMarked ? -1 : 0)], isFirst);
      } catch (why) {
        // A denial of the write without the check names the registered file, and not its mark.
        if (!(why instanceof Denied || hidesMark(why))) throw why;
      }
    }
    await this.sendFile(session, checks, isFirst);
  }

  /** Sends the transaction of `write` once. After a failed condition, it checks the session and the drain mark before it throws. */
  private async sendFile(session: Session<C>, checks: Step[], isFirst: boolean): Promise<void> {
    const { path, value } = this.wanted;
    const isListed = path === this.path;
    const other = isListed ? unhealthy + this.path : this.path;
    const steps = [...checks, session.check, put(path, value), put(links + path, session.name), del(other)];
    const noted = !isListed && this.value.length <= maxNotedValue ? this.value : [];
    const note = this.monitor || this.isMarked ? Uint8Array.of(...encode(checkMark), ...noted) : undefined;
    try {
      this.rev = await (checks.length === 0 && !note ? session.set(path, value) : callsUntil(this.client, this.closed.signal).send(steps, isFirst, undefined, note));
    } catch (why) {
      if (why instanceof Mismatch) {
        await session.renew(); // The condition may have failed because the session has expired, which a renewal reveals.
        await this.readMark();
      }
      throw why;
    }
    [this.written, this.isListed] = [{ path, value }, isListed];
  }

  /** Finds out whether an operator has taken the server out of rotation. */
  private async readMark(): Promise<void> {
    this.markDue = performance.now() + markInterval;
    try {
      const isMarked = (await this.read(drained + this.path)) !== undefined;
      if (isMarked && !this.isMarked) console.warn(`doozer: ${this.path} is drained, so it is not listed`);
      [this.isMarked, this.isMarkHidden] = [isMarked, false];
    } catch (why) {
      if (!hidesMark(why)) throw why;
      this.isMarkHidden = true;
    }
  }

  /**
   * Reads the registered file and its counterpart in /ctl/unhealthy, and writes the wanted one unless it is already right. Ends the
   * registration if another program owns the file.
   */
  private async repair(): Promise<void> {
    const { rev } = await callsUntil(this.client, this.closed.signal).walk(this.path);
    // The drain mark is read after `rev`. A later drain also rewrites the file, which the watch from `rev` then reports.
    await this.readMark();
    const unchanged: Step[] = [];
    for (const path of [this.path, unhealthy + this.path]) {
      const [file, owner] = [await this.read(path), await this.read(links + path)];
      unchanged.push(check(links + path, owner?.rev ?? 0), check(path, file?.rev ?? 0));
      if (!file) continue;
      // A file without a session may be this registration's own, restored from a backup. It counts as such if its value is the same.
      const isOwn = owner ? this.names.includes(owner.text) : path !== this.path || isSame(file, this);
      if (!isOwn && owner && (await this.#isPredecessor(owner))) break;
      if (!isOwn) {
        this.replaced = true;
        return this.close();
      }
      // Keep a value that the program has set since, to list it again after the drain.
      if (this.isMarked && path === this.path) this.value = file.value;
      const { wanted } = this;
      // The registered file may have any value, because the program may have set a new one.
      const isRight = path === this.path ? path === wanted.path : isSame(file, wanted);
      if (!isRight || owner?.text !== this.session?.name || this.session?.state === "ended") break;
      [this.rev, this.written, this.isListed] = [rev, wanted, path === this.path];
      return;
    }
    await this.write(...unchanged);
  }

  /** Tells whether another program's link is one that a forced quorum or a restore has brought back: see doc/dev/libraries.md. */
  async #isPredecessor(owner: File): Promise<boolean> {
    const hasTtl = owner.text.startsWith("for ");
    return owner.rev < this.rev || (!hasTtl && !(await this.read("/ctl/sess/" + owner.text)));
  }

  private read(path: string): Promise<File | undefined> {
    return callsUntil(this.client, this.closed.signal).get(path).catch((why) => {
      if (why instanceof NotFound) return undefined;
      throw why;
    });
  }

  private async keep(): Promise<void> {
    let isLogged = false; // True if the log has a refusal since the latest success.
    for (const backoff = new Backoff(); !this.closed.signal.aborted; ) {
      // The controller is replaced before `update` reads the health, so that no change in between is missed.
      this.changed = new AbortController();
      try {
        await this.update();
        [this.problem, isLogged] = [undefined, false];
        await sleep(1000, this.session?.ended, this.closed.signal, this.changed.signal);
      } catch (why) {
        if (this.closed.signal.aborted) return;
        const isRefused = !isOutage(why) && !(why instanceof SessionLost || why instanceof Mismatch);
        if (isRefused && !isLogged) console.warn(`doozer: the registration of ${this.path} is refused, and keeps trying: ${(why as Error).message}`);
        isLogged ||= isRefused;
        this.problem = why as Error;
        if (isRefused && this.isListed && this.wanted.path !== this.path) {
          // The end of the session takes the server off the list, and needs neither a permission for the file nor room in the store.
          this.isListed = false;
          await this.session?.close().catch(() => undefined); // After a failure, the session expires.
        }
        await sleep(backoff.next(), this.closed.signal);
      }
    }
  }

  /**
   * Ensures that the wanted file exists, and that a watch reports its changes. While nothing changes, this sends no request, unless the
   * server is drained.
   */
  private async update(): Promise<void> {
    if (this.session?.state === "in doubt" && this.session.problem) throw this.session.problem;
    if (this.isMarked && performance.now() >= this.markDue) await this.readMark();
    if (this.session?.state === "ended" || !this.written || !isSame(this.written, this.wanted)) {
      this.watching?.abort();
      [this.watching, this.written] = [undefined, undefined];
      await (this.rev ? this.repair() : this.writeFirst());
    }
    if (this.written && !this.watching && !this.closed.signal.aborted) {
      this.watching = new AbortController();
      void this.awaitChange(this.written.path, this.watching);
    }
  }

  /**
   * Watches the file, and wakes `keep` for a repair when the file has changed or the watch has failed. If this watch has its own
   * connection, it reconnects only while the session's renewals succeed.
   */
  private async awaitChange(path: string, end: AbortController): Promise<void> {
    const pause = async (): Promise<void> => {
      // The long pause lets renewals and mirrors reconnect first.
      do await sleep(shortestPause + Math.random() * (longestPause - shortestPause), end.signal);
      while (this.session?.problem && !end.signal.aborted);
    };
    const begun = Watch.begin(this.client, path, { last: String(this.rev), inBackground: true }, { pause }, end.signal);
    const changes = changesOf(begun, end);
    try {
      await changes.next();
      await changes.return();
    } catch (why) {
      await sleep(why instanceof TooLate ? 1000 * Math.random() : longestPause, this.closed.signal);
    }
    if (this.watching !== end) return;
    this.written = undefined;
    this.changed.abort();
  }

  /**
   * Removes the server from the list, and then waits `ms` milliseconds, so that its callers notice. The server should keep serving until
   * this call returns.
   */
  async drain(ms: number): Promise<void> {
    if (!Number.isFinite(ms) || ms < 0) throw new TypeError(`the time to drain is a number of milliseconds from 0 on, not "${ms}"`);
    checkMilliseconds("the time to drain", ms);
    await this.close();
    await sleep(ms);
  }

  /**
   * Ends the registration, and deletes its file. A write that is still under way cannot list the server again, because each write requires
   * the session, which ends here.
   */
  async close(): Promise<void> {
    this.closed.abort();
    this.watching?.abort();
    this.closing ??= this.session?.close();
    await this.closing;
  }
}

/** Reports whether an error can mean that the registered path cannot have a drain mark. */
function hidesMark(why: unknown): boolean {
  return why instanceof DoozerError && ["BAD_PATH", "ISDIR", "NOTDIR"].includes(why.code);
}

function isSame(a: Content, b: Content): boolean {
  return a.path === b.path && a.value.length === b.value.length && a.value.every((byte, i) => byte === b.value[i]);
}
