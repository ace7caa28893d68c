// The steps of transactions.
import { encodeToSend, toBase64, type Value } from "./values.js";

/** A step of a transaction: see `check`, `put`, `putPersistent` and `del`. The other steps compare files, and compare or delete ranges of files. */
export interface Step {
  op: "check" | "set" | "set-persistent" | "del" | "compare" | "compare-range" | "del-range";
  path: string;
  /** The revision or number to compare with. 0 to compare with a value. */
  rev: number;
  /** The value of a set, or to compare with. */
  base64?: string;
  /** What to compare: `files` is the number of files in a range. */
  of?: "rev" | "created" | "writes" | "value" | "files";
  is?: "<" | "<=" | "=" | ">=" | ">" | "!=";
  /** The comparison has to fail. */
  not?: boolean;
  /** Of a range: the first name in the directory. */
  from?: string;
  /** Of a range: the first name after it. */
  to?: string;
}

const any = -1; // any revision of a file

/** Requires this revision of a file. 0: the file does not exist. -1: it exists. */
export const check = (path: string, rev: number): Step => ({ op: "check", path, rev });

/** Sets a file that is not newer than `rev`. The file keeps its session or its lifetime. */
export const put = (path: string, value: Value, rev = any): Step => ({ op: "set", path, rev, base64: toBase64(encodeToSend(value)) });

/** Sets a file as `put` does. Afterwards neither a session nor a lifetime deletes it. */
export const putPersistent = (path: string, value: Value, rev = any): Step => ({ ...put(path, value, rev), op: "set-persistent" });

/** Deletes a file that is not newer than `rev`. */
export const del = (path: string, rev = any): Step => ({ op: "del", path, rev });
