// Bringing files back to what they were, as "doozer undo" does: it finds out what to write, without the document.

import { ApiError, getJSON, request } from "./api.js";
import { explain, read } from "./files.js";
import { changesOf } from "./log.js";
import { filesAt } from "./past.js";

const LIMITS = { steps: 512, names: 4000, bytes: 2 << 20, json: 3 << 20 }; // of a transaction
const MOST_SKIPPED = 50; // writes without an effect, in the search for the last change
const AT_ONCE = 8; // requests

// Refusal is an error whose message is a sentence for the user.
class Refusal extends Error {}

export const explainUndo = (err) => (err instanceof Refusal ? err.message : explain(err));

// Finds out how to bring back a file, or all files below a directory, to what they were at revision then; 0: before their
// last change. Returns { then, changes, parts, sessions, kept }: the files to write, as { path, is, was, steps }; the same for
// each transaction; the paths of files that differ and belong to sessions; and those of others that cannot come back. With
// asks, it asks first whether the user may write them.
export async function planUndo(path, then, asks, signal) {
  const is = await stateOf(path, 0, signal);
  const plan = then ? await compareWith(path, is, then, signal) : await compareWithLast(path, is, signal);
  if (is.single && plan.sessions.length > 0) throw new Refusal(`${path} belongs to a session, which alone decides about it.`);
  const denied = asks ? await findReadOnly(plan.changes, signal) : new Set();
  const changes = plan.changes.filter(({ path }) => !denied.has(path));
  if (changes.length === 0 && denied.size > 0) throw new Refusal(`This would change ${[...denied][0]}, which you may only read.`);
  if (changes.length === 0 && plan.kept.length > 0) throw new Refusal(`A file of a session is in the way of ${plan.kept[0]}.`);
  return { ...plan, changes, parts: split(changes), kept: [...plan.kept, ...denied] };
}

// Writes the changes of one transaction, all or none.
export async function commit(changes) {
  const steps = changes.flatMap(({ steps }) => steps);
  const checked = [...changes.flatMap(checksOf), ...steps];
  const body = JSON.stringify({ steps: fits(sizeOf(checked)) ? checked : steps });
  await request("POST", "txn", { headers: { "Content-Type": "application/json" }, body });
}

// Writes one transaction after the other, and calls progress with the number of files written so far. Returns the paths of
// files that have changed meanwhile, and were left as they are.
export async function commitParts(parts, progress) {
  const changed = [];
  let written = 0;
  for (const open = parts.toReversed(); open.length > 0; ) {
    const part = open.pop();
    try {
      await commit(part);
      progress((written += part.length));
    } catch (err) {
      if (!(err instanceof ApiError && ["REV_MISMATCH", "ISDIR", "NOTDIR"].includes(err.error))) throw err;
      if (part.length === 1) changed.push(part[0].path);
      else open.push(part.slice(part.length >> 1), part.slice(0, part.length >> 1));
    }
  }
  return changed;
}

// The difference to the state before the last change. Writes of the same value, and files of sessions, are no changes.
async function compareWithLast(path, is, signal) {
  let last = await lastChange(path, is, signal);
  for (let skipped = 0; last && skipped < MOST_SKIPPED; skipped++) {
    const plan = await compareWith(path, is, last - 1, signal);
    if (plan.changes.length + plan.kept.length > 0 || (is.single && plan.sessions.length > 0)) return plan;
    last = (await changesOf(is.single ? path : `${path}/**`, { before: last })).changes[0]?.rev;
  }
  throw new Refusal("The latest writes have left the values as they were, or concern sessions. Choose an earlier time above.");
}

// The difference to the state of a revision. A present file of a session stays, and a former one does not come back.
async function compareWith(path, is, then, signal) {
  const was = then > 0 ? await stateOf(path, then, signal) : { files: new Map(), links: new Map() };
  const names = [...new Set([...is.files.keys(), ...was.files.keys()])].sort();
  const written = names.map((path) => ({ path, is: is.files.get(path), was: was.files.get(path) })).filter((c) => c.is?.rev !== c.was?.rev);
  await forEach(written, async (change) => {
    for (const [when, { rev }] of Object.entries({ is, was })) change[when] &&= await whole(change[when], rev, signal);
  });

  const [owned, wasOwned] = [await findOwned(is, signal), await findOwned(was, signal)];
  const ownedDirs = new Set([...owned].flatMap(dirsAbove));
  const lifetime = ({ links }, path) => (isLifetime(links.get(path)) ? links.get(path) : "");
  const plan = { then, changes: [], sessions: [], kept: [] };
  for (const change of written) {
    const { path } = change;
    const isOfSession = owned.has(path) || (wasOwned.has(path) && (!change.is || isSame(change)));
    if (wasOwned.has(path)) change.was = undefined;
    if (change.was && (owned.has(path) || ownedDirs.has(path) || dirsAbove(path).some((dir) => owned.has(dir)))) plan.kept.push(path);
    else if (isOfSession) plan.sessions.push(path);
    else if (!isSame(change) || lifetime(is, path) !== lifetime(was, path)) plan.changes.push({ ...change, steps: stepsOf(change, is, was) });
  }
  return plan;
}

// The changes of each transaction. If one can have them all, it is one. Otherwise deletions come first, since they make room.
function split(changes) {
  const paths = new Set(changes.map(({ path }) => path));
  const swaps = changes.some(({ path }) => dirsAbove(path).some((dir) => paths.has(dir))); // a file for a directory
  if (!swaps && changes.length <= LIMITS.steps && fits(sizeOf(changes.flatMap(({ steps }) => steps)))) return [changes];

  const parts = [];
  for (const phase of [changes.filter(({ was }) => !was), changes.filter(({ was }) => was)]) {
    let used;
    for (const change of phase) {
      const steps = [...checksOf(change), ...change.steps];
      used &&= sizeOf(steps, used);
      if (!used || !fits(used)) {
        parts.push([]);
        used = sizeOf(steps);
      }
      parts.at(-1).push(change);
    }
  }
  return parts;
}

// What steps use of the limits of a transaction, in addition to before.
function sizeOf(steps, before = { steps: 0, names: 0, bytes: 0, json: 0 }) {
  const size = { ...before };
  const utf8 = new TextEncoder();
  for (const step of steps) {
    size.steps++;
    size.names += step.path.split("/").length - 1;
    size.bytes += step.base64 ? (step.base64.length / 4) * 3 : utf8.encode(step.value ?? "").length;
    size.json += utf8.encode(JSON.stringify(step)).length;
  }
  return size;
}

const fits = (size) => Object.entries(LIMITS).every(([name, most]) => size[name] <= most);

const dirsAbove = (path) => [...path.matchAll(/(?!^)\//g)].map(({ index }) => path.slice(0, index));

// Calls act for each element of a list, a few at a time.
async function forEach(list, act) {
  const rest = list.values();
  const work = async () => {
    for (const one of rest) await act(one);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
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

// The paths of the files of a state that belong to sessions.
async function findOwned({ files, links, rev }, signal) {
  const claims = [...links].filter(([path, link]) => files.has(path) && link && !isLifetime(link));
  const sessions = new Set();
  await forEach([...new Set(claims.map(([, owner]) => owner))], async (owner) => {
    for (const dir of ["/ctl/sess", "/ctl/gone"]) {
      if (!sessions.has(owner) && (await filesAt(rev, signal, `${dir}/${owner}`)).length > 0) sessions.add(owner);
    }
  });
  return new Set(claims.filter(([, owner]) => sessions.has(owner)).map(([path]) => path));
}

// The paths of the changes that the user may not write.
async function findReadOnly(changes, signal) {
  const denied = [];
  await forEach(changes, async ({ path }) => (await getJSON("access", { path }, signal)).write || denied.push(path));
  return new Set(denied.sort());
}

// The step that fails if a file was deleted since it was read. Its write only fails if it is newer.
const checksOf = ({ path, is, was }) => (is && was ? [{ op: "check", path, rev: is.rev }] : []);

// The steps that bring back one file. It gets the lifetime that it had, or none.
function stepsOf({ path, is, was }, now, then) {
  const rev = is?.rev ?? 0;
  if (!was) return [{ op: "del", path, rev }];
  const value = was.text === null ? { base64: btoa(Array.from(was.bytes, (byte) => String.fromCharCode(byte)).join("")) } : { value: was.text };
  const lifetime = then.links.get(path);
  if (isLifetime(lifetime)) return [{ op: "set", path, rev, ...value }, { op: "set", path: `/ctl/link${path}`, rev: -1, value: lifetime }];
  return [{ op: isLifetime(now.links.get(path)) ? "set-persistent" : "set", path, rev, ...value }];
}
