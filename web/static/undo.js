// Bringing files back to what they were, as "doozer undo" does: it finds out what to write, without the document.

import { getJSON, request } from "./api.js";
import { explain, read } from "./files.js";
import { filesAt } from "./past.js";

const MOST = 512; // steps of a transaction

// Refusal is an error whose message is a sentence for the user.
class Refusal extends Error {}

export const explainUndo = (err) => (err instanceof Refusal ? err.message : explain(err));

// Finds out how to bring back a file, or all files below a directory, to what they were at revision then; 0: before their
// last change. Returns { then, changes, steps }: the files that differ, as { path, is, was }, and the transaction, which fails
// if any of the files has changed meanwhile. With asks, it asks first whether the user may write them.
export async function planUndo(path, then, asks, signal) {
  const is = await stateOf(path, 0, signal);
  then ||= (await lastChange(path, is, signal)) - 1;
  const was = then > 0 ? await stateOf(path, then, signal) : { files: new Map(), links: new Map() };
  const changes = [];
  for (const name of [...new Set([...is.files.keys(), ...was.files.keys()])].sort()) {
    const change = { path: name, is: is.files.get(name), was: was.files.get(name) };
    if (change.is?.rev === change.was?.rev) continue;
    for (const [when, rev] of Object.entries({ is: is.rev, was: then })) change[when] &&= await whole(change[when], rev, signal);
    if (!isSame(change)) changes.push(change);
  }
  await checkOwners([is, was], changes, signal);
  if (asks) await checkRules(changes, signal);
  const steps = [...checksOf(path, is, was), ...changes.flatMap((change) => stepsOf(change, is, was))];
  if (steps.length > MOST) throw new Refusal(`${changes.length} files differ, which is too much for one transaction. Undo smaller directories, one after the other.`);
  return { then, changes, steps };
}

// Writes the steps of a plan, all or none.
export async function commit(steps) {
  await request("POST", "txn", { headers: { "Content-Type": "application/json" }, body: JSON.stringify({ steps }) });
}

// The files at a path, and what decides when the cluster deletes them: { rev, single, files, links }. links has the content
// of the files below /ctl/link, by the path of the file that they are about.
async function stateOf(path, rev, signal) {
  const { rev: now, files: own } = await getJSON("walk", { glob: path, at: rev, limit: 1 }, signal);
  const at = rev || now;
  const single = own.length > 0;
  const glob = single ? path : `${path}/**`;
  const files = single ? own : await filesAt(at, signal, glob);
  const links = await filesAt(at, signal, `/ctl/link${glob}`).catch(() => []); // users with few rights see none
  return {
    rev: at,
    single,
    files: new Map(files.map((file) => [file.path, file])),
    links: new Map(links.map((link) => [link.path.slice("/ctl/link".length), link.text])),
  };
}

// The revision of the last change of the files at a path, which can be a deletion.
async function lastChange(path, { single, files }, signal) {
  if (single) return files.get(path).rev;
  try {
    return (await getJSON("last-change", { path }, signal)).rev;
  } catch (err) {
    throw err.error === "NOENT" ? new Refusal("Neither the history nor the journal has a change of this.") : err;
  }
}

// A file with its whole value: as text, or as bytes if it is binary.
async function whole(file, rev, signal) {
  if (file.text !== undefined && !file.cut) return file;
  const { bytes, text } = await read(file.path, { rev, signal });
  return { ...file, bytes, text };
}

function isSame({ is, was }) {
  if (!is || !was || (is.text === null) !== (was.text === null)) return false;
  return is.text === null ? is.bytes.length === was.bytes.length && is.bytes.every((byte, i) => byte === was.bytes[i]) : is.text === was.text;
}

const isLifetime = (link) => link?.startsWith("for ") ?? false;

// Throws a Refusal if a file belongs to a session, or did.
async function checkOwners(states, changes, signal) {
  for (const { links, rev } of states) {
    for (const { path } of changes) {
      const owner = links.get(path);
      if (!owner || isLifetime(owner)) continue;
      for (const dir of ["/ctl/sess", "/ctl/gone"]) {
        if ((await filesAt(rev, signal, `${dir}/${owner}`)).length > 0) throw new Refusal(`${path} belongs to a session, which alone decides about it.`);
      }
    }
  }
}

async function checkRules(changes, signal) {
  const rights = await Promise.all(changes.map(({ path }) => getJSON("access", { path }, signal)));
  const denied = rights.find(({ write }) => !write);
  if (denied) throw new Refusal(`This would change ${denied.path}, which you may only read.`);
}

// The steps that fail if a file has changed since it was read.
function checksOf(path, is, was) {
  if (is.single) return [{ op: "check", path, rev: is.files.get(path).rev }];
  if (was.single) return []; // the file is missing, which its own step checks
  return [
    { op: "compare-range", path, of: "rev", is: "<=", rev: is.rev },
    { op: "compare-range", path, of: "files", is: "=", rev: is.files.size },
  ];
}

// The steps that bring back one file. It gets the lifetime that it had, or none.
function stepsOf({ path, is, was }, now, then) {
  const rev = is?.rev ?? 0;
  if (!was) return [{ op: "del", path, rev }];
  const value = was.text === null ? { base64: btoa(Array.from(was.bytes, (byte) => String.fromCharCode(byte)).join("")) } : { value: was.text };
  const lifetime = then.links.get(path);
  if (isLifetime(lifetime)) return [{ op: "set", path, rev, ...value }, { op: "set", path: `/ctl/link${path}`, rev: -1, value: lifetime }];
  return [{ op: isLifetime(now.links.get(path)) ? "set-persistent" : "set", path, rev, ...value }];
}
