// Helpers for the error classes: a readable message for each error code, and support for `instanceof` across the package's ES module and
// CommonJS builds.

const words: Record<string, string> = {
  BAD_PATH: "bad path",
  ISDIR: "the path is a directory",
  MISSING_ARG: "an argument is missing",
  NOENT: "no such file",
  NOTDIR: "a part of the path is a file",
  RANGE: "out of range",
  READONLY: "read-only",
  REV_MISMATCH: "the file has another revision",
  TOO_LATE: "the node no longer has this revision",
  UNKNOWN_VERB: "the node does not know this request",
};

/**
 * Returns the message of an error. If the node's `detail` is empty, or only names a step of a transaction, the description of the error's
 * code is added.
 */
export function messageOf(code: string, detail: string): string {
  if (!detail) return words[code] ?? "the request has failed";
  return words[code] && /^step \d+$/.test(detail) ? `${detail}: ${words[code]}` : detail;
}

/**
 * Makes `instanceof` with each of these classes also accept instances of the same class from the package's other build. A program can load
 * the package both as an ES module and as CommonJS, and then has each class twice.
 */
export function brandClasses(byName: Record<string, unknown>): void {
  for (const [name, given] of Object.entries(byName)) {
    const [kind, brand] = [given as { prototype: object }, Symbol.for(`doozer-client.${name}`)];
    Object.defineProperty(kind.prototype, brand, { value: true });
    Object.defineProperty(kind, Symbol.hasInstance, {
      configurable: true,
      value(this: unknown, value: unknown): boolean {
        // A program's subclass inherits this function. `this === kind` keeps it from accepting all instances of its base class.
        return Function.prototype[Symbol.hasInstance].call(this, value) || (this === kind && value !== kind.prototype && brand in Object(value));
      },
    });
  }
}
