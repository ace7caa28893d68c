// Decides when a stream of events is given up, and when the next one is opened. This serves both a client's shared stream and the stream of
// a single watch. A beat is the event without data that a node sends regularly to show that it is alive.
// The head of failover.ts defines the terms.
import { isOldNodes } from "./api_level.js";
import { ask } from "./ask.js";
import { Backoff } from "./backoff.js";
import { Unavailable } from "./errors.js";
import { type Event, finalErrorIn, isAsk, type Stream } from "./exchange.js";
import type { Nodes, Query, Request } from "./nodes.js";
import type { Reporter } from "./reports.js";
import { type Arrival, reactionTo, seemsCutOff } from "./stream_rules.js";
import { after, sleep, within } from "./time.js";
import { beatMargin, quickBeat, quickMargin } from "./timeouts.js";

/** The part of a client that a stream of events uses. */
export interface Asker {
  readonly nodes: Nodes;
  readonly timeout: number;
  ask(method: string, path: string, query?: Query, more?: Partial<Request>): Promise<Response>;
}

/** The state of a watch besides its changes. The watch's reader and its stream share this object. */
export interface Progress {
  /** True if the program keeps a copy of the files, as a mirror does. */
  readonly keepsCopy?: boolean;
  /** Is set if the watch feeds a mirror. */
  readonly reporter?: Reporter;
  /** True if further changes of the same transaction follow the latest change. */
  hasMore?: boolean;
  /**
   * The latest revision whose files or changes the program has. If a recovery of the cluster has lost that revision, nodes refuse to
   * continue the watch.
   */
  seen?: number;
  /** Why the watch may be missing recent changes. Undefined while the stream works. */
  problem?: Unavailable | undefined;
  /**
   * True once the stream has delivered all changes that its node had when the stream began. Those may still be out of date, if the node is
   * cut off from the cluster.
   */
  isLive?: boolean;
  /** Is called when a node has confirmed that there are no further changes. */
  readonly confirm?: () => void;
  /** Waits before the watch reopens a stream of its own. If this is set, it replaces the usual backoff. */
  readonly pause?: () => Promise<void>;
}

/** The owner of a stream of events: a single watch, or the shared stream of a client. */
export interface Source {
  readonly progress: Progress;
  readonly signal: AbortSignal;
  /** Returns a glob that the user may read. The resumer walks it to learn the cluster's current revision. */
  glob(): string;
  /** Opens a stream that continues after the events so far. */
  open(): Promise<Stream>;
  /** Is called after `progress.problem` has been set to an error. */
  onProblem?(): void;
  /** Is called for a beat without a new revision. Such a beat does not prove that the node is still in contact with the cluster. */
  onStall?(): void;
}

const behind = new Unavailable("the node is behind the others"); // the problem of a stream whose node is cut off from the cluster

/** Reads the events of a stream, and opens a new stream at the same position whenever one breaks or its node falls behind. */
export class Resumer {
  /** The current stream, or undefined between two streams. */
  stream: Stream | undefined;
  /** When the current stream was opened, by performance.now(). */
  opened = performance.now();

  private readonly backoff = new Backoff();
  private isNew = true; // True until the current stream has sent its first event.
  /**
   * True if no node could serve the latest request. Opening a stream does not clear this, because a node without quorum also accepts
   * watches.
   */
  private isOutage = false;
  private beat: string | undefined; // the position in the latest beat; undefined if a change has followed that beat
  private beatSince = 0; // when a beat first had the position in `beat`
  private checkedAt = 0; // when the client last compared a beat's position with the cluster's revision

  constructor(
    private readonly client: Asker,
    private readonly source: Source,
  ) {}

  /** Returns the next event, or undefined once the source's signal has aborted. Throws the errors that another attempt would not solve. */
  async next(): Promise<Event | undefined> {
    while (!this.source.signal.aborted) {
      this.followChoice();
      const stream = this.stream ?? (await this.open());
      const event = stream && (await this.receive(stream));
      const isSentAway = event?.get("event") === "leave";
      if (stream && isSentAway) {
        this.client.nodes.choice.noteHandOver();
        this.client.nodes.choice.noteFailure(stream.node);
      }
      const isEnd = isSentAway || (event?.get("event") === "end" && !event.has("watch"));
      if (stream && event && !isEnd) {
        if (event.has("data") ? !isAsk(event) : !event.has("watch")) await this.noteProgress(stream, event);
        return event;
      }
      if (stream?.isStopped) this.drop();
      else await this.pauseAfter(event);
    }
    return undefined;
  }

  /**
   * Returns the next event without waiting, if it has arrived and only reports the position of one watch. A shared stream sends many such
   * events after each beat, and this spares each of them a timer.
   */
  takePosition(): Event | undefined {
    const event = this.stream?.peek();
    return event?.has("watch") && !event.has("data") ? this.stream?.take() : undefined;
  }

  /**
   * Handles the end of a stream. Throws if its last event `end` has an error that every node would give. Otherwise it pauses before the
   * next stream, since another node may still have the next change.
   */
  async pauseAfter(end: Event | undefined): Promise<void> {
    const { progress, signal } = this.source;
    this.drop();
    const error = finalErrorIn(end);
    if (error) throw error;
    this.setProblem(progress.problem ?? new Unavailable("the connection to the node has ended"));
    await (progress.pause?.() ?? sleep(this.backoff.next() + (1 + Math.random()) * this.client.nodes.choice.headStartOfRenewals, signal));
  }

  /** Closes the current stream. `next` then opens another one without a pause. */
  drop(): void {
    this.stream?.close();
    this.stream = undefined;
  }

  private setProblem(problem: Unavailable | undefined): void {
    this.source.progress.problem = problem;
    if (problem) this.source.onProblem?.();
  }

  /** Closes the stream if the client has found a healthier or nearer node, but only while the stream is up to date. */
  private followChoice(): void {
    const [{ choice }, { isLive, hasMore, problem }] = [this.client.nodes, this.source.progress];
    if (!this.stream || !isLive || hasMore || problem) return;
    choice.lookAround();
    if (choice.shouldLeave(this.stream.node)) this.drop();
  }

  private async open(): Promise<Stream | undefined> {
    try {
      this.stream = await this.source.open();
    } catch (why) {
      if (!(why instanceof Unavailable)) throw why;
      const { progress, signal } = this.source;
      if (isOldNodes(why) && !isOldNodes(progress.problem)) console.warn(`doozer: the watch of ${this.source.glob()} waits: ${why.message}`);
      this.isOutage = true;
      this.setProblem(why);
      if (isOldNodes(why)) await sleep(this.backoff.next(), signal); // The request has ended long before its timeout.
    }
    [this.isNew, this.source.progress.isLive, this.opened] = [true, false, performance.now()];
    return this.stream;
  }

  /**
   * Updates `progress` after a change or a beat. If beats repeat a position, `reactionTo` decides when to ask the cluster for its
   * revision. If that is newer, the stream's node is cut off from the cluster, and the stream is closed.
   */
  private async noteProgress(stream: Stream, event: Event): Promise<void> {
    const { progress } = this.source;
    const [isBeat, now] = [!event.has("data"), performance.now()];
    const beat = isBeat ? (event.get("id") ?? this.beat) : undefined;
    const { choice, crowd } = this.client.nodes;
    const arrival: Arrival = {
      isRepeated: isBeat && beat === this.beat, isSick: event.has("sick"), isFirst: this.isNew, beatInterval: stream.beat,
      sinceProgress: beat === this.beat ? now - this.beatSince : 0, sinceComparison: now - this.checkedAt, spread: crowd.spread,
      isLive: progress.isLive === true, hasCopyInOutage: this.isOutage && progress.keepsCopy === true,
    };
    const [reaction, isCutOff] = [reactionTo(arrival), seemsCutOff(arrival)];
    if (beat !== this.beat) [this.beat, this.beatSince] = [beat, now];
    if (isBeat) this.client.nodes.noteSickness(stream.node, event.get("sick"));
    if (event.has("crowded")) void choice.leaveCrowded(stream.node, crowd.spread);
    if (reaction === "stall") return this.source.onStall?.();

    if (reaction === "compare") {
      this.checkedAt = now;
      this.setProblem(await this.findProblem(beat));
    } else if (reaction === "check quorum") {
      this.setProblem(await this.findProblem(undefined));
    } else if (reaction === "accept") {
      this.setProblem(undefined);
    }
    [this.isNew, this.isOutage] = [false, progress.problem !== undefined];
    if (progress.problem === behind && isCutOff && (choice.first !== stream.node || choice.takeRedial())) stream.stop();
    else if (progress.problem === behind) stream.close();
    if (isBeat && progress.isLive && !progress.problem) progress.confirm?.();
    progress.isLive ||= isBeat;
  }

  /**
   * Asks the cluster for its revision, to judge a stream that is stuck at the position `last`. Returns `behind` if the cluster has a newer
   * revision, the error if no node can serve, and otherwise undefined. Without `last`, it only checks that the cluster can serve a read.
   */
  private async findProblem(last: string | undefined): Promise<Unavailable | undefined> {
    try {
      const answer = await ask(this.client, "GET", "/v1/walk", { glob: this.source.glob(), limit: 1 }, { signal: this.source.signal, inBackground: true });
      const { rev } = (await answer.json()) as { rev: number };
      return rev > Number.parseInt(last ?? "", 10) ? behind : undefined;
    } catch (why) {
      if (why instanceof Unavailable) return why;
      throw why;
    }
  }

  /** Returns the stream's next event, or undefined if a new stream is needed: this one has broken, or the client has left its node. */
  private async receive(stream: Stream): Promise<Event | undefined> {
    const { choice } = this.client.nodes;
    const follow = (): void => {
      if (choice.hasLeft(stream.node, this.opened) && !stream.isMidway) stream.stop();
    };
    follow();
    choice.streams.add(follow);
    try {
      const [begun, event] = [performance.now(), await this.awaitEvent(stream)];
      if (event && !event.has("data") && !event.has("watch")) choice.lateness.noteBeat(performance.now() - begun - stream.beat);
      return event;
    } finally {
      choice.streams.delete(follow);
    }
  }

  /**
   * Waits for the stream's next event. If a beat is overdue, it gives the stream up and returns undefined, but only once another request
   * has had an answer. So after a pause of all nodes, the stream continues without a new handshake.
   */
  private async awaitEvent(stream: Stream): Promise<Event | undefined> {
    const { nodes } = this.client;
    const next = stream.next();
    const margin = stream.beat < quickBeat ? Math.min(nodes.choice.lateness.beatMargin + nodes.crowd.spread, beatMargin) : beatMargin;
    const isInTime = await new Promise<boolean>((resolve) => {
      // This runs for each event, and a plain timer is cheaper than `within`.
      const timer = after(stream.beat + margin + nodes.choice.headStartOfRenewals, () => resolve(false));
      void next.then(() => {
        clearTimeout(timer);
        resolve(true);
      });
    });
    // Wait one more turn of the event loop: timers run before I/O, so a busy program may have an unread beat.
    if (isInTime || (await within(next, 0))) return next;

    const suspected = performance.now();
    this.setProblem(this.source.progress.problem ?? new Unavailable("the node is silent"));
    for (;;) {
      if (nodes.servedAt < suspected && !nodes.isSearching) {
        nodes.choice.noteFailure(stream.node);
        await Promise.race([next, this.findProblem(undefined)]);
      }
      const isAlone = nodes.servedAt >= suspected;
      const movesAtOnce = isAlone && stream.beat < quickBeat && !stream.isMidway;
      if (await within(next, movesAtOnce ? quickMargin : beatMargin)) return next;
      if (movesAtOnce) stream.stop();
      if (isAlone) return undefined;
    }
  }
}
