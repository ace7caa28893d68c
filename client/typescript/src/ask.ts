// How the library sends its own requests. Programs can replace or implement `ask`, and then see them all.
import type { Answer } from "./answer.js";
import type { File, Walk } from "./files.js";
import type { Query, Request } from "./nodes.js";
import type { SeenChanges } from "./seen.js";
import type { Step } from "./steps.js";

/** Has `Client.ask`, or a program's own version. */
interface Asking {
  ask(method: string, path: string, query?: Query, more?: Partial<Request>): Promise<Answer>;
}

/** Has the version of `Client.ask` that builds no `Response`. As a method, it would pass through a program's Proxy, and bypass its `ask`. */
export const cheapVersions = new WeakMap<Asking["ask"], Asking["ask"]>();

/** Sends a request as `client.ask` does, for a complete answer that no program gets. */
export function ask(client: Asking, method: string, path: string, ...rest: [query?: Query, more?: Partial<Request>]): Promise<Answer> {
  return (cheapVersions.get(client.ask) ?? client.ask).call(client, method, path, ...rest);
}

/** The calls of `Client` that take no signal. */
interface Calls extends Asking {
  readonly timeout: number;
  readonly seenChanges: SeenChanges;
  get(path: string): Promise<File>;
  walk(glob: string): Promise<Walk>;
  send(steps: Step[], repeatable: boolean, timeout?: number, note?: Uint8Array): Promise<number>;
}

/** Has the library's own versions of `get`, `walk` and `send`. They use only the members of `Calls`. */
export const builtInCalls = new WeakSet<object>();

/**
 * Returns calls of a client whose requests end with a signal. Otherwise the work of a closed session or registration would keep the
 * program alive during an outage. A program's own version of a call comes first, although it cannot be aborted.
 */
export function callsUntil(client: Calls, signal: AbortSignal): Pick<Calls, "get" | "walk" | "send"> {
  const askUntil: Asking["ask"] = (method, path, query, more) => ask(client, method, path, query, { ...more, signal });
  const receiverOf = (call: object) => (builtInCalls.has(call) ? { ask: askUntil, timeout: client.timeout, seenChanges: client.seenChanges } : client);
  return {
    get: (path) => client.get.call(receiverOf(client.get), path),
    walk: (glob) => client.walk.call(receiverOf(client.walk), glob),
    send: (...given) => client.send.apply(receiverOf(client.send), given),
  };
}
