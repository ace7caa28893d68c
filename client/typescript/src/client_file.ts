// The client file, which has the addresses of a cluster, its CA and a secret. doc/security.md describes the format.
import { importBuiltin } from "./disk.js";
import { decode } from "./values.js";

/** The parsed content of a client file. */
export interface Content {
  urls: string[];
  /** The addresses for Doozer's own protocol, which this library only compares. */
  nodes: string[];
  /**
   * The current secret, optionally followed by the old one for nodes that do not know the current one yet. Empty if the cluster has neither
   * TLS nor a login.
   */
  secrets: string[];
  /** The certificates of the CAs, as PEM. Empty if the cluster has no TLS. */
  cas: string[];
  /** The client's certificate and key, if they come from files that it follows. */
  own?: OwnCertificate | undefined;
}

/** A client's certificate and its key, as PEM. */
export interface OwnCertificate {
  cert: string;
  key: string;
}

/** Where a running client finds its latest addresses, CAs and secrets. */
export interface Source {
  readonly content: Content;
  /** Returns the latest valid content. That is the same object while it is unchanged. */
  reload(): Content;
}

/** The part of the module node:fs that the client uses. */
export interface Files {
  promises: { readFile(path: string): Promise<Uint8Array>; lstat(path: string): Promise<unknown> };
  existsSync(path: string): boolean;
  readFileSync(path: string): Uint8Array;
  realpathSync(path: string): string;
  statSync(path: string): { mode: number; isFile(): boolean };
}

/** The part of the module node:process that the client uses. */
export interface Process {
  env: Record<string, string | undefined>;
  platform: string;
}

const pemBlock = /-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END \1-----/g;

/** Returns a value without blanks and quotes around it. */
export const unquote = (value: string): string => value.trim().replace(/^(["'])(.*)\1$/, "$2");

/** Returns the entries of a list of addresses. */
export const splitAddresses = (list: string): string[] => list.match(/[^\s,]+/g) ?? [];

/** Returns an address without the default port and brackets, or a URL without its last slash. */
const shortest = (address: string): string => address.replace(/(:8046|\/)$/, "").replace(/^\[|\]$/g, "");

/**
 * Matches what a variable of a CI system often holds by mistake in place of a path: several lines, a file's content on one line or in
 * base64, or a generated secret. An error message must not quote such a text.
 */
const notPath = /\S\s*[\r\n]\s*\S|-----BEGIN|(secret|SECRET)\w* *=|^[A-Za-z0-9+][A-Za-z0-9+/=]{63,}\s*$|^([^/:]+:)?[A-Z2-7]{26,}\s*$/;

/** A client file, which can be replaced or deleted while the program runs. */
export class ClientFile implements Source {
  /** The content of the file when it was last read successfully. */
  content: Content;
  #ownSecret: (() => string) | undefined;

  private constructor(
    private readonly files: Files,
    private readonly hasModes: boolean,
    private readonly path: string,
    private text: string,
  ) {
    this.content = this.check(text);
  }

  /** Reads a client file. */
  static async read(files: Files, process: Process, path: string): Promise<ClientFile> {
    if (notPath.test(path) && !files.existsSync(path)) {
      throw new Error("the client file: a path is needed, but this looks like a secret or the content of a file");
    }
    // A program may also pass a `URL` object, which is absolute already.
    const absolute: string = typeof path === "string" ? (await importBuiltin("node:path")).resolve(path) : path;
    return new ClientFile(files, process.platform !== "win32", absolute, decode(await files.promises.readFile(path)));
  }

  /** Reports whether one of the addresses or URLs names a node of this file. */
  listsAny(addresses: string[]): boolean {
    const listed = [...this.content.nodes, ...this.content.urls].map(shortest);
    return addresses.some((address) => listed.includes(shortest(address)));
  }

  /** Uses the program's own secret in place of those of the file. Each reload calls `latest` for it. */
  replaceSecret(latest: () => string): void {
    this.#ownSecret = latest;
    this.content = { ...this.content, secrets: [latest()] };
  }

  /**
   * Reads the file again, and returns its last valid content. That is the same object while the file is unchanged. A pipe is not read
   * again. The call is synchronous, so that thousands of failed requests do not open the file at the same time.
   */
  reload(): Content {
    try {
      const text = this.files.statSync(this.path).isFile() ? decode(this.files.readFileSync(this.path)) : this.text;
      const content = text === this.text ? this.content : this.check(text);
      if (continues(content, this.content)) [this.content, this.text] = [content, text];
    } catch {
      // The file is gone or invalid, so the last valid content stays in use.
    }
    const own = this.#ownSecret?.();
    if (own !== undefined && own !== this.content.secrets[0]) this.content = { ...this.content, secrets: [own] };
    return this.content;
  }

  private check(text: string): Content {
    if (this.hasModes && /^\s*(old-)?secret\s*=[ \t]*\S/m.test(text)) checkPrivate(this.files, this.path, "the client file");
    return { ...parse(this.path, text), ...(this.#ownSecret && { secrets: this.content.secrets }) };
  }
}

/** Reports whether a directory above a file is closed to other users. Only the path without symbolic links counts. */
function isInPrivateDirectory(files: Files, path: string): boolean {
  const names = files.realpathSync(path).split("/").slice(0, -1);
  return names.some((_, last) => (files.statSync(`${names.slice(0, last + 1).join("/")}/`).mode & 0o001) === 0);
}

/** Throws if all users of the machine have access to a file with a secret. `what` describes the file at the start of the message. */
export function checkPrivate(files: Files, path: string, what: string): void {
  if ((files.statSync(path).mode & 0o007) === 0 || isInPrivateDirectory(files, path)) return;
  throw new Error(`${what} ${path} is open to all users of this machine: type chmod o= ${path}, or for a Secret of Kubernetes set its defaultMode to 0440`);
}

/**
 * Reports whether `next` can be a later version of the client file `old`: both use TLS or neither does, and they share a CA or an address.
 * This check keeps the secret of another cluster from being sent to this one.
 */
function continues(next: Content, old: Content): boolean {
  const known = [...old.cas, ...old.urls];
  return (next.cas.length === 0) === (old.cas.length === 0) && [...next.cas, ...next.urls].some((item) => known.includes(item));
}

/** Parses the text of a client file. The errors never quote the text, because it holds a secret. */
function parse(path: string, whole: string): Content {
  const wrong = (why: string) => new Error(`the client file ${path}: ${why}`);
  const lines = whole.trim().split(/[\r\n]/);
  if (lines.length === 1 && /=.*=/.test(whole)) {
    throw wrong('it is all on one line: its line breaks are lost, as by echo $FILE in place of echo "$FILE"');
  }
  // Comments are removed first, so that a CA that is commented out is not trusted.
  const text = lines.filter((line) => !/^\s*[#;]/.test(line)).join("\n");

  const values = new Map<string, string>();
  for (const line of text.replace(pemBlock, "\n").split(/[\r\n]/)) {
    if (/^\s*([#;]|$)/.test(line)) continue;
    const equals = line.indexOf("=");
    if (equals < 0) throw wrong("a line is neither name = value nor a part of a complete certificate");
    const name = line.slice(0, equals).trim();
    if (values.has(name)) throw wrong("two lines have the same name");
    values.set(name, unquote(line.slice(equals + 1)));
  }

  const required = (name: string): string => {
    const value = values.get(name);
    if (!value) throw wrong(`it has no line "${name}" (doozer help doc/security.md#client-files)`);
    return value;
  };
  // A cluster without TLS, as for tests, may have no login.
  const secret = values.get("tls") === "false" ? values.get("secret") : required("secret");
  const urls = splitAddresses(required("urls"));
  const nodes = splitAddresses(values.get("nodes") ?? "");
  const certificates = [...text.matchAll(pemBlock)].filter((block) => block[1] === "CERTIFICATE");
  const cas = certificates.map((block) => `${block[0].replace(/\s*[\r\n]\s*/g, "\n")}\n`);
  if (cas.length === 0 && values.get("tls") !== "false") {
    throw wrong('it has neither the certificate of a CA nor the line "tls = false": is it complete?');
  }
  if (cas.length > 0 && !urls.every((url) => /^https:\/\//i.test(url))) {
    throw wrong("it has a CA, so its urls have to begin with https://");
  }
  return { urls, nodes, secrets: secret ? [secret, values.get("old-secret") ?? ""].filter((text) => text !== "") : [], cas };
}
