// Checks semaphores. The argument is the address of a proxy that refuses watches, so a holder has to read its place.
import assert from "node:assert/strict";
import { Client, Locked, SessionLost } from "doozer-client";
import { until } from "./fake_node.mjs";

const db = new Client(process.argv[2], { timeout: 60_000 });
const [a, b, c] = await Promise.all([1, 2, 3].map(() => db.session({ lease: 3600 })));
const [first, second] = [await a.semaphore("/pool", 2), await b.semaphore("/pool", 2)];
await db.commit(first.check, second.check);
await assert.rejects(c.semaphore("/pool", 2, 0), Locked);
for (const holders of [0, 2.5, undefined]) await assert.rejects(c.semaphore("/pool", holders), TypeError);
for (const holders of [1, 3]) await assert.rejects(c.semaphore("/pool", holders), { reason: "HOLDERS_DIFFER" });
await assert.rejects(c.semaphore("/pool", 501), /1 to 500/);

const waiter = c.semaphore("/pool", 2);
await until("it has a place", async () => (await db.list("/pool")).length === 3);
assert.equal(await Promise.race([second.waitLost(3000), waiter]), false); // although it is not the first of the queue
await db.delete(second.check.path, { now: true });
assert.ok((await second.waitLost()) && first.held);
assert.ok(first.token < second.token && second.token < (await waiter).token);

// The tasks of one session hold a semaphore together. Further tasks wait, and cost no session.
const countSessions = async () => (await db.list("/ctl/sess")).length;
const before = await countSessions();
const held = await Promise.all([1, 2, 3].map(() => a.semaphore("/tasks", 3)));
await db.commit(...held.map((lock) => lock.check));
assert.equal(new Set(held.map((lock) => lock.token)).size, 3);
for (const session of [a, b]) await assert.rejects(session.semaphore("/tasks", 3, 0), Locked);
const stop = new AbortController();
const aborted = assert.rejects(a.semaphore("/tasks", 3, { signal: stop.signal }), { name: "AbortError" });
const [fourth, fifth] = [a.semaphore("/tasks", 3), a.semaphore("/tasks", 3)];
const ended = assert.rejects(fifth, SessionLost);
stop.abort();
await aborted;
await held[1].release();
held[1] = await fourth;
await until("the session of the released place has ended", async () => (await countSessions()) === before + 2);

// All places end with the session.
await a.close();
await ended;
assert.deepEqual([held.map((lock) => lock.held), await db.list("/tasks"), await countSessions()], [[false, false, false], [], before - 1]);
await db.close();
console.log("all is well");
