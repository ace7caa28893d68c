// Writes that can be sent again. The cluster applies only one of the attempts with the same id and stamp: see doc/http.md.
import type { Fields } from "./answer.js";
import { importBuiltin } from "./disk.js";
import { type DoozerError, OutcomeUnknown } from "./errors.js";
import { blockedTime, stampFresh } from "./timeouts.js";

const stampPath = "/v1/stamp";
const stampHeader = "Doozer-Stamp";
const sessionHeader = "Doozer-Session-Ids"; // the routes of sessions and locks take an id, too
const maxIDs = 16; // that a claim remembers; beyond them it is open-ended
const maxMisses = 3; // errors in place of a stamp, after which a write takes the old one; also stale stamps, after which it takes none

/** Reports whether a request takes an id and a stamp. */
export const takesStamp = (method: string, path: string): boolean => /^((PUT|DELETE) \/v1\/files|POST \/v1\/txn$)/.test(`${method} ${path}`);

/** Reports whether a request begins a session, or joins the queue of a lock. */
export const isOfSession = (method: string, path: string): boolean => method === "POST" && /^\/v1\/(sessions$|locks\/|elections\/)/.test(path);

/** The parameters with which a write happens once. */
export type Identity = { id: string; stamp: string };

/** The ids of the requests for a lock. All requests with one id create at most one place in its queue. */
export class Claim {
  /** That of the next request. */
  current: Identity | undefined;
  readonly used = new Set<Identity>();
  /** A request had none of these ids, so nothing can void it. */
  isOpenEnded = false;

  /** Whether a request has been made. */
  get isSent(): boolean {
    return this.used.size > 0 || this.isOpenEnded;
  }

  /** Notes the id and the stamp of a request. */
  noteUse(identity: Identity | undefined): void {
    this.current = identity ?? this.current;
    if (identity && this.used.size < maxIDs) this.used.add(identity);
    else this.isOpenEnded = true;
  }
}

/** A client's source of stamps and ids. */
export class Stamps {
  /** Empty if the cluster gives none, and undefined before the first answer. */
  latest: string | undefined;
  /** Whether sessions and locks take ids, by the latest answer. */
  coversSessions = false;
  /** The route at which writes first ask for a stamp, and until when. See `Write.nextRoute`. */
  detour = { route: 0, until: -Infinity };

  private receivedAt = -Infinity;
  private random: Crypto | undefined;
  private readonly words = new Uint16Array(8); // of an id. V8 formats larger numbers slowly

  /** Whether a write should first ask for a stamp. */
  get isDue(): boolean {
    return this.latest !== "" && performance.now() > this.receivedAt + stampFresh;
  }

  /** Notes the headers of an answer. `isExpected`: they would have a stamp if the cluster gave any. */
  note(headers: Fields, isExpected: boolean): void {
    const stamp = headers.get(stampHeader) ?? "";
    if (!stamp && !isExpected) return;
    this.latest = stamp;
    this.receivedAt = performance.now();
    this.coversSessions = headers.has(sessionHeader);
  }

  /** Returns 32 random hex digits. */
  async newID(): Promise<string> {
    this.random ??= globalThis.crypto ?? ((await importBuiltin("node:crypto")).webcrypto as Crypto); // Node.js 18 has no global one
    return this.random.getRandomValues(this.words).reduce((id, word) => id + word.toString(16).padStart(4, "0"), "");
  }
}

/** A request that precedes a write, and changes nothing. */
interface Prelude {
  route: number;
  method: string;
  path: string;
  query: { probe?: string };
  headers?: Record<string, string>;
  body?: Uint8Array | string | undefined;
}

/** What a failed attempt means for its write. "as usual": the same as for a request without a stamp. */
export type Verdict = "as usual" | "unsettled" | "begin again";

/** The attempts of one write. An attempt is open if a node may have got it, and its outcome is not known. */
export class Write {
  /** The error of the write while an attempt that has ended is open. */
  unknown: OutcomeUnknown | undefined;

  private query: Identity | undefined;
  private readonly inFlight = new Set<object>();
  private isStale = false; // a node has refused the stamp
  private misses = 0; // errors in place of a stamp
  private asked = 0; // requests for a stamp
  private restarts = 0; // after stale stamps
  private sent = 0; // attempts

  /** A write that is `repeatable` may be applied twice. So only the attempts in flight count as open. */
  constructor(
    private readonly stamps: Stamps,
    private readonly repeatable: boolean,
    private readonly claim?: Claim, // only for sessions and locks. They are safe without an id, so only a new client asks for a stamp
  ) {}

  /** Whether the next attempt should first ask for a stamp. */
  get needsStamp(): boolean {
    return !this.query && !(this.claim && this.stamps.latest !== undefined) && this.misses < maxMisses && this.stamps.isDue;
  }

  /** Whether a further attempt may be sent now. */
  get mayResend(): boolean {
    return this.query ? !this.isStale : this.inFlight.size === 0;
  }

  /**
   * Returns the next request for a stamp, or the next ping. A proxy that blocks their routes looks like a balancer without nodes. So the
   * second request is another read, and the third takes the write's own route. A node refuses their unknown parameter, which needs no
   * quorum, and sends a stamp with that error.
   */
  nextRoute({ method = "GET", path, body }: { method?: string; path: string; body?: Uint8Array | string }): Prelude {
    const [{ detour }, query] = [this.stamps, { probe: "stamp" }];
    const route = ((performance.now() < detour.until ? detour.route : 0) + this.asked++) % 3;
    if (route === 0) return { route, method: "GET", path: this.needsStamp ? stampPath : "/livez", query: {} };
    if (route === 1) return { route, method: "GET", path: method === "POST" ? "/v1/files/" : path, query };
    // If a proxy removes the query, a node refuses this condition. If it removes that too, the file must not become empty.
    return { route, method, path, query, headers: { "If-Match": '"0"' }, body: method === "PUT" ? body : undefined };
  }

  /** Notes that a request for a stamp got no connection. That says nothing about its route. */
  noteUnsent(): void {
    this.asked--;
  }

  /** Notes the status of an answer to a request for a stamp. Later writes skip the routes that have failed. */
  noteAnswer(route: number, status: number): void {
    if (status >= 500) this.misses++;
    else if (this.asked > 1) this.stamps.detour = { route, until: performance.now() + blockedTime };
  }

  /** Counts an attempt as in flight, and returns its parameters. Undefined: it must not be sent. `id` is for a write that has none. */
  admit(attempt: object, id: string): { id?: string; stamp?: string } | undefined {
    this.inFlight.delete(attempt); // it is repeated after a refusal of its secret
    if (!this.mayResend) return undefined;
    const stamp = this.claim && !this.stamps.coversSessions ? "" : this.stamps.latest;
    if (stamp && this.restarts < maxMisses) this.query ??= this.claim?.current ?? { id, stamp };
    this.claim?.noteUse(this.query);
    this.inFlight.add(attempt);
    this.sent++;
    return this.query ?? {};
  }

  /** Notes the failure of an attempt. `isLost`: it got no answer from a node. Throws the error of the write if that is settled. */
  noteFailure(attempt: object, error: DoozerError, isLost: boolean, headers?: Fields): Verdict {
    this.inFlight.delete(attempt);
    if (!this.query) return "as usual";
    if (this.claim && [404, 423].includes(error.status)) throw error; // the session removes what other attempts leave behind
    if (this.repeatable && [404, 501].includes(error.status)) throw error; // no other attempt will find the session, or journals
    if (headers?.has("Doozer-Recorded") || error.reason === "NOT_DURABLE") {
      if (this.repeatable && error instanceof OutcomeUnknown) return "as usual";
      throw error;
    }

    const staysOpen = isLost || error instanceof OutcomeUnknown || (error.status === 500 && this.sent > 1);
    if (staysOpen && !this.repeatable) this.unknown = error instanceof OutcomeUnknown ? error : new OutcomeUnknown(error.detail);
    const isOldNode = error.status === 400 && !headers?.has(this.claim ? sessionHeader : stampHeader); // it refuses the parameters
    if (headers && (isOldNode || error.reason === "STALE_STAMP")) {
      if (this.claim) this.claim.current = undefined;
      this.stamps.note(headers, true);
      this.isStale = true;
    }
    if (this.inFlight.size > 0) return "unsettled";
    if (!this.isStale) return this.unknown ? "unsettled" : "as usual";
    if (this.unknown) throw this.unknown;
    [this.query, this.isStale, this.restarts] = [undefined, false, this.restarts + 1];
    return "begin again";
  }
}
