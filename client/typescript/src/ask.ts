// How the library sends its own requests. Programs can replace or implement `ask`, and then see them all.
import type { Answer } from "./answer.js";
import type { Query, Request } from "./nodes.js";

/** Has `Client.ask`, or a program's own version. */
interface Asking {
  ask(method: string, path: string, query?: Query, more?: Partial<Request>): Promise<Answer>;
}

/** Names the version of `Client.ask` that builds no `Response`. A name could collide with that of a subclass. */
export const cheapAsk = Symbol("cheapAsk");

/** Sends a request as `client.ask` does, for a complete answer that no program gets. */
export function ask(client: Asking, method: string, path: string, query?: Query, more?: Partial<Request>): Promise<Answer> {
  return ((client as { [cheapAsk]?: Asking["ask"] })[cheapAsk] ?? client.ask).call(client, method, path, query, more);
}
