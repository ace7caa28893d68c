// Sends requests through node:https or node:http. That costs more CPU than the client's own HTTP code in `Origin`, but mocks, tracers and
// proxy agents see only requests that use these modules.
import type { Incoming } from "./answer.js";
import type { Service, Wait } from "./connection.js";
import { type Credentials, type Dial, type Dialer, NotSent, type Socket } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import type { Names } from "./names.js";
import { hasServedSince, type Sending } from "./origin.js";
import { after } from "./time.js";
import { idleTime } from "./timeouts.js";

const channelNames = ["request.created", "request.start", "request.error", "response.finish"].map((name) => `http.client.${name}`);
/** Matches the source text of `request` in node:https and node:http, as Node.js ships it. tests/node_sources.mjs checks that. */
export const ownSource = /^function request\(.*return (?:ReflectConstruct\(ClientRequest, args\)|new ClientRequest\(url, options, cb\));\s*\}$/s;

/** The part of the module node:https, or of node:http, that this file uses. */
export interface Https {
  Agent: new (options: object) => Agent;
  request(url: string, options: object): Outgoing;
}

interface Agent {
  keepAlive: boolean;
  sockets?: Record<string, Socket[]>;
  freeSockets?: Record<string, Socket[]>;
}

interface Outgoing {
  on(event: "response", call: (answer: Reply) => void): unknown;
  on(event: "error" | "close", call: (why: unknown) => void): unknown;
  end(body: unknown): unknown;
  destroy(): unknown;
}

interface Reply extends AsyncIterable<Uint8Array> {
  socket: Socket;
  statusCode: number;
  statusMessage: string | null;
  headers: Record<string, string>;
  readableEnded: boolean;
}

/**
 * Returns a function that reports whether the program may be observing the requests of node:https or node:http, with a mock or a tracer. A
 * wrapper of `request` is often installed before this library loads, so only its source text distinguishes it from the original. Any
 * unknown source text, as in another runtime, counts as a wrapper.
 */
export async function detectObservers(https: Https): Promise<() => boolean> {
  const channels: { hasSubscribers: boolean }[] = await importBuiltin("node:diagnostics_channel")
    .then(({ channel }) => channelNames.map((name) => channel(name)))
    .catch(() => []);
  const own = ownSource.test(Function.prototype.toString.call(https.request)) ? https.request : undefined;
  return () => https.request !== own || channels.some((channel) => channel.hasSubscribers);
}

const listSockets = (byAddress: Agent["sockets"]): Socket[] => Object.values(byAddress ?? {}).flat();

/** The HTTP agents of Node.js for one address. This class replaces `Origin` while a program observes requests, and has the same methods. */
export class Agents {
  private readonly pooled: Agent;
  private readonly reserved: Agent; // keeps the connection that is reserved for session renewals
  private readonly single: Agent; // opens a new connection for each stream of events
  private readonly served = new WeakMap<Socket, Service>();

  /** `dialer` opens the connections. The agents also get `credentials`, for runtimes that ignore `createConnection`. */
  constructor(
    private readonly address: string,
    dialer: Dialer,
    private readonly names: Names | undefined,
    private readonly https: Https,
    credentials: Credentials,
  ) {
    const createConnection = (dial: Dial, done: (why: unknown, socket?: Socket) => void): void => {
      dialer.connect(dial).then((socket) => done(null, socket), done);
    };
    const newAgent = (keepAlive: boolean) => Object.assign(new https.Agent({ ...credentials, keepAlive, timeout: idleTime, rejectUnauthorized: true }), { createConnection });
    [this.pooled, this.reserved, this.single] = [newAgent(true), newAgent(true), newAgent(false)];
  }

  /** Sends a request, and returns the answer when its headers have arrived. */
  async send(target: string, init: Sending, wait: Wait): Promise<Incoming> {
    const [{ method = "GET", handshakeTime }, { signal }] = [init, wait];
    if (init.afresh) this.closeIdle((idle) => hasServedSince(idle, method, init.lateSince), init.isRenewal);
    const dial = { agent: this.agentFor(init), handshakeTime, givenUp: signal, names: this.names, onStep: () => wait.noteStep() };
    const headers = Object.fromEntries(new Headers(init.headers));
    const body = typeof init.body === "string" ? new TextEncoder().encode(init.body) : init.body;
    if (body) headers["content-length"] = String(body.byteLength); // Node.js does not add this header to a GET or a DELETE.
    const request = this.https.request(this.address + target, { ...dial, method, headers });

    let reply: Reply | undefined;
    const fail = (why: unknown) => Promise.reject(wait.isOpen || why instanceof NotSent ? why : wait.reason);
    reply = await new Promise<Reply>((resolve, reject) => {
      // In a busy program, the signal can abort after the answer has been read. The connection is then healthy, and must stay open.
      const abort = (): void => {
        if (!reply?.readableEnded) request.destroy();
        // Reject in a later turn of the event loop, so that the request's own, more specific error comes first.
        if (!reply) after(0, () => reject(wait.reason));
      };
      signal.addEventListener("abort", abort);
      request.on("response", (answer) => {
        reply = answer;
        resolve(answer);
      });
      request.on("error", reject);
      request.on("close", () => {
        if (!reply || reply.readableEnded) signal.removeEventListener("abort", abort); // Bun 1.3 reports "close" while a stream is open.
        reject(new Error("socket hang up")); // Deno can close a request without reporting an error.
      });
      request.end(init.body ?? undefined);
    }).catch(fail);

    this.noteService(reply, method);
    const parts = reply[Symbol.asyncIterator]();
    const read = () => parts.next().catch(fail);
    if ([204, 205, 304].includes(reply.statusCode)) await read(); // Reading the empty body frees the connection for the next request.
    return { status: reply.statusCode, statusText: reply.statusMessage ?? "", headers: new Headers(reply.headers), body: { getReader: () => ({ read }) } };
  }

  /**
   * Chooses the agent for a request. A connection cannot move from one agent to another, so the request that begins the first session uses
   * the agent of the renewals, and leaves its connection there.
   */
  private agentFor(init: Sending): Agent {
    const { isStream, isRenewal, beginsSession, afresh } = init;
    if (isStream) return this.single;
    if (isRenewal && this.borrowsFromCalls(init)) return this.pooled;
    const isFirstSession = beginsSession && !afresh && [this.reserved.sockets, this.reserved.freeSockets].flatMap(listSockets).length === 0;
    return isRenewal || isFirstSession ? this.reserved : this.pooled;
  }

  /**
   * Reports whether a renewal should use an idle connection of the ordinary calls, because only that connection is known to work. The rules
   * are those of `Origin.takeForRenewal`.
   */
  private borrowsFromCalls({ afresh, isEarly, lateSince }: Sending): boolean {
    const [own, ofCalls] = [this.reserved, this.pooled].map(({ freeSockets }) => {
      const next = listSockets(freeSockets).filter((socket) => socket.writable).at(-1);
      return next && this.served.get(next);
    });
    if (!ofCalls) return false;
    return afresh ? !own && !isEarly && hasServedSince(ofCalls, "PUT", lateSince) : own?.servedAt === -Infinity && ofCalls.servedAt > -Infinity;
  }

  /** Closes the idle connections of the ordinary calls, or of the renewals, except those for which `isSpared` returns true. */
  closeIdle(isSpared: (service: Service) => boolean, ofRenewals = false): void {
    for (const socket of listSockets((ofRenewals ? this.reserved : this.pooled).freeSockets)) {
      const service = this.served.get(socket);
      if (!service || !isSpared(service)) socket.destroy();
    }
  }

  /** Closes the idle connections now, and the others after their answers. */
  close(): void {
    this.pooled.keepAlive = this.reserved.keepAlive = false;
    for (const ofRenewals of [false, true]) this.closeIdle(() => false, ofRenewals);
  }

  private noteService({ socket, statusCode, headers }: Reply, method: string): void {
    const servedAt = performance.now();
    const wroteAt = method === "GET" ? (this.served.get(socket)?.wroteAt ?? -Infinity) : servedAt;
    if (statusCode < 500) this.served.set(socket, { servedAt, wroteAt, node: headers["doozer-node"] });
    else this.served.set(socket, { servedAt: -Infinity, wroteAt: -Infinity, node: undefined });
  }
}
