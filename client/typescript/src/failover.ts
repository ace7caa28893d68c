// What the failed attempts of a request mean: whether another node gets it, and which error its caller gets.
import { type DoozerError, OutcomeUnknown, TooLate, Unavailable } from "./errors.js";
import { lateTime, resendTime, shortest } from "./timeouts.js";
import type { Verdict, Write } from "./write.js";

/** The reasons of a "too late" that all nodes say. */
export const unanimous = ["RECOVERED", "RIGHTS_CHANGED"];

/** An attempt without a result. The first two kinds are answers. After "unknown", the node may carry the request out. */
export interface Failure {
  kind: "refused" | "too late" | "not sent" | "unknown";
  error: DoozerError;
  /** Those of the answer. */
  headers?: Headers;
}

/** How an attempt at one node has ended. */
export type Outcome<T> = { kind: "answered"; result: T } | Failure;

/** Returns the failure for an error that a node or a proxy has sent. */
export function failureOf(error: DoozerError, headers: Headers): Failure {
  return { kind: error instanceof TooLate && !unanimous.includes(error.reason) ? "too late" : "refused", error, headers };
}

/** The failures of one request at `count` nodes. It does no I/O, and reads no clock. */
export class Failover {
  /** The errors of the nodes whose history does not reach back far enough. */
  readonly tooLate = new Map<number, DoozerError>();
  /** Until when other nodes are asked after the first of these. */
  lateEnd = Infinity;

  private last: DoozerError = new Unavailable("no time to ask a node");
  private refusal: DoozerError | undefined; // the latest answer that says why there is an outage
  private mayBeDone = false; // a node may have done a write, and its answer was lost

  constructor(
    private readonly request: { method?: string; repeatable: boolean },
    public count: number,
    /** When the time of the request is over. */
    public end: number,
    /** Undefined unless the request takes a stamp. */
    readonly write?: Write,
  ) {}

  /** Notes a failure. Throws the error of the request if no other attempt may follow. */
  note(attempt: { node: number }, failure: Failure, isHedge: boolean, now: number): Verdict {
    const [{ kind, error, headers }, { method }] = [failure, this.request];
    this.mayBeDone ||= kind === "unknown" && (method === "PUT" || method === "DELETE");
    const isOfNode = isHedge && [400, 401].includes(error.status); // nodes differ during an upgrade or a rotation
    const verdict = this.write?.noteFailure(attempt, error, kind === "unknown", headers) ?? (isOfNode ? "unsettled" : "as usual");
    if (verdict === "as usual") this.noteUsual(attempt.node, failure, now);
    if (this.write?.unknown && this.end === Infinity) this.end = now + resendTime;
    return verdict;
  }

  private noteUsual(node: number, { kind, error }: Failure, now: number): void {
    const { repeatable } = this.request;
    if (kind === "refused") {
      if (error.status !== 0 && error.status !== 503 && !(error.status === 504 && repeatable)) throw error;
      if (error instanceof Unavailable) this.refusal = error;
    } else if (kind === "too late") {
      this.lateEnd = Math.min(this.lateEnd, now + lateTime);
      if (this.tooLate.set(node, error).size >= this.count) throw error;
    } else {
      if (kind === "unknown" && !repeatable) throw new OutcomeUnknown(error.detail);
      if (this.last === this.refusal && now >= this.end - shortest) return; // that says more than a timeout
    }
    this.last = error;
  }

  /** Returns the error of a request that ends after so many complete rounds through the nodes. */
  errorAfter(rounds: number): DoozerError {
    if (this.write?.unknown) return this.write.unknown;
    const [late] = this.tooLate.values();
    if (late && rounds >= 2) return late;
    const { last } = this;
    return this.mayBeDone ? new OutcomeUnknown(last.detail, last.code, last.status, last.reason) : last;
  }
}
