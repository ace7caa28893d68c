// Decides when and at which node a session is renewed. client/testdata/renewal.json tests the rule for all languages. The head of
// failover.ts defines the terms.
import { Attempt } from "./attempt.js";
import { pauseAfterRound } from "./backoff.js";
import type { Choice } from "./choice.js";
import { type Crowd, hedgeDelay } from "./crowd.js";
import { pauseAfterRedials, pauseWithinLease, SecondLook } from "./failover.js";
import type { Request } from "./nodes.js";
import { after, Stopwatch } from "./time.js";
import { clockCheck, leastLate, longestAttempt, overdue, queueTime, renewalGrid } from "./timeouts.js";

/**
 * The most open renewals of a session if the client has a single address, which may be a load balancer. A further renewal needs a token of
 * `Redials`, and replaces an old one.
 */
const balanced = 3;

/** What a session does next. "hedge" sends a further renewal to another node, while the late one stays open. */
export interface RenewalStep {
  action: "wait" | "send" | "hedge" | "give up locks";
  /** For the action "wait": the milliseconds until another action is due. */
  wait: number;
}

/**
 * Returns what a session does next. `age` is the time since the last successful renewal was sent. `open` has the age of each later renewal
 * that still waits for its answer. All times are milliseconds.
 */
export function nextRenewalStep(age: number, lease: number, open: number[], inDoubt: boolean): RenewalStep {
  const left = (lease * 4) / 5 - age;
  if (left <= 0 && !inDoubt) return { action: "give up locks", wait: 0 };
  const wait = open.length > 0 ? Math.max((lease * 11) / 20 - age, lease / 6 - Math.min(...open)) : lease / 3 - age;
  if (wait <= 0) return { action: open.length > 0 ? "hedge" : "send", wait: 0 };
  return { action: "wait", wait: inDoubt ? wait : Math.min(wait, left) };
}

/**
 * Returns the milliseconds until a session's next deadline, or Infinity while its renewal is not urgent.
 *
 * For most sessions, the deadline is at four fifths of the lease, when they give up their locks. A persistent session without locks has
 * `survivesDoubt` set. Its deadline is the end of the lease, and it is urgent only in the last fifth: an overloaded cluster waits for such
 * a session, and earlier handshakes would only add to the load.
 */
function timeToDeadline(age: number, lease: number, survivesDoubt: boolean): number {
  const [start, end] = survivesDoubt ? [(lease * 4) / 5, lease] : [0, (lease * 4) / 5];
  return start <= age && age < end ? end - age : Infinity;
}

/**
 * Shortens the wait for a renewal, so that it ends at a multiple of `renewalGrid` on the wall clock. The renewals of many clients then wake
 * a node together. `date` is `Date.now()`. The result can be negative.
 */
export function alignWait(wait: number, date: number, lease: number): number {
  // A short lease is not aligned, because it would then be renewed much more often.
  return lease < 10 * renewalGrid ? wait : wait - ((date + wait) % renewalGrid);
}

/** The options of a request that say to which node, and on which connection, a renewal is sent. */
export type Route = Pick<Request, "node" | "attempt" | "afresh" | "lateSince" | "isEarly" | "isUrgent" | "queueTime" | "signal">;

/** The part of a session that its `Renewer` uses. Times are milliseconds. */
export interface Renewable {
  ended: AbortSignal;
  /**
   * Returns the session's current state. If the renewals are overdue, the session first gives up its locks. `age` is the time since the
   * last successful renewal was sent, and `patience` is the cluster's `patience_ms`.
   */
  look(): { age: number; lease: number; patience: number; inDoubt: boolean; survivesDoubt: boolean };
  /**
   * Does the session's periodic work. The renewer calls it at least every `clockCheck` milliseconds, so the session needs no timer of its
   * own.
   */
  tend(): void;
  /** Sends a renewal to a node, and updates the session's lease from the answer. */
  send(timeout: number, route: Route): Promise<unknown>;
}

/**
 * A renewal that waits for its answer. `isEarly` marks an early hedge, which is sent as soon as the renewal before it is late like any
 * other write. An ordinary hedge is sent only when the lease demands it.
 */
interface Renewal {
  node: number;
  attempt: Attempt;
  begun: Stopwatch;
  stop: AbortController;
  isEarly: boolean;
}

/**
 * Renews a session. A late renewal stays open, because its answer can still extend the lease, and a new connection would cost its node a
 * handshake.
 */
export class Renewer {
  private readonly open: Renewal[] = []; // the renewals that wait for an answer, the oldest first
  private readonly failed = new Set<number>(); // the nodes at which a renewal has failed in the current round through all nodes
  private rounds = 0; // the rounds in a row in which no node has renewed the session
  private resume = 0; // when the next round through the nodes may begin, by performance.now()
  private hedges = 0; // the number of hedges since the latest renewal that was not a hedge
  private sentAt = 0; // when the latest renewal or hedge was sent, even if it has failed since
  private timeLeft = Infinity; // the result of `timeToDeadline` at the latest step
  private jitter = 0; // a random number from 0 to 1 that scales the delay of the next hedge
  private unhedged: Attempt | undefined; // the latest renewal, if it is not a hedge and still waits for its answer
  private look = new SecondLook(); // postpones the hedge of the latest renewal while the program is busy
  /** The unused controller of an answered renewal. The next renewal reuses it, because a new signal is costly in Node.js. */
  private spare: AbortController | undefined;
  private endWait = (): void => undefined;

  constructor(
    private readonly session: Renewable,
    private readonly choice: Choice,
    private readonly crowd: Crowd,
  ) {}

  /** Renews the session until it ends. The loop also wakes when the session must give up its locks, even while renewals hang. */
  async run(): Promise<void> {
    // When the client moves to another node, a late renewal follows at once, ahead of the ordinary calls.
    const lookAgain = () => this.unhedged && this.wake();
    this.choice.listeners.add(lookAgain);
    while (!this.session.ended.aborted) {
      const woken = new Promise<void>((resolve) => (this.endWait = resolve));
      const seen = this.session.look();
      const left = seen.inDoubt ? Infinity : (seen.lease * 4) / 5 - seen.age;
      const timer = after(Math.min(this.step(seen), left, clockCheck), this.endWait);
      await woken;
      clearTimeout(timer);
      this.session.tend();
    }
    this.choice.listeners.delete(lookAgain);
    this.crowd.doubters.delete(this);
    for (const { stop } of this.open) stop.abort(this.session.ended.reason);
  }

  /** Makes the renewer reconsider its next step now. The session calls this when its state or its lease changes. */
  wake(): void {
    this.endWait();
  }

  /** Sends a renewal or a hedge if one is due, and returns the milliseconds until the next step. */
  private step({ age, lease, patience, inDoubt, survivesDoubt }: ReturnType<Renewable["look"]>): number {
    this.timeLeft = timeToDeadline(age, lease, survivesDoubt);
    // Early hedges are left out, so that they do not postpone the hedges that the lease demands. So are renewals from before the last
    // successful one.
    const open = this.open.flatMap(({ begun, isEarly }) => (isEarly ? [] : begun.elapsed)).filter((took) => took < age);
    if (inDoubt) this.crowd.doubters.add(this);
    else this.crowd.doubters.delete(this);
    const delay = open.length === 0 ? 0 : hedgeDelay(patience, lease, inDoubt, this.jitter);
    const delayed = open.map((took) => took - delay);
    let { action, wait } = nextRenewalStep(age - delay, lease, delayed, inDoubt);
    // With many clients, renewals are not aligned: the nodes are awake anyway, and would get the renewals in large bursts.
    if (action === "wait" && open.length === 0 && this.crowd.spread === 0) {
      wait = alignWait(wait, Date.now(), lease) + 1; // The extra millisecond allows for a timer that fires early.
      if (wait <= 1) action = "send";
    }
    if (action === "give up locks" || this.session.ended.aborted) return wait;
    if (this.choice.hasOneAddress) this.closeSurplus(balanced);
    if (action === "wait") return Math.min(wait, this.choice.hasOneAddress ? this.redialIfLate(lease, delay) : this.hedgeIfLate(lease));
    const now = performance.now();
    if (now < this.resume) return this.resume - now;
    if (this.choice.hasOneAddress && this.open.length >= balanced) return this.redial(lease, action);

    const node = this.findFreeNode(this.choice.order());
    if (node === undefined) {
      this.failed.clear();
      this.resume = now + Math.min(pauseAfterRound(this.rounds++, true), lease / (inDoubt ? 3 : 24));
    } else {
      void this.send(node, lease, action);
    }
    return 0;
  }

  private get isUrgent(): boolean {
    return this.timeLeft < Infinity;
  }

  /**
   * The random milliseconds by which a busy node's spread delays the next hedge, as for any late call. A node that hands over its clients
   * announces an ever smaller spread, just when the handshakes of their moves make renewals late.
   */
  private get crowdDelay(): number {
    return (0.5 + this.jitter) * Math.max(this.crowd.spread, this.choice.isInHandOver ? this.crowd.renewalSpread : 0);
  }

  /**
   * For a client with a single address: repeats a late renewal on a new connection. Returns the milliseconds until the next check. The
   * pauses are those of any late call, but shorter if the lease would otherwise run out. `delay` is the result of `hedgeDelay`.
   */
  private redialIfLate(lease: number, delay: number): number {
    const [open, { lateness, redials }] = [this.awaited(), this.choice];
    const latest = open.at(-1);
    if (!latest || !redials.node) return Infinity;
    const silence = Math.min(latest.attempt.silence, performance.now() - this.sentAt);
    // After the first hedge, little of the lease may be left, so the limit is tighter.
    const limit = this.hedges > 0 ? lateness.urgentLimit : lateness.redialLimitFor("write", performance.now());
    const pause = pauseAfterRedials(this.hedges, limit) + this.crowdDelay;
    let longest = pauseWithinLease(this.timeLeft + silence, limit);
    if (this.hedges === 0) longest += delay;
    // Wait longer if a hedge has completed its TLS handshake: that node is probably only busy.
    else if (open.slice(1).some(({ attempt }) => attempt.dialSteps > 1)) longest *= 2;
    const wait = Math.min(pause, longest) - silence;
    // An overdue hedge skips `SecondLook`, with which a busy program would postpone it beyond the deadline.
    const cannotWait = this.hedges > 0 && silence >= longest + leastLate;
    return cannotWait || this.look.confirms(wait <= 0, performance.now()) ? this.redial(lease, "early hedge") : wait;
  }

  /** Sends a renewal on a new connection, if the limit on redials allows that. Returns the milliseconds until the next check. */
  private redial(lease: number, action: "send" | "hedge" | "early hedge"): number {
    const isFree = action !== "early hedge" && this.awaited().filter(({ isEarly }) => !isEarly).length < balanced;
    if (!isFree && !this.choice.takeRedial(true, this.isUrgent)) return this.isUrgent ? leastLate / 4 : leastLate;
    this.closeSurplus(balanced - 1);
    void this.send(this.choice.first, lease, action);
    return 0;
  }

  /** Returns the open renewals that have not been given up. */
  private awaited(): Renewal[] {
    return this.open.filter(({ stop, attempt }) => !stop.signal.aborted && !attempt.isDropped);
  }

  /**
   * Gives up hedges until at most `most` renewals are open, early hedges first. The oldest renewal always stays open. So does a hedge that
   * is younger than `overdue`, because on a busy machine a handshake takes longer than several pauses between hedges.
   */
  private closeSurplus(most: number): void {
    for (let open = this.awaited(); open.length > most; open = this.awaited()) {
      const oldest = open.slice(1).find(({ isEarly }) => isEarly) ?? open[1];
      if (!oldest || oldest.begun.elapsed < overdue) return;
      oldest.attempt.drop(true);
      oldest.stop.abort();
    }
  }

  /**
   * For a client with several addresses: sends an early hedge to another node, once the renewal is late by the limit for any write. Returns
   * the milliseconds until the next check.
   */
  private hedgeIfLate(lease: number): number {
    const [{ lateness }, now] = [this.choice, performance.now()];
    const node = this.findFreeNode(this.choice.orderForHedges());
    if (!this.unhedged || node === undefined || node === this.unhedged.node) return Infinity;
    const [{ silence }, needsSearch] = [this.unhedged, node !== this.choice.first];
    const wait = Math.max(lateness.limitFor("write") + this.crowdDelay - silence, needsSearch ? lateness.waitForSearch(silence, now, this.unhedged.node) : 0);
    if (!this.look.confirms(wait <= 0, now)) return wait;

    if (needsSearch) {
      lateness.beginSearch(now);
      // The search ends at once: the renewal asks only this one node, so other requests must not wait for its answer.
      lateness.endSearch(now);
    }
    void this.send(node, lease, "early hedge");
    return 0;
  }

  /** Returns the first node that has no open renewal, and has not failed in this round. */
  private findFreeNode(order: number[]): number | undefined {
    return order.find((node) => (order.length === 1 || !this.open.some((renewal) => renewal.node === node)) && !this.failed.has(node));
  }

  /**
   * Aborts the open renewals that are older than the last successful one, since they can no longer extend the lease. This is only for a
   * single address. With several addresses, an open renewal keeps further ones away from its silent node.
   */
  private abortUseless(): void {
    const { age } = this.session.look();
    for (const { begun, stop } of this.open) if (begun.elapsed > age) stop.abort();
  }

  /**
   * Sends a renewal to one node. The client moves to that node if its current node has failed, or still owes the answer to an earlier
   * renewal.
   */
  private async send(node: number, lease: number, action: "send" | "hedge" | "early hedge"): Promise<void> {
    const [attempt, isHedge] = [new Attempt(node), action !== "send"];
    const renewal = { node, attempt, begun: new Stopwatch(), stop: this.spare ?? new AbortController(), isEarly: action === "early hedge" };
    this.spare = undefined;
    this.unhedged = isHedge ? undefined : attempt;
    this.look = new SecondLook();
    [this.jitter, this.sentAt] = [Math.random(), performance.now()];
    this.hedges = isHedge ? this.hedges + 1 : 0;
    const [isBalanced, lateSince] = [this.choice.hasOneAddress, this.open.at(-1)?.attempt.silentSince];
    this.open.push(renewal);
    this.wake();
    try {
      // A renewal that is not a hedge may wait briefly for another session's connection. It is still sent at least a sixth of the lease
      // before its hedge is due.
      const wait = isHedge ? 0 : Math.min(lease / 20, queueTime);
      const route = { node, attempt, afresh: isHedge && isBalanced, lateSince, isEarly: renewal.isEarly, queueTime: wait, signal: renewal.stop.signal };
      await this.session.send(Math.max(lease, longestAttempt), { isUrgent: this.isUrgent, ...route });
      if (isBalanced) this.abortUseless();
      const overtaken = this.open.slice(0, this.open.indexOf(renewal));
      if (renewal.isEarly) this.choice.noteOvertaking(node, overtaken);
      if (this.failed.has(this.choice.first) || overtaken.some((earlier) => earlier.node === this.choice.first)) this.choice.beginWith(node);
      for (const other of this.open) if (other.isEarly && other !== renewal) other.attempt.drop();
      this.failed.clear();
      [this.rounds, this.resume] = [0, 0];
      this.choice.lookAround();
      if (!renewal.stop.signal.aborted) this.spare = renewal.stop;
    } catch {
      // The error is not needed here, because `session.send` has recorded it.
      if (!renewal.stop.signal.aborted && !renewal.isEarly) this.failed.add(node);
    }
    if (this.unhedged === attempt) this.unhedged = undefined;
    this.open.splice(this.open.indexOf(renewal), 1);
    this.wake();
  }
}
