import type { Choice } from "./choice.js";
import type { Unavailable } from "./errors.js";
import type { Spec, Subscription } from "./sharing.js";

const moveTime = 3000; // the milliseconds that a stream gets to reopen in a handover, before the session reads its locks

/**
 * Watches the file of a held lock, and calls `lose` when another program deletes or writes it. Changes are not queued, so no slow reader
 * can delay that call.
 */
export class LockGuard implements Subscription {
  /** True if the shared stream no longer carries this watch. */
  hasEnded = false;

  /** The client's current node at the time when the stream last confirmed this watch. Undefined while the stream delivers no events. */
  private heardWith: number | undefined;
  private gapAt = -Infinity; // when the stream last stopped confirming this watch

  constructor(
    readonly spec: Spec,
    private readonly choice: Choice,
    private readonly lose: () => void,
  ) {}

  /**
   * Whether the stream would report a loss of the lock promptly, so that the session need not read the lock. It may not if the client has
   * moved since the stream's last confirmation: renewals leave a silent node sooner than the stream does. A handover is the exception,
   * where a read would only add a handshake to each move. A stream that does not reopen gets only `moveTime`.
   */
  get isLive(): boolean {
    const works = this.heardWith !== undefined || performance.now() - this.gapAt < moveTime;
    return !this.hasEnded && (this.heardWith === this.choice.first || (works && this.choice.isInHandOver));
  }

  /** Gives up the lock, since any change of its file means that it is lost. Returns false, which ends the watch. */
  takeChange(): boolean {
    this.lose();
    return false;
  }

  /** Notes that the stream has confirmed the watch, or that it has a `problem` and may be missing changes. */
  takeState(problem: Unavailable | undefined): void {
    if (problem) this.takeGap();
    else this.heardWith = this.choice.first;
  }

  /** Notes that no events will come until another stream is open. */
  takeGap(): void {
    if (this.heardWith !== undefined) this.gapAt = performance.now();
    this.heardWith = undefined;
  }

  /** Notes that the shared stream no longer carries this watch. */
  takeEnd(): void {
    this.hasEnded = true;
  }
}
