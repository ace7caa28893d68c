// The client's own connections to one address.
import type { Incoming } from "./answer.js";
import { Connection, type Message, type Service, type Wait } from "./connection.js";
import { type Dialer, NotSent } from "./dialer.js";
import { type Bytes, formatHead } from "./http1.js";
import { hostOf, isAddress, type Names } from "./names.js";
import { addSpare, listSpares, takeSpare } from "./spares.js";
import { callAfter, sleep } from "./time.js";
import { leastLate, longestAttempt } from "./timeouts.js";

const maxIdle = 256; // connections; further ones are closed after their answers
const maxCopied = 16 << 10; // bytes of a body that is copied behind its head, to save a system call
const waitersPerDial = 32; // a turn of the event loop begins one handshake for so many requests that lack a connection
const busyTurn = 25; // milliseconds. After a longer turn, the handshakes under way count against that number

/** A request, and how it gets its connection. */
export interface Sending {
  method?: string;
  headers?: Record<string, string>;
  body?: Uint8Array | string | undefined;
  /** See `Dial`. */
  handshakeTime?: number | undefined;
  /** The answer never frees its connection. So it takes no idle one, which a call may need. */
  isStream?: boolean | undefined;
  /** The answer may take seconds. */
  isPoll?: boolean | undefined;
  /** Renewals will follow. */
  beginsSession?: boolean | undefined;
  /** It has a reserved connection, or gets one before all other requests. */
  isRenewal?: boolean | undefined;
  /** It hedges a renewal before the lease demands that, so it takes no connection from the calls. */
  isEarly?: boolean | undefined;
  /** The idle connections may lead to a dead machine. So a call closes them first, and a renewal passes them over. */
  afresh?: boolean | undefined;
  /** When the late attempt before it fell silent, by performance.now(). `afresh` spares the connections that have served such a request since. */
  lateSince?: number | undefined;
  /** Returns for how many milliseconds a short call would wait for the connection of another one, in place of a slow dial. 0 while answers are quick. */
  patience?: (() => number) | undefined;
  /** Other short calls are under way, so a connection may become free. */
  isAmongCalls?: boolean | undefined;
}

/** What is used of the modules node:buffer and node:timers. */
export interface Runtime {
  Buffer: { allocUnsafe(size: number): Bytes; from(text: string): Bytes };
  setImmediate(call: () => void): unknown;
}

/**
 * Gives each request an idle connection, or else a new one.
 *
 * A handshake costs as much CPU as dozens of calls, and in a failover all open calls need one at once. Together they would stall the
 * thread, and with it the renewals. So handshakes begin in successive turns of the event loop, and a request that waits for its turn
 * takes any connection that becomes free. An idle thread turns in microseconds, so only a busy one delays them.
 *
 * A node that lacks CPU time still answers on an open connection, but its handshakes take longer than a lease. So a connection that has
 * carried a renewal is reserved for renewals: calls neither take nor close it. Until its first renewal, a session shares its connection
 * with short calls, so a short lock costs one handshake.
 *
 * Further handshakes would take most of the CPU time of such a node. So while both dials and answers are slow, calls share the connections
 * that they have.
 */
export class Origin {
  private readonly url: URL;
  private readonly idle: Connection[] = []; // the latest last
  private readonly reserved: Connection[] = []; // the same
  private expectsRenewal = false; // a session has begun, and no renewal has followed yet
  private readonly waiting = new Set<(free?: Connection) => void>(); // at most the requests that the lanes have admitted
  private readonly renewals = new Set<(free?: Connection) => void>(); // that wait for their own handshakes
  private readonly sharing = new Map<(free: Connection) => void, Sending>(); // the short calls that dial, or wait before that
  private handshakes = 0; // under way
  private quickestDial = Infinity; // milliseconds
  private slowSince = Infinity; // when the first dial after the latest quick one began
  private awaitsTurn = false;
  private isClosed = false;

  /** With `sharesIdle`, calls take spare connections. While it returns true, idle connections become spares. */
  constructor(
    private readonly address: string,
    private readonly dialer: Dialer,
    private readonly names: Names | undefined,
    private readonly runtime: Runtime,
    private readonly sharesIdle?: () => boolean,
  ) {
    this.url = new URL(address);
  }

  /** Sends a request, and returns the answer when its head has arrived. */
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
    const connection = init.isStream ? undefined : (this.idle.pop() ?? (this.sharesIdle && takeSpare(this.address, this)));
    if (connection) return connection.send(message, wait);
    if (init.isStream || init.afresh || this.handshakes + this.waiting.size === 0) return this.dialAndSend(message, init, wait);
    return this.sendInTurn(message, init, wait);
  }

  /** A connection whose latest answer was a refusal comes last. A hedge takes only one that has served a write since `lateSince`. */
  private takeForRenewal({ afresh, isEarly, lateSince }: Sending): Connection | undefined {
    if (afresh) return isEarly ? undefined : this.takeLatest((idle) => hasServedSince(idle, "PUT", lateSince));
    return this.takeLatest((idle) => idle.servedAt > -Infinity) ?? this.takeLatest(() => true);
  }

  /** Takes the latest connection that fits, preferably a reserved one. */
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

  /** Sends a request on a new connection, or on one that becomes free sooner. */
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

  /** See `Owner`. */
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

  /** See `Owner`. */
  forget(connection: Connection): void {
    for (const kept of [this.idle, this.reserved]) {
      const at = kept.indexOf(connection);
      if (at >= 0) kept.splice(at, 1);
    }
  }

  /**
   * Closes idle connections of the calls, or of the renewals. Each new connection to a load balancer costs a handshake, and can lead to
   * the failed node. So a caller spares those that work.
   */
  closeIdle(isSpared: (service: Service) => boolean, ofRenewals = false): void {
    if (!ofRenewals) this.reserveForNewSession();
    const shared = this.sharesIdle && !ofRenewals ? listSpares(this.address) : [];
    for (const connection of [...(ofRenewals ? this.reserved : this.idle), ...shared]) if (!isSpared(connection)) connection.close();
  }

  /** Leaves the idle connections to the other clients of the process. */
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

  /** Is `Sending.patience` while the recent dials have taken much longer than the distance explains, and otherwise 0. */
  private patienceOf({ patience }: Sending): number {
    const slowFor = performance.now() - this.slowSince;
    return slowFor > this.quickestDial + leastLate && slowFor <= longestAttempt ? (patience?.() ?? 0) : 0;
  }

  /** Sends a call on a new connection. With patience it prefers that of another call, also during its dial. */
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
        const free = this.patienceOf(init) > 0 && this.idle.pop(); // it has become free before the dial counted as slow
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

/** Reports whether a connection has served a request of the same kind since a time. */
export const hasServedSince = (service: Service, method: string, since = Infinity): boolean => (method === "GET" ? service.servedAt : service.wroteAt) > since;

function beginNext(queue: Set<(free?: Connection) => void>, free?: Connection): void {
  const [begin] = queue;
  if (begin && queue.delete(begin)) begin(free);
}
