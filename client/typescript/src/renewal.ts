// When and where a session is renewed. testdata/renewal.json tests the rule for all languages.
import { Attempt } from "./attempt.js";
import { pauseAfterRound } from "./backoff.js";
import type { Choice } from "./choice.js";
import { type Crowd, hedgeDelay } from "./crowd.js";
import { pauseAfterRedials, pauseWithinLease, SecondLook } from "./failover.js";
import type { Request } from "./nodes.js";
import { after, Stopwatch } from "./time.js";
import { clockCheck, leastLate, longestAttempt, overdue, queueTime, renewalGrid } from "./timeouts.js";

const balanced = 3; // open renewals at an only address, which may be a load balancer. A further one needs a redial, and replaces an old one

/** What a session does next. To hedge is to ask a further node. */
export interface RenewalStep {
  action: "wait" | "send" | "hedge" | "give up locks";
  /** Until the step would change. */
  wait: number;
}

/** `age` is the time since the last answered renewal was sent. `open` says how long each later one has been open. */
export function nextRenewalStep(age: number, lease: number, open: number[], inDoubt: boolean): RenewalStep {
  const left = (lease * 4) / 5 - age;
  if (left <= 0 && !inDoubt) return { action: "give up locks", wait: 0 };
  const wait = open.length > 0 ? Math.max((lease * 11) / 20 - age, lease / 6 - Math.min(...open)) : lease / 3 - age;
  if (wait <= 0) return { action: open.length > 0 ? "hedge" : "send", wait: 0 };
  return { action: "wait", wait: inDoubt ? wait : Math.min(wait, left) };
}

/**
 * Returns the time until a session loses its locks, or else until its lease ends. The result is Infinity while a renewal is not urgent.
 * A session that survives a doubt is urgent only in doubt. An overloaded cluster waits for it, and handshakes would only add to the load.
 */
function timeToDeadline(age: number, lease: number, survivesDoubt: boolean): number {
  const [start, end] = survivesDoubt ? [(lease * 4) / 5, lease] : [0, (lease * 4) / 5];
  return start <= age && age < end ? end - age : Infinity;
}

/** Shortens the wait for a renewal, so that it ends on `renewalGrid`. The result can be negative. `date` is the time of day. */
export function alignWait(wait: number, date: number, lease: number): number {
  return lease < 10 * renewalGrid ? wait : wait - ((date + wait) % renewalGrid); // a short lease would be renewed much more often
}

/** Where and how a renewal is sent. */
export type Route = Pick<Request, "node" | "attempt" | "afresh" | "lateSince" | "isEarly" | "isUrgent" | "queueTime" | "signal">;

/** What a renewer needs of its session. Times are milliseconds. */
export interface Renewable {
  ended: AbortSignal;
  /** Looks at the clock, which gives up the locks if that is due. `patience` is the cluster's hint about its crowd. */
  look(): { age: number; lease: number; patience: number; inDoubt: boolean; survivesDoubt: boolean };
  /** Is called at least once in `clockCheck`, so the session needs no timer of its own. */
  tend(): void;
  /** Sends a renewal to a node, and counts its answer. */
  send(timeout: number, route: Route): Promise<unknown>;
}

/** A renewal without an answer. An early one is a hedge by the rule for all late requests, before the lease calls for one. */
interface Renewal {
  node: number;
  attempt: Attempt;
  begun: Stopwatch;
  stop: AbortController;
  isEarly: boolean;
}

/** Renews a session. A late renewal stays open, because it can still count, and a new one would cost its node a handshake. */
export class Renewer {
  private readonly open: Renewal[] = []; // the oldest first
  private readonly failed = new Set<number>(); // the nodes of this round
  private rounds = 0; // that have failed in a row
  private resume = 0; // when the next round may begin, by performance.now()
  private hedges = 0; // of the latest renewal
  private sentAt = 0; // when the latest renewal began, also if it has failed since
  private timeLeft = Infinity; // from `timeToDeadline`, as of the latest step
  private jitter = 0; // the part of the spread by which the next hedge is delayed
  private unhedged: Attempt | undefined; // the open renewal that may get an early hedge
  private look = new SecondLook(); // at the latest renewal
  private spare: AbortController | undefined; // of an answered renewal; a new signal is costly in Node.js
  private endWait = (): void => undefined;

  constructor(
    private readonly session: Renewable,
    private readonly choice: Choice,
    private readonly crowd: Crowd,
  ) {}

  /** Renews the session until it ends. Its timer also changes the session's state in time, whatever the renewals wait for. */
  async run(): Promise<void> {
    const lookAgain = () => this.unhedged && this.wake(); // a late renewal follows a move at once, and before the calls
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

  /** Takes the next step now. The session calls this when its state or its lease changes. */
  wake(): void {
    this.endWait();
  }

  /** Does what is due, and returns the time until the next step. */
  private step({ age, lease, patience, inDoubt, survivesDoubt }: ReturnType<Renewable["look"]>): number {
    this.timeLeft = timeToDeadline(age, lease, survivesDoubt);
    const open = this.open.flatMap(({ begun, isEarly }) => (isEarly ? [] : begun.elapsed)).filter((took) => took < age); // so no early one delays a step
    if (inDoubt) this.crowd.doubters.add(this);
    else this.crowd.doubters.delete(this);
    const delay = open.length === 0 ? 0 : hedgeDelay(patience, lease, inDoubt, this.jitter);
    const delayed = open.map((took) => took - delay);
    let { action, wait } = nextRenewalStep(age - delay, lease, delayed, inDoubt);
    if (action === "wait" && open.length === 0 && this.crowd.spread === 0) { // a crowd keeps its nodes awake, and would come in large bursts
      wait = alignWait(wait, Date.now(), lease) + 1; // a timer can fire a millisecond early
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

  /** The time that the size of the fleet adds before the next hedge, as for any late call. */
  private get crowdDelay(): number {
    return (0.5 + this.jitter) * this.crowd.spread;
  }

  /** Is `hedgeIfLate` at an only address. The pauses are those of any late call, unless the lease is too short. `delay` is from `hedgeDelay`. */
  private redialIfLate(lease: number, delay: number): number {
    const [open, { lateness, redials }] = [this.awaited(), this.choice];
    const latest = open.at(-1);
    if (!latest || !redials.node) return Infinity;
    const silence = Math.min(latest.attempt.silence, performance.now() - this.sentAt);
    const limit = this.hedges > 0 ? lateness.urgentLimit : lateness.redialLimitFor("write", performance.now()); // after a hedge, little of the lease may be left
    const pause = pauseAfterRedials(this.hedges, limit) + this.crowdDelay;
    let longest = pauseWithinLease(this.timeLeft + silence, limit);
    if (this.hedges === 0) longest += delay;
    else if (open.slice(1).some(({ attempt }) => attempt.dialSteps > 1)) longest *= 2; // a node that completes a handshake is probably only busy
    const wait = Math.min(pause, longest) - silence;
    const cannotWait = this.hedges > 0 && silence >= longest + leastLate; // a busy program would postpone its hedges beyond the deadline
    return cannotWait || this.look.confirms(wait <= 0, performance.now()) ? this.redial(lease, "early hedge") : wait;
  }

  /** Renews on a new connection, if that is allowed. Returns the time until the next look. */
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
   * Gives up hedges until `most` renewals are open, the early ones first. The first attempt stays. On a busy machine a handshake takes
   * longer than several pauses. So each hedge gets the time `overdue`.
   */
  private closeSurplus(most: number): void {
    for (let open = this.awaited(); open.length > most; open = this.awaited()) {
      const oldest = open.slice(1).find(({ isEarly }) => isEarly) ?? open[1];
      if (!oldest || oldest.begun.elapsed < overdue) return;
      oldest.attempt.drop(true);
      oldest.stop.abort();
    }
  }

  /** Hedges a renewal as soon as any other write. Returns the time until the next look. */
  private hedgeIfLate(lease: number): number {
    const [{ lateness }, now] = [this.choice, performance.now()];
    const node = this.findFreeNode(this.choice.orderForHedges());
    if (!this.unhedged || node === undefined || node === this.unhedged.node) return Infinity;
    const [{ silence }, needsSearch] = [this.unhedged, node !== this.choice.first];
    const wait = Math.max(lateness.limitFor("write") + this.crowdDelay - silence, needsSearch ? lateness.waitForSearch(silence, now, this.unhedged.node) : 0);
    if (!this.look.confirms(wait <= 0, now)) return wait;

    if (needsSearch) {
      lateness.beginSearch(now);
      lateness.endSearch(now); // it asks no further node, so other requests must not wait for its answer
    }
    void this.send(node, lease, "early hedge");
    return 0;
  }

  /** Returns the first node that has no open renewal, and has not failed in this round. */
  private findFreeNode(order: number[]): number | undefined {
    return order.find((node) => (order.length === 1 || !this.open.some((renewal) => renewal.node === node)) && !this.failed.has(node));
  }

  /** Frees the places of the renewals that can no longer count. Behind a load balancer they do not mark a silent node. */
  private abortUseless(): void {
    const { age } = this.session.look();
    for (const { begun, stop } of this.open) if (begun.elapsed > age) stop.abort();
  }

  /** Renews at one node. Requests move there if its answer overtakes that of their own. */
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
      const wait = isHedge ? 0 : Math.min(lease / 20, queueTime); // it is sent a sixth of the lease before its hedge at the latest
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
      if (!renewal.stop.signal.aborted && !renewal.isEarly) this.failed.add(node); // the session has the error
    }
    if (this.unhedged === attempt) this.unhedged = undefined;
    this.open.splice(this.open.indexOf(renewal), 1);
    this.wake();
  }
}
