// Detects whether a program has customized the `fetch` of Node.js. The client may bypass `fetch` only if the program cannot notice that.
// Node.js has no API for this question, so everything unknown counts as customized.
import { detectObservers } from "./agents.js";
import { importBuiltin } from "./disk.js";
import { idleTime } from "./timeouts.js";

/** Matches the source text of the global `fetch`, as Node.js ships it. tests/node_sources.mjs checks that. */
export const builtInSource = /require\('internal\/deps\/undici\/undici'\)/;
const channelNames = ["request:create", "request:bodySent", "request:headers", "request:trailers", "request:error", "client:sendHeaders"];
const dispatcherKey = Symbol.for("undici.globalDispatcher.2");

/** A dispatcher owns the connections of `fetch`. Proxies, mocks and TLS settings replace the global dispatcher. */
export interface Dispatcher {
  dispatch(request: object, handler: unknown): boolean;
  isMockActive?: boolean | undefined;
  close(): Promise<void>;
}

const globals = globalThis as unknown as Record<symbol, Dispatcher | undefined> & { process?: { env?: Record<string, string> } };

/**
 * Reports whether `send` is the `fetch` of Node.js. In a context of node:vm, `fetch` is no instance of `Function`. Such a `fetch` counts as
 * customized, because it uses the dispatcher of the main context, which cannot be inspected from here.
 */
const isBuiltIn = (send: unknown): boolean => send instanceof Function && builtInSource.test(Function.prototype.toString.call(send));

/** Returns the global dispatcher of the `fetch` of Node.js. */
function globalDispatcher(): Dispatcher | undefined {
  void new Headers(); // This makes Node.js load `fetch`, and create the default agent.
  return globals[dispatcherKey];
}

/** Reports whether a dispatcher is absent, or is a plain `Agent` of undici, the HTTP library of Node.js, without any settings. */
function isDefaultAgent(agent: Dispatcher | undefined): boolean {
  if (agent === undefined) return true; // Node.js creates the default agent only at the first use of `fetch`.
  if (agent.constructor?.name !== "Agent" || agent.dispatch !== Object.getPrototypeOf(agent).dispatch) return false;
  const fields = new Map(Object.getOwnPropertySymbols(agent).map((key) => [key.description, Reflect.get(agent, key)]));
  if (fields.get("factory")?.name !== "defaultFactory" || !fields.get("options")) return false;
  return Object.values(fields.get("options")).every((value) => value === undefined || value === Infinity);
}

/**
 * Tracks whether the program has customized `fetch`. A program can install a mock or a tracer at any time, so each request checks again.
 */
export class FetchSetup {
  /**
   * The `fetch` function and the global dispatcher for which `wasDefault` was computed. The field is private with "#", so that loggers
   * cannot reach the dispatcher's open requests with their secrets.
   */
  #checked: unknown[] = [];
  private wasDefault = false;
  private observers: (() => boolean)[] | undefined;
  private loading: Promise<void> | undefined;

  /** Whether `fetch` is that of Node.js, connects directly, and verifies certificates with the CAs of the process. */
  get isDefault(): boolean {
    const [send, agent] = [globalThis.fetch, globals[dispatcherKey]];
    if (send !== this.#checked[0] || agent !== this.#checked[1]) {
      this.wasDefault = isBuiltIn(send) && isDefaultAgent(agent);
      this.#checked = [send, agent];
    }
    return this.wasDefault && globals.process?.env?.["NODE_TLS_REJECT_UNAUTHORIZED"] !== "0";
  }

  /** Whether the client may use its own connections: `fetch` is the default, and no known tracer or mock observes HTTP. */
  get canBypass(): boolean {
    return this.isDefault && !this.observers?.some((isActive) => isActive());
  }

  /** Whether the caller must await `load` before it relies on `canBypass`. Until then, `canBypass` does not detect tracers. */
  get needsLoad(): boolean {
    return this.observers === undefined && this.isDefault;
  }

  /** Loads the modules of Node.js that reveal tracers. If a sandbox forbids these imports, the client always uses `fetch`. */
  load(): Promise<void> {
    this.loading ??= findObservers().catch(() => [() => true]).then((observers) => {
      this.observers = observers;
    });
    return this.loading;
  }
}

/** Returns one function for each way to observe requests, which reports whether the program uses that way now. */
async function findObservers(): Promise<(() => boolean)[]> {
  const [{ channel }, ...modules] = await Promise.all(["node:diagnostics_channel", "node:http", "node:https"].map(importBuiltin));
  const channels: { hasSubscribers: boolean }[] = channelNames.map((name) => channel(`undici:${name}`));
  return [() => channels.some((each) => each.hasSubscribers), ...(await Promise.all(modules.map(detectObservers)))];
}

/**
 * Returns the option that keeps the `fetch` of Node.js from choosing HTTP/2, which a proxy may offer. Over HTTP/2, neither an abort nor
 * "Connection: close" ends a connection, so each further attempt would reach the same failed node. A replaced `fetch` gets no option,
 * because the option could override the dispatcher that the program adds.
 */
export function overHTTP1(): { dispatcher?: Omit<Dispatcher, "close"> } {
  const agent = isBuiltIn(globalThis.fetch) && globalDispatcher();
  if (!agent) return {};
  return { dispatcher: { isMockActive: agent.isMockActive, dispatch: (request, handler) => agent.dispatch({ ...request, allowH2: false }, handler) } };
}

/** Returns a new dispatcher like the default one of `fetch`, but with separate connections. Tracers of `fetch` see its requests too. */
export function newDispatcher(): Dispatcher | undefined {
  const agent = globalDispatcher();
  return agent && Reflect.construct(agent.constructor, [{ keepAliveTimeout: idleTime, allowH2: false }]);
}
