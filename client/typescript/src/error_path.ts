// Adds the path to the message of an error. Nodes leave it out, and programs may parse the `detail` that they send.
import type { DoozerError } from "./errors.js";

const pathCodes = ["BAD_PATH", "ISDIR", "NOTDIR", "REV_MISMATCH"];

/** The parts of a request that have its paths. */
interface Sent {
  path: string;
  body?: Uint8Array | string;
}

/** Returns the path that an error is about, if the request has one. */
function pathOf({ code, detail }: DoozerError, { path, body }: Sent): unknown {
  try {
    const step = /^step (\d+)/.exec(detail)?.[1];
    if (step && typeof body === "string") return JSON.parse(body).steps[Number(step) - 1].path;
    return pathCodes.includes(code) && decodeURIComponent(/^\/v1\/(?:files|locks|elections)(.*)/.exec(path)?.[1] ?? "");
  } catch {
    return undefined; // a program can send any request
  }
}

/** Returns the error of a request, with the path at the end of its message. */
export function withPath(error: DoozerError, sent: Sent): DoozerError {
  const [path, before] = [pathOf(error, sent), error.message];
  if (typeof path !== "string" || before.includes(path)) return error;
  error.message += ` (${path})`;
  if (error.stack) error.stack = error.stack.replace(before, () => error.message); // Node.js prints that for an uncaught error
  return error;
}
