// Adds the path of a file to the message of an error, since nodes leave it out. The error's `detail` stays as the node sent it, because
// programs may parse it.
import type { DoozerError } from "./errors.js";

const pathCodes = ["BAD_PATH", "ISDIR", "NOTDIR", "REV_MISMATCH"];

/** The parts of a request that name files: the path of its URL, and the body of a transaction. */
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
    return undefined; // The URL or the body is malformed, which is possible with `Client.ask`.
  }
}

/** Appends the path that an error is about to its message, unless the message has it already. Returns the same error. */
export function withPath(error: DoozerError, sent: Sent): DoozerError {
  const [path, before] = [pathOf(error, sent), error.message];
  if (typeof path !== "string" || before.includes(path)) return error;
  error.message += ` (${path})`;
  // Node.js prints the stack, not the message, for an uncaught error.
  if (error.stack) error.stack = error.stack.replace(before, () => error.message);
  return error;
}
