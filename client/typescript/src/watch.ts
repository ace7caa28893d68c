import type { Stream } from "./exchange.js";
import { Inbox } from "./inbox.js";
import { checkHeader } from "./nodes.js";
import type { Requester } from "./requester.js";
import { type Progress, Resumer } from "./resumer.js";
import type { Told } from "./sharing.js";
import { queueTime } from "./timeouts.js";
import { valueIn } from "./values.js";

/** A change of a file. `value` is undefined if the file was deleted. */
export interface Change {
  path: string;
  value?: Uint8Array;
  rev: number;
}

/** Where a watch begins: after the event with the id `last`, at the revision `rev`, or now. */
interface Start {
  rev?: number | undefined;
  last?: string | undefined;
  /** No caller waits for the watch. */
  inBackground?: boolean;
}

/** Sends a watch to a node. With `onlyCheck`, only older nodes answer with a stream. */
function request(client: Requester, glob: string, start: Start, progress: Progress, signal: AbortSignal, onlyCheck = false): Promise<Stream> {
  const { rev, last, inBackground = false } = start;
  const headers: Record<string, string> = last === undefined ? {} : { "Last-Event-ID": last };
  headers["Doozer-Seen"] = String(progress.seen ?? 0);
  if (progress.keepsCopy) headers["Doozer-Until"] = "rights-change";
  if (onlyCheck) headers[checkHeader] = "1";
  const query = { glob, rev: last === undefined ? rev : undefined };
  const timeout = last === undefined ? client.timeout : Math.max(client.timeout, client.nodes.roundTime);
  return client.nodes.open({ path: "/v1/watch", query, headers, timeout, repeatable: true, inBackground, signal, queueTime: onlyCheck ? queueTime : 0 }, Infinity);
}

function share(client: Requester, glob: string, after: string, progress: Progress, signal: AbortSignal): Inbox {
  const inbox = new Inbox({ glob: glob || "/**", after, seen: progress.seen ?? 0, until: progress.keepsCopy ? "rights-change" : undefined }, progress);
  client.sharing.add(inbox, signal);
  return inbox;
}

/** Begins a watch in the shared stream, or else in its own. Without `start.last` it first asks a node for its position, or for its error. */
export async function beginWatch(client: Requester, glob: string, start: Start, progress: Progress, signal: AbortSignal): Promise<Stream | Inbox> {
  const { isOffered } = client.sharing;
  if (isOffered && start.last !== undefined) return share(client, glob, start.last, progress, signal);

  const stream = await request(client, glob, start, progress, signal, isOffered);
  if (stream.isOfDirectory) console.warn(`doozer: ${glob} is a directory, so its watch reports no file in it: did you mean "${glob.replace(/\/$/, "")}/**"?`);
  if (stream.isOnlyChecked) return share(client, glob, stream.position, progress, signal);
  if (isOffered) client.sharing.noteRefusal();
  return stream;
}

/**
 * Yields the changes of a watch, leaves out nothing, and aborts `end` at its end. Where the shared stream cannot carry the watch, it
 * has a stream of its own, and returns when it is up to date.
 */
export async function* changesOf(
  client: Requester,
  glob: string,
  begun: Promise<Stream | Inbox>,
  end: AbortController,
  progress: Progress = {},
): AsyncGenerator<Change, void, undefined> {
  const { signal } = end;
  let last: string | undefined; // the position after the last event, from which any node can continue
  const own = new Resumer(client, { progress, signal, glob: () => glob, open: () => request(client, glob, { last, inBackground: true }, progress, signal) });
  try {
    const first = await begun;
    let inbox: Inbox | undefined;
    if (first instanceof Inbox) inbox = first;
    else own.stream = first;

    while (!signal.aborted) {
      if (inbox) {
        for (let told = await inbox.next(); told && !signal.aborted; told = await inbox.next()) yield take(client, told, progress);
        if (inbox.end) await own.pauseAfter(inbox.end);
        [last, inbox] = [inbox.spec.after, undefined];
      }
      const event = await own.next();
      const data = event?.get("data");
      last = event?.get("id") ?? last;
      if (data !== undefined) {
        yield take(client, JSON.parse(data) as Told, progress);
      } else if (last !== undefined && client.sharing.isOffered && mayReturn(own, progress)) {
        own.drop();
        inbox = share(client, glob, last, progress, signal);
      }
    }
  } catch (why) {
    if (!signal.aborted) throw why;
  } finally {
    own.drop();
    end.abort();
  }
}

/** Returns whether a watch has settled at a node that serves shared streams. */
function mayReturn({ stream, opened }: Resumer, { problem, hasMore }: Progress): boolean {
  return !!stream?.position && performance.now() - opened >= stream.beat / 2 && !problem && !hasMore;
}

/** Counts a change as received by the program. */
function take(client: Requester, told: Told, progress: Progress): Change {
  [progress.hasMore, progress.seen] = [told.more === true, told.rev];
  client.seenChanges.note(told.rev, told);
  const value = valueIn(told);
  return value === undefined ? { path: told.path, rev: told.rev } : { path: told.path, rev: told.rev, value };
}
