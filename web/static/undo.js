// Bringing files back to what they were, without the document. The node plans that as "doozer undo" does, and the page
// sends the transactions as ordinary writes.

import { ApiError, getJSON } from "./api.js";
import { explain, read } from "./files.js";
import { requestWrite } from "./resend.js";
import { textOf } from "./text.js";

// Refusal is an error whose message is a sentence for the user.
class Refusal extends Error {}

export const explainUndo = (err) => (err instanceof Refusal ? err.message : explain(err));

// Asks how to bring back a file, or all files below a directory, to what they were at revision to; 0: before their last
// change. With change, only that revision is taken back. Returns the whole answer of /v1/undo-plan with change, and in writes
// the step that sets or deletes each file.
export async function planUndo({ path, to = 0, change = 0 }, signal) {
  const plan = await getJSON("undo-plan", { path, to, change }, signal).catch((err) => {
    throw err.error === "NOENT" ? new Refusal("Neither the history nor the journal has a change of this.") : err;
  });
  for (let after = plan.next; after; ) {
    const more = await getJSON("undo-plan", { path, to, change, after }, signal);
    plan.transactions.push(...more.transactions);
    after = more.next;
  }
  const writes = plan.transactions.flatMap(({ files }) => files.map((steps) => steps.find(({ op }) => op !== "check")));
  if (writes.length === 0 && plan.readOnly.count > 0) throw new Refusal(`This would change ${plan.readOnly.first}, which you may only read.`);
  if (writes.length === 0 && plan.blocked.count > 0) throw new Refusal(`A file of a session is in the way of ${plan.blocked.first}.`);
  if (writes.length === 0 && plan.changed) throw new Refusal(changedSince(plan.changed));
  return { ...plan, change, writes };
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

// Writes the files of one transaction, all or none, and returns its revision.
export async function commit({ note = "", files }) {
  const headers = { "Content-Type": "application/json", "Doozer-Note": note };
  const answer = await requestWrite("POST", "txn", { headers, body: JSON.stringify({ steps: files.flat() }) });
  return (await answer.json()).rev;
}

// Writes one transaction after the other, and calls progress with the number of files written so far. Returns the paths of
// files that have changed meanwhile, and were left as they are.
export async function commitParts(transactions, progress) {
  const changed = [];
  let written = 0;
  for (const open = transactions.toReversed(); open.length > 0; ) {
    const { note, files } = open.pop();
    try {
      await commit({ note, files });
      progress((written += files.length));
    } catch (err) {
      if (!(err instanceof ApiError && ["REV_MISMATCH", "ISDIR", "NOTDIR"].includes(err.error))) throw err;
      if (files.length === 1) changed.push(files[0][0].path);
      else open.push({ note, files: files.slice(files.length >> 1) }, { note, files: files.slice(0, files.length >> 1) });
    }
  }
  return changed;
}
