// Service discovery: a mirror of a service's directory. The nodes parse the values, as they do for DNS and templates.
import type { CallOptions } from "./abort.js";
import { Catalog, type Instance } from "./catalog.js";
import { Closable } from "./closable.js";
import { DoozerError, errorOf, NoInstance } from "./errors.js";
import type { Entry } from "./files.js";
import { directoryOf } from "./instance_fields.js";
import { Mirror, type MirrorOptions } from "./mirror.js";
import { checkPath } from "./nodes.js";
import type { Requester } from "./requester.js";
import { checkOptionNames, warnOnce } from "./slips.js";
import { checkOptions } from "./values.js";

/** The options of `Client.discover`. They work as for a mirror. */
export type DiscoverOptions = Pick<MirrorOptions, "save" | "wait" | "signal">;

/** The part of `Client` that discovery needs. */
interface Lister extends Requester {
  list(path: string, options: CallOptions): Promise<Entry[]>;
}

/** The servers of a service. The list follows their changes, and stays available during an outage. After `close`, reading it throws. */
export class Service extends Closable {
  private constructor(
    /** The directory of the service. */
    readonly path: string,
    private readonly mirror: Mirror<unknown, Requester>,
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
    const mirrorOptions = { save: options.save, ...(options.wait !== undefined && { wait: options.wait }) };
    const mirror = await client.nodes.closers.whileOpening(async (signal) => {
      const begun = await Mirror.begin<unknown, Requester>(client, `${path}/*`, mirrorOptions, signal, catalog);
      try {
        if (!begun.problem && catalog.instances.length === 0 && begun.view.files.size === 0) await checkEmptyService(client, path || "/", signal);
      } catch (why) {
        begun.close();
        throw why;
      }
      return begun;
    }, options.signal);
    return new Service(path, mirror, catalog);
  }

  /** The catalog. Like the view of a mirror, this throws after `close`, and while a rule forbids the files. */
  private get readable(): Catalog {
    void this.mirror.view;
    return this.catalog;
  }

  /** All instances with a usable value, in the byte order of their names. The array is never modified: each change creates a new one. */
  get instances(): readonly Instance[] {
    return this.readable.instances;
  }

  /** The instances that should get requests: all but the standbys. */
  get active(): readonly Instance[] {
    return this.readable.active;
  }

  /**
   * Returns one of the active instances at random, in proportion to their weights, or throws `NoInstance`. Call it for each request: its
   * cost is logarithmic in the number of instances, except for the first call after a change. To retry a request at another server, pass the
   * instances that have failed.
   */
  pick(...except: Instance[]): Instance {
    if (except.some((instance) => typeof instance?.name !== "string")) throw new TypeError("pick takes the instances to leave out, as in pick(...failed)");
    const picked = this.readable.pick(Math.random(), except);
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
      if (catalog.instances !== shown) {
        shown = catalog.instances;
        yield shown;
      } else if ((await changes.next()).done) {
        return;
      }
    }
  } finally {
    end.abort();
  }
}
