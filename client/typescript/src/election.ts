// The loop of a candidate: it campaigns, works while it leads, and campaigns again.
import { stoppingAt } from "./abort.js";
import { callsUntil } from "./ask.js";
import { Backoff } from "./backoff.js";
import { Denied, DoozerError, SessionLost } from "./errors.js";
import type { Duration } from "./lease.js";
import { isOutage, isWrongRequest } from "./nodes.js";
import type { Requester } from "./requester.js";
import { type Lock, outliveClient, Session } from "./session.js";
import type { Step } from "./steps.js";
import { sleep, within } from "./time.js";
import type { Value } from "./values.js";

const stopWait = 4000; // milliseconds that the client's close waits for the work to end, and for the resignation

/** The options of `Client.lead`. */
export interface LeadOptions {
  /** The value that others read with `leader`, such as an address. */
  value?: Value | undefined;
  /** The time after which the cluster replaces a leader that has died, as in `Client.session`. By default it is the cluster's lease. */
  lease?: number | Duration | undefined;
  /** Stops the candidate. A leader resigns when its work has returned. */
  signal?: AbortSignal | undefined;
}

/** One term of a leader. */
export interface Leadership {
  /** Aborts when the work has to stop: the leadership is lost, the candidate is stopped, or the function has ended. */
  readonly signal: AbortSignal;
  /** Whether the work may continue. Unlike `signal`, it looks at the clock, so it is right also just after a pause of the program. */
  readonly held: boolean;
  /** The fencing token, which is higher than that of each earlier leader. */
  readonly token: number;
  /** A step that lets a transaction succeed only during this term. A stopped leader can use it until its work returns. */
  readonly check: Step;
}

/** What a leader does. It has to return soon after `leadership.signal` aborts. The program resigns as soon as it has ended. */
export type Work = (leadership: Leadership) => unknown;

/** Reports whether an error comes from an outage or a denial. An error that wraps several others does if all of these do. */
function canPass(why: unknown): boolean {
  if (why instanceof AggregateError) return why.errors.length > 0 && why.errors.every(canPass);
  if (why instanceof Error && "suppressed" in why && "error" in why) return canPass(why.suppressed) && canPass(why.error); // from `await using`
  return isOutage(why) || why instanceof Denied;
}

/** Takes part in an election, term after term. */
class Candidate {
  private session: Session<Requester> | undefined;
  private reported = ""; // the latest problem in the log

  constructor(
    private readonly client: Requester,
    private readonly path: string,
    private readonly lease: number | undefined,
    private readonly stop: AbortSignal,
  ) {}

  /** Runs until `stop` aborts, or throws an error that another term would not solve. */
  async run(value: Value, work: Work): Promise<void> {
    try {
      for (const backoff = new Backoff(); !this.stop.aborted; await sleep(backoff.next(), this.stop)) {
        const lock = await this.campaign(value);
        if (lock && !this.stop.aborted) await this.serveTerm(lock, work);
        // A session in doubt is kept, since it frees its place as soon as the cluster is back. Otherwise the place would stay for a lease.
        if (this.session?.state !== "in doubt") await this.session?.close();
      }
    } finally {
      await this.session?.close();
    }
  }

  /** Waits for the leadership. Returns undefined after a failure that can pass. */
  private async campaign(value: Value): Promise<Lock<Requester> | undefined> {
    try {
      const options = { persistent: true, ...(this.lease !== undefined && { lease: this.lease }) };
      if (!this.session || this.session.state === "ended") this.session = await Session.begin(this.client, options, true, this.stop);
      this.session[outliveClient](); // The leader must not resign before its work has ended.
      return await this.session.campaign(this.path, value, { signal: this.stop });
    } catch (why) {
      if (this.stop.aborted) return undefined;
      if (isWrongRequest(why)) throw why;
      if (!(why instanceof SessionLost)) this.report(why);
      return undefined;
    }
  }

  /** Runs the work once. Throws its error, unless the end of the term, an outage or a denial may have caused it. */
  private async serveTerm(lock: Lock<Requester>, work: Work): Promise<void> {
    const end = new AbortController();
    const interrupted = AbortSignal.any([lock.lost, this.stop]);
    const signal = AbortSignal.any([interrupted, end.signal]);
    const leadership = {
      signal,
      get held() {
        return lock.held && !signal.aborted;
      },
      token: lock.token,
      check: lock.check,
    };
    try {
      try {
        await work(leadership);
      } finally {
        end.abort(); // The work may have left loops or timers behind, as Promise.all does after an error.
      }
      this.reported = "";
    } catch (why) {
      if (!canPass(why) && (await this.isConfirmed(lock, interrupted))) throw why;
      const isAbort = interrupted.aborted && (why === signal.reason || (why as Error | undefined)?.name === "AbortError");
      if (!isAbort) this.report(why);
    }
  }

  /** Asks the cluster whether a term still lasts, because the program learns of a loss with a delay. */
  private async isConfirmed(lock: Lock<Requester>, interrupted: AbortSignal): Promise<boolean> {
    if (!lock.held || interrupted.aborted) return false;
    const place = await callsUntil(this.client, interrupted).get(lock.check.path).catch(() => undefined);
    return place?.rev === lock.token && lock.held && !interrupted.aborted;
  }

  /** Logs a problem, unless it is of the same kind as the one before. */
  private report(why: unknown): void {
    const kind = why instanceof DoozerError ? `${why.name} ${why.reason}` : String(why);
    if (kind !== this.reported) console.warn(`doozer: the candidate of ${this.path} does not lead: ${String(why)}`);
    this.reported = kind;
  }
}

/** Implements `Client.lead`. */
export async function runCandidate(client: Requester, path: string, work: Work, value: Value, lease?: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return;
  client.nodes.closers.checkOpen();
  const end = new AbortController();
  const stop = () => end.abort(signal?.reason);
  const running = new Candidate(client, path, lease, end.signal).run(value, work);
  // The wait has a limit, because the work itself may be waiting for the client's close. The candidate keeps its session in any case.
  const forget = client.nodes.closers.addFirst(() => {
    stop();
    return within(running.catch(() => undefined), stopWait);
  });
  try {
    await stoppingAt(signal, stop, running);
  } finally {
    forget();
  }
}
