// Formats HTTP/1.1 requests and parses the answers, without I/O. The client has its own code for this, because node:https needs too much
// CPU for each request.
import type { Fields, Head } from "./answer.js";

const maxHead = 64 << 10; // The most bytes in the headers of an answer, or in a line between its chunks. An answer with more is rejected.
const token = /^[\w!#$%&'*+.^`|~-]+$/;
const notInValue = /[^\t\x20-\x7e\x80-\xff]/;
const framing = /^(?:content-length|transfer-encoding)$/i;
const headSyntax = /^HTTP\/1\.([01]) +([1-9]\d\d)(?: ([^\r\n\0]*))?(?:\r\n[\w!#$%&'*+.^`|~-]+:[^\r\n\0]*)*$/;
const endOfHead = /\r?\n\r?\n/;
const lengthSyntax = /^(\d{1,15})(?:[ \t]*,[ \t]*\1)*$/; // matches a Content-Length, which a proxy may have repeated as in "42, 42"

/** The part of a `Buffer` of Node.js that the client uses. */
export interface Bytes extends Uint8Array {
  indexOf(sought: number | string, from?: number, encoding?: "latin1"): number;
  toString(encoding?: "latin1", start?: number, end?: number): string;
  write(text: string, at: number, encoding: "latin1" | "utf8"): number;
}

function checkMethod(method: string): void {
  if (method !== "GET" && !token.test(method)) throw new TypeError(`${JSON.stringify(method)} is not a method of HTTP`);
}

/**
 * Returns the trimmed value of a header, or undefined for Content-Length and Transfer-Encoding, which the transport sets. Throws if the
 * name or the value has a forbidden character, such as a line break.
 */
function checkHeader(name: string, given: unknown): string | undefined {
  const value = String(given).trim();
  if (!token.test(name) || notInValue.test(value)) throw new TypeError(`the header ${JSON.stringify(name)} has a character that HTTP forbids`);
  return framing.test(name) ? undefined : value;
}

/**
 * Validates a request's method and headers, and returns the headers without Content-Length and Transfer-Encoding, which the transport sets.
 * Throws if one has a forbidden character, such as a line break.
 */
export function checkHead(method: string, headers: Record<string, string>): Record<string, string> {
  checkMethod(method);
  const checked: Record<string, string> = {};
  for (const name of Object.keys(headers)) {
    const value = checkHeader(name, headers[name]);
    if (value !== undefined) checked[name] = value;
  }
  return checked;
}

/**
 * Returns the request line and the headers for a request whose body has `size` bytes. `target` is the path and query, already URL-encoded.
 * Throws if the method or a header has a forbidden character.
 */
export function formatHead(method: string, target: string, host: string, headers: Record<string, string>, size: number): string {
  checkMethod(method);
  let lines = size > 0 || method !== "GET" ? `Content-Length: ${size}\r\n` : "";
  let hostLine = `Host: ${host}\r\n`;
  for (const name of Object.keys(headers)) {
    const value = checkHeader(name, headers[name]);
    if (name.length === 4 && name.toLowerCase() === "host") hostLine = "";
    if (value !== undefined) lines += `${name}: ${value}\r\n`;
  }
  return `${method} ${target} HTTP/1.1\r\n${hostLine}${lines}\r\n`;
}

/**
 * Rewrites the headers of an answer so that each line ends with CRLF, and each folded header is on one line. See RFC 9112, sections 2.2 and
 * 5.2.
 */
const normalizeHead = (head: string): string => head.replace(/\r?\n/g, "\r\n").replace(/\r\n.*/s, (fields) => fields.replace(/(?!^)\r\n[ \t]+/g, " "));

/** The headers of an answer. The values of a repeated header are joined by commas. */
class HeaderLines implements Fields {
  private readonly values = new Map<string, string>();

  /** `head` is the status line with the headers. The caller has checked it against `headSyntax`. */
  constructor(head: string) {
    const lines = head.split("\r\n");
    for (let i = 1; i < lines.length; i++) {
      const line = lines[i] as string;
      const colon = line.indexOf(":");
      const name = line.slice(0, colon).toLowerCase();
      const value = line.slice(colon + 1).trim();
      const earlier = this.values.get(name);
      if (earlier === undefined) this.values.set(name, value);
      // A proxy may add a second ETag or Content-Type. The first one, which is the node's, is kept.
      else if (name !== "etag" && name !== "content-type") this.values.set(name, `${earlier}, ${value}`);
    }
  }

  get(name: string): string | null {
    return this.values.get(name.toLowerCase()) ?? null;
  }

  has(name: string): boolean {
    return this.values.has(name.toLowerCase());
  }

  [Symbol.iterator](): Iterator<[string, string]> {
    return this.values.entries();
  }
}

/** Parses one HTTP answer, which may arrive in pieces of any size. */
export class Parser {
  /** The status and the headers. Undefined until they have arrived completely. */
  head: Head | undefined;
  /** The parts of the body that the caller has not removed yet. They are views into the buffers passed to `push`, not copies. */
  readonly parts: Uint8Array[] = [];
  /** Whether the connection can carry another request after this answer. */
  isReusable = false;

  private expects: "head" | "body" | "size" | "chunk" | "end of chunk" | "trailer" | "nothing" = "head";
  private left = 0; // the missing bytes of the body or the current chunk; Infinity if the body ends with the connection
  private text = ""; // the text so far of an incomplete header block or line

  /** `method` is the method of the request. The answer to HEAD has no body. */
  constructor(private readonly method: string) {}

  /** Whether the whole answer has arrived. */
  get isComplete(): boolean {
    return this.expects === "nothing";
  }

  /** Parses the next bytes from the connection. Throws if they are not valid HTTP. */
  push(piece: Bytes): void {
    let at = 0;
    while (at < piece.length && !this.isComplete) at = this.left > 0 ? this.readBody(piece, at) : this.readPlainLine(piece, at) || this.readText(piece, at);
    if (at < piece.length) this.isReusable = false; // Surplus bytes would be mistaken for the next answer.
  }

  /**
   * Notes that the server has closed the connection. This completes the answer only if its body has no stated length, or if its last chunk
   * has arrived. Any other answer stays incomplete.
   */
  end(): void {
    if (this.left === Infinity || this.expects === "trailer") this.expects = "nothing";
    this.isReusable = false;
  }

  private readBody(piece: Bytes, at: number): number {
    const size = Math.min(this.left, piece.length - at);
    this.parts.push(new Uint8Array(piece.buffer, piece.byteOffset + at, size));
    this.left -= size;
    if (this.left === 0) this.expects = this.expects === "chunk" ? "end of chunk" : "nothing";
    return at + size;
  }

  /**
   * A fast path of `readText` that creates no string. It parses a chunk's size or final CRLF in the plain form that nodes send, and returns
   * the position after the line. For any other input it returns 0.
   */
  private readPlainLine(piece: Bytes, at: number): number {
    if (this.text !== "" || (this.expects !== "size" && this.expects !== "end of chunk")) return 0;
    let size = 0;
    let end = at;
    for (; this.expects === "size" && end < at + 8; end++) {
      const digit = "0123456789abcdef".indexOf(String.fromCharCode(piece[end] ?? 0));
      if (digit < 0) break;
      size = 16 * size + digit;
    }
    if (piece[end] !== 13 || piece[end + 1] !== 10 || (this.expects === "size" && size === 0)) return 0;
    this.left = size;
    this.expects = size > 0 ? "chunk" : "size";
    return end + 2;
  }

  /**
   * Parses the header block, or one line of a chunked body, and returns the position after it. Incomplete text is kept for the next piece,
   * so a line break may span two pieces.
   */
  private readText(piece: Bytes, at: number): number {
    const isHead = this.expects === "head";
    const usualEnd = isHead ? "\r\n\r\n" : "\n";
    const found = piece.indexOf(usualEnd, at, "latin1");
    const earlier = this.text.length;
    const text = this.text + piece.toString("latin1", at, found < 0 ? piece.length : found + usualEnd.length);
    const end = (isHead ? endOfHead : /\n/).exec(text);
    if ((end?.index ?? text.length) > maxHead) throw new Error(`the answer has a head or a line of more than ${maxHead} bytes`);
    this.text = end ? "" : text;
    if (!end) {
      if (isHead && !"HTTP/1.".startsWith(text.slice(0, 7))) throw new Error("the answer is not HTTP/1.1");
      return piece.length;
    }

    if (isHead) this.parseHead(text.slice(0, end.index));
    else this.parseLine(text);
    return at + end.index + end[0].length - earlier;
  }

  private parseHead(text: string): void {
    const match = headSyntax.exec(text) ?? headSyntax.exec(normalizeHead(text));
    if (!match || match[2] === "101") throw new Error("the answer is not HTTP/1.1, or has an invalid header");
    const [status, isCurrent] = [Number(match[2]), match[1] === "1"];
    if (status < 200) return; // A 1xx answer is informational, and the final answer follows.

    const headers = new HeaderLines(match[0]);
    if (status === 204 || status === 304 || this.method === "HEAD") this.expects = "nothing";
    else this.expectBody(headers.get("transfer-encoding"), headers.get("content-length"), isCurrent);
    this.isReusable = isCurrent && this.left < Infinity && !headers.get("connection")?.toLowerCase().includes("close");
    this.head = { status, statusText: match[3] ?? "", headers };
  }

  /** Determines from the headers where the body ends. See RFC 9112, section 6.3. */
  private expectBody(coding: string | null, length: string | null, allowsChunks: boolean): void {
    if (coding === null && (length === null || lengthSyntax.test(length))) {
      this.left = length === null ? Infinity : Number.parseInt(length, 10);
      this.expects = this.left > 0 ? "body" : "nothing";
    } else if (coding?.toLowerCase() === "chunked" && length === null && allowsChunks) {
      this.expects = "size";
    } else {
      throw new Error("the answer has an invalid Content-Length or Transfer-Encoding");
    }
  }

  /**
   * Parses a line of a chunked body that holds no data: a chunk's size, the end of a chunk, or a trailer. `line` includes its line break.
   */
  private parseLine(line: string): void {
    if (this.expects === "trailer") {
      if (line === "\r\n" || line === "\n") this.expects = "nothing";
    } else if (this.expects === "end of chunk" && line === "\r\n") {
      this.expects = "size";
    } else if (this.expects === "size" && /^[\da-f]{1,16}[ \t]*(?:;[^\r]*)?\r\n$/i.test(line)) {
      this.left = Number.parseInt(line, 16);
      this.expects = this.left > 0 ? "chunk" : "trailer";
    } else {
      throw new Error("the answer has an invalid chunk");
    }
  }
}
