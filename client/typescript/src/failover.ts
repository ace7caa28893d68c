// Failover: how the client chooses a node, and when it sends a request to another one. This comment defines the terms and rules for the
// whole library. The code of this file decides what the failed attempts of a request mean, and when and where a late request is sent
// again. It has no I/O and no clock, so client/testdata/resend.json and failover.json test it in virtual time, and Python's library too.
// Times are milliseconds. The Go client has its terms in client/internal/reconnect/doc.go.
//
// # Terms
//
// Requests:
//
// - A call is a request with all its attempts. An attempt is one try at one node. A round tries each address once.
//   An attempt is open until it has an answer or has failed. A route is a URL path of the HTTP API, such as /v1/stamp.
// - An attempt is silent while it makes no progress, and late when that has lasted several times the usual latency.
// - A hedge is a further attempt of a late call, while the earlier attempts stay open. A race is a call's open attempts. An attempt
//   overtakes the earlier ones if its answer comes first.
// - A random id names a write, and the cluster applies only one of the attempts with that id. So a write can be hedged like a read.
//   A stamp is a token from a recent answer. It marks a moment before the first attempt, so that the cluster can tell whether it would
//   still remember the id. A claim is the set of ids that the requests for one lock have used.
// - A lane is a semaphore that limits the concurrent requests of one kind at one node: calls, renewals, or long polls and streams.
//   Python gives each request in a lane a ticket. Here a waiting request is only a callback.
// - A long poll is a request that the node holds until a lock is free, a leader changes, or its time is over.
//
// Nodes:
//
// - The current node, `Choice.first`, gets the first attempt of each call. The client moves when another node becomes the current one.
// - A search looks for another node. Here a late call does that by its hedges.
// - A survey chooses a node by distance. Its probes are bare TCP connections, or health checks where those are cheap or the client
//   uses `fetch`. A late large write also sends a probe: a small read that shows whether its node works.
// - A look is a survey in the background, by a client whose node is far or sick. `SecondLook` is unrelated: it checks a due hedge once
//   more, after the event loop has read its sockets. The other functions named `look` only check a condition or the clock again.
// - A sick node is slow or has lost its quorum, and says so in its answers. A flight is a move away from a sick node.
// - A crowd is the clients of a node that has many. The node sends them the spread: the period over which they should spread their
//   hedges and reconnects. The hint is a similar period in the answer to a renewal. A crowded node has far more clients than the other
//   members, and asks some of them to move.
// - A shared address leads to several nodes, as that of a load balancer does. The client assumes that its address is shared if it has
//   only one: see `Choice.hasOneAddress`. A redial is a further connection to such an address.
// - To dial is to open a connection, with the handshakes of TCP and TLS. A spare is an idle connection that any client of the process
//   may take.
//
// Sessions and watches:
//
// - A renewal extends the lease of a session. After four fifths of the lease without one, the session gives up its locks. It then ends,
//   or is in doubt if it is persistent. A renewal is urgent while such a deadline is ahead: see `timeToDeadline` in renewal.ts.
// - An early hedge of a renewal follows the rule for any late write. The other hedges of a renewal are due at fixed parts of the lease.
// - A stream is an answer of server-sent events. The shared stream carries many watches. A position says where a watch continues.
// - A beat is an event without data that a node sends regularly in a stream. It shows that the node is alive, and has its position.
//
// # The path of a call
//
// A new client chooses its current node by a survey. A call begins with an attempt at that node, which enters a lane, takes an idle
// connection or dials, and sends the request. If the attempt is late, `Hedging` plans hedges and `Race` sends them. The first answer ends
// the call, and moves the client if it came from another node. If all open attempts fail, `Failover` either throws the call's error, or
// lets the round continue at the next node. After a failed round the call backs off, and begins another round until its deadline.
//
// # Rules
//
// A TLS handshake costs a node as much as hundreds of requests. A fleet that reacts to late answers with handshakes makes the answers
// later still. The first four rules prevent that, as in Go:
//
// 1. Make before break. A late attempt stays open, so a cluster that is only slow fails no call. The client moves when another node
//    overtakes its own, or when an attempt fails. A silent stream stays open until another request has had an answer.
// 2. Work that a node may have begun is not begun again. A call has at most one open attempt at each node. The next request continues
//    a handshake that has timed out. A large write is not uploaded again while its node works.
// 3. A search widens slowly. A refusal leads to the next node at once, and silence after a delay. Failed rounds back off, and the spread
//    lengthens the delays.
// 4. One search serves all calls. While one call searches, the other late calls wait, and then follow it to the node that has answered.
// 5. Renewals come first. They have their own lane and connection, and in a crowd the streams reconnect after them.
// 6. A write is applied at most once. It is sent again only with its id and stamp, if no node can have applied it, or if applying it
//    twice does no harm. If no attempt learns its outcome, the call fails with `OutcomeUnknown`.
//
// Rule 2 has an exception. A load balancer may have chosen a node that has failed, so a call may have several attempts at a shared
// address. A token bucket limits these redials: see `Redials`.
//
// # Files
//
//   timeouts.ts   every fixed timeout; backoff.ts has the pauses that grow
//   nodes.ts      the path of a request: its rounds, and the I/O of each attempt
//   race.ts       carries out the hedges that `Hedging` in this file plans; attempt.ts has the state of one attempt
//   api_level.ts  which requests a node of an older release refuses, so that they go to another node
//   write.ts      ids and stamps, and when the outcome of a write is certain
//   choice.ts     the current node, and when the client leaves a far, sick or crowded one; survey.ts measures distances
//   crowd.ts      the delays that follow from the spread
//   pool.ts       the lanes of one node; backlog.ts limits the calls of the whole client
//   origin.ts     which connection a request gets; dialer.ts opens connections, and names.ts resolves host names
//   renewal.ts    when and where a session is renewed
//   resumer.ts    when a stream is given up and reopened, by the rules in stream_rules.ts
//   sharing.ts    many watches in one stream
import type { Fields } from "./answer.js";
import { isOldNodes } from "./api_level.js";
import { type DoozerError, OutcomeUnknown, TooLate, Unavailable } from "./errors.js";
import {
  beatMargin, firstRedial, hedgePause, lateTime, leastLate, leastMargin, longestWork, overdue, redialRefill, renewalGrid, resendTime,
  searchCalm, searchPause, shortest, slowUpload,
} from "./timeouts.js";
import type { Verdict, Write } from "./write.js";

/**
 * The most redials in a row that do not help. If one of three nodes behind a load balancer has failed, all eight reach the failed node only
 * once in 6,561 times.
 */
const burst = 8;
const overdraft = 4; // The redials that renewals may make beyond `burst`, since late calls may have used up all the others.
/** Each millisecond of the spread adds this many milliseconds to `redialRefill`, and to the silence after which a call redials. */
const redialSpreads = 4;
const idleTurn = 5; // A turn of the event loop that takes at most this many milliseconds shows that the program is not busy.
const busyTurns = 16; // A busy program postpones a hedge by this many turns of its event loop.
const largeWrite = 16 << 10; // From this size in bytes, a late write probes its node before it is uploaded a second time.

/**
 * The most attempts of one call that are open at once. A further hedge waits until one of them ends. If the client has a single address,
 * the hedge replaces one of them instead.
 */
export const maxOpen = 3;

/** After a slow answer, a call waits this multiple of that answer's latency before it opens a further connection. */
export const slowFactor = 2;

/** The reasons of a `TooLate` error that every node would give, so that asking another node is pointless. */
export const unanimous = ["RECOVERED", "RIGHTS_CHANGED"];

/**
 * An attempt that has ended without a result. The kinds "refused" and "too late" mean that an error was received. "not sent" means that the
 * request did not reach the node. "unknown" means that no answer came, so the node may still carry the request out.
 */
export interface Failure {
  kind: "refused" | "too late" | "not sent" | "unknown";
  error: DoozerError;
  /** The headers of the answer, if there was one. */
  headers?: Fields;
}

/** How an attempt at one node has ended. */
export type Outcome<T> = { kind: "answered"; result: T } | Failure;

/**
 * Classifies an error that a node or a proxy has sent. It is "too late" if another node may have a longer history, and otherwise "refused".
 */
export function failureOf(error: DoozerError, headers: Fields): Failure {
  return { kind: error instanceof TooLate && !unanimous.includes(error.reason) ? "too late" : "refused", error, headers };
}

/** Collects the failed attempts of one request at `count` nodes, and decides whether the request goes on, and with which error it ends. */
export class Failover {
  /** By node: the `TooLate` error of each node whose history does not reach back to the requested revision. */
  readonly tooLate = new Map<number, DoozerError>();
  /** Until when the request keeps asking other nodes after the first `TooLate` error. */
  lateEnd = Infinity;

  private readonly tooOld = new Map<number, DoozerError>(); // by node: the error of each node whose release lacks a rule that the request needs
  private last: DoozerError | undefined;
  private refusal: DoozerError | undefined; // the latest error in which a node has explained why it cannot serve
  private mayBeDone = false; // True if an attempt of a PUT or DELETE got no answer, so that a node may have applied it.

  constructor(
    private readonly request: { method?: string; repeatable: boolean },
    public count: number,
    /** The deadline of the request, by performance.now(). */
    public end: number,
    /** The state of a write that may be sent again with an id and a stamp. Undefined for other requests. */
    readonly write?: Write,
  ) {}

  /** The nodes that have shown that they cannot serve this request, so that they get no hedge. */
  get useless(): number[] {
    return [...new Set([...this.tooLate.keys(), ...this.tooOld.keys()])];
  }

  /** Notes a failed attempt, and returns what it means for the request. Throws the request's error if no other attempt may follow. */
  note(attempt: { node: number }, failure: Failure, isHedge: boolean, now: number): Verdict {
    const [{ kind, error, headers }, { method }] = [failure, this.request];
    this.mayBeDone ||= kind === "unknown" && (method === "PUT" || method === "DELETE");
    // If only a hedge gets 400 or 401, the earlier attempt may still succeed: nodes differ during an upgrade, or while a secret is rotated.
    const isOfNode = isHedge && ([400, 401].includes(error.status) || (isOldNodes(error) && this.count === 1));
    const verdict = this.write?.noteFailure(attempt, error, kind === "unknown", headers) ?? (isOfNode ? "unsettled" : "as usual");
    if (verdict === "as usual") this.noteUsual(attempt.node, failure, now);
    if (this.write?.unknown && this.end === Infinity) this.end = now + resendTime;
    return verdict;
  }

  private noteUsual(node: number, { kind, error }: Failure, now: number): void {
    const { repeatable } = this.request;
    this.tooOld.delete(node); // A later round may find the node upgraded.
    if (isOldNodes(error)) {
      this.tooOld.set(node, error);
    } else if (kind === "refused") {
      if (error.status !== 0 && error.status !== 503 && !(error.status === 504 && repeatable)) throw error;
      if (error instanceof Unavailable) this.refusal = error;
    } else if (kind === "too late") {
      this.lateEnd = Math.min(this.lateEnd, now + lateTime);
      this.tooLate.set(node, error);
    } else {
      if (kind === "unknown" && !repeatable) throw new OutcomeUnknown(error.detail);
      // If the deadline has cut this attempt off, keep the node's refusal as the error, because it is more useful than a timeout.
      if (this.last && this.last === this.refusal && now >= this.end - shortest) return;
    }
    this.last = error;
    // If a new node lacks the revision, an old one does not change that outcome.
    if (this.useless.length >= this.count) throw isOldNodes(error) ? (this.tooLate.values().next().value ?? error) : error;
  }

  /** Returns the error with which a request ends when it gives up. `rounds` is how often it has tried all nodes. */
  errorAfter(rounds: number): DoozerError {
    if (this.write?.unknown) return this.write.unknown;
    const [late] = this.tooLate.values();
    if (late && rounds >= 2) return late;
    // The nodes that did not answer may be new, so an old node's refusal is no final result. It is only the likely cause.
    const [old] = this.tooOld.values();
    const last = old ? new Unavailable(`no newer node has served the request, and ${old.detail}`, old.code, old.status, old.reason) : (this.last ?? new Unavailable("no time to ask a node"));
    return this.mayBeDone ? new OutcomeUnknown(last.detail, last.code, last.status, last.reason) : last;
  }
}

/**
 * The kind of a request. Latency is measured for each kind, because a node with a read lease answers reads alone, while writes need a
 * quorum.
 */
export type Kind = "read" | "write";

/**
 * Tracks the latency of a client's requests, to decide when one is late. It also lets only one late request at a time search for a quicker
 * node, because each search can cost TLS handshakes.
 */
export class Lateness {
  /** By node: when it last carried out a write, or answered a probe. */
  readonly workedAt: number[] = [];
  /** By node: when it last completed a TCP or TLS handshake with this client. */
  readonly dialedAt: number[] = [];
  /** By node: when a late write last sent it a probe, which is a small read that shows whether the node works. */
  readonly probedAt: number[] = [];
  /**
   * The latency of the slowest recent answer, in milliseconds. Only unusually slow answers raise it, and each later answer lowers it by an
   * eighth.
   */
  slowest = 0;

  private readonly latency: { read?: number; write?: number } = {};
  private slowAt = -Infinity; // when the latest slow answer came
  private latestWrite = Infinity; // the latency of the latest write, in milliseconds
  /** The greatest recent delay of a beat, which is the keep-alive event of a watch's stream. Each later beat lowers it a little. */
  private beatDelay = 0;
  private isSearching = false;
  private pause = 0; // the milliseconds after the latest search in which no other search begins
  private pausedUntil = -Infinity;

  /** Whether any request has had an answer. */
  get hasSample(): boolean {
    return (this.latency.read ?? this.latency.write) !== undefined;
  }

  /**
   * Returns the milliseconds without progress after which a small request is late. The caller adds time for a large body, and for the
   * spread of a busy node.
   */
  limitFor(kind: Kind): number {
    const latency = this.latency[kind] ?? this.latency.read ?? this.latency.write;
    return latency === undefined ? overdue : Math.max(leastLate, 4 * latency);
  }

  /** Adds an answer's latency `took` to the moving average. The sample is capped, so that a single stall changes the average little. */
  noteLatency(kind: Kind, took: number, now: number): void {
    if (kind === "write") this.latestWrite = took;
    const before = this.latency[kind];
    this.latency[kind] = before === undefined ? took : before + (Math.min(took, 2 * this.limitFor(kind)) - before) / 8;
    this.slowest *= 7 / 8;
    if (took > 2 * leastLate) [this.slowest, this.slowAt] = [Math.max(Math.min(took, overdue / slowFactor), this.slowest), now];
  }

  /**
   * Returns the milliseconds after which a request is late if the client has a single address, where each hedge costs a handshake.
   *
   * The limit is higher than `limitFor` after a recent slow answer. Such an answer shows that the nodes work but lack CPU time, and
   * handshakes would take more of it. A failed node causes no slow answers: it sends none, and pauses the writes of the other nodes only
   * for about `leastLate`.
   */
  redialLimitFor(kind: Kind, now: number): number {
    return Math.max(this.limitFor(kind), now - this.slowAt < searchCalm ? slowFactor * this.slowest : 0);
  }

  /**
   * The milliseconds after which the hedge of a renewal is itself late. A quick latest write lowers this limit below `limitFor`: an idle
   * client has few samples, so its average may reflect a load that has long ended. A node with many sessions holds a renewal back for up to
   * `renewalGrid`, which is no sign of load.
   */
  get urgentLimit(): number {
    return Math.min(this.limitFor("write"), Math.max(leastLate, 4 * (this.latestWrite - renewalGrid)));
  }

  /**
   * The milliseconds by which a stream's beat may be late before the client suspects the node, not counting the spread. The margin is as
   * small as the network allows, because detection is slow already: a node that is cut off still sends one more beat.
   */
  get beatMargin(): number {
    return Math.min(Math.max(leastMargin, 4 * this.beatDelay, this.limitFor("read")), beatMargin);
  }

  /** Notes by how many milliseconds a stream's beat was late. An idle client has no other sign that its network has become slow. */
  noteBeat(delay: number): void {
    this.beatDelay = Math.max(Math.min(delay, beatMargin), (this.beatDelay * 63) / 64);
  }

  /**
   * Returns the milliseconds until a request may search for another node, after `silence` milliseconds without progress at `node`. A result
   * of 0 or less means now.
   *
   * The request waits for another request's search, and for the pause after it. It also waits while `node` completes both handshakes and
   * writes: then the client's own handshakes cause the delay, and a move would repeat all of them.
   */
  waitForSearch(silence: number, now: number, node: number): number {
    const busyUntil = Math.min(this.dialedAt[node] ?? -Infinity, this.workedAt[node] ?? -Infinity) + this.limitFor("write");
    return this.isSearching ? Infinity : Math.min(Math.max(this.pausedUntil, busyUntil) - now, overdue - silence);
  }

  /** Begins a search for a quicker node, and keeps other requests from searching until `endSearch`. */
  beginSearch(now: number): void {
    const [least, most] = searchPause;
    this.pause = now - this.pausedUntil >= searchCalm ? least : Math.min(2 * this.pause, most);
    this.isSearching = true;
  }

  /**
   * Ends a search, and begins the pause before the next one. The pause also follows a search that has found a quicker node, because under
   * overload any node can win by chance.
   */
  endSearch(now: number): void {
    [this.isSearching, this.pausedUntil] = [false, now + this.pause];
  }
}

/**
 * Returns the milliseconds between a call's latest attempt and its next redial, after `count` redials. The pause starts at `limit`, the
 * time after which the call was late, and grows by half with each redial.
 */
export const pauseAfterRedials = (count: number, limit: number): number => Math.max(limit, Math.min(limit * 1.5 ** (count - 1), overdue));

/**
 * Returns the longest pause between a renewal and its next redial. The renewal was sent `left` milliseconds before the session's deadline.
 * The pause is at least `limit`, the time after which a write is late.
 *
 * The pauses shrink towards the deadline, because each redial leaves fewer clients at the failed node. About twelve redials fit into the
 * default lease on a LAN. If one of three nodes has failed, all twelve reach it once in 500,000 times.
 */
export const pauseWithinLease = (left: number, limit: number): number => Math.max(left / 6, limit);

/**
 * A token bucket for redials: the further connections that a client with a single address opens to reach another node behind a load
 * balancer. The limit keeps an outage from starting a storm of handshakes.
 */
export class Redials {
  /** The name of the node that sent the latest answer, or "" before the first answer, or if a proxy removes the names. */
  node = "";
  /** When a request on a new connection last got its answer before the late attempt that it repeated. */
  helpedAt = -Infinity;
  /** The number of all redials so far. */
  count = 0;

  private isBalanced = false; // True once different nodes have answered, which shows that the address is a load balancer.
  private tokens = burst;
  private countedAt = -Infinity;

  /** Whether all answers have named the same node, so that the address probably is no load balancer. */
  get isOneNode(): boolean {
    return this.node !== "" && !this.isBalanced;
  }

  /** Notes the name of the node that has answered, or null if the answer names none. */
  noteNode(name: string | null): void {
    if (!name) return;
    this.isBalanced ||= this.node !== "" && this.node !== name;
    this.node = name;
  }

  /**
   * Returns whether the client may redial now, and if so takes a token. A greater `spread` slows the refill of tokens, and lengthens the
   * time between two redials.
   *
   * A renewal is urgent while its session has a deadline ahead. If no token is left, all urgent renewals together may still redial once
   * every `leastLate` milliseconds.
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
   * Returns the milliseconds until a late call may redial. A result of 0 or less means now. Unless a redial has helped recently, the cause
   * may be that all nodes or the client itself lack CPU time. So all calls together then redial only as often as one call would.
   */
  waitForTurn(now: number): number {
    return now - this.helpedAt < overdue ? 0 : this.countedAt + pauseAfterRedials(Math.ceil(burst - this.tokens), leastLate) - now;
  }

  /**
   * Notes that a redial has got its answer before the late attempt. Behind a load balancer, this refunds two tokens: one for this redial,
   * and one for a redial that has reached the failed node. If the address leads to only one node, the redial has won by chance, and nothing
   * changes.
   */
  noteHelp(now: number): void {
    if (!this.isOneNode) this.helpedAt = now;
    if (this.isBalanced) this.tokens += 2;
  }
}

/**
 * Delays a hedge until the program has had a chance to read an answer that has already arrived.
 *
 * In a busy program, a request can look late although the node has answered: timers run before I/O, and an answer needs several turns of
 * the event loop. So a hedge that is due waits for one turn, or for several if the turns are long. A needless handshake would make the
 * program busier, and further calls late.
 */
export class SecondLook {
  private dueAt: number | undefined;
  private lookedAt = 0;

  /**
   * Returns whether a hedge may begin now. If the hedge is due but the result is false, the caller must ask again in the next turn of the
   * event loop.
   */
  confirms(isDue: boolean, now: number): boolean {
    const turn = now - this.lookedAt;
    const isConfirmed = isDue && this.dueAt !== undefined && (turn <= idleTurn || now - this.dueAt >= Math.min(busyTurns * turn, overdue));
    [this.dueAt, this.lookedAt] = [isDue && !isConfirmed ? (this.dueAt ?? now) : undefined, now];
    return isConfirmed;
  }
}

/** The properties of a call that decide when it is late. */
export interface Shape {
  kind: Kind;
  /** The size of the request's body, in bytes. */
  size: number;
  timeout: number;
  /** For a long poll, the milliseconds for which a healthy node may hold back its answer to the first attempt. Otherwise 0. */
  pollTime: number;
  /** A random factor. The call's hedges are delayed by `jitter * spread` milliseconds. */
  jitter: number;
}

/** The state of a call and its client, from which `Hedging.plan` decides the next step. */
export interface View {
  now: number;
  /** The call's attempts that have no outcome yet, the oldest first. There is at least one. `Attempt` describes the fields. */
  open: { node: number; silence: number; isAnswered: boolean }[];
  /** All nodes: the client's current node, and then the others in the order in which hedges try them. */
  order: number[];
  /** The milliseconds over which the clients of a busy node spread their hedges, or 0. */
  spread: number;
  /** The nodes that cannot answer this call, because their history does not reach back to the requested revision. */
  useless: number[];
}

/**
 * The next thing that a late call does at `node`. "search" sends the call to a further node. "redial" sends it on a new connection to the
 * client's single address. "follow" sends it to where another call has already had an answer. "probe" sends only a small read, which shows
 * whether the node works.
 */
export type Step = { action: "probe" | "follow" | "search" | "redial"; node: number };

/** Decides when and where a late call is sent again. Its earlier attempts stay open, so a cluster that is only slow fails no call. */
export class Hedging {
  /** True while this call searches for a quicker node. Other late calls wait for the result. */
  isSearching = false;

  private readonly tried: number[]; // the node of each attempt so far, in order
  /** True after a "follow" step. At a single address that step costs no token of `Redials`, so each call gets only one. */
  private hasFollowed = false;

  /** The call's first attempt was sent to `node` at the time `sentAt`. */
  constructor(
    private readonly lateness: Lateness,
    private readonly redials: Redials,
    private readonly call: Shape,
    node: number,
    private sentAt: number,
  ) {
    this.tried = [node];
  }

  /**
   * Returns the step that is due, or else the milliseconds until one may be due. The caller must pass a step to `take` before carrying it
   * out.
   */
  plan(view: View): Step | number {
    const [{ kind, size, timeout, pollTime, jitter }, isSingle] = [this.call, view.order.length === 1];
    const longest = 0.7 * timeout; // The rest of the timeout is left for a hedge.
    // A large body gets more time, because a hedge would share the uplink with its upload.
    const allowance = Math.min(size / slowUpload, longest) + jitter * view.spread;
    const limit = this.limitIn(view) + allowance;
    const silence = Math.min(...view.open.map((attempt) => attempt.silence)) - (this.tried.length === 1 ? pollTime : 0);

    const canProbe = size >= largeWrite && kind === "write" && (!isSingle || this.redials.isOneNode);
    const step = canProbe && Math.max(silence, limit) < Math.min(longest, limit + longestWork) && this.awaitWork(view, silence, limit);
    // Plan again soon, because an answer to another call changes the wait.
    if (step) return typeof step === "number" ? Math.min(step, leastLate) : step;
    // A client without any measured latency plans again soon, because its first answer lowers the limit.
    if (silence < limit) return Math.min(limit - silence, this.lateness.hasSample ? Infinity : leastLate);
    return isSingle ? this.planRedial(view, limit) : this.planSearch(view, silence - allowance, limit);
  }

  private limitIn({ now, open, order, spread }: View): number {
    const limit = order.length > 1 ? this.lateness.limitFor(this.call.kind) : this.lateness.redialLimitFor(this.call.kind, now);
    // An answer that is already arriving gets more time, because a hedge would take half of a narrow link.
    if (open.some((attempt) => attempt.isAnswered)) return Math.max(limit, overdue);
    if (order.length > 1) return limit;
    if (this.redials.node) return Math.max(limit, Math.min(redialSpreads * spread, overdue));
    // A client without any answer redials early, but only twice: many clients may be starting at the same time.
    const isNew = !this.lateness.hasSample && this.redials.count < maxOpen - 1;
    return isNew ? firstRedial : Math.max(limit, overdue);
  }

  /**
   * Holds back the hedge of a large write while its node works, since a second upload would only add to the load. Returns a probe that
   * tests the node, or the milliseconds to wait, or 0 if the hedge may go ahead. All calls share one probe for each node.
   */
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
    // If all hedges have failed, let other calls search: the nodes may have refused only this call.
    if (open.length === 1 && (this.tried.length >= maxOpen || free.length === 0)) this.endSearch(now);
    const tries = (node: number) => this.tried.filter((other) => other === node).length;
    const [node] = free.sort((a, b) => tries(a) - tries(b));
    if (node === undefined || open.length >= maxOpen) return Infinity;
    if (node === order[0] && tries(node) === 0) return { action: "follow", node };
    const pause = Math.min(limit * 2 ** (this.tried.length - 1), Math.max(2 * limit, hedgePause));
    const left = Math.max(this.sentAt + pause - now, this.isSearching ? 0 : this.lateness.waitForSearch(silence, now, open[0]?.node ?? node));
    return left > 0 ? left : { action: "search", node };
  }

  /** Returns whether a planned step may begin, and if so records it. Only a redial can be refused, for lack of a token. */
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

  /** Ends this call's search, if it has one, so that other calls may search. */
  endSearch(now: number): void {
    if (this.isSearching) this.lateness.endSearch(now);
    this.isSearching = false;
  }
}
