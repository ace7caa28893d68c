// Asks a node how near it is, and whether it is ready.
import type { Head } from "./answer.js";
import { NotSent } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import { Exchange } from "./exchange.js";
import { hostOf, type Names } from "./names.js";
import type { Sending } from "./origin.js";
import type { Transport } from "./transport.js";

/** What is used of the module node:net. */
interface Net {
  connect(options: object): { on(event: string, call: () => void): unknown; destroy(): unknown };
}

/** Returns whether reads and writes work at a node. The answer needs no other node, so its time shows the distance. */
export async function isReady(url: string, signal: AbortSignal, names: Names, transport: Transport): Promise<boolean> {
  void new Headers(); // Node.js loads the code of fetch for it, so that does not count as distance
  try {
    await accepts(url, signal, names); // after a refusal, fetch may know another way, such as a proxy
    return await ping(url, "/readyz", Infinity, signal, transport);
  } catch {
    return false;
  }
}

/** Returns whether a health check succeeds. Throws `NotSent`, for the request that would follow, without an answer in time. */
export async function ping(url: string, path: string, timeout: number, signal: AbortSignal | undefined, transport?: Transport): Promise<boolean> {
  const exchange = new Exchange(signal, timeout, Infinity);
  return (await askBeforehand(exchange, url, path, { handshakeTime: timeout }, transport)).status === 200;
}

/** Is `isReady` for a node whose distance is known. Its handshake ends with the signal. */
export async function answersReady(url: string, signal: AbortSignal, transport: Transport): Promise<boolean> {
  const answer = await askBeforehand(new Exchange(signal, Infinity, Infinity), url, "/readyz", {}, transport).catch(() => undefined);
  return answer?.status === 200;
}

/** Returns the head of the answer to a probe that precedes a request. Without an answer it throws `NotSent`, for that request. */
export async function askBeforehand(exchange: Exchange, url: string, target: string, init: Sending, transport?: Transport): Promise<Head> {
  try {
    const answer = await exchange.fetch(url, target, init, transport);
    const reader = answer.body?.getReader();
    while ((await reader?.read())?.value); // so the next request can use the connection
    return answer;
  } catch (cause) {
    throw new NotSent("no answer to a health check", { cause });
  } finally {
    exchange.close();
  }
}

/**
 * In Node.js, returns whether the machine of a node accepts a connection. There a fetch that is aborted goes on connecting for
 * 10 s. So a probe of a machine that is switched off would keep the program from ending.
 */
export async function accepts(address: string, signal: AbortSignal, names: Names): Promise<boolean> {
  if (!("process" in globalThis)) return true;
  const net: Net | undefined = await importBuiltin("node:net").catch(() => undefined);
  if (net === undefined || signal.aborted) return !signal.aborted;

  const url = new URL(address);
  const socket = net.connect({ port: Number(url.port || (url.protocol === "https:" ? 443 : 80)), host: hostOf(address), lookup: names.lookup });
  return new Promise<boolean>((resolve) => {
    socket.on("connect", () => resolve(true));
    socket.on("error", () => resolve(false));
    signal.addEventListener("abort", () => resolve(false), { once: true });
  }).finally(() => socket.destroy());
}
