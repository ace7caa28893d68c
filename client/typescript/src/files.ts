// The results of the calls that read files.

/** A file with its value and revision. */
export interface File {
  path: string;
  value: Uint8Array;
  /** The value as text, without a byte order mark. Line breaks are kept, including the one that most editors and `echo` add at the end. */
  text: string;
  rev: number;
  /** The lifetime in seconds, if the file has one. Only `Client.get` sets it. */
  lifetime?: number;
  /** The file will exist for at least this many more seconds. This is set only together with `lifetime`. */
  timeLeft?: number;
}

/** The files that match a glob, as they were at the revision `rev` of the whole store. */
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
