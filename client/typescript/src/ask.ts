// How the library sends its own requests. Programs can replace or implement `ask`, and then see them all.
import type { Answer } from "./answer.js";
import type { Query, Request } from "./nodes.js";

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
