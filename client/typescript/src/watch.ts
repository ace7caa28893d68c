import { Backoff } from "./backoff.js";
import { Unavailable } from "./errors.js";
import { rightsChangeIn, type Event, type Stream } from "./exchange.js";
import type { Requester } from "./requester.js";
import { after, sleep, within } from "./time.js";
import { beatMargin } from "./timeouts.js";
import { valueIn } from "./values.js";

/** A change of a file. `value` is undefined if the file was deleted. */
export interface Change {
  path: string;
  value?: Uint8Array;
  rev: number;
}

/** What a watch knows besides the changes. */
export interface Progress {
  /** The program keeps a copy of the files. So the watch ends with `TooLate` when its user may read other files. */
  readonly keepsCopy?: boolean;
  /** The transaction of the latest change has more of them. */
  hasMore?: boolean;
  /** The latest revision whose files or changes the program has. No node continues the watch if it was lost. */
  seen?: number;
  /** Why there may be changes that are not known yet. */
  problem?: Unavailable | undefined;
  /** The stream has sent what its node had at its beginning. That can be old, if the node is cut off. Further events are news. */
  isLive?: boolean;
  /** Is called when a node has confirmed that there are no further changes. */
  readonly confirm?: () => void;
  /** Waits before the watch connects again, in place of the usual pause. */
  readonly pause?: () => Promise<void>;
}

/** Where a watch begins: after the event with the id `last`, at the revision `rev`, or now. */
interface Start {
  rev?: number | undefined;
  last?: string | undefined;
  /** No caller waits for the watch. */
  inBackground?: boolean;
}

/** Begins a watch at a node. */
export function beginWatch(client: Requester, glob: string, start: Start, progress: Progress, signal: AbortSignal): Promise<Stream> {
  const { rev, last, inBackground = false } = start;
  const headers: Record<string, string> = last === undefined ? {} : { "Last-Event-ID": last };
  headers["Doozer-Seen"] = String(progress.seen ?? 0);
  if (progress.keepsCopy) headers["Doozer-Until"] = "rights-change";
  const query = { glob, rev: last === undefined ? rev : undefined };
  const timeout = last === undefined ? client.timeout : Math.max(client.timeout, client.nodes.roundTime);
  return client.nodes.open({ path: "/v1/watch", query, headers, timeout, repeatable: true, inBackground, signal }, Infinity);
}

const behind = new Unavailable("the node is behind the others"); // it is cut off from them

/**
 * Returns why a node may have no new revision for a beat after the event with the id `last`, or undefined if the cluster has none.
 * Without `last` it only checks that a majority answers.
 */
async function findProblem(client: Requester, glob: string, last: string | undefined, signal: AbortSignal): Promise<Unavailable | undefined> {
  try {
    const { rev } = (await (await client.ask("GET", "/v1/walk", { glob, limit: 1 }, { signal, inBackground: true })).json()) as { rev: number };
    return rev > parseInt(last ?? "") ? behind : undefined;
  } catch (why) {
    if (why instanceof Unavailable) return why;
    throw why;
  }
}

/**
 * Returns the next event, or undefined if the watch needs another stream. It leaves a silent stream only when the cluster answers
 * elsewhere. So after a pause of all nodes, the watch continues without a handshake.
 */
async function nextEvent(client: Requester, glob: string, stream: Stream, progress: Progress, signal: AbortSignal): Promise<Event | undefined> {
  const { nodes } = client;
  const next = stream.next();
  const isInTime = await new Promise<boolean>((resolve) => {
    const timer = after(stream.beat + beatMargin, () => resolve(false)); // cheaper than `within`, for each event
    void next.then(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
  if (isInTime) return next;

  const suspected = performance.now();
  progress.problem ??= new Unavailable("the node is silent");
  for (;;) {
    if (nodes.servedAt < suspected && !nodes.isSearching) {
      nodes.choice.noteFailure(stream.node);
      await Promise.race([next, findProblem(client, glob, undefined, signal)]);
    }
    const isAlone = nodes.servedAt >= suspected;
    if (await within(next, beatMargin)) return next;
    if (isAlone) return undefined;
  }
}

/** Yields the changes of a stream, and continues at another node when it fails. It leaves out nothing, and aborts `end` at its end. */
export async function* changesOf(
  client: Requester,
  glob: string,
  begun: Promise<Stream>,
  end: AbortController,
  progress: Progress = {},
): AsyncGenerator<Change, void, undefined> {
  const { signal } = end;
  let last: string | undefined; // the position after the last event, from which any node can continue
  let stream: Stream | undefined;
  let isNew = true; // the stream has sent nothing yet
  let isOutage = false; // no node could serve the latest request. A node that is cut off accepts watches, so a stream does not end that
  const backoff = new Backoff();
  try {
    stream = await begun;
    while (!signal.aborted) {
      const isLevel = progress.isLive && !progress.hasMore && !progress.problem;
      if (isLevel) client.nodes.choice.lookAround();
      const movesNearer = isLevel && stream && client.nodes.choice.isTooFar(stream.node);
      const event = movesNearer ? undefined : stream && (await nextEvent(client, glob, stream, progress, signal));
      if (event && event.get("event") !== "end") {
        const data = event.get("data");
        const hasNews = isNew || data !== undefined || event.get("id") !== last;
        last = event.get("id") ?? last;
        if (!hasNews) progress.problem = await findProblem(client, glob, last, signal);
        else if (!isOutage || !progress.keepsCopy || progress.isLive) progress.problem = undefined;
        else if (isNew) progress.problem = await findProblem(client, glob, undefined, signal);
        [isNew, isOutage] = [false, progress.problem !== undefined];
        if (progress.problem === behind) stream?.close();
        if (data === undefined) {
          if (progress.isLive && !progress.problem) progress.confirm?.();
          progress.isLive = true;
          continue;
        }
        const told = JSON.parse(data) as { path: string; rev: number; value?: string; base64?: string; more?: boolean };
        progress.hasMore = told.more === true;
        progress.seen = told.rev;
        client.seenChanges.note(told.rev, told);
        const value = valueIn(told);
        yield value === undefined ? { path: told.path, rev: told.rev } : { path: told.path, rev: told.rev, value };
        continue;
      }
      const rightsChange = rightsChangeIn(event);
      if (rightsChange) throw rightsChange;
      if (!movesNearer) progress.problem ??= new Unavailable("the connection to the node has ended");
      stream?.close(); // if the node no longer has the next change, another one can still have it
      if (!movesNearer) await (progress.pause?.() ?? sleep(backoff.next(), signal));
      stream = await beginWatch(client, glob, { last, inBackground: true }, progress, signal).catch((why) => {
        if (!(why instanceof Unavailable)) throw why;
        [progress.problem, isOutage] = [why, true];
        return undefined; // an outage
      });
      [isNew, progress.isLive] = [true, false];
    }
  } catch (why) {
    if (!signal.aborted) throw why;
  } finally {
    stream?.close();
    end.abort();
  }
}
