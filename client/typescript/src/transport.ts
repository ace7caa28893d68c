// Requests that trust only the cluster's CA. The `fetch` of Node.js has one set of CAs for the whole process.
import { importBuiltin } from "./disk.js";
import { idleTime } from "./timeouts.js";

/** Sends a request as `fetch` does, and follows no redirect. */
export type Transport = (url: string, init: RequestInit) => Promise<Response>;

/** What is used of the module node:https. */
interface Https {
  Agent: new (options: object) => object;
  request(url: string, options: object): Outgoing;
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
  let agent: object | undefined;
  return async (url, { method = "GET", headers, body, signal }) => {
    const https: Https = await importBuiltin("node:https");
    agent ??= new https.Agent({ ca, keepAlive: true, timeout: idleTime, rejectUnauthorized: true });
    signal?.throwIfAborted();

    const request = https.request(url, { agent, method, headers: Object.fromEntries(new Headers(headers)) });
    const abort = () => request.destroy();
    const reasonFor = (why: unknown): unknown => (signal?.aborted ? signal.reason : why);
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
