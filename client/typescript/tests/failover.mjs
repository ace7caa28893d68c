// Use a cluster while its nodes are killed. See internal/test/ext/clients/languages_test.go. The addresses of the nodes are the first argument.
// After "ready", one line on standard input says that a node was killed.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHTTPServer } from "node:http";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as doozer from "doozer-client";
import { ignoreStalls, skip } from "./stalls.mjs";

const LEASE = 600; // seconds; the nodes count a stall against a lease

ignoreStalls();
const db = new doozer.Client(process.argv[2], { timeout: 60_000 });

async function checkFiles() {
  let rev = await db.set("/f/ab", "one", { rev: 0 });
  await assert.rejects(db.set("/f/ab", "two", { rev: 0 }), doozer.Mismatch);
  rev = await db.set("/f/ab", Uint8Array.of(255), { rev });
  const file = await db.get("/f/ab");
  assert.deepEqual([file.value, file.rev], [Uint8Array.of(255), rev]);
  await assert.rejects(db.get("/f/none"), doozer.NotFound);
  await assert.rejects(db.get("/f"), doozer.DoozerError);
  await db.commit(doozer.check("/f/ab", rev), doozer.put("/f/c", "three"), doozer.del("/f/ab"));
  assert.deepEqual(
    (await db.list("/f")).map((entry) => entry.name),
    ["c"],
  );
  await assert.rejects(db.delete("/f/c", { rev: 1 }), doozer.Mismatch);
  assert.throws(() => new doozer.Client("10.0.0.1:8080"), TypeError);
}

/** A node that accepts connections, but never answers, delays only the first request. */
async function checkHungNode(urls) {
  const connections = [];
  const hung = createServer((connection) => connections.push(connection)).listen(0, "127.0.0.1");
  await once(hung, "listening");
  const beginAtHung = (timeout) => {
    const client = new doozer.Client(`http://127.0.0.1:${hung.address().port},${urls}`, { timeout });
    Object.assign(client.nodes.choice, { first: 0, prepare() {} }); // without probes
    return client;
  };
  assert.equal((await beginAtHung(12_000).get("/f/c")).text, "three");
  const session = await beginAtHung(12_000).session({ lease: 4 });
  assert.ok(session.alive, "the session was made in time");
  await session.close();
  const hasty = new doozer.Client(`http://127.0.0.1:${hung.address().port}`, { timeout: 1000 });
  await assert.rejects(hasty.set("/f/c", "four"), doozer.Unavailable); // it has only asked for a stamp
  const client = beginAtHung(60_000);
  const rev = await client.set("/f/c", "three");
  assert.notEqual(client.nodes.choice.first, 0, "the next request begins with another node");
  assert.equal((await client.get("/f/c")).rev, rev);
  for (const connection of connections) connection.destroy();
  hung.close();
}

/** Lets `fail` handle the next request of a registration. Returns a function that tells whether that has happened. */
function failNextReport(fail) {
  const { ask } = db;
  db.ask = async (...request) => {
    const send = () => ask.apply(db, request);
    if (!request[1].startsWith("/v1/instances/")) return send();
    db.ask = ask;
    return fail(send);
  };
  return () => db.ask === ask;
}

/**
 * After the loss of its session, a registration writes the file again, also if the first attempt fails. A later registration keeps
 * the name.
 */
async function checkRegistration() {
  const link = "/ctl/link/services/web/2";
  const registration = await db.register("/services/web", "2", "10.0.0.8:80");
  const owner = registration.session.name;
  const hasFailed = failNextReport(() => {
    throw new doozer.Unavailable("a test");
  });
  await db.delete("/ctl/sess/" + owner);
  skip((1000 * LEASE) / 3); // the next renewal notices the end
  for (const end = performance.now() + 60_000; ; await sleep(50)) {
    assert.ok(performance.now() < end, "the file is not written again");
    const now = await db.get(link).catch((why) => assert.ok(why instanceof doozer.NotFound, why));
    // The cluster has the file before the registration has its new session.
    if (now && now.text !== owner && now.text === registration.session.name) break;
  }
  assert.ok(hasFailed(), "the first attempt failed");

  // A restore brings back the file of an earlier process, whose session has ended.
  await db.commit(doozer.put("/services/web/2", "10.0.0.7:80"), doozer.put(link, "ended"));
  for (const end = performance.now() + 60_000; (await db.get("/services/web/2")).text !== "10.0.0.8:80"; await sleep(50)) {
    assert.ok(performance.now() < end && !registration.replaced, "a predecessor has replaced the registration");
  }

  const next = await db.register("/services/web", "2", "10.0.0.9:80");
  for (const end = performance.now() + 60_000; !registration.replaced; await sleep(50)) {
    assert.ok(performance.now() < end, "the first registration does not end");
  }
  await registration.close();
  assert.equal((await db.get("/services/web/2")).text, "10.0.0.9:80");
  await next.close();
}

/** Waits until the file of a service, and the reason why it is not listed, are as wanted. */
async function awaitFiles(id, listed, reason) {
  const read = (path) => db.get(path).then((file) => file.text, (why) => assert.ok(why instanceof doozer.NotFound, why) ?? "");
  for (const end = performance.now() + 60_000; ; await sleep(20)) {
    const got = [await read(`/services/web/${id}`), await read(`/ctl/unhealthy/services/web/${id}`)];
    if (got[0] === listed && got[1] === reason) return;
    assert.ok(performance.now() < end, `${got} is not ${[listed, reason]}`);
  }
}

/** A service is listed while it is healthy, and otherwise the tree says why it is not. Of two with one name, the last one stays. */
async function checkHealth() {
  let problem = "the disk is\n full";
  const run = async () => {
    if (problem === "hangs") await sleep(1000);
    else if (problem) throw new Error(problem);
  };
  const registration = await db.register("/services/web", "3", "10.0.0.9:80", { run, interval: 20, timeout: 500, failures: 2 });
  await awaitFiles("3", "", "the disk is full");
  const hasFailed = failNextReport(async (send) => {
    await send();
    throw new doozer.OutcomeUnknown("a test");
  });
  for (const [next, listed, reason] of [
    ["", "10.0.0.9:80", ""],
    ["hangs", "", "no result within 0.5 s"],
    ["", "10.0.0.9:80", ""],
  ]) {
    problem = next;
    await awaitFiles("3", listed, reason);
  }
  assert.ok(hasFailed() && !registration.replaced, "an answer was lost");
  await db.delete("/ctl/sess/" + (await db.get("/ctl/link/services/web/3")).text);
  problem = "ill";
  await awaitFiles("3", "", "ill");
  const next = await db.register("/services/web", "3", "10.0.0.10:80");
  problem = "";
  for (const end = performance.now() + 60_000; !registration.replaced; await sleep(20)) {
    assert.ok(performance.now() < end, "the first registration does not end");
  }
  await registration.close();
  await awaitFiles("3", "10.0.0.10:80", "");
  await next.close();
}

/** The ready-made check fails for a server that is ill, and for one that is not there. */
async function checkProbe() {
  let status = 204;
  const server = createHTTPServer({ keepAliveTimeout: 0 }, (_, answer) => {
    answer.writeHead(status, "Ill", { "Content-Type": "text/plain" });
    answer.end(status === 204 ? undefined : "no disk");
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = `http://127.0.0.1:${server.address().port}/health`;
  const { run } = doozer.checkHTTP(url + "?secret=x");
  const signal = AbortSignal.timeout(60_000);
  await run(signal);
  status = 503;
  await assert.rejects(run(signal), { message: `GET ${url}: 503 Ill: no disk` });
  server.close();
  server.closeAllConnections();
  await assert.rejects(run(signal), { message: new RegExp(`^GET ${url}: .*ECONNREFUSED`) });
  assert.throws(() => doozer.checkHTTP("127.0.0.1:80"), TypeError);
}

await db.set("/ctl/lease", `${LEASE}s`);
await checkFiles();
await checkHungNode(process.argv[2]);
await checkRegistration();
await checkHealth();
await checkProbe();
const session = await db.session();
const now = Date.now;
Date.now = () => now() - 3_600_000;
assert.ok(session.alive, "the session outlives a clock that is set back");
Date.now = now;
const lock = await session.lock("/locks/x");
const other = await db.session({ lease: LEASE, label: "the other one" });
await assert.rejects(other.lock("/locks/x", 0), doozer.Locked);
const boss = await session.campaign("/boss", "me");
assert.deepEqual({ ...(await db.leader("/boss")), value: 0 }, { value: 0, text: "me", token: boss.token });
const registration = await db.register("/services/web", "1", "10.0.0.7:80");
const seen = [];
const watching = (async (rev) => {
  for await (const change of db.watch("/n/*", { rev })) {
    if (seen.push(new TextDecoder().decode(change.value)) === 200) return;
  }
})(await db.set("/begin", ""));
const mirror = await db.mirror("/n/*");
const nextLock = other.lock("/locks/x", 600_000); // it waits during all of the following writes

console.log("ready");
await once(process.stdin, "data");
process.stdin.destroy();
for (let number = 0; number < 200; number++) await db.set(`/n/${number}`, String(number), { rev: 0 }); // a node dies meanwhile
await watching;
assert.deepEqual(
  seen,
  Array.from({ length: 200 }, (_, number) => String(number)),
);
const { files } = await db.walk("/n/*");
const view = await mirror.wait(Math.max(...files.map((file) => file.rev)), 60_000);
assert.deepEqual([...view.files.values()], files, "the mirror outlives a node");
mirror.close();
assert.ok(session.alive, "the session outlives a node");
assert.equal((await db.get("/services/web/1")).text, "10.0.0.7:80");
await db.commit(lock.check, doozer.put("/done", "yes"));
await session.set("/report", "draft");
await db.commit(doozer.putPersistent("/report", "final"));
await assert.rejects(db.get("/ctl/link/report"), doozer.NotFound);
await lock.release();
assert.ok((await nextLock).token > lock.token);
await assert.rejects(db.commit(lock.check, doozer.put("/done", "twice")), doozer.Mismatch);
await session.close();
await assert.rejects(session.set("/late", ""), doozer.SessionLost);
assert.equal(await db.leader("/boss"), undefined);
await registration.close();
await assert.rejects(db.get("/services/web/1"), doozer.NotFound);
await other.close();
console.log("all is well");
