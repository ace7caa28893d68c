// Checks that a successful answer is complete, and that no proxy has changed it. The rules hold for all transports, and
// client/testdata/http.json tests them.
import { type Incoming, NoAnswer } from "./answer.js";

const changed = [203, 206, 226]; // the statuses that mark a body as transformed by a proxy, as partial, or as a delta
const decodedByFetch = /^(?:x-gzip|gzip|deflate|br)$/;

/** The parts of a request that the checks of its answer depend on. */
interface Asked {
  method?: string;
  path: string;
  headers?: Record<string, string>;
}

/** Returns whether `headers` has the header `name`, in any case. `name` must be in lower case. */
export const hasHeader = (headers: Asked["headers"], name: string): boolean => headers !== undefined && Object.keys(headers).some((given) => given.toLowerCase() === name);

/**
 * Reports whether the client runs in a browser, which chooses the compression itself and hides how an answer ends. The global `process`
 * alone proves nothing, because a page may have one from a shim or from Electron.
 */
const isBrowser = (): boolean => "document" in globalThis || !(globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node;

const codingOf = (headers: Incoming["headers"]): string => headers.get("Content-Encoding")?.toLowerCase() || "identity";

/** Reports whether `fetch` has already decompressed the body of an answer. */
export const isDecodedByFetch = (answer: Incoming): boolean => "json" in answer && (isBrowser() || decodedByFetch.test(codingOf(answer.headers)));

/** Throws `NoAnswer` if the status or the headers show that a proxy has changed the body, unless the request has asked for that change. */
export function checkUnchanged({ headers }: Asked, answer: Incoming): void {
  const coding = codingOf(answer.headers);
  const isPlain = coding === "identity" || answer.isDecoded || isDecodedByFetch(answer);
  if (!isPlain && !hasHeader(headers, "accept-encoding")) {
    throw new NoAnswer(`the answer has the Content-Encoding ${coding}, which the client has not asked for`);
  }
  if (changed.includes(answer.status) && !(answer.status === 206 && hasHeader(headers, "range"))) {
    throw new NoAnswer(`the status ${answer.status} says that the answer is changed or partial`);
  }
}

/**
 * Throws `NoAnswer` unless the status and the headers ensure that a truncated body would be noticed. A JSON body needs no such check, since
 * truncated JSON does not parse.
 */
export function checkWhole({ method = "GET", path, headers: asked }: Asked, answer: Incoming): void {
  const { status, headers, isDecoded } = answer;
  if ((status === 204 || status === 205) && path.startsWith("/v1/files")) throw new NoAnswer(`the status ${status} in place of a value`);
  const coding = headers.get("Transfer-Encoding")?.toLowerCase();
  if (coding && coding !== "chunked") throw new NoAnswer("the answer has an invalid Transfer-Encoding");
  if (status === 204 || method.toUpperCase() === "HEAD") return;
  if (isDecoded) return; // The client's own decompression fails if the body is truncated.
  const doubt = whyMayBeCut(answer, hasHeader(asked, "accept-encoding"));
  if (doubt) throw new NoAnswer(doubt);
}

/**
 * Returns why a truncation of the body would go unnoticed, or undefined if it would be noticed. `wantsCoding` means that the caller has
 * asked for compression.
 */
export function whyMayBeCut({ headers, takeAll }: Incoming, wantsCoding: boolean): string | undefined {
  if (headers.has("Content-Length")) return undefined;
  if (codingOf(headers) !== "identity" && !isBrowser() && !wantsCoding) {
    // `fetch` decompresses a truncated body without reporting an error.
    return `the answer has the Content-Encoding ${codingOf(headers)} and no length, so it may be cut`;
  }
  if (headers.get("Transfer-Encoding")) return undefined;

  // Without a length, an HTTP/1.1 body ends with its connection, so a truncation goes unnoticed. Answers from mocks and over HTTP/2 are
  // safe without a length, but `fetch` does not say which kind an answer is. Nodes always send a length, so a node's answer without one has
  // passed a proxy that removed it.
  const isOfNode = headers.has("Doozer-Node");
  const isOfConnection = takeAll || headers.get("Connection")?.toLowerCase().includes("close") || (isOfNode && !isBrowser());
  return isOfConnection ? "the answer has no length, so it may be cut" : undefined;
}
