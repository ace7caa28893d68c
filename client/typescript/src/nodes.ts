import { type Answer, Buffered, type Fields, type Head, type Incoming, joinParts, streamingResponse } from "./answer.js";
import { explainOldNode, isOldNodes } from "./api_level.js";
import { Attempt } from "./attempt.js";
import { Backlog } from "./backlog.js";
import { pauseAfterRound } from "./backoff.js";
import { Choice } from "./choice.js";
import type { Content, Source } from "./client_file.js";
import { Closers } from "./closers.js";
import type { Crowd } from "./crowd.js";
import { NotSent } from "./dialer.js";
import { withPath, withUser } from "./error_path.js";
import { Denied, DoozerError, errorOf, OutcomeUnknown, Unavailable } from "./errors.js";
import { beatHeader, Exchange, NoAnswer, Stream } from "./exchange.js";
import { Failover, type Failure as Refusal, failureOf, type Kind, type Outcome, slowFactor } from "./failover.js";
import { FetchSetup } from "./fetch_setup.js";
import { checkHead } from "./http1.js";
import { checkUnchanged, checkWhole, hasHeader } from "./integrity.js";
import { hostOf, Names } from "./names.js";
import { Pool, type Lane } from "./pool.js";
import { accepts, answersReady, askBeforehand, isReady, ping } from "./probe.js";
import { processLabel } from "./process_label.js";
import { type Call, Opening, Race } from "./race.js";
import { Silence } from "./silence.js";
import { sleep, within } from "./time.js";
import { connectTime, leastLate, lookupLate, maxOvertime, maxPatience, near, overdue, reachTime, redialPause, shortest, surveyTime, wantedBeat } from "./timeouts.js";
import { defaultTransport, throwIfInvalidKey, type Transport } from "./transport.js";
import { decode, encode, secretIn, userIn, type Value } from "./values.js";
import { Claim, isOfSession, Stamps, takesStamp, Write } from "./write.js";

/** Parameters of a request. Those that are undefined are left out. */
export type Query = Record<string, string | number | undefined>;

/** A request to any node. One that is not repeatable is sent again only with a stamp: a node that breaks off may have done it. */
export interface Request {
  method?: string;
  path: string;
  query?: Query;
  headers?: Record<string, string>;
  body?: Uint8Array | string;
  timeout: number; // in milliseconds, for all attempts together
  repeatable: boolean;
  stream?: boolean; // return the answer when its headers are there; the signal also ends it
  followsRead?: boolean; // the stream may take the connection of a call that has just ended: see `Sending.takesIdle`
  inBackground?: boolean; // no caller waits for it, so the pauses between its attempts are longer
  node?: number | undefined; // the only one that gets the request: once, and with all the time
  attempt?: Attempt; // shows the progress at that node
  queueTime?: number; // milliseconds that it waits for other such requests, to use the same connection
  afresh?: boolean | undefined; // see `Sending`
  lateSince?: number | undefined; // the same
  isEarly?: boolean; // the same
  isUrgent?: boolean; // it renews a session shortly before its deadline: see `timeToDeadline`
  skipsQueue?: boolean; // the late calls at an only address may fill its lane
  claim?: Claim; // of the lock that it asks for
  signal?: AbortSignal | undefined;
  onUnknown?: () => void; // called for each attempt whose outcome is unknown: a node may still carry it out
}

/** Makes the result of a request from a successful answer. */
type Reader<T> = (answer: Incoming, exchange: Exchange, node: number) => T | Promise<T>;

/** The route of shared streams. */
export const watchesPath = "/v1/watches";
/** With this header, a request says that it comes from the holder of the session that it begins, renews or ends, or whose place it changes. */
export const asHolder = { "Doozer-Holder": "self" };
/** With this header, a request for a lock joins the queue, and does not wait. */
export const atOnce = { Prefer: "wait=0" };

const errorName = /^(UNKNOWN_VERB|READONLY|TOO_LATE|REV_MISMATCH|BAD_PATH|MISSING_ARG|RANGE|NOTDIR|ISDIR|NOENT|OTHER)$/;
const forcedHeader = "Doozer-Forced"; // requests repeat its greatest value, so that a superseded cluster refuses them
const nodeHeader = "Doozer-Node";
const probePath = "/v1/files/ctl/id"; // it needs quorum, and each user may read it
const plainPath = /^(?:\/[\w-][\w.-]*)+$/; // needs no encoding
const tooLarge = [413, 414, 431]; // these statuses are about the request, so another attempt would not help

/** The key that a node's JSON has for these requests. */
const keys = Object.entries({
  rev: /^[A-Z]+ \/v1\/(files|txn|walk)|^PUT \/v1\/instances\//,
  lease_ms: /^(POST|PUT) \/v1\/sessions/,
  held: /^POST \/v1\/(locks|elections)\//,
  leader: /^GET \/v1\/elections\//,
});

/** The nodes of a cluster, and which of them gets the next request. */
export class Nodes {
  /** The node with which requests begin. */
  readonly choice: Choice;

  /** What the sessions know about the load of the cluster. */
  readonly crowd: Crowd;

  /** What `Client.close` ends before the connections. */
  readonly closers = new Closers();

  /** For how long the cluster has not answered. Streams do not count, since a node without quorum also accepts them. */
  readonly silence = new Silence();

  /** Whether new connections need a TLS handshake. */
  readonly isSecure: boolean;

  /** When a request last had a result, by performance.now(). */
  servedAt = -Infinity;

  private readonly urls: string[]; // only grows, since requests have indexes; `choice` has those in use
  private readonly trips: number;
  private readonly pools: Pool[];
  private readonly backlog = new Backlog();
  private readonly stamps = new Stamps();
  private readonly names = new Names();
  private readonly fetchSetup = new FetchSetup();
  private readonly fetch = defaultTransport(this.names, this.fetchSetup);
  private readonly carrier: Transport = (url, target, init, wait) => (this.transport ?? this.fetch)(url, target, init, wait, this.names);
  private prefetched = 0; // how many of the URLs have had a lookup
  private sessions = 0; // that are beginning, open or closing

  // These fields hold secrets. With "#", no logger or serializer can reach them.
  readonly #headers: Record<string, string> = {};
  readonly #secret: string = ""; // the first one; a client file can replace it with another one of the same user
  #file: Source | undefined;
  #content: Content | undefined; // of the file, whose addresses and CAs are in use

  constructor(urls: string | string[], secret: Value | undefined, private transport?: Transport) {
    const list = typeof urls === "string" ? urls.split(",") : (urls ?? []);
    if (list.some((url) => url.includes("@"))) {
      throw new TypeError("an address of a node has no user or secret in it: give the secret as the option secret");
    }
    if (list.length === 0) throw new TypeError("there is no address of a node");
    this.urls = list.map(originOf);
    this.pools = list.map(() => new Pool());
    if (secret !== undefined) {
      this.#headers["Authorization"] = loginWith(secret);
      this.#secret = secretIn(secret);
    }
    const isHealthy = (node: number) => this.isHealthy(node);
    this.isSecure = this.urls.some((url) => url.startsWith("https:"));
    if (transport || (this.isSecure && this.ownsConnections)) {
      // Handshakes are costly, so only the nearest node gets one.
      const confirm = (node: number) => this.confirm(node);
      this.trips = 1; // of a probe
      const confirmFirst = transport ? undefined : (node: number, signal: AbortSignal) => answersReady(this.urls[node]!, signal, this.carrier);
      this.choice = new Choice(this.urls.length, (node, signal) => accepts(this.urls[node]!, signal, this.names), near, isHealthy, confirm, confirmFirst);
    } else {
      this.trips = this.isSecure ? 3 : 2; // TCP, TLS, and the request
      this.choice = new Choice(this.urls.length, (node, signal) => isReady(this.urls[node]!, signal, this.names, this.carrier), this.trips * near, isHealthy);
    }
    this.crowd = this.choice.crowd;
  }

  /** The name in the secret of a user. It can be a part of a secret of the cluster: see `userIn`. */
  get user(): string {
    return userIn(this.#secret);
  }

  /** Whether requests use the client's own connections, and not those of `fetch`. */
  private get ownsConnections(): boolean {
    return this.transport !== undefined || this.fetchSetup.canBypass;
  }

  /** Whether a request for a lock can have an id, and the header `atOnce`. */
  get takesClaims(): boolean {
    return Boolean(this.stamps.latest);
  }

  /** Returns whether reads and writes work at a node. A renewal there shows the same, or can use the connection afterwards. */
  private confirm(node: number): Promise<boolean> {
    const [pool, timeout] = [this.pools[node]!, surveyTime + this.crowd.extraTime];
    return pool.inTurn(timeout / 4, undefined, true, async () => {
      if (performance.now() - pool.renewals.servedAt < overdue) return true;
      return ping(this.urls[node]!, "/readyz", timeout, undefined, this.carrier).catch(() => false);
    });
  }

  /** Returns whether a node answers, and is not sick. Only a request with a secret learns that. */
  private async isHealthy(node: number): Promise<boolean> {
    try {
      await this.askCheaply({ path: "/v1/access", query: { path: "/" }, timeout: surveyTime + this.crowd.extraTime, repeatable: true, node });
    } catch (why) {
      if (isOutage(why)) return false;
    }
    return !this.choice.isSick(node);
  }

  /** Notes what an answer or a beat says about its node: nothing, or over how many milliseconds the clients should leave. */
  noteSickness(node: number, told: string | null | undefined): void {
    this.choice.noteSickness(node, told && /^\d+$/.test(told) ? Number(told) : undefined);
  }

  /** Closes the client's own connections: idle ones now, and the others after their answers. */
  closeConnections(): void {
    this.transport?.close?.();
    this.fetch.close?.();
  }

  /** Counts a session, for which the client keeps its connections. Returns the call that says that it has ended. */
  addSession(): () => void {
    this.sessions++;
    return () => {
      if (--this.sessions === 0) this.fetch.endSessions?.();
    };
  }

  /** Reads the client file, or the files that the environment names, again whenever an attempt fails. */
  follow(file: Source): void {
    [this.#file, this.#content] = [file, file.content];
  }

  /** Takes the addresses, the CAs and the client's certificate of a source. */
  private updateNodes(content: Content): void {
    if (content === this.#content || content.urls.length === 0) return;
    let listed: string[];
    try {
      listed = [...new Set(content.urls.map(originOf))];
    } catch {
      return;
    }
    const added = listed.filter((url) => !this.urls.includes(url));
    this.urls.push(...added);
    this.pools.push(...added.map(() => new Pool()));
    this.choice.replaceNodes(listed.map((url) => this.urls.indexOf(url)));
    const ca = content.cas.join("");
    if (ca !== this.#content?.cas.join("") || content.own !== this.#content.own) this.transport = this.transport?.withCredentials?.({ ca: ca || undefined, ...content.own });
    this.#content = content;
  }

  private get count(): number {
    return this.choice.count;
  }

  /** Whether sessions wait for renewals at several nodes. Then further requests would find no node sooner. */
  get isSearching(): boolean {
    return this.pools.filter((pool) => pool.renewals.isBusy).length > 1;
  }

  private get forced(): string {
    return this.#headers[forcedHeader] ?? "";
  }

  /** The addresses of the nodes, sorted. */
  get addresses(): string[] {
    return [...new Set(this.choice.order().map((node) => this.urls[node]!))].sort();
  }

  /** The milliseconds in which all nodes can say that they do not have a revision. */
  get roundTime(): number {
    return (reachTime + connectTime) * this.count;
  }

  /** Sends a request to one node after the other until one answers, and returns that answer, complete unless it is a stream. */
  ask(r: Request): Promise<Response> {
    return this.send(r, async (answer, exchange) => {
      if (!r.stream) return (await readWhole(r, answer, exchange)).toResponse();
      exchange.keep(Infinity);
      return streamingResponse(answer, () => exchange.close());
    });
  }

  /** Is `ask` for a complete answer that no program gets. If a program has replaced `ask`, that still sees the request. */
  askCheaply(r: Request): Promise<Answer> {
    return this.ask === builtInAsk ? this.send(r, (answer, exchange) => readWhole(r, answer, exchange)) : this.ask(r);
  }

  /** Returns a stream of events from the first node that sends one. It breaks if nothing comes for `silence` milliseconds. */
  async open(r: Request, silence: number): Promise<Stream> {
    const program = await processLabel();
    const sent = this.forced;
    const headers = { ...r.headers, [beatHeader]: String(wantedBeat), ...(program && { "Doozer-Program": program }) };
    return this.send({ ...r, headers, stream: true }, async (answer, exchange, node) => {
      const told = answer.headers.get(forcedHeader);
      const stream = new Stream(exchange, answer, node, () => this.forced !== sent && this.forced !== told);
      if (typeOf(answer) !== "text/event-stream") throw new NoAnswer(`${typeOf(answer)} in place of a stream of events`);
      await stream.begin(silence);
      return stream;
    });
  }

  /**
   * Posts JSON to one node, once, and returns the status, or 0 without an answer. The outcome does not count for the node or the cluster:
   * the route needs no quorum, and a proxy may forbid it. The request takes no place in a lane, and no connection that is reserved for renewals.
   */
  postAside(node: number, { path, body, timeout, signal, afresh }: Omit<Request, "repeatable">): Promise<number> {
    const init = { method: "POST", headers: { ...this.#headers, "Content-Type": "application/json" }, body, afresh };
    return askBeforehand(new Exchange(signal, timeout, Infinity), this.urls[node]!, path, init, this.carrier).then(({ status }) => status, () => 0);
  }

  /** Throws the error that `open` would throw for a watch, but opens no stream, and so needs no connection of its own. */
  checkWatch(r: Request): Promise<void> {
    return this.send({ ...r, headers: { ...r.headers, "Doozer-Check": "1" } }, async (answer, exchange) => {
      // If a proxy removes the header, the node opens the stream.
      if (answer.status === 204) await exchange.readAll(answer);
      else if (typeOf(answer) !== "text/event-stream") throw new NoAnswer(`${typeOf(answer)} in place of a stream of events`);
      exchange.close();
    });
  }

  /** Sends a request to one node after the other, and returns what `read` makes of the first successful answer. */
  private send<T>(r: Request, read: Reader<T>): Promise<T> {
    if (r.node !== undefined || r.stream || r.query?.["wait"] || isRenewal(r)) return this.sendWithin(r.timeout, r, read);
    return this.backlog.run(r.timeout, r.signal, (left) => this.sendWithin(left, r, read));
  }

  private async sendWithin<T>(left: number, given: Request, read: Reader<T>): Promise<T> {
    const checked = checkHead(given.method ?? "GET", given.headers ?? {});
    const r = given.headers ? { ...given, headers: checked } : given;
    const claim = r.repeatable && isOfSession(r.method ?? "GET", r.path) ? (r.claim ?? new Claim()) : undefined;
    const isWrite = (claim || takesStamp(r.method ?? "GET", r.path)) && r.node === undefined && r.query?.["id"] === undefined;
    const failover = new Failover(r, this.count, performance.now() + left, isWrite ? new Write(this.stamps, r.repeatable, claim) : undefined);
    if (r.node !== undefined) {
      const outcome = await this.attemptWithFile(r.attempt ?? new Attempt(r.node), r, read, failover);
      if (outcome.kind !== "answered") throw outcome.error;
      return outcome.result;
    }
    if (r.stream || r.signal?.aborted || !(r.timeout > 0) || !this.choice.isPrepared || this.needsNames(0)) return this.sendInRounds(r, read, failover);

    this.choice.lookAround();
    const content = this.#content;
    const order = this.choice.order();
    const opening = this.openAt(this.choice.first, r, read, failover);
    const outcome = await opening.promptOutcome();
    return outcome?.kind === "answered" ? outcome.result : this.sendInRounds(r, read, failover, opening, content, order);
  }

  private openAt<T>(node: number, r: Request, read: Reader<T>, failover: Failover): Opening<T> {
    return new Opening(node, (attempt) => this.attemptWithFile(attempt, r, read, failover));
  }

  /** Returns whether a request waits for a name server after so many attempts. */
  private needsNames(attempts: number): boolean {
    return this.prefetched < this.urls.length && (this.ownsConnections || this.count > 1 || attempts > 0);
  }

  /**
   * Tries all nodes until the time is over. The rounds begin again when the client file changes. `opening` is a first attempt that
   * has already begun, with the content and the order of that time.
   */
  private async sendInRounds<T>(r: Request, read: Reader<T>, failover: Failover, opening?: Opening<T>, content = this.#content, order = this.choice.order()): Promise<T> {
    const count = order.length;
    failover.count = count;
    const left = () => failover.end - performance.now();
    const race = async (first: Opening<T>) => {
      const call = this.callOf(r, read, failover);
      const winner = await new Race(this.choice, call, first).run().catch(async (why: unknown) => {
        // Old nodes refuse at once, and programs repeat a call after `Unavailable` without a pause of their own.
        if (isOldNodes(why)) await sleep(Math.min(redialPause, left()), r.signal);
        throw why;
      });
      if (!winner && call.canBeHedged) r = asHedge(r); // otherwise the next silent node would look like a long poll
      return winner;
    };
    const early = opening && (await race(opening));
    if (early) return early.result;

    let attempt = opening ? 1 : 0;
    for (; left() > (attempt && shortest); attempt++) {
      if (this.needsNames(attempt)) await this.prefetchNames((left() * 2) / 3, r.signal);
      while (r.stream && r.inBackground && this.crowd.holdsWatches && left() > r.timeout / 2 && !r.signal?.aborted) await sleep(redialPause, r.signal);
      if (attempt < count) {
        await this.choice.prepare(left() / 3, r.signal);
        const untried = order.splice(attempt);
        order.push(...this.choice.order().filter((node) => untried.includes(node)));
      } else if (attempt % count === 0) {
        if (attempt >= 2 * count && performance.now() >= failover.lateEnd) break;
        const least = r.inBackground && failover.tooLate.size === 0 ? this.crowd.leastPause() : 0;
        await sleep(Math.min(Math.max(least, pauseAfterRound((attempt - 1) / count, r.inBackground === true)), left()), r.signal);
        if (left() <= shortest) break;
      }
      r.signal?.throwIfAborted();
      if (content !== this.#content) return this.sendInRounds(r, read, failover);
      const index = order[attempt % count]!;
      if (failover.tooLate.has(index) || (attempt >= count && !this.pools[index]!.allowRetry())) continue;
      const winner = await race(this.openAt(index, r, read, failover));
      if (winner) {
        if (attempt) this.choice.beginWith(winner.node);
        return winner.result;
      }
    }
    throw failover.errorAfter(Math.floor(attempt / count));
  }

  /** Returns a request as a race needs it. */
  private callOf<T>(r: Request, read: Reader<T>, failover: Failover): Call<T> {
    const [{ hasOneAddress, redials, lateness }, isAwaited] = [this.choice, !(r.stream && r.inBackground)];
    const isFirst = !lateness.hasSample && !r.query?.["rev"]; // a node may wait for a revision
    // At a single address whose answers name no node, a request gives up a silent connection as soon as it would be hedged.
    const isWorthwhile = redials.node !== "" || (isAwaited && (!hasOneAddress || isFirst));
    return {
      failover,
      shape: { kind: kindOf(r), size: r.body?.length ?? 0, timeout: r.timeout, pollTime: pollTimeOf(r), jitter: 0.5 + Math.random() },
      canBeHedged: failover.write !== undefined || (isIdempotent(r) && isWorthwhile),
      probe: (node) => this.askCheaply({ path: probePath, timeout: overdue, repeatable: true, node, skipsQueue: true }),
      isStream: r.stream === true,
      onUnknown: r.onUnknown,
      send: (attempt, late, afresh) => {
        const sent = late ? { ...asHedge(r), afresh, lateSince: late.silentSince, skipsQueue: hasOneAddress } : r;
        return this.attemptWithFile(attempt, sent, read, failover);
      },
    };
  }

  /**
   * Waits for the first answer of a name server. Node.js makes two lookups at a time, so attempts in turn could miss each answer. The wait
   * also ends when `fetch` gets through, since its proxy may look up the names.
   */
  private async prefetchNames(timeout: number, signal: AbortSignal | undefined): Promise<void> {
    const { length } = this.urls;
    const urls = this.choice.order().map((node) => this.urls[node]!);
    const [known, over] = [this.names.prefetch(urls.map(hostOf)), new AbortController()];
    const pingWhenLate = async (url: string): Promise<unknown> => {
      await sleep(lookupLate, over.signal);
      return over.signal.aborted || ping(url, "/livez", Infinity, over.signal);
    };
    await within(Promise.any([known, ...(this.ownsConnections ? [] : urls.map(pingWhenLate))]), timeout, signal);
    over.abort();
    this.prefetched = length;
  }

  private extraTimeFor(r: Request): number {
    return r.inBackground ? this.crowd.extraTime : 0;
  }

  /** Makes an attempt, and reads the client file if it fails. A denied request has had no effect, so a newer secret repeats it. */
  private async attemptWithFile<T>(attempt: Attempt, r: Request, read: Reader<T>, failover: Failover): Promise<Outcome<T>> {
    const sent = this.#headers["Authorization"];
    const queueTime = r.queueTime && !r.skipsQueue ? Math.min(r.queueTime, (failover.end - performance.now()) / 4) : 0;
    const pool = this.pools[attempt.node]!;
    attempt.queue = laneFor(r, pool);
    const send = () => this.attempt(attempt, r, read, failover);
    const outcome = await (queueTime > 0 ? pool.inTurn(queueTime, r.signal, isRenewal(r), send) : send());
    if (!this.#file || attempt.isDropped || outcome.kind === "answered" || !(outcome.error instanceof Denied || isOutage(outcome.error))) return outcome;
    const content = this.#file.reload();
    this.updateNodes(content);
    for (const secret of outcome.error instanceof Denied ? content.secrets : []) {
      const login = loginWith(secret);
      if (login === sent || userIn(secretIn(secret)) !== this.user) continue; // sessions and copies of files belong to a user
      const again = await this.attempt(attempt, { ...r, headers: { Authorization: login, ...r.headers } }, read, failover);
      const status = again.kind === "answered" ? 200 : again.error.status;
      if (status === 401) continue;
      if (status > 0 && status < 500) this.#headers["Authorization"] = login; // the node has checked it
      return again;
    }
    return outcome;
  }

  /** Waits for a turn at one node, and sends the request there. */
  private async attempt<T>(attempt: Attempt, r: Request, read: Reader<T>, failover: Failover): Promise<Outcome<T>> {
    const index = attempt.node;
    const url = this.urls[index]!;
    const pool = this.pools[index]!;
    const lane = laneFor(r, pool);
    const target = targetOf(r.path, r.query ?? {});
    const share = r.timeout / Math.min(3, this.count); // so other nodes have time left
    const begun = performance.now();
    if (!r.stream && !r.query?.wait) this.silence.noteAttempt(begun);
    const isAdmitted = lane.tryEnter() || (await lane.enter(Math.min(share, failover.end - shortest - begun), r.signal));
    failover.end += Math.max(0, lane.servedAt - begun); // the time in a queue that moves does not count
    if (!isAdmitted) {
      r.signal?.throwIfAborted();
      return { kind: "not sent", error: new Unavailable(`${url}: earlier requests of this client have taken all the time`) };
    }
    const exchange = new Exchange(r.signal, patienceFor(r) + this.extraTimeFor(r), failover.end);
    exchange.onDial = () => {
      this.choice.lateness.dialedAt[index] = performance.now();
      attempt.dialSteps++;
    };
    if (r.afresh) this.names.rotate();
    const { turn } = this.names;
    try {
      const hasPrelude = failover.write?.needsStamp || this.needsPing(r, pool);
      if (hasPrelude) await this.prepareWrite(attempt, r, share, failover);
      const identity = failover.write ? failover.write.admit(attempt, this.stamps.newID()) : {};
      if (!identity || attempt.isDropped) {
        exchange.close();
        return { kind: "not sent", error: new Unavailable(`${url}: another node has got the request`) };
      }
      const stamped = identity.id ? withQuery(target, identity) : target;
      const outcome = await this.exchange(attempt, stamped, hasPrelude ? { ...r, afresh: false } : r, read, attempt.use(exchange));
      if (outcome.kind === "refused" && isOutage(outcome.error) && !isOldNodes(outcome.error)) { // an old node still serves other requests
        await this.noteRefusal(index, outcome, turn, r);
      } else {
        lane.servedAt = performance.now();
        if (!r.stream) this.silence.end();
      }
      if (outcome.kind === "refused" && isOldNodes(outcome.error) && this.choice.hasOneAddress) {
        await this.retireConnections(index, outcome.headers, r); // Behind a load balancer, the next connection may reach a newer node.
      }
      return outcome;
    } catch (why) {
      exchange.close();
      if (attempt.isDropped) throw why; // that says nothing about the node
      throwIfInvalidKey(why);
      if (r.signal?.aborted) this.silence.end();
      if (r.signal?.aborted && !r.query?.["wait"] && pool.noteAborted(begun)) this.choice.noteFailure(index);
      r.signal?.throwIfAborted();
      if (!isCutPoll(r, begun, failover.end)) {
        this.choice.noteFailure(index);
        if (this.choice.hasOneAddress && !attempt.isReplaced) this.names.rotate(turn);
        pool.noteAttempt(false);
      }
      return { kind: neverSent(why) ? "not sent" : "unknown", error: new Unavailable(`${url}: ${this.names.explain(hostOf(url), describe(why))}`) };
    } finally {
      attempt.finish();
      lane.leave();
    }
  }

  /** Leaves a node that cannot serve requests. At an only address, that takes a new connection. */
  private async noteRefusal(node: number, { error, headers }: Refusal, turn: number, r: Request): Promise<void> {
    this.choice.noteFailure(node);
    if (!error.status || !this.choice.takeRedial(isRenewal(r), r.isUrgent)) return;
    this.names.rotate(turn);
    await this.retireConnections(node, headers, r);
  }

  /** Closes the idle connections that may lead to the node that has refused `r` with these headers. */
  private async retireConnections(node: number, headers: Fields | undefined, r: Request): Promise<void> {
    await (this.transport ?? this.fetch).retire?.(this.urls[node]!, headers?.get(nodeHeader) ?? undefined, isRenewal(r));
  }

  private needsPing(r: Request, pool: Pool): boolean {
    return !r.repeatable && pool.isStale && (this.ownsConnections || this.count > 1); // fetch keeps no such old connection
  }

  /** Gets a stamp for a write that needs one, or else pings a node that has been idle. That leaves a connection, or throws `NotSent`. */
  private async prepareWrite(attempt: Attempt, r: Request, share: number, { write, end }: Failover): Promise<void> {
    const [url, pool, needsStamp] = [this.urls[attempt.node]!, this.pools[attempt.node]!, write?.needsStamp];
    const needsPing = this.needsPing(r, pool);
    const hiddenSteps = (this.trips - 1) * pool.roundTrip; // fetch does not report its handshakes
    const asked = write?.nextRoute(r);
    const most = asked?.route === 0 ? Math.min(connectTime, Math.max(3 * shortest, (r.timeout * 2) / 3)) : maxPatience; // a proxy may be silent at that route alone
    const stampTime = Math.min(Math.max(1000, r.timeout / 3), most);
    const patience = Math.min(needsStamp ? stampTime : Infinity, needsPing ? Math.min(connectTime, share) : Infinity) + hiddenSteps;
    const exchange = attempt.use(new Exchange(r.signal, patience, end));
    const login = r.headers?.["Authorization"];
    const headers = asked?.path.startsWith("/v1/") ? { ...this.#headers, ...asked.headers, ...(login && { Authorization: login }) } : {};
    const handshakeTime = needsPing ? patience : this.handshakeTimeFor(r);
    const init = { method: asked?.method ?? "GET", headers, body: asked?.body, handshakeTime, afresh: r.afresh, lateSince: r.lateSince };
    const target = asked ? targetOf(asked.path, asked.query) : "/livez";
    const answer = await askBeforehand(exchange, url, target, init, this.carrier).catch((why: NotSent) => {
      if (asked && why.cause && neverSent(why.cause)) write?.noteUnsent();
      throw why;
    });
    if (asked) write?.noteAnswer(asked.route, answer.status);
    if (!write || !asked || !needsStamp) return;
    this.noteHeaders(attempt.node, r, answer.headers, answer.status < 500 && ![401, 408, 429].includes(answer.status));
    if (answer.status < 500) this.choice.lateness.noteLatency("read", attempt.silence, performance.now());
    else if (write.needsStamp) throw new NotSent(`${asked.path}: ${answer.status} ${answer.statusText}`);
  }

  /** An only address may be a load balancer, where the next connection reaches another node. So it keeps no handshake. */
  private handshakeTimeFor(r: Request): number | undefined {
    if (this.count === 1) return undefined;
    return r.node === undefined ? Math.min(connectTime, r.timeout / 3) + this.extraTimeFor(r) : r.timeout;
  }

  /** Notes what an answer says about its node and the cluster. `isComplete`: a missing stamp or spread means that there is none. */
  private noteHeaders(node: number, r: Request, headers: Fields, isComplete: boolean): void {
    const forced = headers.get(forcedHeader) ?? "";
    if (forced > this.forced) this.#headers[forcedHeader] = forced;
    this.noteSickness(node, headers.get("Doozer-Sick"));
    this.choice.redials.noteNode(headers.get(nodeHeader));
    this.stamps.note(headers, isComplete);
    if (isComplete) this.crowd.noteSpread(Number(headers.get("Doozer-Spread")) || 0, isRenewal(r));
    if (headers.has("Doozer-Crowded")) void this.choice.leaveCrowded(node, this.crowd.spread);
  }

  /** Sends a request and reads its answer. */
  private async exchange<T>(attempt: Attempt, target: string, r: Request, read: Reader<T>, exchange: Exchange): Promise<Outcome<T>> {
    const index = attempt.node;
    const url = this.urls[index]!;
    const pool = this.pools[index]!;
    // Without Accept-Encoding, a proxy may use any coding. It comes first, since a property after a spread costs microseconds.
    const headers = hasHeader(r.headers, "accept-encoding")
      ? { ...this.#headers, ...r.headers }
      : { "Accept-Encoding": "identity", ...this.#headers, ...r.headers };
    const init = {
      method: r.method ?? "GET", headers, body: r.body, handshakeTime: this.handshakeTimeFor(r),
      isStream: r.stream === true, isPoll: pollTimeOf(r) > 0, afresh: r.afresh, lateSince: r.lateSince,
      isRenewal: isRenewal(r), isEarly: r.isEarly, beginsSession: r.method === "POST" && r.path === "/v1/sessions",
      patience: laneFor(r, pool) === pool.requests ? () => Math.min(slowFactor * this.choice.lateness.slowest, r.timeout / 4) : undefined,
      isAmongCalls: pool.requests.hasSeveral,
      takesIdle: r.followsRead && this.sessions === 0 && performance.now() - pool.requests.servedAt < leastLate,
    };
    const sent = performance.now();
    const answer = await exchange.fetch(url, target, init, this.carrier);
    const isOK = answer.status >= 200 && answer.status < 300;
    if (!r.query?.["wait"]) {
      pool.latency = performance.now() - sent;
      if (answer.status < 500) this.choice.lateness.noteLatency(kindOf(r), attempt.silence, performance.now());
    }
    pool.noteAttempt(true);
    this.noteHeaders(index, r, answer.headers, isOK && r.path.startsWith("/v1/"));
    if (answer.status === 503 && isRenewal(r) && answer.headers.get("Connection") === "close") this.choice.noteHandOver();
    if (!isOK) {
      const error = withPath(withUser(explainOldNode(await errorIn(answer, exchange, url, r.path), url, r), this.#secret), r);
      exchange.close();
      return failureOf(error, answer.headers);
    }
    checkUnchanged(r, answer);
    const result = await read(answer, exchange, index);
    this.choice.noteAnswer(index, this.trips * (performance.now() - sent));
    this.servedAt = performance.now();
    if (kindOf(r) === "write") this.choice.lateness.workedAt[index] = this.servedAt;
    return { kind: "answered", result };
  }
}

const builtInAsk = Nodes.prototype.ask;

/** Reports whether a request that has failed so can succeed later. */
export const isOutage = (why: unknown): boolean => why instanceof Unavailable || why instanceof OutcomeUnknown;

/** Reports whether a request has failed for its own path or value, so that a repetition would fail too. */
export function isWrongRequest(why: unknown): boolean {
  if (!(why instanceof DoozerError)) return true;
  return ["BAD_PATH", "ISDIR", "NOTDIR"].includes(why.code) || why.status === 400 || tooLarge.includes(why.status) || why.reason === "HOLDERS_DIFFER";
}

const kindOf = (r: Request): Kind => ((r.method ?? "GET") === "GET" || r.stream ? "read" : "write");

/** Reports whether several nodes may have a request at the same time, although the client adds no id. */
function isIdempotent(r: Request): boolean {
  if (!r.repeatable) return false;
  if (kindOf(r) === "read") return !r.query?.["wait"] || r.path.startsWith("/v1/elections/");
  return r.query?.["stamp"] !== undefined || /^\/v1\/(?:sessions|instances)\//.test(r.path);
}

/** Returns the milliseconds for which a healthy node may hold back its answer. */
const pollTimeOf = (r: Request): number => (r.headers?.["Prefer"] ? 0 : Number(r.query?.["wait"] ?? 0) * 1000);

/** Reports whether the caller's own deadline has just ended a long poll that was not late. That says nothing about the node. */
function isCutPoll(r: Request, begun: number, end: number): boolean {
  const [pollTime, now] = [pollTimeOf(r), performance.now()];
  return pollTime > 0 && now >= end - leastLate && now < begun + pollTime + leastLate;
}

/** Returns the request for a hedge. A long poll has already waited. */
function asHedge(r: Request): Request {
  if (!r.query?.["wait"]) return r;
  return kindOf(r) === "read" ? { ...r, query: { ...r.query, wait: undefined } } : { ...r, headers: { ...r.headers, ...atOnce } };
}

const loginWith = (secret: Value): string => "Basic " + encode(":" + secretIn(secret)).toBase64();

const isRenewal = (r: Request): boolean => r.method === "PUT" && r.path.startsWith("/v1/sessions/");

/** Returns the lane in which a request takes its turn. */
function laneFor(r: Request, pool: Pool): Lane {
  if (r.stream || r.skipsQueue || r.query?.["wait"]) return pool.waits;
  return isRenewal(r) ? pool.renewals : pool.requests;
}

/** Returns the address of a node without a slash at the end. */
function originOf(text: string): string {
  const shown = text.replace(/\?.*/s, ""); // addresses of other tools have their secret behind it
  try {
    const { protocol, origin, pathname, search, hash } = new URL(text.trim());
    if (/^https?:$/.test(protocol) && pathname === "/" && !search && !hash) return origin;
  } catch {
    // not even a URL
  }
  throw new TypeError(`"${shown}" is not the address of a node, as in http://10.0.0.1:8080`);
}

/** Returns the path of a URL for a file or directory, or throws if no file can have this path. */
export function fileURL(prefix: string, path: string): string {
  checkPath(path);
  return prefix + path;
}

/** Throws unless a path is text that begins with a slash. */
export function checkPath(path: string): void {
  if (typeof path !== "string") throw new TypeError(`a path is a string, not ${path === null ? "null" : typeof path}`);
  if (!path.startsWith("/")) throw errorOf(400, "BAD_PATH", `"${path}" does not begin with a slash, as in "/${path}"`);
}

/**
 * Returns the revision of a file, or undefined if the answer is something else. Proxies that
 * compress change the tag around it, as in W/"7-gzip". Web servers have other tags for pages.
 */
export function revisionIn(answer: Head): number | undefined {
  const digits = /^(?:W\/)?"?(\d+)(?:[-;:+]+[a-z]+)?"?$/.exec(answer.headers.get("ETag") ?? "")?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/**
 * Returns a path and a query as a part of a URL. Proxies and `fetch` resolve the names "." and "..", which are ordinary names in
 * Doozer. So there must be no slash next to them.
 */
function targetOf(path: string, query: Query): string {
  if (plainPath.test(path)) return withQuery(path, query);
  const names = path.split("/").map(encodeURIComponent);
  const hasDots = names.includes(".") || names.includes("..");
  const encoded = hasDots ? `/${names[1]}/${names.slice(2).join("%2F")}` : names.join("/");
  return withQuery(encoded || "/", query);
}

/** Adds parameters to a path, which may have some. */
function withQuery(target: string, query: Query): string {
  for (const name of Object.keys(query)) {
    if (query[name] === undefined) continue;
    const pair = `${name}=${query[name]}`;
    target += (target.includes("?") ? "&" : "?") + (/^\w+=[\w.-]*$/.test(pair) ? pair : new URLSearchParams([[name, String(query[name])]]));
  }
  return target;
}

/** Returns how many milliseconds one node may be silent, beyond the time that it is to wait: so other nodes have time left. */
function patienceFor(r: Request): number {
  if (!r.repeatable || r.node !== undefined) return Math.min(r.timeout, maxPatience);
  const hasPosition = r.query?.["rev"] || r.headers?.["Last-Event-ID"];
  const wait = hasPosition ? reachTime : Number(r.query?.["wait"] ?? 0) * 1000;
  return wait + Math.max(1000, Math.min((r.timeout - wait) / 3, r.query?.["wait"] ? maxOvertime : maxPatience));
}

const typeOf = (answer: Head): string => (answer.headers.get("Content-Type") ?? "no type").replace(/;.*/s, "").trim().toLowerCase();

/** Reads a successful answer to its end. Throws `NoAnswer` if it cannot be from a node. */
async function readWhole(r: Request, head: Incoming, exchange: Exchange): Promise<Buffered> {
  const answer = new Buffered(head, head.takeAll?.() ?? (await exchange.readAll(head)));
  const type = typeOf(answer);
  if (type === "application/json") {
    const told = answer.parse() as Record<string, unknown> | null;
    const route = `${r.method ?? "GET"} ${r.path}`;
    const key = keys.find((entry) => entry[1].test(route))?.[0];
    if (key && told?.[key] === undefined) throw new NoAnswer(`JSON without "${key}", which no node sends`);
  } else if (revisionIn(answer) === undefined && r.path.startsWith("/v1/")) {
    throw new NoAnswer(`${type} without a revision in its ETag, which no node sends`);
  } else {
    checkWhole(r, head);
  }

  exchange.close();
  return answer;
}

/** Returns the error that a node has sent. Any other answer is an outage, and throws `NoAnswer` if a node may have got the request. */
async function errorIn(answer: Incoming, exchange: Exchange, url: string, path: string): Promise<DoozerError> {
  const isForNow = [0, 408, 429].includes(answer.status) || (answer.status >= 500 && answer.status !== 501);
  const forbidsSharing = path === watchesPath && !isForNow; // a proxy may allow only GET, or only the routes that it knows
  const isRedirect = answer.type === "opaqueredirect" || (answer.status >= 300 && answer.status < 400);
  if (isRedirect && !forbidsSharing) {
    const place = answer.headers.get("Location")?.replace(/[?#].*/s, "").replace(/\/\/[^/]*@/, "//") ?? "another address";
    return new Unavailable(`${url} redirects to ${place}: give the client the address of the nodes there`);
  }
  const text = decode(joinParts(await exchange.readAll(answer)));
  try {
    const told = JSON.parse(text) as { error: unknown; detail?: string; reason?: string };
    if (typeof told.error === "string" && errorName.test(told.error)) {
      const error = errorOf(answer.status, told.error, told.detail ?? "", told.reason);
      if (error instanceof Denied) error.cluster = answer.headers.get("Doozer-Cluster") ?? "";
      return error;
    }
  } catch {
    // not from a node
  }
  const shown = text.slice(0, 200).replace(/\s+/g, " ").trim();
  const detail = `${url} is not a node, or a proxy has lost it: ${answer.status} ${answer.statusText}: ${shown}`;
  if (forbidsSharing) return new DoozerError(detail, "OTHER", answer.status);
  if (answer.status >= 500) throw new NoAnswer(detail);
  if (path.startsWith("/v1/") && !tooLarge.includes(answer.status)) return new Unavailable(detail); // elsewhere, nodes send errors as text
  return new (answer.status === 401 || answer.status === 403 ? Denied : DoozerError)(detail, "OTHER", answer.status);
}

/** What Node.js and Bun say about a request that has failed. */
interface Failure {
  code?: string;
  syscall?: string;
  message?: string;
  cause?: Failure;
  errors?: Failure[];
}

/** Returns why a request has failed. Node.js puts that into the cause, and for a name with several addresses into a list there. */
function describe(why: unknown): string {
  const { cause, errors, message, code } = why as Failure;
  return cause ? describe(cause) : message || (errors?.length ? describe(errors[0]) : (code ?? String(why)));
}

/**
 * Reports whether a request certainly did not reach a node: its name has no address, it does not accept connections, or the
 * TLS handshake has failed. An open connection can report an unreachable host, too, so there the system call decides.
 * Browsers and Deno do not say that.
 */
function neverSent(why: unknown): boolean {
  const { cause, errors, code = "", syscall = "", message = "" } = why as Failure;
  if (why instanceof NotSent) return true;
  if (cause) return neverSent(cause);
  if (errors?.length) return errors.every(neverSent);
  return /^(connect|getaddrinfo)$/.test(syscall) || unsent.test(code) || unsentWithoutCode.test(message);
}

/** Fetch refuses some ports. A load balancer that has chosen a dead node ends the handshake, which has the code of any reset. */
const unsentWithoutCode = /^bad port$|before secure TLS connection was established$/;

const unsent =
  /^(ENOTFOUND|EAI_\w+|ECONNREFUSED|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused|ERR_TLS_CERT\w+|ERR_SSL_WRONG_VERSION_NUMBER|ERR_SSL_\w+_ALERT_(NO_APPLICATION_PROTOCOL|HANDSHAKE_FAILURE|PROTOCOL_VERSION)|(CERT|CRL|UNABLE_TO|ERROR_IN_C|SELF_SIGNED|DEPTH_ZERO|INVALID_CA|INVALID_PURPOSE|PATH_LENGTH|HOSTNAME_MISMATCH)\w*)$/;
