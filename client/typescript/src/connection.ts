// An HTTP/1.1 connection that the client manages itself, without `fetch`. It carries one request at a time.
import type { Head, Incoming, Part } from "./answer.js";
import { NotSent, type Socket } from "./dialer.js";
import { type Bytes, Parser } from "./http1.js";
import { idleTime, keepAliveTime } from "./timeouts.js";

const maxUnread = 256 << 10; // The most unread bytes of a body. Beyond that, the socket is paused until the reader has caught up.

/** A request's wait for its answer, which can be cancelled. It stands in for an `AbortSignal`, which is costly to create in Node.js. */
export interface Wait {
  readonly isOpen: boolean;
  /** The error with which the wait has ended. */
  readonly reason: unknown;
  /** A signal that aborts when the wait ends. It is created only at its first use. */
  readonly signal: AbortSignal;
  /** Is called when the wait ends. */
  onEnd: (() => void) | undefined;
  /** Notes that the TCP or the TLS handshake of the request's new connection has completed. */
  noteStep(): void;
}

/** A request, encoded for the socket. */
export interface Message {
  method: string;
  pieces: Uint8Array[];
  /** True if the connection is closed after the answer. */
  isLast: boolean;
  /** True if the request renews a session. Its connection is then reserved for further renewals. */
  isRenewal: boolean;
}

/** When a connection last served a request and a write, and which node has answered. */
export type Service = Pick<Connection, "servedAt" | "wroteAt" | "node">;

/** The pool to which a connection belongs. A connection calls `release` when it becomes free, and `forget` when it has closed. */
export interface Owner {
  release(connection: Connection, isReserved: boolean): void;
  forget(connection: Connection): void;
}

/** Passes the answer to one request from the socket to the reader of its body. */
class Transfer {
  readonly parser: Parser;

  private unread = 0; // the bytes received since the reader last caught up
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

  /** Parses the next bytes from the socket. Undefined means that the connection has ended. Throws if the bytes are not HTTP. */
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

/** A socket with its current request. An idle connection does not keep the program from exiting. */
export class Connection {
  /** When the connection last got an answer, by performance.now(). It is -Infinity if that answer had a 5xx status. */
  servedAt = -Infinity;
  /** Like `servedAt`, but only for writes. A node can serve reads while its writes hang. */
  wroteAt = -Infinity;
  /** The name of the node that sent the latest answer, from the header `Doozer-Node`. */
  node: string | undefined;

  private transfer: Transfer | undefined;
  private idleLimit = 0; // the socket's current idle timeout, in milliseconds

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

  /** Sends a request, and returns the answer when its headers have arrived. */
  send(message: Message, wait: Wait): Promise<Incoming> {
    return new Promise((resolve, reject) => {
      if (!wait.isOpen || !this.socket.writable) {
        this.close();
        throw new NotSent("no connection in time");
      }
      this.transfer = new Transfer(message, wait, this.socket, resolve, reject);
      wait.onEnd = () => this.close(wait.reason);
      if (message.isLast && this.idleLimit > 0) {
        // A stream has its beats, and so needs neither the timer nor the probes of an idle connection.
        this.socket.setTimeout(0);
        this.socket.setKeepAlive(false, 0);
      }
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
    // A server that refuses a request during its upload may never read the rest, so the connection cannot be reused.
    const isUploading = status >= 300 && message.pieces.length > 1 && this.socket.writableLength > 0;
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

  /** Shortens the idle timeout of the connection to at most `limit` milliseconds. */
  limitIdleTime(limit: number): void {
    this.idleLimit = Math.min(this.idleLimit, limit);
    this.socket.setTimeout(this.idleLimit);
  }

  /** Returns the free connection to its owner. The connection closes when it has been idle for `limit` milliseconds. */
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

/**
 * Returns for how many milliseconds a connection may stay idle, given the answer's Keep-Alive header. The client closes it a second before
 * the server or proxy would, because a close from that side could coincide with a new request.
 */
function idleLimitFor(keepAlive: string | null): number {
  const seconds = keepAlive && /\btimeout=(\d+)/.exec(keepAlive)?.[1];
  return seconds ? Math.min(idleTime, (Number(seconds) - 1) * 1000) : idleTime;
}
