import type { CallOptions } from "./abort.js";
import type { Answer } from "./answer.js";
import { isOldNodes } from "./api_level.js";
import { ask, builtInCalls, callsUntil, cheapVersions } from "./ask.js";
import { Backoff } from "./backoff.js";
import { Closable } from "./closable.js";
import { type LeadOptions, runCandidate, type Work } from "./election.js";
import { findCluster } from "./environment.js";
import { errorOf, NotFound, TooLate, Unavailable } from "./errors.js";
import type { Entry, File, Walk } from "./files.js";
import { checkHealthCheck, type HealthCheck } from "./health.js";
import { directoryOf } from "./instance_fields.js";
import { leaseSeconds } from "./lease.js";
import { Mirror, type MirrorOptions } from "./mirror.js";
import { checkPath, fileURL, Nodes, revisionIn, type Query, type Request } from "./nodes.js";
import { Registration, type RegisterOptions } from "./registration.js";
import { followLeaders, readCheckedLeader, Session, type Leader, type SessionOptions } from "./session.js";
import { Service, type DiscoverOptions } from "./service.js";
import { Sharing } from "./sharing.js";
import { checkAddresses, checkGlob, checkInstanceName, checkNow, checkOptionNames, checkSteps, isPlainObject, signalAfter, signalIn, warnOnce } from "./slips.js";
import type { Step } from "./steps.js";
import { sleep, within } from "./time.js";
import { commitSteps, compareAndWrite, queryOfNow } from "./transaction.js";
import { trusting } from "./transport.js";
import { checkLifetime, checkOptions, decode, encode, type Value } from "./values.js";
import { newFile, readFiles } from "./walk.js";
import { SeenChanges } from "./seen.js";
import type { Progress } from "./resumer.js";
import { changesOf, Watch, type Change } from "./watch.js";

// Mirrors, sessions and registrations cannot import this module, and programs use their `client` as a whole `Client`.
declare module "./requester.js" {
  interface Declared {
    client: Client;
  }
}

/** The options after a path. The type is wide, so that the call fits `map`. */
// biome-ignore lint/suspicious/noExplicitAny: no other type accepts each signature
type Trailing = [options?: CallOptions] | any[];

/** The options of the calls that can delete a session, or the file of a lock. */
export interface DeleteOptions extends CallOptions {
  /**
   * The holder of the lock has stopped, so the next one gets the lock at once. By default the node first gives the holder time to stop, or
   * refuses the call with `Locked`.
   */
  now?: boolean;
}

export interface Options {
  /** A secret of the cluster, or of a user as in `deploy:secret`. The content of a secret file will do. */
  secret?: Value;
  /** The only CAs to trust, as PEM. It needs Node.js and https. By default, those of the process count. */
  ca?: string;
  /** The client's own certificate, as PEM, for nodes with `-tlsclients`. It needs `key`, Node.js and https. */
  cert?: Value;
  /** The private key of `cert`, as PEM without a passphrase. */
  key?: Value;
  /** How many milliseconds a request may take, with all its attempts. 10,000 by default. */
  timeout?: number;
}

/**
 * A client of a cluster. `urls` are the addresses of the nodes' web pages, as a list or with commas between them. A request
 * goes to the first node that answers, and to another one if that fails.
 */
export class Client extends Closable {
  readonly nodes: Nodes;
  readonly timeout: number;

  /** What new watches tell the node. Programs do not need it. */
  readonly seenChanges = new SeenChanges();
  /** The stream that carries the watches. Programs do not need it. */
  readonly sharing: Sharing = new Sharing(this);
  private readonly beginning = new Set<Promise<unknown>>(); // watches that have no answer yet

  constructor(urls: string | string[], options: Options = {}) {
    super();
    checkAddresses(urls);
    checkOptions(options, "secret");
    checkOptionNames("new Client", options, ["secret", "ca", "cert", "key", "timeout"]);
    const { secret, ca, timeout = 10_000 } = options;
    if (typeof timeout !== "number" || !(timeout > 0)) throw new TypeError("timeout is a number of milliseconds above 0");
    const own = ownCertificate(options, urls);
    this.nodes = new Nodes(urls, secret, ca || own ? trusting({ ca: ca || undefined, ...own }) : undefined);
    this.timeout = timeout;
  }

  /**
   * Returns a client with the addresses, the CA and the secret in a client file. The client reads it again after a failed request.
   *
   * Without a path, the environment names the cluster: by the file in DOOZER_CLIENT_FILE, or the URLs in DOOZER_URI. If neither is set,
   * the client uses ~/.doozer-client or /etc/doozer/client. Unless you name a file, a secret in DOOZER_USER, DOOZER_RWSECRET or
   * DOOZER_ROSECRET comes first. With DOOZER_URI, the files for TLS are in DOOZER_TLSCA, DOOZER_TLSCERT and DOOZER_TLSKEY. The client
   * reads these files again too, and that of a variable such as DOOZER_USER_FILE.
   */
  static async fromFile(path?: string, options: Pick<Options, "timeout" | "cert" | "key"> = {}): Promise<Client> {
    checkOptionNames("fromFile", options, ["timeout", "cert", "key"]);
    const given = Object.fromEntries(Object.entries(options ?? {}).filter(([, value]) => value !== undefined));
    const { source, options: found } = await findCluster(path, "cert" in given || "key" in given);
    const { urls, secrets: [secret], cas } = source.content;
    const client = new Client(urls, { ...found, ...given, ...(secret && { secret }), ca: cas.join("") });
    client.nodes.follow(source);
    return client;
  }

  /** Sends a request. By default it can be repeated. The answer is complete, unless `more.stream` is set. */
  async ask(method: string, path: string, query: Query = {}, more: Partial<Request> = {}): Promise<Response> {
    const request = { method, path, query, timeout: this.timeout, repeatable: true, ...more };
    return this.nodes.ask(this.beginning.size > 0 ? await afterWatches(this.beginning, request) : request);
  }

  /** Returns a file. It has every write that any node has acknowledged, unless `local`, or at the revision `rev`. */
  async get(path: string, options: { rev?: number; local?: boolean } & CallOptions = {}): Promise<File> {
    checkOptions(options, "rev: 7");
    const signal = signalIn("get", options, "rev", "local");
    const query = { rev: options.rev, local: options.local ? 1 : undefined };
    const answer = await ask(this, "GET", fileURL("/v1/files", path), query, { signal }).catch((why: unknown) => {
      throw why instanceof NotFound ? new NotFound(`${path}: ${why.detail}`, why.code, why.status, why.reason) : why;
    });
    const rev = revisionIn(answer);
    if (rev === undefined) throw errorOf(409, "ISDIR", `${path} is a directory`);
    const file = newFile(path, new Uint8Array(await answer.arrayBuffer()), rev);
    this.seenChanges.note(rev, file);
    const lifetime = answer.headers.get("Doozer-Lifetime");
    const left = lifetime && answer.headers.get("Doozer-Time-Left");
    return lifetime && left ? { ...file, lifetime: Number(lifetime), timeLeft: Number(left) } : file;
  }

  /** Returns the entries of a directory, and none if it does not exist. */
  async list(path = "/", ...[options]: Trailing): Promise<Entry[]> {
    const signal = signalAfter("list", options);
    const entries: Entry[] = [];
    for (let after: string | undefined, rev: number | undefined; ;) {
      let answer: Answer;
      try {
        answer = await ask(this, "GET", fileURL("/v1/files", path), { after, rev }, { signal });
      } catch (why) {
        if (why instanceof NotFound) return entries;
        throw why;
      }
      if (revisionIn(answer) !== undefined) throw errorOf(409, "NOTDIR", `${path} is a file`);
      const told = (await answer.json()) as { rev: number; next?: string; entries: { name: string; len?: number; rev?: number }[] };
      entries.push(...told.entries.map((e) => ({ name: e.name, isDir: e.len === undefined, rev: e.rev ?? 0 })));
      [after, rev] = [told.next, told.rev];
      if (after === undefined) return entries;
    }
  }

  /**
   * Sets a file, and returns its new revision. With `rev`, the error is `Mismatch` if the file was written or deleted after that revision.
   * `rev` can be the file's revision, or one of the whole tree, which also lets the call create a file that has been missing since then. With
   * 0, the file must not exist. With `durable`, the call ends when the write is on disk at a majority.
   *
   * With `ttl`, the file is deleted when nobody has written it for so many seconds, from 1 to a year. A write without `ttl` keeps the
   * lifetime that the file has, and lets it begin again. `putPersistent` removes it.
   */
  async set(path: string, value: Value, options: { rev?: number; durable?: boolean; ttl?: number } & CallOptions = {}): Promise<number> {
    checkOptions(options, "rev: 7");
    const signal = signalIn("set", options, "rev", "durable", "ttl");
    if (options.ttl !== undefined) checkLifetime(options.ttl);
    const query = { durable: options.durable ? 1 : undefined, ttl: options.ttl };
    const rev = await compareAndWrite(this, path, options.rev, { method: "PUT", query, body: encode(value), repeatable: false, signal });
    this.seenChanges.note(rev, { path, rev });
    return rev;
  }

  /** Deletes a file, and returns the revision of that. `rev` works as in `set`. Without it, it is no error if there is no such file. */
  async delete(path: string, options: { rev?: number } & DeleteOptions = {}): Promise<number> {
    checkOptions(options, "rev: 7");
    const signal = signalIn("delete", options, "rev", "now");
    checkNow(options.now);
    return compareAndWrite(this, path, options.rev, { method: "DELETE", query: queryOfNow(options.now), repeatable: false, signal });
  }

  /** Does all steps at one revision, or none. `{ signal, now }` can follow the last step. */
  commit(...steps: [...Step[], DeleteOptions & (Required<CallOptions> | { now: boolean })]): Promise<number>;
  /** Does all steps at one revision, or none. */
  commit(...steps: Step[]): Promise<number>;
  async commit(...given: (Step | DeleteOptions)[]): Promise<number> {
    const last = given[given.length - 1];
    const hasOptions = last && isPlainObject(last) && ("signal" in last || "now" in last) && !("op" in last);
    const options = hasOptions ? (given.pop() as DeleteOptions) : undefined;
    const signal = signalIn("commit", options, "now");
    checkNow(options?.now);
    checkSteps(given);
    signal?.throwIfAborted(); // a program's own `send` does not get the signal
    const calls = signal ? callsUntil(this, signal) : this;
    return options?.now ? calls.send(given as Step[], false, undefined, undefined, true) : calls.send(given as Step[], false);
  }

  /**
   * Sends a transaction. One that is repeatable may be done twice if an answer is lost. The files that it sets get the note. `now` is the
   * option of `commit`.
   */
  async send(steps: Step[], repeatable: boolean, timeout = this.timeout, note?: Uint8Array, now?: boolean): Promise<number> {
    return commitSteps(this, steps, { repeatable, timeout, note, now });
  }

  /**
   * Returns the files that match a glob, and the revision at which they were so. To follow them, watch from the next revision on. Here and
   * in `watch`, `follow` and `mirror`, a path without wildcards stands for itself and all files below it.
   */
  async walk(glob = "/**", ...[options]: Trailing): Promise<Walk> {
    checkGlob("walk", glob);
    return walkUntil(this, glob, signalAfter("walk", options));
  }

  /**
   * Yields every change of the files that match a glob, from the revision `rev` on, or from this call on. It continues at another
   * node when one fails, as soon as there is one, and leaves out nothing. The error `TooLate` means that no node has the next change
   * any more, that the user may read other files of the glob than before, or that the cluster has recovered in a way that this watch
   * cannot cross: then read the files again, or use `follow`, which does that.
   */
  watch(glob = "/**", options: { rev?: number; signal?: AbortSignal } = {}): AsyncGenerator<Change, void, undefined> {
    checkOptions(options, "rev: 7");
    checkOptionNames("watch", options, ["rev", "signal"]);
    checkGlob("watch", glob);
    return this.watchAfter(glob, options, { seen: this.seenChanges.before(options.rev) }, true);
  }

  /** Is `watch` for a program that may have files already. */
  private watchAfter(glob: string, options: { rev?: number; signal?: AbortSignal }, progress: Progress, mayBeShort: boolean): AsyncGenerator<Change, void, undefined> {
    return this.nodes.closers.whileYielding(options.signal, (end) => {
      const begun = Watch.begin(this, { glob }, { rev: options.rev, hasRead: progress.keepsCopy === true, mayBeShort }, progress, end.signal);
      if (options.rev === undefined) this.beginning.add(begun);
      const note = () => void this.beginning.delete(begun);
      begun.then(note, note); // next throws the error
      return changesOf(begun, end);
    });
  }

  /**
   * Yields every file that matches a glob, as a change, and then each change. It does not end by itself, and waits during an outage.
   * If the nodes no longer have all changes, as after a long outage, or if the rights of the user change, it yields the difference.
   */
  follow(glob = "/**", options: { signal?: AbortSignal } = {}): AsyncGenerator<Change, void, undefined> {
    checkGlob("follow", glob);
    checkOptionNames("follow", options, ["signal"]);
    return this.nodes.closers.whileYielding(options.signal, (end) => followUntil(this, this.watchAfter.bind(this), glob, end));
  }

  /**
   * Returns a live copy of the files that match a glob, once it is complete and follows the changes. Close it when it is no longer
   * needed. With the option `save`, the program can start while the cluster is down. With `check`, it sees only valid files.
   */
  mirror<T = unknown>(glob = "/**", options: MirrorOptions<T> = {}): Promise<Mirror<T, Client>> {
    return this.nodes.closers.whileOpening((signal) => Mirror.begin<T, Client>(this, glob, options, signal), options?.signal);
  }

  /**
   * Begins a session, to which files and locks can belong. Close it when it is no longer needed. `lease` is how long it
   * lives after its last renewal, in place of the cluster's lease. `label` says to people whose session it is: by
   * default the program, its process and its machine.
   */
  async session(options: SessionOptions = {}): Promise<Session<Client>> {
    checkOptions(options, "lease: 30");
    checkOptionNames("session", options, ["lease", "label", "persistent", "signal"]);
    return this.nodes.closers.whileOpening((signal) => Session.begin(this, options, true, signal), options.signal);
  }

  /**
   * Keeps the file `<service>/<name>` with a value, such as an address, until the registration is closed. With a health check, the
   * file exists only while the service is healthy. Below /services, nodes refuse an address that no caller can connect to, such as
   * 0.0.0.0:80, with the reason "UNUSABLE".
   */
  async register(service: string, name: string, value: Value, check?: HealthCheck, options: RegisterOptions = {}): Promise<Registration<Client>> {
    checkOptions(options, "background: true");
    checkOptionNames("register", options, ["background", "signal"]);
    if (typeof service !== "string" || typeof name !== "string") throw new TypeError("a service and its name are strings");
    const dir = directoryOf(service);
    checkPath(dir);
    checkInstanceName(dir, name);
    if (check || (check as unknown) === "") checkHealthCheck(check!);

    const path = dir.replace(/\/$/, "") + "/" + name;
    return this.nodes.closers.whileOpening((signal) => Registration.begin(this, path, encode(value), check, options.background, signal), options.signal);
  }

  /**
   * Returns the servers of a service, such as "www" or its directory "/services/www", and follows their changes. Close the result when it
   * is no longer needed. With the option `save`, the program can start while the cluster is down.
   */
  discover(service: string, options: DiscoverOptions = {}): Promise<Service> {
    return Service.begin(this, service, options);
  }

  /**
   * Takes part in an election, and calls `work` whenever this program wins. When `work` has returned, the program resigns, and campaigns
   * again. The loop continues through outages, restores and denials, also if `work` throws their errors. It returns when `signal` aborts or
   * the client is closed. It throws if the path, the value or the lease is invalid, or if `work` throws another error while it leads.
   */
  async lead(path: string, work: Work, options: LeadOptions = {}): Promise<void> {
    checkPath(path);
    if (typeof work !== "function") throw new TypeError("lead takes a path, and then a function that does the leader's work");
    const signal = signalIn("lead", options, "value", "lease");
    return runCandidate(this, path, work, encode(options.value ?? ""), leaseSeconds(options.lease), signal);
  }

  /** Returns the leader of an election, or undefined. */
  leader(path: string, ...[options]: Trailing): Promise<Leader | undefined> {
    return readCheckedLeader(this, path, signalAfter("leader", options));
  }

  /** Yields the leader of an election, and each new one. Undefined means that there is none. After the first, it waits during an outage. */
  leaders(path: string, options: { signal?: AbortSignal } = {}): AsyncGenerator<Leader | undefined, void, undefined> {
    checkOptions(options, "signal");
    checkOptionNames("leaders", options, ["signal"]);
    return this.nodes.closers.whileYielding(options.signal, (end) => followLeaders(this, path, end));
  }

  /**
   * Ends all that the client has opened, or is opening: loops over watches and leaders, mirrors, registrations, sessions with their
   * locks, and then its connections, except shared ones. Requests under way still get their answers. Afterwards only single reads and writes work.
   * It first stops the calls of `lead`, and waits up to 4 s for their work to end. Work that takes longer keeps its leadership until it ends.
   */
  async close(): Promise<void> {
    await this.nodes.closers.closeAll().finally(() => this.nodes.closeConnections());
  }
}

const builtInWalk = Client.prototype.walk;
cheapVersions.set(Client.prototype.ask, askCheaply);
for (const call of [Client.prototype.get, Client.prototype.send]) builtInCalls.add(call);

// Helpers are functions: a private method would collide with that of a subclass, and one with "#" fails behind a Proxy.

/** Returns the options `cert` and `key`, if there are any. Throws if they are unusable, without quoting them. */
function ownCertificate(options: Options, urls: string | string[]): { cert: string; key: string } | undefined {
  if (!options.cert && !options.key) return undefined;
  const [cert, key] = [pemIn(options.cert), pemIn(options.key)];
  if (cert && key && !/(?:^|,)\s*http:/i.test(String(urls))) return { cert, key };
  const cause = cert && key ? "an address begins with http://" : `${cert ? "key" : "cert"} is missing or not PEM: cert and key are the contents of their files`;
  throw new TypeError(`the client cannot present its certificate, since ${cause}`);
}

function pemIn(value: unknown): string | undefined {
  const text = value instanceof Uint8Array ? decode(value) : value;
  return typeof text === "string" && text.includes("-----BEGIN ") ? text : undefined;
}

function askCheaply(this: Client, method: string, path: string, query: Query = {}, more: Partial<Request> = {}): Promise<Answer> {
  const request = { method, path, query, timeout: this.timeout, repeatable: true, ...more };
  const beginning = this["beginning"];
  return beginning.size > 0 ? afterWatches(beginning, request).then((r) => this.nodes.askCheaply(r)) : this.nodes.askCheaply(request);
}

/**
 * Waits for the watches that are beginning, and returns a request with the time that is left. A watch without a revision begins with its
 * call. So it has to see all that is written later, and all that has changed since a later read.
 */
async function afterWatches(beginning: Set<Promise<unknown>>, request: Request): Promise<Request> {
  const begun = performance.now();
  await within(Promise.allSettled(beginning), request.timeout, request.signal);
  return { ...request, timeout: request.timeout - (performance.now() - begun) };
}

async function walkUntil(client: Client, glob: string, signal: AbortSignal | undefined): Promise<Walk> {
  const walk = await readFiles(client, { glob }, { signal });
  for (const file of walk.files) client.seenChanges.note(walk.rev, file);
  return walk;
}

async function* followUntil(client: Client, watchAfter: Client["watchAfter"], glob: string, end: AbortController): AsyncGenerator<Change, void, undefined> {
  const { signal } = end;
  let known: Map<string, number> | undefined;
  let seen: number | undefined; // the revision of the files; undefined: they have to be read
  for (const backoff = new Backoff(); !signal.aborted; await sleep(backoff.next(), signal)) {
    try {
      const isFirst = !known;
      if (seen === undefined || !known) {
        // A program's own `walk` comes first, although it takes no signal.
        const { files, rev } = await (client.walk === builtInWalk ? walkUntil(client, glob, signal) : client.walk(glob));
        const before = known ?? new Map<string, number>();
        [known, seen] = [new Map(files.map((file) => [file.path, file.rev])), rev];
        for (const path of before.keys()) if (!known.has(path) && !signal.aborted) yield { path, rev };
        for (const file of files) if (before.get(file.path) !== file.rev && !signal.aborted) yield { path: file.path, value: file.value, rev: file.rev };
      }
      for await (const change of watchAfter(glob, { signal, rev: seen + 1 }, { seen, keepsCopy: true }, isFirst)) {
        if (change.value) known.set(change.path, change.rev);
        else known.delete(change.path);
        yield change;
      }
    } catch (why) {
      if (why instanceof TooLate) seen = undefined;
      else if (known && isOldNodes(why)) warnOnce(`the loop that follows ${glob} waits: ${why.message}`);
      else if (!signal.aborted && !(known && why instanceof Unavailable)) { // a watch throws that only before its first change
        end.abort();
        throw why;
      }
    }
  }
}
