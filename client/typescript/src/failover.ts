// The decisions of failover: what the failed attempts of a request mean, and when and where a late one is sent again. Nothing here does
// I/O, or reads a clock. Times are milliseconds. testdata/resend.json and failover.json test the rules, also for Python.
import type { Fields } from "./answer.js";
import { type DoozerError, OutcomeUnknown, TooLate, Unavailable } from "./errors.js";
import {
  beatMargin, firstRedial, hedgePause, lateTime, leastLate, leastMargin, longestWork, overdue, redialRefill, resendTime, searchCalm,
  searchPause, shortest, slowUpload,
} from "./timeouts.js";
import type { Verdict, Write } from "./write.js";

const burst = 8; // futile redials in a row. If one node of three has failed, all of them reach it once in 6,561 times
const overdraft = 4; // further redials for renewals. Late calls may have taken all others, and then wait for the refill
const redialSpreads = 4; // each millisecond of the spread adds so many to `redialRefill`, and to the silence before a call redials
const idleTurn = 5; // the longest turn of an event loop that is not busy
const busyTurns = 16; // for which a busy program postpones a hedge
const largeWrite = 16 << 10; // bytes from which a second upload costs more than a probe

/** The open attempts of a call. A further hedge waits for the end of one, or replaces one at an only address. */
export const maxOpen = 3;

/** After a slow answer, a call waits so many times as long before it causes a handshake. */
export const slowFactor = 2;

/** The reasons of a "too late" that all nodes say. */
export const unanimous = ["RECOVERED", "RIGHTS_CHANGED"];

/** An attempt without a result. The first two kinds are answers. After "unknown", the node may carry the request out. */
export interface Failure {
  kind: "refused" | "too late" | "not sent" | "unknown";
  error: DoozerError;
  /** Those of the answer. */
  headers?: Fields;
}

/** How an attempt at one node has ended. */
export type Outcome<T> = { kind: "answered"; result: T } | Failure;

/** Returns the failure for an error that a node or a proxy has sent. */
export function failureOf(error: DoozerError, headers: Fields): Failure {
  return { kind: error instanceof TooLate && !unanimous.includes(error.reason) ? "too late" : "refused", error, headers };
}

/** The failures of one request at `count` nodes. */
export class Failover {
  /** The errors of the nodes whose history does not reach back far enough. */
  readonly tooLate = new Map<number, DoozerError>();
  /** Until when other nodes are asked after the first of these. */
  lateEnd = Infinity;

  private last: DoozerError | undefined;
  private refusal: DoozerError | undefined; // the latest answer that says why there is an outage
  private mayBeDone = false; // a node may have done a write, and its answer was lost

  constructor(
    private readonly request: { method?: string; repeatable: boolean },
    public count: number,
    /** When the time of the request is over. */
    public end: number,
    /** Undefined unless the request takes a stamp. */
    readonly write?: Write,
  ) {}

  /** Notes a failure. Throws the error of the request if no other attempt may follow. */
  note(attempt: { node: number }, failure: Failure, isHedge: boolean, now: number): Verdict {
    const [{ kind, error, headers }, { method }] = [failure, this.request];
    this.mayBeDone ||= kind === "unknown" && (method === "PUT" || method === "DELETE");
    const isOfNode = isHedge && [400, 401].includes(error.status); // nodes differ during an upgrade or a rotation
    const verdict = this.write?.noteFailure(attempt, error, kind === "unknown", headers) ?? (isOfNode ? "unsettled" : "as usual");
    if (verdict === "as usual") this.noteUsual(attempt.node, failure, now);
    if (this.write?.unknown && this.end === Infinity) this.end = now + resendTime;
    return verdict;
  }

  private noteUsual(node: number, { kind, error }: Failure, now: number): void {
    const { repeatable } = this.request;
    if (kind === "refused") {
      if (error.status !== 0 && error.status !== 503 && !(error.status === 504 && repeatable)) throw error;
      if (error instanceof Unavailable) this.refusal = error;
    } else if (kind === "too late") {
      this.lateEnd = Math.min(this.lateEnd, now + lateTime);
      if (this.tooLate.set(node, error).size >= this.count) throw error;
    } else {
      if (kind === "unknown" && !repeatable) throw new OutcomeUnknown(error.detail);
      if (this.last && this.last === this.refusal && now >= this.end - shortest) return; // that says more than a timeout
    }
    this.last = error;
  }

  /** Returns the error of a request that ends after so many complete rounds through the nodes. */
  errorAfter(rounds: number): DoozerError {
    if (this.write?.unknown) return this.write.unknown;
    const [late] = this.tooLate.values();
    if (late && rounds >= 2) return late;
    const last = this.last ?? new Unavailable("no time to ask a node");
    return this.mayBeDone ? new OutcomeUnknown(last.detail, last.code, last.status, last.reason) : last;
  }
}

/** Reads need no other node while a lease lasts, so each kind has its own latency. */
export type Kind = "read" | "write";

/** The recent latency of a client, and its searches for a quicker node. Each search can cost handshakes, so one runs at a time. */
export class Lateness {
  /** When each node has last carried out a write or a probe. */
  readonly workedAt: number[] = [];
  /** When each node has last answered a step of a handshake. */
  readonly dialedAt: number[] = [];
  /** When each node was last sent a probe. */
  readonly probedAt: number[] = [];
  /** The slowest of the slow answers. Each later answer lowers it a little. */
  slowest = 0;

  private readonly latency: { read?: number; write?: number } = {};
  private slowAt = -Infinity; // when the latest slow answer came
  private latestWrite = Infinity; // the latency of the latest write
  private beatDelay = 0; // the greatest one, which each later beat lowers a little
  private isSearching = false;
  private pause = 0; // after the latest search
  private pausedUntil = -Infinity;

  /** Whether any request has had an answer. */
  get hasSample(): boolean {
    return (this.latency.read ?? this.latency.write) !== undefined;
  }

  /** Returns the silence after which a small request is late, among few clients. */
  limitFor(kind: Kind): number {
    const latency = this.latency[kind] ?? this.latency.read ?? this.latency.write;
    return latency === undefined ? overdue : Math.max(leastLate, 4 * latency);
  }

  /** Notes the time of an answer. A single stall counts little. */
  noteLatency(kind: Kind, took: number, now: number): void {
    if (kind === "write") this.latestWrite = took;
    const before = this.latency[kind];
    this.latency[kind] = before === undefined ? took : before + (Math.min(took, 2 * this.limitFor(kind)) - before) / 8;
    this.slowest *= 7 / 8;
    if (took > 2 * leastLate) [this.slowest, this.slowAt] = [Math.max(Math.min(took, overdue / slowFactor), this.slowest), now];
  }

  /**
   * Is `limitFor` at an only address, where each hedge costs a handshake. A recent slow answer shows nodes that work but lack CPU time,
   * and handshakes would take more of it. A failed node sends no such answer, and pauses the writes of the others only for about `leastLate`.
   */
  redialLimitFor(kind: Kind, now: number): number {
    return Math.max(this.limitFor(kind), now - this.slowAt < searchCalm ? slowFactor * this.slowest : 0);
  }

  /** Is `limitFor` for the hedge of a renewal. An idle client has few samples, so its average remembers a load that has long ended. */
  get urgentLimit(): number {
    return Math.min(this.limitFor("write"), Math.max(leastLate, 4 * this.latestWrite));
  }

  /** By how much a beat may be late, among few clients. A node that receives nothing still sends one more, so each second counts. */
  get beatMargin(): number {
    return Math.min(Math.max(leastMargin, 4 * this.beatDelay, this.limitFor("read")), beatMargin);
  }

  /** Counts a beat. An idle client has no other sign that its network has become slow. */
  noteBeat(delay: number): void {
    this.beatDelay = Math.max(Math.min(delay, beatMargin), (this.beatDelay * 63) / 64);
  }

  /**
   * Returns how long a request with this silence at a node has to wait before it may search. At most 0: not at all. While that node
   * completes both handshakes and writes, the client's own handshakes cause the delay, and a move would repeat all of them.
   */
  waitForSearch(silence: number, now: number, node: number): number {
    const busyUntil = Math.min(this.dialedAt[node] ?? -Infinity, this.workedAt[node] ?? -Infinity) + this.limitFor("write");
    return this.isSearching ? Infinity : Math.min(Math.max(this.pausedUntil, busyUntil) - now, overdue - silence);
  }

  /** Keeps other requests from searching until `endSearch`. */
  beginSearch(now: number): void {
    const [least, most] = searchPause;
    this.pause = now - this.pausedUntil >= searchCalm ? least : Math.min(2 * this.pause, most);
    this.isSearching = true;
  }

  /** Begins the pause, also after a move: under overload, any node can win by chance. */
  endSearch(now: number): void {
    [this.isSearching, this.pausedUntil] = [false, now + this.pause];
  }
}

/** Returns the time until a call redials again. It was late after `limit`. */
export const pauseAfterRedials = (count: number, limit: number): number => Math.max(limit, Math.min(limit * 1.5 ** (count - 1), overdue));

/**
 * Returns the longest pause after a renewal that was sent `left` milliseconds before its deadline. A write is late after `limit`.
 *
 * The pauses shrink, because each redial leaves fewer clients at the failed node. About twelve fit into the default lease on a LAN. If one of
 * three nodes has failed, all twelve reach it once in 500,000 times.
 */
export const pauseWithinLease = (left: number, limit: number): number => Math.max(left / 6, limit);

/** A token bucket for new connections to an only address, so an outage starts no storm of handshakes. */
export class Redials {
  /** The latest name in an answer. Nodes of older releases send none. */
  node = "";
  /** When a redial has last overtaken a late attempt. */
  helpedAt = -Infinity;
  /** The number of all redials so far. */
  count = 0;

  private isBalanced = false; // different nodes have answered
  private tokens = burst;
  private countedAt = -Infinity;

  /** Whether all answers have named the same node. */
  get isOneNode(): boolean {
    return this.node !== "" && !this.isBalanced;
  }

  /** Notes which node has answered, if it says so. */
  noteNode(name: string | null): void {
    if (!name) return;
    this.isBalanced ||= this.node !== "" && this.node !== name;
    this.node = name;
  }

  /**
   * Returns whether the client may redial, and counts that. The spread stretches the refill, and the time between two redials.
   *
   * A renewal is urgent shortly before its deadline. Without a token, all urgent renewals share one redial in each `leastLate`.
   */
  take(now: number, spread: number, forRenewal = false, isUrgent = false): boolean {
    const since = now - this.countedAt;
    let tokens = Math.min(burst, this.tokens + since / (redialRefill + redialSpreads * spread));
    if (tokens - 1 >= (forRenewal ? -overdraft : 0) && since >= spread / 2) tokens--;
    else if (!(isUrgent && since >= leastLate)) return false;
    [this.tokens, this.countedAt, this.count] = [tokens, now, this.count + 1];
    return true;
  }

  /**
   * Returns how long a late call has to wait for its redial. At most 0: not at all. Until a redial helps, all nodes may lack CPU time,
   * or the client does. So all calls together redial only as often as one would.
   */
  waitForTurn(now: number): number {
    return now - this.helpedAt < overdue ? 0 : this.countedAt + pauseAfterRedials(Math.ceil(burst - this.tokens), leastLate) - now;
  }

  /** Returns the token of a redial that has helped, and of one that has reached the failed node. At a single node that was chance. */
  noteHelp(now: number): void {
    if (!this.isOneNode) this.helpedAt = now;
    if (this.isBalanced) this.tokens += 2;
  }
}

/**
 * Tells a late node from a busy program. Timers run before I/O, and an answer needs several turns of the event loop. So a hedge that is
 * due waits for one turn, or for several if they are long. Its handshake would make the program busier, and further calls late.
 */
export class SecondLook {
  private dueAt: number | undefined;
  private lookedAt = 0;

  /** Returns whether a hedge may begin. If one is due and may not, the caller looks again in the next turn. */
  confirms(isDue: boolean, now: number): boolean {
    const turn = now - this.lookedAt;
    const isConfirmed = isDue && this.dueAt !== undefined && (turn <= idleTurn || now - this.dueAt >= Math.min(busyTurns * turn, overdue));
    [this.dueAt, this.lookedAt] = [isDue && !isConfirmed ? (this.dueAt ?? now) : undefined, now];
    return isConfirmed;
  }
}

/** What decides when a call is late. */
export interface Shape {
  kind: Kind;
  /** The bytes of its body. */
  size: number;
  timeout: number;
  /** For how long a healthy node may hold back its answer to the first attempt. */
  pollTime: number;
  /** The part of the spread by which its hedges are delayed. */
  jitter: number;
}

/** What a call knows when it plans a step. */
export interface View {
  now: number;
  /** Its attempts without an outcome, the oldest first. There is at least one. See `Attempt`. */
  open: { node: number; silence: number; isAnswered: boolean }[];
  /** All nodes: the client's own, and then the best for a hedge. */
  order: number[];
  /** See `Crowd.spread`. */
  spread: number;
  /** The nodes whose history does not reach back far enough. */
  useless: number[];
}

/**
 * "follow" is a hedge where another call has had an answer, "search" one at a further node, and "redial" one on a new connection to the
 * only address. "probe" is a read that shows whether a node works.
 */
export type Step = { action: "probe" | "follow" | "search" | "redial"; node: number };

/** When and where a late call is sent again. Its earlier attempts stay open, so a cluster that is only slow fails no call. */
export class Hedging {
  /** Other calls wait for its search. */
  isSearching = false;

  private readonly tried: number[]; // the node of each attempt
  private hasFollowed = false; // at an only address that costs no token, so a call does it once

  /** The first attempt has begun at `node` and `sentAt`. */
  constructor(
    private readonly lateness: Lateness,
    private readonly redials: Redials,
    private readonly call: Shape,
    node: number,
    private sentAt: number,
  ) {
    this.tried = [node];
  }

  /** Returns the step that is due, which the caller begins with `take`, or else the time until one may be. */
  plan(view: View): Step | number {
    const [{ kind, size, timeout, pollTime, jitter }, isSingle] = [this.call, view.order.length === 1];
    const longest = 0.7 * timeout; // some time is left for a hedge
    const allowance = Math.min(size / slowUpload, longest) + jitter * view.spread; // hedges share the uplink
    const limit = this.limitIn(view) + allowance;
    const silence = Math.min(...view.open.map((attempt) => attempt.silence)) - (this.tried.length === 1 ? pollTime : 0);

    const canProbe = size >= largeWrite && kind === "write" && (!isSingle || this.redials.isOneNode);
    const step = canProbe && Math.max(silence, limit) < Math.min(longest, limit + longestWork) && this.awaitWork(view, silence, limit);
    if (step) return typeof step === "number" ? Math.min(step, leastLate) : step; // the answers of other calls change it
    if (silence < limit) return Math.min(limit - silence, this.lateness.hasSample ? Infinity : leastLate); // the first sample lowers the limit
    return isSingle ? this.planRedial(view, limit) : this.planSearch(view, silence - allowance, limit);
  }

  private limitIn({ now, open, order, spread }: View): number {
    const limit = order.length > 1 ? this.lateness.limitFor(this.call.kind) : this.lateness.redialLimitFor(this.call.kind, now);
    if (open.some((attempt) => attempt.isAnswered)) return Math.max(limit, overdue); // a hedge would take half of a narrow link
    if (order.length > 1) return limit;
    if (this.redials.node) return Math.max(limit, Math.min(redialSpreads * spread, overdue));
    const isNew = !this.lateness.hasSample && this.redials.count < maxOpen - 1; // it may be one of a crowd, so it soon slows down
    return isNew ? firstRedial : Math.max(limit, overdue);
  }

  /** Holds a large write back while its node works: a second upload would only add to the load. All calls share one probe. */
  private awaitWork({ open, now }: View, silence: number, limit: number): Step | number {
    const node = open.at(-1)?.node ?? 0;
    const [worked, probed] = [now - (this.lateness.workedAt[node] ?? -Infinity), now - (this.lateness.probedAt[node] ?? -Infinity)];
    const left = limit / 2 - Math.min(silence, worked);
    if (left > 0) return left;
    return probed >= Math.min(worked, longestWork) ? { action: "probe", node } : Math.max(0, limit / 2 - probed);
  }

  private planRedial({ order, now }: View, limit: number): Step | number {
    const left = this.sentAt + pauseAfterRedials(this.tried.length - 1, limit) - now;
    if (left > 0) return left;
    const [node, turn] = [order[0] ?? 0, this.redials.waitForTurn(now)];
    if (!this.hasFollowed && this.redials.helpedAt > this.sentAt) return { action: "follow", node };
    return turn > 0 ? turn : { action: "redial", node };
  }

  private planSearch({ open, order, useless, now }: View, silence: number, limit: number): Step | number {
    const free = order.filter((node) => !useless.includes(node) && open.every((attempt) => attempt.node !== node));
    if (open.length === 1 && (this.tried.length >= maxOpen || free.length === 0)) this.endSearch(now); // the refusals may be about this call alone
    const tries = (node: number) => this.tried.filter((other) => other === node).length;
    const [node] = free.sort((a, b) => tries(a) - tries(b));
    if (node === undefined || open.length >= maxOpen) return Infinity;
    if (node === order[0] && tries(node) === 0) return { action: "follow", node };
    const pause = Math.min(limit * 2 ** (this.tried.length - 1), Math.max(2 * limit, hedgePause));
    const left = Math.max(this.sentAt + pause - now, this.isSearching ? 0 : this.lateness.waitForSearch(silence, now, open[0]?.node ?? node));
    return left > 0 ? left : { action: "search", node };
  }

  /** Returns whether a step may begin, and counts it. */
  take({ action, node }: Step, { now, spread }: View): boolean {
    if (action === "redial" && !this.redials.take(now, spread)) return false;
    if (action === "probe") {
      this.lateness.probedAt[node] = now;
      return true;
    }
    if (action === "search" && !this.isSearching) {
      this.isSearching = true;
      this.lateness.beginSearch(now);
    }
    this.tried.push(node);
    [this.sentAt, this.hasFollowed] = [now, this.hasFollowed || action === "follow"];
    return true;
  }

  /** Lets other calls search. */
  endSearch(now: number): void {
    if (this.isSearching) this.lateness.endSearch(now);
    this.isSearching = false;
  }
}
