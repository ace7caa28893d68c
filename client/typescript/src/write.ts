// Lets a write be sent again safely. All attempts of a write carry the same random id, and the same stamp, which is a token from an earlier
// answer of a node. The cluster applies only one of these attempts: see doc/http.md.
import type { Fields } from "./answer.js";
import { isOldNodes } from "./api_level.js";
import { type DoozerError, OutcomeUnknown } from "./errors.js";
import { blockedTime, stampFresh } from "./timeouts.js";

const stampPath = "/v1/stamp";
const stampHeader = "Doozer-Stamp";
const maxIDs = 16; // the most ids that a `Claim` remembers; with more, it sets `isOpenEnded`
/**
 * After this many failed requests for a new stamp, a write uses the old one. After this many refusals of a stale stamp, it is sent without
 * a stamp.
 */
const maxMisses = 3;

/** Reports whether a request is a write that accepts an id and a stamp, with which the cluster applies it only once. */
export const takesStamp = (method: string, path: string): boolean => /^((PUT|DELETE) \/v1\/files|POST \/v1\/txn$)/.test(`${method} ${path}`);

/** Reports whether a request begins a session, or joins the queue of a lock. */
export const isOfSession = (method: string, path: string): boolean => method === "POST" && /^\/v1\/(sessions$|locks\/|elections\/)/.test(path);

/** The query parameters that let the cluster apply a write only once, however often it is sent. */
export type Identity = { id: string; stamp: string };

/**
 * The ids that the requests for one lock have used. All requests with the same id create at most one place in the lock's queue. If an
 * answer is lost, the session voids these ids, so that a delayed request cannot create a place later.
 */
export class Claim {
  /** The id and the stamp for the next request. If this is undefined, the next request gets a new id. */
  current: Identity | undefined;
  readonly used = new Set<Identity>();
  /** True if a request was sent whose id is not in `used`. That request cannot be voided, so it may still create a place at any time. */
  isOpenEnded = false;

  /** Whether any request for the lock has been sent. */
  get isSent(): boolean {
    return this.used.size > 0 || this.isOpenEnded;
  }

  /** Notes the id and the stamp with which a request is sent, or undefined if it has none. */
  noteUse(identity: Identity | undefined): void {
    this.current = identity ?? this.current;
    if (identity && this.used.size < maxIDs) this.used.add(identity);
    else this.isOpenEnded = true;
  }
}

/** Keeps the latest stamp that a client has received from the nodes, and generates the ids of its writes. */
export class Stamps {
  /** The latest stamp from a node. It is "" if the cluster gives no stamps, and undefined before the first answer. */
  latest: string | undefined;
  /**
   * If /v1/stamp has failed, as behind a proxy that blocks it: which of the URL paths of `Write.nextRoute` writes try first instead, and
   * until when.
   */
  detour = { route: 0, until: -Infinity };

  private receivedAt = -Infinity;
  private readonly randomBytes = new Uint8Array(16);

  /** Whether the latest stamp is missing or too old, so that a write should first ask for a new one. */
  get isDue(): boolean {
    return this.latest !== "" && performance.now() > this.receivedAt + stampFresh;
  }

  /**
   * Takes the stamp from the headers of an answer. `isExpected` means that this kind of answer normally has a stamp, so that a missing one
   * shows that the cluster gives none.
   */
  note(headers: Fields, isExpected: boolean): void {
    const stamp = headers.get(stampHeader) ?? "";
    if (!stamp && !isExpected) return;
    this.latest = stamp;
    this.receivedAt = performance.now();
  }

  /** Returns 32 random hex digits. */
  newID(): string {
    return crypto.getRandomValues(this.randomBytes).toHex();
  }
}

/** A request without effect that precedes a write, to get a stamp or to test the connection. */
interface Prelude {
  route: number;
  method: string;
  path: string;
  query: { probe?: string };
  headers?: Record<string, string>;
  body?: Uint8Array | string | undefined;
}

/**
 * What a failed attempt means for its write. "as usual": the rules for a request without a stamp apply. "unsettled": the error is not
 * final, because another attempt may still be applied. "begin again": no attempt was applied, and the write starts over with a new id and
 * stamp.
 */
export type Verdict = "as usual" | "unsettled" | "begin again";

/** Tracks the attempts of one write, and decides whether it may be sent again, and when its outcome is certain. */
export class Write {
  /**
   * Is set once an attempt has ended that a node may have applied. The write fails with this error, unless a later attempt learns the
   * outcome.
   */
  unknown: OutcomeUnknown | undefined;

  private query: Identity | undefined;
  private readonly inFlight = new Set<object>();
  private isStale = false; // True if a node has refused the write's stamp.
  private misses = 0; // how many requests for a stamp got a 5xx status
  private asked = 0; // how many requests for a stamp, or pings, this write has made
  private restarts = 0; // how often the write has started over because its stamp was refused
  private sent = 0; // how many attempts have been sent

  /** `repeatable` means that applying the write twice does no harm. An attempt whose answer is lost then does not set `unknown`. */
  constructor(
    private readonly stamps: Stamps,
    private readonly repeatable: boolean,
    /**
     * Is given only for requests for sessions and locks. These are safe without an id, so they ask for a stamp only if the client has had
     * no answer yet.
     */
    private readonly claim?: Claim,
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
   * Returns the next request that asks for a stamp, or that pings the node.
   *
   * A proxy that blocks /v1/stamp or /livez looks like a load balancer without nodes. So the requests take three routes in turn: first one
   * of those two, then a read of a file, and then the write's own method and path. The last two have the unknown parameter `probe`. A node
   * refuses that parameter without needing a quorum, and sends a stamp with the error.
   */
  nextRoute({ method = "GET", path, body }: { method?: string; path: string; body?: Uint8Array | string }): Prelude {
    const [{ detour }, query] = [this.stamps, { probe: "stamp" }];
    const route = ((performance.now() < detour.until ? detour.route : 0) + this.asked++) % 3;
    if (route === 0) return { route, method: "GET", path: this.needsStamp ? stampPath : "/livez", query: {} };
    if (route === 1) return { route, method: "GET", path: method === "POST" ? "/v1/files/" : path, query };
    // This request must not change the file, even if a proxy removes its query: the node then refuses the If-Match header. If the proxy
    // removes that header too, the real body ensures that the file does not become empty.
    return { route, method, path, query, headers: { "If-Match": '"0"' }, body: method === "PUT" ? body : undefined };
  }

  /**
   * Notes that a request for a stamp got no connection. That does not show that its route is blocked, so the next request takes the same
   * route.
   */
  noteUnsent(): void {
    this.asked--;
  }

  /**
   * Notes the HTTP status of a request that `nextRoute` has returned. `route` says which of its three URL paths the request took. If that
   * path has worked after another has failed, later writes try it first.
   */
  noteAnswer(route: number, status: number): void {
    if (status >= 500) this.misses++;
    else if (this.asked > 1) this.stamps.detour = { route, until: performance.now() + blockedTime };
  }

  /**
   * Counts an attempt as in flight, and returns the id and the stamp for its query. Returns undefined if the attempt must not be sent. `id`
   * is a new id, which is used only if the write has none yet.
   */
  admit(attempt: object, id: string): { id?: string; stamp?: string } | undefined {
    this.inFlight.delete(attempt); // The same attempt returns here with a newer secret, if the node has refused the first one.
    if (!this.mayResend) return undefined;
    const stamp = this.stamps.latest;
    if (stamp && this.restarts < maxMisses) this.query ??= this.claim?.current ?? { id, stamp };
    this.claim?.noteUse(this.query);
    this.inFlight.add(attempt);
    this.sent++;
    return this.query ?? {};
  }

  /**
   * Notes the failure of an attempt, and returns what it means for the write. `isLost` means that the attempt got no answer from a node.
   * Throws the write's error if no other attempt can change it.
   */
  noteFailure(attempt: object, error: DoozerError, isLost: boolean, headers?: Fields): Verdict {
    this.inFlight.delete(attempt);
    if (!this.query) return "as usual";
    // A missing session or a taken lock is final. The session itself removes any place that the other attempts create in the lock's queue.
    if (this.claim && [404, 423].includes(error.status)) throw error;
    // These errors are final too: no other attempt would find the missing session (404), or a cluster with journals (501).
    if (this.repeatable && [404, 501].includes(error.status) && !isOldNodes(error)) throw error;
    if (headers?.has("Doozer-Recorded") || error.reason === "NOT_DURABLE") {
      if (this.repeatable && error instanceof OutcomeUnknown) return "as usual";
      throw error;
    }

    const staysOpen = isLost || error instanceof OutcomeUnknown || (error.status === 500 && this.sent > 1);
    if (staysOpen && !this.repeatable) this.unknown = error instanceof OutcomeUnknown ? error : new OutcomeUnknown(error.detail);
    if (headers && error.reason === "STALE_STAMP") {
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
