// The shared stream, which carries all watches of a client over one connection. Python's _sharing.py has the same rules:
//
// - The client keeps the position of each watch. To add a watch, it reopens the stream with the whole list, because a proxy can send
//   each request to another node. The node advances the positions of idle watches, so that they stay in the newest quarter of its
//   history, and a reopened stream can continue from them.
// - A watch that the program reads begins with a stream of its own, so a short watch neither waits for a reopening nor causes one. After
//   `aloneTime` it joins the shared stream, at the last event that its reader took. Its own connection closes only when the shared
//   stream has accepted that position.
// - Any other watch begins in the shared stream, and its caller waits for its first event there. If none comes, a stream of its own gets
//   the watch's error. A mirror does not wait while the shared stream works: it has just read its files, and mirrors that are opened in a
//   row would each cost a reopening.
// - With TLS, a new shared stream gathers: it opens only when the program has stopped opening mirrors and registrations, so that a start
//   costs no reopening. Its first mirror asks on an open connection whether a node would accept the watch. A caller that needs an event
//   ends the gathering.
// - The shared stream never waits for a reader. A watch that it cannot carry continues on a stream of its own, with TCP's flow control
//   and its own failover, until it has caught up. That one path handles slow readers, short histories, full or old nodes, and
//   proxies.
// - A node lists each watch of the stream among the watchers of its files. So the client reports the end of a watch that has left.
// - If a proxy buffers or drops the route of shared streams, the client stops sharing for good, since each try would delay changes again.
// - The shared stream follows the client to another node. The exception is a move by a renewal's hedge that only the lease has demanded:
//   its cause is often overload, to which further handshakes would add.
// - The shared stream also watches the files of held locks. Without the stream, a session reads these files one after the other.
//
// The head of failover.ts defines the terms.
import { offAbort, onAbort } from "./abort.js";
import { isOldNodes } from "./api_level.js";
import { Budget } from "./budget.js";
import { DoozerError, Unavailable } from "./errors.js";
import { type Event, isAsk, type Stream } from "./exchange.js";
import type { InstanceFields } from "./instance_fields.js";
import { watchesPath } from "./nodes.js";
import { attachReporters, entryFor, type Outbox, type Reporter, Reporting } from "./reports.js";
import { type Asker, type Progress, Resumer, type Source } from "./resumer.js";
import { queryOf, type Selection } from "./selection.js";
import { sleep } from "./time.js";
import { batchTime, gatherTime, placeTime, unsharedTime } from "./timeouts.js";

const maxWatches = 1024; // the most watches in one shared stream; further watches open another stream
const maxWaste = 1 << 18; // After this many bytes of events for watches that have left, the stream reopens without those watches.
/** The most new watches that begin with a stream of their own. Further ones wait for the shared stream, which saves their handshakes. */
const maxAlone = 16;
/**
 * The client stops sharing after the shared stream has failed this many times in a row while a single watch worked. One miss is not enough,
 * because an outage may just have ended between the two requests.
 */
const maxMisses = 2;

/** Returns about how many bytes of memory an event takes. */
export const sizeOf = (event: Event): number => 256 + (event.get("data")?.length ?? 0);

/** Asks a node to end a watch when the user may read other files of it than before. Nodes from 1.12.0 on do that unasked. */
export const untilRightsChange = "rights-change";

/** One watch of a shared stream. */
export interface Spec extends Selection {
  /** The position after which the node sends changes. Without one, the watch begins now, and its first event has the position. */
  after: string | undefined;
  seen: number;
}

/** Returns a watch as the request for a shared stream lists it. */
const entryOf = ({ glob, after, seen, instances }: Spec): object => ({ glob, after, seen, until: untilRightsChange, instances: instances || undefined });

/** A change of a file, as the JSON in a node's event describes it. */
export interface Told {
  path: string;
  rev: number;
  value?: string;
  base64?: string;
  more?: boolean;
  instance?: InstanceFields;
}

/** The receiver of one watch's events in a shared stream. */
export interface Subscription {
  /** The watch's parameters. The stream advances `spec.after` and `spec.seen` as events arrive. */
  readonly spec: Spec;
  /** Is set if the watch feeds a mirror. */
  readonly reporter?: Reporter | undefined;
  /** Receives a change, and returns whether there is room for more. If not, the watch is removed from the stream. */
  takeChange(event: Event, told: Told): boolean;
  /**
   * Receives the stream's state. `problem` says why changes may be missing; without one, the watch is complete up to its position.
   * `isProven` means that the node has shown progress, and so is not cut off from the cluster.
   */
  takeState?(problem: Unavailable | undefined, isProven: boolean): void;
  /** Notes that no events come until another stream is open. */
  takeGap?(): void;
  /** Notes that the stream no longer carries the watch. If the node has ended the watch, `event` has its reason. */
  takeEnd(event?: Event): void;
}

/** Returns the watches for which the nodes have refused a whole list. It is empty if the error is about the stream. */
function refusedBy(why: unknown, listed: Subscription[]): Subscription[] {
  if (isOldNodes(why)) return listed.filter(({ spec }) => queryOf(spec).api);
  const index = why instanceof DoozerError && why.status === 400 ? /^watch (\d+): /.exec(why.detail)?.[1] : undefined;
  const invalid = listed[Number(index)];
  // An older node refuses each watch without a position. They leave together, so that they cost only one further request.
  return invalid ? listed.filter((other) => other === invalid || (invalid.spec.after === undefined && other.spec.after === undefined)) : [];
}

/** The shared streams of a client, each of which carries up to `maxWatches` watches over one connection. */
export class Sharing {
  /** True once any shared stream of this client has opened. */
  hasWorked = false;
  /** How often in a row a shared stream has failed to open, while the stream of a single watch did open. */
  misses = 0;
  /** The memory limit for the unread changes of all watches. */
  readonly budget = new Budget();
  /** The ids of the client's mirrors. */
  readonly reporting = new Reporting();

  private refusedAt = -Infinity;
  private opening = 0; // the mirrors and registrations that are opening
  private openedAt = -Infinity; // when the latest of them has opened
  /** The streams refer back to the client. With "#", `JSON.stringify` of a client does not run into that cycle. */
  #streams: SharedStream[] = [];
  #alone: { signal: AbortSignal; begun: number }[] = []; // the latest watches that have begun with a stream of their own
  readonly #client: Asker;

  constructor(client: Asker) {
    this.#client = client;
  }

  /** Whether watches should try to share a stream. */
  get isOffered(): boolean {
    return this.misses < maxMisses && performance.now() - this.refusedAt >= unsharedTime;
  }

  /** Whether a shared stream delivers events, or only waits to include further watches. */
  get isFlowing(): boolean {
    return this.#streams.some((stream) => stream.isFlowing);
  }

  /** Whether a new shared stream waits for further watches. */
  get isGathering(): boolean {
    return this.#streams.some((stream) => stream.isGathering);
  }

  /** For how many further milliseconds a new shared stream should gather, before it asks again. */
  get timeToGather(): number {
    if (!this.#client.nodes.isSecure) return 0;
    return this.opening > 0 ? gatherTime.pause : this.openedAt + gatherTime.pause - performance.now();
  }

  /** Runs `open`, which opens a mirror or a registration. A new shared stream gathers meanwhile, and briefly afterwards. */
  async gatherDuring(open: () => Promise<void>): Promise<void> {
    this.opening++;
    try {
      await open();
    } finally {
      this.opening--;
      this.openedAt = performance.now();
    }
  }

  /** Notes that a node would accept a watch of the stream that gathers. Further mirrors then need no check. */
  noteCheck(): void {
    for (const stream of this.#streams) stream.isAccepted ||= stream.isGathering;
  }

  /** Lets a stream that gathers open now, because a caller waits for its events. */
  endGathering(): void {
    for (const stream of this.#streams) stream.endGathering();
  }

  /** Notes that a node is too full for a shared stream, or that a proxy forbids it. */
  noteRefusal(): void {
    this.refusedAt = performance.now();
  }

  /**
   * Returns whether a new watch may begin with a stream of its own, and if so counts it against `maxAlone`. `signal` aborts when the watch
   * ends.
   */
  admitAlone(signal: AbortSignal): boolean {
    const now = performance.now();
    this.#alone = this.#alone.filter((watch) => !watch.signal.aborted && now - watch.begun < placeTime);
    if (this.#alone.length >= maxAlone) return false;
    this.#alone.push({ signal, begun: now });
    return true;
  }

  /** Adds a watch to a shared stream, which carries it from its position on, until the signal aborts. */
  add(subscription: Subscription, signal: AbortSignal): void {
    if (signal.aborted) {
      subscription.takeEnd();
      return;
    }
    this.#streams = this.#streams.filter((stream) => !stream.signal.aborted);
    let stream = this.#streams.find(({ hasRoom }) => hasRoom);
    if (!stream) {
      stream = new SharedStream(this.#client, this);
      this.#streams.push(stream);
    }
    stream.add(subscription, signal);
  }
}

/**
 * One stream that carries many watches, and passes each event to its watch. It runs until its last watch leaves, and never waits for a
 * reader.
 */
class SharedStream implements Source {
  readonly progress: Progress = {
    keepsCopy: true,
    confirm: () => {
      this.isProven = true;
    },
  };
  /** True once a node has opened the stream, or has accepted the check of one of its watches. */
  isAccepted = false;

  private readonly end = new AbortController();
  private readonly resumer: Resumer;
  private readonly subscriptions = new Map<Subscription, () => void>(); // the watches, each with a function that removes its abort listener
  private listed: Subscription[] = []; // the watches in the request of the current stream; events refer to them by index
  private isStale = false; // True if the stream must reopen with a new list of watches.
  private outbox: Outbox | undefined; // takes the reports for `listed`; undefined while the stream opens
  private waste = 0; // the bytes of events that the current stream has received for watches that have left
  /**
   * True once the node has shown that it is in contact with the cluster. The first beat does not show that, since a node that is cut off
   * sends one too.
   */
  private isProven = false;
  private gathering: AbortController | undefined; // is set while the stream waits for further watches before it first opens
  private mature: Stream | undefined; // the latest stream that has been open for `batchTime`, and so may be reopened

  constructor(
    private readonly client: Asker,
    private readonly sharing: Sharing,
  ) {
    this.resumer = new Resumer(client, this);
  }

  get signal(): AbortSignal {
    return this.end.signal;
  }

  get hasRoom(): boolean {
    return this.subscriptions.size < maxWatches;
  }

  get isFlowing(): boolean {
    return this.isAccepted && !this.signal.aborted && !this.progress.problem;
  }

  get isGathering(): boolean {
    return this.gathering !== undefined && !this.signal.aborted;
  }

  endGathering(): void {
    this.gathering?.abort();
    this.gathering = undefined;
  }

  private async gather(): Promise<void> {
    const end = performance.now() + gatherTime.most;
    this.gathering = new AbortController();
    while (this.isGathering) {
      const left = Math.min(this.sharing.timeToGather, end - performance.now());
      if (left > 0) await sleep(left, this.signal, this.gathering?.signal);
      else this.gathering = undefined;
    }
  }

  add(subscription: Subscription, signal: AbortSignal): void {
    const leave = () => this.remove(subscription);
    onAbort(signal, leave);
    this.subscriptions.set(subscription, () => offAbort(signal, leave));
    if (this.progress.problem) subscription.takeState?.(this.progress.problem, false);
    this.isStale = true;
    if (this.subscriptions.size === 1) void this.run();
    else this.reopenIfDue();
  }

  /** Removes a watch. Unless the node has ended it with the event `end`, the node keeps sending its events until the stream reopens. */
  private remove(subscription: Subscription, end?: Event): void {
    if (!end && this.subscriptions.size > 1 && this.subscriptions.has(subscription)) this.reportEnd(subscription);
    this.subscriptions.get(subscription)?.();
    if (this.subscriptions.delete(subscription)) subscription.takeEnd(end);
    if (this.subscriptions.size === 0) this.end.abort();
  }

  /** Makes the node stop listing a watch that has left. */
  private reportEnd(subscription: Subscription): void {
    const index = subscription.spec.isOneFile ? -1 : this.listed.indexOf(subscription);
    if (index >= 0) this.outbox?.endWatch(index);
  }

  private reopenIfDue(): void {
    if (this.isStale && !this.mature?.isMidway && !this.client.nodes.crowd.holdsWatches) this.mature?.stop();
  }

  glob(): string {
    const [first] = this.subscriptions.keys();
    return first?.spec.glob ?? "";
  }

  /**
   * After the shared stream has failed to open, tests whether the stream of a single watch opens. Throws if that has happened `maxMisses`
   * times in a row. Without this test, a proxy that buffers or drops the route of shared streams would look like an outage.
   */
  private async checkRoute(): Promise<void> {
    const [{ nodes, timeout }, { sharing, signal }] = [this.client, this];
    try {
      (await nodes.open({ path: "/v1/watch", query: { glob: this.glob() }, timeout, repeatable: true, inBackground: true, signal }, Infinity)).close();
      sharing.misses++;
    } catch (why) {
      if (!(why instanceof Unavailable)) throw why;
      sharing.misses = 0;
    }
    if (sharing.misses < maxMisses) return;
    const blocked = new Error(`POST ${watchesPath} does not get through, so each watch uses a connection of its own`);
    console.warn(`doozer: ${blocked.message}`);
    throw blocked;
  }

  async open(): Promise<Stream> {
    if (this.progress.problem && !this.sharing.hasWorked) await this.checkRoute();
    const stream = await this.request();
    [this.sharing.hasWorked, this.isAccepted] = [true, true];
    void sleep(batchTime, this.signal).then(() => {
      this.mature = stream;
      this.reopenIfDue();
    });
    return stream;
  }

  /** Sends the list of watches. If the nodes refuse it because of some watches, these leave, and the others are sent again. */
  private async request(): Promise<Stream> {
    const [{ nodes, timeout }, { signal }] = [this.client, this];
    for (;;) {
      [this.listed, this.isStale, this.waste, this.outbox] = [[...this.subscriptions.keys()], false, 0, undefined];
      for (const subscription of this.listed) subscription.takeGap?.();
      const query = { api: this.listed.map(({ spec }) => queryOf(spec).api).find(Boolean) };
      const entries = this.listed.map(({ reporter, spec }) => entryFor(reporter, spec));
      const headers = { "Content-Type": "application/json", ...this.sharing.reporting.headersFor(entries) };
      const content = { query, headers, body: JSON.stringify({ watches: this.listed.map(({ spec }) => entryOf(spec)) }) };
      const request = { method: "POST", path: watchesPath, timeout: Math.max(timeout, nodes.roundTime), repeatable: true, inBackground: true, signal };
      try {
        const stream = await nodes.open({ ...request, ...content, followsRead: !this.sharing.hasWorked }, Infinity);
        this.outbox = attachReporters(nodes, stream, this.listed.map(({ reporter }) => reporter));
        for (const subscription of this.listed) if (!this.subscriptions.has(subscription)) this.reportEnd(subscription);
        return stream;
      } catch (why) {
        const refused = refusedBy(why, this.listed);
        if (refused.length === 0) throw why;
        for (const subscription of refused) this.remove(subscription);
        signal.throwIfAborted();
      }
    }
  }

  onStall(): void {
    this.isProven = false;
  }

  onProblem(): void {
    this.isProven = false;
    for (const subscription of this.subscriptions.keys()) subscription.takeState?.(this.progress.problem, false);
  }

  private async run(): Promise<void> {
    if (this.sharing.timeToGather > 0) await this.gather();
    try {
      for (let event = await this.resumer.next(); event; event = this.resumer.takePosition() ?? (await this.resumer.next())) {
        const subscription = this.listed[Number(event.get("watch"))];
        if (subscription) this.passOn(subscription, event);
        this.reopenIfDue();
      }
    } catch {
      // Each watch continues on a stream of its own, and finds out there whether the error also applies to it.
      if (!this.signal.aborted) this.sharing.noteRefusal();
    }
    this.resumer.drop();
    for (const subscription of this.subscriptions.keys()) this.remove(subscription);
  }

  private passOn(subscription: Subscription, event: Event): void {
    const { spec } = subscription;
    const data = event.get("data");
    if (!this.subscriptions.has(subscription)) {
      this.waste += sizeOf(event);
      this.isStale ||= this.waste > maxWaste;
      return;
    }
    spec.after = event.get("id") ?? spec.after;
    if (data === undefined) {
      subscription.takeState?.(this.progress.problem, this.isProven);
    } else if (isAsk(event)) {
      subscription.reporter?.noteAsk(event, spec.seen);
    } else if (event.get("event") === "end") {
      if ((JSON.parse(data) as { reason?: string }).reason === "NODE_FULL") this.sharing.noteRefusal();
      this.remove(subscription, event);
    } else {
      const told = JSON.parse(data) as Told;
      spec.seen = told.rev;
      if (!subscription.takeChange(event, told)) this.remove(subscription);
    }
  }
}
