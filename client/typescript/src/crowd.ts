const longestPause = 5500; // the upper bound of `Crowd.leastPause`, in milliseconds
const peakMemory = 30_000; // for how many milliseconds `Crowd.renewalSpread` remembers the greatest spread

/**
 * The delays that a cluster with many clients asks for. In such a crowd, a late answer is mostly due to load, so each client waits longer
 * before it opens further connections. All times are milliseconds. The head of failover.ts defines the terms.
 */
export class Crowd {
  /** The `patience_ms` in the latest answer to a session, or 0. Nodes send it if the cluster has many sessions. */
  hint = 0;
  /** The header `Doozer-Spread` of the latest answer, or 0. Unlike `hint`, it also reaches clients without a session. */
  told = 0;
  /** The `Renewer` of each session of this client that is in doubt, because its renewals are overdue. */
  readonly doubters = new Set<object>();

  private peak = 0; // the greatest `Doozer-Spread` in the recent answers to renewals
  private peakUntil = 0; // the time at which `peak` is forgotten, by performance.now()

  /** Notes the header `Doozer-Spread`, or 0 if an answer has none. */
  noteSpread(told: number, isRenewal: boolean): void {
    this.told = told;
    if (isRenewal && (told >= this.peak || performance.now() >= this.peakUntil)) [this.peak, this.peakUntil] = [told, performance.now() + peakMemory];
  }

  /**
   * The greatest spread in the recent answers to renewals. It is 0 for a client without a session. The latest answer is not enough:
   * a node that shuts down or has just started has few clients, although the whole fleet is moving.
   */
  get renewalSpread(): number {
    return performance.now() < this.peakUntil ? this.peak : 0;
  }

  /** The spread: the period over which the clients of a busy node should spread their hedges and reconnects. */
  get spread(): number {
    return Math.max(this.hint, this.told);
  }

  /** The milliseconds by which a request in the background waits longer for a handshake or an answer, in a cluster with many sessions. */
  get extraTime(): number {
    return 2 * this.hint;
  }

  /**
   * Whether watches postpone their reconnects. They do so while a session is in doubt in a cluster with many sessions, so that the nodes
   * spend their CPU on the handshakes of renewals.
   */
  get holdsWatches(): boolean {
    return this.hint > 0 && this.doubters.size > 0;
  }

  /** Returns the minimum pause after a request in the background has failed at all nodes. It is 0 unless the cluster has many sessions. */
  leastPause(): number {
    return (Math.min(this.extraTime, longestPause) * (1 + Math.random())) / 2;
  }
}

/**
 * Returns the milliseconds by which a session delays the hedge of a late renewal, given the cluster's `patience_ms` as `hint`. `jitter` is
 * a random number from 0 to 1. The delay leaves at least a tenth of the lease before the session would give up its locks. Once the session
 * is in doubt, the delay puts half to all of `hint` between two hedges.
 */
export function hedgeDelay(hint: number, lease: number, inDoubt: boolean, jitter: number): number {
  return inDoubt ? Math.max(0, (hint * (1 + jitter)) / 2 - lease / 6) : jitter * Math.min(hint, (lease * 3) / 20);
}
