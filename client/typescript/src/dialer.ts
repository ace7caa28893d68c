// Opens connections in Node.js.
import type { Names } from "./names.js";
import { after, sleepInBackground, within } from "./time.js";
import { connectTime, longestAttempt } from "./timeouts.js";

/** A request has failed before any of it was sent. */
export class NotSent extends Error {}

/** What is used of the module node:tls, or of node:net for connections without TLS. */
export interface Tls {
  createSecureContext?(options: object): object;
  connect(options: object): Socket;
}

/** Certificates and a key, as PEM. */
export interface Credentials {
  /** The only CAs to trust. Without them, those of the process count. */
  ca?: string | undefined;
  /** The client's own certificate, for nodes that demand one. */
  cert?: string | undefined;
  /** Its private key. */
  key?: string | undefined;
}

/** What is used of a TLSSocket. */
export interface Socket {
  writable: boolean;
  writableLength: number;
  autoSelectFamilyAttemptedAddresses?: string[];
  on(event: string, call: (why: unknown) => void): unknown;
  write(piece: Uint8Array): unknown;
  pause(): unknown;
  resume(): unknown;
  setNoDelay(): unknown;
  setKeepAlive(isOn: boolean, delay: number): unknown;
  setTimeout(idle: number): unknown;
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
  /** Milliseconds for each step, after which the handshake is left to the next request. Without them, it ends with this request. */
  handshakeTime: number | undefined;
  givenUp: AbortSignal | undefined;
  names: Names | undefined;
  /** Called when the node has answered a step. */
  onStep: (() => void) | undefined;
}

interface Handshake {
  socket: Socket;
  /** The ends of the handshakes of TCP and of TLS. */
  steps: Promise<unknown>[];
  begun: number;
}

/** Continues a late handshake with the next request. A new one would cost the node more work, and begin at the end of its queue. */
export class Dialer {
  private readonly secureContext: object | undefined;
  private readonly slowHosts = new Set<string>(); // for whose next dial the 250 ms are too short that Node.js gives each of several addresses
  private readonly unfinished = new Map<string, Handshake>(); // at most one for each node
  private isClosed = false;

  /** Throws `NotSent` if the credentials are invalid. */
  constructor(
    private readonly tls: Tls,
    private readonly credentials: Credentials,
  ) {
    try {
      this.secureContext = tls.createSecureContext?.({ ...credentials });
    } catch (why) {
      throw new NotSent(`the options ca, cert and key are invalid, or the key is not that of cert: ${(why as Error).message}`);
    }
  }

  /** Returns a connection whose handshake is complete, or throws `NotSent`. */
  async connect(dial: Dial): Promise<Socket> {
    const node = `${dial.host}:${dial.port}`;
    const handshake = this.takeUnfinished(node) ?? this.begin(dial);
    const { socket, steps } = handshake;
    socket.ref();
    if (await completes(steps, dial)) return socket;

    if (dial.handshakeTime === undefined || this.isClosed || this.unfinished.has(node)) socket.destroy();
    else this.keepUnfinished(node, handshake);
    socket.unref();
    throw new NotSent("no connection in time");
  }

  /** Ends the handshakes that no request waits for, now and later. */
  close(): void {
    this.isClosed = true;
    for (const { socket } of this.unfinished.values()) socket.destroy();
    this.unfinished.clear();
  }

  /** Keeps a handshake for the next request, and ends it if none comes: the program may have dropped the client. */
  private keepUnfinished(node: string, handshake: Handshake): void {
    this.unfinished.set(node, handshake);
    void sleepInBackground(handshake.begun + longestAttempt - performance.now()).then(() => {
      if (this.unfinished.get(node) === handshake) this.takeUnfinished(node)?.socket.destroy();
    });
  }

  private takeUnfinished(node: string): Handshake | undefined {
    const handshake = this.unfinished.get(node);
    this.unfinished.delete(node);
    if (handshake?.socket.writable && performance.now() - handshake.begun < longestAttempt) return handshake;
    handshake?.socket.destroy();
    return undefined;
  }

  private begin({ host, port, servername, names }: Dial): Handshake {
    const name = servername?.replace(/\.$/, ""); // TLS forbids the final dot of an absolute name
    const isSlow = this.slowHosts.delete(host); // so the longer time lasts only while it helps
    const route = { host, port, lookup: names?.lookup, autoSelectFamilyAttemptTimeout: isSlow ? connectTime * 0.6 : undefined };
    const trust = { secureContext: this.secureContext, ...this.credentials, rejectUnauthorized: true }; // these are for runtimes that ignore the context
    const socket = this.tls.connect({ ...route, ...trust, servername: name || undefined });
    socket.setNoDelay();
    let timer: ReturnType<typeof after> | undefined;
    const awaitMachine = (): void => {
      timer ??= after(connectTime, () => socket.destroy(new Error("the machine does not answer")));
    };
    if (name) socket.on("lookup", awaitMachine); // a resolver can take longer
    else awaitMachine();
    for (const event of ["connect", "close"]) socket.on(event, () => clearTimeout(timer));
    let isConnected = false;
    socket.on("connect", () => {
      isConnected = true;
      if (isSlow && socket.autoSelectFamilyAttemptedAddresses?.length === 1) this.slowHosts.add(host);
    });
    const failed = new Promise((_, reject) => {
      socket.on("error", (cause) => {
        if (!isSlow && !isConnected && (cause as { code?: string }).code !== "ECONNREFUSED") this.slowHosts.add(host);
        reject(new NotSent("no connection", { cause }));
      });
    });
    const events = this.secureContext ? ["connect", "secureConnect"] : ["connect"];
    const steps = events.map((event) => Promise.race([failed, new Promise((resolve) => socket.on(event, resolve))]));
    void Promise.allSettled(steps); // a step can fail while no request waits for it
    return { socket, steps, begun: performance.now() };
  }
}

/** Returns whether each step ends in time. A limit for their sum would fail on a slow network. */
async function completes(steps: Promise<unknown>[], { handshakeTime, givenUp, onStep }: Dial): Promise<boolean> {
  for (const step of steps) {
    if (!(await within(step, handshakeTime ?? Infinity, givenUp))) return false;
    onStep?.();
  }
  return true;
}
