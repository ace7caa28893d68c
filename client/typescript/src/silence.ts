// Measures for how long a client has tried in vain to reach its cluster.

/** After this many milliseconds without an attempt, the cluster may be back unnoticed, so earlier failures no longer count. */
const longestGap = 10_000;

/** The current run of attempts without an answer. Times are by performance.now(). */
export class Silence {
  private begun = 0;
  private latestAttempt = -Infinity;

  /** Notes that a request begins an attempt at a node. */
  noteAttempt(now: number): void {
    if (now - this.latestAttempt > longestGap) this.begun = now;
    this.latestAttempt = now;
  }

  /** Notes that the cluster has answered, or that a caller has given up, which proves nothing about the cluster. */
  end(): void {
    this.latestAttempt = -Infinity;
  }

  /** Returns the milliseconds since the first attempt of the run, or 0 if there is none. */
  lengthAt(now: number): number {
    return now - this.latestAttempt > longestGap ? 0 : now - this.begun;
  }
}
