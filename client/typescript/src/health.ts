import { joinParts } from "./answer.js";
import { Exchange } from "./exchange.js";
import { Names } from "./names.js";
import { checkOptionNames, isPlainObject } from "./slips.js";
import { sleep } from "./time.js";
import { dialing, fetchOrDial } from "./transport.js";
import { decode } from "./values.js";

/** Finds out whether a registered service works. */
export interface HealthCheck {
  /**
   * Checks the service once. The service works if this returns true, nothing, or a response whose `ok` is true. Any other result is a
   * failure, and so is an error, which becomes the reason. To warn and stay listed, throw a `CheckWarning`. `signal` ends the check after
   * `timeout`.
   */
  run: (signal: AbortSignal) => Promise<unknown>;
  /** Milliseconds from the end of a check to the next one. 5,000 by default. */
  interval?: number;
  /** Milliseconds after which a check has failed. 3,000 by default. */
  timeout?: number;
  /** How many checks must fail in a row before a healthy service is unhealthy. 3 by default. */
  failures?: number;
  /** The statuses of a response, from 300 to 599, that are a warning instead of a failure, as in `[429]`. */
  warn?: readonly number[];
}

/** The options of `checkHTTP`. */
export interface HTTPCheckOptions extends Omit<HealthCheck, "run"> {
  /** They may have Host. A service can repeat a secret in its answer, so with any other header, a reason has only the answer's status. */
  headers?: Record<string, string>;
  /** For https: the only CAs to trust, as PEM. */
  ca?: string;
  /** For https: the name that the certificate must have. By default, it is the host of the URL. */
  serverName?: string;
}

/** A health check throws this to warn: the service stays listed, and has the state "warning" with the message as its reason. */
export class CheckWarning extends Error {
  override get name(): string {
    return "CheckWarning";
  }
}

/** The result of one check, or the health of a service after several. */
export interface Verdict {
  readonly result: "passing" | "warning" | "failing";
  readonly reason?: string;
}

const passing: Verdict = { result: "passing" };

const firstPause = 100; // milliseconds after the first failure of a service that starts; then twice as long each time
const reasonInterval = 10_000; // milliseconds between two changes of the reason of a failure or a warning
const longestLogPause = 600_000; // milliseconds; the pause between two reasons in the log doubles up to this
const longestReason = 500; // characters of a reason in the tree
const longestText = 300; // characters of an answer that become a part of the reason
const leastSecret = 8; // characters by which a secret is recognized; a shorter value of a query is none

/** Returns a health check that sends a GET request. The service works if the status is 2xx. Redirects are not followed. A login in the URL is sent as a header. */
export function checkHTTP(url: string, options: HTTPCheckOptions = {}): HealthCheck {
  const { origin, pathname, search, searchParams, username, password } = parseCheckURL(url);
  checkOptionNames("checkHTTP", options, ["interval", "timeout", "failures", "warn", "headers", "ca", "serverName"]);
  const { headers: given = {}, ca, serverName, ...rest } = options;
  const [added, isSecure] = [readHeaders(given), origin.startsWith("https:")];
  checkStatuses(rest.warn);
  checkTrust(isSecure, ca, serverName);
  const hidesText = Object.keys(added).some((name) => name !== "host");
  const shown = `GET ${origin}${pathname}`; // the query can have secrets
  const login = (username || password) && unescapeBytes(`${username}:${password}`).toBase64();
  const secrets = [search, login, decode(unescapeBytes(password || username)), ...[...searchParams.values()].filter(({ length }) => length >= leastSecret)];
  const names = new Names();
  // `fetch` has one set of CAs for the whole process, and ignores the header Host.
  const dials = Boolean(ca || serverName) || "host" in added;
  const transport = dials ? dialing(isSecure, { ca, serverName, allowPartialTrustChain: Boolean(ca) }) : fetchOrDial(names);
  const run = async (signal: AbortSignal): Promise<void> => {
    const exchange = new Exchange(signal, Infinity, Infinity);
    let problem: string;
    let warns = false;
    try {
      // An old connection may have broken, though the service works.
      const headers = { ...(dials && { "user-agent": "node" }), ...(login && { authorization: `Basic ${login}` }), ...added, connection: "close" };
      const answer = await exchange.fetch(origin, pathname + search, { headers, isStream: true }, (to, target, init, wait) => transport(to, target, init, wait, names));
      if (answer.ok ?? (answer.status >= 200 && answer.status < 300)) return; // a stub of `fetch` may have no status
      const isText = !hidesText && answer.headers.get("Content-Type")?.startsWith("text/plain");
      const text = isText ? decode(joinParts(await exchange.readAll(answer))).trim().slice(0, longestText) : "";
      problem = hidesText ? String(answer.status) : `${answer.status} ${answer.statusText}${text && ": " + text}`;
      warns = rest.warn?.includes(answer.status) ?? false;
    } catch (why) {
      problem = describe((why as { cause?: unknown }).cause ?? why); // Node.js puts the reason into the cause
    } finally {
      exchange.close();
    }
    throw new (warns ? CheckWarning : Error)(`${shown}: ${secrets.reduce(cutAtSecret, problem)}`);
  };
  return { ...rest, run };
}

/** Returns the headers of a check with their names in lower case. An error quotes none, because a secret can be in the wrong place. */
function readHeaders(given: Record<string, string>): Record<string, string> {
  try {
    if (Object.values(given).every((value) => typeof value === "string")) return Object.fromEntries(new Headers(given));
  } catch {
    // that error has the header
  }
  throw new TypeError("the headers of a health check are strings by name, without a character that HTTP forbids");
}

function checkStatuses(warn: readonly number[] = []): void {
  if (Array.isArray(warn) && warn.every((status) => Number.isInteger(status) && status >= 300 && status <= 599)) return;
  throw new TypeError("warn of a health check is a list of statuses from 300 to 599, as in [429]");
}

function checkTrust(isSecure: boolean, ca: string | undefined, serverName: string | undefined): void {
  if (ca !== undefined && (typeof ca !== "string" || !ca.includes("-----BEGIN"))) throw new TypeError('ca is a string with PEM, as from readFileSync(path, "utf8")');
  if (serverName !== undefined && (typeof serverName !== "string" || !serverName)) throw new TypeError("serverName is a string that is not empty");
  if ((ca || serverName) && !isSecure) throw new TypeError("ca and serverName need a URL with https://");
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
  if (!isPlainObject(check)) return;
  checkOptionNames("a health check", check, ["run", "interval", "timeout", "failures", "warn"]);
  checkStatuses(check.warn);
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

/** Runs a check once, and never throws. */
async function runCheck(check: HealthCheck, signal: AbortSignal): Promise<Verdict> {
  try {
    const result = await check.run(signal);
    const reason = reasonFor(result);
    if (reason === undefined) return passing;
    return { result: Array.isArray(check.warn) && check.warn.includes(Object(result).status) ? "warning" : "failing", reason };
  } catch (why) {
    // The name also identifies the class of another copy of this library.
    return { result: why instanceof Error && why.name === "CheckWarning" ? "warning" : "failing", reason: describe(why) };
  }
}

function describe(why: unknown): string {
  const text = why instanceof Error ? why.message || why.name : String(why);
  return text.replace(/[\s\p{C}]+/gu, " ").trim().slice(0, longestReason);
}

/** Decides by the results of checks whether a service is healthy. */
class Health {
  /** It stays the same object while it says the same. */
  verdict: Verdict = { result: "failing", reason: "no check has succeeded yet" };
  private began = false; // a check has succeeded
  private failures = 0; // in a row
  private told = -Infinity; // when the reason was last changed

  constructor(
    private readonly interval: number,
    private readonly most: number,
  ) {}

  /** Takes the result of a check. A warning counts as a success. */
  note(found: Verdict, now: number): void {
    const { result, reason } = this.verdict;
    if (found.result !== "failing") [this.began, this.failures] = [true, 0];
    else if (++this.failures < this.most && result !== "failing") return;
    if (found.result !== result || (found.reason !== reason && now - this.told >= reasonInterval)) [this.verdict, this.told] = [found, now];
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
  private readonly warnings = new ReasonLog();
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
    return this.verdict.result === "failing" ? this.verdict.reason : undefined;
  }

  /** The health of the service. It stays the same object while it says the same. */
  get verdict(): Verdict {
    return this.health.verdict;
  }

  private async run(): Promise<void> {
    while (!this.closed.aborted) {
      const before = this.verdict;
      this.health.note(await this.checkOnce(), performance.now());
      if (this.closed.aborted) return;
      if (this.reasons.admit(this.reason, performance.now())) console.warn(`doozer: ${this.path} is unhealthy, so it is not listed: ${this.reason}`);
      const warning = this.verdict.result === "warning" ? this.verdict.reason : undefined;
      if (this.warnings.admit(warning, performance.now())) console.warn(`doozer: the check of ${this.path} warns: ${warning}`);
      if (this.verdict !== before) this.changed();
      await sleep(this.health.pause, this.closed);
    }
  }

  /** Returns the result of a check. One that hangs has failed, and so have all others until it ends. */
  private async checkOnce(): Promise<Verdict> {
    const stop = new AbortController();
    const late: Verdict = { result: "failing", reason: `no result within ${this.timeout / 1000} s` };
    const timeUp = sleep(this.timeout, this.closed, stop.signal).then(() => late);
    try {
      if (this.late && (await Promise.race([this.late, timeUp])) === late) return late;
      const over = new AbortController();
      const result = runCheck(this.check, over.signal);
      this.late = result.then(() => (this.late = undefined));
      const found = await Promise.race([result, timeUp]);
      if (found === late) over.abort(new Error(late.reason));
      return found;
    } finally {
      stop.abort();
    }
  }
}
