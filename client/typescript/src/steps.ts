// The steps of transactions.
import { encodeToSend, type Value } from "./values.js";

/**
 * A step of a transaction. The functions `check`, `put`, `putPersistent` and `del` build the common steps. The other operations compare a
 * file, or compare or delete a range of files in a directory.
 */
export interface Step {
  op: "check" | "set" | "set-persistent" | "del" | "compare" | "compare-range" | "del-range";
  path: string;
  /** The revision or number to compare with. It is 0 in a step that compares a value. */
  rev: number;
  /** The value to set, or to compare with, in base64. */
  base64?: string;
  /** The property that a comparison tests. "files" is the number of files in a range. */
  of?: "rev" | "created" | "writes" | "value" | "files";
  is?: "<" | "<=" | "=" | ">=" | ">" | "!=";
  /** Negates a comparison: the step passes only if the comparison is false. */
  not?: boolean;
  /** For a step on a range: the name in the directory at which the range begins, inclusive. */
  from?: string;
  /** For a step on a range: the name in the directory at which the range ends, exclusive. */
  to?: string;
}

const any = -1; // As the revision of a step, this value accepts any revision of the file.

/** Returns a step that requires a file to have the revision `rev`. With 0, the file must not exist. With -1, it must exist. */
export const check = (path: string, rev: number): Step => ({ op: "check", path, rev });

/**
 * Returns a step that sets a file. If `rev` is given, the transaction fails if the file was written or deleted after that revision. A file
 * that belongs to a session or has a lifetime keeps that.
 */
export const put = (path: string, value: Value, rev = any): Step => ({ op: "set", path, rev, base64: encodeToSend(value).toBase64() });

/** Returns a step that sets a file as `put` does, and also detaches it from its session or lifetime, so that it no longer expires. */
export const putPersistent = (path: string, value: Value, rev = any): Step => ({ ...put(path, value, rev), op: "set-persistent" });

/** Returns a step that deletes a file. `rev` works as in `put`. Without it, a missing file is no error. */
export const del = (path: string, rev = any): Step => ({ op: "del", path, rev });
