// Follows the files that the environment names: those of a secret and of the CAs. They can be replaced while the program runs.
import { type Content, checkPrivate, type Files, type Process, type Source, unquote } from "./client_file.js";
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

/** Returns what takes the place of a client file if DOOZER_URI names the cluster. `ca` is the text of the file in DOOZER_TLSCA. */
export async function followVariables(files: Files, process: Process, urls: string[], secret: (() => string) | undefined, ca: string | undefined): Promise<Source> {
  const isWhole = (text: string): boolean => text.includes("-----END CERTIFICATE-----");
  const latestCA = ca === undefined ? undefined : await followFile(files, process, "DOOZER_TLSCA", ca, isWhole);
  let content: Content = { urls, nodes: [], secrets: secret ? [secret()] : [], cas: ca === undefined ? [] : [ca] };
  return {
    get content() {
      return content;
    },
    reload() {
      const [secrets, cas] = [secret ? [secret()] : [], latestCA ? [latestCA()] : []];
      if (secrets[0] !== content.secrets[0] || cas[0] !== content.cas[0]) content = { ...content, secrets, cas };
      return content;
    },
  };
}
