// Checks the loop of a candidate. The argument is a node.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Client, Denied, put, Unavailable } from "doozer-client";
import { until } from "./fake_node.mjs";
import { ignoreStalls, skip } from "./stalls.mjs";

ignoreStalls();
Math.random = () => 0.01; // for short pauses between terms
const warnings = [];
console.warn = (text) => warnings.push(text);
const connect = () => new Client(process.argv[2], { timeout: 60_000 });
const [admin, db] = [connect(), connect()];
await admin.set("/ctl/lease", "600s");

let [failure, failed] = [undefined, 0];
const ask = db.nodes.ask.bind(db.nodes);
db.nodes.ask = async (request) => {
  if (!failure) return ask(request);
  failed++;
  throw failure;
};
const [outage, refusal] = [new Unavailable("a test"), new Denied("a test", "OTHER", 401, "PERMISSION_DENIED")];

// A candidate starts during an outage, and with a refused login. It logs each once.
const [stop, terms] = [new AbortController(), []];
let finish = () => undefined;
failure = outage;
const leading = db.lead("/e", async (term) => {
  terms.push(term);
  await once(term.signal, "abort");
  await finish(term);
  term.signal.throwIfAborted();
}, { value: "me", signal: stop.signal });
await until("it repeats its attempt", () => failed >= 2);
[failure, failed] = [refusal, 0];
await until("it repeats its login", () => failed >= 2);
failure = undefined;
await until("it leads", () => terms.length === 1);
const leader = await admin.leader("/e");
assert.deepEqual([leader.text, leader.token, terms[0].held, warnings.length], ["me", terms[0].token, true, 2]);

// It leads again after the loss of its place, of its session as in a restore, and of the contact with the cluster.
const losses = [
  ({ check }) => admin.delete(check.path, { now: true }),
  ({ check }) => admin.delete(check.path.replace(/^\/e\/(.*)-http$/, "/ctl/sess/$1"), { now: true }),
  async (term) => {
    failure = outage;
    skip(600_000);
    await until("the work stops", () => term.signal.aborted);
    skip(600_000);
    failure = undefined;
  },
];
for (const [i, lose] of losses.entries()) {
  await lose(terms[i]);
  await until(`it leads after loss ${i}`, () => terms.length === i + 2);
  assert.ok(terms[i].signal.aborted && !terms[i].held && terms[i + 1].token > terms[i].token);
}

// A stopped leader can finish its work, and resigns after that.
finish = (term) => db.commit(term.check, put("/done", String(term.held)));
stop.abort();
await leading;
assert.deepEqual([(await admin.get("/done")).text, await admin.list("/e"), await admin.list("/ctl/sess")], ["false", [], []]);

// The loop continues if the work returns, meets an outage or a denial, or fails after a loss. The work's own error ends it.
const own = new AggregateError([refusal, new Error("a bug")]);
const works = [
  () => undefined,
  () => Promise.reject(outage),
  () => Promise.reject(refusal),
  () => Promise.any([Promise.reject(refusal), Promise.reject(outage)]),
  () => Promise.reject(new SuppressedError(outage, refusal)),
  ({ check }) => admin.delete(check.path, { now: true }).then(() => db.commit(check, put("/done", ""))),
  () => Promise.reject(own),
];
await assert.rejects(db.lead("/e", (term) => works.shift()(term)), (why) => why === own);
assert.deepEqual(await admin.list("/e"), []);

for (const [path, says] of [["e", /slash/], ["/e/*", /bad path/], ["/done", /not a directory/]]) await assert.rejects(db.lead(path, assert.fail), says);
await assert.rejects(db.lead("/e", { value: "me" }), /a function/);
await assert.rejects(db.lead("/e", assert.fail, { value: 7 }), /not number/);
await assert.rejects(db.lead("/e", assert.fail, { lease: "soon" }), /lease/);
await db.lead("/e", assert.fail, { signal: stop.signal });

// The end of its client lets a leader finish its work before it resigns.
const closed = connect();
let closing;
await closed.lead("/e", async ({ check, signal }) => {
  closing = closed.close();
  assert.ok(signal.aborted);
  await admin.leader("/e"); // A resignation that began with the close would be done by now.
  await admin.commit(check, put("/done", "closed"));
}, { lease: 900 });
await closing;
assert.deepEqual([(await admin.get("/done")).text, await admin.list("/e")], ["closed", []]);

// The end of its client stops a waiting candidate.
await (await admin.session()).campaign("/e", "other");
const waiting = db.lead("/e", assert.fail);
await until("it has a place", async () => (await admin.list("/e")).length === 2);
await db.close();
await waiting;
assert.equal((await admin.list("/e")).length, 1);
await admin.close();
console.log("all is well");
