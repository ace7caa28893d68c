// Checks the shared stream against a real node. internal/test/ext/clients/sharing_test.go has the arguments.
import assert from "node:assert/strict";
import { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Denied, put, TooLate } from "doozer-client";
import { until } from "./fake_node.mjs";

const [, , user, adminFile, dir, rules] = process.argv;
const admin = await Client.fromFile(adminFile, { timeout: 60_000 });
const warnings = [];
console.warn = (text) => warnings.push(text);
let dials = 0;
const sockets = new Set(); // the open ones
const { connect } = Socket.prototype;
Socket.prototype.connect = function (...given) {
  dials++;
  sockets.add(this.on("close", () => sockets.delete(this)));
  return connect.apply(this, given);
};

const nextRev = async (watch) => (await watch.next()).value.rev;

/** Returns a live set of the watches in a client's shared streams. */
function track(db) {
  const [carried, add] = [new Set(), db.sharing.add.bind(db.sharing)];
  db.sharing.add = (watch, signal) => {
    const takeEnd = watch.takeEnd.bind(watch);
    watch.takeEnd = (event) => carried.delete(watch) && takeEnd(event);
    carried.add(watch);
    add(watch, signal);
  };
  return carried;
}

/** New watches join in batches, and cost the others no change, also inside a transaction. */
async function checkMany(db, keep, carried) {
  const [opened, open, begun] = [[], db.nodes.open.bind(db.nodes), performance.now()];
  db.nodes.open = (r, silence) => opened.push(r.path) && open(r, silence);
  const [first, revs, watches] = [keep(db.watch(`${dir}/many/*`)), [], []];
  for (let group = 0; group < 20; group++) {
    for (let i = 0; i < 10; i++) watches.push(keep(db.watch(`${dir}/many/${group}`)));
    revs.push(await db.commit(put(`${dir}/many/${group}`, ""), put(`${dir}/many/other`, "")));
  }
  for (const rev of revs) assert.deepEqual([await nextRev(first), await nextRev(first)], [rev, rev]);
  for (const [i, watch] of watches.entries()) assert.equal(await nextRev(watch), revs[Math.floor(i / 10)]);
  await until("all have joined", () => carried.size === 201);
  const [streams, took] = [opened.filter((path) => path === "/v1/watches").length, performance.now() - begun];
  const alone = 16 * Math.ceil(took / 5000);
  assert.ok(streams <= 2 + took / 200 && dials <= streams + alone + 12, `${streams} streams, ${dials} dials`);
}

/** Replaces each request for a shared stream with the result of a call. */
function changeSharedRequests(db, change) {
  const open = db.nodes.open.bind(db.nodes);
  db.nodes.open = async (r, silence) => open(r.body ? await change(r) : r, silence);
}

const hang = (r) => sleep(3_600_000, undefined, { signal: r.signal });

/** A short watch begins with a stream of its own, however many have come before it. */
async function checkShortWatches(db, keep) {
  keep(await db.mirror(`${dir}/settings`));
  const [opened, open] = [[], db.nodes.open.bind(db.nodes)];
  db.nodes.open = (r, silence) => opened.push(r.path) && open(r, silence);
  for (let i = 0; i < 20; i++) {
    const watch = db.watch(`${dir}/result`);
    assert.equal(await db.set(`${dir}/result`, ""), await nextRev(watch));
    await watch.return();
  }
  assert.equal(opened.filter((path) => path === "/v1/watch").length, 20);
}

/** Mirrors, registrations, and watches beyond the first 16 begin in the shared stream, without a request of their own. */
async function checkSharedStart(db, keep) {
  const [opened, open] = [[], db.nodes.open.bind(db.nodes)];
  db.nodes.open = (r, silence) => opened.push(r.path) && open(r, silence);
  db.sharing.admitAlone = () => false;
  const [mirror, watch] = [keep(await db.mirror(`${dir}/start`)), keep(db.watch(`${dir}/start`))];
  keep(await db.register(dir, "starter", ""));
  const rev = await db.set(`${dir}/start/a`, "");
  await mirror.wait(rev);
  assert.deepEqual([await nextRev(watch), await nextRev(keep(db.watch(`${dir}/start`, { rev })))], [rev, rev]);
  assert.deepEqual(new Set(opened), new Set(["/v1/watches"]));

  // A watch that the node refuses gets its own error, and the others stay.
  await assert.rejects(db.watch("/forbidden/*").next(), Denied);
  await assert.rejects(db.watch("no/slash*").next(), { status: 400 });
  assert.equal(await db.set(`${dir}/start/a`, ""), await nextRev(watch));
  assert.deepEqual([opened.filter((path) => path === "/v1/watch").length, db.sharing.isOffered], [2, true]);
}

/** A watch joins the shared stream while its reader waits, is inside a transaction, or has read nothing. Each gets each change once. */
async function checkJoin(db, keep, carried) {
  const [waiting, midway, unread] = [1, 2, 3].map(() => keep(db.watch(`${dir}/join/*`)));
  const [want, got] = [[], []];
  const write = async () => {
    const rev = await db.commit(put(`${dir}/join/a`, ""), put(`${dir}/join/b`, ""));
    want.push([`${dir}/join/a`, rev], [`${dir}/join/b`, rev]);
  };
  const reading = (async () => {
    for await (const { path, rev } of waiting) got.push([path, rev]);
  })();
  await write();
  await midway.next();
  await until("all have joined", () => write().then(() => carried.size === 3));
  await until("their own connections are closed", () => write().then(() => sockets.size === 2));

  for (const [watch, changes] of [[midway, want.slice(1)], [unread, want]]) {
    for (const change of changes) assert.deepEqual(await watch.next().then(({ value }) => [value.path, value.rev]), change);
  }
  await until("the first has all", () => got.length >= want.length);
  assert.deepEqual(got, want);
  await waiting.return();
  await reading;
}

/** If the history is gone when a watch joins, it continues with its own stream. */
async function checkJoinTooLate(db, keep, carried) {
  let hasAsked = false;
  changeSharedRequests(db, (r) => {
    hasAsked = true;
    return { ...r, body: r.body.replace(/"after":"\d+"/g, '"after":"20000"') };
  });
  const [waiting, unread] = [1, 2].map(() => keep(db.watch(`${dir}/late`)));
  const first = await db.set(`${dir}/late`, "");
  assert.equal(await nextRev(waiting), first);
  const next = nextRev(waiting);
  await until("both were refused", () => hasAsked && carried.size === 0);
  const open = db.nodes.open.bind(db.nodes);
  db.nodes.open = (r, silence) => (r.body ? open(r, silence) : Promise.reject(new Error("the watch has given up its stream")));
  const second = await admin.set(`${dir}/late`, "");
  assert.deepEqual([await next, await nextRev(unread), await nextRev(unread)], [second, first, second]);
}

/** The unread changes of all watches have one limit, and no watch loses a change by it. */
async function checkBudget(db, keep, carried) {
  const [read, ...unread] = Array.from({ length: 24 }, () => keep(db.watch(`${dir}/budget`)));
  await until("all have joined", () => carried.size === 24);
  const [inboxes, revs] = [[...carried], []];
  while (revs.length < 5) {
    const next = nextRev(read);
    revs.push(await admin.set(`${dir}/budget`, "x".repeat(1 << 18)));
    assert.equal(await next, revs.at(-1));
    if (revs.length === 1) for (const watch of unread) assert.equal(await nextRev(watch), revs[0]);
  }
  await until("some have left", () => carried.size < 24);
  const used = () => inboxes.reduce((sum, { size }) => sum + size, 0);
  assert.ok(used() <= 16 << 20 && carried.size >= 12, `${used()} bytes, ${carried.size} watches`);
  for (const watch of unread.slice(1)) for (const rev of revs.slice(1)) assert.equal(await nextRev(watch), rev);
  await db.close();
  assert.deepEqual([used(), db.sharing.budget.used], [0, 0]);
}

/** Closing ends all that is open or being opened, and single reads still work. */
async function checkClose(db) {
  const [mirror, listed, session] = [await db.mirror(`${dir}/close`), await db.register(dir, "closed", ""), await db.session()];
  const lock = await session.lock(`${dir}/closed-lock`);
  const [leaders, following] = [db.leaders(`${dir}/nobody`), db.follow(`${dir}/closed`)];
  await Promise.all([leaders.next(), following.next()]);
  const loops = [leaders, db.watch(`${dir}/close`), db.follow(`${dir}/close`), mirror.changes()].map((loop) => loop.next());
  const opening = Promise.allSettled([db.mirror(`${dir}/close`), db.session(), db.register(dir, "never", "")]);
  await Promise.all([db.close(), db.close()]);

  for (const { done } of await Promise.all([...loops, following.next()])) assert.ok(done);
  for (const { reason } of await opening) assert.match(String(reason), /the client was closed/);
  assert.deepEqual([listed.state, session.state, lock.held], ["ended", "ended", false]);
  assert.throws(() => mirror.view, /is closed/);
  await until("the connections are closed", () => sockets.size === 0);
  for (const path of [listed.path, lock.check.path, `${dir}/never`]) await until(`${path} is gone`, async () => (await db.walk(path)).files.length === 0);
}

/** Further watches share another stream. */
async function checkFullStream(db) {
  const spec = { glob: `${dir}/full`, after: String((await admin.set(`${dir}/full`, "")) - 1), seen: 0 };
  const follow = (resolve, takeEnd) => db.sharing.add({ spec: { ...spec }, takeChange: () => resolve(), takeEnd }, new AbortController().signal);
  await Promise.all(Array.from({ length: 1026 }, () => new Promise(follow)));
}

/** A watch that is not read takes bounded memory, delays no lock, and loses nothing. */
async function checkSlowReader(db, keep, carried) {
  const [slow, lock] = [keep(db.watch(`${dir}/long`)), await keep(await db.session()).lock(`${dir}/lock`)];
  await until("the lock is watched", () => carried.size === 2);
  const [inbox, revs] = [[...carried].find(({ spec }) => spec.glob.endsWith("/long")), []];
  while (revs.length < 8) revs.push(await admin.set(`${dir}/long`, "x".repeat(1 << 19)));
  await until("the watch has left", () => carried.size === 1);
  await admin.delete(lock.check.path, { now: true });
  assert.ok((await lock.waitLost(60_000)) && inbox.size < 3 << 20);
  for (const rev of revs) assert.equal(await nextRev(slow), rev);
}

const work = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms); // occupies the event loop, but no core

/** A reader that works through its backlog lets the event loop turn. */
async function checkBusyReader(db, keep) {
  const watch = keep(db.watch(`${dir}/busy/*`));
  await db.commit(...Array.from({ length: 10 }, (_, i) => put(`${dir}/busy/${i}`, "")));
  let turns = 0;
  for (let i = 0; i < 10; i++) {
    await watch.next();
    setImmediate(() => turns++);
    work(11);
  }
  assert.ok(turns >= 5, `${turns} turns`);
}

/** A program that works while an answer arrives keeps its connection. */
async function checkBusyProgram(db) {
  await db.list(dir);
  for (let i = 0; i < 10; i++) {
    const both = [sleep(5).then(() => db.list(dir)), sleep(5).then(() => work(50))];
    work(10); // both timers are due together
    await Promise.all(both);
  }
  assert.ok(dials <= 2, `${dials} dials`);
}

/** An error ends only its own watch. */
async function checkErrors(db, keep, carried) {
  const [good, lent] = [keep(db.watch(`${dir}/good`)), db.watch("/lent/*")];
  await assert.rejects(db.watch("/forbidden/*").next(), Denied);
  await assert.rejects(db.watch(`${dir}/good`, { rev: 20000 }).next(), TooLate);
  await until("both have joined", () => carried.size === 2);
  await admin.set(rules, (await admin.get(rules)).text.replace("/lent/", "/other/"));
  await assert.rejects(lent.next(), Denied);
  assert.deepEqual([await db.set(`${dir}/good`, ""), 1], [await nextRev(good), carried.size]);
}

/** If the stream's node lacks the history, a mirror and a lock continue by themselves, and return. */
async function checkShortHistory(db, keep, carried) {
  const [mirror, lock] = [keep(await db.mirror(`${dir}/short`)), await keep(await db.session()).lock(`${dir}/lock`)];
  await until("the lock is watched", () => carried.size === 2);
  const [before, open] = [[...carried], db.nodes.open.bind(db.nodes)];
  db.nodes.open = (r, silence) => {
    if (r.body) db.nodes.open = open;
    return open({ ...r, body: r.body?.replace(/"after":"\d+"/g, '"after":"20000"') }, silence);
  };
  keep(await db.mirror(`${dir}/short`));
  await until("all have returned", () => carried.size === 3 && !before.some((watch) => carried.has(watch)));
  await mirror.wait(await admin.set(`${dir}/short`, ""));
  assert.ok(lock.held);
  await admin.delete(lock.check.path, { now: true });
  assert.ok(await lock.waitLost(60_000));
}

/** If the route of shared streams is unknown, as behind a proxy that rewrites it, watches and locks work without it. */
async function checkUnknownRoute(db, keep) {
  const open = db.nodes.open.bind(db.nodes);
  db.nodes.open = (r, silence) => open({ ...r, path: r.path.replace("watches", "unknown") }, silence);
  const [watch, lock] = [keep(db.watch(`${dir}/old`)), await keep(await db.session()).lock(`${dir}/lock`)];
  assert.equal(await admin.set(`${dir}/old`, ""), await nextRev(watch));
  await admin.delete(lock.check.path, { now: true });
  assert.ok(await lock.waitLost(60_000));
  await until("the refusal is noted", () => !db.sharing.isOffered);
  assert.equal(await admin.set(`${dir}/old`, ""), await nextRev(watch));
}

/** A lost lock is noticed while requests work, and the stream does not open again. */
async function checkLockWithoutStream(db, keep, carried) {
  const lock = await keep(await db.session()).lock(`${dir}/lock`);
  await until("the lock is watched", () => [...carried][0]?.isLive);
  changeSharedRequests(db, hang);
  keep(db.watch(`${dir}/any`));
  await until("the stream has closed", () => ![...carried][0].isLive);
  await admin.delete(lock.check.path, { now: true });
  assert.ok(await lock.waitLost(60_000));
}

/** In a fleet, a lock without a stream is read only after three head starts of the renewals, because a read can cost a handshake. */
async function checkLockInFleet(db, keep, carried) {
  const [began, headStart] = [performance.now(), 2000];
  Object.defineProperty(db.nodes.choice, "headStartOfRenewals", { value: headStart });
  await checkLockWithoutStream(db, keep, carried);
  assert.ok(performance.now() - began >= 3 * headStart);
}

/** Mistakes that would be silent name their cause. */
async function checkWarnings(db, keep) {
  await db.set(`${dir}/report/schedule`, "");
  const session = keep(await db.session());
  for (const timeout of [0, 1900]) await assert.rejects(session.lock(`${dir}/report`, timeout), { name: "DoozerError", reason: "STRAY_FILE", message: /report\/schedule is in the way/ });
  keep(await db.register(dir, "server", "", { run: async () => false }));
  for (const text of ["schedule is in the way", "returned false"]) await until(text, () => warnings.join().includes(text));
}

/** The log gets each new reason of a failing check, after a pause. This moves the clock, so it is the last check. */
async function checkNewReasons(db, keep) {
  const reasons = ["refused"];
  const now = performance.now.bind(performance);
  keep(await db.register(dir, "failing", "", { run: () => Promise.reject(new Error(reasons.pop() ?? "status 400")), interval: 200 }));
  await until("the first reason", () => warnings.join().includes("not listed: refused"));
  performance.now = () => now() + 10_000;
  await until("the lasting reason", () => warnings.join().includes("not listed: status 400"));
}

const ofLoad = [checkMany, checkFullStream, checkSlowReader, checkBusyReader, checkBusyProgram, checkBudget];
const ofLife = [checkShortWatches, checkSharedStart, checkJoin, checkJoinTooLate, checkClose];
for (const check of [...ofLife, ...ofLoad, checkLockWithoutStream, checkLockInFleet, checkErrors, checkShortHistory, checkUnknownRoute, checkWarnings, checkNewReasons]) {
  const [db, kept] = [await Client.fromFile(user, { timeout: 60_000 }), []];
  db.nodes.choice.takeRedial = () => false; // on a busy machine, hedges would add to the counted connections
  dials = 0;
  sockets.clear();
  await check(db, (opened) => kept.push(opened) && opened, track(db));
  for (const opened of kept) await (opened.close ?? opened.return).call(opened);
  await db.close();
}
console.log("all is well");
