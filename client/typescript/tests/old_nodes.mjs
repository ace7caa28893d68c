// Checks the client during an upgrade. The arguments are a node of release 1.11.0, and a new node of the same cluster.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as dial, createServer } from "node:net";
import { pipeline } from "node:stream";
import { Client, check, del, put } from "doozer-client";
import { until } from "./fake_node.mjs";

const [oldNode, newNode] = process.argv.slice(2);
const warnings = [];
console.warn = (text) => warnings.push(text);
Math.random = () => 0.05; // for short pauses between attempts
const admin = new Client(newNode, { timeout: 60_000 });
const step = /runs a release before 1\.12\.0: upgrade the nodes first, and then the libraries/;

/**
 * Starts an address that leads to the new node. Its method `leadTo` replaces that node, as a restart with another release does. With
 * `keepsOpen`, only new connections reach the other node, as behind a load balancer.
 */
async function startAddress() {
  let target = new URL(newNode);
  const open = new Set();
  const server = createServer((socket) => open.add(pipeline(socket, dial(Number(target.port), target.hostname), socket, () => open.delete(socket))));
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const leadTo = (url, { keepsOpen = false } = {}) => {
    target = new URL(url);
    if (!keepsOpen) for (const socket of open) socket.destroy();
  };
  return { url: `http://127.0.0.1:${server.address().port}`, leadTo };
}

/** Returns a client that begins at the first address. */
function connect(...urls) {
  const db = new Client(urls, { timeout: 60_000 });
  Object.assign(db.nodes.choice, { first: 0, prepare() {}, lookAround() {} }); // without probes
  return db;
}

/** The calls that need a new node. They get a revision after which /old/a is unchanged. */
const newCalls = [
  (db, rev) => db.set("/old/a", "new", { rev }),
  (db, rev) => db.delete("/old/a", { rev }),
  (db, rev) => db.commit(put("/old/a", "new", rev)),
  (db, rev) => db.send([del("/old/a", rev)], true),
  (db, rev) => db.session().then((session) => session.set("/old/a", "new", { rev })),
  (db) => db.delete("/old/a", { now: true }),
  (db) => db.commit(del("/old/a"), { now: true }),
  (db) => db.session().then(({ name }) => db.delete(`/ctl/sess/${name}`)),
  (db) => db.session().then(({ name }) => db.commit(del(`/ctl/sess/${name}`))),
  (db) => db.set(`/queue/${"A".repeat(26)}-http`, ""),
  (db) => db.commit(put(`/queue/${"A".repeat(26)}-http`, "")),
  (db) => db.walk("/old"),
  (db, rev) => db.watch("/old", { rev }).next(),
  (db) => db.follow("/old").next(),
  (db) => db.mirror("/old"),
  (db) => db.discover("old"),
  (db) => db.register("old", "a", "a:1"),
];

/** Such a call fails with the step to take if all nodes are old, and otherwise finds the new one. */
async function checkNewCalls() {
  for (const call of newCalls) {
    const [rev, refused, served] = [await admin.set("/old/a", "old"), connect(oldNode, oldNode), connect(oldNode, oldNode, newNode)];
    await assert.rejects(call(refused, rev), { name: "Unavailable", reason: "OLD_NODES", message: step }, String(call));
    assert.equal((await admin.get("/old/a")).rev, rev, String(call));
    await call(served, rev);
    await Promise.all([refused.close(), served.close()]);
  }
}

/** All other calls work at an old node. */
async function checkOldCalls() {
  const db = connect(oldNode);
  const mirror = await db.mirror("/plain/*");
  db.sharing.admitAlone = () => false;
  const watch = db.watch("/plain/*");
  const rev = await db.set("/plain/a", "", { rev: 0 });
  assert.deepEqual([(await watch.next()).value.rev, (await mirror.wait(rev)).files.size, db.sharing.isOffered], [rev, 1, true]);
  await db.commit(check("/plain/a", rev), del("/plain/a"));

  const session = await db.session();
  await (await session.lock("/plain/lock")).release();
  assert.deepEqual((await db.walk("/plain/**")).files, []);
  const lock = await session.lock("/plain/lock");
  await admin.delete(lock.check.path, { now: true });
  assert.ok(await lock.waitLost(60_000));
  await db.close();
}

/** After a rollback, what needs a new node waits for one, and says so. The other watches continue. */
async function checkRollback() {
  const address = await startAddress();
  const db = connect(address.url);
  const [mirror, wild, service, watch] = [await db.mirror("/back"), await db.mirror("/back/*"), await db.discover("back"), db.watch("/back")];
  let isHealthy = true;
  await db.register("back", "ill", "ill:1", { run: async () => isHealthy, interval: 50, failures: 1 });
  await until("the server is listed", () => service.active.length === 1);

  address.leadTo(oldNode);
  const [next, late] = [watch.next(), await db.register("back", "late", "late:1", undefined, { background: true })];
  await until("all wait", () => [mirror, service, late].every(({ problem }) => problem?.reason === "OLD_NODES"));
  for (const what of ["watch of /back ", "watch of /services/back/* ", "registration of /services/back/late "]) {
    await until(`the ${what}is in the log`, () => warnings.some((text) => text.includes(what) && step.test(text)));
  }
  const rev = await admin.set("/back/a", "");
  await wild.wait(rev);
  isHealthy = false;
  await until("the unhealthy server is not listed", async () => (await admin.walk("/services/back/*")).files.length === 0);

  address.leadTo(newNode);
  await mirror.wait(rev);
  assert.equal((await next).value.rev, rev);
  await until("only the late server is listed", () => service.active.map(({ name }) => name).join() === "late" && !late.problem);
  await db.close();
}

/** Behind a load balancer, a call that is repeated leaves the old node. */
async function checkBalancer() {
  const address = await startAddress();
  const db = connect(address.url);
  address.leadTo(oldNode);
  await assert.rejects(db.walk("/old"), { reason: "OLD_NODES" });
  address.leadTo(newNode, { keepsOpen: true });
  await until("the new node answers", () => db.walk("/old").catch((why) => assert.equal(why.reason, "OLD_NODES")));
  await db.close();
}

for (const test of [checkBalancer, checkNewCalls, checkOldCalls, checkRollback]) await test();
await admin.close();
console.log("all is well");
