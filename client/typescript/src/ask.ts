// How the library sends its own requests. A program can replace or implement `Client.ask`, and its version then sees all of them.
import type { Answer } from "./answer.js";
import type { File } from "./files.js";
import type { Query, Request } from "./nodes.js";
import type { SeenChanges } from "./seen.js";
import type { Step } from "./steps.js";

/** An object with the method `ask`: a `Client`, or a program's own implementation. */
export interface Asking {
  ask(method: string, path: string, query?: Query, more?: Partial<Request>): Promise<Answer>;
}

/**
 * Maps the built-in `Client.ask` to a cheaper version that builds no `Response`. That version is no method of the client: a program's Proxy
 * that intercepts `ask` would forward such a method, and so miss the requests.
 */
export const cheapVersions = new WeakMap<Asking["ask"], Asking["ask"]>();

/** Sends a request as `client.ask` does, for the library's own use. The answer is complete, but need not be a real `Response`. */
export function ask(client: Asking, method: string, path: string, ...rest: [query?: Query, more?: Partial<Request>]): Promise<Answer> {
  return (cheapVersions.get(client.ask) ?? client.ask).call(client, method, path, ...rest);
}

/** The members of `Client` that `callsUntil` uses. Its methods `get` and `send` are called without a signal. */
interface Calls extends Asking {
  readonly timeout: number;
  readonly seenChanges: SeenChanges;
  get(path: string): Promise<File>;
  send(steps: Step[], repeatable: boolean, timeout?: number, note?: Uint8Array, now?: boolean): Promise<number>;
}

/**
 * The library's own implementations of `get` and `send`. They use only the members of `Calls`, so `callsUntil` can call them with another
 * `this`.
 */
export const builtInCalls = new WeakSet<object>();

/**
 * Returns versions of a client's `get` and `send` whose requests are aborted by `signal`. Otherwise the requests of a closed session would
 * keep the program alive during an outage. If the program has replaced one of these methods, its version is called, although it cannot be
 * aborted.
 */
export function callsUntil(client: Calls, signal: AbortSignal): Pick<Calls, "get" | "send"> {
  const askUntil: Asking["ask"] = (method, path, query, more) => ask(client, method, path, query, { ...more, signal });
  const receiverOf = (call: object) => (builtInCalls.has(call) ? { ask: askUntil, timeout: client.timeout, seenChanges: client.seenChanges } : client);
  return {
    get: (path) => client.get.call(receiverOf(client.get), path),
    send: (...given) => client.send.apply(receiverOf(client.send), given),
  };
}
