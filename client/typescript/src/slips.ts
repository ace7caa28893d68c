// Reports mistakes in the arguments of calls, above all from plain JavaScript. A call that cannot work throws. A call that works, but
// probably not as its caller means, only warns once, since programs may rely on its behaviour. No message quotes the value of an option.
import { Locked } from "./errors.js";

const maxWarnings = 1000; // the most different warnings that a process prints; further ones are dropped
const mostSeconds = 60; // a time of up to this many milliseconds was probably meant as seconds

/** Matches the names of the options of all calls, and most misspellings of them. */
const optionName = /^(?:backg|ca$|cert|check|dura|fail|holder|interv|key$|label|lease|local|persis|rev|save|secret|session|signal|timeo|ttl|wait)/i;

const warned = new Set<string>();
/** By mirror: the expression that matches the paths of its glob. It is set to undefined once `warnIfOutside` has warned of that mirror. */
const matchers = new WeakMap<object, RegExp | undefined>();

/** Prints a warning, unless the process has printed one with the same key. */
export function warnOnce(text: string, key = text): void {
  if (warned.has(key) || warned.size >= maxWarnings) return;
  warned.add(key);
  console.warn(`doozer: ${text}`);
}

/** Reports whether a value is a plain object, as from an object literal. This also holds for one from another context of node:vm. */
export function isPlainObject(value: unknown): boolean {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null;
}

const isSignal = (value: unknown): boolean => typeof (value as AbortSignal | undefined)?.addEventListener === "function";

/**
 * Warns of each option that a call ignores, and of something else in place of the options. An object with a known option can also have
 * members for the program itself, as a `File` or a program's configuration has. Only those that resemble an option cause a warning.
 */
export function warnOfOptions(call: string, options: unknown, known: string[]): void {
  if (options === undefined || options === null) return;
  const takes = () => (known.length > 0 ? `it takes { ${known.join(", ")} }` : "it takes no options there");
  if (typeof options !== "object" || Array.isArray(options) || isSignal(options)) {
    warnOnce(`${call} ignores an argument that is no object of options: ${takes()}`);
    return;
  }
  const given = Object.keys(options).filter((name) => Reflect.get(options, name) !== undefined);
  const isMeant = (name: string) => optionName.test(name) || !given.some((other) => known.includes(other));
  for (const name of given) if (!known.includes(name) && isMeant(name)) warnOnce(`${call} ignores the option ${name}: ${takes()}`);
}

/**
 * Warns if the caller has passed options or a signal as a surplus argument, which the method ignores. Other surplus values cause no
 * warning, such as the index that `Array.map` passes.
 */
export function warnOfSurplus(call: string, surplus: unknown): void {
  if (isPlainObject(surplus) || isSignal(surplus)) warnOfOptions(call, surplus, []);
}

/** Throws unless the option `signal` is absent or a signal. */
export function checkSignal(signal: unknown): void {
  if (signal && !isSignal(signal)) throw new TypeError("signal is an AbortSignal, such as the member signal of an AbortController");
}

/** Returns the signal in the options of a call. Warns of each other option that is not in `known`. */
export function signalIn(call: string, options: unknown, ...known: string[]): AbortSignal | undefined {
  warnOfOptions(call, options, [...known, "signal"]);
  const signal = (options as { signal?: AbortSignal } | undefined)?.signal;
  checkSignal(signal);
  return signal || undefined;
}

/**
 * Like `signalIn`, but ignores a last argument that is neither options nor a signal. So the method can be passed to `Array.map`, which adds
 * an index.
 */
export function signalAfter(call: string, last: unknown): AbortSignal | undefined {
  return isPlainObject(last) || isSignal(last) ? signalIn(call, last) : undefined;
}

/** Throws unless the addresses given to a client are a string or a list of strings. */
export function checkAddresses(urls: unknown): void {
  if (urls !== undefined && urls !== null && [urls].flat().some((url) => typeof url !== "string")) {
    throw new TypeError('the addresses of the nodes come first, and are strings, as in new Client("http://10.0.0.1:8080", { secret })');
  }
}

/** Throws if something else stands in place of a glob. Warns of an empty glob, such as a variable that is not set. */
export function checkGlob(call: string, glob: unknown): void {
  if (glob === "") warnOnce(`${call} takes an empty glob for all files: write "/**" if that is meant`);
  else if (typeof glob !== "string" && !String(glob).startsWith("/")) throw new TypeError(`${call} takes a glob first, which is a string such as "/config/**"`);
  else if (Array.isArray(glob) && glob.length > 1) warnOnce(`${call} takes one glob, so it joins a list into one with commas: make a call for each`);
}

/** Warns of a registration below /services that the callers of its service cannot find. */
export function warnOfInstanceName(service: string, name: string): void {
  if (/^\/services\/?$/.test(service) && !name.includes("/")) {
    warnOnce("an instance in /services belongs to no service: register in a directory such as /services/www");
  } else if (/^\/services\/./.test(service) && name.includes("/")) {
    warnOnce(`the name of an instance of ${service} has a slash, so discover, DNS and templates do not find it there`);
  }
}

/** Warns, once for each mirror, if `path` cannot match the mirror's glob, so that reading it never finds a file. */
export function warnIfOutside(mirror: { readonly glob: string }, path: string): void {
  if (!matchers.has(mirror)) matchers.set(mirror, compileGlob(String(mirror.glob)));
  const matcher = matchers.get(mirror);
  if (!matcher || (matcher.test(path) && !/[*?]|\/$/.test(path))) return;
  matchers.set(mirror, undefined);
  warnOnce(`the mirror of ${mirror.glob} can never have ${path}: get takes the whole path of a file that matches the glob`, `outside ${mirror.glob}`);
}

/**
 * Returns a regular expression that matches all paths of a glob, and possibly more. It ignores the glob from "**" or the second wildcard
 * on, so that it never backtracks much.
 */
function compileGlob(glob: string): RegExp {
  const [start = "", wildcard, next = "", second] = glob.split(/(\*+|\?)/);
  const literal = (text: string) => text.replace(/\W/g, "\\$&");
  if (!wildcard) return new RegExp(`^${literal(start)}$`);
  if (wildcard.length > 1) return new RegExp(`^${literal(start)}`);
  return new RegExp(`^${literal(start)}[^/]*${literal(next)}${second ? "" : "$"}`);
}

/** Throws unless each argument of `commit` is a step. */
export function checkSteps(steps: unknown[]): void {
  if (steps.some(Array.isArray)) throw new TypeError("commit takes each step as an argument: write commit(...steps)");
  const at = steps.findIndex((step) => typeof (step as { op?: unknown } | undefined)?.op !== "string");
  if (at >= 0) throw new TypeError(`argument ${at + 1} of commit is no step, as from check, put, del or lock.check`);
}

/**
 * Warns of a time in milliseconds that is so short that it was probably meant as seconds. The value 50 causes no warning, because 50 ms
 * is a common choice, and 50 s is not.
 */
export function warnOfSeconds(what: string, ms: number | undefined): void {
  if (ms !== undefined && ms > 0 && ms <= mostSeconds && ms !== 50) warnOnce(`${what} is in milliseconds: for ${ms} s, write ${ms * 1000}`, what);
}

/** Warns of a time in seconds that was probably meant as milliseconds: a multiple of 1000 that is no whole number of minutes. */
export function warnOfMilliseconds(what: string, seconds: number | undefined): void {
  if (!seconds || seconds % 1000 !== 0 || seconds % 60 === 0) return;
  warnOnce(`${what} is in seconds, so ${seconds} is ${Math.round(seconds / 60)} minutes: for ${seconds} ms, write ${seconds / 1000}`, what);
}

/** Warns if the timeout of a wait is not a number. Such a wait ends at once. */
export function warnOfTimeout(call: string, timeout: unknown): void {
  if (typeof timeout !== "number" || Number.isNaN(timeout)) warnOnce(`${call} takes a number of milliseconds as its timeout, and no options`);
}

/** Adds the unit to the message of a `Locked` error, if the timeout was so short that it may have been meant as seconds. Returns `why`. */
export function withUnit(why: unknown, timeout: number): unknown {
  if (why instanceof Locked && timeout > 0 && timeout <= mostSeconds) why.message += ` (the timeout was ${timeout} milliseconds)`;
  return why;
}

/**
 * Warns of unknown options in a health check, and of times that were probably meant as seconds. Only a plain object is checked for unknown
 * options, because an instance of a program's class can have any members.
 */
export function warnOfHealthCheck(check: { interval?: number; timeout?: number }): void {
  if (isPlainObject(check)) warnOfOptions("a health check", check, ["run", "interval", "timeout", "failures"]);
  warnOfSeconds("the interval of a health check", check.interval);
  warnOfSeconds("the timeout of a health check", check.timeout);
}
