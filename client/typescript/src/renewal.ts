// When and where a session is renewed. testdata/renewal.json tests the rule for all languages.
import { pauseAfterRound } from "./backoff.js";
import type { Choice } from "./choice.js";
import { type Crowd, hedgeDelay } from "./crowd.js";
import type { Request } from "./nodes.js";
import { sleep, Stopwatch } from "./time.js";
import { clockCheck, longestAttempt, queueTime } from "./timeouts.js";

const balanced = 3; // open renewals at an only address, which may be a load balancer

/** What a session does next. To hedge is to ask a further node. */
export interface RenewalStep {
  action: "wait" | "send" | "hedge" | "give up locks";
  /** Until the step would change. */
  wait: number;
}

/** `age` is the time since the last answered renewal was sent. `open` says how long each later one has been open. */
export function nextRenewalStep(age: number, lease: number, open: number[], inDoubt: boolean): RenewalStep {
  const left = (lease * 4) / 5 - age;
  if (left <= 0 && !inDoubt) return { action: "give up locks", wait: 0 };
  const wait = open.length > 0 ? Math.max((lease * 11) / 20 - age, lease / 6 - Math.min(...open)) : lease / 3 - age;
  if (wait <= 0) return { action: open.length > 0 ? "hedge" : "send", wait: 0 };
  return { action: "wait", wait: inDoubt ? wait : Math.min(wait, left) };
}

/** Where and how a renewal is sent. */
export type Route = Pick<Request, "node" | "afresh" | "queueTime" | "signal">;

/** What a renewer needs of its session. Times are milliseconds. */
export interface Renewable {
  ended: AbortSignal;
  /** Looks at the clock, which gives up the locks if that is due. `patience` is the cluster's hint about its crowd. */
  look(): { age: number; lease: number; patience: number; inDoubt: boolean };
  /** Sends a renewal to a node, and counts its answer. */
  send(timeout: number, route: Route): Promise<unknown>;
}

/** Renews a session. A late renewal stays open, because it can still count, and a new one would cost its node a handshake. */
export class Renewer {
  private readonly open: { node: number; begun: Stopwatch; stop: AbortController }[] = []; // the oldest first
  private readonly failed = new Set<number>(); // the nodes of this round
  private rounds = 0; // that have failed in a row
  private resume = 0; // when the next round may begin, by performance.now()
  private jitter = 0; // the part of the spread by which the next hedge is delayed
  private wake = new AbortController(); // aborted when a renewal has ended

  constructor(
    private readonly session: Renewable,
    private readonly choice: Choice,
    private readonly crowd: Crowd,
  ) {}

  /** Renews the session until it ends. */
  async run(): Promise<void> {
    while (!this.session.ended.aborted) {
      this.wake = new AbortController();
      await sleep(Math.min(this.step(), clockCheck), this.wake.signal, this.session.ended);
    }
    this.crowd.doubters.delete(this);
    for (const { stop } of this.open) stop.abort(this.session.ended.reason);
  }

  /** Does what is due, and returns the time until the next step. */
  private step(): number {
    const { age, lease, patience, inDoubt } = this.session.look();
    const open = this.open.map(({ begun }) => begun.elapsed).filter((took) => took < age);
    if (inDoubt) this.crowd.doubters.add(this);
    else this.crowd.doubters.delete(this);
    const delay = open.length === 0 ? 0 : hedgeDelay(patience, lease, inDoubt, this.jitter);
    const delayed = open.map((took) => took - delay);
    const { action, wait } = nextRenewalStep(age - delay, lease, delayed, inDoubt);
    if (action === "wait" || action === "give up locks" || this.session.ended.aborted) return wait;
    const now = performance.now();
    if (now < this.resume) return this.resume - now;

    const node = this.findFreeNode();
    if (node === undefined) {
      this.failed.clear();
      this.resume = now + Math.min(pauseAfterRound(this.rounds++, true), lease / (inDoubt ? 3 : 24));
    } else {
      this.jitter = Math.random();
      void this.send(node, lease, action === "hedge");
    }
    return 0;
  }

  /** Returns the first node that has no open renewal, and has not failed in this round. */
  private findFreeNode(): number | undefined {
    const order = this.choice.order();
    const room = order.length === 1 ? balanced : 1;
    return order.find((node) => this.open.filter((renewal) => renewal.node === node).length < room && !this.failed.has(node));
  }

  /** Frees the places of the renewals that can no longer count. Behind a load balancer they do not mark a silent node. */
  private abortUseless(): void {
    const { age } = this.session.look();
    for (const { begun, stop } of this.open) if (begun.elapsed > age) stop.abort();
  }

  /** Renews at one node. Requests move there if its answer overtakes that of their own. */
  private async send(node: number, lease: number, isHedge: boolean): Promise<void> {
    const renewal = { node, begun: new Stopwatch(), stop: new AbortController() };
    const isBalanced = this.choice.order().length === 1;
    this.open.push(renewal);
    try {
      const wait = isHedge ? 0 : Math.min(lease / 20, queueTime); // it is sent a sixth of the lease before its hedge at the latest
      await this.session.send(Math.max(lease, longestAttempt), { node, afresh: isHedge && isBalanced, queueTime: wait, signal: renewal.stop.signal });
      if (isBalanced) this.abortUseless();
      const overtaken = this.open.slice(0, this.open.indexOf(renewal)).map((earlier) => earlier.node);
      if ([...overtaken, ...this.failed].includes(this.choice.first)) this.choice.beginWith(node);
      this.failed.clear();
      [this.rounds, this.resume] = [0, 0];
      this.choice.lookAround();
    } catch {
      if (!renewal.stop.signal.aborted) this.failed.add(node); // the session has the error
    }
    this.open.splice(this.open.indexOf(renewal), 1);
    this.wake.abort();
  }
}
