// Service discovery: a mirror of a service's directory. The nodes parse the values, as they do for DNS and templates.
import type { CallOptions } from "./abort.js";
import { Closable } from "./closable.js";
import { DoozerError, errorOf, NoInstance } from "./errors.js";
import type { Entry, File } from "./files.js";
import { directoryOf, type Endpoint, fieldsOf } from "./instance_fields.js";
import { Mirror, type MirrorOptions, type View } from "./mirror.js";
import { checkPath } from "./nodes.js";
import type { Requester } from "./requester.js";
import { checkOptionNames, warnOnce } from "./slips.js";
import { checkOptions } from "./values.js";

/** The options of `Client.discover`. They work as for a mirror. */
export type DiscoverOptions = Pick<MirrorOptions, "save" | "wait" | "signal">;

/** One registered server of a service. */
export interface Instance extends Endpoint {
  /** The name of the instance's file in the service's directory. */
  readonly name: string;
  /**
   * True if the instance should get no requests now. Either another instance has a lower priority, or this one has the weight 0 while
   * another with the same priority has more.
   */
  readonly standby: boolean;
  /** The raw value that the instance has registered. If it is JSON, it can have further keys. */
  readonly value: Uint8Array;
  /** The revision of the instance's file. */
  readonly rev: number;
}

/** The instances of a service at one revision. `active` omits the standbys. */
interface Listing {
  instances: readonly Instance[];
  active: readonly Instance[];
  /** The shares of the active instances, in their order, and by name. */
  shares: readonly Share[];
  shareOf: ReadonlyMap<string, Share>;
}

/** An active instance has as many tickets as its share: the numbers from `start` to `end - 1`. */
interface Share {
  instance: Instance;
  start: number;
  end: number;
}

/** A usable instance, with the node's numbers that choose among instances. */
interface Ranked {
  instance: Instance;
  readonly rank: number;
  readonly share: number;
}

/** Returns the listing of instances whose standbys are marked. */
function listingOf(ranked: Ranked[]): Listing {
  let end = 0;
  const shares = ranked.filter(({ instance }) => !instance.standby).map(({ instance, share }) => {
    const start = end;
    end += share;
    return { instance, start, end };
  });
  const instancesOf = (list: { instance: Instance }[]) => Object.freeze(list.map(({ instance }) => instance));
  return { instances: instancesOf(ranked), active: instancesOf(shares), shares, shareOf: new Map(shares.map((share) => [share.instance.name, share])) };
}

/** Returns the active instance that has a drawn ticket, or undefined. `chance` is at least 0, and less than 1. */
function pickFrom({ shares, shareOf }: Listing, chance: number, except: Instance[]): Instance | undefined {
  const skipped = [...new Set(except.flatMap(({ name }) => shareOf.get(name) ?? []))].sort((a, b) => a.start - b.start);
  const count = skipped.reduce((left, { start, end }) => left - (end - start), shares.at(-1)?.end ?? 0);
  let ticket = Math.floor(chance * count);
  for (const { start, end } of skipped) if (ticket >= start) ticket += end - start;

  for (let [low, high] = [0, shares.length]; low < high; ) {
    const middle = (low + high) >> 1;
    const share = shares[middle];
    if (!share || ticket < share.start) high = middle;
    else if (ticket >= share.end) low = middle + 1;
    else return share.instance;
  }
  return undefined; // all instances are skipped
}

/** A file in the directory of a service, with its instance. */
interface Known {
  file: File;
  /** Undefined if the file's value is no usable address. */
  ranked: Ranked | undefined;
}

/** The part of `Client` that discovery needs. */
interface Lister extends Requester {
  list(path: string, options: CallOptions): Promise<Entry[]>;
}

/** The servers of a service. The list follows their changes, and stays available during an outage. After `close`, reading it throws. */
export class Service extends Closable {
  private constructor(
    /** The directory of the service. */
    readonly path: string,
    private readonly mirror: Mirror<Listing, Requester>,
    private readonly catalog: Catalog,
  ) {
    super();
  }

  /** Implements `Client.discover`. */
  static async begin(client: Lister, service: string, options: DiscoverOptions): Promise<Service> {
    checkOptions(options, 'save: "www.json"');
    checkOptionNames("discover", options, ["save", "wait", "signal"]);
    const dir = directoryOf(service);
    checkPath(dir);
    if (/[*?]/.test(service)) throw errorOf(400, "BAD_PATH", `"${service}" is a glob, but a service is a directory, as in "/services/www"`);

    const path = dir.replace(/\/$/, "");
    const catalog = new Catalog(path);
    const mirrorOptions = { save: options.save, ...(options.wait !== undefined && { wait: options.wait }), check: (view: View) => catalog.update(view) };
    const mirror = await client.nodes.closers.whileOpening(async (signal) => {
      const begun = await Mirror.begin<Listing, Requester>(client, `${path}/*`, mirrorOptions, signal, true);
      try {
        if (!begun.problem && begun.view.files.size === 0) await checkEmptyService(client, path || "/", signal);
      } catch (why) {
        begun.close();
        throw why;
      }
      return begun;
    }, options.signal);
    return new Service(path, mirror, catalog);
  }

  /** All instances with a usable value, in the byte order of their names. The array is never modified: each change creates a new one. */
  get instances(): readonly Instance[] {
    return this.mirror.view.value.instances;
  }

  /** The instances that should get requests: all but the standbys. */
  get active(): readonly Instance[] {
    return this.mirror.view.value.active;
  }

  /**
   * Returns one of the active instances at random, in proportion to their weights, or throws `NoInstance`. Call it for each request: its
   * cost is logarithmic in the number of instances. To retry a request at another server, pass the instances that have failed.
   */
  pick(...except: Instance[]): Instance {
    if (except.some((instance) => typeof instance?.name !== "string")) throw new TypeError("pick takes the instances to leave out, as in pick(...failed)");
    const picked = pickFrom(this.mirror.view.value, Math.random(), except);
    if (picked) return picked;
    throw new NoInstance(`${this.path} has no active instance${this.problem ? ` (${this.problem.message})` : ""}`);
  }

  /**
   * Why the list may be out of date, or is no longer updated. Undefined while it follows the cluster. The error is an `OldCopy` while the
   * list comes from the saved copy on disk.
   */
  get problem(): Error | undefined {
    return this.mirror.problem;
  }

  /** The milliseconds since a node last confirmed that the list was current. It is 0 while there is no `problem`. */
  get age(): number {
    return this.mirror.age;
  }

  /** Why the latest attempt to write the saved copy has failed, or undefined. */
  get saveProblem(): Error | undefined {
    return this.mirror.saveProblem;
  }

  /**
   * Yields `instances` at once, and then each new list. A slow loop skips to the latest list. The loop ends when the service is closed, or
   * the signal aborts.
   */
  updates(options: { signal?: AbortSignal | undefined } = {}): AsyncGenerator<readonly Instance[], void, undefined> {
    checkOptions(options, "signal");
    checkOptionNames("updates", options, ["signal"]);
    const { mirror, catalog } = this;
    const changes = mirror.changes(mirror.view);
    return mirror.client.nodes.closers.whileYielding(options.signal, (end) => followLists(catalog, changes, end));
  }

  /** Stops following the service, and ends the loops over `updates`. */
  close(): void {
    this.mirror.close();
  }
}

/** Turns the states of a service's mirror into listings. An instance stays the same object while its file and its role are unchanged. */
class Catalog {
  /** The listing of the mirror's latest state. It stays the same object while the instances stay the same. */
  listing = listingOf([]);

  private known = new Map<string, Known>(); // the files of the latest state, by path, in the order of their names

  constructor(private readonly dir: string) {}

  /** Returns the listing for a state of the mirror. It serves as the mirror's option `check`, and never rejects a state. */
  update({ files }: View): Listing {
    this.known = new Map(Array.from(files, ([path, file]) => [path, knowFile(this.dir, file, this.known.get(path))]));
    const usable = [...this.known.values()].flatMap(({ ranked }) => ranked ?? []);
    const lowest = usable.reduce((least, { rank }) => Math.min(least, rank), Infinity);
    for (const ranked of usable) {
      const standby = ranked.rank > lowest;
      if (standby !== ranked.instance.standby) ranked.instance = Object.freeze({ ...ranked.instance, standby });
    }
    const before = this.listing.instances;
    if (usable.length !== before.length || usable.some(({ instance }, at) => instance !== before[at])) this.listing = listingOf(usable);
    return this.listing;
  }
}

/**
 * Returns a file with its instance, or the earlier result `before` if the file is unchanged. Warns of an unusable value, unless the file had
 * the same value in `before`.
 */
function knowFile(dir: string, file: File, before: Known | undefined): Known {
  if (before?.file === file) return before;
  const [{ path, value, rev }, fields] = [file, fieldsOf(file)];
  if ("unusable" in fields) {
    if (before?.file.text !== file.text) console.warn(`doozer: the instances of ${dir} leave ${path} out: ${fields.unusable}`);
    return { file, ranked: undefined };
  }
  const { address, host, port, priority, weight, tags = [], rank, share } = fields;
  const name = path.slice(dir.length + 1);
  const instance = Object.freeze({ name, address, host, port, priority, weight, tags: Object.freeze(tags), standby: false, value, rev });
  return { file, ranked: { instance, rank, share } };
}

/** Checks the path of a service that has no instances. Throws if the path is a file, and warns if it looks like a directory of services. */
async function checkEmptyService(client: Lister, path: string, signal: AbortSignal): Promise<void> {
  const entries = await client.list(path, { signal }).catch((why: unknown) => {
    if (why instanceof DoozerError && why.code === "NOTDIR") throw errorOf(409, "NOTDIR", `${path} is a file, but a service is a directory of instances`);
    return []; // Other errors are ignored: the mirror reports outages, and the user may lack the right to list.
  });
  const inner = entries.find(({ isDir }) => isDir);
  if (inner) warnOnce(`${path} has directories, but no instances: did you mean "${path.replace(/\/$/, "")}/${inner.name}"?`);
}

/** Implements `Service.updates`. The generator stops when `end` is aborted, and aborts `end` when it stops. */
async function* followLists(catalog: Catalog, changes: AsyncGenerator<unknown, void>, end: AbortController): AsyncGenerator<readonly Instance[], void, undefined> {
  end.signal.addEventListener("abort", () => void changes.return());
  try {
    for (let shown: readonly Instance[] | undefined; !end.signal.aborted; ) {
      if (catalog.listing.instances !== shown) {
        shown = catalog.listing.instances;
        yield shown;
      } else if ((await changes.next()).done) {
        return;
      }
    }
  } finally {
    end.abort();
  }
}
