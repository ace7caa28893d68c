// Follows the files that the environment names: those of a secret, and those for TLS. They can be replaced while the program runs.
import { type Content, checkPrivate, type Files, type OwnCertificate, type Process, type Source, unquote } from "./client_file.js";
import type { Credentials, Tls } from "./dialer.js";
import { importBuiltin } from "./disk.js";
import { decode, secretIn } from "./values.js";

/**
 * Returns a function for the latest text of the file that a variable names. `first` is the text that is in use. If the file is gone or
 * `isValid` refuses it, the last good text stays. A pipe is not read again.
 */
async function followFile(files: Files, process: Process, variable: string, first: string, isValid: (text: string, path: string) => boolean): Promise<() => string> {
  const given = unquote(process.env[variable] ?? "");
  if (!given) return () => first;
  const path: string = (await importBuiltin("node:path")).resolve(given); // The program may change its directory later.
  let latest = first;
  return () => {
    try {
      const text = files.statSync(path).isFile() ? decode(files.readFileSync(path)) : latest;
      if (text !== latest && isValid(text, path)) latest = text;
    } catch {
      // The last good text stays in use.
    }
    return latest;
  };
}

/**
 * Returns a function for the latest version of a secret that came from the first of the variables that is set, or from its file. A variable
 * overrides its file. But if both have the same secret, the file is the source of the variable: a parent doozer process sets both.
 */
export async function followSecret(files: Files, process: Process, variables: string[], secret: string): Promise<() => string> {
  const isSet = (name: string): boolean => unquote(process.env[name] ?? "") !== "";
  const name = variables.find((each) => isSet(each) || isSet(`${each}_FILE`)) ?? "";
  const isValid = (text: string, path: string): boolean => {
    if (process.platform !== "win32") checkPrivate(files, path, "the file");
    return secretIn(text) !== "";
  };
  const latest = await followFile(files, process, `${name}_FILE`, isSet(name) ? "" : secret, isValid);
  return !isSet(name) || secretIn(latest()) === secretIn(secret) ? latest : () => secret;
}

/** Returns a function for the latest certificate and key that belong together. A deployment may replace one file before the other. */
async function followCertificate(files: Files, process: Process, first: OwnCertificate): Promise<() => OwnCertificate> {
  const tls: Tls = await importBuiltin("node:tls");
  const isPEM = (text: string): boolean => text.includes("-----END ");
  const latestCert = await followFile(files, process, "DOOZER_TLSCERT", first.cert, isPEM);
  const latestKey = await followFile(files, process, "DOOZER_TLSKEY", first.key, isPEM);
  let latest = first;
  return () => {
    const next = { cert: latestCert(), key: latestKey() };
    if (next.cert === latest.cert && next.key === latest.key) return latest;
    try {
      tls.createSecureContext?.({ ...next });
      latest = next;
    } catch {
      // The last good pair stays in use.
    }
    return latest;
  };
}

/** Returns what takes the place of a client file if DOOZER_URI names the cluster. The last argument has the texts of the files for TLS. */
export async function followVariables(files: Files, process: Process, urls: string[], secret: (() => string) | undefined, { ca, cert, key }: Credentials): Promise<Source> {
  const isWhole = (text: string): boolean => text.includes("-----END CERTIFICATE-----");
  const latestCA = ca === undefined ? undefined : await followFile(files, process, "DOOZER_TLSCA", ca, isWhole);
  const first = cert && key ? { cert, key } : undefined;
  const latestOwn = first && (await followCertificate(files, process, first));
  let content: Content = { urls, nodes: [], secrets: secret ? [secret()] : [], cas: ca === undefined ? [] : [ca], own: first };
  return {
    get content() {
      return content;
    },
    reload() {
      const [secrets, cas, own] = [secret ? [secret()] : [], latestCA ? [latestCA()] : [], latestOwn?.()];
      if (secrets[0] !== content.secrets[0] || cas[0] !== content.cas[0] || own !== content.own) content = { ...content, secrets, cas, own };
      return content;
    },
  };
}
