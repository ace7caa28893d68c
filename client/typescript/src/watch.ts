import { type Event, isAsk, type Stream } from "./exchange.js";
import { Inbox } from "./inbox.js";
import type { InstanceFields } from "./instance_fields.js";
import type { Request } from "./nodes.js";
import { attachReporters, entryFor } from "./reports.js";
import type { Requester } from "./requester.js";
import { type Progress, Resumer } from "./resumer.js";
import { queryOf, type Selection } from "./selection.js";
import { type Told, untilRightsChange } from "./sharing.js";
import { after, sleep, within } from "./time.js";
import { aloneTime, batchTime, longestBeat } from "./timeouts.js";
import { valueIn } from "./values.js";

const turn = 10; // milliseconds after which a busy reader lets other work run, such as the loss of a lock

/** A change of a file. `value` is undefined if the file was deleted. */
export interface Change {
  path: string;
  value?: Uint8Array;
  rev: number;
}

/** A change that has the fields of an instance if its watch has asked for them. */
export interface InstanceChange extends Change {
  instance?: InstanceFields;
}

/** Where a watch begins: after the event with the id `last`, at the revision `rev`, or now. */
interface Start {
  rev?: number | undefined;
  last?: string | undefined;
  /** A node has just served the files at this position. So it would hardly refuse the watch. */
  hasRead?: boolean;
  /** No caller waits for the watch. */
  inBackground?: boolean;
  /** The program may close the watch soon. So it begins with a stream of its own, and does not wait for the shared one to reopen. */
  mayBeShort?: boolean;
}

/** A stream for one watch, and its successors. */
class OwnStream {
  readonly resumer: Resumer;
  /** The next event, from when the reader begins to wait for it until it takes it. */
  pending: Promise<Event | undefined> | undefined;

  private readonly end = new AbortController();

  constructor(client: Requester, glob: string, progress: Progress, open: (signal: AbortSignal) => Promise<Stream>) {
    const { signal } = this.end;
    this.resumer = new Resumer(client, { progress, signal, glob: () => glob, open: () => open(signal) });
  }

  close(): void {
    this.end.abort();
    this.resumer.drop();
  }
}

/**
 * Delivers the changes of some files, and leaves out nothing. It reads its inbox in the shared stream if it has one, and else its own
 * stream. While it joins the shared stream, it keeps its own one as a spare: the node may no longer have the history after `last`.
 */
export class Watch {
  private inbox: Inbox | undefined;
  private own: OwnStream | undefined;
  private last: string | undefined; // the position after which the own stream continues, at any node
  private joinTimer: ReturnType<typeof after> | undefined;
  private wake = (): void => undefined; // the reader, while it waits for the own stream
  private takenAt = performance.now(); // when the reader got its latest change
  private busy = 0; // milliseconds that the reader has worked since it gave way

  private constructor(
    private readonly client: Requester,
    private readonly selection: Selection,
    private readonly progress: Progress,
    private readonly signal: AbortSignal,
  ) {
    signal.addEventListener("abort", () => {
      clearTimeout(this.joinTimer);
      this.inbox?.discard();
      this.closeOwn();
    });
  }

  /** Begins a watch that lasts until the signal. The head of sharing.ts says in which stream, and when the call waits for a node. */
  static async begin(client: Requester, selection: Selection, start: Start, progress: Progress, signal: AbortSignal): Promise<Watch> {
    const [watch, { sharing }, begun] = [new Watch(client, selection, progress, signal), client, performance.now()];
    const isAlone = !sharing.isOffered || (start.mayBeShort === true && sharing.admitAlone(signal));
    if (!isAlone && (await watch.beginShared(start))) return watch;

    const stream = await watch.request(start, signal, performance.now() - begun);
    if (!signal.aborted) watch.beginAlone(stream);
    return watch;
  }

  /** Adds the watch to the shared stream. Returns false if that has ended the watch, or has not carried it in time. */
  private async beginShared(start: Start): Promise<boolean> {
    const [{ client, signal }, { rev, last, hasRead, inBackground }] = [this, start];
    const position = last ?? (rev === undefined || rev === 0 ? undefined : String(rev - 1));
    const mayReturnAtOnce = hasRead && (inBackground || client.sharing.isFlowing);
    const inbox = this.join(position);
    if (hasRead && !mayReturnAtOnce && client.sharing.isGathering) {
      await client.nodes.checkWatch(this.requestFor(start, signal));
      client.sharing.noteCheck();
      return true;
    }
    if (!mayReturnAtOnce) client.sharing.endGathering();
    if (inbox && !mayReturnAtOnce) await within(inbox.settled, Math.min(client.timeout / 2, longestBeat));
    signal.throwIfAborted();
    if (mayReturnAtOnce || inbox?.wasCarried) return true;
    inbox?.discard();
    this.inbox = undefined;
    return false;
  }

  /** Opens a stream for this watch alone. `spent` is the part of the client's timeout that has already passed. */
  private async request(start: Start, signal: AbortSignal, spent = 0): Promise<Stream> {
    const stream = await this.client.nodes.open(this.requestFor(start, signal, spent), Infinity);
    if (!signal.aborted) attachReporters(this.client.nodes, stream, [this.progress.reporter]);
    return stream;
  }

  private requestFor({ rev, last, inBackground = false }: Start, signal: AbortSignal, spent = 0): Request {
    const { client, selection, progress } = this;
    const headers: Record<string, string> = { "Doozer-Seen": String(progress.seen ?? 0), "Doozer-Until": untilRightsChange };
    const entry = entryFor(progress.reporter, selection);
    if (entry) Object.assign(headers, client.sharing.reporting.headersFor([entry]));
    if (last !== undefined) headers["Last-Event-ID"] = last;
    const query = { ...queryOf(selection), rev: last === undefined ? rev : undefined };
    const timeout = last === undefined ? Math.max(client.timeout - spent, client.timeout / 2) : Math.max(client.timeout, client.nodes.roundTime);
    return { path: "/v1/watch", query, headers, timeout, repeatable: true, inBackground, signal };
  }

  private ownStream(): OwnStream {
    this.own ??= new OwnStream(this.client, this.selection.glob, this.progress, (signal) => this.request({ last: this.last, inBackground: true }, signal));
    return this.own;
  }

  private closeOwn(): void {
    this.own?.close();
    this.own = undefined;
  }

  private beginAlone(stream: Stream): void {
    this.ownStream().resumer.stream = stream;
    this.last = stream.position || undefined;
    if (stream.position) this.planJoin(aloneTime);
  }

  /** Joins the shared stream after so many milliseconds, whether the program reads the watch or not. */
  private planJoin(pause: number): void {
    this.joinTimer = after(pause, () => {
      const stream = this.own?.resumer.stream;
      if (!stream?.position || this.last === undefined || !this.client.sharing.isOffered) return; // `mayReturn` is the next chance
      if (stream.isMidway) this.planJoin(batchTime);
      else this.join(this.last);
    });
  }

  /** Lets the shared stream carry the watch after a position, or from now on. Returns its inbox, unless the watch has ended. */
  private join(position: string | undefined): Inbox | undefined {
    if (this.signal.aborted) return undefined;
    const [{ sharing }, { selection, progress }] = [this.client, this];
    clearTimeout(this.joinTimer);
    this.inbox = new Inbox({ ...selection, after: position, seen: progress.seen ?? 0 }, progress, sharing.budget, () => this.closeOwn());
    sharing.add(this.inbox, this.inbox.signal);
    this.wake();
    return this.inbox;
  }

  /** Returns the next change, or undefined after the signal. */
  async next(): Promise<InstanceChange | undefined> {
    this.busy += performance.now() - this.takenAt;
    if (this.busy > turn) {
      this.busy = 0;
      await sleep(0);
    }
    while (!this.signal.aborted) {
      const { inbox } = this;
      const told = await (inbox ? inbox.next() : this.nextAlone());
      if (this.signal.aborted) break;
      if (told) return this.take(told);
      if (inbox) await this.leave(inbox);
    }
    return undefined;
  }

  /** Continues alone after an inbox has ended. If there still is a spare, the inbox has delivered nothing. */
  private async leave(inbox: Inbox): Promise<void> {
    this.inbox = undefined;
    if (this.own) return;
    this.last = inbox.position;
    if (inbox.end) await this.ownStream().resumer.pauseAfter(inbox.end);
  }

  /** Takes an event of the own stream, and returns its change. If the watch joins the shared stream meanwhile, the event stays pending. */
  private async nextAlone(): Promise<Told | undefined> {
    const own = this.ownStream();
    const pending = (own.pending ??= own.resumer.next());
    await new Promise<void>((resolve) => {
      this.wake = resolve;
      pending.then(this.wake, this.wake);
    });
    if (this.inbox) return undefined;

    own.pending = undefined;
    const event = await pending;
    if (event && isAsk(event)) {
      this.progress.reporter?.noteAsk(event, this.progress.seen ?? 0);
      return undefined;
    }
    const data = event?.get("data");
    this.last = event?.get("id") ?? this.last;
    if (data !== undefined) return JSON.parse(data) as Told;
    if (this.last !== undefined && this.client.sharing.isOffered && mayReturn(own.resumer, this.progress)) this.join(this.last);
    return undefined;
  }

  /** Counts a change as received by the program. */
  private take(told: Told): InstanceChange {
    const { path, rev, instance } = told;
    this.progress.hasMore = told.more === true;
    this.progress.seen = rev;
    this.takenAt = performance.now();
    this.client.seenChanges.note(rev, told);
    const value = valueIn(told);
    if (value === undefined) return { path, rev };
    return instance ? { path, rev, value, instance } : { path, rev, value };
  }
}

/** Returns whether a watch has settled at a node, so that it may return to the shared stream. */
function mayReturn({ stream, opened }: Resumer, { problem, hasMore }: Progress): boolean {
  return !!stream?.position && performance.now() - opened >= stream.beat / 2 && !problem && !hasMore;
}

/** Yields the changes of a watch whose signal is that of `end`, and aborts that at its end. */
export async function* changesOf(begun: Promise<Watch>, end: AbortController): AsyncGenerator<InstanceChange, void, undefined> {
  try {
    const watch = await begun;
    for (let change = await watch.next(); change; change = await watch.next()) yield change;
  } catch (why) {
    if (!end.signal.aborted) throw why;
  } finally {
    end.abort();
  }
}
