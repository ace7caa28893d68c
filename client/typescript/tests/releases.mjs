// Checks the calls that release something, at a shutdown and in an outage. The argument is a node.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Mismatch, put, SessionLost } from "doozer-client";
import { until } from "./fake_node.mjs";
import { Relay } from "./relay.mjs";

// No lease and no timeout ends during this test. So a call that waits for one never returns.
const [lease, timeout] = [3600, 3_600_000];
const node = process.argv[2];
const other = new Client(node, { timeout });
await other.set("/ctl/lease", `${lease}s`);
const rival = await other.session();
const count = async (dir) => (await other.list(dir)).length;
let paths = 0;
const newPath = () => `/r/${paths++}`;

const takers = [
  (session, path, options) => session.lock(path, options),
  (session, path, options) => session.semaphore(path, 1, options),
  (session, path, options) => session.campaign(path, "me", options),
];

// A signal ends a wait at any of its steps, and the session leaves the queue. A held lock stays, and can be released afterwards.
for (const take of takers) {
  const [session, path] = [await new Client(node, { timeout }).session(), newPath()];
  const held = await take(rival, path);
  const moments = [() => undefined, () => new Promise(setImmediate), () => until("it has a place", async () => (await count(path)) === 2)];
  for (const moment of moments) {
    const [stop, reason] = [new AbortController(), new Error("stop")];
    const waits = [take(session, path, { signal: stop.signal }), take(session, path, { signal: stop.signal })];
    await moment();
    stop.abort(reason);
    await Promise.all([...waits, take(session, path, { signal: stop.signal })].map((wait) => assert.rejects(wait, (why) => why === reason)));
    await until("it has left the queue", async () => (await count(path)) === 1);
  }
  await held.release();

  const stop = new AbortController();
  const lock = await take(session, path, { signal: stop.signal, timeout });
  stop.abort();
  assert.deepEqual([lock.held, await count(path)], [true, 1]);
  await lock.release();
  assert.equal(await count(path), 0);
  await session.close();
}

// Only one session creates a file with the revision 0.
{
  const [session, path] = [await other.session(), newPath()];
  const rev = await session.set(`${path}/id`, "a", { rev: 0 });
  await assert.rejects(rival.set(`${path}/id`, "b", { rev: 0 }), Mismatch);
  assert.ok((await session.set(`${path}/id`, "c", { rev })) > rev);
  await session.close();
  assert.equal(await count(path), 0);
  const lost = await other.session();
  await other.delete(lost.check.path, { now: true });
  await assert.rejects(lost.set(`${path}/id`, "d", { rev: 0 }), SessionLost);
}

// A program has a lock, a registration, a mirror and a wait for a lock. It makes these calls at SIGTERM.
const program = (calls) => `
  import assert from "node:assert/strict";
  import { once } from "node:events";
  import { Client } from "doozer-client";
  const [url, path] = process.argv.slice(1);
  const [db, stop] = [new Client(url, { timeout: ${timeout} }), new AbortController()];
  const session = await db.session();
  const spares = await Promise.all(Array.from({ length: ${calls.includes("spares") ? 8 : 0} }, () => db.session()));
  const lock = await session.lock(path + "/held");
  const listed = await db.register(path + "/listed", "me", "h:1");
  const service = await db.discover(path + "/listed");
  const waiting = session.lock(path + "/busy", { signal: stop.signal }).catch(() => undefined);
  const signalled = once(process, "SIGTERM");
  console.log("ready");
  await signalled;
  ${calls}`;

/** Runs the program until it has exited, and returns the numbers of its locks, registrations and places in a queue that are left. */
async function shutDown(calls, fail = () => undefined) {
  const [path, relay] = [newPath(), await new Relay().start(node)];
  await rival.lock(`${path}/busy`);
  const child = spawn(process.execPath, ["--input-type=module", "-e", program(calls), relay.url, path], { stdio: ["ignore", "pipe", "inherit"] });
  await once(child.stdout, "data");
  await until("it waits", async () => (await count(`${path}/busy`)) === 2);
  fail(relay);
  child.kill("SIGTERM");
  await until(`the program exits after: ${calls}`, () => child.exitCode !== null).finally(() => child.kill("SIGKILL"));
  assert.equal(child.exitCode, 0, calls);
  relay.kill();
  return [await count(`${path}/held`), await count(`${path}/listed`), (await count(`${path}/busy`)) - 1];
}

const oneByOne = "stop.abort(); await waiting; await lock.release(); await listed.drain(0); await session.close(); service.close();";
for (const calls of [oneByOne, "await db.close();", `await db.close(); ${oneByOne}`, "void session.close(); void listed.close(); await db.close(); process.exit();"]) {
  assert.deepEqual(await shutDown(calls), [0, 0, 0], calls);
}

// Each call also waits for a release that another one has begun, so the program can exit after it.
for (const call of ["session.close()", "lock.release()", "waiting"]) {
  const [locks, , places] = await shutDown(`void db.close(); await ${call}; process.exit();`);
  assert.deepEqual([locks, places], [0, 0], call);
}
assert.equal((await shutDown("void db.close(); await listed.drain(0); process.exit();"))[1], 0);

// A dead or frozen cluster does not keep the program from exiting.
const failures = [(relay) => relay.kill(), (relay) => Object.assign(relay, { isFrozen: true })];
await Promise.all(failures.flatMap((fail) => [oneByOne, "await db.close();"].map((calls) => shutDown(calls, fail))));

// Nor do the repeated deletions of many sessions.
const inARow = "for (const each of spares) await each.close(); await db.close();";
await Promise.all(failures.map((fail) => shutDown(inARow, fail)));

// Only the first release in a row waits long. A program that keeps running still gets all of them through after a short outage.
for (const release of [(lock) => lock.release(), (lock) => lock.session.close()]) {
  const [path, relay] = [newPath(), await new Relay().start(node)];
  const [db, locks] = [new Client(relay.url, { timeout: 30_000 }), []];
  for (let i = 0; i < 3; i++) locks.push(await (await db.session()).lock(`${path}/${i}`));
  relay.isFrozen = true;
  await release(locks[0]);
  for (const lock of locks.slice(1)) {
    // Timers fire in the order of their times, however slow the machine is.
    assert.equal(await Promise.race([release(lock), sleep(1500, "late", { ref: false })]), undefined, String(release));
  }
  assert.equal(await count(path), 3);
  relay.isFrozen = false;
  for (const socket of relay.sockets) socket.destroy();
  await until("the locks are free", async () => (await count(path)) === 0);
  await db.close();
  relay.kill();
}

// A signal ends each call in an outage, with its reason, and leaves nothing that keeps the program alive.
const everyCall = `[
  () => db.get(path, options), () => db.set(path, "", options), () => db.delete(path, options), () => db.commit(lock.check, options),
  () => db.list(path, options), () => db.walk(path, options), () => db.leader(path, options), () => db.session(options),
  () => db.mirror(path + "/*", options), () => db.mirror(path + "/*", { ...options, save: path.slice(3) + ".json" }), () => db.discover(path, options),
  () => db.register(path, "other", "h:2", undefined, options), () => session.set(path + "/own", "", options),
]`;
const aborting = `
  const [options, reason] = [{ signal: stop.signal }, new Error("stop")];
  const early = ${everyCall}.map((call) => call());
  setTimeout(() => stop.abort(reason), 50);
  for (const ended of await Promise.allSettled(early)) assert.equal(ended.reason, reason);
  for (const call of ${everyCall}) await assert.rejects(call, (why) => why === reason);
  await db.close();`;
await shutDown(aborting, failures[1]);

// A signal does not end what a call has returned.
{
  const [stop, path] = [new AbortController(), newPath()];
  const options = { signal: stop.signal };
  const [session, mirror, listed] = [await other.session(options), await other.mirror(`${path}/*`, options), await other.register(path, "a", "h:1", undefined, options)];
  await other.commit(session.check, put(`${path}/b`, ""), options);
  stop.abort();
  await assert.rejects(other.commit(put(`${path}/never`, ""), options), { name: "AbortError" });
  const { files } = await mirror.wait(await session.set(`${path}/c`, ""));
  assert.deepEqual([[...files.keys()], listed.state], [["a", "b", "c"].map((name) => `${path}/${name}`), "alive"]);
}
await other.close();
console.log("all is well");
