// The parts of a `Response` that the client uses. In Node.js a real one costs more than its request, so only programs get one.
import { decode } from "./values.js";

/** What came is not the answer of a node. Often a proxy says so that it has lost the node. */
export class NoAnswer extends Error {}

/** Headers, whose names ignore case. */
export interface Fields extends Iterable<[string, string]> {
  get(name: string): string | null;
  has(name: string): boolean;
}

/** What precedes the body of an answer. */
export interface Head {
  readonly status: number;
  readonly statusText: string;
  readonly headers: Fields;
}

/** The next part of a body, or none at its end. */
export interface Part {
  value?: Uint8Array | undefined;
}

/** An answer whose body may still be on its way. */
export interface Incoming extends Head {
  /** The client itself decompresses the body, and fails if the compressed data is truncated. */
  isDecoded?: boolean;
  readonly type?: string;
  readonly ok?: boolean;
  readonly body: { getReader(): { read(): Promise<Part> } } | null;
  /** Returns the parts of the body, if all have arrived. */
  takeAll?(): Uint8Array[] | undefined;
}

/** A complete answer. Its body is read once. */
export interface Answer extends Head {
  json(): Promise<unknown>;
  arrayBuffer(): Promise<ArrayBufferLike>;
}

/** Returns a copy of some parts, which fills a buffer of its own. */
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

/** An answer in memory. */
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

  /** Returns the answer for a program. */
  toResponse(): Response {
    const body = joinParts(this.parts);
    return responseOf(this, body.length > 0 ? (body as BodyInit) : null);
  }
}

/** Returns an answer for a program that reads its body as a stream. */
export function streamingResponse(answer: Incoming, cancel: () => void): Response {
  if ("json" in answer) return answer as Response; // of `fetch`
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
