// Requests by node:https. They cost more than those of `Origin`, but mocks, tracers and proxy agents see only these.
import type { Incoming } from "./answer.js";
import type { Service, Wait } from "./connection.js";
import { type Credentials, type Dial, type Dialer, NotSent, type Socket } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import type { Names } from "./names.js";
import { hasServedSince, type Sending } from "./origin.js";
import { after } from "./time.js";
import { idleTime } from "./timeouts.js";

const channelNames = ["request.created", "request.start", "request.error", "response.finish"].map((name) => `http.client.${name}`);
const ownSource = /^function request\(.*return (?:ReflectConstruct\(ClientRequest, args\)|new ClientRequest\(url, options, cb\));\s*\}$/s;

/** What is used of the module node:https, or of node:http. */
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
 * Returns a function that reports whether the program may be observing the requests of a module. A wrapper is often installed before
 * this library loads, so only its source tells it from the function of Node.js. An unknown source, as in another runtime, counts as one.
 */
export async function detectObservers(https: Https): Promise<() => boolean> {
  const channels: { hasSubscribers: boolean }[] = await importBuiltin("node:diagnostics_channel")
    .then(({ channel }) => channelNames.map((name) => channel(name)))
    .catch(() => []);
  const own = ownSource.test(Function.prototype.toString.call(https.request)) ? https.request : undefined;
  return () => https.request !== own || channels.some((channel) => channel.hasSubscribers);
}

const listSockets = (byAddress: Agent["sockets"]): Socket[] => Object.values(byAddress ?? {}).flat();

/** The agents for one address. `Origin` describes the methods. */
export class Agents {
  private readonly pooled: Agent;
  private readonly reserved: Agent; // for renewals
  private readonly single: Agent; // for streams
  private readonly served = new WeakMap<Socket, Service>();

  /** `credentials` are for runtimes that ignore `createConnection`. */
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

  /** See `Origin`. */
  async send(target: string, init: Sending, wait: Wait): Promise<Incoming> {
    const [{ method = "GET", handshakeTime }, { signal }] = [init, wait];
    if (init.afresh) this.closeIdle((idle) => hasServedSince(idle, method, init.lateSince), init.isRenewal);
    const dial = { agent: this.agentFor(init), handshakeTime, givenUp: signal, names: this.names, onStep: () => wait.noteStep() };
    const headers = Object.fromEntries(new Headers(init.headers));
    const body = typeof init.body === "string" ? new TextEncoder().encode(init.body) : init.body;
    if (body) headers["content-length"] = String(body.byteLength); // Node.js adds none to a GET or a DELETE
    const request = this.https.request(this.address + target, { ...dial, method, headers });

    let reply: Reply | undefined;
    const fail = (why: unknown) => Promise.reject(wait.isOpen || why instanceof NotSent ? why : wait.reason);
    reply = await new Promise<Reply>((resolve, reject) => {
      // In a busy program, a request can still count as open after its answer has ended. Its connection is healthy.
      const abort = (): void => {
        if (!reply?.readableEnded) request.destroy();
        if (!reply) after(0, () => reject(wait.reason)); // an error that says more comes first
      };
      signal.addEventListener("abort", abort);
      request.on("response", resolve);
      request.on("error", reject);
      request.on("close", () => {
        signal.removeEventListener("abort", abort);
        reject(new Error("socket hang up")); // Deno can end a request without an error
      });
      request.end(init.body ?? undefined);
    }).catch(fail);

    this.noteService(reply, method);
    const parts = reply[Symbol.asyncIterator]();
    const read = () => parts.next().catch(fail);
    if ([204, 205, 304].includes(reply.statusCode)) await read(); // so the next request finds the connection free
    return { status: reply.statusCode, statusText: reply.statusMessage ?? "", headers: new Headers(reply.headers), body: { getReader: () => ({ read }) } };
  }

  /** Agents cannot pass a connection on. So the first session opens that of the renewals. */
  private agentFor(init: Sending): Agent {
    const { isStream, isRenewal, beginsSession, afresh } = init;
    if (isStream) return this.single;
    if (isRenewal && this.borrowsFromCalls(init)) return this.pooled;
    const isFirstSession = beginsSession && !afresh && [this.reserved.sockets, this.reserved.freeSockets].flatMap(listSockets).length === 0;
    return isRenewal || isFirstSession ? this.reserved : this.pooled;
  }

  /** Reports whether the next connection of the calls is better for a renewal than its own, by the rules of `Origin`. */
  private borrowsFromCalls({ afresh, isEarly, lateSince }: Sending): boolean {
    const [own, ofCalls] = [this.reserved, this.pooled].map(({ freeSockets }) => {
      const next = listSockets(freeSockets).filter((socket) => socket.writable).at(-1);
      return next && this.served.get(next);
    });
    if (!ofCalls) return false;
    return afresh ? !own && !isEarly && hasServedSince(ofCalls, "PUT", lateSince) : own?.servedAt === -Infinity && ofCalls.servedAt > -Infinity;
  }

  /** See `Origin`. */
  closeIdle(isSpared: (service: Service) => boolean, ofRenewals = false): void {
    for (const socket of listSockets((ofRenewals ? this.reserved : this.pooled).freeSockets)) {
      const service = this.served.get(socket);
      if (!service || !isSpared(service)) socket.destroy();
    }
  }

  /** See `Origin`. */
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
