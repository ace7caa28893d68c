// Whether a successful answer is whole, and as the node sent it. The rules hold for all transports, and testdata/http.json tests them.
import type { Incoming } from "./answer.js";
import { NoAnswer } from "./exchange.js";

const changed = [203, 206, 226]; // the body is transformed, a part, or a difference
const decodedByFetch = /^(?:x-gzip|gzip|deflate|br)$/;

/** What the rules need of a request. */
interface Asked {
  method?: string;
  path: string;
  headers?: Record<string, string>;
}

/** Returns whether there is a header with a name, which is in lower case. */
export const hasHeader = (headers: Asked["headers"], name: string): boolean => headers !== undefined && Object.keys(headers).some((given) => given.toLowerCase() === name);

/** A browser chooses the codings by itself, and hides how an answer ends. A page may have a `process`, from a shim or from Electron. */
const isBrowser = (): boolean => "document" in globalThis || !(globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node;

const codingOf = (headers: Incoming["headers"]): string => headers.get("Content-Encoding")?.toLowerCase() || "identity";

/** Throws `NoAnswer` if the head shows that a proxy has changed the body, unless the caller has asked for that. */
export function checkUnchanged({ headers }: Asked, answer: Incoming): void {
  const coding = codingOf(answer.headers);
  const isPlain = coding === "identity" || answer.isDecoded || ("json" in answer && (isBrowser() || decodedByFetch.test(coding)));
  if (!isPlain && !hasHeader(headers, "accept-encoding")) {
    throw new NoAnswer(`the answer has the Content-Encoding ${coding}, which the client has not asked for`);
  }
  if (changed.includes(answer.status) && !(answer.status === 206 && hasHeader(headers, "range"))) {
    throw new NoAnswer(`the status ${answer.status} says that the answer is changed or partial`);
  }
}

/** Throws `NoAnswer` unless the head shows that a body is whole. JSON needs no such check, since it shows its own end. */
export function checkWhole({ method = "GET", path, headers: asked }: Asked, { status, headers, takeAll, isDecoded }: Incoming, parts: Uint8Array[]): void {
  if ((status === 204 || status === 205) && path.startsWith("/v1/files")) throw new NoAnswer(`the status ${status} in place of a value`);
  const coding = headers.get("Transfer-Encoding")?.toLowerCase();
  if (coding && coding !== "chunked") throw new NoAnswer("the answer has an invalid Transfer-Encoding");
  if (headers.has("Content-Length") || status === 204 || method.toUpperCase() === "HEAD") return;
  if (isDecoded && parts.length > 0) return; // The decoder has seen the end of the compressed data, unless there was no data at all.
  if (codingOf(headers) !== "identity" && !isBrowser() && !hasHeader(asked, "accept-encoding")) {
    throw new NoAnswer(`the answer has the Content-Encoding ${codingOf(headers)} and no length, so it may be cut`); // `fetch` decodes a prefix without an error
  }
  if (coding) return;

  // Mocks and HTTP/2 need no length, and the other transports do not say whether an answer is from these. Nodes always send one.
  const isOfNode = headers.has("Doozer-Node") || headers.has("Doozer-Stamp"); // older nodes send only the stamp
  const isOfConnection = takeAll || headers.get("Connection")?.toLowerCase().includes("close") || (isOfNode && !isBrowser());
  if (isOfConnection) throw new NoAnswer("the answer has no length, so it may be cut");
}
