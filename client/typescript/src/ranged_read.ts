// Reads a value whose length a proxy has removed. `fetch` hides whether such an answer is whole: it shows neither the version of HTTP
// nor a truncated gzip. The answer to a range has the size of the value in Content-Range, which proxies leave alone.
import type { Incoming, Part } from "./answer.js";
import { hasHeader, isDecodedByFetch, whyMayBeCut } from "./integrity.js";
import type { Sending } from "./origin.js";

const wholeRange = "bytes=-2147483647"; // This suffix is longer than any value. Unlike "0-", it also covers an empty value.

/** Sends a request with `fetch`. If the answer is a value that may be cut, asks again for the value with its size. */
export async function fetchWithLength(target: string, init: Sending, send: (init: Sending) => Promise<Incoming>): Promise<Incoming> {
  const first = await send(init);
  const isRead = init.method === "GET" && target.startsWith("/v1/files") && !init.isStream && !hasHeader(init.headers, "range");
  const isValue = isRead && first.status === 200 && "json" in first && !first.headers.get("Content-Type")?.startsWith("application/json");
  if (!isValue || !whyMayBeCut(first, init.headers?.["Accept-Encoding"] !== "identity")) return first;

  await (first as Response).body?.cancel();
  const second = await send({ ...init, headers: { ...init.headers, Range: wholeRange } });
  const size = /^bytes 0-.*\/(\d+)$/.exec(second.headers.get("Content-Range") ?? "")?.[1];
  return second.status === 206 && size ? asWholeValue(second, Number(size)) : second;
}

/** Turns the answer to a range into an ordinary answer. Its body fails at the end, unless it has exactly `size` bytes. */
function asWholeValue(answer: Incoming, size: number): Incoming {
  const reader = answer.body?.getReader();
  let received = 0;
  const read = async (): Promise<Part> => {
    const part = (await reader?.read()) ?? {};
    received += part.value?.length ?? 0;
    if (!part.value && received !== size) throw new Error(`the answer has ${received} bytes, but the value has ${size}`);
    return part;
  };
  const headers = new Headers([...answer.headers]);
  headers.set("Content-Length", String(size));
  headers.delete("Content-Range");
  if (isDecodedByFetch(answer)) headers.delete("Content-Encoding");
  return { status: 200, statusText: "OK", headers, body: { getReader: () => ({ read }) } };
}
