import type { Exchange } from "./exchange.js";
import type { Lane } from "./pool.js";
import { after } from "./time.js";
import { loserTime } from "./timeouts.js";

/** A request at one node, from its wait in the queue until its answer. */
export class Attempt {
  /** Its call has ended without it. */
  isDropped = false;
  /** It has made room for a further attempt. */
  isReplaced = false;
  /** The completed steps of its dial. The first is TCP, which a load balancer answers. The second is TLS, which needs a running node. */
  dialSteps = 0;
  /** The head of its answer has arrived. */
  isAnswered = false;
  /** The lane for which it waits. */
  queue: Lane | undefined;
  /** Is called when it leaves that lane's queue. */
  onAdmitted: (() => void) | undefined;

  private progressAt = performance.now();
  private exchange: Exchange | undefined;
  private timer: ReturnType<typeof after> | undefined;

  constructor(readonly node: number) {}

  /** The time of its latest progress, by performance.now(). A queue that moves is progress, too. */
  get silentSince(): number {
    return Math.max(this.progressAt, this.queue?.servedAt ?? -Infinity);
  }

  /** The milliseconds since then. */
  get silence(): number {
    return performance.now() - this.silentSince;
  }

  /** Notes that the attempt continues with an exchange, and returns that. */
  use(exchange: Exchange): Exchange {
    if (this.queue) this.onAdmitted?.();
    this.exchange = exchange;
    this.queue = undefined;
    this.progressAt = performance.now();
    exchange.onProgress = (isConnecting) => {
      [this.progressAt, this.isAnswered] = [performance.now(), !isConnecting];
      if (isConnecting && this.isDropped) exchange.close(); // the dialer keeps the handshake
    };
    if (this.isDropped) exchange.close();
    return exchange;
  }

  /** Ends the attempt as a timeout, to make room for another one. */
  replace(): void {
    this.isReplaced = true;
    this.exchange?.expire();
  }

  /** Gives the attempt up. Unless that is `atOnce`, it may still get its answer, which saves its connection. */
  drop(atOnce = false): void {
    if (atOnce) this.exchange?.close();
    else if (this.exchange?.isOpen) this.timer ??= after(loserTime, () => this.exchange?.close());
    this.isDropped = true;
  }

  /** Notes its end, so that neither a timer nor an unread stream keeps the program from ending. */
  finish(): void {
    clearTimeout(this.timer);
    if (this.isDropped) this.exchange?.close();
  }
}
