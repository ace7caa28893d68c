// Requests with the cluster's CA, or to a last known address. The `fetch` of Node.js has one set of CAs for the whole process, and
// makes its own lookups.
import { type Dial, Dialer, NotSent, type Socket, type Tls } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import { hostOf, type Names } from "./names.js";
import { sleep } from "./time.js";
import { fetchIdleTime, idleTime, leastLate } from "./timeouts.js";

/** A request, with what `fetch` ignores. */
export interface Sending extends RequestInit {
  /** See `Dial`. */
  handshakeTime?: number | undefined;
  /** See `Dial`. */
  onStep?: (() => void) | undefined;
  /** Replaces the lookups of the system. */
  names?: Names | undefined;
  /** The answer never frees its connection. So it takes no idle one, which a session may need. */
  isStream?: boolean | undefined;
  /** The idle connections may lead to a dead machine, so they are closed first. */
  afresh?: boolean | undefined;
  /** When the late attempt before it fell silent, by performance.now(). `afresh` spares the connections that have served such a request since. */
  lateSince?: number | undefined;
}

/** Sends a request as `fetch` does, and follows no redirect. */
export interface Transport {
  (url: string, init: Sending): Promise<Response>;
  /** Closes its idle connections, and the others after their answers. Later requests open new ones. */
  close?(): void;
  /** Closes the idle connections to an origin that may lead to a node. `node` is its name, if it has sent one. */
  retire?(origin: string, node?: string): Promise<void>;
}

/** What is used of the module node:https, or of node:http. */
interface Https {
  Agent: new (options: object) => Agent;
  request(url: string, options: object): Outgoing;
}

interface Agent {
  keepAlive: boolean;
  freeSockets?: Record<string, Socket[]>;
}

/** When a connection has last served a request and a write, by performance.now(), and the name of its node. */
interface Service {
  at: number;
  wroteAt: number;
  node: string | undefined;
}

/** An agent that keeps its connections, one that does not, and the dialer of both. */
interface Agents {
  pooled: Agent;
  single: Agent;
  dialer: Dialer;
}

interface Outgoing {
  on(event: "response", call: (answer: Incoming) => void): unknown;
  on(event: "error" | "close", call: (why: unknown) => void): unknown;
  end(body: unknown): unknown;
  destroy(): unknown;
}

interface Incoming extends AsyncIterable<Uint8Array> {
  socket: Socket;
  statusCode: number;
  statusMessage: string;
  headers: Record<string, string>;
  readableEnded: boolean;
}

const withoutBody = [204, 205, 304];

/** Returns a transport for https that trusts only the certificates in `ca`, which is PEM. */
export function trusting(ca: string): Transport {
  return dialing(true, ca);
}

/** Returns `fetch`, but for a host whose lookup is late or fails: that is dialed at its last known address. */
export function fetchOrDial(names: Names): Transport {
  const [secure, plain] = [dialing(true, undefined), dialing(false, undefined)];
  const connectedUntil = new Map<string, number>(); // by origin: for how long `fetch` needs no lookup
  const needFetch = new Set<string>(); // origins at which dialing has failed last: `fetch` may have a proxy or certificates
  const send: Transport = async (url, init) => {
    const { origin, protocol } = new URL(url);
    const mayConnect = init.isStream || init.afresh || performance.now() >= (connectedUntil.get(origin) ?? -Infinity);
    const dials = mayConnect && !needFetch.has(origin) && (await names.hasOnlyOldAddress(hostOf(url)));
    try {
      const answer = await (dials ? (protocol === "https:" ? secure : plain)(url, { ...init, names }) : fetch(url, init));
      if (dials && [401, 403].includes(answer.status) && !answer.headers.has("Doozer-Cluster")) needFetch.add(origin);
      connectedUntil.set(origin, dials || init.isStream ? -Infinity : performance.now() + fetchIdleTime);
      return answer;
    } catch (why) {
      connectedUntil.delete(origin);
      if (!dials) needFetch.delete(origin);
      else if (why instanceof NotSent || !init.signal?.aborted) needFetch.add(origin);
      throw why;
    }
  };
  send.retire = async (origin, node) => {
    await Promise.all([secure.retire?.(origin, node), plain.retire?.(origin, node), sleep(0)]); // `fetch` frees a connection in its next turn
    if (!("process" in globalThis)) return; // browsers drop the header, which is the only way to close a connection of `fetch`
    const last = fetch(`${origin}/livez`, { headers: { Connection: "close" }, redirect: "manual", signal: AbortSignal.timeout(leastLate) });
    await last.then((answer) => answer.arrayBuffer()).catch(() => undefined); // a failure closes it, too
  };
  send.close = () => {
    secure.close?.();
    plain.close?.();
  };
  return send;
}

/** Returns a transport that opens its own connections. */
function dialing(isSecure: boolean, ca: string | undefined): Transport {
  const [requests, sockets] = isSecure ? (["node:https", "node:tls"] as const) : (["node:http", "node:net"] as const);
  const served = new WeakMap<Socket, Service>();
  let modules: [Https, Tls] | undefined;
  let agents: Agents | undefined;
  const send: Transport = async (url, { method = "GET", headers, body, signal, handshakeTime, isStream, afresh, lateSince = Infinity, names, onStep }) => {
    modules ??= await Promise.all([importBuiltin(requests), importBuiltin(sockets)]);
    const [https, tls] = modules;
    agents ??= newAgents(https, new Dialer(tls, ca), ca);
    signal?.throwIfAborted();

    const isWrite = method !== "GET"; // a node can serve reads while its writes hang
    if (afresh) closeIdle(agents.pooled, (socket) => (served.get(socket)?.[isWrite ? "wroteAt" : "at"] ?? -Infinity) > lateSince);
    const agent = isStream ? agents.single : agents.pooled;
    const request = https.request(url, { agent, method, headers: Object.fromEntries(new Headers(headers)), handshakeTime, givenUp: signal, names, onStep });
    let answer: Incoming | undefined;
    // In a busy program, a request can still count as open after its answer has ended. Its connection is healthy.
    const abort = () => answer?.readableEnded || request.destroy();
    const reasonFor = (why: unknown): unknown => (signal?.aborted && !(why instanceof NotSent) ? signal.reason : why);
    signal?.addEventListener("abort", abort);
    request.on("close", () => signal?.removeEventListener("abort", abort));
    answer = await new Promise<Incoming>((resolve, reject) => {
      request.on("response", resolve);
      request.on("error", (why) => reject(reasonFor(why)));
      request.end(body ?? undefined);
    });

    const [at, wroteAt] = [performance.now(), served.get(answer.socket)?.wroteAt ?? -Infinity];
    if (answer.statusCode < 500) served.set(answer.socket, { at, wroteAt: isWrite ? at : wroteAt, node: answer.headers["doozer-node"] });
    else served.delete(answer.socket);
    const head = { status: answer.statusCode, statusText: answer.statusMessage, headers: answer.headers };
    if (!withoutBody.includes(head.status)) return new Response(streamOf(answer, reasonFor, abort), head);
    await answer[Symbol.asyncIterator]().next(); // so the next request finds the connection free
    return new Response(null, head);
  };
  send.retire = async (_, node) => agents && closeIdle(agents.pooled, (socket) => node !== undefined && (served.get(socket)?.node ?? node) !== node);
  send.close = () => {
    if (!agents) return;
    agents.pooled.keepAlive = false;
    closeIdle(agents.pooled);
    agents.dialer.close();
    agents = undefined;
  };
  return send;
}

/** Each new connection to a load balancer costs a handshake, and can lead to the failed node. So a caller spares those that work. */
function closeIdle(agent: Agent, isSpared: (socket: Socket) => boolean = () => false): void {
  for (const socket of Object.values(agent.freeSockets ?? {}).flat()) if (!isSpared(socket)) socket.destroy();
}

/** The agents have `ca` for runtimes that ignore `createConnection`. */
function newAgents(https: Https, dialer: Dialer, ca: string | undefined): Agents {
  const createConnection = (dial: Dial, done: (why: unknown, socket?: Socket) => void): void => {
    dialer.connect(dial).then((socket) => done(null, socket), done);
  };
  const newAgent = (keepAlive: boolean) => Object.assign(new https.Agent({ ca, keepAlive, timeout: idleTime, rejectUnauthorized: true }), { createConnection });
  return { pooled: newAgent(true), single: newAgent(false), dialer };
}

/** Returns the body of an answer. */
function streamOf(answer: Incoming, reasonFor: (why: unknown) => unknown, abort: () => void): ReadableStream {
  const parts = answer[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array>({
    async pull(stream) {
      const part = await parts.next().catch((why) => Promise.reject(reasonFor(why)));
      if (part.done) stream.close();
      else stream.enqueue(part.value);
    },
    cancel: abort,
  });
}
