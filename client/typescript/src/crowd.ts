const longestPause = 5500; // milliseconds
const peakMemory = 30_000; // see `Crowd.renewalSpread`

/** What the cluster's hint about its many sessions changes. There, a late answer is mostly due to load. Times are milliseconds. */
export class Crowd {
  /** The latest `patience_ms`, or 0. */
  hint = 0;
  /** The latest `Doozer-Spread`, or 0. Clients without a session get it, too. */
  told = 0;
  /** The renewers whose sessions are in doubt. */
  readonly doubters = new Set<object>();

  private peak = 0; // the greatest recent `Doozer-Spread` for a renewal
  private peakUntil = 0; // when the peak is forgotten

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

  /** The time over which late requests spread their hedges. */
  get spread(): number {
    return Math.max(this.hint, this.told);
  }

  /** How much longer a request in the background waits for a handshake. */
  get extraTime(): number {
    return 2 * this.hint;
  }

  /** Whether watches leave the handshakes to renewals. */
  get holdsWatches(): boolean {
    return this.hint > 0 && this.doubters.size > 0;
  }

  /** Returns the least pause after a request in the background has failed at all nodes. */
  leastPause(): number {
    return (Math.min(this.extraTime, longestPause) * (1 + Math.random())) / 2;
  }
}

/** Returns the delay of a hedge. It leaves a tenth of the lease to save the locks. In doubt, hedges are half to all of the hint apart. */
export function hedgeDelay(hint: number, lease: number, inDoubt: boolean, jitter: number): number {
  return inDoubt ? Math.max(0, (hint * (1 + jitter)) / 2 - lease / 6) : jitter * Math.min(hint, (lease * 3) / 20);
}
