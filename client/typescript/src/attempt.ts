import type { Exchange } from "./exchange.js";
import type { Lane } from "./pool.js";
import { after } from "./time.js";
import { loserTime } from "./timeouts.js";

/** One try of a request at one node, from its wait in the node's queue until its answer. */
export class Attempt {
  /** True if the client no longer needs this attempt, usually because another attempt has ended the call. */
  isDropped = false;
  /** True if the client has ended this attempt to make room for a further one. */
  isReplaced = false;
  /**
   * How many handshakes of the attempt's new connection are complete. The first is that of TCP, which a load balancer can answer. The
   * second is that of TLS, which needs a running node.
   */
  dialSteps = 0;
  /** True once the headers of the answer have arrived. */
  isAnswered = false;
  /** The lane in whose queue the attempt waits. Undefined once the lane has admitted it. */
  queue: Lane | undefined;
  /** Is called when the attempt leaves the queue of its lane, and is about to be sent. */
  onAdmitted: (() => void) | undefined;

  private progressAt = performance.now();
  private exchange: Exchange | undefined;
  private timer: ReturnType<typeof after> | undefined;

  constructor(readonly node: number) {}

  /**
   * When the attempt last made progress, by performance.now(). While it waits in a queue, each answer to a request ahead of it counts as
   * progress.
   */
  get silentSince(): number {
    return Math.max(this.progressAt, this.queue?.servedAt ?? -Infinity);
  }

  /** The milliseconds since the attempt last made progress. */
  get silence(): number {
    return performance.now() - this.silentSince;
  }

  /** Makes `exchange` the attempt's current HTTP request, so that its progress counts for the attempt. Returns `exchange`. */
  use(exchange: Exchange): Exchange {
    if (this.queue) this.onAdmitted?.();
    this.exchange = exchange;
    this.queue = undefined;
    this.progressAt = performance.now();
    exchange.onProgress = (isConnecting) => {
      [this.progressAt, this.isAnswered] = [performance.now(), !isConnecting];
      // A dropped attempt must not be sent after its handshake. The dialer may keep the handshake for the next request.
      if (isConnecting && this.isDropped) exchange.close();
    };
    if (this.isDropped) exchange.close();
    return exchange;
  }

  /** Ends the attempt as a timeout, to make room for another one. */
  replace(): void {
    this.isReplaced = true;
    this.exchange?.expire();
  }

  /**
   * Gives the attempt up. Unless `atOnce` is set, it stays open for `loserTime`: if its answer arrives by then, its connection can be
   * reused.
   */
  drop(atOnce = false): void {
    if (atOnce) this.exchange?.close();
    else if (this.exchange?.isOpen) this.timer ??= after(loserTime, () => this.exchange?.close());
    this.isDropped = true;
  }

  /** Cleans up when the attempt has ended, so that neither a timer nor an unread stream keeps the program from exiting. */
  finish(): void {
    clearTimeout(this.timer);
    if (this.isDropped) this.exchange?.close();
  }
}
