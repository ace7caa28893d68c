// Limits the connections to a node. `fetch` reuses them, but opens another one whenever all are busy.
import { callAfter } from "./time.js";
import { connectTime, maxIdleForWrite, maxSilence, redialPause } from "./timeouts.js";

const laneWidth = 32; // requests of one kind that are under way at a node
const freeRedials = 5; // failed attempts in a row before redialPause applies

/** Admits some requests at a time, in the order of their arrival. */
export class Lane {
  /** When the node last served a request of this lane. */
  servedAt = -Infinity;

  private readonly waiting = new Set<() => void>();
  private room: number;

  constructor(private readonly width: number) {
    this.room = width;
  }

  /** Whether a request is under way, in a lane with a limit. */
  get isBusy(): boolean {
    return this.room < this.width;
  }

  /** Whether more than one is. */
  get hasSeveral(): boolean {
    return this.room < this.width - 1;
  }

  /** Is `enter` without a wait. */
  tryEnter(): boolean {
    if (this.room <= 0) return false;
    this.room--;
    return true;
  }

  /** Returns whether the request is admitted before the lane stands still for so many milliseconds. Then it has to call `leave`. */
  enter(timeout: number, signal: AbortSignal | undefined): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.tryEnter()) return resolve(true);
      if (!(timeout > 0) || signal?.aborted) return resolve(false);
      const look = (): void => {
        const left = this.servedAt + timeout - performance.now();
        if (left > 0 && !signal?.aborted && this.waiting.has(admit)) lookNow = callAfter(left, [signal], look);
        else resolve(!this.waiting.delete(admit));
      };
      const admit = (): void => lookNow();
      let lookNow = callAfter(timeout, [signal], look);
      this.waiting.add(admit);
    });
  }

  /** Makes room for the next request. */
  leave(): void {
    const admit = this.waiting.values().next().value;
    if (admit) {
      this.waiting.delete(admit);
      admit();
    } else {
      this.room++;
    }
  }
}

/** The requests of a client at one node. */
export class Pool {
  readonly requests = new Lane(laneWidth);
  /** They have their own lane, so no amount of other work costs a session. */
  readonly renewals = new Lane(laneWidth);
  /** With a limit, those that wait for a lock could keep out the one whose turn it is. */
  readonly waits = new Lane(Infinity);

  /** The milliseconds of the latest answer, other than that of a long poll. */
  latency = 0;

  private readonly turns = new Lane(1);
  private readonly renewalTurns = new Lane(1);
  private failures = 0; // in a row
  private redialAt = -Infinity;
  private answeredAt = -Infinity;
  private awaitedSince = -Infinity; // the start of the first aborted request that got no answer

  /** Whether the node has answered, but so long ago that its machine may have died since. */
  get isStale(): boolean {
    return this.answeredAt > -Infinity && performance.now() - this.answeredAt > maxIdleForWrite;
  }

  /** The milliseconds to allow for a round trip. After a failure, the network may have become slow. */
  get roundTrip(): number {
    return Math.min(this.failures > 0 ? Infinity : this.latency, connectTime / 2);
  }

  /** Sends a request after the other calls or renewals of this method, so that it can use their connection. It waits `limit` ms at most. */
  async inTurn<T>(limit: number, signal: AbortSignal | undefined, ofRenewals: boolean, send: () => Promise<T>): Promise<T> {
    const turns = ofRenewals ? this.renewalTurns : this.turns;
    const hasTurn = limit > 0 && (await turns.enter(limit, signal));
    try {
      return await send();
    } finally {
      if (hasTurn) turns.leave();
    }
  }

  /** Notes whether the node has answered an attempt. */
  noteAttempt(isAnswered: boolean): void {
    this.failures = isAnswered ? 0 : this.failures + 1;
    if (isAnswered) this.answeredAt = performance.now();
  }

  /** Notes that a caller has given up a request, and returns whether the node is silent. Short waits add up. */
  noteAborted(begun: number): boolean {
    if (this.awaitedSince <= this.answeredAt) this.awaitedSince = Math.max(begun, this.answeredAt);
    return performance.now() - this.awaitedSince >= maxSilence;
  }

  /** Returns whether a request that has failed at this node may try it again now, and counts that. */
  allowRetry(): boolean {
    const now = performance.now();
    if (this.failures >= freeRedials && now < this.redialAt) return false;
    this.redialAt = now + redialPause;
    return true;
  }
}
