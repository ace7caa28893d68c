// Chooses whether a request uses `fetch` or the client's own connections. In Node.js the client prefers its own connections: `fetch` cannot
// reserve one for renewals, has one set of CAs for the whole process, and makes its own DNS lookups.
import { Agents, detectObservers, type Https } from "./agents.js";
import type { Incoming } from "./answer.js";
import type { Wait } from "./connection.js";
import { decodeAnswer } from "./decoding.js";
import { type Credentials, Dialer, NotSent, type Tls } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import { type Dispatcher, type FetchSetup, newDispatcher, overHTTP1 } from "./fetch_setup.js";
import { hasHeader } from "./integrity.js";
import { hostOf, type Names } from "./names.js";
import { Origin, type Runtime, type Sending } from "./origin.js";
import { fetchWithLength } from "./ranged_read.js";
import { sleep } from "./time.js";
import { fetchIdleTime, leastLate } from "./timeouts.js";

/** Sends a request, and follows no redirect. `target` is the request's path and query. `names` replaces the system's DNS lookups. */
export interface Transport {
  (origin: string, target: string, init: Sending, wait: Wait, names?: Names): Promise<Incoming>;
  /** Closes the transport's idle connections now, and the others after their answers. Later requests open new ones. */
  close?(): void;
  /** Tells the transport that the client's last session has ended, so that it no longer reserves a connection for renewals. */
  endSessions?(): void;
  /** Returns a new transport with the credentials in `changed`. The others stay the same. */
  withCredentials?(changed: Credentials): Transport;
  /**
   * Closes the idle connections that may lead to a node that has refused a request. `node` is that node's name, if it has sent one.
   * `ofRenewals` selects the connections of renewals rather than those of ordinary calls.
   */
  retire?(origin: string, node: string | undefined, ofRenewals: boolean): Promise<void>;
}

/** The error for unusable options `cert` and `key`. It ends a call at once, because no other node or attempt could succeed. */
class InvalidKey extends TypeError {}

/** Rethrows the `InvalidKey` error in `why`, if there is one. It may have failed the request itself, or the probe before it. */
export function throwIfInvalidKey(why: unknown): void {
  const cause = why instanceof NotSent ? why.cause : why;
  if (cause instanceof InvalidKey) throw cause;
}

/** Lets a proxy compress the answer to a walk. That answer is large, and a truncation is noticed because truncated JSON does not parse. */
function allowCompression(target: string, init: Sending): Sending {
  if (!target.startsWith("/v1/walk?") || init.headers?.["Accept-Encoding"] !== "identity") return init;
  return { ...init, headers: { ...init.headers, "Accept-Encoding": "gzip" } };
}

/** Sends a request with the global `fetch`, which the program may have replaced. */
export const byFetch: Transport = (origin, target, init, { signal }) => {
  const headers = { ...allowCompression(target, init).headers };
  return fetch(origin + target, { ...overHTTP1(), ...init, headers, body: (init.body ?? null) as BodyInit | null, redirect: "manual", cache: "no-store", signal });
};

/** Adds the User-Agent of `fetch`, because web firewalls often refuse a request without that header. */
function addUserAgent(init: Sending): Sending {
  return hasHeader(init.headers, "user-agent") ? init : { ...init, headers: { "User-Agent": "node", ...init.headers } };
}

/**
 * Returns the transport of a client without a CA or a certificate.
 *
 * It uses `fetch` only where the program or the runtime needs that, because a handshake of `fetch` cannot be aborted, and keeps the process
 * alive for 10 s. Otherwise it opens its own connections. It shares the idle ones with the other clients of the process, as long as the
 * client has no session.
 */
export function defaultTransport(names: Names, setup: FetchSetup): Transport {
  let hasSession = false;
  const sharesIdle = () => !hasSession;
  const [secure, plain, fetching] = [dialing(true, {}, sharesIdle), dialing(false, {}, sharesIdle), fetchOrDial(names, setup)];
  const ownFor = (origin: string) => (origin.startsWith("https:") ? secure : plain);
  const send: Transport = async (origin, target, init, wait) => {
    if (init.beginsSession || init.isRenewal) hasSession = true;
    if (setup.needsLoad) await setup.load();
    if (!setup.canBypass) return fetchWithLength(target, init, (sent) => fetching(origin, target, sent, wait));
    return decodeAnswer(await ownFor(origin)(origin, target, addUserAgent(allowCompression(target, init)), wait, names), init.method);
  };
  send.retire = async (origin, node, ofRenewals) => {
    await (setup.canBypass ? ownFor(origin) : fetching).retire?.(origin, node, ofRenewals);
  };
  send.endSessions = () => {
    hasSession = false;
    for (const transport of [secure, plain, fetching]) transport.endSessions?.();
  };
  send.close = () => {
    for (const transport of [secure, plain, fetching]) transport.close?.();
  };
  return send;
}

/** Returns a transport that opens its own TLS connections with the given CAs, which may be intermediate ones, and client certificate. */
export function trusting(credentials: Credentials): Transport {
  const withCredentials = (changed: Credentials): Transport => trusting({ ...credentials, ...changed });
  return Object.assign(dialing(true, { ...credentials, allowPartialTrustChain: Boolean(credentials.ca) }), { withCredentials });
}

/**
 * Returns a transport that uses `fetch`. If the DNS lookup of a host is late or fails, it bypasses `fetch`, and connects to the host's last
 * known address.
 *
 * If `setup` shows that `fetch` has its default settings, renewals get a separate dispatcher, so that ordinary calls cannot take their
 * connection.
 */
export function fetchOrDial(names: Names, setup?: FetchSetup): Transport {
  const [secure, plain] = [dialing(true, {}), dialing(false, {})];
  const connectedUntil = new Map<string, number>(); // by origin: until when `fetch` has an open connection, and so needs no lookup
  // The origins at which the latest direct connection has failed. The next request there uses `fetch`, which may have a necessary proxy or
  // certificate.
  const needFetch = new Set<string>();
  let reserved: Dispatcher | undefined;
  const dispatcherFor = (isOfSession: boolean | undefined): { dispatcher?: Dispatcher } => {
    if (!isOfSession || !setup?.isDefault) return {};
    reserved ??= newDispatcher();
    return reserved ? { dispatcher: reserved } : {};
  };
  const send: Transport = async (origin, target, given, wait) => {
    const init = { ...given, ...dispatcherFor(given.isRenewal || (given.beginsSession && !reserved)) };
    const mayConnect = init.isStream || init.afresh || init.dispatcher || performance.now() >= (connectedUntil.get(origin) ?? -Infinity);
    const dials = mayConnect && !needFetch.has(origin) && (await names.hasOnlyOldAddress(hostOf(origin)));
    try {
      const answer = await (dials ? (origin.startsWith("https:") ? secure : plain) : byFetch)(origin, target, init, wait, names);
      if (dials && [401, 403].includes(answer.status) && !answer.headers.has("Doozer-Cluster")) needFetch.add(origin);
      if (!init.dispatcher) connectedUntil.set(origin, dials || init.isStream ? -Infinity : performance.now() + fetchIdleTime);
      return answer;
    } catch (why) {
      connectedUntil.delete(origin);
      if (!dials) needFetch.delete(origin);
      else if (why instanceof NotSent || wait.isOpen) needFetch.add(origin);
      throw why;
    }
  };
  send.retire = async (origin, node, ofRenewals) => {
    // The `sleep` waits for the next turn of the event loop, in which `fetch` frees the connection of the last answer.
    await Promise.all([secure.retire?.(origin, node, ofRenewals), plain.retire?.(origin, node, ofRenewals), sleep(0)]);
    // A request with "Connection: close" is the only way to close a connection of `fetch`, and browsers drop that header.
    if (!("process" in globalThis)) return;
    const last = fetch(`${origin}/livez`, { ...overHTTP1(), ...dispatcherFor(ofRenewals), headers: { Connection: "close" }, redirect: "manual", signal: AbortSignal.timeout(leastLate) });
    await last.then((answer) => answer.arrayBuffer()).catch(() => undefined); // A failed request also closes the connection.
  };
  send.endSessions = () => {
    void reserved?.close();
    reserved = undefined;
  };
  send.close = () => {
    secure.close?.();
    plain.close?.();
    send.endSessions?.();
  };
  return send;
}

/**
 * Returns a dialer, or throws if the credentials are invalid. With a client key, the error is final. Without one, only the CAs can be
 * invalid, and the error counts as an outage, because a reloaded client file can bring new CAs.
 */
function newDialer(tls: Tls, credentials: Credentials): Dialer {
  try {
    return new Dialer(tls, credentials);
  } catch (why) {
    throw credentials.key ? new InvalidKey((why as Error).message) : why;
  }
}

/**
 * Returns a transport that opens its own connections, with TLS if `isSecure` is set. While `sharesIdle` returns true, its idle connections
 * are shared with the other clients of the process.
 */
export function dialing(isSecure: boolean, credentials: Credentials, sharesIdle?: () => boolean): Transport {
  const origins = new Map<string, Origin | Agents>();
  let modules: (Runtime & { tls: Tls; https: Https; isObserved(): boolean }) | undefined;
  let loading: Promise<void> | undefined;
  let dialer: Dialer | undefined;
  const load = async (): Promise<void> => {
    const needed = [isSecure ? "node:tls" : "node:net", "node:buffer", "node:timers"];
    const [https, tls, { Buffer }, { setImmediate }] = await Promise.all([importBuiltin(isSecure ? "node:https" : "node:http"), ...needed.map(importBuiltin)]);
    modules = { tls, https, Buffer, setImmediate, isObserved: await detectObservers(https) };
  };
  const send: Transport = (address, target, init, wait, names) => {
    if (!modules) {
      loading ??= load();
      return loading.then(() => send(address, target, init, wait, names));
    }
    if (!wait.isOpen) throw wait.reason;
    let origin = origins.get(address);
    const isObserved = modules.isObserved();
    if (!origin || (isObserved && origin instanceof Origin)) {
      if (isSecure && !address.startsWith("https:")) throw new NotSent("the client has a CA or a certificate, so its addresses have to begin with https://");
      dialer ??= newDialer(modules.tls, credentials);
      origin?.close();
      origin = isObserved ? new Agents(address, dialer, names, modules.https, credentials) : new Origin(address, dialer, names, modules, sharesIdle);
      origins.set(address, origin);
    }
    return origin.send(target, init, wait);
  };
  send.retire = async (address, node, ofRenewals) => origins.get(address)?.closeIdle((idle) => node !== undefined && (idle.node ?? node) !== node, ofRenewals);
  send.endSessions = () => {
    for (const origin of origins.values()) if (origin instanceof Origin) origin.giveUpIdle();
  };
  send.close = () => {
    for (const origin of origins.values()) origin.close();
    origins.clear();
    dialer?.close();
    dialer = undefined;
  };
  return send;
}
