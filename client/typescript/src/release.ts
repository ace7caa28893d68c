// How long a call that releases something waits for the cluster. A program makes such calls when it exits.
import { ask } from "./ask.js";
import { DoozerError } from "./errors.js";
import { slowFactor } from "./failover.js";
import { isOutage, type Nodes } from "./nodes.js";
import type { Requester } from "./requester.js";
import { after, sleepInBackground, within } from "./time.js";
import { releaseTime, shortReleaseTime } from "./timeouts.js";

const pause = 250; // milliseconds between two rounds of attempts to delete sessions. The program can exit in this time

/** Makes an attempt within so many milliseconds. Returns whether no further one is needed. */
type Deletion = (limit: number) => Promise<boolean>;

/** Times the releases of a client. A program that exits releases many things in a row, and their limits must not add up. */
class Releases {
  private expiredAt = -Infinity; // when a release last used up a full limit
  private readonly pending = new Set<Deletion>();

  constructor(private readonly nodes: Nodes) {}

  /** The milliseconds for the next release. A cluster whose recent answers were slow gets longer. */
  private get limit(): number {
    if (performance.now() - this.expiredAt < releaseTime) return shortReleaseTime;
    return Math.max(releaseTime, slowFactor * this.nodes.choice.lateness.slowest);
  }

  /** Runs a release with its limit, and returns whether it was in time. */
  async run(release: (limit: number) => Promise<boolean>): Promise<boolean> {
    const { limit } = this;
    const isDone = await release(limit);
    if (!isDone && limit > shortReleaseTime) this.expiredAt = performance.now(); // a distant cluster misses each short limit
    return isDone;
  }

  /** Repeats a deletion in the background. All deletions pause together: otherwise one of them would always keep the program alive. */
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

/** Waits a limited time for a release that continues by itself. */
export async function awaitRelease(client: Requester, release: Promise<void>): Promise<void> {
  await releasesOf(client).run((limit) => within(release, limit));
}

/** Ends a session at the cluster. After the first attempt it returns, and repeats a failed one in the background for the client's timeout. */
export async function deleteSession(client: Requester, name: string, lease: number): Promise<void> {
  const end = performance.now() + Math.min(lease, client.timeout);
  const deletion: Deletion = async (limit) => {
    const left = end - performance.now();
    if (left <= 0) return true;
    const cut = new AbortController(); // a timeout this short would count as a failure of the node
    const timer = limit < releaseTime ? after(limit, () => cut.abort()) : undefined;
    try {
      await ask(client, "DELETE", `/v1/sessions/${name}`, {}, { timeout: Math.min(Math.max(limit, releaseTime), left), signal: cut.signal });
      return true;
    } catch (why) {
      if (cut.signal.aborted) return false;
      if (!(why instanceof DoozerError)) throw why;
      return !isOutage(why);
    } finally {
      clearTimeout(timer);
    }
  };
  await undefined; // the caller gives up the locks first
  const releases = releasesOf(client);
  if (!(await releases.run(deletion))) void releases.repeat(deletion);
}
