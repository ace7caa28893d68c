// Requests with the cluster's CA or a certificate, or to a last known address. The `fetch` of Node.js has one set of CAs for the whole
// process, and makes its own lookups.
import { Agents, detectObservers, type Https } from "./agents.js";
import type { Incoming } from "./answer.js";
import type { Wait } from "./connection.js";
import { type Credentials, Dialer, NotSent, type Tls } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import { hostOf, type Names } from "./names.js";
import { Origin, type Runtime, type Sending } from "./origin.js";
import { sleep } from "./time.js";
import { fetchIdleTime, leastLate } from "./timeouts.js";

/** Sends a request, and follows no redirect. `target` is its path and query. `names` replaces the lookups of the system. */
export interface Transport {
  (origin: string, target: string, init: Sending, wait: Wait, names?: Names): Promise<Incoming>;
  /** Closes its idle connections, and the others after their answers. Later requests open new ones. */
  close?(): void;
  /** Returns a transport that trusts other CAs, and presents the same certificate. */
  withCAs?(ca: string): Transport;
  /** Closes the idle connections of calls, or of renewals, that may lead to a node. `node` is its name, if it has sent one. */
  retire?(origin: string, node: string | undefined, ofRenewals: boolean): Promise<void>;
}

/** Sends a request with the present `fetch` of the program. A proxy may compress a walk: it is large, and JSON shows its own end. */
export const byFetch: Transport = (origin, target, init, { signal }) => {
  const headers = { ...init.headers };
  if (target.startsWith("/v1/walk?") && headers["Accept-Encoding"] === "identity") headers["Accept-Encoding"] = "gzip";
  return fetch(origin + target, { ...init, headers, body: (init.body ?? null) as BodyInit | null, redirect: "manual", cache: "no-store", signal });
};

/** Returns a transport for https with some credentials. */
export function trusting(credentials: Credentials): Transport {
  return Object.assign(dialing(true, credentials), { withCAs: (ca: string) => trusting({ ...credentials, ca }) });
}

/** Returns `fetch`, but for a host whose lookup is late or fails: that is dialed at its last known address. */
export function fetchOrDial(names: Names): Transport {
  const [secure, plain] = [dialing(true, {}), dialing(false, {})];
  const connectedUntil = new Map<string, number>(); // by origin: for how long `fetch` needs no lookup
  const needFetch = new Set<string>(); // origins at which dialing has failed last: `fetch` may have a proxy or certificates
  const send: Transport = async (origin, target, init, wait) => {
    const mayConnect = init.isStream || init.afresh || performance.now() >= (connectedUntil.get(origin) ?? -Infinity);
    const dials = mayConnect && !needFetch.has(origin) && (await names.hasOnlyOldAddress(hostOf(origin)));
    try {
      const answer = await (dials ? (origin.startsWith("https:") ? secure : plain) : byFetch)(origin, target, init, wait, names);
      if (dials && [401, 403].includes(answer.status) && !answer.headers.has("Doozer-Cluster")) needFetch.add(origin);
      connectedUntil.set(origin, dials || init.isStream ? -Infinity : performance.now() + fetchIdleTime);
      return answer;
    } catch (why) {
      connectedUntil.delete(origin);
      if (!dials) needFetch.delete(origin);
      else if (why instanceof NotSent || wait.isOpen) needFetch.add(origin);
      throw why;
    }
  };
  send.retire = async (origin, node, ofRenewals) => {
    await Promise.all([secure.retire?.(origin, node, ofRenewals), plain.retire?.(origin, node, ofRenewals), sleep(0)]); // `fetch` frees a connection in its next turn
    if (!("process" in globalThis)) return; // browsers drop the header, which is the only way to close a connection of `fetch`
    const last = fetch(`${origin}/livez`, { headers: { Connection: "close" }, redirect: "manual", signal: AbortSignal.timeout(leastLate) });
    await last.then((answer) => answer.arrayBuffer()).catch(() => undefined); // a failure closes it, too
  };
  send.close = () => {
    secure.close?.();
    plain.close?.();
  };
  return send;
}

/** Returns a transport that opens its own connections. */
function dialing(isSecure: boolean, credentials: Credentials): Transport {
  const origins = new Map<string, Origin | Agents>();
  let modules: (Runtime & { tls: Tls; https: Https; isObserved(): boolean }) | undefined;
  let loading: Promise<void> | undefined;
  let dialer: Dialer | undefined;
  const load = async (): Promise<void> => {
    const needed = [...(isSecure ? ["node:tls", "node:https"] : ["node:net", "node:http"]), "node:buffer", "node:timers"];
    const [tls, https, { Buffer }, { setImmediate }] = await Promise.all(needed.map(importBuiltin));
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
      dialer ??= new Dialer(modules.tls, credentials);
      origin?.close();
      origin = isObserved ? new Agents(address, dialer, names, modules.https, credentials) : new Origin(address, dialer, names, modules);
      origins.set(address, origin);
    }
    return origin.send(target, init, wait);
  };
  send.retire = async (address, node, ofRenewals) => origins.get(address)?.closeIdle((idle) => node !== undefined && (idle.node ?? node) !== node, ofRenewals);
  send.close = () => {
    for (const origin of origins.values()) origin.close();
    origins.clear();
    dialer?.close();
    dialer = undefined;
  };
  return send;
}
