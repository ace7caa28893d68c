// Decompresses answers on the client's own connections, as `fetch` would. Unlike `fetch`, it fails if the compressed body is truncated.
import type { Incoming } from "./answer.js";
import { importBuiltin } from "./disk.js";

/** The functions of node:zlib, by the value of Content-Encoding. */
const decoders = new Map([["gzip", "createGunzip"], ["x-gzip", "createGunzip"], ["deflate", "createInflate"], ["br", "createBrotliDecompress"]]);

/** Returns the answer with a decompressed body. An answer without a known Content-Encoding is returned unchanged. */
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
    // Some versions of zlib would accept an empty input as complete.
    if (!part?.value) throw new Error("the compressed answer has ended before its first byte");
    for (; part?.value; part = await reader?.read()) yield part.value;
  }
  // The callback of `pipeline` ignores errors, because the iterator also throws them to the reader of the body.
  const parts: AsyncIterator<Uint8Array> = pipeline(compressed, zlib[decoder](), () => undefined)[Symbol.asyncIterator]();
  return { status, statusText, headers, isDecoded: true, body: { getReader: () => ({ read: () => parts.next() }) } };
}
