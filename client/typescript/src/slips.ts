// Reports mistakes in the arguments of calls, above all from plain JavaScript. A check refuses a wrong type or an impossible value, and never
// guesses what a valid value means. No message quotes the value of an option.
import { errorOf, Locked } from "./errors.js";

const maxWarnings = 1000; // the most different warnings that a process prints; further ones are dropped

/** The members of a `File` besides `rev`. A file can serve as the options `{ rev }`. */
const fileMembers = ["path", "value", "text", "lifetime", "timeLeft"];

const warned = new Set<string>();

/** Prints a warning, unless the process has printed it before. */
export function warnOnce(text: string): void {
  if (warned.has(text) || warned.size >= maxWarnings) return;
  warned.add(text);
  console.warn(`doozer: ${text}`);
}

/** Reports whether a value is a plain object, as from an object literal. This also holds for one from another context of node:vm. */
export function isPlainObject(value: unknown): boolean {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null;
}

const isSignal = (value: unknown): boolean => typeof (value as AbortSignal | undefined)?.addEventListener === "function";

/** Throws for an option that a call does not know, and for something else in place of the options. */
export function checkOptionNames(call: string, options: unknown, known: string[]): void {
  if (options === undefined || options === null) return;
  const takes = () => (known.length > 0 ? `it takes { ${known.join(", ")} }` : "it takes no options there");
  if (typeof options !== "object" || Array.isArray(options) || isSignal(options)) {
    throw new TypeError(`${call} has an argument that is no object of options: ${takes()}`);
  }
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    const isFile = known.includes("rev") && "rev" in options && "path" in options;
    if (!isFile || !fileMembers.includes(name)) throw new TypeError(`${call} has no option ${name}: ${takes()}`);
  }
}

/** Throws if the caller has passed options or a signal as a surplus argument. Other values pass, such as the index of `Array.map`. */
export function checkSurplus(call: string, surplus: unknown): void {
  if (isPlainObject(surplus) || isSignal(surplus)) checkOptionNames(call, surplus, []);
}

/** Throws unless the option `signal` is absent or a signal. */
export function checkSignal(signal: unknown): void {
  if (signal && !isSignal(signal)) throw new TypeError("signal is an AbortSignal, such as the member signal of an AbortController");
}

/** Throws unless the option `now` is absent or a boolean. The text "false" would let two holders of a lock run. */
export function checkNow(now: unknown): void {
  if (now !== undefined && typeof now !== "boolean") throw new TypeError("now is true or false");
}

/** Returns the signal in the options of a call. Throws for each other option that is not in `known`. */
export function signalIn(call: string, options: unknown, ...known: string[]): AbortSignal | undefined {
  checkOptionNames(call, options, [...known, "signal"]);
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

/** Throws if something else stands in place of a glob. A node would take an empty one, such as a variable that is not set, for all files. */
export function checkGlob(call: string, glob: unknown): void {
  if (glob === "") throw errorOf(400, "BAD_PATH", 'the glob is empty: all files are "/**"');
  if (Array.isArray(glob) && glob.length > 1) throw new TypeError(`${call} takes one glob, and no list: make a call for each`);
  if (typeof glob !== "string" && !String(glob).startsWith("/")) throw new TypeError(`${call} takes a glob first, which is a string such as "/config/**"`);
}

/** Throws for a registration below /services that the callers of its service could not find. */
export function checkInstanceName(service: string, name: string): void {
  if (/^\/services\/?$/.test(service) && !name.includes("/")) {
    throw errorOf(400, "BAD_PATH", "an instance in /services belongs to no service: register in a directory such as /services/www");
  }
  if (/^\/services\/./.test(service) && name.includes("/")) {
    throw errorOf(400, "BAD_PATH", `the name of an instance of ${service} has a slash, so discover, DNS and templates would not find it there`);
  }
}

/** Returns a function that throws if a path cannot match a mirror's glob. Otherwise the program would take its file for missing. */
export function newPathCheck(glob: string): (path: string) => void {
  const matches = compileGlob(String(glob));
  return (path) => {
    if (matches(path) && !/[*?]|\/$/.test(path)) return;
    throw errorOf(400, "BAD_PATH", `the mirror of ${glob} can never have ${path}: get takes the whole path of a file that matches the glob`);
  };
}

/**
 * Returns a function that reports whether a glob matches a path. A path without wildcards also stands for the files below it. A regular
 * expression could backtrack for minutes if the glob has many stars.
 */
function compileGlob(glob: string): (path: string) => boolean {
  if (!/[*?]/.test(glob)) return (path) => `${path}/`.startsWith(glob.replace(/\/?$/, "/"));
  const parts = glob.match(/\*+|./gsu) ?? [];
  return (path) => {
    const chars = [...path];
    let ends = new Set([0]); // the lengths of the prefixes that the parts so far match. A loop over a set also visits the added members
    for (const part of parts) {
      const next = part.startsWith("*") ? ends : new Set<number>();
      for (const end of ends) {
        const char = chars[end];
        if (char !== undefined && (char === part || part.startsWith("**") || (char !== "/" && (part === "*" || part === "?")))) next.add(end + 1);
      }
      ends = next;
    }
    return ends.has(chars.length);
  };
}

/** Throws unless each argument of `commit` is a step. */
export function checkSteps(steps: unknown[]): void {
  if (steps.some(Array.isArray)) throw new TypeError("commit takes each step as an argument: write commit(...steps)");
  const at = steps.findIndex((step) => typeof (step as { op?: unknown } | undefined)?.op !== "string");
  if (at >= 0) throw new TypeError(`argument ${at + 1} of commit is no step, as from check, put, del or lock.check`);
}

/** Throws unless the timeout of a wait is a number. */
export function checkTimeout(call: string, timeout: unknown): void {
  if (typeof timeout !== "number" || Number.isNaN(timeout)) throw new TypeError(`${call} takes a number of milliseconds as its timeout, and no options`);
}

/** Adds the timeout with its unit to the message of a `Locked` error. Returns `why`. */
export function withUnit(why: unknown, timeout: number): unknown {
  if (why instanceof Locked && timeout > 0 && timeout < Infinity) why.message += ` (the timeout was ${timeout} milliseconds)`;
  return why;
}
