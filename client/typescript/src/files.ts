// What reads return.

/** A file with its value and revision. */
export interface File {
  path: string;
  value: Uint8Array;
  /** The value as text, without a byte order mark. Line ends stay: most editors, and `echo`, add one at the end. */
  text: string;
  rev: number;
  /** The lifetime in seconds, if the file has one. Only `Client.get` sets it. */
  lifetime?: number;
  /** With `lifetime`: the file stays at least so many seconds. */
  timeLeft?: number;
}

/** Files, as they were at a revision of the whole store. */
export interface Walk {
  files: File[];
  rev: number;
}

/** An entry of a directory: a file, or another directory. */
export interface Entry {
  name: string;
  isDir: boolean;
  rev: number;
}
