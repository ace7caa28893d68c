// Finds a program's cluster from a client file or the environment. doc/client-reference.md#which-cluster states the rule, and
// client/testdata/environment.json tests it in all programs and libraries.
import { ClientFile, checkPrivate, type Files, type Process, type Source, splitAddresses, unquote } from "./client_file.js";
import { importBuiltin } from "./disk.js";
import { isPlainObject } from "./slips.js";
import { followSecret, followVariables } from "./sources.js";
import { decode } from "./values.js";

const secretVariables = ["DOOZER_USER", "DOOZER_RWSECRET", "DOOZER_ROSECRET"];
const tlsVariables = { ca: "DOOZER_TLSCA", cert: "DOOZER_TLSCERT", key: "DOOZER_TLSKEY" } as const;

/** Matches all variables that Doozer's programs read or set. */
const known =
  /^DOOZER_((USER|R[WO]SECRET(_OLD)?|METRICS_SECRET)(_FILE)?|(BOOT_|INHERITED_)?URI|(CLIENT_|INHERITED_|LOCK_)?FILE|TLS(CA|CERT|KEY)|EVENT|LOCK_TOKEN|OUTER_SESSIONS|PATH|REV|SESSION)$/;

/** Kubernetes and Docker set a group of variables for each Service or linked container. They begin with its name, and end like this. */
const linkSuffix = /^_(SERVICE_HOST|NAME|(SERVICE_PORT|PORT|ENV)(_.+)?)$/;

/** A cluster, and the files for TLS that the environment names without a client file. */
export interface Settings {
  source: Source;
  options: { ca?: string; cert?: string; key?: string };
}

/**
 * Returns the client file at the path `given`. Without a path, returns the client file or the settings that the environment names. If the
 * program `hasCertificate` in its code, no file replaces that later.
 */
export async function findCluster(given: string | undefined, hasCertificate: boolean): Promise<Settings> {
  if (isPlainObject(given)) throw new TypeError("fromFile takes a path first, as in fromFile(undefined, { timeout: 5000 })");
  if (!("process" in globalThis)) throw new TypeError("a client file can be read in Node.js, and not in a browser");
  const files: Files = await importBuiltin("node:fs");
  const process: Process = await importBuiltin("node:process");
  const file = await (given === undefined || given === null ? chooseFile(files, process) : ClientFile.read(files, process, given));
  if (file) return { source: file, options: {} };

  const urls = splitAddresses(variable(process, "DOOZER_URI")).filter((address) => /^https?:\/\//i.test(address));
  if (urls.length === 0) {
    throw new Error("DOOZER_URI has no URL, and this library uses HTTP: add the web address of a node, as in 127.0.0.1:8046,http://127.0.0.1:8080, or set DOOZER_CLIENT_FILE");
  }
  refuseEmpty(process, tlsVariables.ca);
  const options: Settings["options"] = {};
  for (const option of ["ca", "cert", "key"] as const) {
    if (variable(process, tlsVariables[option])) options[option] = await readFileIn(files, process, tlsVariables[option]);
  }
  const secret = await readSecret(files, process);
  const latest = secret ? await followSecret(files, process, secretVariables, secret) : undefined;
  return { source: await followVariables(files, process, urls, latest, hasCertificate ? { ca: options.ca } : options), options };
}

const variable = ({ env }: Process, name: string): string => unquote(env[name] ?? "");

/** Returns the client file that applies, or undefined if DOOZER_URI names the cluster without a file. */
async function chooseFile(files: Files, process: Process): Promise<ClientFile | undefined> {
  const addresses = splitAddresses(variable(process, "DOOZER_URI"));
  const inherited = variable(process, "DOOZER_INHERITED_FILE");
  // If a parent doozer process has set both variables, the file is only a default.
  const named = variable(process, "DOOZER_CLIENT_FILE") === inherited ? "" : variable(process, "DOOZER_CLIENT_FILE");
  // A parent records its address without the secret.
  const hasOwnURI = addresses.length > 0 && variable(process, "DOOZER_URI").replace(/sk=[^&]*/g, "") !== variable(process, "DOOZER_INHERITED_URI");
  if (!named && !hasOwnURI) {
    refuseEmpty(process, "DOOZER_CLIENT_FILE");
    // Other parents empty DOOZER_URI in place of removing it.
    if (!inherited || variable(process, "DOOZER_INHERITED_URI")) refuseEmpty(process, "DOOZER_URI");
  }

  let file: ClientFile | undefined;
  if (named) {
    file = await ClientFile.read(files, process, named);
    if (hasOwnURI && !file.listsAny(addresses)) {
      throw new Error(`the client file ${named} is only for ${file.content.urls.join()}, and DOOZER_URI has another address: leave one of them out`);
    }
  } else if (addresses.length === 0) {
    file = await (inherited ? readInherited(files, process, inherited) : ClientFile.read(files, process, await findDefaultFile(files, process)));
  } else if (inherited) {
    const parents = await readInherited(files, process, inherited).catch(() => undefined); // With its own address, the program may need no file.
    file = parents?.listsAny(addresses) ? parents : undefined;
  }

  if (!file || named) return file;
  const secret = await readSecret(files, process);
  if (!variable(process, "DOOZER_CLIENT_FILE") && !(addresses.length > 0 && secret)) refuseUnknown(process);
  if (secret) file.replaceSecret(await followSecret(files, process, secretVariables, secret));
  return file;
}

async function readInherited(files: Files, process: Process, path: string): Promise<ClientFile> {
  if (!files.statSync(path).isFile()) {
    throw new Error(`the client file ${path} is a pipe, which the parent doozer process has already read: set DOOZER_CLIENT_FILE`);
  }
  return await ClientFile.read(files, process, path);
}

/** Throws if a variable is set, but has no value, or only commas. */
function refuseEmpty(process: Process, name: string): void {
  if (process.env[name] !== undefined && splitAddresses(variable(process, name)).length === 0) throw new Error(`${name} is empty: give it a value, or unset it`);
}

/** Throws for an unknown variable of Doozer, which may have been meant to replace the default file. */
function refuseUnknown(process: Process): void {
  const names = Object.keys(process.env).filter((name) => variable(process, name));
  const links = names.filter((name) => name.endsWith("_PORT") && /^(tcp|udp|sctp):\/\//.test(variable(process, name))).map((name) => name.replace(/_PORT$/, ""));
  const isOfLink = (name: string): boolean => links.some((link) => name.startsWith(link) && linkSuffix.test(name.slice(link.length)));
  const unknown = names.find((name) => /^\ufeff?DOOZER_/i.test(name) && !known.test(name) && !isOfLink(name));
  if (unknown === undefined) return;
  const advice = "rename or unset it, or name a client file in DOOZER_CLIENT_FILE";
  throw new Error(`there is no variable "${unknown}", so a default would choose the cluster or the login: ${advice}`);
}

async function findDefaultFile(files: Files, { env }: Process): Promise<string> {
  const home = env.HOME || env.USERPROFILE;
  for (const path of [...(home ? [`${home}/.doozer-client`] : []), "/etc/doozer/client"]) {
    if (await files.promises.lstat(path).catch(() => false)) return path;
  }
  const forTests = 'For the node of "make run", set DOOZER_URI=127.0.0.1:8046,http://127.0.0.1:8080';
  throw new Error(`there is no client file: set DOOZER_CLIENT_FILE, or save it as ~/.doozer-client. ${forTests}`);
}

/** Returns the content of the file whose path is in a variable. */
async function readFileIn(files: Files, process: Process, name: string): Promise<string> {
  const text = await files.promises.readFile(variable(process, name)).then(decode, ({ code }: { code?: string }) => {
    // The message omits the variable's value, which may be a secret by mistake.
    throw new Error(`${name} has to name a file that this program can read: ${code}`);
  });
  if (text.trim() === "") throw new Error(`${name}: the file ${variable(process, name)} is empty`);
  return text;
}

/** Returns the secret that the environment variables give, directly or as the path of a file. */
async function readSecret(files: Files, process: Process): Promise<string | undefined> {
  const name = secretVariables.find((each) => variable(process, each) || variable(process, `${each}_FILE`));
  for (const earlier of secretVariables) {
    if (earlier === name) break;
    refuseEmpty(process, earlier);
    refuseEmpty(process, `${earlier}_FILE`);
  }
  if (!name) return undefined;
  if (variable(process, name)) return variable(process, name);
  const secret = await readFileIn(files, process, `${name}_FILE`);
  if (process.platform !== "win32") checkPrivate(files, variable(process, `${name}_FILE`), `${name}_FILE: the file`);
  return secret;
}
