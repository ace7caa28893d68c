// Registrations: files that exist while their program runs, and while it is healthy.
import { type CallOptions, stoppingAt } from "./abort.js";
import { apiLevel, isOldNodes } from "./api_level.js";
import { ask } from "./ask.js";
import { Backoff } from "./backoff.js";
import { Closable } from "./closable.js";
import { DoozerError, NotFound, SessionLost, TooLate } from "./errors.js";
import { Monitor, type HealthCheck, type Verdict } from "./health.js";
import { fileURL, isOutage } from "./nodes.js";
import type { Requester, WholeClient } from "./requester.js";
import { Session, type SessionState } from "./session.js";
import { sleep } from "./time.js";
import { longestPause, shortestPause } from "./timeouts.js";
import { valueIn } from "./values.js";
import { changesOf, Watch } from "./watch.js";

/** The options of `Client.register`. */
export interface RegisterOptions extends CallOptions {
  /**
   * If true, `register` returns at once, even while the cluster is down, and writes the file in the background. If a node then refuses the
   * registration, it keeps trying, and its `problem` says why. Only an unusable address ends it.
   */
  background?: boolean;
}

/** A node's answer to a registration. */
interface Outcome {
  /** A revision at which the rest was true. */
  rev: number;
  state: string;
  listed: boolean;
  /** Why some callers leave the instance out. */
  warning?: string;
  /** Why callers get the instance without its metadata. */
  notice?: string;
  /** The file after whose next change the request has to be repeated. */
  watch: string;
  /** The milliseconds after which the request has to be repeated, even without a change. */
  again_ms?: number;
  /** The value that the program has written to the file, if the node has kept one. */
  value?: string;
  base64?: string;
}

/** What a request has said about the instance. */
interface Report {
  session: string;
  value: Uint8Array;
  /** Undefined without a health check. */
  verdict: Verdict | undefined;
}

/**
 * Keeps a file in the cluster as long as this program runs. If the file is deleted, or the session ends, the registration writes the file
 * again, unless another program has registered under the same name. It also keeps trying while Doozer refuses its login or its writes.
 *
 * The registration reports its value and its health, and the node decides whether the file exists. It is missing while the health check
 * fails, and while "doozer drain" has taken the server out of rotation.
 */
export class Registration<C extends Requester = WholeClient> extends Closable {
  /** True if another program has registered under the same name, which has ended this registration. */
  replaced = false;
  /** Why the latest attempt to write or keep the file has failed. Undefined if that attempt has succeeded. */
  problem: Error | undefined;

  private readonly closed = new AbortController();
  private changed = new AbortController(); // is aborted to wake `keep` when the health or the file has changed
  private readonly monitor: Monitor | undefined;
  private session: Session<C> | undefined;
  private reported: Report | undefined; // the content of the latest request that has succeeded
  private outcome: Outcome | undefined; // the answer to that request
  private dueAt = 0; // when the request has to be repeated even if nothing changes, by performance.now()
  private changedAt = 0; // the revision of the watched file's latest change since the latest request began
  private isListed = false; // True if the latest successful request has listed the server, and its session is not closed yet.
  private watching: { path: string; end: AbortController } | undefined;
  private closing: Promise<void> | undefined;

  protected constructor(
    readonly client: C,
    readonly path: string,
    public value: Uint8Array,
    health: HealthCheck | undefined,
  ) {
    super();
    this.monitor = health && new Monitor(path, health, () => this.changed.abort(), this.closed.signal);
    this.closed.signal.addEventListener("abort", client.nodes.closers.add(() => this.close()));
  }

  /** Creates a registration that keeps its file from now on. Unless `background` is set, it waits for the first write. */
  static async begin<C extends Requester>(client: C, path: string, value: Uint8Array, health?: HealthCheck, background = false, signal?: AbortSignal): Promise<Registration<C>> {
    const registration = new Registration(client, path, value, health);
    try {
      if (!background) await stoppingAt(signal, () => registration.closed.abort(), client.sharing.gatherDuring(() => registration.#reportFirst()));
    } catch (why) {
      await registration.close();
      throw why;
    }
    void registration.keep();
    return registration;
  }

  /**
   * It is "ended" after `close`, a replacement, or the refusal of an unusable address. It is "in doubt" until the first write, and while the
   * registration has no live session. The registration does not delete its file during an outage, but the cluster does if the session
   * expires.
   */
  get state(): SessionState {
    if (this.closed.signal.aborted) return "ended";
    return this.outcome && this.session?.alive ? "alive" : "in doubt";
  }

  /** Sends the first request. Under overload the new session can expire before it, so it is repeated until the client's timeout. */
  async #reportFirst(): Promise<void> {
    for (const end = performance.now() + this.client.timeout; !this.outcome && !this.closed.signal.aborted; ) {
      try {
        await this.#report();
      } catch (why) {
        if (!(why instanceof SessionLost) || performance.now() >= end) throw why;
      }
    }
  }

  /** Tells a node that the instance exists, and how its check went. Begins a session if there is none. */
  async #report(): Promise<void> {
    const { client, monitor, reported } = this;
    const { signal } = this.closed;
    if (!this.session || this.session.state === "ended") {
      this.watching?.end.abort(); // The cluster may have been replaced by one with other revisions.
      this.watching = undefined;
      this.session = await Session.begin(client, { persistent: true }, true, signal);
    }
    const { session, value } = this;
    if (signal.aborted) return session.close(); // `close` ran while the session was beginning, and so could not close it.

    const verdict = monitor?.verdict;
    const { result: check, reason: output } = verdict ?? {};
    // The program may have written the file itself. That value stays, unless the program has also replaced `value`.
    const query = { api: apiLevel, session: session.name, check, since: this.outcome?.rev, keep: reported?.value === value ? 1 : undefined };
    const headers = output === undefined ? {} : { "Doozer-Check-Output": encodeURIComponent(output.toWellFormed()) };
    [this.dueAt, this.changedAt] = [0, 0]; // Until it has an answer, the request stays due.
    try {
      const answer = await ask(client, "PUT", fileURL("/v1/instances", this.path), query, { body: value, headers, signal });
      this.#noteOutcome({ session: session.name, value, verdict }, (await answer.json()) as Outcome);
    } catch (why) {
      if (!(why instanceof NotFound)) throw why;
      session.lose();
      throw new SessionLost("the session has ended");
    }
  }

  /** Records a successful request, and logs what is new in its answer. */
  #noteOutcome(sent: Report, outcome: Outcome): void {
    const { state, warning, notice, again_ms: again = Infinity } = outcome;
    if (warning && warning !== this.outcome?.warning) console.warn(`doozer: some callers leave ${this.path} out: ${warning}`);
    if (notice && notice !== this.outcome?.notice) console.warn(`doozer: callers get ${this.path} without its metadata: ${notice}`);
    if (state === "drained" && state !== this.outcome?.state) console.warn(`doozer: ${this.path} is drained, so it is not listed`);
    const value = valueIn(outcome) ?? sent.value;
    if (this.value === sent.value) this.value = value;
    [this.reported, this.outcome, this.isListed, this.dueAt] = [{ ...sent, value }, outcome, outcome.listed, performance.now() + again];
  }

  /** Whether the latest answer may be out of date, so that the request has to be repeated. */
  get #isDue(): boolean {
    const { reported, outcome, session } = this;
    if (!reported || !outcome || session?.state === "ended" || this.changedAt > outcome.rev || performance.now() >= this.dueAt) return true;
    return reported.session !== session?.name || reported.value !== this.value || reported.verdict !== this.monitor?.verdict;
  }

  private async keep(): Promise<void> {
    let isLogged = false; // True if the log has a refusal since the latest success.
    for (const backoff = new Backoff(); !this.closed.signal.aborted; ) {
      // The controller is replaced before `update` reads the health, so that no change in between is missed.
      this.changed = new AbortController();
      try {
        await this.update();
        [this.problem, isLogged] = [undefined, false];
        await sleep(Math.min(1000, this.dueAt - performance.now()), this.session?.ended, this.closed.signal, this.changed.signal);
      } catch (why) {
        if (this.closed.signal.aborted) return;
        const reason = why instanceof DoozerError ? why.reason : "";
        if (reason === "REPLACED" || reason === "UNUSABLE") return this.#giveUp(why as DoozerError);

        const isRefused = !(isOutage(why) || why instanceof SessionLost) || isOldNodes(why);
        if (isRefused && !isLogged) console.warn(`doozer: the registration of ${this.path} is refused, and keeps trying: ${(why as Error).message}`);
        isLogged ||= isRefused;
        this.problem = why as Error;
        if (this.isListed && (reason === "NOT_UNLISTED" || (isRefused && this.monitor?.reason !== undefined))) {
          // The end of the session takes the server off the list, and needs neither a permission for the file nor room in the store.
          this.isListed = false;
          await this.session?.close().catch(() => undefined); // After a failure, the session expires.
        }
        await sleep(backoff.next(), this.closed.signal);
      }
    }
  }

  /** Ends the registration after a refusal that no further attempt would change. */
  async #giveUp(why: DoozerError): Promise<void> {
    this.replaced = why.reason === "REPLACED";
    this.problem = this.replaced ? undefined : why;
    if (this.problem) console.warn(`doozer: the registration of ${this.path} has ended: ${why.message}`);
    await this.close().catch(() => undefined); // After a failure, the session expires.
  }

  /** Repeats the request if that is due, and watches the file that the node has named. While nothing changes, this sends no request. */
  private async update(): Promise<void> {
    if (this.session?.state === "in doubt" && this.session.problem) throw this.session.problem;
    if (this.#isDue) await (this.outcome ? this.#report() : this.#reportFirst());
    const { outcome } = this;
    // A watch outlasts the requests, because each new one reopens the shared stream.
    if (!outcome || outcome.watch === this.watching?.path || this.closed.signal.aborted) return;
    this.watching?.end.abort();
    this.watching = { path: outcome.watch, end: new AbortController() };
    void this.#followFile(outcome, this.watching.end);
  }

  /**
   * Watches the file that an answer names, and wakes `keep` when the file changes or the watch fails. If this watch has its own connection,
   * it reconnects only while the session's renewals succeed.
   */
  async #followFile({ watch, rev }: Outcome, end: AbortController): Promise<void> {
    const pause = async (): Promise<void> => {
      // The long pause lets renewals and mirrors reconnect first.
      do await sleep(shortestPause + Math.random() * (longestPause - shortestPause), end.signal);
      while (this.session?.problem && !end.signal.aborted);
    };
    const begun = Watch.begin(this.client, { glob: watch, isOneFile: true }, { last: String(rev), hasRead: true, inBackground: true }, { pause }, end.signal);
    try {
      for await (const change of changesOf(begun, end)) {
        this.changedAt = change.rev;
        this.changed.abort();
      }
    } catch (why) {
      await sleep(why instanceof TooLate ? 1000 * Math.random() : longestPause, this.closed.signal);
    }
    if (this.watching?.end !== end) return;
    [this.watching, this.changedAt] = [undefined, Infinity];
    this.changed.abort();
  }

  /**
   * Removes the server from the list, and then waits `ms` milliseconds, so that its callers notice. The server should keep serving until
   * this call returns.
   */
  async drain(ms: number): Promise<void> {
    await this.close(); // A server that shuts down must leave the list, even if its time is wrong.
    if (!Number.isFinite(ms) || ms < 0) throw new TypeError(`the time to drain is a number of milliseconds from 0 on, not "${ms}"`);
    await sleep(ms);
  }

  /**
   * Ends the registration, and deletes its file. A write that is still under way cannot list the server again, because each write requires
   * the session, which ends here.
   */
  async close(): Promise<void> {
    this.closed.abort();
    this.watching?.end.abort();
    this.closing ??= this.session?.close();
    await this.closing;
  }
}
