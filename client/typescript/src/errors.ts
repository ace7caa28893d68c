import { brandClasses, messageOf } from "./error_kinds.js";

/**
 * A request failed. `code` is the error's name in Doozer's protocol, `status` the HTTP status, 0 without an answer. `reason` tells
 * errors with the same code apart, such as "NODE_FULL": see doc/http-reference.md. Most errors have "".
 */
export class DoozerError extends Error {
  constructor(
    readonly detail: string,
    readonly code = "OTHER",
    readonly status = 0,
    readonly reason = "",
  ) {
    super(messageOf(code, detail));
    this.name = Object.keys(byName).find((name) => byName[name] === new.target) ?? new.target.name;
  }
}

/** The file does not exist. */
export class NotFound extends DoozerError {}
/** The file has changed since the revision of the write, or a check has failed. Nothing was written. */
export class Mismatch extends DoozerError {}
/** The node no longer has this revision, or the user's permissions for the watched files have changed. Read the files again. */
export class TooLate extends DoozerError {}
/** The secret is missing or wrong, or does not allow this. */
export class Denied extends DoozerError {
  /** The cluster that has refused the secret, by its id before any recovery, or "" if that is unknown. */
  cluster = "";
}
/** A service has no active instance to pick. */
export class NoInstance extends DoozerError {}
/** Another session has the lock. With the reason "LOCK_HELD", a write was refused because it would take a lock from a running holder. */
export class Locked extends DoozerError {}
/** No node could do it in time. Nothing was written. With the reason "OLD_NODES", the request needs a node of a newer release. */
export class Unavailable extends DoozerError {}
/** The files of a mirror are from its saved copy. `time` is when a node last confirmed them, and `cause` why none does so now. */
export class OldCopy extends Unavailable {
  constructor(
    path: string,
    readonly time: Date,
    override readonly cause: Error,
  ) {
    const age = Math.max(0, Math.round((Date.now() - time.getTime()) / 1000));
    super(`the files are from the saved copy ${path}, which is ${age} s old (${time.toISOString()}): ${cause.message}`);
  }
}
/** The files of a mirror at the revision `rev` did not pass its check, which has thrown `cause`. */
export class Rejected extends DoozerError {
  constructor(
    readonly rev: number,
    override readonly cause: unknown,
    more = "",
  ) {
    super(`the files of revision ${rev} did not pass the check: ${String(cause)}${more}`);
  }
}
/** The write may have happened, or not. */
export class OutcomeUnknown extends DoozerError {}
/** The session has ended, and the cluster deletes its files and locks. */
export class SessionLost extends DoozerError {}

/** A minifier renames classes, but keeps these keys. */
const byName: Record<string, unknown> = { DoozerError, NotFound, NoInstance, Mismatch, TooLate, Denied, Locked, Unavailable, OldCopy, Rejected, OutcomeUnknown, SessionLost };
brandClasses(byName);

const byStatus = new Map<number, typeof DoozerError>([
  [401, Denied],
  [403, Denied],
  [404, NotFound],
  [410, TooLate],
  [412, Mismatch],
  [423, Locked],
  [503, Unavailable],
  [504, OutcomeUnknown],
]);

/** Returns the error for an answer of a node. */
export function errorOf(status: number, code: string, detail: string, reason?: string): DoozerError {
  if (reason === "OLD_NODES") return new Unavailable(detail, code, status, reason);
  const kind = code === "UNKNOWN_VERB" ? DoozerError : byStatus.get(status); // not a missing file, but a missing endpoint
  return new (kind ?? DoozerError)(detail, code, status, reason);
}
