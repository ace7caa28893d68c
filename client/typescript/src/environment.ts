// Finds a program's cluster from a client file or the environment. The sources have the same precedence as for the command `doozer`, and
// for `DialEnv` in Go.
import { ClientFile, checkPrivate, type Files, type Process, unquote } from "./client_file.js";
import { importBuiltin } from "./disk.js";
import { isPlainObject } from "./slips.js";
import { decode } from "./values.js";

const secretVariables = ["DOOZER_USER", "DOOZER_RWSECRET", "DOOZER_ROSECRET"];
const tlsVariables = { ca: "DOOZER_TLSCA", cert: "DOOZER_TLSCERT", key: "DOOZER_TLSKEY" } as const;

/** The arguments of `new Client`, for a cluster that the environment names without a client file. */
export interface Settings {
  urls: string[];
  options: { secret?: string; ca?: string; cert?: string; key?: string };
}

/** Returns the client file at the path `given`. Without a path, returns the client file or the settings that the environment names. */
export async function findCluster(given: string | undefined): Promise<ClientFile | Settings> {
  if (isPlainObject(given)) throw new TypeError("fromFile takes a path first, as in fromFile(undefined, { timeout: 5000 })");
  if (!("process" in globalThis)) throw new TypeError("a client file can be read in Node.js, and not in a browser");
  const files: Files = await importBuiltin("node:fs");
  const process: Process = (await importBuiltin("node:process")).default;
  const variable = (name: string) => unquote(process.env[name] ?? "");

  const uri = variable("DOOZER_URI");
  const path = given ?? (variable("DOOZER_CLIENT_FILE") || (uri ? undefined : await findDefaultFile(files, process)));
  if (path !== undefined) return ClientFile.read(files, process, path);

  const urls = uri.split(/[\s,]+/).filter((address) => /^https?:\/\//i.test(address));
  if (urls.length === 0) {
    throw new Error("DOOZER_URI has no URL, and this library uses HTTP: add the web address of a node, as in 127.0.0.1:8046,http://127.0.0.1:8080, or set DOOZER_CLIENT_FILE");
  }
  return { urls, options: await readCredentials(files, process, variable) };
}

async function findDefaultFile(files: Files, { env }: Process): Promise<string> {
  const home = env.HOME || env.USERPROFILE;
  for (const path of [...(home ? [`${home}/.doozer-client`] : []), "/etc/doozer/client"]) {
    if (await files.promises.lstat(path).catch(() => false)) return path;
  }
  const forTests = 'For the node of "make run", set DOOZER_URI=127.0.0.1:8046,http://127.0.0.1:8080';
  throw new Error(`there is no client file: set DOOZER_CLIENT_FILE, or save it as ~/.doozer-client. ${forTests}`);
}

/** Returns the secret, the CA, the certificate and the key that the environment variables give, directly or as paths of files. */
async function readCredentials(files: Files, { platform }: Process, variable: (name: string) => string): Promise<Settings["options"]> {
  const read = async (name: string): Promise<string> => {
    const text = await files.promises.readFile(variable(name)).then(decode, ({ code }: { code?: string }) => {
      // The message omits the variable's value, which may be a secret by mistake.
      throw new Error(`${name} has to name a file that this program can read: ${code}`);
    });
    if (text.trim() === "") throw new Error(`${name}: the file ${variable(name)} is empty`);
    return text;
  };

  const options: Settings["options"] = {};
  for (const option of ["ca", "cert", "key"] as const) if (variable(tlsVariables[option])) options[option] = await read(tlsVariables[option]);
  const name = secretVariables.find((each) => variable(each) || variable(`${each}_FILE`));
  if (!name) return options;
  if (variable(name)) return { ...options, secret: variable(name) };
  const secret = await read(`${name}_FILE`);
  if (platform !== "win32") checkPrivate(files, variable(`${name}_FILE`), `${name}_FILE: the file`);
  return { ...options, secret };
}
