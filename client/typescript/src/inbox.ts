import type { Unavailable } from "./errors.js";
import type { Event } from "./exchange.js";
import type { Progress } from "./resumer.js";
import { type Spec, type Subscription, sizeOf, type Told } from "./sharing.js";
import { sleep } from "./time.js";

const maxUnread = 2 << 20; // bytes; beyond them the watch continues on its own connection, where the node waits for the reader
const turn = 10; // milliseconds after which a busy reader lets other work run, such as the loss of a lock

/** The changes that a shared stream has received for one watch, until its reader takes them. */
export class Inbox implements Subscription {
  /** The event with which the node has ended the watch. */
  end: Event | undefined;

  private readonly unread: { told: Told; size: number }[] = [];
  private size = 0; // of the unread changes
  private state: { problem: Unavailable | undefined; isProven: boolean } | undefined; // after the unread changes
  private hasEnded = false;
  private wake = (): void => undefined;
  private takenAt = performance.now(); // when the reader got its latest change
  private busy = 0; // milliseconds that the reader has worked since it gave way

  constructor(
    readonly spec: Spec,
    private readonly progress: Progress,
  ) {}

  /** See `Subscription`. One large value does not fill the queue. */
  takeChange(event: Event, told: Told): boolean {
    const [hasRoom, size] = [this.size <= maxUnread, sizeOf(event)];
    this.unread.push({ told, size });
    this.size += size;
    if (this.state?.problem) this.state = undefined;
    this.wake();
    return hasRoom;
  }

  /** See `Subscription`. */
  takeState(problem: Unavailable | undefined, isProven: boolean): void {
    this.state = { problem, isProven };
    this.wake();
  }

  /** See `Subscription`. */
  takeEnd(event?: Event): void {
    [this.end, this.hasEnded] = [event, true];
    this.wake();
  }

  /** Returns the next change, or undefined after the last one. Meanwhile it keeps the progress up to date. */
  async next(): Promise<Told | undefined> {
    this.busy += performance.now() - this.takenAt;
    if (this.busy > turn) {
      this.busy = 0;
      await sleep(0);
    }
    for (;;) {
      const first = this.unread.shift();
      if (first) {
        this.size -= first.size;
        this.progress.problem = undefined;
        this.takenAt = performance.now();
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
