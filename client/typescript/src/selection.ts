import { apiLevel, levelOfGlob } from "./api_level.js";

/** The files that a walk or a watch asks for. */
export interface Selection {
  /** A glob, or a path, which stands for itself and all files below it. */
  readonly glob: string;
  /** A path without wildcards is that of a file, so it means the same at older nodes. */
  readonly isOneFile?: boolean;
  /** The node adds the fields of an instance to each file. */
  readonly instances?: boolean;
}

/** Returns the query parameters that select files. */
export function queryOf({ glob, isOneFile, instances }: Selection): { glob: string; api: number | undefined; instances?: number } {
  return instances ? { glob, api: apiLevel, instances: 1 } : { glob, api: isOneFile ? undefined : levelOfGlob(glob) };
}
