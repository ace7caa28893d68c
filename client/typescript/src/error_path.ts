// Adds the path of a file to the message of an error, and the user to that of a denial, since nodes leave them out. The error's `detail`
// stays as the node sent it, because programs may parse it.
import { Denied, type DoozerError } from "./errors.js";
import { userIn } from "./values.js";

const pathCodes = ["BAD_PATH", "ISDIR", "NOTDIR", "REV_MISMATCH"];
/** Matches the secrets that "doozer user" generates. In any other secret, the text before a colon may be a part of the cluster's secret. */
const generatedSecret = /^[^:]+:[A-Z2-7]{26,}$/;

/** The parts of a request that name files: the path and the query of its URL, and the body of a transaction. */
interface Sent {
  path: string;
  query?: Record<string, unknown>;
  body?: Uint8Array | string;
}

/** Returns the path that an error is about, if the request has one. A denied transaction is about its first few paths. */
function pathOf(error: DoozerError, { path, query, body }: Sent): unknown {
  try {
    const step = /^step (\d+)/.exec(error.detail)?.[1];
    if (step && typeof body === "string") return JSON.parse(body).steps[Number(step) - 1].path;
    const file = decodeURIComponent(/^\/v1\/(?:files|locks|elections)(.*)/.exec(path)?.[1] ?? "");
    if (!(error instanceof Denied)) return pathCodes.includes(error.code) && file;
    if (path !== "/v1/txn") return file || query?.glob;
    const paths = [...new Set<string>(JSON.parse(String(body)).steps.map((each: { path: string }) => each.path))];
    return paths.slice(0, 5).join(", ") + (paths.length > 5 ? ", ..." : "");
  } catch {
    return undefined; // The URL or the body is malformed, which is possible with `Client.ask`.
  }
}

/** Returns the message of a denial for a client with this secret, or with none. */
function explainDenial({ message, status }: Denied, secret: string): string {
  const user = status === 403 || generatedSecret.test(secret) ? userIn(secret) : "";
  if (status === 403) return user ? `${message.replace(/; the rules of the user.*/, "")}; the rules of the user ${user} do not allow this` : message;
  if (!message.includes("a secret of the cluster")) return message; // The node knows the secret, and says what it allows.
  if (!secret) return "permission denied; the client has no secret, and this needs a login";
  return `permission denied; the secret ${user ? `of the user ${user}` : "of this client"} is wrong, or has been removed`;
}

/** Replaces the message of an error, and returns the same error. */
function withMessage(error: DoozerError, message: string): DoozerError {
  // Node.js prints the stack, not the message, for an uncaught error.
  if (error.stack) error.stack = error.stack.replace(error.message, () => message);
  error.message = message;
  return error;
}

/** Appends the path that an error is about to its message, unless the message has it already. Returns the same error. */
export function withPath(error: DoozerError, sent: Sent): DoozerError {
  const path = pathOf(error, sent);
  return typeof path !== "string" || error.message.includes(path) ? error : withMessage(error, `${error.message} (${path})`);
}

/** Lets the message of a denial say to whom it applies. `secret` is the client's secret, or "". Returns the same error. */
export function withUser(error: DoozerError, secret: string): DoozerError {
  return error instanceof Denied && error.reason === "PERMISSION_DENIED" ? withMessage(error, explainDenial(error, secret)) : error;
}
