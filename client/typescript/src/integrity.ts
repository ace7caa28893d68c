// Whether a successful answer is whole, and as the node sent it. The rules hold for all transports, and testdata/http.json tests them.
import { type Incoming, NoAnswer } from "./answer.js";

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

/** Reports whether `fetch` has removed the Content-Encoding from the body of an answer. */
export const isDecodedByFetch = (answer: Incoming): boolean => "json" in answer && (isBrowser() || decodedByFetch.test(codingOf(answer.headers)));

/** Throws `NoAnswer` if the head shows that a proxy has changed the body, unless the caller has asked for that. */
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

/** Throws `NoAnswer` unless the head shows that a body is whole. JSON needs no such check, since it shows its own end. */
export function checkWhole({ method = "GET", path, headers: asked }: Asked, answer: Incoming): void {
  const { status, headers, isDecoded } = answer;
  if ((status === 204 || status === 205) && path.startsWith("/v1/files")) throw new NoAnswer(`the status ${status} in place of a value`);
  const coding = headers.get("Transfer-Encoding")?.toLowerCase();
  if (coding && coding !== "chunked") throw new NoAnswer("the answer has an invalid Transfer-Encoding");
  if (status === 204 || method.toUpperCase() === "HEAD") return;
  if (isDecoded) return; // The decoder has seen the end of the compressed data.
  const doubt = whyMayBeCut(answer, hasHeader(asked, "accept-encoding"));
  if (doubt) throw new NoAnswer(doubt);
}

/** Returns why a cut in the body would go unnoticed, or undefined. `wantsCoding` means that the caller has asked for a coding. */
export function whyMayBeCut({ headers, takeAll }: Incoming, wantsCoding: boolean): string | undefined {
  if (headers.has("Content-Length")) return undefined;
  if (codingOf(headers) !== "identity" && !isBrowser() && !wantsCoding) {
    return `the answer has the Content-Encoding ${codingOf(headers)} and no length, so it may be cut`; // `fetch` decodes a prefix without an error
  }
  if (headers.get("Transfer-Encoding")) return undefined;

  // Mocks and HTTP/2 need no length, and the other transports do not say whether an answer is from these. Nodes always send one.
  const isOfNode = headers.has("Doozer-Node") || headers.has("Doozer-Stamp"); // older nodes send only the stamp
  const isOfConnection = takeAll || headers.get("Connection")?.toLowerCase().includes("close") || (isOfNode && !isBrowser());
  return isOfConnection ? "the answer has no length, so it may be cut" : undefined;
}
