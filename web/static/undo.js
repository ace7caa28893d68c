// Bringing files back to what they were. The node plans that as "doozer undo" does, and the page
// sends the transactions as ordinary writes.

import { ApiError, getJSON } from "./api.js";
import { asOutsider, blame, explain, read } from "./files.js";
import { element } from "./line.js";
import { Reason } from "./reason.js";
import { difference } from "./shown.js";
import { textOf } from "./text.js";

// Refusal is an error whose message is a sentence for the user.
export class Refusal extends Error {}

export const explainUndo = (err) => (err instanceof Refusal ? err.message : explain(err));

// The revision of a move, if the node has refused a plan because it would only delete the moved files; else 0.
export const refusedMove = (err) => err.move ?? 0;

// Requests the plan of an undo. With the argument to, the plan restores a file or a directory to its state at that revision.
// With change, it reverts the command at that revision. With neither, the node chooses the last command. Returns the whole answer of
// /v1/undo-plan with path and change, and in writes the result of writesOf.
export async function planUndo(goal, signal) {
  const plan = await requestPlan(goal, signal);
  if (plan.writes.length > 0) return plan;
  if (plan.readOnly.count > 0) throw new Refusal(`This would change ${plan.readOnly.first}, which you may only read.`);
  if (plan.blocked.count > 0) throw new Refusal(`A file of a session is in the way of ${plan.blocked.first}.`);
  if (plan.changed) throw new Refusal(changedSince(plan.changed));
  return plan;
}

// The paths of the files that differ from their state at the revision to, and that an undo could restore.
export async function findDiffering({ path, to }) {
  return (await requestPlan({ path, to })).writes.map((write) => write.path);
}

async function requestPlan({ path, to = 0, change = 0 }, signal) {
  const plan = await getJSON("undo-plan", { path, to, change }, signal).catch((err) => {
    throw err.error === "NOENT" ? new Refusal("Neither the history nor the journal has a change of this.") : err;
  });
  for (let after = plan.next; after; ) {
    const more = await getJSON("undo-plan", { path, to, change, after }, signal);
    plan.transactions.push(...more.transactions);
    after = more.next;
  }
  return { path, change, ...plan, writes: plan.transactions.flatMap(({ files }) => writesOf(files)) };
}

// The steps that set or delete a file, among the entries of a transaction. An entry has one file, or both halves of a
// move. Its steps below /ctl set the TTLs. A file that moves back counts once: its step "set" has the deleted path in movedFrom.
function writesOf(files) {
  return files.flatMap((steps) => {
    const writes = steps.filter(({ op, path }) => (op === "set" || op === "del") && !path.startsWith("/ctl/"));
    const [set, del] = ["set", "del"].map((op) => writes.find((write) => write.op === op));
    return writes.length === 2 && set && del ? [{ ...set, movedFrom: del.path }] : writes;
  });
}

// Some paths of a plan, as in "/a and 2 more".
export const some = ({ first = "", count }) => (count > 1 ? `${first} and ${count - 1} more` : first);

// Warns of the files to which a plan gives a TTL; "" if there are none.
export function willExpire({ expiring }) {
  if (!expiring.count) return "";
  const [has, gets] = expiring.count === 1 ? ["has", "It gets"] : ["have", "They get"];
  return `${some(expiring)} ${has} no TTL now. ${gets} one, and will expire.`;
}

// Lists the files of a change that an undo leaves alone.
export function changedSince({ count, paths }) {
  const more = count > paths.length ? ` and ${count - paths.length} more` : "";
  return `Changed again since, and left alone: ${paths.join(", ")}${more}.`;
}

// The file before and after a write of a plan: { path, is, was }. Each state is { text }, or undefined without a file.
export async function statesOf(plan, { op, path, rev, base64 }, signal) {
  const is = rev ? await read(path, { rev: plan.rev, signal }) : undefined;
  const was = op === "set" ? { text: textOf(Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0))) } : undefined;
  return { path, is, was };
}

// The difference between the two states of statesOf, as an element.
export function compareStates({ is, was }) {
  if (is?.text && is.text === was?.text) return element("p", "quiet", "the same value, with its earlier TTL");
  if (is?.text === null || was?.text === null) return element("p", "quiet", "a binary value");
  if (!(is?.text || was?.text)) return element("p", "quiet", is ? "an empty file, which is deleted" : "an empty file");
  return difference(is?.text ?? "", was?.text ?? "");
}

// Writes the files of one transaction, all or none, and returns its revision. An error has the path of the file that has caused it.
export async function commit({ note = "", tag = "", files }, reason = new Reason()) {
  const headers = { "Content-Type": "application/json", "Doozer-Note": note, ...(tag && { "Doozer-Tag": tag }) };
  const steps = files.flat();
  const pathOf = ({ detail = "" }) => steps[Number(/^step (\d+)/.exec(detail)?.[1]) - 1]?.path.replace(/^\/ctl\/link\//, "/");
  const answer = await reason.requestWrite("POST", asOutsider("txn"), { headers, body: JSON.stringify({ steps }) }).catch((err) => blame(pathOf(err))(err));
  return (await answer.json()).rev;
}

// Writes one transaction after the other, and calls progress with the number of files written so far. Returns the paths of
// files that were left as they are: they have changed meanwhile, or have a moved value whose old path has.
export async function commitParts(transactions, reason, progress) {
  const left = new Set();
  let written = 0;
  for (const open = transactions.toReversed(); open.length > 0; ) {
    const txn = open.pop();
    const { files, moves } = txn;
    const isStranded = moves?.some(({ needs }) => left.has(needs));
    if (!isStranded && (await commitUnlessChanged(txn, reason))) progress((written += writesOf(files).length));
    else if (files.length > 1) open.push(...divide(txn).reverse());
    else for (const { path } of writesOf(files)) left.add(path);
  }
  return [...left];
}

// Writes a transaction, or returns false if one of its files has changed.
async function commitUnlessChanged(txn, reason) {
  try {
    await commit(txn, reason);
    return true;
  } catch (err) {
    if (err instanceof ApiError && ["REV_MISMATCH", "ISDIR", "NOTDIR"].includes(err.error)) return false;
    throw err;
  }
}

// Divides a transaction into halves. One that moves values has tags only for its single entries.
function divide(txn) {
  const { files, moves } = txn;
  if (moves) return moves.map((move, i) => ({ ...txn, tag: move.tag, files: [files[i]], moves: [move] }));
  const half = files.length >> 1;
  return [files.slice(0, half), files.slice(half)].map((part) => ({ ...txn, files: part }));
}
