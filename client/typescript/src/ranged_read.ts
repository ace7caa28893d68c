// Reads a file's value through a proxy that removes Content-Length. `fetch` hides whether such an answer is complete: it shows neither the
// version of HTTP nor a truncated gzip. So the client asks again with a Range header. That answer has the value's size in Content-Range,
// which proxies leave alone.
import type { Incoming, Part } from "./answer.js";
import { hasHeader, isDecodedByFetch, whyMayBeCut } from "./integrity.js";
import type { Sending } from "./origin.js";

/** This range asks for the last 2 GiB, which covers any value. Unlike "bytes=0-", it is also valid for an empty value. */
const wholeRange = "bytes=-2147483647";

/**
 * Sends a request by `send`, which uses `fetch`. If the answer is a file's value that could be truncated unnoticed, repeats the request
 * with a Range header to learn the value's size.
 */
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

/**
 * Turns the 206 answer to a Range request into an ordinary 200 answer. Reading its body throws at the end, unless the body has exactly
 * `size` bytes.
 */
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
