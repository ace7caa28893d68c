// What the classes of errors share: words for their codes, and marks by which each build of the package knows the errors of the other.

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

/** Returns the message of an error. The words of its code complete a detail that is empty, or that only names a step. */
export function messageOf(code: string, detail: string): string {
  if (!detail) return words[code] ?? "the request has failed";
  return words[code] && /^step \d+$/.test(detail) ? `${detail}: ${words[code]}` : detail;
}

/** Lets `instanceof` these classes accept their twins. A program can load the package both as an ES module and as CommonJS. */
export function brandClasses(byName: Record<string, unknown>): void {
  for (const [name, given] of Object.entries(byName)) {
    const [kind, brand] = [given as { prototype: object }, Symbol.for(`doozer-client.${name}`)];
    Object.defineProperty(kind.prototype, brand, { value: true });
    Object.defineProperty(kind, Symbol.hasInstance, {
      configurable: true,
      value(this: unknown, value: unknown): boolean {
        // A program's subclass inherits this function, but has no twin.
        return Function.prototype[Symbol.hasInstance].call(this, value) || (this === kind && value !== kind.prototype && brand in Object(value));
      },
    });
  }
}
