// Bounds the work that a failover causes for the thread, which also renews the sessions.
import { OutcomeUnknown, Unavailable } from "./errors.js";
import { Lane } from "./pool.js";
import { shortest } from "./timeouts.js";

const maxActive = 256; // calls that have a node. Each of them is woken and sent again when the client moves

/** Holds further calls back before they choose a node. There, each costs only a timer. */
export class Backlog {
  private readonly lane = new Lane(maxActive);
  private outage: Unavailable | undefined; // the error of the latest call, which says why the others wait

  /** Makes a call in its turn. `call` gets the milliseconds that are left of `timeout`: the time in a queue that moves does not count. */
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
