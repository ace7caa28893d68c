// Checks resent writes and hedged calls. The nodes replace `fetch`, and the time is virtual.
import assert from "node:assert/strict";
import { Client, Locked, Mismatch, NotFound, OutcomeUnknown, SessionLost, Unavailable } from "doozer-client";

let now = 0;
let turn = 1; // the milliseconds of a turn of the event loop
const timers = new Set();
performance.now = Date.now = () => now;
globalThis.clearTimeout = (timer) => timers.delete(timer);
globalThis.setTimeout = (call, ms) => {
  const timer = { call, at: now + Math.max(turn, ms) };
  timers.add(timer);
  return timer;
};
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
process.on("beforeExit", () => {
  const [next] = [...timers].sort((a, b) => a.at - b.at);
  if (!timers.delete(next)) return;
  now = next.at;
  assert.ok(now < 10_000_000, "a call never ends");
  setImmediate(next.call);
});

// Answers. Each is a function of the request.
const json = (status, told, headers) => () => new Response(JSON.stringify(told), { status, headers: { "Content-Type": "application/json", ETag: '"7"', ...headers } });
const stamped = { "Doozer-Stamp": "first" };
const okWith = (headers) => json(200, { rev: 7, session: "s", lease_ms: 30_000 }, headers);
const ok = okWith(stamped);
const refusal = (status, reason, headers = stamped) => json(status, { error: "OTHER", reason }, headers);
const stale = refusal(409, "STALE_STAMP", { "Doozer-Stamp": "second" });
const noIDs = refusal(409, "STALE_STAMP", {}); // of a cluster whose format has no ids
const quota = refusal(507, "OVER_QUOTA");
const recorded = (status, reason) => refusal(status, reason, { ...stamped, "Doozer-Recorded": "1" });
const lost = () => Promise.reject(new Error("connection reset"));
const silent = () => new Promise(() => {});
const slow = (ms, answer) => (request) => sleep(ms).then(() => answer(request));

let position = ""; // with one, a new watch joins the shared stream

/** Answers with a stream that has one beat. The request gets a function for further ones. */
function stream(request) {
  const start = (body) => {
    request.beat = (comment = "") => body.enqueue(new TextEncoder().encode(`${comment}id: 7\n\n`));
    request.beat();
    request.signal.addEventListener("abort", () => body.error(new Error("aborted")));
  };
  const headers = { ...stamped, "Content-Type": "text/event-stream", "Doozer-Beat-Ms": request.headers["Doozer-Beat-Ms"], "Doozer-Position": position };
  return new Response(new ReadableStream({ start }), { headers });
}

let [asked, script, begun] = [[], [], 0];
globalThis.fetch = async (url, { method, signal, headers, afresh }) => {
  signal.throwIfAborted();
  const { port, pathname: path, searchParams } = new URL(url);
  const request = { node: port - 1, method, path, at: now - begun, signal, headers, afresh, ...Object.fromEntries(searchParams) };
  if (path === "/v1/files/l") return json(404, { error: "NOENT" }, stamped)(); // an election's path is no file
  asked.push(request);
  const answer = path === "/v1/watch" ? stream : script.length > 1 ? script.shift() : script[0];
  return Promise.race([answer(request), new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)))]);
};

/** Sets the next answers. The last one is repeated. */
function answerWith(...answers) {
  [asked, script, begun] = [[], answers, now];
}
const sent = (field) => asked.map((request) => request[field]);

/** Returns a client at node 0 that has had one answer, or none for null. */
async function connect(first = ok, { nodes = [0, 1, 2], timeout = 10_000 } = {}) {
  if (asked.some(({ method }) => method === "DELETE")) await sleep(10_000); // the last client may still repeat the end of its session
  const db = new Client(nodes.map((node) => `http://127.0.0.1:${node + 1}`), { timeout });
  Object.assign(db.nodes.choice, { ring: nodes, first: 0, probe: async () => true });
  answerWith(first);
  if (first) await db.get("/a");
  return db;
}

// The answers to a write, its result, and the stamps of its attempts. An id changes only with its stamp.
const same = (count) => Array(count).fill("first");
for (const [name, answers, result, stamps] of [
  ["lost answers", [lost, json(502, {}), refusal(504, "OUTCOME_UNKNOWN"), ok], 7, same(4)],
  ["a refusal alone", [quota], { status: 507 }, same(1)],
  ["refusals after a lost answer", [lost, quota, refusal(403), refusal(503), ok], 7, same(5)],
  ["a refused hedge", [slow(200, ok), quota], 7, same(2)],
  ["all attempts refused", [slow(200, quota), quota], { status: 507 }, same(2)],
  ["a recorded error", [silent, recorded(412)], Mismatch, same(2)],
  ["not durable", [recorded(504, "NOT_DURABLE")], OutcomeUnknown, same(1)],
  ["stale", [stale, ok], 7, ["first", "second"]],
  ["stale after a lost answer", [lost, stale], OutcomeUnknown, same(2)],
  ["stale while an attempt is in flight", [slow(5000, ok), stale], 7, same(2)],
  ["stale, and then a mistake of a node", [slow(200, refusal(500)), stale], OutcomeUnknown, same(2)],
  ["a cluster without ids", [noIDs, lost], OutcomeUnknown, ["first", undefined]],
  ["a cluster without ids after a lost answer", [lost, noIDs], OutcomeUnknown, same(2)],
  ["a slow cluster", [slow(9900, ok)], 7, same(3)],
  ["a silent cluster", [silent], OutcomeUnknown, same(3)],
]) {
  const db = await connect();
  answerWith(...answers);
  if (result === 7) assert.equal(await db.set("/a", "x"), 7, name);
  else await assert.rejects(db.set("/a", "x"), result, name);
  assert.deepEqual([sent("stamp"), new Set(sent("id")).size], [stamps, new Set(stamps).size], name);
  assert.match(asked[0].id, /^[0-9a-f]{32}$/);
}

// Without a timeout, the resending ends after 10 s. The outcome is unknown only if an attempt is open.
let db = await connect(ok, { timeout: Infinity });
answerWith(lost, refusal(503));
await assert.rejects(db.delete("/a"), OutcomeUnknown);
assert.equal(Math.round((now - begun) / 1000), 10);
db = await connect();
answerWith(refusal(503));
await assert.rejects(db.commit(), Unavailable);

// A write that may happen twice begins again after a stale stamp.
db = await connect();
answerWith(lost, stale, ok);
assert.equal(await db.send([], true), 7);

// A new client asks for a stamp, and so does an idle one.
db = await connect(null);
for (const pause of [0, 601_000]) {
  await sleep(pause);
  answerWith(silent, ok);
  await db.set("/a", "x");
  assert.deepEqual([sent("path"), asked[2].stamp], [["/v1/stamp", "/v1/files/a", "/v1/files/a"], "first"]);
}

// If a node or a proxy refuses that, the write is sent once.
for (const status of [403, 404, 503]) {
  db = await connect(null);
  answerWith(({ path, probe }) => (path === "/v1/stamp" || probe ? json(status, {})() : silent()));
  await assert.rejects(db.set("/a", "x"), OutcomeUnknown);
  assert.deepEqual(asked.filter(({ path, probe }) => path !== "/v1/stamp" && !probe).map(({ id }) => id), [undefined]);
}

// A proxy that drops or limits that route stops no write, and delays only the first one.
for (const [nodes, timeout] of [[[0], 10_000], [[0, 1, 2], 10_000], [[0], 500], [[0, 1, 2], 500]]) {
  for (const block of [lost, silent, json(429, {})]) {
    db = await connect(null, { nodes, timeout });
    for (const most of [2100, 10]) {
      answerWith(({ path, probe }) => (path === "/v1/stamp" ? block() : probe ? refusal(400)() : ok()));
      assert.deepEqual([await db.set("/a", "x"), now - begun < most], [7, true], `${block} at ${nodes}: ${sent("at")}`);
      await sleep(31_000);
    }
  }
}

// Nor does a proxy that drops each GET, including the ping of an idle client.
for (const nodes of [[0], [0, 1, 2]]) {
  for (const block of [lost, silent]) {
    db = await connect(null, { nodes });
    for (const pause of [0, 5000, 31_000, 601_000]) {
      await sleep(pause);
      answerWith(({ method, probe }) => (method === "GET" ? block() : probe ? refusal(400)() : ok()));
      assert.deepEqual([await db.set("/a", "x"), asked.at(-1).stamp], [7, "first"]);
    }
  }
}

// A transaction needs no other route than its own.
db = await connect(null);
answerWith(({ path }) => (path === "/v1/txn" ? ok() : lost()));
assert.deepEqual([await db.commit(), asked.at(-1).stamp], [7, "first"]);

// An unreachable host means "not sent" only before there is a connection.
for (const [syscall, result] of [["connect", Unavailable], ["read", OutcomeUnknown]]) {
  db = await connect(okWith({}));
  answerWith(() => Promise.reject(new Error("fetch failed", { cause: { code: "EHOSTUNREACH", syscall } })));
  await assert.rejects(db.set("/a", "x"), result);
}

// The same holds for a connection that a balancer ends.
for (const [message, result] of [
  ["Client network socket disconnected before secure TLS connection was established", Unavailable],
  ["socket hang up", OutcomeUnknown],
]) {
  db = await connect(okWith({}));
  answerWith(() => Promise.reject(new Error("fetch failed", { cause: { code: "ECONNRESET", message } })));
  await assert.rejects(db.set("/a", "x"), result);
}

/** Begins a watch, and returns its request. */
async function watch() {
  void db.watch("/a").next();
  await sleep(10);
  return asked.at(-1);
}
const watchedAt = () => asked.filter(({ path }) => path === "/v1/watch").map(({ node }) => node);

// One late call searches. The other calls and the watch follow it.
db = await connect();
await watch();
answerWith(({ node }) => (node === 0 ? silent() : slow(20, ok)()));
await Promise.all(Array.from({ length: 100 }, (_, i) => (i % 2 ? db.get("/a") : db.set("/a", "x"))));
assert.deepEqual([asked.filter(({ node, at }) => node > 0 && at < 170).length, sent("node").includes(2), watchedAt()], [1, false, [1]]);
assert.ok(now - begun < 300);
await db.close();

// An error can win, unless it may be about its node.
db = await connect();
answerWith(silent, refusal(401), refusal(404));
await assert.rejects(db.get("/a"), NotFound);
assert.equal(db.nodes.choice.first, 2);

// When the second attempt begins.
for (const [name, client, call, least, most] of [
  ["a LAN", [], () => db.get("/a"), 150, 155],
  ["a slow network", [slow(400, ok)], () => db.get("/a"), 1600, 1605],
  ["a crowd", [okWith({ ...stamped, "Doozer-Spread": "2000" })], () => db.delete("/a"), 1150, 3155],
  ["an only address", [ok, { nodes: [0] }], () => db.delete("/a"), 3000, 3005],
  ["a long poll", [], () => db.ask("GET", "/v1/files/a", { wait: 1 }), 4000, 4005],
]) {
  db = await connect(...client);
  answerWith(silent, ok);
  await call();
  assert.ok(asked[1].at >= least && asked[1].at <= most, `${name}: ${asked[1].at}`);
}

// Sessions and locks fail over as quickly as writes, with one id. At an only address, calls pass four silent connections.
const named = { ...stamped, "Doozer-Node": "A" };
const current = (told, headers = named) => json(200, { rev: 7, session: "s", lease_ms: 30_000, held: true, token: 7, leader: null, ...told }, headers);
for (const [nodes, failures, most] of [[[0, 1, 2], [silent], 160], [[0], Array(4).fill(silent), 900]]) {
  for (const call of [() => db.get("/a"), () => db.delete("/a"), () => db.session(), (own) => own.lock("/l"), (own) => own.lock("/l", 0), (own) => own.close()]) {
    db = await connect(current(), { nodes });
    const own = await db.session();
    answerWith(...failures, current());
    await call(own);
    assert.ok(now - begun < most && new Set(sent("id")).size === 1, `${call}: ${sent("at")}`);
    await db.close();
  }

  // So do a waiter, once its poll is over, and a renewal.
  db = await connect(current(), { nodes });
  const own = await db.session();
  answerWith(current({ held: false }), ...failures, current());
  await (await own.lock("/l")).release();
  assert.ok(now - begun < 3000 + most);
  assert.deepEqual(asked.slice(0, 3).map(({ id, headers }) => [id, headers.Prefer]), ["wait=0", undefined, "wait=0"].map((prefer) => [asked[0].id, prefer]));
  await sleep(3000);
  answerWith(...failures, current());
  await sleep(8000);
  assert.ok(asked.length === failures.length + 1 && asked.at(-1).at - asked[0].at < most, `${sent("at")}`);
  await db.close();
}

// A large write is uploaded again only when its node stops answering probes.
for (const [works, least, most] of [[0, 2150, 2160], [3000, 4300, 4400]]) {
  db = await connect();
  answerWith(({ node, method, at }) => (node > 0 || (method === "GET" && at < works) ? ok() : silent()));
  await db.set("/a", new Uint8Array(200_000));
  assert.ok(now - begun >= least && now - begun <= most, `${sent("at")}`);
}

// A new client passes silent connections, and its session has an id.
db = await connect(null, { nodes: [0] });
answerWith(silent, silent, current());
await db.session();
assert.ok(now - begun < 1020 && asked.at(-1).id, `${sent("at")}`);
await db.close();

// A cluster whose format has no ids refuses the id of a lock. The session looks for the place of a lost request without one as long as it lives.
db = await connect(current());
const old = await db.session();
answerWith(noIDs, lost, current({}, { "Doozer-Node": "A" }));
await (await old.lock("/l")).release();
assert.deepEqual(sent("stamp").slice(0, 3), ["first", undefined, undefined]);
await sleep(300_000);
answerWith(ok);
await sleep(65_000);
assert.ok(sent("path").includes("/v1/txn"));
await db.close();

// All calls together redial a paused node only a few times.
db = await connect(current(), { nodes: [0] });
answerWith(silent);
await Promise.allSettled(Array.from({ length: 20 }, () => db.delete("/a")));
assert.equal(asked.length, 20 + 10);

// Nor do they follow a redial that has won at a single node.
db = await connect(current(), { nodes: [0] });
answerWith(...Array(20).fill(slow(1000, current())), slow(20, current()));
await Promise.all(Array.from({ length: 20 }, () => db.delete("/a")));
assert.equal(asked.length, 20 + 4);

// A hedge writes on the connection that has brought its stamp.
db = await connect(current(), { nodes: [0] });
await sleep(31_000);
answerWith(silent, current());
await db.delete("/a");
assert.deepEqual(sent("afresh"), [undefined, true, false]);

// A balancer without nodes does not cost a write its id. If the outage lasts, the write is not sent.
for (const outage of [lost, silent]) {
  db = await connect(null, { nodes: [0] });
  answerWith(outage);
  await assert.rejects(db.delete("/a"), Unavailable);
  answerWith(({ at }) => (at < 8000 ? outage() : ok()));
  assert.deepEqual([await db.delete("/a"), asked.at(-1).stamp], [7, "first"]);
}

// A lock keeps its timeout, also after a slow answer to its first request.
for (const timeout of [1000, 2000, 4200]) {
  db = await connect(slow(800, current()));
  const own = await db.session();
  const poll = ({ headers, wait }) => slow(headers.Prefer ? 800 : 1000 * wait, current({ held: false }))();
  answerWith((request) => (request.wait ? poll(request) : current()()));
  await assert.rejects(own.lock("/l", timeout), { status: 423 });
  assert.ok(now - begun >= timeout && now - begun <= timeout + 110, `${timeout}: ${now - begun}`);
  await db.close();
}

// Many lost requests without an id share one search for their places.
db = await connect(okWith({}));
const worker = await db.session();
for (let job = 0; job < 40; job++) {
  answerWith(lost, current({}, {}));
  await (await worker.lock(`/jobs/${job}`)).release();
}
const withLinks = (files) => ({ path }) => (path.startsWith("/v1/files") ? refusal(404, "", {}) : current({ files }, {}))();
answerWith(withLinks([]));
await sleep(300_000);
answerWith(withLinks([{ path: "/ctl/link/jobs/0/s-http", rev: 7, value: "s" }]));
await sleep(75_000);
const looks = new Set(sent("path").filter((path) => path.startsWith("/v1/files")));
assert.deepEqual([looks.size, looks.has("/v1/files/jobs/0/s-http"), sent("glob").find(Boolean)], [17, true, "/ctl/link/jobs/**/s-http"]);
await db.close();

// A session survives although other calls take all redials after its early hedges.
db = await connect(current(), { nodes: [0] });
const starved = await db.session();
db.nodes.choice.takeRedial = () => asked.length < 3;
answerWith(silent, silent, silent, current());
await sleep(30_000);
assert.ok(starved.alive);
await db.close();

// In a crowd of any size, a session passes nine silent connections. That also holds without tokens, and after a load that has ended.
for (const spread of ["300", "6000"]) {
  const crowded = current({ lease_ms: 6000 }, { ...named, "Doozer-Spread": spread });
  db = await connect(crowded, { nodes: [0] });
  for (let i = 0; i < 8; i++) db.nodes.choice.lateness.noteLatency("write", 140, performance.now());
  const member = await db.session();
  await sleep(1800);
  while (db.nodes.choice.redials.take(performance.now(), 0, true));
  answerWith(...Array(10).fill(silent), crowded);
  await sleep(5000);
  assert.ok(member.alive && asked.length > 10, `${spread}: ${sent("at")}`);
  await db.close();
}

// Hedges that fail at once keep their pauses. A session without locks hurries only in doubt, and then passes six silent connections.
for (const [persistent, lease_ms, answers, least, most] of [[false, 60_000, [silent, json(503, {}, named)], 12, 30], [true, 6000, [silent], 9, 12]]) {
  db = await connect(current({ lease_ms }, { ...named, "Doozer-Spread": "6000" }), { nodes: [0] });
  await db.session({ persistent });
  answerWith(...answers);
  await sleep(lease_ms);
  const renewals = asked.filter(({ method }) => method === "PUT").length;
  assert.ok(renewals >= least && renewals <= most, `${renewals}: ${sent("at")}`);
  await db.close();
}

// A lock survives if late calls have taken all redials, and the balancer chooses the silent node four times.
const brief = current({ lease_ms: 6000 });
db = await connect(brief, { nodes: [0] });
let holder = await db.session();
await sleep(1990);
while (db.nodes.choice.takeRedial());
answerWith(silent, silent, silent, silent, brief);
await sleep(5000);
assert.ok(holder.alive, `${sent("at")}`);
await db.close();

// After a slow answer, calls wait longer before they redial. A lock still survives four connections to a silent node.
db = await connect(brief, { nodes: [0] });
holder = await db.session();
answerWith(slow(800, brief));
await db.get("/a");
await db.get("/a");
assert.equal(asked.filter(({ at }) => at >= 800).length, 1);
answerWith(silent, silent, silent, silent, brief);
await sleep(5000);
assert.ok(holder.alive && asked[1].at - asked[0].at >= 1300, `${sent("at")}`);
await db.close();

// It also survives if only one hedge reaches a working node, and its handshake is slow.
for (const lucky of [1, 2, 3, 4]) {
  db = await connect(brief, { nodes: [0] });
  holder = await db.session();
  answerWith(...Array(lucky).fill(silent), slow(1500, brief), silent);
  await sleep(5000);
  assert.ok(holder.alive, `${lucky}: ${sent("at")}`);
  await db.close();
}

// The request after a broken poll does not wait, so it is late at once if the balancer has chosen a dead node.
db = await connect(current(), { nodes: [0] });
holder = await db.session();
answerWith(current({ held: false }), lost, silent, current());
await holder.lock("/l");
assert.ok(asked.length === 4 && now - begun < 1000, `${sent("at")}`);
await db.close();

// The end of the caller's own time is no failure of a node that holds a poll. After whole seconds, it does not end the connection either.
for (const timeout of [500, 1000, 2000, 2500, 4000]) {
  db = await connect(current());
  holder = await db.session();
  const open = new Set();
  answerWith(async (request) => {
    open.add(request);
    await sleep(request.headers.Prefer ? 5 : 1000 * (request.wait ?? 0) + 5);
    return open.delete(request) && current({ held: false })();
  });
  await assert.rejects(holder.lock("/l", timeout), Locked);
  assert.deepEqual([new Set(sent("node")), db.nodes.choice.first], [new Set([0]), 0], `${timeout}`);
  assert.ok(now - begun < timeout + 150 && (timeout % 1000 > 0 || ![...open].some(({ wait }) => wait)), `${timeout}: ${sent("at")}`);
  await db.close();
}

// A long outage leaves few renewals open.
db = await connect(brief, { nodes: [0] });
holder = await db.session({ persistent: true });
answerWith(silent);
await sleep(29_000);
const afterLease = asked.filter(({ at }) => at >= 6000).length;
assert.ok(asked.length - afterLease <= 18 && afterLease <= 6 && asked.filter(({ signal }) => !signal.aborted).length <= 3, `${sent("at")}`);
await db.close();

// A denied release is repeated before the session takes the lock again. That also works behind a Proxy.
db = await connect(current());
const wrapped = new Proxy(await db.session(), {});
const denied = await wrapped.lock("/l");
answerWith(lost, refusal(403, "", named), current(), lost, current());
await denied.release();
await wrapped.lock("/l");
assert.deepEqual(sent("path"), [...Array(3).fill("/v1/txn"), ...Array(2).fill("/v1/locks/l")]);
await db.close();

// Calls that fail together advance by one address of a name.
db = await connect(current(), { nodes: [0] });
answerWith(slow(10, lost), slow(10, lost), current());
await Promise.all([db.get("/a"), db.get("/a")]);
assert.equal(db.nodes.names.turn, 1);

// A busy program takes its own delay for no failure, and still leaves a silent node.
for (const [answer, attempts] of [[slow(1000, current()), 1], [silent, 2]]) {
  db = await connect(current(), { nodes: [0] });
  answerWith(answer, current());
  turn = 100;
  await db.delete("/a");
  turn = 1;
  assert.ok(asked.length === attempts && now - begun < 2000, `${sent("at")}`);
}

// A gap in an answer causes no second download.
db = await connect();
answerWith(() => new Response(new ReadableStream({ start: (body) => sleep(2000).then(() => body.close()) }), { headers: { ETag: '"7"' } }));
await db.get("/a");
assert.equal(asked.length, 1);

// Under overload many calls are late, and few of them search.
db = await connect();
let hedges = 0;
for (const end = now + 120_000; now < end; hedges += asked.length - 1) {
  answerWith(ok);
  for (let i = 0; i < 3; i++) await db.set("/a", "x");
  answerWith(slow(1000, ok));
  await db.set("/a", "x");
}
assert.ok(hedges > 0 && hedges <= 18 && db.nodes.choice.first === 0, `${hedges} hedges`);

// A late renewal follows the same rule. A hedge that loses does not delay the next renewal.
db = await connect();
now = Math.ceil(now / 100) * 100; // renewals are sent on this grid
const session = await db.session();
answerWith(slow(200, ok), silent, silent, ok);
await sleep(21_000);
assert.deepEqual([sent("at").map((at) => Math.round(at / 50) * 50), db.nodes.choice.first, session.problem], [[10_000, 10_150, 20_000, 20_150], 1, undefined]);
await db.close();

// Of many calls, a move wakes only the first ones. The others wait for as long as their queue moves, and no longer.
db = await connect(ok, { timeout: 1000 });
const readMany = () => Promise.allSettled(Array.from({ length: 600 }, () => db.get("/a")));
answerWith((request) => (request.node === 0 ? silent() : slow(100, ok)(request)));
const backlog = readMany();
await sleep(100);
assert.equal(db.nodes.choice.listeners.size, 256);
assert.ok((await backlog).every(({ value }) => value?.rev === 7) && now - begun > 1500);
answerWith(refusal(503, "NO_QUORUM"));
assert.ok((await readMany()).every(({ reason }) => reason instanceof Unavailable) && now - begun < 1100);

// A late renewal follows at once when the search of a call has found a node.
db = await connect();
await db.session();
answerWith((request) => (request.node === 0 ? silent() : slow(200, ok)(request)));
await sleep(9900);
await db.get("/a");
await sleep(20);
assert.deepEqual(asked.filter(({ method }) => method === "PUT").map(({ node }) => node), [0, 1]);
await db.close();

// An idle watch leaves a silent node 2.25 s after its last beat. A slow answer or a late beat adds a second.
for (const [first, gap, leaves] of [[ok, 1000, 2250], [slow(600, ok), 1000, 3250], [ok, 1500, 3250]]) {
  db = await connect(first);
  const idle = await watch();
  await sleep(gap);
  answerWith(ok);
  idle.beat();
  await sleep(leaves - 260);
  assert.deepEqual(sent("path"), []);
  await sleep(280);
  assert.deepEqual(watchedAt(), [1]);
  await db.close();
}

// A stream that opens in the background passes a silent node. In a crowd it waits longer, since a handshake would add to the load.
position = "7";
for (const [spread, nodes] of [[0, [0, 1]], [100, [0, 1]], [4000, [0]]]) {
  db = await connect(okWith({ ...stamped, "Doozer-Node": "A" }));
  await watch();
  db.nodes.crowd.hint = spread;
  answerWith(silent, stream);
  await sleep(1900);
  assert.deepEqual(asked.filter(({ path }) => path === "/v1/watches").map(({ node }) => node), nodes);
  await db.close();
}
position = "";

// A node that receives nothing still ends the poll of an observer. The next request is late at once.
db = await connect(current());
const leaders = db.leaders("/l");
await leaders.next();
answerWith(slow(3000, current()), silent, current({ leader: { token: 8, value: "" } }));
assert.deepEqual([(await leaders.next()).value.token, now - begun < 3200], [8, true]);
await db.close();

// The spread lengthens the polls of a waiter and an observer, and the time between the checks of their node.
for (const [spread, expected] of [["0", "0303030303"], ["300", "0444404444"], ["3000", "0555555555"]]) {
  const headers = { ...named, "Doozer-Spread": spread };
  const waitOf = (request) => (request.headers.Prefer ? 0 : Number(request.wait ?? 0));
  const polls = () => asked.filter(({ path }) => path.endsWith("/l"));
  const isOver = () => polls().length >= 10;
  const answer = (request) => current({ held: isOver(), leader: isOver() ? { token: 8, value: "" } : null }, headers)(request);
  const observe = async () => {
    for await (const leader of db.leaders("/l")) if (leader) return;
  };
  for (const call of [async () => (await db.session()).lock("/l"), observe]) {
    db = await connect(current({}, headers));
    answerWith((request) => slow(1000 * waitOf(request), answer)(request));
    await call();
    assert.equal(polls().map(waitOf).join(""), expected);
    await db.close();
  }
}

// Behind one address, only the answers to renewals make watches wait for a fleet's renewals. A smaller spread counts after 30 s.
db = await connect(current({ lease_ms: 6000 }, { ...named, "Doozer-Spread": "2000" }), { nodes: [0] });
assert.equal(db.nodes.choice.headStartOfRenewals, 0);
await db.session();
await sleep(2500);
answerWith(current({ lease_ms: 6000 }));
await sleep(20_000);
assert.equal(db.nodes.choice.headStartOfRenewals, 2000);
await sleep(10_000);
assert.equal(db.nodes.choice.headStartOfRenewals, 0);
await db.close();

// Quick beats without a new revision cause no more checks than slow ones.
db = await connect();
const { beat } = await watch();
answerWith(ok);
for (let i = 0; i < 7; i++) await sleep(1000).then(() => beat());
assert.deepEqual(sent("path"), ["/v1/walk", "/v1/walk"]);

// The client leaves a crowded node with its watch, and then ignores the hint for a while.
beat(": crowded\n");
await sleep(100);
const { first } = db.nodes.choice;
assert.deepEqual([first === 0, watchedAt()], [false, [first]]);
await db.close();
for (const [pause, stays] of [[19_000, true], [2000, false]]) {
  await sleep(pause);
  answerWith(okWith({ "Doozer-Crowded": "1" }), ok);
  await db.get("/a");
  await sleep(100);
  assert.equal(db.nodes.choice.first === first, stays);
}

// A hedge that finds no journals, or no session, does not wait for the silent attempt.
for (const nodes of [[0, 1, 2], [0]]) {
  const named = okWith({ ...stamped, "Doozer-Node": "A" });
  db = await connect(named, { nodes });
  const session = await db.session();
  answerWith(json(200, { held: true, token: 7 }, stamped), stream);
  const lock = await session.lock("/lock", 0);
  answerWith(silent, refusal(501, "NO_JOURNALS"), named);
  await lock.release();
  assert.deepEqual([asked.filter(({ path }) => path === "/v1/txn").map(({ durable }) => durable), now - begun < 1000], [["1", "1", undefined], true]);
  answerWith(silent, json(404, { error: "NOENT" }, stamped));
  await assert.rejects(session.set("/a", ""), SessionLost);
  assert.ok(now - begun < 1000, `${now - begun} ms`);
}
console.log("all is well");
