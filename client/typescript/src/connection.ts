// One of the client's own connections. It carries one request at a time.
import type { Head, Incoming, Part } from "./answer.js";
import { NotSent, type Socket } from "./dialer.js";
import { type Bytes, Parser } from "./http1.js";
import { idleTime, keepAliveTime } from "./timeouts.js";

const maxUnread = 256 << 10; // bytes of a body. Beyond them, the connection reads no more until the caller has caught up

/** The wait for an answer. It stands in for an `AbortSignal`, which is costly in Node.js. */
export interface Wait {
  readonly isOpen: boolean;
  /** Why it has ended. */
  readonly reason: unknown;
  /** Is created at its first use. */
  readonly signal: AbortSignal;
  /** Is called at its end. */
  onEnd: (() => void) | undefined;
  /** Notes that the node has answered a step of a handshake. */
  noteStep(): void;
}

/** A request, as it is sent. */
export interface Message {
  method: string;
  pieces: Uint8Array[];
  /** The connection ends with its answer. */
  isLast: boolean;
  /** The connection is reserved for renewals afterwards. */
  isRenewal: boolean;
}

/** What a connection has served. */
export type Service = Pick<Connection, "servedAt" | "wroteAt" | "node">;

/** Receives the connections that are free, and forgets those that have ended. */
export interface Owner {
  release(connection: Connection, isReserved: boolean): void;
  forget(connection: Connection): void;
}

/** The answer to a request, from the socket to its reader. */
class Transfer {
  readonly parser: Parser;

  private unread = 0; // bytes since the reader last had all parts
  private failure: unknown;
  private wake: (() => void) | undefined;

  constructor(
    readonly message: Message,
    readonly wait: Wait,
    private readonly socket: Socket,
    private readonly resolve: (answer: Incoming) => void,
    private readonly reject: (why: unknown) => void,
  ) {
    this.parser = new Parser(message.method);
  }

  /** Passes on a piece, or without one the end of the connection. Throws if it is not HTTP. */
  receive(piece: Bytes | undefined): void {
    const { parser } = this;
    const hadHead = parser.head !== undefined;
    if (piece) parser.push(piece);
    else parser.end();
    this.unread = parser.parts.length > 0 ? this.unread + (piece?.length ?? 0) : 0;
    if (this.unread > maxUnread && !parser.isComplete) this.socket.pause();
    this.wake?.();
    if (hadHead || !parser.head) return;
    const { status, statusText, headers } = parser.head;
    this.resolve({ status, statusText, headers, body: this, takeAll: () => (parser.isComplete ? parser.parts : undefined) });
  }

  fail(why: unknown): void {
    this.failure = why;
    this.reject(why);
    this.wake?.();
  }

  getReader(): this {
    return this;
  }

  async read(): Promise<Part> {
    const { parser, wait } = this;
    while (parser.parts.length === 0 && !parser.isComplete && wait.isOpen) {
      if (this.failure) throw this.failure;
      if (this.unread > maxUnread) this.socket.resume();
      this.unread = 0;
      await new Promise<void>((resolve) => (this.wake = resolve));
    }
    if (!wait.isOpen) throw wait.reason;
    return { value: parser.parts.shift() };
  }
}

/** A socket with its present request. While idle, it does not keep the program from ending. */
export class Connection {
  /** When it last served a request, by performance.now(). -Infinity after an error of the server. */
  servedAt = -Infinity;
  /** The same for a write. A node can serve reads while its writes hang. */
  wroteAt = -Infinity;
  /** The name of the node that has served it. */
  node: string | undefined;

  private transfer: Transfer | undefined;
  private idleLimit = 0; // milliseconds

  constructor(
    private readonly socket: Socket,
    public owner: Owner,
  ) {
    socket.on("data", (piece) => this.receive(piece as Bytes));
    socket.on("end", () => this.receive(undefined));
    socket.on("error", (why) => this.close(why));
    socket.on("close", () => this.close());
    socket.on("timeout", () => this.transfer || this.close());
  }

  /** Sends a request, and returns the answer when its head has arrived. */
  send(message: Message, wait: Wait): Promise<Incoming> {
    return new Promise((resolve, reject) => {
      if (!wait.isOpen || !this.socket.writable) {
        this.close();
        throw new NotSent("no connection in time");
      }
      this.transfer = new Transfer(message, wait, this.socket, resolve, reject);
      wait.onEnd = () => this.close(wait.reason);
      this.socket.ref();
      for (const piece of message.pieces) this.socket.write(piece);
    });
  }

  /** Ends the connection, and fails its request. */
  close(why?: unknown): void {
    this.detach()?.fail(why ?? new Error("socket hang up"));
    this.socket.destroy();
    this.owner.forget(this);
  }

  private detach(): Transfer | undefined {
    const { transfer } = this;
    if (transfer) transfer.wait.onEnd = undefined;
    this.transfer = undefined;
    return transfer;
  }

  private receive(piece: Bytes | undefined): void {
    const { transfer } = this;
    try {
      transfer?.receive(piece);
    } catch (why) {
      this.close(why);
      return;
    }
    if (transfer?.parser.isComplete) this.finish(transfer);
    else if (!transfer || !piece) this.close();
  }

  /** Frees the connection after a complete answer. */
  private finish({ message, parser }: Transfer): void {
    this.detach();
    const { status, headers } = parser.head as Head;
    const limit = idleLimitFor(headers.get("keep-alive"));
    const isUploading = status >= 300 && message.pieces.length > 1 && this.socket.writableLength > 0; // the server may never read the rest
    if (message.isLast || !parser.isReusable || isUploading || limit <= 0) {
      this.close();
      return;
    }

    const isServed = status < 500;
    this.servedAt = isServed ? performance.now() : -Infinity;
    if (!isServed || message.method !== "GET") this.wroteAt = this.servedAt;
    this.node = (isServed && headers.get("doozer-node")) || undefined;
    this.rest(limit, message.isRenewal);
  }

  /** Lets an idle connection end after so many milliseconds at most. */
  limitIdleTime(limit: number): void {
    this.idleLimit = Math.min(this.idleLimit, limit);
    this.socket.setTimeout(this.idleLimit);
  }

  /** Returns the connection to its owner. It ends after so many idle milliseconds. */
  rest(limit = idleTime, isReserved = false): void {
    if (limit !== this.idleLimit) {
      this.idleLimit = limit;
      this.socket.setTimeout(limit);
      this.socket.setKeepAlive(true, keepAliveTime);
    }
    this.socket.unref();
    this.owner.release(this, isReserved);
  }
}

/** Returns for how many milliseconds a connection may be idle. It has to end before a proxy ends it, which could hit a request. */
function idleLimitFor(keepAlive: string | null): number {
  const seconds = keepAlive && /\btimeout=(\d+)/.exec(keepAlive)?.[1];
  return seconds ? Math.min(idleTime, (Number(seconds) - 1) * 1000) : idleTime;
}
