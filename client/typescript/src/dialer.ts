// Opens TCP and TLS connections in Node.js.
import { isAddress, type Names } from "./names.js";
import { after, sleepInBackground, within } from "./time.js";
import { connectTime, longestAttempt } from "./timeouts.js";

/** The error for a request that has failed before any of it was sent, so that sending it again is safe. */
export class NotSent extends Error {}

/** The part of the module node:tls that the client uses, or of node:net for connections without TLS. */
export interface Tls {
  createSecureContext?(options: object): object;
  checkServerIdentity?(name: string, certificate: unknown): Error | undefined;
  connect(options: object): Socket;
}

/** Certificates and a key, as PEM. */
export interface Credentials {
  /** The only CAs to trust. By default, the CAs of the process are trusted. */
  ca?: string | undefined;
  /** Whether a CA in `ca` counts without its root. */
  allowPartialTrustChain?: boolean;
  /** The client's own certificate, for nodes that demand one. */
  cert?: string | undefined;
  /** The private key of `cert`. */
  key?: string | undefined;
  /** The name or IP address that the server's certificate must have. By default, it is the host. */
  serverName?: string | undefined;
}

/** The part of a `TLSSocket` of Node.js that the client uses. */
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
  /** The server name for TLS. It is empty if `host` is an IP address. */
  servername?: string;
  /**
   * The milliseconds that the request waits for each of the TCP and TLS handshakes. An unfinished handshake is then kept for the next
   * request. If this is undefined, the request waits until `givenUp` aborts, and an unfinished handshake is closed.
   */
  handshakeTime: number | undefined;
  givenUp: AbortSignal | undefined;
  names: Names | undefined;
  /** Is called when the TCP handshake completes, and again when the TLS handshake does. */
  onStep: (() => void) | undefined;
}

interface Handshake {
  socket: Socket;
  /** Promises that resolve when the TCP handshake, and then the TLS handshake, is complete. */
  steps: Promise<unknown>[];
  begun: number;
}

/**
 * Opens connections. If a request gives up during its handshake, the next request continues that handshake. A new one would cost the node
 * more work, and would begin at the end of the node's queue.
 */
export class Dialer {
  private readonly secureContext: object | undefined;
  /**
   * The hosts whose next dial gives each of their IP addresses more time. Node.js allows 250 ms by default, which is too short on a slow
   * network.
   */
  private readonly slowHosts = new Set<string>();
  private readonly unfinished = new Map<string, Handshake>(); // the handshakes that no request waits for, by host:port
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

  /** Closes the handshakes that no request waits for, and keeps no further ones. */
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

  /** Returns the options of `tls.connect` for `Credentials.serverName`. TLS forbids an IP address as the name in a handshake. */
  private otherIdentity(): object {
    const name = this.credentials.serverName?.replace(/\.$/, "");
    if (!name) return {};
    return isAddress(name) ? { servername: undefined, checkServerIdentity: (_: string, cert: unknown) => this.tls.checkServerIdentity?.(name, cert) } : { servername: name };
  }

  private begin({ host, port, servername, names }: Dial): Handshake {
    const name = servername?.replace(/\.$/, ""); // TLS forbids the final dot of an absolute host name.
    const isSlow = this.slowHosts.delete(host); // The host is marked again below if the longer time has helped.
    const route = { host, port, lookup: names?.lookup, autoSelectFamilyAttemptTimeout: isSlow ? connectTime * 0.6 : undefined };
    // The credentials are passed again for runtimes that ignore `secureContext`.
    const trust = { secureContext: this.secureContext, ...this.credentials, rejectUnauthorized: true };
    const socket = this.tls.connect({ ...route, ...trust, servername: name || undefined, ...this.otherIdentity() });
    socket.setNoDelay();
    let timer: ReturnType<typeof after> | undefined;
    const awaitMachine = (): void => {
      timer ??= after(connectTime, () => socket.destroy(new Error("the machine does not answer")));
    };
    if (name) socket.on("lookup", awaitMachine); // The timer starts after the DNS lookup, which may take longer.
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
    void Promise.allSettled(steps); // A handshake that fails while no request waits for it must not cause an unhandled rejection.
    return { socket, steps, begun: performance.now() };
  }
}

/** Returns whether each step of a handshake ends within `handshakeTime`. One limit for all steps together would fail on a slow network. */
async function completes(steps: Promise<unknown>[], { handshakeTime, givenUp, onStep }: Dial): Promise<boolean> {
  for (const step of steps) {
    if (!(await within(step, handshakeTime ?? Infinity, givenUp))) return false;
    onStep?.();
  }
  return true;
}
