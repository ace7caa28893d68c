// The stream that carries all watches of a client. Python's _sharing.py has the same rules:
//
// - The client keeps all positions, and reopens the stream to add a watch, because a proxy can send each request to another node.
//   The node keeps idle positions in the newest quarter of its history, so that a reopening finds them there.
// - A watch that the program reads begins alone, so a short one neither waits for a reopening nor causes one. After `aloneTime` it
//   joins behind the last event that its reader took. Its own connection closes only when the stream has accepted that position.
// - A short request checks each other watch, so that the call has its position or its error before the next reopening.
// - The stream never waits for a reader. A watch that the stream cannot carry continues alone, with TCP's flow control and its own
//   failover, until it has caught up. That one path handles slow readers, short histories, and full or older nodes.
// - If a proxy buffers or drops the route, the client stops sharing for good, since each try would delay its changes again.
// - The stream follows the client to another node. It does not follow a hedge that only the lease has demanded, since the cause is
//   often a load that handshakes would add to.
// - The stream also watches held locks. Without it, a session reads its locks in turn.
import { offAbort, onAbort } from "./abort.js";
import { Budget } from "./budget.js";
import { Unavailable } from "./errors.js";
import type { Event, Stream } from "./exchange.js";
import { watchesPath } from "./nodes.js";
import { type Asker, type Progress, Resumer, type Source } from "./resumer.js";
import { sleep } from "./time.js";
import { batchTime, placeTime, unsharedTime } from "./timeouts.js";

const maxWatches = 1024; // of one stream; further ones begin another stream
const maxWaste = 1 << 18; // bytes for watches that have left, after which the stream reopens without them
const maxAlone = 16; // new watches with a stream of their own; further ones wait for the shared stream, which saves their handshakes
const maxMisses = 2; // in a row; the first one can be the end of an outage

/** Returns about how many bytes of memory an event takes. */
export const sizeOf = (event: Event): number => 256 + (event.get("data")?.length ?? 0);

/** A watch as a node gets it. */
export interface Spec {
  glob: string;
  after: string;
  seen: number;
  until?: string | undefined;
}

/** The data of a change. */
export interface Told {
  path: string;
  rev: number;
  value?: string;
  base64?: string;
  more?: boolean;
}

/** A watch in a shared stream. */
export interface Subscription {
  /** The stream moves its position. */
  readonly spec: Spec;
  /** Takes a change, and returns whether there is room for more. */
  takeChange(event: Event, told: Told): boolean;
  /** Notes why changes may be missing, or else that the watch is complete up to its position. `isProven`: its node is not cut off. */
  takeState?(problem: Unavailable | undefined, isProven: boolean): void;
  /** Notes that no events come until another stream is open. */
  takeGap?(): void;
  /** Notes that the stream no longer carries the watch. The event has the node's reason. */
  takeEnd(event?: Event): void;
}

/** The shared streams of a client. It has one for each `maxWatches` watches. */
export class Sharing {
  /** A shared stream has opened. */
  hasWorked = false;
  /** How often in a row none has, while the stream of a single watch did. */
  misses = 0;
  /** For the unread changes of all watches. */
  readonly budget = new Budget();

  private refusedAt = -Infinity;
  #streams: SharedStream[] = []; // with "#", JSON.stringify finds no circle in a client
  #alone: { signal: AbortSignal; begun: number }[] = []; // the latest watches that have begun with a stream of their own
  readonly #client: Asker;

  constructor(client: Asker) {
    this.#client = client;
  }

  /** Whether watches should try to share a stream. */
  get isOffered(): boolean {
    return this.misses < maxMisses && performance.now() - this.refusedAt >= unsharedTime;
  }

  /** Notes that a node is too old or too full for a shared stream, or that a proxy forbids it. */
  noteRefusal(): void {
    this.refusedAt = performance.now();
  }

  /** Returns whether a new watch, which lasts until the signal, may begin with a stream of its own. */
  admitAlone(signal: AbortSignal): boolean {
    const now = performance.now();
    this.#alone = this.#alone.filter((watch) => !watch.signal.aborted && now - watch.begun < placeTime);
    if (this.#alone.length >= maxAlone) return false;
    this.#alone.push({ signal, begun: now });
    return true;
  }

  /** Lets a stream carry a watch from its position on, until the signal. */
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

/** Passes on the events of one stream, from its first watch until the last one leaves. It never waits for a reader. */
class SharedStream implements Source {
  readonly progress: Progress = {
    keepsCopy: true,
    confirm: () => {
      this.isProven = true;
    },
  };

  private readonly end = new AbortController();
  private readonly resumer: Resumer;
  private readonly subscriptions = new Map<Subscription, () => void>(); // each with the call that forgets its signal
  private listed: Subscription[] = []; // in the request of the present stream
  private isStale = false; // that list has to change
  private waste = 0; // bytes
  private isProven = false; // its node has shown progress. One that is cut off sends a first beat, too
  private mature: Stream | undefined; // the latest stream that has lasted for batchTime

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

  add(subscription: Subscription, signal: AbortSignal): void {
    const leave = () => this.remove(subscription);
    onAbort(signal, leave);
    this.subscriptions.set(subscription, () => offAbort(signal, leave));
    if (this.progress.problem) subscription.takeState?.(this.progress.problem, false);
    this.isStale = true;
    if (this.subscriptions.size === 1) void this.run();
    else this.reopenIfDue();
  }

  /** Removes a watch. The node sends its events until the stream reopens, which alone is not worth a handshake. */
  private remove(subscription: Subscription, end?: Event): void {
    this.subscriptions.get(subscription)?.();
    if (this.subscriptions.delete(subscription)) subscription.takeEnd(end);
    if (this.subscriptions.size === 0) this.end.abort();
  }

  private reopenIfDue(): void {
    if (this.isStale && !this.mature?.isMidway && !this.client.nodes.crowd.holdsWatches) this.mature?.stop();
  }

  glob(): string {
    const [first] = this.subscriptions.keys();
    return first?.spec.glob ?? "";
  }

  /** After a failure, throws if only single watches work. A proxy that buffers or drops the route looks like an outage. */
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
    const [{ nodes, timeout }, { signal }] = [this.client, this];
    [this.listed, this.isStale, this.waste] = [[...this.subscriptions.keys()], false, 0];
    for (const subscription of this.listed) subscription.takeGap?.();
    const content = { headers: { "Content-Type": "application/json" }, body: JSON.stringify({ watches: this.listed.map(({ spec }) => spec) }) };
    const request = { method: "POST", path: watchesPath, timeout: Math.max(timeout, nodes.roundTime), repeatable: true, inBackground: true, signal };
    const stream = await nodes.open({ ...request, ...content }, Infinity);
    this.sharing.hasWorked = true;
    void sleep(batchTime, signal).then(() => {
      this.mature = stream;
      this.reopenIfDue();
    });
    return stream;
  }

  onStall(): void {
    this.isProven = false;
  }

  onProblem(): void {
    this.isProven = false;
    for (const subscription of this.subscriptions.keys()) subscription.takeState?.(this.progress.problem, false);
  }

  private async run(): Promise<void> {
    try {
      for (let event = await this.resumer.next(); event; event = this.resumer.takePosition() ?? (await this.resumer.next())) {
        const subscription = this.listed[Number(event.get("watch"))];
        if (subscription) this.passOn(subscription, event);
        this.reopenIfDue();
      }
    } catch {
      if (!this.signal.aborted) this.sharing.noteRefusal(); // each watch finds out with its own request whether the error is final for it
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
