// Decompresses answers on the client's own connections, where these stand in for `fetch`. Unlike `fetch`, it fails at a truncated body.
import type { Incoming } from "./answer.js";
import { importBuiltin } from "./disk.js";

/** The functions of node:zlib, by the value of Content-Encoding. */
const decoders = new Map([["gzip", "createGunzip"], ["x-gzip", "createGunzip"], ["deflate", "createInflate"], ["br", "createBrotliDecompress"]]);

/** Returns an answer with a decompressed body. An answer in no known coding stays as it is. */
export function decodeAnswer(answer: Incoming): Incoming | Promise<Incoming> {
  const decoder = decoders.get(answer.headers.get("Content-Encoding")?.toLowerCase() ?? "");
  return decoder ? decodeWith(decoder, answer) : answer;
}

async function decodeWith(decoder: string, { status, statusText, headers, body }: Incoming): Promise<Incoming> {
  const [zlib, { pipeline }] = await Promise.all(["node:zlib", "node:stream"].map(importBuiltin));
  const reader = body?.getReader();
  async function* compressed(): AsyncGenerator<Uint8Array> {
    for (let part = await reader?.read(); part?.value; part = await reader?.read()) yield part.value;
  }
  const parts: AsyncIterator<Uint8Array> = pipeline(compressed, zlib[decoder](), () => undefined)[Symbol.asyncIterator](); // The reader gets the errors.
  return { status, statusText, headers, isDecoded: true, body: { getReader: () => ({ read: () => parts.next() }) } };
}
