// Checks each public call while its node fails. Python's every_call.py describes the arguments and the output.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Client, Lock, Mirror, put, Registration, Session } from "doozer-client";
import { until } from "./fake_node.mjs";

const lease = 600; // seconds, so that a busy machine costs no session. resend.mjs checks renewals
const [healthy, ...lists] = process.argv.slice(2);
const other = healthy && new Client(healthy, { timeout: 60_000 });
await other?.set("/ctl/lease", `${lease}s`);
const [rival, secondRival] = [await other?.session(), await other?.session()];

const count = async (t) => (await other.list(t.queue)).length;
const isFree = async (t) => (await count(t)) === 0;
const holds = async (t, lock) => lock.held && (await other.leader(t.queue)).token === lock.token && (await count(t)) === 1;
const session = (t) => t.db.session();
const lock = async (t) => (await session(t)).lock(t.queue);
const register = (t) => t.db.register(t.queue, "me", "");
const change = (t) => other.set(t.file, "new");
const next = async (loop) => (await loop.next()).value;
const readAhead = (loop) => next(loop).then(() => [next(loop)]);

async function waitInQueue(t) {
  const locks = [await rival.lock(t.queue), lock(t)];
  await until("it has a place", async () => (await count(t)) === 2);
  return locks;
}

async function waitInPool(t) {
  const [held] = [await rival.semaphore(t.queue, 2), await secondRival.semaphore(t.queue, 2)];
  const waiter = (await session(t)).semaphore(t.queue, 2);
  await until("it has a place", async () => (await count(t)) === 3);
  return [held, waiter];
}

// Each case has a step before the failure, and a call during it, which gets that step's result and returns whether its own is right.
const cases = {
  "Client.get Client.ask": [null, async (t) => (await t.db.get(t.file)).text === "old"],
  "Client.list": [null, async (t) => (await t.db.list(t.dir)).length === 1],
  "Client.walk": [null, async (t) => (await t.db.walk(t.file)).files.length === 1],
  "Client.set": [null, async (t) => (await t.db.set(t.file, "", { rev: t.rev })) > t.rev],
  "Client.delete": [null, async (t) => (await t.db.delete(t.file, { rev: t.rev })) > t.rev],
  "Client.commit Client.send": [null, async (t) => (await t.db.commit(put(t.file, "", t.rev))) > t.rev],
  "Client.watch": [null, async (t) => (await next(t.db.watch(t.file, { rev: t.rev }))).rev === t.rev],
  "Client.follow": [null, async (t) => (await next(t.db.follow(t.file))).rev === t.rev],
  "Client.mirror": [null, async (t) => (await t.db.mirror(t.file)).get(t.file).rev === t.rev],
  "Client.discover": [null, async (t) => (await t.db.discover(t.dir)).active[0].rev === t.rev],
  "Client.session": [null, async (t) => (await session(t)).alive],
  "Client.register": [null, async (t) => (await register(t)) && (await count(t)) === 1],
  "Client.lead": [null, (t) => new Promise((resolve) => void t.db.lead(t.queue, (term) => holds(t, term).then(resolve).then(() => once(term.signal, "abort"))))],
  "Client.leader": [null, async (t) => (await t.db.leader(t.queue)) === undefined],
  "Client.close Session.close": [lock, (t) => t.db.close().then(() => isFree(t))],
  "Session.set": [session, async (t, own) => (await own.set(t.file, "")) > t.rev],
  "Session.renew": [lock, (t, held) => held.session.renew().then(() => holds(t, held))],
  "Session.lock": [session, async (t, own) => holds(t, await own.lock(t.queue))],
  "Session.lock at once": [session, async (t, own) => holds(t, await own.lock(t.queue, 0))],
  "Session.semaphore": [session, async (t, own) => holds(t, await own.semaphore(t.queue, 2))],
  "Session.campaign": [session, async (t, own) => holds(t, await own.campaign(t.queue, "me"))],
  "Lock.release Session.leave": [lock, (t, held) => held.release().then(() => isFree(t))],
  "Registration.close": [register, (t, server) => server.close().then(() => isFree(t))],
  "Registration.drain": [register, (t, server) => server.drain(0).then(() => isFree(t))],
  "idle Client.watch": [(t) => readAhead(t.db.watch(t.file, { rev: t.rev })), async (t, [seen]) => (await change(t)) === (await seen).rev],
  "idle Client.leaders": [(t) => readAhead(t.db.leaders(t.queue)), async (t, [leader]) => (await rival.lock(t.queue)).token === (await leader).token],
  "idle Mirror.wait": [(t) => t.db.mirror(t.file), async (t, mirror) => (await mirror.wait(await change(t))).files.get(t.file).text === "new"],
  "idle Session.lock": [waitInQueue, (t, [held, waiter]) => held.release().then(async () => holds(t, await waiter))],
  "idle Session.semaphore": [waitInPool, (t, [held, waiter]) => held.release().then(async () => (await waiter).held && (await count(t)) === 2)],
  "idle Lock.waitLost": [lock, (_, held) => other.delete(held.check.path, { now: true }).then(() => held.waitLost())],
};

// Methods that send no request, or are private. Add no private one: it would collide with that of a subclass.
const exempt = {
  Client: "watchAfter",
  Session: `waitChange enter watchLocks guard readLock lose sendRenewal noteAnswer checkOpen take takeTurn leaveLatePlaces
    leaveRevivedPlaces hold awaitLock lossOr deletePlace findPlace commitDurably`,
  Lock: "",
  Registration: "keep update",
  Mirror: `start connectFirst showSaved run connect losesShownFile readState follow offer confirm save fail finish wake check get changes
    differences close`,
};
const covered = Object.keys(cases).join(" ").split(" ");
for (const [kind, { prototype }] of Object.entries({ Client, Session, Lock, Registration, Mirror })) {
  const members = [prototype, Object.getPrototypeOf(prototype)].flatMap((owner) => Object.entries(Object.getOwnPropertyDescriptors(owner)));
  const methods = members.filter(([name, { value }]) => value && !(name in {})).map(([name]) => name);
  assert.deepEqual(methods.filter((name) => !covered.includes(`${kind}.${name}`) && !exempt[kind].split(/\s+/).includes(name)), [], `a method of ${kind} has no case`);
}

const runs = [];
for (const [i, urls] of lists.entries()) {
  for (const [name, [prepare, call]] of Object.entries(cases)) {
    const [db, dir] = [new Client(urls, { timeout: 60_000 }), `/${rival.name}/${i}/${runs.length}`];
    Object.assign(db.nodes.choice, { first: 0, isDue: false, lookAround: () => undefined });
    const trial = { db, dir, file: `${dir}/file`, queue: `${dir}/queue`, rev: await db.set(`${dir}/file`, "old") };
    const prepared = await prepare?.(trial);
    runs.push(async () => {
      const begun = performance.now();
      assert.ok(await call(trial, prepared), `${name} in ${dir}`);
      console.error(`${((performance.now() - begun) / 1000).toFixed(2)} s ${dir} ${name}`);
    });
  }
}
if (healthy) {
  console.log("ready");
  await once(process.stdin, "data");
  await Promise.all(runs.map((run) => run()));
}
console.log("all is well");
process.exit();
