// Limits how long a call waits for the cluster when it releases a lock or closes a session. Programs make such calls when they exit, and an
// outage must not delay that for long.
import { ask } from "./ask.js";
import { DoozerError } from "./errors.js";
import { slowFactor } from "./failover.js";
import { asHolder, isOutage, type Nodes } from "./nodes.js";
import type { Requester } from "./requester.js";
import { after, sleepInBackground, within } from "./time.js";
import { releaseTime, shortReleaseTime } from "./timeouts.js";

const pause = 250; // milliseconds between two rounds of attempts to delete sessions. The program can exit in this time

/** Tries once to delete a session, within `limit` milliseconds. Returns true if no further attempt is needed. */
type Deletion = (limit: number) => Promise<boolean>;

/**
 * Sets the time limits for a client's releases of locks and sessions. A program that exits releases many of them in a row, so after one
 * release has timed out, the next ones get only a short limit.
 */
class Releases {
  private expiredAt = -Infinity; // when a release last timed out after the full limit
  private readonly pending = new Set<Deletion>();

  constructor(private readonly nodes: Nodes) {}

  /** The time limit of the next release, in milliseconds. It is longer if the cluster's recent answers were slow. */
  private get limit(): number {
    if (performance.now() - this.expiredAt < releaseTime) return shortReleaseTime;
    return Math.max(releaseTime, slowFactor * this.nodes.choice.lateness.slowest);
  }

  /** Calls `release` with the current time limit, and returns whether it has finished in time. */
  async run(release: (limit: number) => Promise<boolean>): Promise<boolean> {
    const { limit } = this;
    const isDone = await release(limit);
    // Missing the short limit does not count: a distant cluster always misses it, and would never get the full limit again.
    if (!isDone && limit > shortReleaseTime) this.expiredAt = performance.now();
    return isDone;
  }

  /**
   * Repeats the deletion of a session in the background until it is settled. All pending deletions pause at the same time, so that the
   * program can exit in the pause. Otherwise one of their requests would always keep it alive.
   */
  async repeat(deletion: Deletion): Promise<void> {
    const isRepeating = this.pending.size > 0;
    this.pending.add(deletion);
    if (isRepeating) return;
    while (this.pending.size > 0) {
      await sleepInBackground(pause);
      const round = [...this.pending];
      const settled = await Promise.all(round.map((attempt) => attempt(this.limit).catch(() => true)));
      for (const [i, attempt] of round.entries()) if (settled[i]) this.pending.delete(attempt);
    }
  }
}

const byNodes = new WeakMap<Nodes, Releases>();

function releasesOf({ nodes }: Requester): Releases {
  const releases = byNodes.get(nodes) ?? new Releases(nodes);
  byNodes.set(nodes, releases);
  return releases;
}

/** Waits a limited time for the release of a lock. After that, the release continues in the background. */
export async function awaitRelease(client: Requester, release: Promise<void>): Promise<void> {
  await releasesOf(client).run((limit) => within(release, limit));
}

/**
 * Deletes a session in the cluster, and returns after the first attempt. If that fails, the deletion is repeated in the background, until
 * the client's timeout or the session's lease is over.
 */
export async function deleteSession(client: Requester, name: string, lease: number): Promise<void> {
  const end = performance.now() + Math.min(lease, client.timeout);
  const deletion: Deletion = async (limit) => {
    const left = end - performance.now();
    if (left <= 0) return true;
    // A short limit aborts the request by a signal, because a timeout would count as a failure of the node.
    const cut = new AbortController();
    const timer = limit < releaseTime ? after(limit, () => cut.abort()) : undefined;
    try {
      await ask(client, "DELETE", `/v1/sessions/${name}`, {}, { headers: asHolder, timeout: Math.min(Math.max(limit, releaseTime), left), signal: cut.signal });
      return true;
    } catch (why) {
      if (cut.signal.aborted) return false;
      if (!(why instanceof DoozerError)) throw why;
      return !isOutage(why);
    } finally {
      clearTimeout(timer);
    }
  };
  await undefined; // Yield once, so that the caller marks its locks as lost before the request is sent.
  const releases = releasesOf(client);
  if (!(await releases.run(deletion))) void releases.repeat(deletion);
}
