import type { CallOptions } from "./abort.js";
import { ask, callsUntil } from "./ask.js";
import { Backoff } from "./backoff.js";
import { Closable } from "./closable.js";
import { checkElection } from "./election_check.js";
import { Denied, DoozerError, Locked, Mismatch, NotFound, OutcomeUnknown, SessionLost, Unavailable } from "./errors.js";
import { type Duration, leaseSeconds } from "./lease.js";
import { LockGuard } from "./lock_guard.js";
import { type LockOptions, readLockOptions, whileEither } from "./lock_options.js";
import { asHolder, atOnce, fileURL, isOutage } from "./nodes.js";
import { processLabel } from "./process_label.js";
import { awaitRelease, deleteSession } from "./release.js";
import { Renewer, type Route } from "./renewal.js";
import type { Requester, WholeClient } from "./requester.js";
import { checkSurplus, checkTimeout, signalIn, withUnit } from "./slips.js";
import { Slots } from "./slots.js";
import { check, del, type Step } from "./steps.js";
import { sleep, sleepInBackground, Stopwatch, within } from "./time.js";
import { clockCheck, longestDelay, queueTime } from "./timeouts.js";
import { compareAndWrite } from "./transaction.js";
import { decode, encode, valueIn, type Value } from "./values.js";
import { readFiles } from "./walk.js";
import { Claim, type Identity } from "./write.js";

const maxLooks = 20; // reads a second with which a session checks the locks that the shared stream does not carry
const pause = 100; // milliseconds between two requests for a lock if the node does not wait
const overrun = 100; // milliseconds by which a poll may outlast the timeout of its lock: to end it early costs a connection
const maxDoubts = 16; // beyond so many, the old ones share one search for their places
const deniedPause = 4000; // the most milliseconds between two looks for a place that the session may not read
const links = "/ctl/link"; // has a file for each file of a session
const holderJSON = { "Content-Type": "application/json", ...asHolder }; // the headers of a transaction on a place of the session
const taken = "another session has the lock";
const doubts = Symbol("doubts"); // a name could collide with that of a subclass, and one with "#" fails behind a Proxy
const searches = Symbol("searches");
const renewer = Symbol("renewer");
const watchesLocks = Symbol("watchesLocks");
const closing = Symbol("closing");
const dropEarlierPlace = Symbol("dropEarlierPlace");
const begunWith = Symbol("begunWith");
const slots = Symbol("slots");
const extras = Symbol("extras");
const takePlace = Symbol("takePlace");
const states = ["alive", "in doubt", "ended"] as const;

/** The method of a session after which the client's `close` no longer closes that session. Programs do not need it. */
export const outliveClient = Symbol("outliveClient");

/** What a program knows about its session. Only a persistent one can be "in doubt". */
export type SessionState = (typeof states)[number];

/** A node's answer about a session. */
interface Granted {
  session: string;
  lease_ms: number;
  patience_ms?: number;
  not_renewed?: boolean;
  epoch?: string;
}

/** The options of `Client.session`. */
export interface SessionOptions extends CallOptions {
  /** Seconds up to 3600, or a duration up to a day, such as `{ hours: 8 }`. */
  lease?: number | Duration;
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
export class Session<C extends Requester = WholeClient> extends Closable {
  /** Why the latest renewal has failed. Undefined if it has succeeded. */
  problem: Error | undefined;

  readonly [outliveClient]: () => void;
  private known: SessionState = "alive"; // at the latest look at the clock
  private readonly listeners = new Set<() => void>(); // called at each change of the state
  private readonly end = new AbortController();
  private readonly turns = new Map<string, Promise<unknown>>(); // by path of a lock: done when the session no longer has it
  private readonly held = new Set<Lock<Requester>>();
  private readonly guards = new WeakMap<Lock<Requester>, LockGuard>();
  private readonly unsaved = new Set<string>(); // locks whose place may be deleted, but not on disk
  private leftLocks = ""; // a glob for the locks whose place this session has deleted, or a lost request may still create
  private [searches] = false; // for the places of such requests, until the session ends
  private [watchesLocks] = false;
  private [closing]: Promise<void> | undefined; // the deletion of the session at the cluster
  private readonly [renewer]: Renewer;
  private [begunWith]: SessionOptions = {};
  private readonly [slots] = new Slots();
  private readonly [extras] = new Set<Session<C>>(); // the sessions of further places in semaphores, which end with this one
  private readonly [doubts] = new Map<string, Claim>(); // by path of a lock: a node may still carry out a request, or has denied the look for a place

  protected constructor(
    readonly client: C,
    readonly name: string,
    private lease: number,
    private patience: number, // milliseconds over which hedges are spread, if the cluster has many sessions
    private renewed: Stopwatch,
    readonly persistent: boolean,
    private epoch: string | undefined, // of the latest search for revived places
  ) {
    super();
    const { choice, crowd } = client.nodes;
    crowd.hint = patience;
    const look = () => ({
      inDoubt: !this.alive, age: this.renewed.elapsed, lease: this.lease, patience: this.patience, survivesDoubt: persistent && this.held.size === 0,
    });
    const send = (timeout: number, route: Route) => this.sendRenewal(timeout, route);
    const tend = (): void => {
      if (!this[watchesLocks] && lacksLiveGuard(this.held, this.guards)) void this.watchLocks();
    };
    this[renewer] = new Renewer({ ended: this.ended, look, send, tend }, choice, crowd);
    const [forget, uncount] = [client.nodes.closers.add(() => this.close()), client.nodes.addSession()];
    this[outliveClient] = forget;
    const finish = (): void => {
      forget();
      uncount();
    };
    this.ended.addEventListener("abort", () => void (this[closing] ? this[closing].then(finish, finish) : finish()));
    void this[renewer].run();
  }

  /**
   * Creates a session. A lost answer does no harm: that session ends with its lease. If nodes that hang have used up half of the
   * lease, it creates another session. That request begins with the node that answered.
   */
  static async begin<C extends Requester>(client: C, options: SessionOptions, again = true, signal?: AbortSignal): Promise<Session<C>> {
    const lease = leaseSeconds(options.lease);
    const label = options.label || (await processLabel());
    const [begun, uncount] = [new Stopwatch(), client.nodes.addSession()];
    try {
      const told = (await (await ask(client, "POST", "/v1/sessions", { lease, label }, { headers: asHolder, signal })).json()) as Granted;
      signal?.throwIfAborted();
      if (again && begun.elapsed > told.lease_ms / 2) return await Session.begin(client, options, false, signal);
      const session = new Session(client, told.session, told.lease_ms, told.patience_ms ?? 0, begun, options.persistent ?? false, told.epoch ?? "");
      session[begunWith] = { ...options };
      return session;
    } finally {
      uncount();
    }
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
    checkTimeout("waitChange", timeout);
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
    if (this.left < 0) this.problem ??= new Unavailable("no node has answered the renewal of the session in time");
    if (state === "ended") this.end.abort(new SessionLost("the session has ended"));
    for (const lock of [...this.held]) void lock.release();
    if (state === "ended") for (const extra of this[extras]) extra.lose();
    for (const listener of [...this.listeners]) listener();
    this[renewer].wake();
  }

  /**
   * Ends each lock whose file another program deletes or writes. Locks without a live guard are read in turn, until all have one. It
   * begins at the renewer's next look at the clock, so that a short lock costs no handshake.
   */
  private async watchLocks(): Promise<void> {
    this[watchesLocks] = true;
    while (this.state !== "ended" && lacksLiveGuard(this.held, this.guards)) {
      const fresh = [...this.held].filter((lock) => this.client.sharing.isOffered && !this.guards.has(lock));
      for (const lock of fresh) this.guard(lock, lock.token);
      const unguarded = [...this.held].filter((lock) => !this.guards.get(lock)?.isLive && !fresh.includes(lock));
      const headStart = this.client.sharing.isOffered ? this.client.nodes.choice.headStartOfRenewals : 0;
      if (unguarded.length === 0) await sleep(1000, this.ended);
      else if (headStart > 0) await sleep(3 * headStart, this.ended); // the stream mostly returns in this time, which saves a handshake
      for (const lock of unguarded) {
        if (this.guards.get(lock)?.isLive) continue; // since this round began
        await this.readLock(lock).catch(() => undefined); // in an outage, the lease ends the lock
        await sleep(1000 / Math.min(unguarded.length, maxLooks), this.ended);
      }
    }
    this[watchesLocks] = false;
  }

  /** Watches the file of a lock after a revision. */
  private guard(lock: Lock<Requester>, after: number): void {
    const spec = { glob: `${lock.path}/${this.name}-http`, isOneFile: true, after: String(Math.max(lock.token, after)), seen: lock.token };
    const guard = new LockGuard(spec, this.client.nodes.choice, () => void lock.release()); // an overwritten file must not block the queue
    this.guards.set(lock, guard);
    this.client.sharing.add(guard, lock.lost);
  }

  /** Ends a lock that has another holder. Gives it a guard if it lacks one, or else waits a while for its loss if it is the only lock. */
  private async readLock(lock: Lock<Requester>): Promise<void> {
    const lacksGuard = this.guards.get(lock)?.hasEnded ?? true;
    let rev = 0;
    if (lacksGuard && this.client.sharing.isOffered) {
      const answer = await ask(this.client, "GET", "/v1/walk", { glob: `${lock.path}/${this.name}-http` }, { signal: lock.lost, queueTime });
      ({ rev } = (await answer.json()) as { rev: number });
    }
    const waits = lacksGuard && !rev && this.held.size === 1;
    const holder = await readLeader(this.client, lock.path, waits ? lock.token : undefined, lock.lost, waits ? 0 : queueTime);
    const isShared = holder !== undefined && holder.token < lock.token; // with an earlier holder of a semaphore
    if ((isShared ? await this.findPlace(lock.path) : holder?.token) !== lock.token) void lock.release();
    else if (rev) this.guard(lock, rev);
  }

  /** A step that lets a transaction succeed only while the session lives. */
  get check(): Step {
    return check("/ctl/sess/" + this.name, -1);
  }

  /** Ends the session for this program alone, because the cluster has ended it. */
  lose(): void {
    this.enter("ended");
  }

  /** Renews the session. If the cluster has ended it, it ends for this program, too. */
  async renew(): Promise<void> {
    const { lease } = this;
    await this.sendRenewal(Math.min(lease, this.client.timeout));
    if (this.lease < lease) await this.renew(); // the node has only named the shorter lease
  }

  private async sendRenewal(timeout: number, route: Route = { signal: this.ended }): Promise<void> {
    const [begun, assumed] = [new Stopwatch(), this.lease];
    const [path, headers] = ["/v1/sessions/" + this.name, { "Doozer-Lease-Ms": String(assumed), ...asHolder }];
    try {
      const answer = await this.client.nodes.askCheaply({ method: "PUT", path, headers, timeout, repeatable: true, ...route });
      const told = (await answer.json()) as Granted;
      if (this.state !== "ended") this.noteAnswer(begun, assumed, told); // this look gives up the locks if the answer is late
    } catch (why) {
      if (begun.elapsed < this.renewed.elapsed && !route.attempt?.isDropped) this.problem = why as Error;
      if (why instanceof NotFound) return this.lose();
      if (why instanceof Denied && this.state === "in doubt") this.lose(); // the program can no longer find out about its session
      throw why;
    }
  }

  /** Counts the answer to a renewal that has assumed a lease. Answers can come in any order. */
  private noteAnswer(begun: Stopwatch, assumed: number, { lease_ms: lease, patience_ms = 0, not_renewed, epoch = "" }: Granted): void {
    if (epoch !== this.epoch) void this.leaveRevivedPlaces(epoch);
    this.patience = patience_ms;
    this.client.nodes.crowd.hint = patience_ms;
    if (!not_renewed) {
      if (begun.elapsed < this.renewed.elapsed) this.renewed = begun;
      this.lease = this.renewed === begun && assumed === this.lease ? lease : Math.min(lease, this.lease);
      this.problem = undefined;
      if (this.left >= 0) this.enter("alive");
    } else if (lease < this.lease) {
      // Count the shorter lease before any node does: a renewal is due, and the locks end no later.
      [this.renewed, this.lease] = [new Stopwatch(Math.max(lease / 3, 0.8 * lease - this.left)), lease];
    }
    if (lease < assumed) this[renewer].wake();
  }

  private checkOpen(): void {
    if (this.state === "ended") throw new SessionLost("the session has ended");
  }

  /** Sets a file that is deleted when the session ends. `rev` and `durable` work as in `Client.set`. */
  async set(path: string, value: Value, options: { rev?: number; durable?: boolean } & CallOptions = {}): Promise<number> {
    this.checkOpen();
    const signal = signalIn("session.set", options, "rev", "durable");
    const [rev, durable] = [options?.rev, options?.durable ? 1 : undefined];
    const write = { query: { session: this.name, durable }, body: encode(value), repeatable: rev === undefined, signal };
    try {
      return await compareAndWrite(this.client, path, rev, { method: "PUT", ...write });
    } catch (why) {
      throw signal?.aborted ? why : await this.lossOr(why);
    }
  }

  /**
   * Takes the lock at a path, and waits for it: without limit, or for `timeout` milliseconds. Then the error is `Locked`. With the options
   * `{ timeout, signal }`, a signal also ends the wait. Locks are not re-entrant: a session that locks the same path twice waits for itself.
   */
  async lock(path: string, timeout: number | LockOptions = Infinity): Promise<Lock<C>> {
    checkSurplus("lock", arguments[2]);
    return this.take(fileURL("/v1/locks", path), path, "", readLockOptions("lock", timeout));
  }

  /**
   * Like `lock`, but up to `holders` calls have the lock at a time, each with its own token. These can be calls of the same session.
   * While the lock is in use with another number, the error is a `DoozerError` with the reason `HOLDERS_DIFFER`.
   */
  async semaphore(path: string, holders: number, timeout: number | LockOptions = Infinity): Promise<Lock<C>> {
    if (!Number.isInteger(holders) || holders < 1) throw new TypeError(`holders is a whole number, at least 1, not ${holders}`);
    checkSurplus("semaphore", arguments[3]);
    const [url, options] = [fileURL("/v1/locks", path), readLockOptions("semaphore", timeout)];
    return holders === 1 ? this.take(url, path, "", options) : this[takePlace](url, path, holders, options);
  }

  /** Takes a place in a semaphore. Nodes give a session one place in each queue, so each further place gets an extra session. */
  private async [takePlace](url: string, path: string, holders: number, { timeout = Infinity, signal }: LockOptions): Promise<Lock<C>> {
    const end = performance.now() + timeout;
    const free = await whileEither(this.ended, signal, (stop) => this[slots].take(path, holders, timeout, stop));
    let extra: Session<C> | undefined;
    let turn: Promise<unknown> | undefined;
    try {
      signal?.throwIfAborted();
      this.checkOpen();
      if (!free) throw withUnit(new Locked("this session has all places already", "OTHER", 423), timeout);
      if (this.turns.has(path)) {
        extra = await whileEither(this.ended, signal, (stop) => Session.begin(this.client, this[begunWith], true, stop));
        this[extras].add(extra);
        this.checkOpen();
      }
      const owner = extra ?? this;
      const taking = owner.take(url, path, "", { timeout: Math.max(0, Math.ceil(end - performance.now())), signal }, holders);
      turn = owner.turns.get(path);
      return await taking;
    } finally {
      void Promise.resolve(turn).then(async () => {
        free?.();
        await extra?.close().catch(() => undefined); // After a failure, the session expires.
        if (extra) this[extras].delete(extra);
      });
    }
  }

  /** Waits, as `lock` does, until this session leads the election at a path. Others can read `value`, such as an address. */
  async campaign(path: string, value: Value, timeout: number | LockOptions = Infinity): Promise<Lock<C>> {
    checkSurplus("campaign", arguments[3]);
    return this.take(fileURL("/v1/elections", path), path, value, readLockOptions("campaign", timeout));
  }

  private async take(url: string, path: string, value: Value, { timeout = Infinity, signal }: LockOptions, holders = 1): Promise<Lock<C>> {
    signal?.throwIfAborted();
    this.checkOpen();
    const body = encode(value);
    const end = performance.now() + timeout;
    const before = this.turns.get(path);
    const free = this.takeTurn(path);
    if (before && !(await within(before, timeout, this.end.signal, signal))) {
      free();
      await this[closing];
      signal?.throwIfAborted();
      this.checkOpen();
      throw new Locked("this session has the lock already", "OTHER", 423); // the cluster knows only the session
    }
    const claim = new Claim();
    let isUnknown = false;
    try {
      for (;;) {
        const token = await whileEither(this.ended, signal, (stop) => this.awaitLock(url, path, body, end, claim, () => (isUnknown = true), holders, stop));
        if (this.alive) {
          if (isUnknown) void this.leaveLatePlaces(path, claim);
          return this.hold(path, token, free);
        }
        await within(this.waitChange("in doubt", end - performance.now()), Infinity, signal);
        signal?.throwIfAborted();
        if (this.state === "in doubt") throw new Unavailable("the session is in doubt, so it takes no lock");
      }
    } catch (why) {
      if (isUnknown || (signal?.aborted && claim.isSent)) void this.leaveLatePlaces(path, claim); // before the next call has its turn
      await within(this.leave(path, 0, free), Infinity, signal); // else the session would get the lock later
      await this[closing];
      throw signal?.aborted ? signal.reason : withUnit(why, timeout);
    }
  }

  /** Joins the calls of this session that want a lock, and returns the function that makes way for the next one. */
  private takeTurn(path: string): () => void {
    const { promise: freed, resolve: free } = Promise.withResolvers<void>();
    const turn = Promise.all([this.turns.get(path), freed]);
    this.turns.set(path, turn);
    void turn.then(() => this.turns.get(path) === turn && this.turns.delete(path));
    return free;
  }

  /**
   * Voids the ids of unanswered requests, and deletes the place that these have created before. A request without an id can resume at
   * any time. So the looks for its place only become rarer.
   */
  private async leaveLatePlaces(path: string, claim: Claim): Promise<void> {
    const earlier = this[doubts].get(path);
    claim.isOpenEnded ||= earlier?.isOpenEnded ?? false;
    for (const identity of earlier?.used ?? []) claim.noteUse(identity);
    this[doubts].set(path, claim);

    const age = new Stopwatch();
    for (let delay = clockCheck; this[doubts].get(path) === claim; ) {
      await sleepInBackground(delay); // Node.js would warn of many listeners to one signal
      if (this.state === "ended" || this[doubts].get(path) !== claim) return;
      try {
        await voidIDs(this.client, `${path}/${this.name}-http`, claim, this.ended);
        if (this.turns.has(path)) continue;
        const token = await this.findPlace(path);
        if (this.turns.has(path)) continue;
        if (token) await this.leave(path, 0, this.takeTurn(path));
        if (!claim.isOpenEnded && this[doubts].get(path) === claim) this[doubts].delete(path);
        if (delay === longestDelay && this[doubts].size > maxDoubts) break;
        delay = Math.min(2 * delay, longestDelay);
      } catch (why) {
        if (!(why instanceof Denied)) continue; // an outage: the next turn tries again
        if (age.elapsed >= longestDelay && this[doubts].size > maxDoubts) break;
        delay = Math.min(2 * delay, deniedPause);
      }
    }
    if (this[doubts].get(path) !== claim) return;

    this[doubts].delete(path);
    this.leftLocks = widenGlob(this.leftLocks, path);
    if (this[searches]) return;
    this[searches] = true;
    while (!this.ended.aborted) {
      this.epoch = undefined; // so the next renewal searches
      await sleep(longestDelay, this.ended);
    }
  }

  /** Deletes the places that are back: a forced quorum can lose the release of a lock, and a lost request can resume. */
  private async leaveRevivedPlaces(epoch: string): Promise<void> {
    this.epoch = epoch;
    if (this.leftLocks === "") return;
    const name = `/${this.name}-http`;
    try {
      for (const link of (await readFiles(this.client, { glob: links + this.leftLocks + name, isOneFile: true }, { signal: this.ended })).files) {
        const path = link.path.slice(links.length, -name.length);
        if (!this.turns.has(path)) await this.leave(path, 0, this.takeTurn(path));
      }
    } catch {
      this.epoch = undefined; // the next renewal repeats the search
    }
  }

  /** Voids the unanswered requests of earlier calls, and deletes their place: it has their value, and a late try would delete it. */
  private async [dropEarlierPlace](path: string): Promise<void> {
    const claim = this[doubts].get(path);
    try {
      if (claim) await voidIDs(this.client, `${path}/${this.name}-http`, claim, this.ended);
      await this.deletePlace(path, 0);
      if (claim && this[doubts].get(path) === claim && !claim.isOpenEnded) this[doubts].delete(path);
    } catch (why) {
      if (!(why instanceof Denied)) throw why; // otherwise the doubt stays, and the request for the lock reports the denial
    }
  }

  /** Returns a lock that is released as soon as the session is not alive: others may have it soon, so it is lost for good. */
  private hold(path: string, token: number, free: () => void): Lock<C> {
    const lock = new Lock(this, path, token, free);
    this.held.add(lock);
    lock.lost.addEventListener("abort", () => this.held.delete(lock));
    return lock;
  }

  /** Waits for a lock in the cluster's queue, and returns the token. */
  private async awaitLock(url: string, path: string, body: Uint8Array, end: number, claim: Claim, onUnknown: () => void, holders: number, stop: AbortSignal): Promise<number> {
    const { choice } = this.client.nodes;
    let checkedAt = performance.now();
    // The cluster counts whole seconds, so a request for the rest has to end early.
    let wait = Math.floor(Math.max(0, Math.min(choice.pollTime, (end - performance.now()) / 1000)));
    let hasEarlierPlace = this[doubts].has(path) && !claim.isSent;
    // A silent node would look like a busy lock, so the first answer is due at once.
    for (let cut = Infinity, detail = taken, isStray = false, joins = wait > 0 && this.client.nodes.takesClaims; ; ) {
      this.checkOpen();
      stop.throwIfAborted();
      const begun = performance.now();
      const isPrompt = joins;
      if (isPrompt) checkedAt = begun;
      joins = false;
      let outage: DoozerError | undefined;
      try {
        if (hasEarlierPlace) await within(this[dropEarlierPlace](path), Infinity, stop);
        stop.throwIfAborted();
        hasEarlierPlace = false;
        const more = { body, claim, headers: isPrompt ? { ...asHolder, ...atOnce } : asHolder, timeout: Math.min(cut, wait * 1000 + this.client.timeout), signal: stop, onUnknown };
        const answer = await ask(this.client, "POST", url, { session: this.name, wait: wait || undefined, holders: holders > 1 ? holders : undefined }, more);
        const told = (await answer.json()) as { held: boolean; token: number; obstacle?: string };
        if (told.held) return told.token; // otherwise the session has a place in the queue, or the lock is not on disk yet
        const before = detail;
        detail = told.obstacle ? `${told.obstacle} is in the way: a lock or an election needs a directory of its own` : taken;
        isStray = Boolean(told.obstacle);
        if (isStray && detail !== before) console.warn(`doozer: ${detail}`);
        if (isPrompt && performance.now() < Math.min(begun + 1000, end + overrun - 1000 * wait)) continue;
      } catch (why) {
        if (why instanceof Unavailable || why instanceof OutcomeUnknown) {
          if (cut === Infinity) outage = why;
        } else if (why instanceof Mismatch) {
          hasEarlierPlace = true; // it has the value of another campaign, or another number of holders
        } else if (why instanceof Locked) {
          [detail, isStray] = [why.detail, false];
        } else {
          const loss = await this.lossOr(why);
          if (!(loss instanceof NotFound)) throw loss; // otherwise another program has deleted the place in the queue
          claim.current = undefined;
        }
      }
      const left = end - performance.now();
      if (left <= 0) throw outage ?? (isStray ? new DoozerError(detail, "OTHER", 409, "STRAY_FILE") : new Locked(detail, "OTHER", 423));
      if (wait > 0 && performance.now() - begun < pause) await sleep(Math.min(pause, left / 2), stop);
      wait = Math.max(1, Math.floor(Math.min(choice.pollTime, (left + overrun) / 1000)));
      cut = left >= 1000 ? Infinity : left + (left + overrun > 1000 ? overrun : 0);
      joins = left > 1000 * wait && this.client.nodes.takesClaims && choice.isCheckDue(performance.now() - checkedAt);
    }
  }

  /** Returns why a request has failed: that the session has ended, or the error itself. */
  private async lossOr(why: unknown): Promise<unknown> {
    if (why instanceof NotFound) await this.renew().catch(() => {}); // the renewer tries again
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
      void sleep(Math.min(this.lease / 3, 2000), this.end.signal).then(() => this.leave(path, token, free));
    }
    await this[closing]?.catch(() => undefined); // it deletes the place, and the program may exit after this call
  }

  /** Deletes a place in a queue, but not a later one, which a request that was delayed on its way could meet. */
  private async deletePlace(path: string, token: number): Promise<void> {
    let rev: number;
    try {
      rev = token || (await this.findPlace(path));
    } catch (why) {
      if (!(why instanceof Denied) || this.unsaved.has(path)) throw why;
      void this.leaveLatePlaces(path, new Claim()); // the session may never have had the permission, so further calls must not wait for it
      return;
    }
    if (rev === 0 && !this.unsaved.has(path)) return;
    this.unsaved.add(path);
    this.leftLocks = widenGlob(this.leftLocks, path);
    try {
      await this.commitDurably(del(`${path}/${this.name}-http`, rev));
    } catch (why) {
      if (why instanceof Mismatch) return this.deletePlace(path, 0); // another program has written or deleted the file
      if (!provesNoPlace(why)) throw why; // a place that stays would block the queue
    }
    this.unsaved.delete(path);
  }

  /** Returns the token of this session's place in a queue, or 0 if it has none. */
  private async findPlace(path: string): Promise<number> {
    try {
      return (await callsUntil(this.client, this.ended).get(`${path}/${this.name}-http`)).rev;
    } catch (why) {
      if (provesNoPlace(why)) return 0;
      throw why;
    }
  }

  /** Repeats a step until it is on disk. In the fast mode, a repeated deletion finds no file, and would not wait by itself. */
  private async commitDurably(step: Step): Promise<void> {
    const more = { body: JSON.stringify({ steps: [step] }), headers: holderJSON, signal: this.ended };
    try {
      await ask(this.client, "POST", "/v1/txn", { durable: 1 }, more);
    } catch (why) {
      const lacksJournals = why instanceof DoozerError && why.status === 501;
      if (!lacksJournals) throw why;
      await ask(this.client, "POST", "/v1/txn", {}, more);
    }
  }

  /** Ends the session, and waits up to 2 s for the cluster. If no node answers, the cluster ends it after its lease. */
  async close(): Promise<void> {
    if (this.state !== "ended") this[closing] = deleteSession(this.client, this.name, this.lease);
    const ofExtras = [...this[extras]].map((extra) => extra.close());
    this.lose();
    await Promise.all([this[closing], ...ofExtras]);
  }
}

/** Reports whether the loss of some lock would go unnoticed. */
function lacksLiveGuard(locks: Set<Lock<Requester>>, guards: WeakMap<Lock<Requester>, LockGuard>): boolean {
  for (const lock of locks) if (!guards.get(lock)?.isLive) return true;
  return false;
}

/** Voids the ids of a claim. */
async function voidIDs(client: Requester, place: string, claim: Claim, signal: AbortSignal): Promise<void> {
  for (const identity of claim.used) {
    if (!(await voidID(client, place, identity, signal))) claim.isOpenEnded = true;
    claim.used.delete(identity);
  }
}

/** Spends an id on a transaction that changes nothing. Returns whether no request with it can write any more. */
async function voidID(client: Requester, place: string, identity: Identity, signal: AbortSignal): Promise<boolean> {
  try {
    await ask(client, "POST", "/v1/txn", identity, { body: JSON.stringify({ steps: [del(place, 0)] }), headers: holderJSON, signal });
    return true;
  } catch (why) {
    if (signal.aborted || isOutage(why) || why instanceof Denied || !(why instanceof DoozerError)) throw why;
    return why instanceof Mismatch || why.reason === "STALE_STAMP";
  }
}

/** Returns a glob for a path, and for all that an earlier result matches. */
function widenGlob(glob: string, path: string): string {
  if (glob === "" || glob === path) return path;
  let shared = 0;
  while (glob[shared] === path[shared]) shared++;
  return `${path.slice(0, path.lastIndexOf("/", shared - 1))}/**`;
}

/** Reports whether an error says that a path has no place, or can have none. A denial proves nothing. */
const provesNoPlace = (why: unknown): boolean => why instanceof DoozerError && why.status >= 400 && why.status < 500 && !(why instanceof Denied);

/**
 * A lock or an election that a session has. A program can be stopped for longer than its session lives. If two holders would do
 * harm, send `token` with each request to what the lock protects, and refuse lower ones there. For files in Doozer, add
 * `check` to the transaction.
 */
export class Lock<C extends Requester = WholeClient> {
  private readonly loss = new AbortController();
  private released: Promise<void> | undefined;

  constructor(
    readonly session: Session<C>,
    readonly path: string,
    /** Higher than that of each earlier holder. */
    readonly token: number,
    private readonly free: () => void,
  ) {}

  /** A step that lets a transaction succeed only while the session has the lock. */
  get check(): Step {
    return check(`${this.path}/${this.session.name}-http`, this.token);
  }

  /** Whether the program may use the lock: it is neither released nor deleted, and its session has been alive all the time. */
  get held(): boolean {
    return this.session.alive && !this.lost.aborted;
  }

  /** Is aborted when the lock is lost or released. */
  get lost(): AbortSignal {
    return this.loss.signal;
  }

  /** Waits until the lock is lost or released, or for `timeout` milliseconds, and returns whether it is. */
  async waitLost(timeout = Infinity): Promise<boolean> {
    checkTimeout("waitLost", timeout);
    const end = performance.now() + timeout;
    do await sleep(end - performance.now(), this.lost);
    while (this.held && performance.now() < end);
    return !this.held;
  }

  /** Gives the lock to the next one. After at most 2 s without an answer the call returns, and the session keeps trying. */
  release(): Promise<void> {
    this.loss.abort();
    this.released ??= awaitRelease(this.session.client, this.session.leave(this.path, this.token, this.free));
    return this.released;
  }

  /** Releases the lock at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** Begins the release at the end of a block with a plain `using`. */
  [Symbol.dispose](): void {
    void this.release();
  }
}

/** The leader of an election. */
export interface Leader {
  value: Uint8Array;
  text: string;
  token: number;
}

/** Returns the leader of an election. With `known`, it waits a while for one with another token. */
export async function readLeader(client: Requester, path: string, known?: number, signal?: AbortSignal, queueTime = 0): Promise<Leader | undefined> {
  const wait = known === undefined ? undefined : client.nodes.choice.pollTime;
  const answer = await ask(client, "GET", fileURL("/v1/elections", path), { token: known, wait }, { timeout: client.timeout + (wait ?? 0) * 1000, signal, queueTime });
  const { leader } = (await answer.json()) as { leader: { token: number; value?: string; base64?: string } | null };
  if (leader === null) return undefined;
  const value = valueIn(leader) ?? new Uint8Array();
  return { value, text: decode(value), token: leader.token };
}

/** Is `Client.leader`. */
export async function readCheckedLeader(client: Requester, path: string, signal?: AbortSignal): Promise<Leader | undefined> {
  const leader = await readLeader(client, path, undefined, signal);
  if (!leader) await checkElection(client, path, signal);
  return leader;
}

/** Is `Client.leaders`. It aborts `end` at its end. */
export async function* followLeaders(client: Requester, path: string, end: AbortController): AsyncGenerator<Leader | undefined, void, undefined> {
  const backoff = new Backoff();
  let isDenied = false;
  try {
    for (let known: number | undefined, waits = false, checkedAt = 0; !end.signal.aborted; ) {
      let leader: Leader | undefined;
      if (!waits) checkedAt = performance.now();
      try {
        leader = await readLeader(client, path, waits ? known : undefined, end.signal);
        if (!leader && known === undefined) await checkElection(client, path, end.signal);
        end.signal.throwIfAborted();
      } catch (why) {
        if (end.signal.aborted || (known !== undefined && isOutage(why))) continue;
        if (known === undefined || !(why instanceof Denied)) throw why;
        if (!isDenied) console.warn(`doozer: the leader of ${path} cannot be read, and the loop keeps trying: ${why.message}`);
        [isDenied, waits] = [true, false];
        await sleep(backoff.next(), end.signal);
        continue;
      }
      isDenied = false;
      const isNew = (leader?.token ?? 0) !== known;
      if (isNew) yield leader;
      waits = isNew || !waits || !client.nodes.choice.isCheckDue(performance.now() - checkedAt);
      known = leader?.token ?? 0;
    }
  } finally {
    end.abort();
  }
}
