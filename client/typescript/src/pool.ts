// Limits the concurrent requests to a node, and with them the connections: a transport opens another connection whenever all are busy.
// The head of failover.ts defines the terms.
import { callAfter } from "./time.js";
import { connectTime, maxIdleForWrite, maxSilence, redialPause } from "./timeouts.js";

const laneWidth = 32; // the most concurrent requests in a lane, for calls and for renewals each
const freeRedials = 5; // After this many failed attempts in a row at a node, retries there are `redialPause` apart.

/** A semaphore that admits up to `width` requests at a time, in the order of their arrival. */
export class Lane {
  /** When the node last served a request of this lane. */
  servedAt = -Infinity;

  private readonly waiting = new Set<() => void>();
  private room: number;

  constructor(private readonly width: number) {
    this.room = width;
  }

  /** Whether at least one request is under way. This is always false for a lane of unlimited width. */
  get isBusy(): boolean {
    return this.room < this.width;
  }

  /** Whether more than one request is under way. */
  get hasSeveral(): boolean {
    return this.room < this.width - 1;
  }

  /** Admits a request if there is room now, and returns whether it did. An admitted request must call `leave`. */
  tryEnter(): boolean {
    if (this.room <= 0) return false;
    this.room--;
    return true;
  }

  /**
   * Waits for room, and returns whether the request is admitted. It gives up if the signal aborts, or if the lane serves no request for
   * `timeout` milliseconds. An admitted request must call `leave`.
   */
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

  /** Ends an admitted request, and gives its place to the next one in the queue. */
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

/** A client's state for one node: the lanes that limit its requests there, and the node's recent answers and failures. */
export class Pool {
  readonly requests = new Lane(laneWidth);
  /** The lane of session renewals. It is separate, so that no amount of other requests can make a session expire. */
  readonly renewals = new Lane(laneWidth);
  /**
   * The lane of long polls and streams. It has no limit: otherwise the requests that wait for a lock could keep out the one request that
   * would get the lock.
   */
  readonly waits = new Lane(Infinity);

  /** The latency of the node's latest answer in milliseconds, not counting long polls. */
  latency = 0;

  private readonly turns = new Lane(1);
  private readonly renewalTurns = new Lane(1);
  private failures = 0; // the attempts in a row that got no answer from the node
  private redialAt = -Infinity;
  private answeredAt = -Infinity;
  private awaitedSince = -Infinity; // when the first of the requests began that callers have aborted since the node's latest answer

  /** Whether the node has answered, but so long ago that its machine may have died since. */
  get isStale(): boolean {
    return this.answeredAt > -Infinity && performance.now() - this.answeredAt > maxIdleForWrite;
  }

  /**
   * The milliseconds to allow for a round trip to the node. After a failure this is the maximum, since the network may have become slow.
   */
  get roundTrip(): number {
    return Math.min(this.failures > 0 ? Infinity : this.latency, connectTime / 2);
  }

  /**
   * Runs `send` after the earlier requests that were passed to this method have ended, so that it can reuse their connection. Renewals and
   * other requests queue separately. After `limit` milliseconds in which the queue has not admitted it, the request is sent anyway.
   */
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

  /**
   * Notes that a caller has aborted a request that began at the time `begun`. Returns whether the node has now left requests unanswered for
   * `maxSilence`. The time runs from the first such request, so that callers with short timeouts also detect a dead node.
   */
  noteAborted(begun: number): boolean {
    if (this.awaitedSince <= this.answeredAt) this.awaitedSince = Math.max(begun, this.answeredAt);
    return performance.now() - this.awaitedSince >= maxSilence;
  }

  /**
   * Returns whether a request that has failed at this node may try it again now. After many failures in a row, all requests together get
   * one retry every `redialPause` milliseconds.
   */
  allowRetry(): boolean {
    const now = performance.now();
    if (this.failures >= freeRedials && now < this.redialAt) return false;
    this.redialAt = now + redialPause;
    return true;
  }
}
