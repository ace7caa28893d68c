// Sends transactions, and writes of one file. A node fails a write with a revision if the file was written or deleted after that revision.
import { apiLevel } from "./api_level.js";
import { ask, type Asking } from "./ask.js";
import { fileURL, type Query } from "./nodes.js";
import type { Step } from "./steps.js";
import { checkRev } from "./values.js";

/** How to send a transaction. */
export interface Sending {
  repeatable: boolean;
  timeout: number;
  note?: Uint8Array | undefined;
  /** The holders of the locks that the transaction takes away have stopped. */
  now?: boolean | undefined;
}

/** A PUT or DELETE of one file. */
interface FileWrite {
  method: "PUT" | "DELETE";
  query: Query;
  body?: Uint8Array;
  repeatable: boolean;
  signal: AbortSignal | undefined;
}

/** Returns the parameters for the option `now`. */
export const queryOfNow = (now: boolean | undefined): Query => (now ? { now: 1, api: apiLevel } : {});

/** Matches the path of a session's file in the queue of a lock. */
const queueEntry = /\/[A-Z2-7]{26}-[^/]+$/;

/** Reports whether a write may take a lock from its holder. A node of release 1.11.0 would give that holder no time to stop. */
function mayTakeLock(path: unknown, deletes: boolean): boolean {
  return typeof path === "string" && (queueEntry.test(path) || (deletes && path.startsWith("/ctl/sess/")));
}

/** Reports whether a step is a compare-and-set, or may take a lock. A program can make its own steps, and the node reports wrong ones. */
function needsNewNode(step: Step): boolean {
  return ["set", "set-persistent", "del"].includes(step?.op) && (step.rev > 0 || mayTakeLock(step.path, step.op === "del"));
}

/** Commits the steps, and returns the revision. */
export async function commitSteps(client: Asking, steps: Step[], { note, now, ...more }: Sending): Promise<number> {
  const headers = { "Content-Type": "application/json", ...(note && { "Doozer-Note": note.toBase64() }) };
  const query = { api: Array.isArray(steps) && steps.some(needsNewNode) ? apiLevel : undefined, ...queryOfNow(now) };
  const answer = await ask(client, "POST", "/v1/txn", query, { ...more, body: JSON.stringify({ steps }), headers });
  return ((await answer.json()) as { rev: number }).rev;
}

/** Returns the headers that require a file to be missing, for the revision 0, or to exist, for -1. The node refuses lower revisions. */
function conditionOf(rev: number): Record<string, string> {
  return rev === 0 ? { "If-None-Match": "*" } : { "If-Match": rev === -1 ? "*" : `"${rev}"` };
}

/** Writes or deletes one file unless it has changed after `rev`, and returns the new revision. */
export async function compareAndWrite(client: Asking, path: string, rev: number | undefined, { method, query, ...more }: FileWrite): Promise<number> {
  if (rev !== undefined) checkRev(rev);
  const since = rev !== undefined && rev > 0 ? rev : undefined;
  const full = since || mayTakeLock(path, method === "DELETE") ? { ...query, since, api: apiLevel } : query;
  const headers = rev === undefined || since ? {} : conditionOf(rev);
  const answer = await ask(client, method, fileURL("/v1/files", path), full, { ...more, headers });
  return ((await answer.json()) as { rev: number }).rev;
}
