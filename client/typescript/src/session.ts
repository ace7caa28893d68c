import { check, del, put, type Client, type File, type Step } from "./client.js";
import { Denied, DoozerError, Locked, Mismatch, NotFound, OutcomeUnknown, SessionLost, Unavailable } from "./errors.js";
import { Monitor, type HealthCheck } from "./health.js";
import { fileURL } from "./nodes.js";
import { sleep, Stopwatch, within } from "./time.js";
import { decode, encode, valueIn, type Value } from "./values.js";

const longestWait = 30; // seconds that one request waits for a lock
const pause = 100; // milliseconds between two requests for a lock if the node does not wait
const longestRenewal = 30_000; // milliseconds that a session in doubt waits for one renewal, if its lease is longer
const states = ["alive", "in doubt", "ended"] as const;

/** What a program knows about its session. Only a persistent one can be "in doubt". */
export type SessionState = (typeof states)[number];

/** The options of `Client.session`. */
export interface SessionOptions {
  lease?: number;
  label?: string;
  /**
   * Only the cluster or `close` ends the session. Without answers it is "in doubt": it loses the locks that it holds, keeps its files
   * and its places in queues, and goes on renewing.
   */
  persistent?: boolean;
}

/**
 * Ties files and locks to this program: the cluster deletes them when the session ends. The session is renewed in the
 * background. If that does not succeed for 0.8 of its lease, it ends or is in doubt, before the cluster can give its locks
 * to others.
 */
export class Session {
  /** Why the latest renewal has failed. Undefined if it has succeeded. */
  problem: Error | undefined;

  private known: SessionState = "alive"; // at the latest look at the clock
  private readonly listeners = new Set<() => void>(); // called at each change of the state
  private readonly end = new AbortController();
  private readonly turns = new Map<string, Promise<unknown>>(); // by path of a lock: done when the session no longer has it

  private constructor(
    readonly client: Client,
    readonly name: string,
    private lease: number,
    private renewed: Stopwatch,
    readonly persistent: boolean,
  ) {
    void this.keep();
    void this.watchClock();
  }

  /**
   * Creates a session. A lost answer does no harm: that session ends with its lease. If nodes that hang have used up half of the
   * lease, it creates another session. That request begins with the node that answered.
   */
  static async begin(client: Client, options: SessionOptions, again = true): Promise<Session> {
    const begun = new Stopwatch();
    const told = (await (await client.ask("POST", "/v1/sessions", { lease: options.lease, label: options.label })).json()) as {
      session: string;
      lease_ms: number;
    };
    if (again && begun.elapsed > told.lease_ms / 2) return Session.begin(client, options, false);
    return new Session(client, told.session, told.lease_ms, begun, options.persistent ?? false);
  }

  /** Is aborted when the session has ended. */
  get ended(): AbortSignal {
    return this.end.signal;
  }

  /** The state. It looks at the clock, so it is right also after the machine has slept. */
  get state(): SessionState {
    if (this.left < 0) this.enter(this.persistent ? "in doubt" : "ended");
    return this.known;
  }

  /** Whether the state is "alive". A persistent session can be alive again without its locks: ask `Lock.held`. */
  get alive(): boolean {
    return this.state === "alive";
  }

  /** Waits until the session has another state than this one, or has ended, or for `timeout` milliseconds. Returns its state. */
  async waitChange(state: SessionState, timeout = Infinity): Promise<SessionState> {
    if (!states.includes(state)) throw new TypeError(`the state of a session is one of ${JSON.stringify(states)}, not "${state}"`);
    if (this.state === state && state !== "ended") {
      const changed = new AbortController();
      const wake = () => changed.abort();
      this.listeners.add(wake);
      await sleep(timeout, changed.signal);
      this.listeners.delete(wake);
    }
    return this.state;
  }

  /** How many milliseconds the session is alive without another renewal. */
  private get left(): number {
    return 0.8 * this.lease - this.renewed.elapsed;
  }

  private enter(state: SessionState): void {
    if (this.known === state || this.known === "ended") return;
    this.known = state;
    if (state === "ended") this.end.abort(new SessionLost("the session has ended"));
    for (const listener of [...this.listeners]) listener();
  }

  /** Changes the state in time, whatever the renewals wait for. */
  private async watchClock(): Promise<void> {
    while (this.state !== "ended") await this.waitChange(this.known, this.known === "alive" ? Math.min(this.left, 1000) : Infinity);
  }

  /** A step that lets a transaction succeed only while the session lives. */
  get check(): Step {
    return check("/ctl/sess/" + this.name, -1);
  }

  /** Ends the session for this program alone, because the cluster has ended it. */
  lose(): void {
    this.enter("ended");
  }

  private async keep(): Promise<void> {
    while (this.state !== "ended") {
      const next = this.lease / 3 - this.renewed.elapsed;
      if (next > 0) await sleep(Math.min(next, 1000), this.end.signal);
      else await this.renew().catch(() => sleep(this.lease / 24, this.end.signal));
    }
  }

  /** Renews the session. If the cluster has ended it, it ends for this program, too. */
  private async renew(): Promise<void> {
    const begun = new Stopwatch();
    // In doubt no lock is left to save, and haste would only add to the cluster's load.
    const timeout = this.state === "in doubt" ? Math.min(this.lease, longestRenewal) : Math.min(this.lease / 6, this.left);
    const path = "/v1/sessions/" + this.name;
    try {
      const answer = await this.client.nodes.ask({ method: "PUT", path, timeout, repeatable: true, signal: this.end.signal });
      const told = (await answer.json()) as { lease_ms: number };
      if (this.state === "ended") return; // this look gives up the locks if the answer is late
      if (begun.elapsed < this.renewed.elapsed) this.renewed = begun;
      this.lease = told.lease_ms;
      this.problem = undefined;
      if (this.left >= 0) this.enter("alive");
    } catch (why) {
      this.problem = why as Error;
      if (!(why instanceof NotFound)) throw why;
      this.lose();
    }
  }

  private checkOpen(): void {
    if (this.state === "ended") throw new SessionLost("the session has ended");
  }

  /** Sets a file that is deleted when the session ends. */
  async set(path: string, value: Value): Promise<number> {
    this.checkOpen();
    const body = encode(value);
    try {
      const answer = await this.client.ask("PUT", fileURL("/v1/files", path), { session: this.name }, { body });
      return ((await answer.json()) as { rev: number }).rev;
    } catch (why) {
      throw await this.lossOr(why);
    }
  }

  /**
   * Takes the lock at a path, and waits for it: without limit, or for `timeout` milliseconds. Then the error is `Locked`. Locks are not
   * re-entrant: a session that locks the same path twice waits for itself.
   */
  async lock(path: string, timeout = Infinity): Promise<Lock> {
    return this.take(fileURL("/v1/locks", path), path, "", timeout);
  }

  /** Waits until this session leads the election at a path. Others can read `value`, such as an address. */
  async campaign(path: string, value: Value, timeout = Infinity): Promise<Lock> {
    return this.take(fileURL("/v1/elections", path), path, value, timeout);
  }

  private async take(url: string, path: string, value: Value, timeout: number): Promise<Lock> {
    this.checkOpen();
    const body = encode(value);
    if (typeof timeout !== "number" || Number.isNaN(timeout)) throw new TypeError("timeout is a number of milliseconds");
    const end = performance.now() + timeout;
    const before = this.turns.get(path);
    let free = () => {};
    const turn = Promise.all([before, new Promise<void>((resolve) => (free = resolve))]);
    this.turns.set(path, turn);
    void turn.then(() => this.turns.get(path) === turn && this.turns.delete(path));
    if (before && !(await within(before, timeout, this.end.signal))) {
      free();
      this.checkOpen();
      throw new Locked("this session has the lock already", "OTHER", 423); // the cluster knows only the session
    }
    try {
      for (;;) {
        const token = await this.awaitLock(url, body, end);
        if (this.alive) return this.hold(path, token, free);
        const state = await this.waitChange("in doubt", end - performance.now());
        if (state === "in doubt") throw new Unavailable("the session is in doubt, so it takes no lock");
      }
    } catch (why) {
      await this.leave(path, 0, free); // else the session would get the lock later
      throw why;
    }
  }

  /** Returns a lock that is released as soon as the session is not alive: others may have it soon, so it is lost for good. */
  private hold(path: string, token: number, free: () => void): Lock {
    const lock = new Lock(this, path, token, free);
    const giveUp = () => void lock.release();
    this.listeners.add(giveUp);
    lock.lost.addEventListener("abort", () => this.listeners.delete(giveUp));
    return lock;
  }

  /** Waits for a lock in the cluster's queue, and returns the token. */
  private async awaitLock(url: string, body: Uint8Array, end: number): Promise<number> {
    // The cluster counts whole seconds, so a request for the rest has to end early.
    let wait = Math.floor(Math.max(0, Math.min(longestWait, (end - performance.now()) / 1000)));
    for (let cut = Infinity; ;) {
      this.checkOpen();
      const begun = performance.now();
      let problem: DoozerError = new Locked("another session has the lock", "OTHER", 423);
      try {
        const more = { body, timeout: Math.min(cut, wait * 1000 + this.client.timeout), signal: this.end.signal };
        const answer = await this.client.ask("POST", url, { session: this.name, wait: wait || undefined }, more);
        const told = (await answer.json()) as { held: boolean; token: number };
        if (told.held) return told.token; // otherwise the session has a place in the queue, or the lock is not on disk yet
      } catch (why) {
        if (why instanceof Unavailable || why instanceof OutcomeUnknown) {
          if (cut === Infinity) problem = why;
        } else if (!(why instanceof Locked)) {
          const loss = await this.lossOr(why);
          if (!(loss instanceof NotFound)) throw loss; // otherwise another program has deleted the place in the queue
        }
      }
      const left = end - performance.now();
      if (left <= 0) throw problem;
      if (wait > 0 && performance.now() - begun < pause) await sleep(Math.min(pause, left / 2), this.end.signal);
      wait = Math.ceil(Math.min(longestWait, left / 1000));
      cut = left < 1000 ? left : Infinity;
    }
  }

  /** Returns why a request has failed: that the session has ended, or the error itself. */
  private async lossOr(why: unknown): Promise<unknown> {
    if (why instanceof NotFound) await this.renew().catch(() => {}); // keep tries again
    return this.state !== "ended" ? why : new SessionLost("the session has ended");
  }

  /**
   * Leaves the queue of a lock, and then calls `free`. If no node answers, it tries again in the background until the session ends.
   * The token is 0 if the session may have no place there.
   */
  async leave(path: string, token: number, free: () => void): Promise<void> {
    if (this.state === "in doubt") {
      const stopping = sleep(Math.max(0, this.left + this.lease / 5), this.end.signal); // the holder gets as long to stop as before an expiry
      void Promise.all([stopping, this.waitChange("in doubt")]).then(() => this.leave(path, token, free));
      return;
    }
    try {
      if (this.known === "alive") await this.deletePlace(path, token);
      free();
    } catch {
      void sleep(this.lease / 3, this.end.signal).then(() => this.leave(path, token, free));
    }
  }

  /** Deletes a place in a queue, but not a later one, which a request that was delayed on its way could meet. */
  private async deletePlace(path: string, token: number): Promise<void> {
    const place = `${path}/${this.name}-http`;
    try {
      await this.client.send([del(place, token || (await this.client.get(place)).rev)], true);
    } catch (why) {
      const isGone = why instanceof DoozerError && why.status >= 400 && why.status < 500 && ![408, 429].includes(why.status); // or this session may not have one
      if (!isGone) throw why;
    }
  }

  /** Ends the session. If no node answers, the cluster ends it after its lease. */
  async close(): Promise<void> {
    const wasOpen = this.state !== "ended";
    this.lose();
    if (wasOpen) {
      await this.client.ask("DELETE", "/v1/sessions/" + this.name, {}, { timeout: Math.min(this.lease, this.client.timeout) }).catch(ignoreFailure);
    }
  }
}

function ignoreFailure(why: unknown): void {
  if (!(why instanceof DoozerError)) throw why;
}

/**
 * A lock or an election that a session has. A program can be stopped for longer than its session lives. If two holders would do
 * harm, send `token` with each request to what the lock protects, and refuse lower ones there. For files in Doozer, add
 * `check` to the transaction.
 */
export class Lock {
  private readonly loss = new AbortController();
  private released: Promise<void> | undefined;

  constructor(
    readonly session: Session,
    readonly path: string,
    /** Higher than that of each earlier holder. */
    readonly token: number,
    private readonly free: () => void,
  ) {}

  /** A step that lets a transaction succeed only while the session has the lock. */
  get check(): Step {
    return check(`${this.path}/${this.session.name}-http`, this.token);
  }

  /** Whether the program may use the lock: it is not released, and its session has been alive all the time. */
  get held(): boolean {
    return this.session.alive && !this.lost.aborted;
  }

  /** Is aborted when the lock is lost or released. */
  get lost(): AbortSignal {
    return this.loss.signal;
  }

  /** Gives the lock to the next one. */
  release(): Promise<void> {
    this.loss.abort();
    this.released ??= this.session.leave(this.path, this.token, this.free);
    return this.released;
  }
}

const links = "/ctl/link"; // below it are the sessions that files belong to
const unhealthy = "/ctl/unhealthy"; // below it are the reasons why services are not listed
const checkMark = "health-check:"; // begins the note of the files of a registration with a health check
const maxNotedValue = 512; // bytes of the registered value that follow it while the service is not listed

/**
 * Keeps a file as long as this program runs. If the cluster ends its session, a new one writes the file again, unless another program has
 * registered under the same name. With a health check, the file exists only while the service is healthy. At other times
 * /ctl/unhealthy/<path> says why it is not.
 */
export class Registration {
  /** Another program has registered under this name, which ends this registration. */
  replaced = false;
  /** Why the latest attempt to write or keep the file has failed. Undefined if it has succeeded. */
  problem: Error | undefined;

  private readonly closed = new AbortController();
  private changed = new AbortController(); // aborted when another file may be wanted
  private readonly monitor: Monitor | undefined;
  private session!: Session;
  private readonly names: string[] = []; // the latest sessions, which may own the file
  private written = { path: "", content: "", rev: 0 };
  private kept = Promise.resolve();

  private constructor(
    readonly client: Client,
    readonly path: string,
    readonly value: Uint8Array,
    check: HealthCheck | undefined,
  ) {
    this.monitor = check && new Monitor(check, () => this.changed.abort(), this.closed.signal);
  }

  static async begin(client: Client, path: string, value: Uint8Array, check?: HealthCheck): Promise<Registration> {
    const registration = new Registration(client, path, value, check);
    try {
      registration.session = await registration.write();
    } catch (why) {
      registration.closed.abort();
      throw why;
    }
    registration.kept = registration.keep();
    return registration;
  }

  /** The state of the present session. The file stays while that is "in doubt". */
  get state(): SessionState {
    return this.session.state;
  }

  /** Writes the file with a new session, and returns that session. */
  private async write(...checks: Step[]): Promise<Session> {
    const session = await this.client.session({ persistent: true });
    this.names.push(session.name);
    this.names.splice(0, this.names.length - 16);
    try {
      if (this.monitor || checks.length > 0) await this.place(session, ...checks);
      else await session.set(this.path, this.value);
    } catch (why) {
      await session.close();
      throw why;
    }
    return session;
  }

  /** Writes the file that there should be, and deletes the one in the other place. */
  private async place(session: Session, ...checks: Step[]): Promise<void> {
    const reason = this.monitor?.reason;
    const [path, other] = reason === undefined ? [this.path, unhealthy + this.path] : [unhealthy + this.path, this.path];
    const steps = [...checks, session.check, put(path, reason ?? this.value), put(links + path, session.name), del(other)];
    const noted = reason !== undefined && this.value.length <= maxNotedValue ? this.value : [];
    const note = this.monitor && Uint8Array.of(...encode(checkMark), ...noted);
    const rev = await this.client.send(steps, checks.length === 0, undefined, note);
    this.written = { path, content: reason ?? "", rev };
  }

  /** Writes the wanted file in place of the present one, if that still belongs to this registration. */
  private async followHealth(): Promise<void> {
    const checks = [check(links + this.written.path, this.written.rev)];
    if (this.written.path !== this.path) checks.push(check(this.path, 0)); // else a program has registered later
    try {
      await this.place(this.session, ...checks);
    } catch (why) {
      if (!(why instanceof Mismatch || why instanceof OutcomeUnknown)) throw why;
      await this.findFile();
    }
  }

  /** Writes the file with a new session, if no other program has registered. */
  private async restore(): Promise<void> {
    const unchanged: Step[] = [];
    for (const path of [this.path, unhealthy + this.path]) {
      let owner: File | undefined;
      let file: File | undefined;
      try {
        [owner, file] = [await this.read(links + path), await this.read(path)];
      } catch (why) {
        if (!(why instanceof Denied) || path === this.path || this.monitor) throw why;
        continue; // nodes of older releases show the second one only to administrators
      }
      if (owner) this.replaced ||= !this.names.includes(owner.text);
      else if (file && path === this.path) this.replaced ||= !isCopy(file.value, this.value);
      unchanged.push(check(links + path, owner?.rev ?? 0), check(path, file?.rev ?? 0));
    }
    if (this.replaced) this.closed.abort();
    else this.session = await this.write(...unchanged);
  }

  /** Finds out which file this registration has after a write that has failed, or whose outcome is unknown. */
  private async findFile(): Promise<void> {
    let found = false;
    for (const path of [this.path, unhealthy + this.path]) {
      const owner = await this.read(links + path);
      if (!(await this.read(path))) continue;
      if (owner?.text === this.session.name) {
        found = true;
        this.written = { path, content: "unknown", rev: owner.rev };
      } else if (owner || path === this.path) {
        this.replaced = true;
      }
    }
    if (this.replaced) {
      this.closed.abort();
      await this.session.close();
    } else if (!found) {
      this.session.lose(); // the cluster has deleted its files
    }
  }

  private read(path: string): Promise<File | undefined> {
    return this.client.get(path).catch((why) => {
      if (why instanceof NotFound) return undefined;
      throw why;
    });
  }

  private async keep(): Promise<void> {
    while (!this.closed.signal.aborted) {
      this.changed = new AbortController(); // before the look at the reason, so that no change is missed
      try {
        if (this.state === "ended") {
          await this.restore();
        } else if (this.monitor && this.written.content !== (this.monitor.reason ?? "")) {
          await this.followHealth();
        } else {
          await sleep(1000, this.session.ended, this.closed.signal, this.changed.signal);
        }
        this.problem = this.state === "in doubt" ? this.session.problem : undefined;
      } catch (why) {
        ignoreFailure(why);
        this.problem = why as DoozerError;
        await sleep(500, this.closed.signal);
      }
    }
  }

  /** Ends the registration, and deletes the file. */
  async close(): Promise<void> {
    this.closed.abort();
    await this.kept;
    await this.session.close();
  }
}

/** Whether a file without a session has the value of the registration, as after a restore from a backup. */
function isCopy(found: Uint8Array, value: Uint8Array): boolean {
  return found.length === value.length && found.every((byte, i) => byte === value[i]);
}

/** The leader of an election. */
export interface Leader {
  value: Uint8Array;
  text: string;
  token: number;
}

/** Returns the leader of an election. With `known`, it waits a while for one with another token. */
export async function readLeader(client: Client, path: string, known?: number): Promise<Leader | undefined> {
  const wait = known === undefined ? undefined : longestWait;
  const answer = await client.ask("GET", fileURL("/v1/elections", path), { token: known, wait }, { timeout: client.timeout + (wait ?? 0) * 1000 });
  const { leader } = (await answer.json()) as { leader: { token: number; value?: string; base64?: string } | null };
  if (leader === null) return undefined;
  const value = valueIn(leader) ?? new Uint8Array();
  return { value, text: decode(value), token: leader.token };
}
