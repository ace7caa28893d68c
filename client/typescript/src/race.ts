// Runs a call's first attempt and its hedges, which repeat a late call at other nodes. A late attempt stays open, so a cluster that is only
// slow fails no call.
// The head of failover.ts defines the terms.
import { Attempt } from "./attempt.js";
import type { Choice } from "./choice.js";
import { NotFound, OutcomeUnknown } from "./errors.js";
import { type Failover, type Failure, Hedging, maxOpen, type Outcome, SecondLook, type Shape } from "./failover.js";
import { after } from "./time.js";
import { leastLate, shortest } from "./timeouts.js";

/** A call, as `Race` sees it: its properties, and the functions that send it. */
export interface Call<T> {
  failover: Failover;
  shape: Shape;
  canBeHedged: boolean;
  isStream: boolean;
  onUnknown: (() => void) | undefined;
  /** Sends a small read to a node, to see whether the node works. */
  probe(node: number): Promise<unknown>;
  /** Sends the call as `attempt`. For a hedge, `late` is the latest attempt that is still open. `afresh` asks for a new connection. */
  send(attempt: Attempt, late: Attempt | undefined, afresh: boolean): Promise<Outcome<T>>;
}

/** The first attempt of a call. Most calls get their answer before they are late, and so never pay for a `Race`. */
export class Opening<T> {
  readonly attempt: Attempt;
  readonly ending: Promise<Outcome<T>>;
  readonly sentAt = performance.now();

  constructor(node: number, send: (attempt: Attempt) => Promise<Outcome<T>>) {
    this.attempt = new Attempt(node);
    this.ending = send(this.attempt);
  }

  /**
   * Returns the outcome if the attempt ends promptly. Returns undefined if it throws, or after `leastLate / 2` milliseconds, which is the
   * earliest time at which `Hedging` could plan a step.
   */
  promptOutcome(): Promise<Outcome<T> | undefined> {
    return new Promise((resolve) => {
      const end = (outcome?: Outcome<T>): void => {
        clearTimeout(timer);
        resolve(outcome);
      };
      const timer = after(leastLate / 2, end);
      this.ending.then(end, () => end()); // An error is not lost here: `Race` awaits `ending` again, and throws it.
    });
  }
}

/**
 * Waits for a call's first attempt, and sends the call to further nodes while it is late. If one of these answers first, the client moves
 * to that node.
 */
export class Race<T> {
  private readonly open: Attempt[] = []; // the attempts whose outcome `run` has not handled yet, the oldest first
  private readonly ended: [Attempt, Promise<Outcome<T>>][] = []; // the attempts in `open` that have ended, with their outcomes
  private readonly hedging: Hedging;
  private readonly look = new SecondLook();
  private wake = (): void => undefined;

  constructor(
    private readonly choice: Choice,
    private readonly call: Call<T>,
    { attempt, ending, sentAt }: Opening<T>,
  ) {
    this.hedging = new Hedging(choice.lateness, choice.redials, call.shape, attempt.node, sentAt);
    this.add(attempt, ending);
  }

  /**
   * Returns the first result with its node, or undefined when all attempts have failed and the caller may try again. Throws the call's
   * error if no further attempt can change it.
   */
  async run(): Promise<{ node: number; result: T } | undefined> {
    try {
      while (this.open.length > 0) {
        const [attempt, ending] = this.ended.shift() ?? [];
        if (!attempt || !ending) {
          await this.pause(this.hedgeIfLate());
          continue;
        }
        const earlier = this.open.slice(0, this.open.indexOf(attempt));
        this.open.splice(earlier.length, 1);
        const outcome = await ending;
        if (outcome.kind === "answered") {
          this.choice.noteOvertaking(attempt.node, earlier);
          return { node: attempt.node, result: outcome.result };
        }
        this.noteFailure(attempt, outcome, earlier);
      }
      return undefined;
    } finally {
      if (this.open.length > 0) this.call.onUnknown?.();
      // With a single address, close the losers at once, so that the next call does not reuse a connection to a late node.
      for (const attempt of this.open) attempt.drop(this.call.isStream || this.choice.hasOneAddress);
      this.endSearch();
    }
  }

  private begin(node: number, afresh = false): void {
    const attempt = new Attempt(node);
    this.add(attempt, this.call.send(attempt, this.open.at(-1), afresh));
  }

  private add(attempt: Attempt, ending: Promise<Outcome<T>>): void {
    attempt.onAdmitted = () => this.wake();
    const noteEnd = (): void => {
      this.ended.push([attempt, ending]);
      this.wake();
    };
    ending.then(noteEnd, noteEnd);
    this.open.push(attempt);
  }

  private noteFailure(attempt: Attempt, failure: Failure, earlier: Attempt[]): void {
    const { status } = failure.error;
    if (failure.kind === "unknown" || failure.error instanceof OutcomeUnknown) this.call.onUnknown?.();
    try {
      if (this.call.failover.note(attempt, failure, earlier.length > 0, performance.now()) === "begin again") this.begin(attempt.node);
    } catch (why) {
      // A 4xx error such as "not found" also shows that this node answers sooner than the earlier ones.
      if (status >= 400 && status < 500) this.choice.noteOvertaking(attempt.node, earlier);
      throw why;
    }
  }

  /** Waits for `ms` milliseconds, or until an attempt ends, the client moves to another node, or another call's search ends. */
  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.choice.listeners.delete(wake);
        resolve();
      };
      const timer = ms < Infinity ? after(ms, wake) : undefined;
      this.choice.listeners.add(wake);
      this.wake = wake;
    });
  }

  /** Begins a hedge if one is due. Returns the milliseconds after which this method should be called again. */
  private hedgeIfLate(): number {
    const [{ choice, hedging, open }, { failover, canBeHedged }, now] = [this, this.call, performance.now()];
    if (!canBeHedged || failover.write?.mayResend === false || now >= failover.end - shortest) {
      this.endSearch();
      return Infinity;
    }
    // A call that is still queued for the current node needs no hedge: the calls ahead of it will search for another node.
    if (open.length === 1 && open[0]?.queue && open[0].node === choice.first && !hedging.isSearching) return Infinity;

    const view = { now, open, order: choice.orderForHedges(), spread: choice.crowd.spread, useless: failover.useless };
    const [wasSearching, step] = [hedging.isSearching, hedging.plan(view)];
    if (wasSearching && !hedging.isSearching) choice.notify();
    const isConfirmed = this.look.confirms(typeof step !== "number", now);
    if (typeof step === "number") return step;
    if (!isConfirmed) return 0;
    if (!hedging.take(step, view)) return leastLate;

    if (step.action === "probe") {
      void this.probe(step.node);
    } else {
      if (open.length >= maxOpen) open[1]?.replace();
      this.begin(step.node, step.action === "redial");
    }
    return 0;
  }

  private async probe(node: number): Promise<void> {
    if (await this.call.probe(node).catch((why) => why instanceof NotFound)) this.choice.lateness.workedAt[node] = performance.now();
  }

  private endSearch(): void {
    if (!this.hedging.isSearching) return;
    this.hedging.endSearch(performance.now());
    this.choice.notify();
  }
}
