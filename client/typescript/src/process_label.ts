// The label of a session whose program gives none.
import { importBuiltin } from "./disk.js";

const longestName = 60; // characters of the program's name, and of the machine's

/** What is used of the globals of Node.js and Deno. */
interface Globals {
  process?: { pid?: number; argv?: string[] };
  Deno?: { permissions: { querySync(asked: { name: "sys"; kind: "hostname" }): { state: string } } };
}

/** Returns the program, its process and its machine, as in `server.js[311]@web7`. In a browser there is none. */
export async function processLabel(): Promise<string | undefined> {
  const { process, Deno } = globalThis as Globals;
  try {
    if (!process?.pid) return undefined;
    const mayAsk = !Deno || Deno.permissions.querySync({ name: "sys", kind: "hostname" }).state === "granted"; // otherwise Deno would prompt
    const machine: string = mayAsk ? (await importBuiltin("node:os")).hostname() : "?";
    const program = process.argv?.[1]?.replace(/^.*[/\\]/s, "") || "node";
    return `${program.slice(0, longestName)}[${process.pid}]@${machine.slice(0, longestName)}`.replace(/[^ -~]/g, "?");
  } catch {
    return undefined; // a sandbox hides these facts
  }
}
