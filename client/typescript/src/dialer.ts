// Opens connections with TLS in Node.js.
import { after, within } from "./time.js";
import { connectTime, longestAttempt } from "./timeouts.js";

/** A request has failed before any of it was sent. */
export class NotSent extends Error {}

/** What is used of the module node:tls. */
export interface Tls {
  createSecureContext(options: object): object;
  connect(options: object): Socket;
}

/** What is used of a TLSSocket. */
export interface Socket {
  writable: boolean;
  on(event: string, call: (why: unknown) => void): unknown;
  setNoDelay(): unknown;
  ref(): unknown;
  unref(): unknown;
  destroy(why?: Error): unknown;
}

/** Where a request needs a connection, and how long it waits for one. */
export interface Dial {
  host: string;
  port: number;
  /** Empty for an IP address. */
  servername?: string;
  /** Milliseconds after which a late handshake is left to the next request. Without them, it ends with this request. */
  handshakeTime: number | undefined;
  givenUp: AbortSignal | undefined;
}

interface Handshake {
  socket: Socket;
  done: Promise<unknown>;
  begun: number;
}

/** Continues a late handshake with the next request. A new one would cost the node more work, and begin at the end of its queue. */
export class Dialer {
  private readonly secureContext: object;
  private readonly unfinished = new Map<string, Handshake>(); // at most one for each node

  /** Trusts only the certificates in `ca`, which is PEM. */
  constructor(
    private readonly tls: Tls,
    ca: string,
  ) {
    this.secureContext = tls.createSecureContext({ ca });
  }

  /** Returns a connection whose handshake is complete, or throws `NotSent`. */
  async connect(dial: Dial): Promise<Socket> {
    const node = `${dial.host}:${dial.port}`;
    const handshake = this.takeUnfinished(node) ?? this.begin(dial);
    const { socket, done } = handshake;
    socket.ref();
    if (await within(done, dial.handshakeTime ?? Infinity, dial.givenUp)) return socket;

    if (dial.handshakeTime === undefined || this.unfinished.has(node)) socket.destroy();
    else this.unfinished.set(node, handshake);
    socket.unref();
    throw new NotSent("no connection in time");
  }

  private takeUnfinished(node: string): Handshake | undefined {
    const handshake = this.unfinished.get(node);
    this.unfinished.delete(node);
    if (handshake?.socket.writable && performance.now() - handshake.begun < longestAttempt) return handshake;
    handshake?.socket.destroy();
    return undefined;
  }

  private begin({ host, port, servername }: Dial): Handshake {
    const name = servername?.replace(/\.$/, ""); // TLS forbids the final dot of an absolute name
    const socket = this.tls.connect({ host, port, servername: name, secureContext: this.secureContext, rejectUnauthorized: true });
    socket.setNoDelay();
    let timer: ReturnType<typeof after> | undefined;
    const awaitMachine = (): void => {
      timer ??= after(connectTime, () => socket.destroy(new Error("the machine does not answer")));
    };
    if (name) socket.on("lookup", awaitMachine); // a resolver can take longer
    else awaitMachine();
    for (const event of ["connect", "close"]) socket.on(event, () => clearTimeout(timer));
    const done = new Promise((resolve, reject) => {
      socket.on("secureConnect", resolve);
      socket.on("error", (cause) => reject(new NotSent("no connection", { cause })));
    });
    return { socket, done, begun: performance.now() };
  }
}
