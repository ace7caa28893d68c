// Checks when and where sessions are renewed, and when a silent watch moves. The arguments are the table and the module of the rule.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Unavailable } from "doozer-client";
import { FakeNode, until } from "./fake_node.mjs";
import { ignoreStalls, skip } from "./stalls.mjs";

const lease = 6_000_000; // milliseconds; they pass only by skip

ignoreStalls();
const setSlowTimeout = setTimeout;
globalThis.setTimeout = (call, ms) => setSlowTimeout(call, [1000, 2000, 12_000].includes(ms) ? 10 : ms); // looks at the clock, and waits for beats

// The rule is that of the table.
const { alignWait, nextRenewalStep } = await import(process.argv[3]);
const { steps } = JSON.parse(readFileSync(process.argv[2], "utf8"));
assert.ok(steps.length > 0);
for (const c of steps) assert.deepEqual(nextRenewalStep(c.age, c.lease, c.open, c.inDoubt), { action: c.step, wait: c.wait ?? 0 }, c.name);

// A renewal is brought forward to the grid, and one that was a little late keeps its period.
assert.deepEqual([alignWait(2000, 5099, 6000), alignWait(1990, 5013, 6000), alignWait(20, 5030, 6000), alignWait(66, 5001, 200)], [1901, 1987, -30, 66]);

/** Runs a check with a session, its open renewals, and a function that lets a part of the lease pass and counts them. */
async function withSession(granted, check, ports = [1, 2, 3]) {
  const [db, sent] = [new Client(ports.map((port) => `http://127.0.0.1:${port}`)), []]; // nothing is sent there
  db.nodes.choice.lookAround = () => undefined;
  db.nodes.crowd.told = lease; // so only the lease causes hedges; resend.mjs checks the early ones
  db.nodes.ask = async (request) => {
    const hold = (answer, fail) => {
      sent.push({ ...request, answer });
      request.signal.addEventListener("abort", fail);
    };
    const told = request.method === "PUT" ? await new Promise(hold) : granted;
    return new Response(JSON.stringify({ session: "s", lease_ms: lease, ...told }));
  };
  const session = await db.session({ persistent: true });
  await check(session, sent, async (...turns) => {
    for (const [part, count] of turns) {
      skip(part * lease);
      await until("the renewals are sent", () => sent.length >= count);
      await sleep(50); // for any that should not come
      assert.equal(sent.length, count);
    }
  });
  await session.close();
}

// Each node gets one renewal, which stays open. The session goes on at the node that answers.
await withSession({}, async (session, sent, advance) => {
  await advance([0.34, 1], [0.2, 1], [0.02, 2], [0.17, 3], [0.2, 3]);
  assert.deepEqual([sent.map(({ node }) => node).sort(), session.state], [[0, 1, 2], "in doubt"]);
  sent[1].answer({});
  await until("it is alive", () => session.alive);
  await advance([0.2, 4]);
  assert.deepEqual([sent[3].node, session.client.nodes.choice.first], [sent[1].node, sent[1].node]);
});

// At an only address a hedge takes no unproven connection, and its answer frees the place of the late renewal.
await withSession({}, async (session, sent, advance) => {
  for (const late of [0, 2, 4]) {
    await advance([0.34, late + 1], [0.22, late + 2]);
    sent[late + 1].answer({});
    await until("the late one is aborted", () => sent[late].signal.aborted);
    assert.deepEqual([sent[late].afresh, sent[late + 1].afresh, session.alive], [false, true, true]);
    assert.equal(sent[late + 1].lateSince, sent[late].attempt.silentSince ?? "a time");
  }
}, [1]);

// A shorter lease counts before it is used, also if an earlier answer with the longer one follows.
await withSession({}, async (session, sent, advance) => {
  await advance([0.34, 1], [0.22, 2]);
  sent[1].answer({ lease_ms: lease / 10, not_renewed: true });
  await advance([0, 3]);
  sent[0].answer({});
  await advance([0, 3]);
  assert.deepEqual([sent.map(({ headers }) => headers["Doozer-Lease-Ms"] / lease), session.alive], [[1, 1, 0.1], true]);
  skip(0.08 * lease);
  assert.equal(session.state, "in doubt");
});

// At rest a session has one timer.
await withSession({}, async () => {
  const [setQuickTimeout, delays] = [setTimeout, []];
  let [pending, most] = [0, 0];
  globalThis.setTimeout = (call, ms) => {
    delays.push(ms);
    most = Math.max(most, ++pending);
    return setQuickTimeout(() => call(void pending--), ms);
  };
  while (delays.length < 10) await sleep(10);
  globalThis.setTimeout = setQuickTimeout;
  assert.deepEqual([most, new Set(delays)], [1, new Set([1000])]);
});

// A silent stream stays open until the cluster answers elsewhere.
const node = await new FakeNode().start();
const db = new Client(node.url, { timeout: 600_000 });
let checks = 0;
db.ask = () => Promise.reject(new Unavailable(`check ${++checks}`));
const changes = db.watch("/m/*");
void changes.next();
await until("the watch looks for another node", () => checks > 3);
assert.equal(node.count("/v1/watch"), 1);
db.ask = Client.prototype.ask;
await until("the watch moves", () => node.count("/v1/watch") > 1);
await changes.return();
node.close();

// In a large fleet a hedge is delayed, but comes before the locks end.
Math.random = () => 1;
await withSession({ patience_ms: lease / 2 }, (_session, _sent, advance) => advance([0.34, 1], [0.34, 1], [0.03, 2], [0.45, 2], [0.1, 3]));

// In doubt, hedges are at least half of the hint apart, and watches wait until a renewal is answered.
Math.random = () => 0;
await withSession({ patience_ms: lease * 0.6 }, async (session, sent, advance) => {
  const { crowd } = session.client.nodes;
  await advance([0.9, 1], [0.28, 1], [0.04, 2]);
  assert.deepEqual([crowd.holdsWatches, crowd.leastPause()], [true, 2750]);
  sent[1].answer({ patience_ms: 3000 });
  await until("watches may connect", () => !crowd.holdsWatches);
  assert.equal(crowd.extraTime, 6000);
});
console.log("all is well");
