// Requests that trust only the cluster's CA. The `fetch` of Node.js has one set of CAs for the whole process.
import { type Dial, Dialer, NotSent, type Socket, type Tls } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import { idleTime } from "./timeouts.js";

/** A request, with what `fetch` ignores. */
export interface Sending extends RequestInit {
  /** See `Dial`. */
  handshakeTime?: number | undefined;
  /** The answer never frees its connection. So it takes no idle one, which a session may need. */
  isStream?: boolean | undefined;
  /** The idle connections may lead to a dead machine, so they are closed first. */
  afresh?: boolean | undefined;
}

/** Sends a request as `fetch` does, and follows no redirect. */
export type Transport = (url: string, init: Sending) => Promise<Response>;

/** What is used of the module node:https. */
interface Https {
  Agent: new (options: object) => Agent;
  request(url: string, options: object): Outgoing;
}

interface Agent {
  freeSockets?: Record<string, Socket[]>;
}

interface Outgoing {
  on(event: "response", call: (answer: Incoming) => void): unknown;
  on(event: "error" | "close", call: (why: unknown) => void): unknown;
  end(body: unknown): unknown;
  destroy(): unknown;
}

interface Incoming extends AsyncIterable<Uint8Array> {
  statusCode: number;
  headers: Record<string, string>;
  resume(): unknown;
}

const withoutBody = [204, 205, 304];

/** Returns a transport for https that trusts only the certificates in `ca`, which is PEM. */
export function trusting(ca: string): Transport {
  let agents: { pooled: Agent; single: Agent } | undefined;
  return async (url, { method = "GET", headers, body, signal, handshakeTime, isStream, afresh }) => {
    const [https, tls]: [Https, Tls] = await Promise.all([importBuiltin("node:https"), importBuiltin("node:tls")]);
    agents ??= newAgents(https, new Dialer(tls, ca), ca);
    signal?.throwIfAborted();

    if (afresh) for (const socket of Object.values(agents.pooled.freeSockets ?? {}).flat()) socket.destroy();
    const agent = isStream ? agents.single : agents.pooled;
    const request = https.request(url, { agent, method, headers: Object.fromEntries(new Headers(headers)), handshakeTime, givenUp: signal });
    const abort = () => request.destroy();
    const reasonFor = (why: unknown): unknown => (signal?.aborted && !(why instanceof NotSent) ? signal.reason : why);
    signal?.addEventListener("abort", abort);
    request.on("close", () => signal?.removeEventListener("abort", abort));
    const answer = await new Promise<Incoming>((resolve, reject) => {
      request.on("response", resolve);
      request.on("error", (why) => reject(reasonFor(why)));
      request.end(body ?? undefined);
    });

    const head = { status: answer.statusCode, headers: answer.headers };
    if (!withoutBody.includes(head.status)) return new Response(streamOf(answer, reasonFor, abort), head);
    answer.resume();
    return new Response(null, head);
  };
}

/** Returns an agent that keeps its connections, and one that does not. They have `ca` for runtimes that ignore `createConnection`. */
function newAgents(https: Https, dialer: Dialer, ca: string): { pooled: Agent; single: Agent } {
  const createConnection = (dial: Dial, done: (why: unknown, socket?: Socket) => void): void => {
    dialer.connect(dial).then((socket) => done(null, socket), done);
  };
  const newAgent = (keepAlive: boolean) => Object.assign(new https.Agent({ ca, keepAlive, timeout: idleTime, rejectUnauthorized: true }), { createConnection });
  return { pooled: newAgent(true), single: newAgent(false) };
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
