// Marks the requests that rely on the rules of release 1.12.0. An older node refuses the mark, so it cannot give a wrong result.
import { DoozerError, Unavailable } from "./errors.js";

/** The value of the query parameter `api`. Requests that mean the same at older nodes are sent without it. */
export const apiLevel = 2;

/** An older node names one of the parameters that it does not know. */
const unknownParameter = /^unknown parameter "(?:api|instances|now|since)"/;

/** Returns the parameter `api` for a glob. Older nodes take a path without wildcards for one file, unless it is a directory at the time. */
export const levelOfGlob = (glob: string): number | undefined => (/[*?]/.test(glob) ? undefined : apiLevel);

/** Reports whether a request has failed because the nodes are too old for it. Nothing was written. */
export const isOldNodes = (why: unknown): why is DoozerError & { reason: "OLD_NODES" } => why instanceof DoozerError && why.reason === "OLD_NODES";

/** Returns an error with the reason OLD_NODES if the node at `url` has refused a request for its own age, and otherwise `error`. */
export function explainOldNode(error: DoozerError, url: string, { path, query }: { path: string; query?: Record<string, unknown> }): DoozerError {
  if (query?.api === undefined) return error;
  const lacksRoute = error.code === "UNKNOWN_VERB" && path.startsWith("/v1/instances");
  if (!lacksRoute && !(error.status === 400 && unknownParameter.test(error.detail))) return error;
  return new Unavailable(`${url} runs a release before 1.12.0: upgrade the nodes first, and then the libraries`, "OTHER", 501, "OLD_NODES");
}
