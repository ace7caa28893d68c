// Detects whether a program has customized the `fetch` of Node.js. The client may bypass `fetch` only if the program cannot notice that.
// Node.js has no API for this question, so everything unknown counts as customized.
import { detectObservers } from "./agents.js";
import { importBuiltin } from "./disk.js";
import { idleTime } from "./timeouts.js";

const builtInSource = /require\('internal\/deps\/undici\/undici'\)|lazyUndici\(\)\.fetch\(/;
const channelNames = ["request:create", "request:bodySent", "request:headers", "request:trailers", "request:error", "client:sendHeaders"];
const [olderKey, newerKey] = [Symbol.for("undici.globalDispatcher.1"), Symbol.for("undici.globalDispatcher.2")];

/** A dispatcher owns the connections of `fetch`. Proxies, mocks and TLS settings replace the global dispatcher. */
export interface Dispatcher {
  dispatch: unknown;
  close(): Promise<void>;
}

const globals = globalThis as unknown as Record<symbol, Dispatcher | undefined> & { process?: Partial<Record<"env" | "versions", Record<string, string>>> };

/** Reports whether a dispatcher is absent, or is an agent of undici without any settings. */
function isDefaultAgent(agent: Dispatcher | undefined): boolean {
  if (agent === undefined) return true; // Node.js creates the agent at the first use of `fetch`
  if (agent.constructor?.name !== "Agent" || agent.dispatch !== Object.getPrototypeOf(agent).dispatch) return false;
  const fields = new Map(Object.getOwnPropertySymbols(agent).map((key) => [key.description, Reflect.get(agent, key)]));
  if (fields.get("factory")?.name !== "defaultFactory" || !fields.get("options")) return false;
  return Object.values(fields.get("options")).every((value) => value === undefined || value === Infinity);
}

/** The present setup of `fetch`. A program can install a mock or a tracer at any time, so each request asks again. */
export class FetchSetup {
  #checked: unknown[] = []; // `wasDefault` applies to this function and these dispatchers. "#" hides their open requests from loggers.
  private wasDefault = false;
  private observers: (() => boolean)[] | undefined;
  private loading: Promise<void> | undefined;

  /** Whether `fetch` is that of Node.js, connects directly, and verifies certificates with the CAs of the process. */
  get isDefault(): boolean {
    const present = [globalThis.fetch, globals[olderKey], globals[newerKey]] as const;
    if (present.some((part, at) => part !== this.#checked[at])) {
      const [send, older, newer] = present;
      // In a context of node:vm, `fetch` is no instance of `Function`. It uses the dispatcher of the main context, which is hidden here.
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

  /** Whether `canBypass` is only a forecast until `load` has finished. */
  get needsLoad(): boolean {
    return this.observers === undefined && this.isDefault;
  }

  /** Loads the modules that reveal tracers. A sandbox that forbids the imports leaves only `fetch`. */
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

/** Returns a second agent like the default one, with separate connections. Tracers of `fetch` see its requests too. */
export function newDispatcher(): Dispatcher | undefined {
  void new Headers(); // This makes Node.js load `fetch`, and create the default agent.
  const agent = globals[newerKey] ?? globals[olderKey];
  const servesBothVersions = agent === globals[olderKey];
  const isOfRuntime = Number.parseInt(globals.process?.versions?.["undici"] ?? "0", 10) >= 8; // Version 8 changed the interface of dispatchers.
  return agent && (servesBothVersions || isOfRuntime) ? Reflect.construct(agent.constructor, [{ keepAliveTimeout: idleTime }]) : undefined;
}
