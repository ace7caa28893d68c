// Decompresses answers on the client's own connections, where these stand in for `fetch`. Unlike `fetch`, it fails at a truncated body.
import type { Incoming } from "./answer.js";
import { importBuiltin } from "./disk.js";

/** The functions of node:zlib, by the value of Content-Encoding. */
const decoders = new Map([["gzip", "createGunzip"], ["x-gzip", "createGunzip"], ["deflate", "createInflate"], ["br", "createBrotliDecompress"]]);

/** Returns an answer with a decompressed body. An answer in no known coding stays as it is. */
export function decodeAnswer(answer: Incoming, method = "GET"): Incoming | Promise<Incoming> {
  const decoder = decoders.get(answer.headers.get("Content-Encoding")?.toLowerCase() ?? "");
  if (!decoder) return answer;
  const hasBody = method.toUpperCase() !== "HEAD" && ![204, 304].includes(answer.status) && answer.headers.get("Content-Length") !== "0";
  return hasBody ? decodeWith(decoder, answer) : { ...answer, isDecoded: true };
}

async function decodeWith(decoder: string, { status, statusText, headers, body }: Incoming): Promise<Incoming> {
  const [zlib, { pipeline }] = await Promise.all(["node:zlib", "node:stream"].map(importBuiltin));
  const reader = body?.getReader();
  async function* compressed(): AsyncGenerator<Uint8Array> {
    let part = await reader?.read();
    if (!part?.value) throw new Error("the compressed answer has ended before its first byte"); // Some versions of zlib accept that.
    for (; part?.value; part = await reader?.read()) yield part.value;
  }
  const parts: AsyncIterator<Uint8Array> = pipeline(compressed, zlib[decoder](), () => undefined)[Symbol.asyncIterator](); // The reader gets the errors.
  return { status, statusText, headers, isDecoded: true, body: { getReader: () => ({ read: () => parts.next() }) } };
}
