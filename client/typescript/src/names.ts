// Resolves host names in Node.js, and falls back to the last known addresses while no name server answers. The rules are those of the Go
// package internal/sys/lookup.
//
// Where the client uses `fetch`, a request has to bypass `fetch` and its proxy to use the last known address. So such a request waits
// longer for the lookup, and returns to `fetch` after a failure.
import { importBuiltin } from "./disk.js";
import { within } from "./time.js";
import { lookupFresh, lookupLate, lookupLateForFetch } from "./timeouts.js";

interface Address {
  address: string;
  family: number;
}

/** The part of the module node:dns that the client uses. */
interface Dns {
  ADDRCONFIG: number;
  lookup(host: string, options: object, done: (why: (Error & { code?: string }) | null, found: Address[]) => void): unknown;
}

/** Returns the host of a URL, without the brackets of IPv6. */
export const hostOf = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, "");

/** Reports whether a host is an IP address. */
export const isAddress = (host: string): boolean => /^[\d.]+$|:/.test(host);

/** Reports whether the client must resolve a host itself. An IP address needs no lookup, and browsers make their own. */
const needsLookup = (host: string): boolean => "process" in globalThis && !isAddress(host);

/** One DNS lookup of a host. It continues even if the request that began it gives up. */
class Lookup {
  /** The addresses from the latest successful lookup of the host, which may be an earlier one. */
  addresses: Address[];
  /** Why the lookup has no result: it has failed, or is still running. Undefined after a success. */
  failure: Error | undefined;
  /** True until the first lookup of this host has ended. */
  isFirst: boolean;
  /** Whether the previous lookup of the host has failed, or was too slow for `fetch`. */
  readonly followsTrouble: boolean;
  ended = Infinity;
  readonly begun = performance.now();
  readonly done: Promise<void>;

  constructor(host: string, before: Lookup | undefined) {
    [this.addresses, this.isFirst] = [before?.addresses ?? [], !before];
    this.failure = new Error(`lookup ${host}: no name server has answered yet`);
    this.followsTrouble = before?.hindersFetch ?? false;
    this.done = this.run(host);
  }

  private async run(host: string): Promise<void> {
    let dns: Dns | undefined;
    try {
      const system: Dns = await importBuiltin("node:dns");
      dns = system;
      this.addresses = await new Promise((resolve, reject) => {
        system.lookup(host, { all: true, hints: system.ADDRCONFIG }, (why, found) => (why ? reject(why) : resolve(found)));
      });
      this.failure = undefined;
    } catch (why) {
      const { code, message } = why as Error & { code?: string };
      if (code === "ENOTFOUND") this.addresses = []; // The name is gone, so forget its addresses: they may be assigned to another machine.
      this.failure = dns && new Error(`lookup ${host}: ${message}`);
    }
    [this.ended, this.isFirst] = [performance.now(), false];
  }

  /** Whether a new connection can use this lookup, because it is still running or has succeeded recently. */
  get isCurrent(): boolean {
    return performance.now() < this.ended + (this.failure ? 0 : lookupFresh);
  }

  /** Whether the lookup is still running, has failed, or took so long that `fetch` would not connect in time. */
  get hindersFetch(): boolean {
    return this.failure !== undefined || this.ended - this.begun > lookupLateForFetch;
  }

  /**
   * Waits until the lookup ends. If addresses from an earlier lookup are known, it waits only until this lookup has run for `late`
   * milliseconds.
   */
  async settle(late = lookupLate): Promise<void> {
    await (this.addresses.length > 0 ? within(this.done, this.begun + late - performance.now()) : this.done);
  }
}

/** Makes the DNS lookups of a client, and remembers the latest one for each host. */
export class Names {
  /** Selects which of a host's IP addresses a new connection tries first: `addresses[turn % addresses.length]`. */
  turn = 0;

  private readonly latest = new Map<string, Lookup>();

  /**
   * Makes new connections begin with the IP address after the one that has failed, since a failed node can still accept connections.
   * `failed` is the value that `turn` had when the failed request began, so concurrent failures advance `turn` only once.
   */
  rotate(failed = this.turn): void {
    this.turn = Math.max(this.turn, failed + 1);
  }

  private currentLookup(host: string): Lookup {
    const before = this.latest.get(host);
    const lookup = before?.isCurrent ? before : new Lookup(host, before);
    this.latest.set(host, lookup);
    return lookup;
  }

  /** A replacement for `dns.lookup`, to be passed to a socket as its option `lookup`. */
  readonly lookup = (host: string, { all }: { all?: boolean }, done: (why: unknown, ...found: unknown[]) => void): void => {
    const lookup = this.currentLookup(host);
    void lookup.settle().then(() => {
      const at = this.turn % lookup.addresses.length;
      const addresses = [...lookup.addresses.slice(at), ...lookup.addresses.slice(0, at)];
      const [first] = addresses;
      if (!first) done(lookup.failure ?? new Error(`lookup ${host}: no address`));
      else if (all) done(null, addresses);
      else done(null, first.address, first.family);
    });
  };

  /**
   * Begins the first lookup of each host, so that a later failover does not depend on a name server. Resolves as soon as one host has
   * finished its first lookup, or needs none.
   */
  async prefetch(hosts: string[]): Promise<void> {
    const lookups = hosts.map((host) => (needsLookup(host) ? (this.latest.get(host) ?? this.currentLookup(host)) : undefined));
    await Promise.race(lookups.map((lookup) => (lookup?.isFirst ? lookup.done : undefined)));
  }

  /** Returns whether the current lookup of a host is late or has failed, while an address from an earlier lookup is known. */
  async hasOnlyOldAddress(host: string): Promise<boolean> {
    if (!needsLookup(host)) return false;
    const lookup = this.currentLookup(host);
    if (lookup.addresses.length > 0) await lookup.settle(lookup.followsTrouble ? lookupLate : lookupLateForFetch);
    return lookup.addresses.length > 0 && lookup.hindersFetch;
  }

  /** Returns the error message `text`, with an explanation added if the latest lookup of the host has failed or is still running. */
  explain(host: string, text: string): string {
    const failure = this.latest.get(host)?.failure?.message;
    return failure === undefined || text.includes(failure) ? text : `${text} (${failure})`;
  }
}
