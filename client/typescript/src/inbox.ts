import type { Budget, Queue } from "./budget.js";
import type { Unavailable } from "./errors.js";
import type { Event } from "./exchange.js";
import type { Reporter } from "./reports.js";
import type { Progress } from "./resumer.js";
import { type Spec, type Subscription, sizeOf, type Told } from "./sharing.js";

/**
 * The most unread bytes of one watch. Beyond that, the watch leaves the shared stream for a connection of its own, where the node waits for
 * the reader.
 */
const maxUnread = 2 << 20;

/** Returns a copy of a string in memory of its own. A substring can otherwise keep the whole original string alive. */
const copyOf = (text: string): string => ` ${text}`.slice(1);

/** The changes that a shared stream has received for one watch, until its reader takes them. */
export class Inbox implements Subscription, Queue {
  /** The event with which the node has ended the watch. */
  end: Event | undefined;
  /** True once the shared stream has delivered a change for this watch, or has confirmed its position. */
  wasCarried = false;
  /** The size of the unread changes, in bytes. */
  size = 0;

  private readonly start = Promise.withResolvers<void>();
  private readonly unread: { told: Told; size: number; id: string }[] = [];
  private readonly discarded = new AbortController();
  private taken: string | undefined; // the position in the stream up to which the reader has taken all changes
  /** The stream's latest state. It is applied to `progress` only when the reader has taken all unread changes. */
  private state: { problem: Unavailable | undefined; isProven: boolean } | undefined;
  private hasEnded = false;
  private wake = (): void => undefined;

  /** `onCarried` is called whenever the shared stream delivers a change for this watch, or confirms its position. */
  constructor(
    readonly spec: Spec,
    private readonly progress: Progress,
    private readonly budget: Budget,
    private readonly onCarried: () => void,
  ) {
    this.taken = spec.after;
  }

  /** See `Subscription`. */
  get reporter(): Reporter | undefined {
    return this.progress.reporter;
  }

  /** A signal that aborts when the inbox is discarded, and accepts no further changes. */
  get signal(): AbortSignal {
    return this.discarded.signal;
  }

  /** Resolves when the shared stream first carries the watch, or when the inbox ends. */
  get settled(): Promise<void> {
    return this.start.promise;
  }

  /** The position from which the watch must continue on another stream, once `next` has returned undefined. */
  get position(): string | undefined {
    return this.signal.aborted ? this.taken : this.spec.after;
  }

  /**
   * Queues a change, and returns whether there is room for more. The new change does not count yet, so that a single large value does not
   * push the watch out of the shared stream.
   */
  takeChange(event: Event, told: Told): boolean {
    const [hasRoom, size] = [this.size <= maxUnread, sizeOf(event)];
    this.noteCarried();
    this.unread.push({ told, size, id: copyOf(this.spec.after ?? "") });
    this.resize(size);
    if (this.state?.problem) this.state = undefined;
    this.wake();
    return hasRoom;
  }

  /**
   * Records the stream's state for the reader. `problem` says why changes may be missing. `isProven` means that the node has shown
   * progress, and so is not cut off from the cluster.
   */
  takeState(problem: Unavailable | undefined, isProven: boolean): void {
    if (!problem) this.noteCarried();
    if (this.unread.length === 0) this.taken = this.spec.after;
    this.state = { problem, isProven };
    this.wake();
  }

  /** Notes that the shared stream no longer carries this watch. `event` has the node's reason, if the node has ended the watch. */
  takeEnd(event?: Event): void {
    [this.end, this.hasEnded] = [event, true];
    this.start.resolve();
    this.wake();
  }

  /**
   * Drops all unread changes, and ends the inbox. The node's event that ended the watch is dropped too: the watch gets it again after it
   * has fetched the dropped changes.
   */
  discard(): void {
    this.unread.length = 0;
    this.resize(-this.size);
    this.discarded.abort();
    this.takeEnd();
  }

  private noteCarried(): void {
    this.wasCarried = true;
    this.start.resolve();
    this.onCarried();
  }

  private resize(bytes: number): void {
    this.size += bytes;
    this.budget.note(this, bytes);
  }

  /** Returns the next change, or undefined when the inbox has ended and is empty. While it waits, it updates the watch's `progress`. */
  async next(): Promise<Told | undefined> {
    for (;;) {
      const first = this.unread.shift();
      if (first) {
        this.resize(-first.size);
        [this.taken, this.progress.problem] = [first.id, undefined];
        return first.told;
      }
      if (this.hasEnded) return undefined;
      this.applyState();
      await new Promise<void>((resolve) => (this.wake = resolve));
    }
  }

  private applyState(): void {
    const { state, progress } = this;
    if (!state) return;
    [this.state, progress.problem, progress.isLive] = [undefined, state.problem, !state.problem];
    if (state.isProven && !state.problem && !progress.hasMore) progress.confirm?.();
  }
}
