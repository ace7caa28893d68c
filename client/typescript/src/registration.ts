// Registrations: files that exist while their program runs, and while it is healthy.
import { type CallOptions, stoppingAt } from "./abort.js";
import { whyLeftOut } from "./address.js";
import { callsUntil } from "./ask.js";
import { Backoff } from "./backoff.js";
import { Denied, DoozerError, Mismatch, NotFound, SessionLost, TooLate } from "./errors.js";
import type { File } from "./files.js";
import { Monitor, type HealthCheck } from "./health.js";
import { isOutage } from "./nodes.js";
import type { InstanceTest, Requester, WholeClient } from "./requester.js";
import { Session, type SessionState } from "./session.js";
import { warnOfSeconds } from "./slips.js";
import { check, del, put, type Step } from "./steps.js";
import { sleep } from "./time.js";
import { longestPause, shortestPause } from "./timeouts.js";
import { encode } from "./values.js";
import { changesOf, Watch } from "./watch.js";

const links = "/ctl/link"; // below it are the sessions that files belong to
const unhealthy = "/ctl/unhealthy"; // below it are the reasons why services are not listed
const drained = "/ctl/drained"; // below it are the marks that take servers out of rotation: see internal/services/drain.go
const drainedWords = "drained: out of rotation"; // begin the reason by which a registration confirms its mark
const markInterval = 2000; // ms between two looks whether the mark has expired
const checkMark = "health-check:"; // begins the note of the files of a registration with a health check
const maxNotedValue = 512; // bytes of the registered value that follow it while the service is not listed

/** The options of `Client.register`. */
export interface RegisterOptions extends CallOptions {
  /**
   * The call returns at once, also while the cluster is down. If a node then refuses the registration, its `state` is "ended", and
   * its `problem` says why.
   */
  background?: boolean;
}

type Content = Pick<File, "path" | "value">;

/** The members of `Registration`, for any `Requester`. */
export class RegistrationOf<C extends Requester = Requester> {
  /** Another program has registered under this name, which ends this registration. */
  replaced = false;
  /** Why the latest attempt to write or keep the file has failed. Undefined if it has succeeded. */
  problem: Error | undefined;

  private readonly closed = new AbortController();
  private changed = new AbortController(); // aborted when another file may be wanted
  private readonly monitor: Monitor | undefined;
  private session: Session<C> | undefined;
  private readonly names: string[] = []; // the latest sessions, which may own the file
  private written: Content | undefined; // undefined: unknown
  private rev = 0; // a revision at which the file was so; 0 before the first write
  private watching: AbortController | undefined;
  private closing: Promise<void> | undefined;
  private isMarked = false;
  private isMarkHidden = false; // the node has refused the latest request for the mark, so isMarked is from before that
  private markDue = 0; // when to read the mark again, while it is set

  protected constructor(
    readonly client: C,
    readonly path: string,
    public value: Uint8Array,
    health: HealthCheck | undefined,
  ) {
    this.monitor = health && new Monitor(path, health, () => this.changed.abort(), this.closed.signal);
    this.closed.signal.addEventListener("abort", client.nodes.closers.add(() => this.close()));
  }

  /** Writes the file, unless that is left to the background, and keeps it. */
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

  /** The state of the present session. The file stays while that is "in doubt". So is a registration before its first write. */
  get state(): SessionState {
    if (this.closed.signal.aborted) return "ended";
    return this.session && this.rev ? this.session.state : "in doubt";
  }

  /** The file that there should be. */
  private get wanted(): Content {
    let reason = this.monitor?.reason;
    if (this.isMarked) reason = reason === undefined ? drainedWords : `${drainedWords}; ${reason}`;
    return reason === undefined ? this : { path: unhealthy + this.path, value: new TextEncoder().encode(reason) };
  }

  /** Writes the file. Under overload a session can expire before that, and a mark fails the first attempt. So it tries again. */
  private async writeFirst(): Promise<void> {
    for (const end = performance.now() + this.client.timeout; !this.rev && !this.closed.signal.aborted; ) {
      try {
        await this.write();
      } catch (why) {
        if (!(why instanceof SessionLost || why instanceof Mismatch) || performance.now() >= end) throw why;
      }
    }
  }

  /** Writes the wanted file, and deletes the one in the other place. Begins a session if there is none. */
  private async write(...checks: Step[]): Promise<void> {
    if (!this.session || this.session.state === "ended") {
      this.session = await Session.begin(this.client, { persistent: true }, true, this.closed.signal);
      this.names.push(this.session.name);
      this.names.splice(0, this.names.length - 16);
    }
    const { session } = this;
    if (this.closed.signal.aborted) return session.close(); // close has missed it

    const isFirst = checks.length === 0;
    if (!this.isMarkHidden) {
      try {
        return await this.sendFile(session, [...checks, check(drained + this.path, this.isMarked ? -1 : 0)], isFirst);
      } catch (why) {
        if (!hidesMark(why)) throw why;
      }
    }
    await this.sendFile(session, checks, isFirst);
  }

  /** Sends one attempt of `write`. */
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
        await session.renew(); // the cluster may have ended it
        await this.readMark();
      }
      throw why;
    }
    this.written = { path, value };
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

  /** Reads both places, and writes the wanted file unless it is there, or another program has registered. */
  private async repair(): Promise<void> {
    const { rev } = await callsUntil(this.client, this.closed.signal).walk(this.path);
    await this.readMark(); // after rev, so that the watch gets the write which comes with a later mark
    const unchanged: Step[] = [];
    for (const path of [this.path, unhealthy + this.path]) {
      let file: File | undefined;
      let owner: File | undefined;
      try {
        [file, owner] = [await this.read(path), await this.read(links + path)];
      } catch (why) {
        if (!(why instanceof Denied) || path === this.path || this.monitor) throw why;
        continue; // nodes of older releases show the second one only to administrators
      }
      unchanged.push(check(links + path, owner?.rev ?? 0), check(path, file?.rev ?? 0));
      if (!file) continue;
      // A file without a session can be a copy, for example from a backup.
      const isOwn = owner ? this.names.includes(owner.text) : path !== this.path || isSame(file, this);
      if (!isOwn) {
        this.replaced = true;
        return this.close();
      }
      if (this.isMarked && path === this.path) this.value = file.value; // a new value returns after the drain
      const { wanted } = this;
      const isRight = path === this.path ? path === wanted.path : isSame(file, wanted); // a program may set a new value
      if (!isRight || owner?.text !== this.session?.name || this.state === "ended") break;
      [this.rev, this.written] = [rev, wanted];
      return;
    }
    await this.write(...unchanged);
  }

  private read(path: string): Promise<File | undefined> {
    return callsUntil(this.client, this.closed.signal).get(path).catch((why) => {
      if (why instanceof NotFound) return undefined;
      throw why;
    });
  }

  private async keep(): Promise<void> {
    for (const backoff = new Backoff(); !this.closed.signal.aborted; ) {
      this.changed = new AbortController(); // before the look at the reason, so that no change is missed
      try {
        await this.update();
        this.problem = undefined;
        await sleep(1000, this.session?.ended, this.closed.signal, this.changed.signal);
      } catch (why) {
        if (this.closed.signal.aborted) return;
        this.problem = why as Error;
        const mayPass = isOutage(why) || why instanceof SessionLost || why instanceof Mismatch;
        if (!this.rev && !mayPass) return this.close(); // register would have thrown this
        await sleep(backoff.next(), this.closed.signal);
      }
    }
  }

  /** Ensures that the file is as wanted, and has a watch. At rest this sends nothing, unless the server is drained. */
  private async update(): Promise<void> {
    if (this.session?.state === "in doubt" && this.session.problem) throw this.session.problem;
    if (this.isMarked && performance.now() >= this.markDue) await this.readMark();
    if (this.state === "ended" || !this.written || !isSame(this.written, this.wanted)) {
      this.watching?.abort();
      [this.watching, this.written] = [undefined, undefined];
      await (this.rev ? this.repair() : this.writeFirst());
    }
    if (this.written && !this.watching && !this.closed.signal.aborted) {
      this.watching = new AbortController();
      void this.awaitChange(this.written.path, this.watching);
    }
  }

  /** Asks for a repair when the file has changed, or may have. A stream of its own waits for the session's renewals. */
  private async awaitChange(path: string, end: AbortController): Promise<void> {
    const pause = async (): Promise<void> => {
      do await sleep(shortestPause + Math.random() * (longestPause - shortestPause), end.signal); // renewals and mirrors come first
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

  /** Unlists the server, and then waits so many milliseconds, so that its callers notice. Stop serving only after that. */
  async drain(ms: number): Promise<void> {
    if (!Number.isFinite(ms) || ms < 0) throw new TypeError(`the time to drain is a number of milliseconds from 0 on, not "${ms}"`);
    warnOfSeconds("the time to drain", ms);
    await this.close();
    await sleep(ms);
  }

  /** Ends the registration, and deletes the file. Each write checks the session, so none that is under way lists the server again. */
  async close(): Promise<void> {
    this.closed.abort();
    this.watching?.abort();
    this.closing ??= this.session?.close();
    await this.closing;
  }
}

/**
 * Keeps a file as long as this program runs. If the file is deleted, or the session ends, it writes the file again, unless another
 * program has registered under the same name. With a health check, the file exists only while the service is healthy. At other times
 * /ctl/unhealthy/<path> says why it is not. The file is also missing while "doozer drain" has taken the server out of rotation.
 */
export class Registration<C extends Requester = WholeClient> extends RegistrationOf<C> {
  // biome-ignore lint/suspicious/noExplicitAny: as in the prototype of each generic class
  declare static [Symbol.hasInstance]: InstanceTest<RegistrationOf<any>>;
}

/** Whether an error can mean that no mark is in reach. Nodes up to 1.6.0 show none to users, and not each path can have one. */
function hidesMark(why: unknown): boolean {
  return why instanceof Denied || (why instanceof DoozerError && ["BAD_PATH", "ISDIR", "NOTDIR"].includes(why.code));
}

function isSame(a: Content, b: Content): boolean {
  return a.path === b.path && a.value.length === b.value.length && a.value.every((byte, i) => byte === b.value[i]);
}
