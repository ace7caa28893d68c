// The probes that measure how near a node is, and whether it is ready to serve.
import type { Head } from "./answer.js";
import { NotSent } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import { Exchange } from "./exchange.js";
import { hostOf, type Names } from "./names.js";
import type { Sending } from "./origin.js";
import type { Transport } from "./transport.js";

/** The part of the module node:net that the client uses. */
interface Net {
  connect(options: object): { on(event: string, call: () => void): unknown; destroy(): unknown };
}

/**
 * Returns whether reads and writes work at a node. The node answers without asking other nodes, so the call's duration shows its distance.
 */
export async function isReady(url: string, signal: AbortSignal, names: Names, transport: Transport): Promise<boolean> {
  void new Headers(); // This makes Node.js load the code of `fetch` now, so that the loading time does not count as distance.
  try {
    await accepts(url, signal, names); // The result is ignored: if the direct connection is refused, `fetch` may still get through a proxy.
    return await ping(url, "/readyz", Infinity, signal, transport);
  } catch {
    return false;
  }
}

/**
 * Returns whether the health check at `path` succeeds. Without an answer in time it throws `NotSent`, because the request that waits for
 * this check has not been sent.
 */
export async function ping(url: string, path: string, timeout: number, signal: AbortSignal | undefined, transport?: Transport): Promise<boolean> {
  const exchange = new Exchange(signal, timeout, Infinity);
  return (await askBeforehand(exchange, url, path, { handshakeTime: timeout }, transport)).status === 200;
}

/**
 * Returns whether a node's /readyz succeeds. Unlike `isReady`, it does not try a bare TCP connection first. The signal also aborts its
 * handshake.
 */
export async function answersReady(url: string, signal: AbortSignal, transport: Transport): Promise<boolean> {
  const answer = await askBeforehand(new Exchange(signal, Infinity, Infinity), url, "/readyz", {}, transport).catch(() => undefined);
  return answer?.status === 200;
}

/**
 * Sends a preliminary request, such as a health check, and returns the status and headers of its answer. Without an answer it throws
 * `NotSent`, because the main request has not been sent.
 */
export async function askBeforehand(exchange: Exchange, url: string, target: string, init: Sending, transport?: Transport): Promise<Head> {
  try {
    const answer = await exchange.fetch(url, target, init, transport);
    const reader = answer.body?.getReader();
    while ((await reader?.read())?.value); // Reading the body to its end frees the connection for the next request.
    return answer;
  } catch (cause) {
    throw new NotSent("no answer to a health check", { cause });
  } finally {
    exchange.close();
  }
}

/**
 * Returns whether the machine of a node accepts a TCP connection. Outside of Node.js it returns true. This uses a socket, because an
 * aborted `fetch` of Node.js goes on connecting for 10 s: a probe of a machine that is switched off would keep the program from exiting.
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
