// The parts of a `Response` that the client uses. In Node.js, creating a real `Response` costs more CPU than the request, so the client
// creates one only where it returns the answer to the program.
import { decode } from "./values.js";

/** No usable answer came from a node: there was none in time, or a proxy has sent its own answer or a changed one. */
export class NoAnswer extends Error {}

/** The headers of an answer. Their names are case-insensitive. */
export interface Fields extends Iterable<[string, string]> {
  get(name: string): string | null;
  has(name: string): boolean;
}

/** The status line and the headers of an answer. */
export interface Head {
  readonly status: number;
  readonly statusText: string;
  readonly headers: Fields;
}

/** The result of one read from a body. `value` is undefined at the end of the body. */
export interface Part {
  value?: Uint8Array | undefined;
}

/** An answer whose body may still be on its way. */
export interface Incoming extends Head {
  /** True if the client itself decompresses the body. Reading the body then fails if the compressed data is truncated. */
  isDecoded?: boolean;
  readonly type?: string;
  readonly ok?: boolean;
  readonly body: { getReader(): { read(): Promise<Part> } } | null;
  /** Returns the parts of the body if all have arrived, and otherwise undefined. Only the client's own connections offer this method. */
  takeAll?(): Uint8Array[] | undefined;
}

/** An answer whose body has arrived completely. As with a `Response`, the body may be read only once. */
export interface Answer extends Head {
  json(): Promise<unknown>;
  arrayBuffer(): Promise<ArrayBufferLike>;
}

/** Concatenates the parts of a body. The result is always a copy, and fills its whole `ArrayBuffer`. */
export function joinParts(parts: Uint8Array[]): Uint8Array {
  if (parts.length === 1) return new Uint8Array(parts[0] as Uint8Array);
  const whole = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** A complete answer whose body is kept in memory. */
export class Buffered implements Answer {
  readonly status: number;
  readonly statusText: string;
  readonly headers: Fields;

  private parsed: unknown;

  constructor(
    head: Head,
    private readonly parts: Uint8Array[],
  ) {
    this.status = head.status;
    this.statusText = head.statusText;
    this.headers = head.headers;
  }

  /** Returns the body as JSON, which is parsed only once. */
  parse(): unknown {
    this.parsed ??= JSON.parse(decode(this.parts.length === 1 ? (this.parts[0] as Uint8Array) : joinParts(this.parts)));
    return this.parsed;
  }

  async json(): Promise<unknown> {
    return this.parse();
  }

  async arrayBuffer(): Promise<ArrayBufferLike> {
    return joinParts(this.parts).buffer;
  }

  /** Converts the answer to a real `Response`, which `Client.ask` returns to the program. */
  toResponse(): Response {
    const body = joinParts(this.parts);
    return responseOf(this, body.length > 0 ? (body as BodyInit) : null);
  }
}

/** Converts an answer to a real `Response` whose body is a stream. `cancel` is called if the program cancels that stream. */
export function streamingResponse(answer: Incoming, cancel: () => void): Response {
  if ("json" in answer) return answer as Response; // An answer from `fetch` is a `Response` already.
  const reader = answer.body?.getReader();
  const pull = async (stream: ReadableStreamDefaultController): Promise<void> => {
    const part = await reader?.read();
    if (part?.value) stream.enqueue(part.value);
    else stream.close();
  };
  return responseOf(answer, new ReadableStream({ pull, cancel }));
}

function responseOf({ status, statusText, headers }: Head, body: BodyInit | null): Response {
  return new Response([204, 205].includes(status) ? null : body, { status, statusText, headers: [...headers] });
}
