// When a stream of events is given up, and when the next one begins: that of a client, or that of a single watch.
import { ask } from "./ask.js";
import { Backoff } from "./backoff.js";
import { Unavailable } from "./errors.js";
import { type Event, finalErrorIn, type Stream } from "./exchange.js";
import type { Nodes, Query, Request } from "./nodes.js";
import { after, sleep, within } from "./time.js";
import { beatMargin, quickBeat, quickMargin, stuckTime } from "./timeouts.js";

/** What a stream needs of its client. */
export interface Asker {
  readonly nodes: Nodes;
  readonly timeout: number;
  ask(method: string, path: string, query?: Query, more?: Partial<Request>): Promise<Response>;
}

/** What the reader of a stream knows besides the changes. */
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
  /** Waits before the watch connects again by itself, in place of the usual pause. */
  readonly pause?: () => Promise<void>;
}

/** The owner of a stream. */
export interface Source {
  readonly progress: Progress;
  readonly signal: AbortSignal;
  /** Returns a glob that the user may read. */
  glob(): string;
  /** Opens a stream that continues after the events so far. */
  open(): Promise<Stream>;
  /** Is called when `progress` has a new problem. */
  onProblem?(): void;
  /** Is called for a beat that proves nothing, since it has no new revision. */
  onStall?(): void;
}

const behind = new Unavailable("the node is behind the others"); // it is cut off from them

/** Reads the events of one stream after the other. */
export class Resumer {
  /** The present stream. */
  stream: Stream | undefined;
  /** When it began, by performance.now(). */
  opened = performance.now();

  private readonly backoff = new Backoff();
  private isNew = true; // the stream has sent nothing yet
  private isOutage = false; // no node could serve the latest request. A node that is cut off accepts watches, so a stream does not end that
  private beat: string | undefined; // the id of the latest beat, unless a change has followed it
  private beatSince = 0; // when that id was new
  private checkedAt = 0; // when the client last compared such an id with the revision of the cluster

  constructor(
    private readonly client: Asker,
    private readonly source: Source,
  ) {}

  /** Returns the next event, or undefined after the signal. Throws the errors that another attempt would not solve. */
  async next(): Promise<Event | undefined> {
    while (!this.source.signal.aborted) {
      this.followChoice();
      const stream = this.stream ?? (await this.open());
      const event = stream && (await this.receive(stream));
      const isSentAway = event?.get("event") === "leave";
      if (stream && isSentAway) this.client.nodes.choice.noteFailure(stream.node);
      const isEnd = isSentAway || (event?.get("event") === "end" && !event.has("watch"));
      if (stream && event && !isEnd) {
        if (event.has("data") || !event.has("watch")) await this.noteProgress(stream, event);
        return event;
      }
      if (stream?.isStopped) this.drop();
      else await this.pauseAfter(event);
    }
    return undefined;
  }

  /** Returns the next event if it has arrived, and is the position of a watch. These follow each beat, and need no timer. */
  takePosition(): Event | undefined {
    const event = this.stream?.peek();
    return event?.has("watch") && !event.has("data") ? this.stream?.take() : undefined;
  }

  /** Throws the error in the last event of a stream, or else pauses: another node can still have the next change. */
  async pauseAfter(end: Event | undefined): Promise<void> {
    const { progress, signal } = this.source;
    this.drop();
    const error = finalErrorIn(end);
    if (error) throw error;
    this.setProblem(progress.problem ?? new Unavailable("the connection to the node has ended"));
    await (progress.pause?.() ?? sleep(this.backoff.next() + (1 + Math.random()) * this.client.nodes.choice.headStartOfRenewals, signal));
  }

  /** Closes the stream. The next one begins without a pause. */
  drop(): void {
    this.stream?.close();
    this.stream = undefined;
  }

  private setProblem(problem: Unavailable | undefined): void {
    this.source.progress.problem = problem;
    if (problem) this.source.onProblem?.();
  }

  /** Ends a stream that is up to date if the client has found a better node. */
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
      this.isOutage = true;
      this.setProblem(why);
    }
    [this.isNew, this.source.progress.isLive, this.opened] = [true, false, performance.now()];
    return this.stream;
  }

  /** Leaves a node that has no new revision for a whole beat if the cluster has: it is cut off from the others. */
  private async noteProgress(stream: Stream, event: Event): Promise<void> {
    const { progress } = this.source;
    const [isBeat, now] = [!event.has("data"), performance.now()];
    const beat = isBeat ? (event.get("id") ?? this.beat) : undefined;
    const { choice, crowd } = this.client.nodes;
    const stuckFor = beat === this.beat ? now - this.beatSince : 0;
    const isCutOff = event.has("sick") && stream.beat < quickBeat && stuckFor >= crowd.spread; // a node without quorum calls itself sick
    const isEarly = !isCutOff && this.isNew && now - this.beatSince < Math.max(stream.beat, stuckTime);
    const isStuck = isBeat && beat === this.beat && !isEarly;
    if (beat !== this.beat) [this.beat, this.beatSince] = [beat, now];
    if (isBeat) this.client.nodes.noteSickness(stream.node, event.get("sick"));
    if (event.has("crowded")) void choice.leaveCrowded(stream.node, crowd.spread);
    if (isStuck && !isCutOff && progress.isLive && stream.beat < quickBeat && now - Math.max(this.beatSince, this.checkedAt) < stuckTime) return this.source.onStall?.();

    if (isStuck) this.checkedAt = now;
    if (isStuck) this.setProblem(await this.findProblem(beat));
    else if (!this.isOutage || !progress.keepsCopy || progress.isLive) this.setProblem(undefined);
    else if (this.isNew) this.setProblem(await this.findProblem(undefined));
    [this.isNew, this.isOutage] = [false, progress.problem !== undefined];
    if (progress.problem === behind && isCutOff && (choice.first !== stream.node || choice.takeRedial())) stream.stop();
    else if (progress.problem === behind) stream.close();
    if (isBeat && progress.isLive && !progress.problem) progress.confirm?.();
    progress.isLive ||= isBeat;
  }

  /**
   * Returns why a node may have no new revision after the id `last`, or undefined if the cluster has none. Without `last` it only
   * checks that a majority answers.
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

  /** Returns the next event, or undefined if another stream is needed, as when the client leaves the node. */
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

  /** Leaves a silent stream only when the cluster answers elsewhere. So after a pause of all nodes, it continues without a handshake. */
  private async awaitEvent(stream: Stream): Promise<Event | undefined> {
    const { nodes } = this.client;
    const next = stream.next();
    const margin = stream.beat < quickBeat ? Math.min(nodes.choice.lateness.beatMargin + nodes.crowd.spread, beatMargin) : beatMargin;
    const isInTime = await new Promise<boolean>((resolve) => {
      const timer = after(stream.beat + margin + nodes.choice.headStartOfRenewals, () => resolve(false)); // cheaper than `within`, for each event
      void next.then(() => {
        clearTimeout(timer);
        resolve(true);
      });
    });
    if (isInTime || (await within(next, 0))) return next; // timers run before I/O, so a busy program may have an unread beat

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
