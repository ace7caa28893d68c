// Detects whether a program has customized the `fetch` of Node.js. The client may bypass `fetch` only if the program cannot notice that.
// Node.js has no API for this question, so everything unknown counts as customized.
import { detectObservers, importHTTP } from "./agents.js";
import { importBuiltin } from "./disk.js";
import { idleTime } from "./timeouts.js";

/** Matches the source text of the global `fetch`, as Node.js ships it. tests/node_sources.mjs checks that. */
export const builtInSource = /require\('internal\/deps\/undici\/undici'\)|lazyUndici\(\)\.fetch\(/;
const channelNames = ["request:create", "request:bodySent", "request:headers", "request:trailers", "request:error", "client:sendHeaders"];
const [olderKey, newerKey] = [Symbol.for("undici.globalDispatcher.1"), Symbol.for("undici.globalDispatcher.2")];

/** A dispatcher owns the connections of `fetch`. Proxies, mocks and TLS settings replace the global dispatcher. */
export interface Dispatcher {
  dispatch: unknown;
  close(): Promise<void>;
}

const globals = globalThis as unknown as Record<symbol, Dispatcher | undefined> & { process?: Partial<Record<"env" | "versions", Record<string, string>>> };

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
   * The `fetch` function and the global dispatchers for which `wasDefault` was computed. The field is private with "#", so that loggers
   * cannot reach the dispatchers' open requests with their secrets.
   */
  #checked: unknown[] = [];
  private wasDefault = false;
  private observers: (() => boolean)[] | undefined;
  private loading: Promise<void> | undefined;

  /** Whether `fetch` is that of Node.js, connects directly, and verifies certificates with the CAs of the process. */
  get isDefault(): boolean {
    const present = [globalThis.fetch, globals[olderKey], globals[newerKey]] as const;
    if (present.some((part, at) => part !== this.#checked[at])) {
      const [send, older, newer] = present;
      // In a context of node:vm, `fetch` is no instance of `Function`. Such a `fetch` counts as customized, because it uses the dispatcher
      // of the main context, which cannot be inspected from here.
      const isBuiltIn = send instanceof Function && builtInSource.test(Function.prototype.toString.call(send));
      const wrapsNewer = newer !== undefined && older?.constructor?.name === "Dispatcher1Wrapper";
      this.wasDefault = isBuiltIn && isDefaultAgent(newer) && (wrapsNewer || isDefaultAgent(older));
      this.#checked = [...present];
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
  const [{ channel }, ...modules] = await Promise.all([importBuiltin("node:diagnostics_channel"), importHTTP("node:http"), importHTTP("node:https")]);
  const channels: { hasSubscribers: boolean }[] = channelNames.map((name) => channel(`undici:${name}`));
  return [() => channels.some((each) => each.hasSubscribers), ...(await Promise.all(modules.map(detectObservers)))];
}

/**
 * Returns a new dispatcher like the default one of `fetch`, but with separate connections. Tracers of `fetch` see its requests too. Returns
 * undefined if the runtime's `fetch` could not use such a dispatcher.
 */
export function newDispatcher(): Dispatcher | undefined {
  void new Headers(); // This makes Node.js load `fetch`, and create the default agent.
  const agent = globals[newerKey] ?? globals[olderKey];
  const servesBothVersions = agent === globals[olderKey];
  // Version 8 of undici changed the interface of dispatchers, so an older `fetch` cannot use a newer agent.
  const isOfRuntime = Number.parseInt(globals.process?.versions?.["undici"] ?? "0", 10) >= 8;
  return agent && (servesBothVersions || isOfRuntime) ? Reflect.construct(agent.constructor, [{ keepAliveTimeout: idleTime }]) : undefined;
}
