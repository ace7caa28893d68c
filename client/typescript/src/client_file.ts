// The client file, which has the addresses of a cluster, its CA and a secret. doc/security.md describes the format.
import { importBuiltin } from "./disk.js";
import { decode } from "./values.js";

/** The content of a client file. */
export interface ClientFile {
  urls: string[];
  secret: string;
  /** The certificates of the CAs, as PEM. Empty if the cluster has no TLS. */
  ca: string;
}

/** What is used of the module node:fs/promises. */
interface Files {
  readFile(path: string): Promise<Uint8Array>;
  stat(path: string): Promise<{ mode: number }>;
  lstat(path: string): Promise<unknown>;
}

/** What is used of the module node:process. */
interface Process {
  env: Record<string, string | undefined>;
  platform: string;
}

const pemBlock = /-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END \1-----/g;

const unquote = (value: string): string => value.trim().replace(/^(["'])(.*)\1$/, "$2");

/** Reads a client file, by default the one that the command doozer would read. */
export async function readClientFile(given: string | undefined): Promise<ClientFile> {
  if (!("process" in globalThis)) throw new TypeError("a client file can be read in Node.js, and not in a browser");
  const files: Files = await importBuiltin("node:fs/promises");
  const process: Process = (await importBuiltin("node:process")).default;
  const path = given ?? (await findFile(files, process));
  const content = await files.readFile(path);
  const { mode } = await files.stat(path);
  if ((mode & 0o007) !== 0 && process.platform !== "win32") {
    throw new Error(`the client file ${path} is open to all users of this machine: type chmod o= ${path}`);
  }
  return parse(path, decode(content));
}

/** Returns the path of the file in the environment, or of a default one. */
async function findFile(files: Files, { env }: Process): Promise<string> {
  const named = unquote(env.DOOZER_CLIENT_FILE ?? "");
  if (named) return named;
  if (env.DOOZER_URI) {
    throw new Error("DOOZER_URI names a cluster, so no default client file is read: set DOOZER_CLIENT_FILE");
  }
  const home = env.HOME || env.USERPROFILE;
  for (const path of [...(home ? [`${home}/.doozer-client`] : []), "/etc/doozer/client"]) {
    if (await files.lstat(path).catch(() => false)) return path;
  }
  throw new Error("there is no client file: set DOOZER_CLIENT_FILE, or save it as ~/.doozer-client");
}

/** Parses a client file. The errors do not quote it. */
function parse(path: string, text: string): ClientFile {
  const wrong = (why: string) => new Error(`the client file ${path}: ${why}`);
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
  const secret = required("secret");
  const urls: string[] = required("urls").match(/[^\s,]+/g) ?? [];
  const certificates = [...text.matchAll(pemBlock)].filter((block) => block[1] === "CERTIFICATE");
  const ca = certificates.map((block) => `${block[0].replace(/\s*[\r\n]\s*/g, "\n")}\n`).join("");
  if (!ca && values.get("tls") !== "false") {
    throw wrong('it has neither the certificate of a CA nor the line "tls = false": is it complete?');
  }
  if (ca && !urls.every((url) => /^https:\/\//i.test(url))) {
    throw wrong("it has a CA, so its urls have to begin with https://");
  }
  return { urls, secret, ca };
}
