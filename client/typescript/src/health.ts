import { joinParts } from "./answer.js";
import { Exchange } from "./exchange.js";
import { Names } from "./names.js";
import { checkOptionNames, isPlainObject } from "./slips.js";
import { sleep } from "./time.js";
import { fetchOrDial } from "./transport.js";
import { decode } from "./values.js";

/** Finds out whether a registered service works. */
export interface HealthCheck {
  /**
   * Checks the service once. The service works if this returns true, nothing, or a response whose `ok` is true. Any other result is a
   * failure, and so is an error, which becomes the reason. `signal` ends the check after `timeout`.
   */
  run: (signal: AbortSignal) => Promise<unknown>;
  /** Milliseconds from the end of a check to the next one. 5,000 by default. */
  interval?: number;
  /** Milliseconds after which a check has failed. 3,000 by default. */
  timeout?: number;
  /** How many checks must fail in a row before a healthy service is unhealthy. 3 by default. */
  failures?: number;
}

const firstPause = 100; // milliseconds after the first failure of a service that starts; then twice as long each time
const reasonInterval = 10_000; // milliseconds between two changes of the reason of an unhealthy service
const longestLogPause = 600_000; // milliseconds; the pause between two reasons in the log doubles up to this
const longestReason = 500; // characters of a reason in the tree
const longestText = 300; // characters of an answer that become a part of the reason
const leastSecret = 8; // characters by which a secret is recognized; a shorter value of a query is none

/** Returns a health check that sends a GET request. The service works if the status is 2xx. Redirects are not followed. A login in the URL is sent as a header. */
export function checkHTTP(url: string, options: Omit<HealthCheck, "run"> = {}): HealthCheck {
  const { origin, pathname, search, searchParams, username, password } = parseCheckURL(url);
  checkOptionNames("checkHTTP", options, ["interval", "timeout", "failures"]);
  const shown = `GET ${origin}${pathname}`; // the query can have secrets
  const login = (username || password) && unescapeBytes(`${username}:${password}`).toBase64();
  const secrets = [search, login, decode(unescapeBytes(password || username)), ...[...searchParams.values()].filter(({ length }) => length >= leastSecret)];
  const transport = fetchOrDial(new Names());
  const run = async (signal: AbortSignal): Promise<void> => {
    const exchange = new Exchange(signal, Infinity, Infinity);
    let problem: string;
    try {
      // An old connection may have broken, though the service works.
      const headers = { Connection: "close", ...(login && { Authorization: `Basic ${login}` }) };
      const answer = await exchange.fetch(origin, pathname + search, { headers, isStream: true }, transport);
      if (answer.ok ?? (answer.status >= 200 && answer.status < 300)) return; // a stub of `fetch` may have no status
      const isText = answer.headers.get("Content-Type")?.startsWith("text/plain");
      const text = isText ? decode(joinParts(await exchange.readAll(answer))).trim().slice(0, longestText) : "";
      problem = `${answer.status} ${answer.statusText}${text && ": " + text}`;
    } catch (why) {
      problem = describe((why as { cause?: unknown }).cause ?? why); // Node.js puts the reason into the cause
    } finally {
      exchange.close();
    }
    throw new Error(`${shown}: ${secrets.reduce(cutAtSecret, problem)}`);
  };
  return { ...options, run };
}

function parseCheckURL(text: string): URL {
  try {
    const url = new URL(text);
    if (/^https?:$/.test(url.protocol)) return url;
  } catch {
    // that error has the whole URL
  }
  throw new TypeError("the URL of a health check has the form http://host:port/path");
}

/** Returns the bytes of a part of a URL. Unlike `decodeURIComponent`, it accepts a lone "%". */
function unescapeBytes(text: string): Uint8Array {
  return Uint8Array.from(text.match(/%[0-9a-f]{2}|./gi) ?? [], (part) => (part.length > 1 ? Number.parseInt(part.slice(1), 16) : part.charCodeAt(0)));
}

/** Ends a text where a secret begins: a service may repeat the request in its answer, also in part. */
function cutAtSecret(text: string, secret: string): string {
  const at = secret ? text.indexOf(secret.slice(0, leastSecret)) : -1;
  return at < 0 ? text : `${text.slice(0, at)}...`;
}

/** Throws unless a health check can be used. An empty variable in its place would list a server that nothing checks. */
export function checkHealthCheck(check: HealthCheck): void {
  const { run, interval, timeout, failures } = check;
  if (typeof run !== "function") throw new TypeError("a health check is an object with a function run, as from checkHTTP(url)");

  for (const [name, value] of Object.entries({ interval, timeout, failures })) {
    if (!((value ?? 1) > 0)) throw new TypeError(`${name} of a health check is a number above 0, not "${value}"`);
  }
  // An instance of a program's class can have any members.
  if (isPlainObject(check)) checkOptionNames("a health check", check, ["run", "interval", "timeout", "failures"]);
}

/** Returns why the result of a check is a failure, or undefined. */
function reasonFor(result: unknown): string | undefined {
  if (result === true || result === undefined) return undefined;
  if (result === false) return "the check returned false";
  const { ok, status, body } = Object(result) as Partial<Response>;
  if (typeof ok !== "boolean") {
    return `the check returned ${result === null ? "null" : `a value of the type ${typeof result}`}: it has to return true, false, a response or nothing`;
  }
  // An unread body would keep its connection.
  if (typeof body?.cancel === "function") void Promise.resolve(body.cancel()).catch(() => undefined);
  return ok ? undefined : `the check returned a failed response${typeof status === "number" ? ` with status ${status}` : ""}`;
}

function describe(why: unknown): string {
  const text = why instanceof Error ? why.message || why.name : String(why);
  return text.replace(/[\s\p{C}]+/gu, " ").trim().slice(0, longestReason);
}

/** Decides by the results of checks whether a service is healthy. */
class Health {
  /** Why the service is unhealthy, or undefined. */
  reason: string | undefined = "no check has succeeded yet";
  private began = false; // a check has succeeded
  private failures = 0; // in a row
  private told = -Infinity; // when the reason was last changed

  constructor(
    private readonly interval: number,
    private readonly most: number,
  ) {}

  /** Takes the result of a check: why it has failed, or undefined. */
  note(why: string | undefined, now: number): void {
    if (why === undefined) {
      this.reason = undefined;
      this.began = true;
      this.failures = 0;
      return;
    }
    this.failures++;
    const fallsIll = this.reason === undefined && this.failures >= this.most;
    if (fallsIll || (this.reason !== undefined && now - this.told >= reasonInterval)) {
      this.reason = why;
      this.told = now;
    }
  }

  /** Returns the milliseconds until the next check. */
  get pause(): number {
    if (this.began || this.failures > 16) return this.interval;
    return Math.min(this.interval, firstPause * 2 ** (this.failures - 1));
  }
}

/** Decides which reasons of an unhealthy service are logged. A reason with a time is new at each check, so the pauses grow. */
class ReasonLog {
  private logged: string | undefined;
  private due = -Infinity;
  private pause = 0;

  /** Returns whether to log a reason now. undefined says that the service is healthy. */
  admit(reason: string | undefined, now: number): boolean {
    if (reason === undefined) [this.logged, this.due, this.pause] = [undefined, now, 0];
    if (reason === this.logged || now < this.due) return false;
    this.pause = Math.min(Math.max(2 * this.pause, reasonInterval), longestLogPause);
    [this.logged, this.due] = [reason, now + this.pause];
    return true;
  }
}

/** Checks a service until `closed` is aborted. */
export class Monitor {
  private readonly health: Health;
  private readonly timeout: number;
  private readonly reasons = new ReasonLog();
  private late: Promise<unknown> | undefined; // a check that did not end in time

  constructor(
    private readonly path: string,
    private readonly check: HealthCheck,
    private readonly changed: () => void,
    private readonly closed: AbortSignal,
  ) {
    this.health = new Health(check.interval ?? 5000, check.failures ?? 3);
    this.timeout = check.timeout ?? 3000;
    void this.run();
  }

  /** Why the service is unhealthy, or undefined. */
  get reason(): string | undefined {
    return this.health.reason;
  }

  private async run(): Promise<void> {
    while (!this.closed.aborted) {
      const before = this.reason;
      this.health.note(await this.checkOnce(), performance.now());
      if (this.closed.aborted) return;
      if (this.reasons.admit(this.reason, performance.now())) console.warn(`doozer: ${this.path} is unhealthy, so it is not listed: ${this.reason}`);
      if (this.reason !== before) this.changed();
      await sleep(this.health.pause, this.closed);
    }
  }

  /** Returns why a check has failed, or undefined. One that hangs has failed, and so have all others until it ends. */
  private async checkOnce(): Promise<string | undefined> {
    const stop = new AbortController();
    const late = `no result within ${this.timeout / 1000} s`;
    const timeUp = sleep(this.timeout, this.closed, stop.signal).then(() => late);
    try {
      if (this.late && (await Promise.race([this.late, timeUp])) === late) return late;
      const over = new AbortController();
      const result = (async () => this.check.run(over.signal))().then(reasonFor).catch(describe);
      this.late = result.then(() => (this.late = undefined));
      const reason = await Promise.race([result, timeUp]);
      if (reason === late) over.abort(new Error(late));
      return reason;
    } finally {
      stop.abort();
    }
  }
}
