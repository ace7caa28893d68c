import type { Budget, Queue } from "./budget.js";
import type { Unavailable } from "./errors.js";
import type { Event } from "./exchange.js";
import type { Progress } from "./resumer.js";
import { type Spec, type Subscription, sizeOf, type Told } from "./sharing.js";

const maxUnread = 2 << 20; // bytes; beyond them the watch continues on its own connection, where the node waits for the reader

/** Returns a text with memory of its own. A part of a string can keep the whole one alive. */
const copyOf = (text: string): string => ` ${text}`.slice(1);

/** The changes that a shared stream has received for one watch, until its reader takes them. */
export class Inbox implements Subscription, Queue {
  /** The event with which the node has ended the watch. */
  end: Event | undefined;
  /** Of the unread changes, in bytes. */
  size = 0;

  private readonly unread: { told: Told; size: number; id: string }[] = [];
  private readonly discarded = new AbortController();
  private taken: string; // the position up to which the reader has all changes
  private state: { problem: Unavailable | undefined; isProven: boolean } | undefined; // after the unread changes
  private hasEnded = false;
  private wake = (): void => undefined;

  /** `onCarried` is called for each change, and for each position that the node confirms. */
  constructor(
    readonly spec: Spec,
    private readonly progress: Progress,
    private readonly budget: Budget,
    private readonly onCarried: () => void,
  ) {
    this.taken = spec.after;
  }

  /** Is aborted when the inbox takes no further changes. */
  get signal(): AbortSignal {
    return this.discarded.signal;
  }

  /** Where the watch continues after the last result of `next`. */
  get position(): string {
    return this.signal.aborted ? this.taken : this.spec.after;
  }

  /** See `Subscription`. One large value does not fill the queue. */
  takeChange(event: Event, told: Told): boolean {
    const [hasRoom, size] = [this.size <= maxUnread, sizeOf(event)];
    this.onCarried();
    this.unread.push({ told, size, id: copyOf(this.spec.after) });
    this.resize(size);
    if (this.state?.problem) this.state = undefined;
    this.wake();
    return hasRoom;
  }

  /** See `Subscription`. */
  takeState(problem: Unavailable | undefined, isProven: boolean): void {
    if (!problem) this.onCarried();
    if (this.unread.length === 0) this.taken = this.spec.after;
    this.state = { problem, isProven };
    this.wake();
  }

  /** See `Subscription`. */
  takeEnd(event?: Event): void {
    [this.end, this.hasEnded] = [event, true];
    this.wake();
  }

  /** See `Queue`. The node's reason for an end comes again after the forgotten changes. */
  discard(): void {
    this.unread.length = 0;
    this.resize(-this.size);
    this.discarded.abort();
    this.takeEnd();
  }

  private resize(bytes: number): void {
    this.size += bytes;
    this.budget.note(this, bytes);
  }

  /** Returns the next change, or undefined after the last one. Meanwhile it keeps the progress up to date. */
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
