// Limits how many calls take part in a failover at once. Their work runs on the same thread as the renewals of sessions, and must not delay
// those.
import { OutcomeUnknown, Unavailable } from "./errors.js";
import { Lane } from "./pool.js";
import { shortest } from "./timeouts.js";

/** The most calls that are under way at once. When the client moves to another node, each of them is woken and sent again. */
const maxActive = 256;

/** Queues the calls beyond `maxActive` before they choose a node. A queued call costs only a timer, also during a failover. */
export class Backlog {
  private readonly lane = new Lane(maxActive);
  /** The outage with which the latest call has failed. A call that times out in the queue reports the same cause. */
  private outage: Unavailable | undefined;

  /**
   * Runs `call` when there is room, and passes it the milliseconds that are left of `timeout`. The wait in the queue does not count against
   * the timeout as long as earlier calls get answers.
   */
  async run<T>(timeout: number, signal: AbortSignal | undefined, call: (left: number) => Promise<T>): Promise<T> {
    const left = this.lane.tryEnter() ? timeout : await this.awaitTurn(timeout, signal);
    try {
      const result = await call(left);
      this.noteAnswer();
      return result;
    } catch (why) {
      if (why instanceof Unavailable) this.outage = why;
      else if (!(why instanceof OutcomeUnknown || signal?.aborted)) this.noteAnswer();
      throw why;
    } finally {
      this.lane.leave();
    }
  }

  private noteAnswer(): void {
    this.lane.servedAt = performance.now();
    this.outage = undefined;
  }

  private async awaitTurn(timeout: number, signal: AbortSignal | undefined): Promise<number> {
    const begun = performance.now();
    if (await this.lane.enter(timeout, signal)) {
      const left = Math.max(begun, this.lane.servedAt) + timeout - performance.now();
      if (left > Math.min(shortest, timeout / 2)) return left;
      this.lane.leave();
    }
    signal?.throwIfAborted();
    const { outage } = this;
    throw new Unavailable(outage?.detail ?? "earlier requests of this client have taken all the time", outage?.code, outage?.status, outage?.reason);
  }
}
