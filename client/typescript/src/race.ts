// An attempt with its hedges. A late attempt stays open, so a cluster that is only slow fails no call.
import { Attempt } from "./attempt.js";
import type { Choice } from "./choice.js";
import { OutcomeUnknown } from "./errors.js";
import type { Failover, Failure, Outcome } from "./failover.js";
import type { Kind } from "./lateness.js";
import { pauseAfterRedials } from "./redials.js";
import { after } from "./time.js";
import { leastLate, overdue, shortest } from "./timeouts.js";

const maxOpen = 3; // attempts of a call; a further hedge waits for the end of one, or replaces one at an only address

/** What a race needs of its call. */
export interface Call<T> {
  failover: Failover;
  /** Undefined if the call is never hedged. */
  kind: Kind | undefined;
  /** The milliseconds of silence that do not count, for its size and for the crowd. */
  allowance: number;
  /** The milliseconds for which a healthy node may hold back its answer to the first attempt. */
  pollTime: number;
  isStream: boolean;
  onUnknown: (() => void) | undefined;
  /** Makes an attempt. `afresh`: on a new connection. */
  send(attempt: Attempt, isHedge: boolean, afresh: boolean): Promise<Outcome<T>>;
}

/** Sends a call to a node, and to further ones while it is late. The client moves to a node that overtakes its own. */
export class Race<T> {
  private readonly open: Attempt[] = []; // the oldest first
  private readonly ended: [Attempt, Promise<Outcome<T>>][] = []; // those of them whose outcome is not counted yet
  private readonly tried: number[] = []; // the node of each attempt
  private sentAt = 0; // of the latest attempt
  private hasFollowed = false; // that costs no token, so a call does it once
  private isSearching = false;
  private wasDue = false; // a hedge, at the previous look
  private wake = (): void => undefined;

  constructor(
    private readonly choice: Choice,
    private readonly call: Call<T>,
  ) {}

  /** Returns the first result, or undefined when all attempts have failed. Throws the error of the call if that is settled. */
  async run(node: number): Promise<{ node: number; result: T } | undefined> {
    this.begin(node);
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
      // At an only address, the next call must not get a connection to a late node.
      for (const attempt of this.open) attempt.drop(this.call.isStream || this.choice.hasOneAddress);
      this.endSearch();
    }
  }

  private begin(node: number, afresh = false): void {
    const attempt = new Attempt(node, () => this.wake());
    const ending = this.call.send(attempt, this.open.length > 0, afresh);
    this.sentAt = performance.now();
    const noteEnd = (): void => {
      this.ended.push([attempt, ending]);
      this.wake();
    };
    ending.then(noteEnd, noteEnd);
    this.open.push(attempt);
    this.tried.push(node);
  }

  private isOpenAt(node: number): boolean {
    return this.open.some((attempt) => attempt.node === node);
  }

  private noteFailure(attempt: Attempt, failure: Failure, earlier: Attempt[]): void {
    const { status } = failure.error;
    if (failure.kind === "unknown" || failure.error instanceof OutcomeUnknown) this.call.onUnknown?.();
    try {
      if (this.call.failover.note(attempt, failure, earlier.length > 0, performance.now()) === "begin again") this.begin(attempt.node);
    } catch (why) {
      if (status >= 400 && status < 500) this.choice.noteOvertaking(attempt.node, earlier); // "not found" is a result, too
      throw why;
    }
    if (this.open.length === 1 && this.tried.length >= maxOpen) this.endSearch(); // the refusals may be about this call alone
  }

  /** Waits for so many milliseconds, the end of an attempt, a move of the client, or the end of another call's search. */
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

  /** Begins a hedge if one is due. Returns the milliseconds until the next look. */
  private hedgeIfLate(): number {
    const { node, wait } = this.planHedge();
    const isDue = node !== undefined && wait <= 0;
    this.wasDue = isDue && !this.wasDue;
    if (!isDue) return wait;
    if (this.wasDue) return 0; // timers run before I/O, so a program that was busy may have an unread answer

    if (this.choice.hasOneAddress) return this.redial(node);
    if (!this.isSearching && !this.follows(node)) {
      this.choice.lateness.beginSearch(performance.now());
      this.isSearching = true;
    }
    this.begin(node);
    return 0;
  }

  /** Is `hedgeIfLate` at an only address. A call first tries the connection that another one has found. */
  private redial(node: number): number {
    const follows = !this.hasFollowed && this.choice.redials.helpedAt > this.sentAt;
    this.hasFollowed ||= follows;
    if (!follows && !this.choice.takeRedial()) return leastLate;
    if (this.open.length >= maxOpen) this.open[1]?.replace();
    this.begin(node, !follows);
    return 0;
  }

  /** Returns whether the client has moved to a node during the race. A hedge there needs no search. */
  private follows(node: number): boolean {
    return node === this.choice.first && !this.tried.includes(node);
  }

  /** Returns the milliseconds until the next hedge may be due, and its node if the call is late. */
  private planHedge(): { node?: number; wait: number } {
    const [{ failover, kind, allowance, pollTime }, { lateness, hasOneAddress, isQuick }, now] = [this.call, this.choice, performance.now()];
    if (!kind || failover.write?.mayResend === false || now >= failover.end - shortest) {
      this.endSearch();
      return { wait: Infinity };
    }
    if (this.tried.length === 1 && this.open[0]?.queue && this.isOpenAt(this.choice.first)) return { wait: Infinity }; // the calls ahead of it search
    const isDownloading = this.open.some((attempt) => attempt.isAnswered); // a hedge would take half of a narrow link
    const limit = Math.max(lateness.limitFor(kind), (hasOneAddress && !isQuick) || isDownloading ? overdue : 0) + allowance;
    const silence = Math.min(...this.open.map((attempt) => attempt.silence)) - (this.tried.length === 1 ? pollTime : 0);
    if (silence < limit) return { wait: lateness.hasSample ? limit - silence : leastLate }; // the first sample lowers the limit
    if (hasOneAddress) return { node: this.choice.first, wait: this.sentAt + pauseAfterRedials(this.tried.length - 1, limit) - now };

    const free = this.choice.orderForHedges().filter((node) => !this.isOpenAt(node) && !failover.tooLate.has(node));
    const node = free.find((other) => !this.tried.includes(other)) ?? free[0];
    if (node === undefined || this.open.length >= maxOpen) return { wait: Infinity };
    if (this.follows(node)) return { node, wait: 0 };
    const turn = this.isSearching ? 0 : lateness.waitForSearch(silence - allowance, now);
    return { node, wait: Math.max(limit * 2 ** (this.tried.length - 1) - silence, turn) };
  }

  private endSearch(): void {
    if (!this.isSearching) return;
    this.isSearching = false;
    this.choice.lateness.endSearch(performance.now());
    this.choice.notify();
  }
}
