// Sends transactions and compare-and-sets, which fail if a file was written or deleted after their revision.
//
// In a transaction, a node notices only the write, since a missing file has revision 0 there. So the client adds a guard: a check that the
// file exists. If a guard fails, the history tells whether the file was deleted, or has been missing all along. In the second case the
// transaction is sent once more, without that guard.
import { ask, type Asking } from "./ask.js";
import { withPath } from "./error_path.js";
import { Denied, DoozerError, errorOf, Mismatch, TooLate } from "./errors.js";
import { fileURL, type Query, revisionIn } from "./nodes.js";
import { check, type Step } from "./steps.js";
import { condition } from "./values.js";

// Guards are added while a transaction stays within these limits. They leave room for the values, and for the steps that a node adds.
const maxSteps = 512;
const guardedNames = 3840;
const guardedPathBytes = 128 << 10;

const deleted = "the file was deleted";
const forgotten = "the file is missing, and the revision has left the history";

/** How to send a transaction. */
export interface Sending {
  repeatable: boolean;
  timeout: number;
  note?: Uint8Array | undefined;
}

/** The limits of the reads that follow a failed attempt. */
type Limits = { timeout: number } | { signal: AbortSignal | undefined };

/** A step that needs a guard, with its index in the transaction. */
interface Guarded {
  index: number;
  path: string;
  rev: number;
}

/** Returns the steps that need a guard. A check of the caller that requires the file makes one needless. */
function stepsToGuard(steps: Step[]): Guarded[] {
  if (!Array.isArray(steps) || !steps.every((step) => typeof step?.path === "string")) return []; // The node says what is wrong.
  const required = new Set(steps.filter(({ op, rev }) => op === "check" && rev !== 0).map(({ path }) => path));
  const changes = ["set", "set-persistent", "del"];
  return steps.flatMap(({ op, path, rev }, index) => (changes.includes(op) && rev > 0 && !required.has(path) ? [{ index, path, rev }] : []));
}

/** Returns how many of the guards fit into the transaction, counted from the first. */
function roomForGuards(steps: Step[], guarded: Guarded[]): number {
  let [names, size] = [0, 0];
  const add = ({ path }: { path: string }) => {
    names += path.split("/").length - 1;
    size += path.length;
  };
  if (guarded.length > 0) steps.forEach(add);
  for (const [n, guard] of guarded.entries()) {
    add(guard);
    if (steps.length + n >= maxSteps || names > guardedNames || size > guardedPathBytes) return n;
  }
  return guarded.length;
}

/** Returns the index of the step that an error names, or -1, and the rest of its detail. */
function cutStep({ detail }: DoozerError): [number, string] {
  const found = /^step (\d+)(?:: |$)/.exec(detail);
  return found ? [Number(found[1]) - 1, detail.slice(found[0].length)] : [-1, detail];
}

/** Returns an error like `like` about the step with that index. `detail` may be empty. */
function stepError(steps: Step[], index: number, like: DoozerError, detail: string): DoozerError {
  const error = errorOf(like.status, like.code, `step ${index + 1}${detail && `: ${detail}`}`, like.reason);
  return withPath(error, { path: "/v1/txn", body: JSON.stringify({ steps: steps.map(({ path }) => ({ path })) }) });
}

/** The result of one attempt: its revision, or the step whose guard has found no file, and the node's error. */
type Attempt = number | { failed: Guarded; why: DoozerError };

/** Sends the steps once, with guards for those in `guarded`. The guards for which there is no room are checked just before. */
async function sendGuarded(client: Asking, steps: Step[], guarded: Guarded[], { note, ...more }: Sending): Promise<Attempt> {
  const headers = { "Content-Type": "application/json", ...(note && { "Doozer-Note": note.toBase64() }) };
  const send = async (own: Step[], guards: Guarded[]): Promise<Attempt> => {
    const body = JSON.stringify({ steps: guards.length === 0 ? own : [...own, ...guards.map(({ path }) => check(path, -1))] });
    try {
      const answer = await ask(client, "POST", "/v1/txn", {}, { ...more, body, headers });
      return ((await answer.json()) as { rev: number }).rev;
    } catch (why) {
      if (!(why instanceof DoozerError) || guards.length === 0) throw why;
      const [step, detail] = cutStep(why);
      const failed = guards[step - own.length];
      if (failed === undefined) throw why;
      if (why.code === "REV_MISMATCH") return { failed, why };
      throw stepError(steps, failed.index, why, detail);
    }
  };

  const room = roomForGuards(steps, guarded);
  const before = room < guarded.length ? await send([], guarded.slice(room)) : 0;
  return typeof before === "number" ? send(steps, guarded.slice(0, room)) : before;
}

/** Returns the present revision of the tree, beyond which a read would wait, and that of a file, or 0. */
async function readRevisions(client: Asking, path: string, more: Limits): Promise<{ now: number; found: number }> {
  const answer = await ask(client, "GET", "/v1/walk", { glob: path, limit: 1 }, more);
  const told = (await answer.json()) as { rev: number; files: { path: string; rev: number }[] };
  return { now: told.rev, found: told.files.find((file) => file.path === path)?.rev ?? 0 };
}

/** Returns "" if the history proves that a path has had no file from `rev` until now. Otherwise explains why a missing file counts as changed. */
async function findChange(client: Asking, path: string, rev: number, more: Limits): Promise<string> {
  try {
    if (revisionIn(await ask(client, "GET", fileURL("/v1/files", path), { rev }, more)) !== undefined) return deleted;
  } catch (why) {
    if (why instanceof TooLate) return forgotten;
    if (!(why instanceof DoozerError && ["NOENT", "NOTDIR"].includes(why.code))) throw why;
  }

  for (let before: number | undefined; ;) {
    const answer = await ask(client, "GET", "/v1/changes", { glob: path, before, limit: 1 }, more);
    const page = (await answer.json()) as { changes: { rev: number }[]; floor: number; next?: number };
    if (page.changes.some((change) => change.rev > rev)) return deleted;
    if (page.floor > rev + 1) return forgotten;
    before = page.next ?? 0;
    if (before <= rev + 1) return "";
  }
}

/** Commits the steps with the guards that they need, and returns the revision. An error names one of the given steps. */
export async function commitSteps(client: Asking, steps: Step[], sending: Sending): Promise<number> {
  const guarded = stepsToGuard(steps);
  const first = await sendGuarded(client, steps, guarded, sending);
  if (typeof first === "number") return first;

  // Look at the other files too, so that a transaction that creates many is sent only twice.
  const more = { timeout: sending.timeout };
  const { now } = await readRevisions(client, first.failed.path, more);
  const kept: Guarded[] = [];
  for (const step of [first.failed, ...guarded.filter((other) => other !== first.failed)]) {
    const detail = await findChange(client, step.path, Math.min(step.rev, now), more);
    if (detail && step === first.failed) throw stepError(steps, step.index, first.why, detail);
    if (detail) kept.push(step);
  }
  const second = await sendGuarded(client, steps, kept, sending);
  if (typeof second === "number") return second;
  throw stepError(steps, second.failed.index, second.why, "the file is missing");
}

/** A PUT or DELETE of one file. */
interface FileWrite {
  method: "PUT" | "DELETE";
  query: Query;
  body?: Uint8Array;
  repeatable: boolean;
  signal: AbortSignal | undefined;
}

/**
 * Writes or deletes one file unless it has changed after `rev`, and returns the new revision. The request requires the exact revision of the
 * file. If `rev` is one of the tree, it is sent again with the file's.
 */
export async function compareAndWrite(client: Asking, path: string, rev: number | undefined, { method, query, ...more }: FileWrite): Promise<number> {
  const write = async (exact: number | undefined) => {
    const answer = await ask(client, method, fileURL("/v1/files", path), query, { ...more, headers: condition(exact) });
    return ((await answer.json()) as { rev: number }).rev;
  };
  try {
    return await write(rev);
  } catch (mismatch) {
    if (!(mismatch instanceof Mismatch) || rev === undefined || rev <= 0) throw mismatch;
    const limits = { signal: more.signal };
    const unlessDenied = (why: unknown): never => {
      throw why instanceof Denied ? mismatch : why;
    };
    const { now, found } = await readRevisions(client, path, limits).catch(unlessDenied);
    if (found >= rev || (found === 0 && (await findChange(client, path, Math.min(rev, now), limits).catch(unlessDenied)))) throw mismatch;
    return write(found);
  }
}
