/** The value of a file. */
export type Value = string | Uint8Array;

/** What is used of the class Buffer, which browsers lack. */
interface Buffers {
  from(text: string): Uint8Array;
}

const buffers = (globalThis as { Buffer?: Buffers }).Buffer;
let encoder: TextEncoder | undefined;
let utf8: TextDecoder | undefined; // keeps no state between texts. Some test environments add the class after their imports

function checkText(value: string): string {
  if (!value.isWellFormed()) throw new TypeError("the value is not text: it has a half of a surrogate pair");
  return value;
}

/** Returns the bytes of a value. Anything else than text and bytes is a mistake of the caller, such as a variable that is not set. */
export function encode(value: Value): Uint8Array {
  if (typeof value === "string") return (encoder ??= new TextEncoder()).encode(checkText(value));
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  throw new TypeError(`a value is a string or a Uint8Array, not ${value === null ? "null" : typeof value}`);
}

/** Is `encode` for bytes that no program gets. They may share their buffer with others, which saves its allocation. */
export const encodeToSend = (value: Value): Uint8Array => (buffers && typeof value === "string" ? buffers.from(checkText(value)) : encode(value));

/** Returns text as people save it: in UTF-8, or in UTF-16 with a byte order mark. The mark is removed, and line ends stay. */
export function decode(value: Uint8Array): string {
  if (value[0] === 0xff && value[1] === 0xfe) return new TextDecoder("utf-16le").decode(value);
  if (value[0] === 0xfe && value[1] === 0xff) return new TextDecoder("utf-16be").decode(value);
  utf8 ??= new TextDecoder();
  return utf8.decode(value);
}

/** Returns the secret in a variable, or in the text of a secret file. Quotes and `DOOZER_USER=` around it do not count, as for other programs. */
export function secretIn(value: Value): string {
  if (typeof value !== "string" && !ArrayBuffer.isView(value)) {
    throw new TypeError(`a secret is a string or a Uint8Array, not ${value === null ? "null" : typeof value}`);
  }

  const text = typeof value === "string" ? value : decode(value);
  return /^\s*(?:(?:export[ \t]+)?DOOZER_[A-Z_]+[ \t]*=)?\s*(["']?)(.*?)\1\s*$/s.exec(text)?.[2] ?? text;
}

/**
 * Returns the name in the secret of a user, or "". The secret of a user has 20 bytes at least. A secret of the cluster can have a
 * colon, too. Then the result is a part of it, so it must not be shown or saved.
 */
export function userIn(secret: string): string {
  const [, name = "", rest = ""] = /^([^:]*):(.*)$/s.exec(secret) ?? [];
  return encode(rest).length >= 20 ? name : "";
}

/** Returns the value that a JSON object has as text or in base64, or undefined. */
export function valueIn(told: { value?: string; base64?: string }): Uint8Array | undefined {
  if (told.base64 !== undefined) return Uint8Array.fromBase64(told.base64);
  return told.value === undefined ? undefined : encode(told.value);
}

/** Throws unless a revision is a whole number. */
export function checkRev(rev: number): void {
  if (!Number.isSafeInteger(rev)) throw new TypeError(`a revision is a whole number, not ${String(rev)}`);
}

/** Throws unless a lifetime is a number of seconds that a file can have. */
export function checkLifetime(ttl: number): void {
  if (typeof ttl !== "number" || !(ttl >= 1 && ttl <= 366 * 86_400)) {
    throw new TypeError(`ttl is a number of seconds, from 1 to a year, not ${typeof ttl === "string" ? `"${ttl}"` : String(ttl)}`);
  }
}

/** Throws if options are no object. A revision in their place, as Python takes it, would be ignored. */
export function checkOptions(options: object, example: string): void {
  if (typeof options !== "object" || options === null || options instanceof Promise) {
    throw new TypeError(`the options are an object, as in { ${example} }`);
  }
}
