// Checks sessions whose renewals get no answer, while the node keeps them. Its address is the first argument.
import assert from "node:assert/strict";
import { Client, OutcomeUnknown, put, Unavailable } from "doozer-client";
import { until } from "./fake_node.mjs";
import { ignoreStalls, skip } from "./stalls.mjs";

const lease = 600; // seconds; they pass only for the client

ignoreStalls();
const db = new Client(process.argv[2], { timeout: 60_000 });
await db.set("/ctl/lease", `${lease}s`);
let isOutage = false;
const ask = db.nodes.ask.bind(db.nodes);
db.nodes.ask = async (request) => {
  if (request.method === "PUT" && request.path.startsWith("/v1/sessions/")) await until("the outage ends", () => !isOutage);
  return ask(request);
};
const revsOf = async (glob) => (await db.walk(glob)).files.map(({ rev }) => rev);

const [plain, rival] = [await db.session(), await db.session({ lease: { seconds: 120 * lease } })];
const [session, closed, deleted] = await Promise.all([1, 2, 3].map(() => db.session({ persistent: true })));
const registration = await db.register("/s", "a", "x");
await session.set("/s/b", "");
const [files, lock, first] = [await revsOf("/s/*"), await session.lock("/held"), await rival.lock("/queue")];
let next;
const waiter = session.lock("/queue").then((taken) => (next = taken));
await until("it has a place", async () => (await revsOf("/queue/*")).length === 2);
const place = Math.max(...(await revsOf("/queue/*")));
assert.ok(lock.held);

isOutage = true;
skip(lease * 1000);
await until("the lock is lost, without a look at the state", () => lock.lost.aborted);
assert.deepEqual([plain.state, await session.waitChange("alive"), registration.state], ["ended", "in doubt", "in doubt"]);
await first.release();
await assert.rejects(session.lock("/free", 0), Unavailable);
assert.ok(!next && !session.ended.aborted);
await closed.close();
assert.deepEqual(await revsOf(`/ctl/sess/${closed.name}`), []);
await db.delete(`/ctl/sess/${deleted.name}`);

isOutage = false;
assert.deepEqual([await session.waitChange("in doubt"), await deleted.waitChange("in doubt")], ["alive", "ended"]);
await waiter;
assert.deepEqual([next.token, next.held, lock.held], [place, true, false]);
const again = await session.lock("/held", 60_000);
await lock.release();
assert.ok(again.token > lock.token && again.held && !lock.held);
await db.commit(again.check, put("/done", ""));
await rival.lock("/free", 60_000);
await until("the registration is alive", () => registration.state === "alive");
assert.deepEqual(await revsOf("/s/*"), files);
await Promise.all([rival, session, registration].map((opened) => opened.close()));

// A request for a lock reaches the node after its call has failed. The session deletes that place. If that answer is lost, too, a
// durable deletion follows, although the file is gone.
const late = await db.session({ persistent: true });
let [delayed, durable] = [undefined, 0];
db.nodes.ask = async (request) => {
  if (request.path.startsWith("/v1/locks/")) {
    delayed = request;
    request.onUnknown();
    throw new Unavailable("a test");
  }
  if (!request.query?.durable) return ask(request);
  const answer = await ask({ ...request, query: {} }); // this node has no journal
  if (++durable === 1) throw new OutcomeUnknown("a test");
  return answer;
};
await assert.rejects(late.lock("/late", 0), Unavailable);
await ask(delayed);
await until("the deletion is repeated", () => durable === 2);
assert.deepEqual(await revsOf("/late/*"), []);
await late.close();

// A registration whose session ends before its first write begins another one.
for (const check of [undefined, { run: async () => true }]) {
  let ended;
  db.nodes.ask = async (request) => {
    const answer = await ask(request);
    if (request.path !== "/v1/sessions") return answer;
    db.nodes.ask = ask;
    ended = (await answer.clone().json()).session;
    await db.delete(`/ctl/sess/${ended}`);
    return answer;
  };
  const early = await db.register("/early", "a", "x", check);
  assert.deepEqual([early.state, early.session.name === ended], ["alive", false]);
  await early.close();
}

// A registration that has its session takes one request for each change, and keeps a value that its program has written.
console.warn = () => undefined; // of the failing check
let [isHealthy, requests] = [true, []];
db.nodes.ask = (request) => {
  if (!request.path.startsWith("/v1/sessions")) requests.push(`${request.method} ${request.path}`);
  return ask(request);
};
const admin = new Client(process.argv[2], { timeout: 60_000 });
const hasText = async (text) => (await admin.walk("/kept/a")).files[0]?.text === text;
const kept = await db.register("/kept", "a", "first", { run: async () => isHealthy, interval: 50, failures: 1 });
await until("it is listed", () => kept.outcome.listed);
requests = [];
await admin.set("/kept/a", "second");
await until("it has the new value", () => new TextDecoder().decode(kept.value) === "second");
for (isHealthy of [false, true]) await until("it follows its health", () => kept.outcome.listed === isHealthy);
assert.deepEqual([await hasText("second"), requests], [true, Array(3).fill("PUT /v1/instances/kept/a")]);

// A new session gets a new watch, because a replaced cluster can have other revisions.
const { watching } = kept;
kept.session.lose();
await until("it has a new watch", () => kept.watching && kept.watching !== watching);
assert.ok(watching.end.signal.aborted);
await kept.close();
console.log("all is well");
