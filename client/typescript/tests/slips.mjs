// Tries each public call with the mistakes that its signature allows. Each gives an error, or one warning. The argument is a node.
import assert from "node:assert/strict";
import * as library from "doozer-client";
import { Client, check, checkHTTP, del, put } from "doozer-client";
import { until } from "./fake_node.mjs";

const url = process.argv[2];
const warnings = [];
console.warn = (text) => warnings.push(text);

const db = new Client(url, { timeout: 60_000 });
await db.set("/ctl/lease", "600s");
const rev = await db.commit(put("/dir/a", "1"), put("/services/www/a", "a:1"));
const [session, rival, closed] = [await db.session(), await db.session(), await db.session()];
const [mirror, shut, service, left] = [await db.mirror("/dir/*"), await db.mirror("/dir/*"), await db.discover("/services/www"), await db.discover("/services/www")];
const [busy, released] = [await rival.lock("/busy"), await session.lock("/released")];
await Promise.all([closed.close(), released.release(), shut.close(), left.close()]);
const stop = new AbortController();
const { signal } = stop;
const first = (loop) => loop.next().finally(() => loop.return());
const brief = async (opening) => (await opening).close();
const free = async (locking) => (await locking).release();
const register = (...more) => brief(db.register("/services/x", "a", "a:1", ...more));
const run = async () => true;
const gone = new Client(url);
await gone.close();

const errors = [
  // Paths and globs
  [() => db.get("dir/a"), /does not begin with a slash/],
  [() => db.get("/dir/*"), /bad path/],
  [() => db.get("/dir"), /is a directory/],
  [() => db.get("/missing"), /^\/missing: \w/],
  [() => db.get(), /a path is a string/],
  [() => db.get({ path: "/dir/a" }), /a path is a string/],
  [() => db.list("/dir/*"), /bad path/],
  [() => db.list("/dir/a"), /is a file/],
  [() => db.set("/dir/*", ""), /bad path/],
  [() => db.set("/dir", ""), /directory \(\/dir\)$/],
  [() => db.delete("/dir/*"), /bad path/],
  [() => db.delete("/dir"), /directory \(\/dir\)$/],
  [() => db.walk("dir/*"), /bad path/],
  [() => db.walk("/dir/"), /bad path/],
  [() => db.walk({ glob: "/dir/*" }), /takes a glob first/],
  [() => first(db.watch("dir/*")), /bad path/],
  [() => db.watch({ signal }), /takes a glob first/],
  [() => first(db.follow("dir/*")), /bad path/],
  [() => db.follow({ signal }), /takes a glob first/],
  [() => db.mirror("dir/*"), /bad path/],
  [() => db.mirror(""), /glob is empty/],
  [() => db.mirror({ save: "copy" }), /takes a glob first/],
  [() => mirror.get("a"), /does not begin with a slash/],
  [() => db.discover("services/www"), /"\/services\/www"/],
  [() => service.pick([]), /instances to leave out/],
  [() => db.discover("/services/www/*"), /is a glob/],
  [() => db.discover("/services/www/a"), /is a file/],
  [() => db.discover(), /a path is a string/],
  [() => db.leader("/busy/*"), /bad path/],
  [() => first(db.leaders("busy")), /does not begin with a slash/],
  [() => session.lock("job"), /does not begin with a slash/],
  [() => session.lock("/jobs/*"), /bad path/],
  [() => session.set("id", ""), /does not begin with a slash/],
  [() => db.register("services/www", "a", "a:1"), /does not begin with a slash/],
  [() => db.register("/services/x", "", "a:1"), /bad path/],

  // Values, and arguments in the wrong place
  [() => new Client({ urls: url }), /addresses of the nodes come first/],
  [() => new Client(new URL(url)), /are strings/],
  [() => new Client(), /no address/],
  [() => new Client("localhost:8046"), /not the address of a node/],
  [() => new Client(url, "secret"), /options are an object/],
  [() => new Client(url, { timeout: "5s" }), /milliseconds/],
  [() => Client.fromFile({ timeout: 5000 }), /takes a path first/],
  [() => db.set("/a", 1), /not number/],
  [() => db.set("/a", { a: 1 }), /not object/],
  [() => db.set("/a"), /not undefined/],
  [() => db.set("/a", "", 0), /options are an object/],
  [() => db.set("/a", "", { rev: "0" }), /whole number/],
  [() => db.set("/a", "", { rev: Promise.resolve(1) }), /whole number/],
  [() => db.set("/a", "", { ttl: "30s" }), /seconds/],
  [() => db.set("/dir/a", "", { rev: 0 }), /mismatch/],
  [() => db.get("/dir/a", rev), /options are an object/],
  [() => db.get("/dir/a", { rev: { rev } }), /rev/],
  [() => db.delete("/dir/a", rev), /options are an object/],
  [() => db.commit([put("/a", "")]), /commit\(\.\.\.steps\)/],
  [() => db.commit(put("/a", ""), check("/dir/a", 0)), /^step 2: the file has another revision \(\/dir\/a\)$/],
  [() => db.get("/dir/a", { signal: stop }), /is an AbortSignal/],
  [() => db.commit(), /step/],
  [() => db.commit(busy, put("/a", "")), /argument 1 of commit is no step/],
  [() => db.commit(put("/a", ""), { durable: true }), /argument 2 of commit is no step/],
  [() => db.commit(put("/a", 1)), /not number/],
  [() => db.commit(put("/a", "", { rev: 0 })), /rev/],
  [() => db.commit(put("/a", "", Number.NaN)), /rev/],
  [() => db.commit(del("/a", null)), /rev/],
  [() => db.commit(check("/a"), put("/a", "")), /rev/],
  [() => db.commit(del("/dir/*")), /bad path/],
  [() => db.watch("/dir/*", rev), /options are an object/],
  [() => db.watch("/dir/*", () => undefined), /options are an object/],
  [() => db.watch("/dir/*", { signal: stop }), /is an AbortSignal/],
  [() => db.mirror("/dir/*", () => true), /options are an object/],
  [() => db.mirror("/dir/*", { check: async () => true }), /must not be async/],
  [() => db.mirror("/dir/*", { save: true }), /name of a file/],
  [() => mirror.changes({ signal }), /takes a view/],
  [() => mirror.changes(rev), /takes a view/],
  [() => mirror.wait(Promise.resolve(rev)), /whole number/],
  [() => db.session(30), /options are an object/],
  [() => db.session({ lease: 300_000 }), /lease/],
  [() => db.session({ lease: "soon" }), /lease/],
  [() => session.set("/id", 1), /not number/],
  [() => session.set("/dir/a", "", { rev: 0 }), /mismatch \(\/dir\/a\)$/],
  [() => session.lock("/busy", 30), /^another session has the lock \(the timeout was 30 milliseconds\)$/],
  [() => session.lock("/busy", { timeout: 0 }), /^another session has the lock$/],
  [() => session.lock("/busy", "5s"), /milliseconds/],
  [() => session.lock("/busy", signal), /\{ timeout, signal \}/],
  [() => session.lock("/busy", async () => undefined), /\{ timeout, signal \}/],
  [() => session.lock("/busy", { signal: stop }), /is an AbortSignal/],
  [() => session.semaphore("/pool", { holders: 2 }), /holders is a whole number/],
  [() => session.campaign("/leader", { signal }), /not object/],
  [() => session.waitChange(5000), /state of a session/],
  [() => db.register("/services/x", 80, "a:1"), /are strings/],
  [() => db.register("/services/x", "a:1"), /not undefined/],
  [() => db.register("/services/x", "a", { host: "a" }), /not object/],
  [() => register({ background: true }), /function run/],
  [() => register(run), /function run/],
  [() => register("http://localhost/health"), /checkHTTP/],
  [() => checkHTTP("localhost/health"), /http:\/\/host:port/],
  [async () => (await db.register("/services/x", "b", "b:1")).drain("5s"), /milliseconds/],

  // Calls that would work, but not as they are meant
  [() => db.walk(["/dir/*", "/b/*"]), /takes one glob/],
  [() => db.walk(""), /glob is empty/],
  [() => db.leader("/dir/a"), /is a file, so it has no leader/],
  [() => first(db.leaders("/services/www/a")), /is a file, so it has no leader/],
  [() => mirror.get("/a"), /can never have \/a/],
  [async () => (await db.mirror("/dir/**")).get("/dir/*"), /can never have/],
  [async () => (await db.mirror("/**/x.json")).get("/dir/a"), /can never have/],
  [async () => (await db.mirror("/*/*")).get("/dir/b/c"), /can never have/],
  [() => brief(db.register("/services/x", "eu/a", "a:1")), /has a slash/],
  [() => brief(db.register("/services", "x1", "a:1")), /belongs to no service/],
  [() => new Client(url, { user: "web" }), /new Client has no option user/],
  [() => Client.fromFile(undefined, { secret: "s" }), /fromFile has no option secret/],
  [() => db.commit(put("/b", ""), { signal, durable: true }), /commit has no option durable/],
  [() => db.get("/dir/a", { timeout: 5000 }), /get has no option timeout/],
  [() => db.set("/b", "", { revision: 0 }), /set has no option revision: it takes \{ rev, durable, ttl, signal \}/],
  [() => db.set("/b", "", { session }), /set has no option session/],
  [() => db.delete("/b", { recursive: true }), /delete has no option recursive/],
  [() => db.list("/dir", { rev }), /list has no option rev/],
  [() => db.walk("/dir/*", { rev }), /walk has no option rev/],
  [() => db.leader("/busy", { rev }), /leader has no option rev/],
  [() => db.watch("/dir/*", { from: rev }).return(), /watch has no option from/],
  [() => db.watch("/dir/*", signal).return(), /watch has an argument/],
  [() => first(db.follow("/dir/*", { rev })), /follow has no option rev/],
  [() => first(db.follow("/dir/*", rev)), /follow has an argument/],
  [() => first(db.leaders("/busy", { timeout: 5000 })), /leaders has no option timeout/],
  [() => brief(db.mirror("/dir/*", { rev })), /mirror has no option rev/],
  [() => mirror.value, /has no check/],
  [() => mirror.wait(rev, { timeout: 5000 }), /mirror.wait takes a number/],
  [() => brief(db.discover("/services/www", { tags: ["eu"] })), /discover has no option tags/],
  [() => first(service.updates(signal)), /updates has an argument/],
  [() => brief(db.session({ ttl: 30 })), /session has no option ttl/],
  [() => session.set("/id", "", { ttl: 30 }), /session.set has no option ttl/],
  [() => session.set("/id", "", 0), /session.set has an argument/],
  [() => free(session.lock("/job", { holders: 2 })), /lock has no option holders/],
  [() => free(session.lock("/job", 5000, { signal })), /lock has no option signal/],
  [() => free(session.semaphore("/pool", 2, 5000, signal)), /semaphore has an argument/],
  [() => free(session.campaign("/leader", "", { wait: 5000 })), /campaign has no option wait/],
  [() => busy.waitLost({ signal }), /waitLost takes a number/],
  [() => session.waitChange("alive", { signal }), /waitChange takes a number/],
  [() => db.delete("/a", { now: "false" }), /now is true or false/],
  [() => db.commit(put("/a", ""), { now: 1 }), /now is true or false/],
  [() => register(undefined, { ttl: 30 }), /register has no option ttl/],
  [() => register({ run, intervall: 1000 }), /health check has no option intervall/],
  [() => checkHTTP(url, 5000), /checkHTTP has an argument/],
  [() => brief(db.session({ lease: 3601 })), /at most 3600.*\{ seconds: 3601 \}$/],
  [() => brief(db.session({ lease: "30000" })), /at most 3600/],
  [() => db.lead("/leader", run, { lease: 30_000 }), /at most 3600/],
  [() => brief(db.session({ lease: { hour: 8 } })), /lease has no option hour/],
  [() => brief(db.session({ lease: {} })), /a duration above 0/],
  [() => brief(db.session({ lease: { days: 2 } })), /lease/],
  [() => db.set("/b", "", { ifMatch: rev, ttl: 30 }), /set has no option ifMatch/],
  [async () => (await db.mirror("/dir/*", { check: () => true })).value, /gives no value/],
  [async () => (await db.mirror("/dir/*", { check: () => true })).view.value, /gives no value/],

  // Use after the end
  [() => closed.lock("/job"), /has ended/],
  [() => closed.set("/id", ""), /has ended/],
  [() => db.commit(closed.check, put("/a", "")), /^step 1: \w/],
  [() => db.commit(released.check, put("/a", "")), /^step 1: \w/],
  [() => shut.get("/dir/a"), /is closed/],
  [() => shut.changes(), /is closed/],
  [() => left.instances, /is closed/],
  [() => left.updates(), /is closed/],
  [() => gone.session(), /client is closed/],
  [() => gone.mirror("/dir/*"), /client is closed/],
  [() => gone.discover("www"), /client is closed/],
  [() => gone.register("x", "a", "a:1", undefined, { background: true }), /client is closed/],
  [() => gone.lead("/leader", run), /client is closed/],
  [() => gone.watch("/dir/*"), /client is closed/],
];

const warned = [
  [() => brief(db.discover("/services")), /did you mean "\/services\/www"/],
];

const quiet = [
  () => Promise.all(["/dir", "/services"].map(db.list, db)),
  () => db.get("/dir/a", { rev: undefined, signal: undefined }),
  () => Promise.all([600, 3000, 3600, 10_000, 18_000, 432_000].map((ttl) => db.set("/t", "", { ttl }))),
  () => mirror.get("/dir/b"),
  () => db.leader("/none"),
  () => brief(db.mirror("/dir/*", { wait: 5000 })),
  async () => (await db.mirror("/d?r/**")).get("/dir/b/c.json"),
  () => brief(db.discover("/services/none")),
  () => brief(db.register("/services", "x/a", "a:1")),
  () => brief(db.register("/workers", "eu/a", "a:1")),
  () => register({ run, interval: 1000, failures: 2 }),
  () => register({ run, interval: 10, timeout: 60 }),
  () => new Client(url, { timeout: 5 }),
  async () => (await db.register("/services/x", "c", "c:1")).drain(37.5),
  async () => (await db.mirror("/**/x.json")).get("/dir/b/x.json"),
  async () => (await db.mirror("/*/*")).get("/dir/b"),
  async () => assert.deepEqual((await db.mirror("/dir/*", { check: () => ({ on: false }) })).value, { on: false }),
  () => Promise.all([busy.waitLost(1), session.waitChange("alive", 1), mirror.wait(rev, 60_000), free(session.lock("/job", { timeout: 60_000, signal }))]),
  () => db.walk(["/dir/*"]),
  () => gone.get("/dir/a"),
  async () => (await db.mirror("/dir")).get("/dir/b"),
  async () => (await db.mirror("/dir/*", { check: () => true })).get("/dir/a"),
  () => db.set("/c", "").then(async () => db.delete("/c", await db.get("/c"))),
  () => brief(db.session({ lease: 3600 })),
  ...[{ hours: 1, seconds: 1400 }, Temporal.Duration.from({ milliseconds: 5_000_000 })].map((lease) => async () => {
    await using long = await db.session({ lease });
    assert.equal(long.lease, 5_000_000);
  }),
  () => brief(db.session({ lease: 30, label: "test", persistent: true })),
];

const problems = [];
delete process.env.DOOZER_CLIENT_FILE;
process.env.DOOZER_URI = url;
for (const call of quiet) await call();
if (warnings.length > 0) problems.push(`right calls warn: ${warnings}`);
for (const [call, message] of warned) {
  warnings.length = 0;
  for (let i = 0; i < 2; i++) await call();
  if (warnings.length !== 1 || !message.test(warnings[0])) problems.push(`${call}: the warnings are ${JSON.stringify(warnings)}`);
}
for (const [call, message] of errors) {
  const why = await (async () => call())().then(() => undefined, (error) => error);
  if (!why || !message.test(why.message) || /^[A-Z_]+(:|$)/.test(why.message)) problems.push(`${call}: the error is ${why}`);
  else if (why.message.endsWith("/dir/a)") && (why.detail.includes("/") || !why.stack.includes(why.message))) problems.push(`${call}: ${why.detail}, ${why.stack}`);
}
assert.deepEqual(problems, []);
assert.deepEqual((await db.walk("/b")).files, []);
assert.deepEqual((await db.walk("/services/x")).files, []); // also after a drain with a wrong time

// Each exported class that can be closed or released is disposable, and so is each loop.
const samples = {
  Client: [async () => new Client(url), (client) => assert.rejects(client.session(), /is closed/)],
  Lock: [() => session.lock("/disposed"), async () => assert.deepEqual(await db.list("/disposed"), [])],
  Mirror: [() => db.mirror("/dir/*"), (ended) => assert.throws(() => ended.view, /is closed/)],
  Registration: [() => db.register("disposed", "a", "a:1"), async () => assert.deepEqual(await db.list("/services/disposed"), [])],
  Service: [() => db.discover("www"), (ended) => assert.throws(() => ended.active, /is closed/)],
  Session: [() => db.session(), (ended) => assert.rejects(db.commit(ended.check), /step 1/)],
};
const closable = Object.entries(library).filter(([, { prototype }]) => prototype?.close || prototype?.release);
assert.deepEqual(closable.map(([name]) => name), Object.keys(samples));
for (const [open, checkEnded] of Object.values(samples)) {
  const awaited = await open();
  {
    await using _ = awaited;
  }
  await checkEnded(awaited);
  const unawaited = await open();
  {
    using _ = unawaited;
  }
  await until("a plain using has closed it", () => (async () => checkEnded(unawaited))().then(() => true, () => false));
}
for (const loop of [db.watch("/dir/*"), db.follow("/dir/*"), db.leaders("/busy"), mirror.changes(), service.updates()]) {
  {
    await using _ = loop;
  }
  assert.ok((await loop.next()).done);
}

// Only true, no result and a response that is ok pass a health check.
const results = [[true], [undefined], [new Response("")], [false, /returned false/], [new Response("", { status: 500 }), /status 500/], [0, /type number/], [null, /null/], [{ status: 1 }, /type object/]];
await Promise.all(results.map(async ([result, reason], at) => {
  const { path } = await db.register("results", String(at), "a:1", { run: async () => result });
  const textAt = async (glob) => (await db.walk(glob)).files[0]?.text ?? "";
  await until(`${path} has its result`, async () => (reason ?? /^a:1$/).test(await textAt(reason ? `/ctl/unhealthy${path}` : path)));
  assert.equal(await textAt(path), reason ? "" : "a:1");
}));
await db.close();
console.log("all is well");
