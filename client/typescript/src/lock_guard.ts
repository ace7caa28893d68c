import type { Choice } from "./choice.js";
import type { Unavailable } from "./errors.js";
import type { Spec, Subscription } from "./sharing.js";

/** Notices when another program deletes or writes the file of a held lock. It has no queue, so no reader can delay the news. */
export class LockGuard implements Subscription {
  /** No stream carries it. */
  hasEnded = false;

  private heardWith: number | undefined; // the client's node at the latest position; undefined while no events come

  constructor(
    readonly spec: Spec,
    private readonly choice: Choice,
    private readonly lose: () => void,
  ) {}

  /** Whether a loss would be reported now. Renewals can work while the stream does not, and they leave a silent node sooner. */
  get isLive(): boolean {
    return !this.hasEnded && this.heardWith === this.choice.first;
  }

  /** Ends the lock. */
  takeChange(): boolean {
    this.lose();
    return false;
  }

  /** See `Subscription`. */
  takeState(problem: Unavailable | undefined): void {
    this.heardWith = problem ? undefined : this.choice.first;
  }

  /** See `Subscription`. */
  takeGap(): void {
    this.heardWith = undefined;
  }

  /** See `Subscription`. */
  takeEnd(): void {
    this.hasEnded = true;
  }
}
