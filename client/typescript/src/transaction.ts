// Sends transactions, so that a compare-and-set also fails if its file was deleted.
//
// A node notices only that a file was written after a revision, since a missing file has revision 0 there. So the client adds a guard: a
// check that the file exists. If a guard fails, the history tells whether the file was deleted, or has been missing all along. In the second
// case the transaction is sent once more, without that guard.
import { ask, type Asking } from "./ask.js";
import { withPath } from "./error_path.js";
import { DoozerError, errorOf, NotFound, TooLate } from "./errors.js";
import { checkPath, fileURL, revisionIn } from "./nodes.js";
import { check, type Step } from "./steps.js";
import { toBase64 } from "./values.js";

// Guards are added while a transaction stays within these limits. They leave room for the values, and for the steps that a node adds.
const maxSteps = 512;
const guardedNames = 3840;
const guardedPathBytes = 128 << 10;

const deleted = "the file was deleted";
const forgotten = "the file is missing, and the revision has left the history";
const plainDetails: Record<string, string> = { REV_MISMATCH: "rev mismatch", ISDIR: "is a directory", NOTDIR: "not a directory" };

/** How to send a transaction. */
export interface Sending {
  repeatable: boolean;
  durable?: boolean;
  timeout?: number;
  signal?: AbortSignal;
  note?: Uint8Array;
}

/** Returns the indexes of the steps that need a guard. A check of the caller that requires the file makes one needless. */
function stepsToGuard(steps: Step[]): number[] {
  if (!Array.isArray(steps) || !steps.every((step) => typeof step?.path === "string")) return []; // The node says what is wrong.
  const required = new Set(steps.filter(({ op, rev }) => op === "check" && rev !== 0).map(({ path }) => path));
  return steps.flatMap(({ op, path, rev }, i) => (["set", "set-persistent", "del"].includes(op) && rev > 0 && !required.has(path) ? [i] : []));
}

/** Returns how many of the guards fit into the transaction, counted from the first. */
function roomForGuards(steps: Step[], guarded: number[]): number {
  let [names, size] = [0, 0];
  const add = ({ path }: Step) => {
    names += path.split("/").length - 1;
    size += path.length;
  };
  if (guarded.length > 0) steps.forEach(add);
  for (const [n, i] of guarded.entries()) {
    add(steps[i]!);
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
type Attempt = number | { failed: number; why: DoozerError };

/** Sends the steps once, with guards for those in `guarded`. The guards for which there is no room are checked just before. */
async function sendGuarded(client: Asking, steps: Step[], guarded: number[], { durable, note, ...more }: Sending): Promise<Attempt> {
  const headers = { "Content-Type": "application/json", ...(note && { "Doozer-Note": toBase64(note) }) };
  const send = async (own: Step[], guards: number[]): Promise<Attempt> => {
    const body = JSON.stringify({ steps: guards.length === 0 ? own : [...own, ...guards.map((i) => check(steps[i]!.path, -1))] });
    try {
      const answer = await ask(client, "POST", "/v1/txn", durable ? { durable: 1 } : {}, { ...more, body, headers });
      return ((await answer.json()) as { rev: number }).rev;
    } catch (why) {
      if (!(why instanceof DoozerError) || guards.length === 0) throw why;
      const [step, detail] = cutStep(why);
      const failed = guards[step - own.length];
      if (failed === undefined) throw why;
      if (why.code === "REV_MISMATCH") return { failed, why };
      throw stepError(steps, failed, why, detail);
    }
  };

  const room = roomForGuards(steps, guarded);
  const before = room < guarded.length ? await send([], guarded.slice(room)) : 0;
  return typeof before === "number" ? send(steps, guarded.slice(0, room)) : before;
}

/** Returns "" if the history proves that a path has had no file from `rev` until now. Otherwise explains why a missing file counts as changed. */
async function findChange(client: Asking, path: string, rev: number, more: Pick<Sending, "timeout" | "signal">): Promise<string> {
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

  // A read of a future revision would wait. Look at the other files too, so that a transaction that creates many is sent only twice.
  const more = { signal: sending.signal, ...(sending.timeout !== undefined && { timeout: sending.timeout }) };
  const answer = await ask(client, "GET", "/v1/walk", { glob: steps[first.failed]!.path, limit: 1 }, more);
  const now = ((await answer.json()) as { rev: number }).rev;
  const kept: number[] = [];
  for (const i of [first.failed, ...guarded.filter((other) => other !== first.failed)]) {
    const detail = await findChange(client, steps[i]!.path, Math.min(steps[i]!.rev, now), more);
    if (detail && i === first.failed) throw stepError(steps, i, first.why, detail);
    if (detail) kept.push(i);
  }
  const second = await sendGuarded(client, steps, kept, sending);
  if (typeof second === "number") return second;
  throw stepError(steps, second.failed, second.why, "the file is missing");
}

/**
 * Commits the steps of a compare-and-set of one file, for a caller that knows nothing about them. A first step that is a check requires the
 * file's session.
 */
export async function compareAndWrite(client: Asking, path: string, steps: Step[], sending: Omit<Sending, "repeatable">): Promise<number> {
  checkPath(path);
  try {
    return await commitSteps(client, steps, { ...sending, repeatable: false });
  } catch (why) {
    if (!(why instanceof DoozerError)) throw why;
    const [step, detail] = cutStep(why);
    if (step < 0) throw why;
    if (steps[step]?.op === "check" && why.code === "REV_MISMATCH") throw new NotFound("there is no such session", "NOENT", 404);
    throw withPath(errorOf(why.status, why.code, detail || (plainDetails[why.code] ?? ""), why.reason), { path: fileURL("/v1/files", path) });
  }
}
