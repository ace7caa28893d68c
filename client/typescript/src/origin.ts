// The pool of connections to one address, which the client manages itself, without `fetch`.
// The head of failover.ts defines the terms.
import type { Incoming } from "./answer.js";
import { Connection, type Message, type Service, type Wait } from "./connection.js";
import { type Dialer, NotSent } from "./dialer.js";
import { type Bytes, formatHead } from "./http1.js";
import { hostOf, isAddress, type Names } from "./names.js";
import { addSpare, listSpares, takeSpare } from "./spares.js";
import { callAfter, sleep } from "./time.js";
import { leastLate, longestAttempt } from "./timeouts.js";

const maxIdle = 256; // the most idle connections to keep; further ones are closed after their answers
const maxCopied = 16 << 10; // A body of up to this many bytes is copied into the buffer of its headers, which saves a system call.
const waitersPerDial = 32; // Each turn of the event loop opens one connection for every this many requests that wait for one.
/**
 * After a turn of the event loop that took more milliseconds than this, the program is busy. The handshakes already under way are then
 * subtracted from the connections that the next turn opens.
 */
const busyTurn = 25;

/** A request, with the options that decide which connection it gets. */
export interface Sending {
  method?: string;
  headers?: Record<string, string>;
  body?: Uint8Array | string | undefined;
  /** The milliseconds to wait for each of the TCP and TLS handshakes. See `Dial.handshakeTime`. */
  handshakeTime?: number | undefined;
  /** True for a stream of events, which never frees its connection. So it opens a new one, and leaves the idle ones to short calls. */
  isStream?: boolean | undefined;
  /**
   * True if a stream takes an idle connection nevertheless, so that a program that only mirrors or discovers needs one handshake. This holds
   * for a client's first shared stream, directly after a call. A client with a session keeps the connection for its renewals.
   */
  takesIdle?: boolean | undefined;
  /** True for a long poll, whose answer may take seconds. */
  isPoll?: boolean | undefined;
  /** True if the request begins a session, so that renewals will soon need a connection. */
  beginsSession?: boolean | undefined;
  /** True if the request renews a session. It uses a reserved connection, or else gets one before all other requests. */
  isRenewal?: boolean | undefined;
  /**
   * True for an early hedge: a renewal that is repeated because it is late, although the lease does not demand that yet. While it dials, it
   * takes no connection that a call frees.
   */
  isEarly?: boolean | undefined;
  /**
   * True if the request should get a new connection, because the idle ones may lead to a dead machine. An ordinary call closes the idle
   * connections first; a renewal only skips them.
   */
  afresh?: boolean | undefined;
  /**
   * For a hedge: when the late attempt before it last made progress, by performance.now(). A connection that has served a request of the
   * same kind since then is known to work, so it is used in spite of `afresh`.
   */
  lateSince?: number | undefined;
  /**
   * Returns for how many milliseconds a short call should wait for another call's connection, rather than open a new one, while handshakes
   * are slow. The result is near 0 while answers are quick.
   */
  patience?: (() => number) | undefined;
  /** True if other short calls are under way, so that one of their connections may soon become free. */
  isAmongCalls?: boolean | undefined;
}

/** The parts of the modules node:buffer and node:timers that the client uses. */
export interface Runtime {
  Buffer: { allocUnsafe(size: number): Bytes; from(text: string): Bytes };
  setImmediate(call: () => void): unknown;
}

/**
 * Gives each request to one address an idle connection, or else a new one.
 *
 * A handshake costs as much CPU as dozens of calls, and in a failover all open calls need one at once. Together they would stall the
 * thread, and with it the renewals. So handshakes begin in successive turns of the event loop, and a request that waits for its turn takes
 * any connection that becomes free. The turns of an idle thread take microseconds, so only a busy thread delays the handshakes.
 *
 * A node that lacks CPU time still answers on an open connection, but its handshakes take longer than a lease. So a connection that has
 * carried a renewal is reserved for renewals: calls neither take nor close it. Until its first renewal, a session shares its connection
 * with short calls, so that a briefly held lock costs only one handshake.
 *
 * Further handshakes would take most of the CPU time of such a node. So while both handshakes and answers are slow, calls share the
 * connections that they have.
 */
export class Origin {
  private readonly url: URL;
  private readonly idle: Connection[] = []; // the idle connections for ordinary calls, the most recently used last
  private readonly reserved: Connection[] = []; // the idle connections for renewals, the most recently used last
  private expectsRenewal = false; // True if a session has begun, and no renewal has followed yet.
  /**
   * The callbacks of the requests that wait for a free connection, or for their turn to open one. The lanes of `Pool` limit how many calls
   * get here.
   */
  private readonly waiting = new Set<(free?: Connection) => void>();
  /** The callbacks of the renewals that are opening a connection. Each takes another connection if that becomes free sooner. */
  private readonly renewals = new Set<(free?: Connection) => void>();
  /** The short calls that are opening a connection or are about to, by the callback that gives them a free connection instead. */
  private readonly sharing = new Map<(free: Connection) => void, Sending>();
  private handshakes = 0; // the number of connections that are being opened
  private quickestDial = Infinity; // the shortest time that opening a connection has taken, in milliseconds
  /** Since when no new connection has opened quickly: the start of the first dial after the latest quick one, or Infinity. */
  private slowSince = Infinity;
  private awaitsTurn = false;
  private isClosed = false;

  /**
   * If `sharesIdle` is given, calls may take the spare connections that all clients of the process share. While it returns true, this pool
   * also hands its idle connections over as spares.
   */
  constructor(
    private readonly address: string,
    private readonly dialer: Dialer,
    private readonly names: Names | undefined,
    private readonly runtime: Runtime,
    private readonly sharesIdle?: () => boolean,
  ) {
    this.url = new URL(address);
  }

  /** Sends a request, and returns the answer when its headers have arrived. */
  send(target: string, init: Sending, wait: Wait): Promise<Incoming> {
    const message = this.messageOf(target, init);
    if (init.isRenewal) {
      this.expectsRenewal = false;
      const own = this.takeForRenewal(init);
      if (own) return own.send(message, wait);
      return init.isEarly ? this.dialAndSend(message, init, wait) : this.sendFirst(message, init, wait);
    }

    if (init.afresh) this.closeIdle((idle) => hasServedSince(idle, message.method, init.lateSince));
    if (init.isPoll) this.reserveForNewSession();
    if (init.beginsSession) this.expectsRenewal = true;
    const connection = init.isStream && !init.takesIdle ? undefined : (this.idle.pop() ?? (this.sharesIdle && takeSpare(this.address, this)));
    if (connection) return connection.send(message, wait);
    if (init.isStream || init.afresh || this.handshakes + this.waiting.size === 0) return this.dialAndSend(message, init, wait);
    return this.sendInTurn(message, init, wait);
  }

  /**
   * Takes an idle connection for a renewal. A connection whose latest answer had a 5xx status is the last choice. With `afresh`, it takes
   * only a connection that has served a write since `lateSince`, or none if the renewal is an early hedge.
   */
  private takeForRenewal({ afresh, isEarly, lateSince }: Sending): Connection | undefined {
    if (afresh) return isEarly ? undefined : this.takeLatest((idle) => hasServedSince(idle, "PUT", lateSince));
    return this.takeLatest((idle) => idle.servedAt > -Infinity) ?? this.takeLatest(() => true);
  }

  /** Takes the most recently used idle connection for which `fits` returns true, preferably one that is reserved for renewals. */
  private takeLatest(fits: (service: Service) => boolean): Connection | undefined {
    for (const kept of [this.reserved, this.idle]) {
      const at = kept.map(fits).lastIndexOf(true);
      if (at >= 0) return kept.splice(at, 1)[0];
    }
    return undefined;
  }

  private reserveForNewSession(): void {
    if (this.expectsRenewal && this.reserved.length === 0) this.reserved.push(...this.idle.splice(-1));
  }

  /** Sends a renewal on a new connection, or on any connection that becomes free sooner. It has priority over the waiting calls. */
  private sendFirst(message: Message, init: Sending, wait: Wait): Promise<Incoming> {
    return new Promise((resolve, reject) => {
      const begin = (free?: Connection) => free && resolve(free.send(message, wait));
      this.renewals.add(begin);
      this.dial(init, wait.signal, () => this.renewals.has(begin) && wait.noteStep()).then(
        (connection) => (this.renewals.delete(begin) ? begin(connection) : connection.rest()),
        (why) => this.renewals.delete(begin) && reject(why),
      );
    });
  }

  private sendInTurn(message: Message, init: Sending, wait: Wait): Promise<Incoming> {
    this.awaitTurn();
    return new Promise((resolve, reject) => {
      const begin = (free?: Connection): void => {
        wait.onEnd = undefined;
        resolve(free ? free.send(message, wait) : this.dialAndSend(message, init, wait));
      };
      this.waiting.add(begin);
      wait.onEnd = () => {
        this.waiting.delete(begin);
        reject(new NotSent("no connection in time"));
      };
    });
  }

  /** Takes back a connection that has become free. The connection goes to a waiting request, is kept idle, or is closed. */
  release(connection: Connection, isReserved: boolean): void {
    const [queue, kept] = [isReserved || this.renewals.size > 0 ? this.renewals : this.waiting, isReserved ? this.reserved : this.idle];
    const isWorking = connection.servedAt > -Infinity;
    const sharer = isWorking && !isReserved && this.sharing.size > 0 ? this.sharing.entries().next().value : undefined;
    if (sharer && this.renewals.size === 0 && this.patienceOf(sharer[1]) > 0) sharer[0](connection);
    else if (queue.size > 0 && isWorking) beginNext(queue, connection);
    else if (this.isClosed || kept.length >= maxIdle) connection.close();
    else if (this.sharesIdle?.()) addSpare(this.address, connection);
    else kept.push(connection);
  }

  /** Removes a connection that has closed from the idle lists. */
  forget(connection: Connection): void {
    for (const kept of [this.idle, this.reserved]) {
      const at = kept.indexOf(connection);
      if (at >= 0) kept.splice(at, 1);
    }
  }

  /**
   * Closes the idle connections of the ordinary calls, or of the renewals, except those for which `isSpared` returns true. Callers spare
   * the connections that are known to work, because each new connection to a load balancer costs a handshake, and can lead to the failed
   * node.
   */
  closeIdle(isSpared: (service: Service) => boolean, ofRenewals = false): void {
    if (!ofRenewals) this.reserveForNewSession();
    const shared = this.sharesIdle && !ofRenewals ? listSpares(this.address) : [];
    for (const connection of [...(ofRenewals ? this.reserved : this.idle), ...shared]) if (!isSpared(connection)) connection.close();
  }

  /** Hands all idle connections over as spares, which the other clients of the process can use. */
  giveUpIdle(): void {
    this.expectsRenewal = false;
    for (const connection of [...this.idle.splice(0), ...this.reserved.splice(0)]) addSpare(this.address, connection);
  }

  /** Closes the idle connections, and the others after their answers. */
  close(): void {
    this.isClosed = true;
    for (const connection of [...this.idle, ...this.reserved]) connection.close();
  }

  private messageOf(target: string, { method: given = "GET", headers = {}, body, isStream = false, isRenewal = false }: Sending): Message {
    const { Buffer } = this.runtime;
    const method = given.toUpperCase();
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    if (bytes && !ArrayBuffer.isView(bytes)) throw new TypeError("the body of a request is a string or a Uint8Array");
    const size = bytes?.length ?? 0;
    const head = formatHead(method, target, this.url.host, isStream ? { ...headers, Connection: "close" } : headers, size);
    const first = Buffer.allocUnsafe(head.length + (size > maxCopied ? 0 : size));
    const pieces: Uint8Array[] = [first];
    first.write(head, 0, "latin1");
    if (bytes && size > maxCopied) pieces.push(bytes);
    else if (bytes) first.set(bytes, head.length);
    return { method, pieces, isLast: isStream, isRenewal };
  }

  private async dialAndSend(message: Message, init: Sending, wait: Wait): Promise<Incoming> {
    if (init.patience) return this.dialOrShare(message, init, wait);
    return (await this.dial(init, wait.signal, () => wait.noteStep())).send(message, wait);
  }

  /**
   * Returns for how many milliseconds a call should wait for another call's connection. That is 0 unless the recent handshakes have taken
   * much longer than the quickest one.
   */
  private patienceOf({ patience }: Sending): number {
    const slowFor = performance.now() - this.slowSince;
    return slowFor > this.quickestDial + leastLate && slowFor <= longestAttempt ? (patience?.() ?? 0) : 0;
  }

  /**
   * Sends a short call on a new connection. While handshakes are slow, the call first waits for another call's connection, and also takes
   * one that becomes free during its own handshake.
   */
  private dialOrShare(message: Message, init: Sending, wait: Wait): Promise<Incoming> {
    const [patience, stop] = [init.isAmongCalls ? this.patienceOf(init) : 0, new AbortController()];
    const dial = async (): Promise<Connection> => {
      if (patience > 0) await sleep(patience, stop.signal);
      if (stop.signal.aborted || !wait.isOpen) throw new NotSent("no connection in time");
      return this.dial(init, stop.signal, () => stop.signal.aborted || wait.noteStep());
    };
    return new Promise((resolve, reject) => {
      const begin = (connection: Connection): void => {
        this.sharing.delete(begin);
        stop.abort();
        resolve(connection.send(message, wait));
      };
      const look = (): void => {
        if (!this.sharing.has(begin)) return;
        const free = this.patienceOf(init) > 0 && this.idle.pop(); // A connection may have gone idle before the handshakes counted as slow.
        if (free) begin(free);
        else callAfter(leastLate, [stop.signal], () => stop.signal.aborted || look());
      };
      this.sharing.set(begin, init);
      wait.onEnd = () => stop.abort();
      look();
      dial().then(
        (connection) => (this.sharing.has(begin) ? begin(connection) : connection.rest()),
        (why) => this.sharing.delete(begin) && reject(why),
      ).finally(() => stop.abort());
    });
  }

  private async dial({ handshakeTime }: Sending, givenUp: AbortSignal, onStep: () => void): Promise<Connection> {
    const host = hostOf(this.url.href);
    const route = { host, port: Number(this.url.port || (this.url.protocol === "https:" ? 443 : 80)), servername: isAddress(host) ? "" : host };
    const begun = performance.now();
    this.slowSince = begun - this.slowSince > longestAttempt ? begun : Math.min(begun, this.slowSince);
    this.handshakes++;
    try {
      const socket = await this.dialer.connect({ ...route, handshakeTime, givenUp, names: this.names, onStep });
      const took = performance.now() - begun;
      this.quickestDial = Math.min(this.quickestDial, took);
      if (took <= this.quickestDial + leastLate) this.slowSince = Infinity;
      return new Connection(socket, this);
    } finally {
      this.handshakes--;
    }
  }

  private awaitTurn(): void {
    if (this.awaitsTurn) return;
    this.awaitsTurn = true;
    const begun = performance.now();
    this.runtime.setImmediate(() => {
      this.awaitsTurn = false;
      const counted = performance.now() - begun > busyTurn ? this.handshakes : 0;
      for (let dials = Math.ceil(this.waiting.size / waitersPerDial) - counted; dials > 0; dials--) beginNext(this.waiting);
      if (this.waiting.size > 0) this.awaitTurn();
    });
  }
}

/** Reports whether a connection has served a request after the time `since`. Unless `method` is GET, only a write counts. */
export const hasServedSince = (service: Service, method: string, since = Infinity): boolean => (method === "GET" ? service.servedAt : service.wroteAt) > since;

function beginNext(queue: Set<(free?: Connection) => void>, free?: Connection): void {
  const [begin] = queue;
  if (begin && queue.delete(begin)) begin(free);
}
