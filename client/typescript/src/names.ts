// The addresses of names in Node.js, also while no name server answers. Go's internal/sys/lookup has the rules.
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

/** What is used of the module node:dns. */
interface Dns {
  ADDRCONFIG: number;
  lookup(host: string, options: object, done: (why: (Error & { code?: string }) | null, found: Address[]) => void): unknown;
}

/** Returns the host of a URL, without the brackets of IPv6. */
export const hostOf = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, "");

/** Reports whether a host is an IP address. */
export const isAddress = (host: string): boolean => /^[\d.]+$|:/.test(host);

/** Browsers make their own lookups. */
const needsLookup = (host: string): boolean => "process" in globalThis && !isAddress(host);

/** One lookup. It outlasts the request that began it. */
class Lookup {
  /** Those of the latest answer, which may be that of an earlier lookup. */
  addresses: Address[];
  /** Why there is no answer, or none yet. */
  failure: Error | undefined;
  /** Whether no lookup of the name has ended yet. */
  isFirst: boolean;
  /** Whether the lookup before this one was too late for `fetch`, or has failed. */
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
      const system: Dns = (await importBuiltin("node:dns")).default;
      dns = system;
      this.addresses = await new Promise((resolve, reject) => {
        system.lookup(host, { all: true, hints: system.ADDRCONFIG }, (why, found) => (why ? reject(why) : resolve(found)));
      });
      this.failure = undefined;
    } catch (why) {
      const { code, message } = why as Error & { code?: string };
      if (code === "ENOTFOUND") this.addresses = []; // another machine may get them
      this.failure = dns && new Error(`lookup ${host}: ${message}`);
    }
    [this.ended, this.isFirst] = [performance.now(), false];
  }

  /** Whether a further connection can do without another lookup. */
  get isCurrent(): boolean {
    return performance.now() < this.ended + (this.failure ? 0 : lookupFresh);
  }

  /** Whether the lookup is open, has failed, or took so long that `fetch` would not connect in time. */
  get hindersFetch(): boolean {
    return this.failure !== undefined || this.ended - this.begun > lookupLateForFetch;
  }

  /** Waits for the end. If there are earlier addresses, it waits only until the lookup is late. */
  async settle(late = lookupLate): Promise<void> {
    await (this.addresses.length > 0 ? within(this.done, this.begun + late - performance.now()) : this.done);
  }
}

/** The lookups of a client. */
export class Names {
  /** That of the address with which a dial begins. */
  turn = 0;

  private readonly latest = new Map<string, Lookup>();

  /** Lets dials begin after the address of some turn, unless they do already: a failed node can still accept connections. */
  rotate(failed = this.turn): void {
    this.turn = Math.max(this.turn, failed + 1);
  }

  private currentLookup(host: string): Lookup {
    const before = this.latest.get(host);
    const lookup = before?.isCurrent ? before : new Lookup(host, before);
    this.latest.set(host, lookup);
    return lookup;
  }

  /** The option `lookup` of a socket. */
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

  /** Begins the first lookup of each host, so that a failover needs no name server. Resolves when one host is past that. */
  async prefetch(hosts: string[]): Promise<void> {
    const lookups = hosts.map((host) => (needsLookup(host) ? (this.latest.get(host) ?? this.currentLookup(host)) : undefined));
    await Promise.race(lookups.map((lookup) => (lookup?.isFirst ? lookup.done : undefined)));
  }

  /** Returns whether a host has a known address, while a lookup of it is late or fails. */
  async hasOnlyOldAddress(host: string): Promise<boolean> {
    if (!needsLookup(host)) return false;
    const lookup = this.currentLookup(host);
    if (lookup.addresses.length > 0) await lookup.settle(lookup.followsTrouble ? lookupLate : lookupLateForFetch);
    return lookup.addresses.length > 0 && lookup.hindersFetch;
  }

  /** Adds a late or failed lookup of a host to the text of an error. */
  explain(host: string, text: string): string {
    const failure = this.latest.get(host)?.failure?.message;
    return failure === undefined || text.includes(failure) ? text : `${text} (${failure})`;
  }
}
