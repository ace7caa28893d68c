// The name by which operators know this process: in the label of a session, and in the list of a path's watchers.
import { importBuiltin } from "./disk.js";

const longestName = 60; // the most characters of the program's name, and of the host name, in a label

/** The globals of Node.js and Deno that this file uses. */
interface Globals {
  process?: { pid?: number; argv?: string[] };
  Deno?: { permissions: { querySync(asked: { name: "sys"; kind: "hostname" }): { state: string } } };
}

/** Returns the program's name, its process id and its host name, as in `server.js[311]@web7`. Returns undefined in a browser. */
export async function processLabel(): Promise<string | undefined> {
  const { process, Deno } = globalThis as Globals;
  try {
    if (!process?.pid) return undefined;
    // Without this permission, reading the host name would make Deno prompt the user.
    const mayAsk = !Deno || Deno.permissions.querySync({ name: "sys", kind: "hostname" }).state === "granted";
    const machine: string = mayAsk ? (await importBuiltin("node:os")).hostname() : "?";
    const program = process.argv?.[1]?.replace(/^.*[/\\]/s, "") || "node";
    return `${program.slice(0, longestName)}[${process.pid}]@${machine.slice(0, longestName)}`.replace(/[^ -~]/g, "?");
  } catch {
    return undefined; // A sandbox may forbid access to the process or the host name.
  }
}
