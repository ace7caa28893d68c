// Asks a node whether it is ready, for a survey.
import { importBuiltin } from "./disk.js";
import { Exchange } from "./exchange.js";
import type { Transport } from "./transport.js";

/** What is used of the module node:net. */
interface Net {
  connect(port: number, host: string): { on(event: string, call: () => void): unknown; destroy(): unknown };
}

/** Returns whether reads and writes work at a node. The answer needs no other node, so its time shows the distance. */
export async function isReady(url: string, signal: AbortSignal, transport?: Transport): Promise<boolean> {
  const exchange = new Exchange(signal, Infinity, Infinity);
  const headers = new Headers(); // Node.js loads the code of fetch for it, so that does not count as distance
  try {
    await awaitMachine(new URL(url), signal);
    const answer = await exchange.fetch(`${url}/readyz`, { headers }, transport);
    await answer.arrayBuffer(); // so the first request can use the connection
    return answer.status === 200;
  } catch {
    return false;
  } finally {
    exchange.close();
  }
}

/**
 * In Node.js, waits until the machine of a node accepts or refuses a connection. There a fetch that is aborted goes on connecting for
 * 10 s. So a probe of a machine that is switched off would keep the program from ending.
 */
async function awaitMachine(url: URL, signal: AbortSignal): Promise<void> {
  if (!("process" in globalThis)) return;
  const net: Net | undefined = await importBuiltin("node:net").catch(() => undefined);
  if (net === undefined || signal.aborted) return;

  const socket = net.connect(Number(url.port || (url.protocol === "https:" ? 443 : 80)), url.hostname.replace(/^\[|\]$/g, ""));
  await new Promise<void>((resolve) => {
    socket.on("connect", resolve);
    socket.on("error", resolve); // fetch may know another way, such as a proxy
    signal.addEventListener("abort", () => resolve(), { once: true });
  });
  socket.destroy();
}
