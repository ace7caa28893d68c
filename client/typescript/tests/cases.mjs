// Check the client against the table that it shares with other clients. See internal/test/ext/clients/languages_test.go. The table is the first argument.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as doozer from "doozer-client";
import { ignoreStalls } from "./stalls.mjs";

ignoreStalls();
const keepsConnections = { keepAliveTimeout: 0 }; // after a stall, a server would close one just when the client uses it

const cases = JSON.parse(readFileSync(process.argv[2], "utf8"));
const file = { status: 200, ETag: '"1"' };
let answers = [];
let requests = [];

/** Sends the answers of a case, one for each request, and notes the requests. */
const node = createServer(keepsConnections, async (request, response) => {
  if (request.url === "/v1/stamp") return void response.writeHead(404).end(); // resend.mjs has the nodes with stamps
  if (request.url === "/livez") return void response.end(); // it closes a connection
  requests.push(request);
  for await (const _ of request); // the value
  const { status, type = "text/html", body = "", hangs, delay = 0, ...headers } = answers.shift();
  if (delay) await sleep(1000 * delay);
  response.writeHead(status, { "Content-Type": type, "Content-Length": Buffer.byteLength(body) + (hangs ? 1 : 0), ...headers });
  if (hangs) response.write(body);
  else response.end(body);
}).listen(0, "127.0.0.1");
await once(node, "listening");
const url = `http://127.0.0.1:${node.address().port}`;
const db = new doozer.Client(url, { timeout: 60_000 });

/** Returns the error of a call. */
async function failure(call) {
  let result;
  try {
    result = await call();
  } catch (why) {
    assert.ok(!String(why).includes("s3cret"), `an error shows a secret: ${why}`);
    return why;
  }
  assert.fail(`there is no error, but the result ${JSON.stringify(result)}`);
}

for (const { path, target } of cases.paths) {
  if (target === undefined) {
    for (const call of [() => db.get(path), () => db.list(path), () => db.delete(path), () => db.set(path, "x"), () => db.leader(path)]) {
      assert.equal((await failure(call)).code, "BAD_PATH", path);
    }
    continue;
  }
  [answers, requests] = [[file], []];
  await db.get(path);
  assert.equal(requests[0].url, target);
}
for (const { base64, text } of cases.texts) {
  answers = [{ ...file, body: Buffer.from(base64, "base64") }];
  assert.equal((await db.get("/a")).text, text);
}
// A watch that follows a walk names the newest file of that walk, so that it ends if a recovery has dropped that.
answers = [{ status: 200, type: "application/json", body: JSON.stringify({ rev: 90, files: [{ path: "/a", rev: 70, value: "" }, { path: "/ctl/a", rev: 80, value: "" }] }) }];
await db.walk();
for (const [rev, seen] of [[91, "70"], [95, "0"]]) {
  [answers, requests] = [[{ status: 400, type: "application/json", body: JSON.stringify({ error: "OTHER", detail: "no" }) }], []];
  await failure(() => db.watch("/a", { rev }).next());
  assert.equal(requests[0].headers["doozer-seen"], seen);
}
for (const { urls } of cases.addresses) assert.ok((await failure(() => new doozer.Client(urls))) instanceof TypeError, urls);
for (const { secret, sent } of cases.secrets) {
  for (const form of [secret, Buffer.from(secret)]) {
    [answers, requests] = [[file], []];
    await new doozer.Client(url, { secret: form }).get("/a");
    assert.equal(requests[0].headers.authorization, sent);
  }
}
for (const value of [...cases.values, undefined, "\ud800"]) {
  assert.ok((await failure(() => db.set("/a", value))) instanceof TypeError, String(value));
  assert.ok((await failure(() => doozer.put("/a", value))) instanceof TypeError, String(value));
}
for (const name of [undefined, null, 5]) assert.ok((await failure(() => db.register("/services/web", name, "x"))) instanceof TypeError, String(name));
for (const timeout of ["5000", NaN, 0, null]) assert.ok((await failure(() => new doozer.Client(url, { timeout }))) instanceof TypeError, String(timeout));
for (const rev of [null, "5", NaN, 1.5]) assert.ok((await failure(() => db.set("/a", "x", { rev }))) instanceof TypeError, String(rev));
assert.equal((await failure(() => db.register("", "a", "x"))).code, "BAD_PATH");
for (const check of ["", url, async () => {}, doozer.checkHTTP(url, { interval: NaN }), doozer.checkHTTP(url, { timeout: "" })]) {
  assert.match((await failure(() => db.register("/services/web", "a", "x", check))).message, /a health check is/);
}
for (const secret of cases.values) {
  assert.match((await failure(() => new doozer.Client(url, { secret }))).message, /a secret is/);
}
for (const options of [5, "s3cret", null, Promise.resolve(5)]) {
  const calls = [
    () => db.get("/a", options),
    () => db.set("/a", "x", options),
    () => db.delete("/a", options),
    () => db.watch("/a", options),
    () => db.session(options),
    () => new doozer.Client(url, options),
  ];
  for (const call of calls) assert.match((await failure(call)).message, /the options are an object/);
}

/** Returns the URL of a server that always sends one answer. So a late request does not reach the next case. */
async function startProxy({ status, type = "text/html", body, Location = "" }) {
  const proxy = createServer((_, response) => response.writeHead(status, { "Content-Type": type, Connection: "close", Location }).end(body));
  await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${proxy.address().port}`;
}

/** Checks a call. closed is a URL that refuses connections. */
async function checkCall(test, closed) {
  answers = [...test.answers];
  const urls = Array(test.nodes ?? 1).fill(answers[0]?.repeats ? await startProxy(answers.pop()) : url);
  if (test.before) urls.unshift(test.before === "CLOSED" ? closed : test.before);
  const client = new doozer.Client(urls, { timeout: 1000 * (test.timeout ?? 30) });
  Object.assign(client.nodes.choice, { first: 0, prepare() {}, lookAround() {} }); // without probes
  const [name, ...args] = test.call;
  const call = () => (name === "watch" ? client.watch(args[0], { rev: args[1] }).next() : client[name](...args));
  const begun = performance.now();
  if (test.error) {
    const why = await failure(call);
    assert.ok(why.name === test.error && why.message.includes(test.says ?? ""), `${test.name}: ${why}`);
  } else {
    const result = await call();
    assert.equal(result.rev ?? result, test.result, test.name);
  }
  while (answers.length > 0) {
    assert.ok(performance.now() - begun < 25_000, test.name); // the node reads a request later than its client gives up
    await sleep(10);
  }
  assert.ok(performance.now() - begun < 25_000, `${test.name} took too long`);
}

const holder = connect(node.address().port, "127.0.0.1"); // no program can listen at its own port
await once(holder, "connect");
const closed = `http://127.0.0.1:${holder.localPort}`;
for (const test of cases.calls) await checkCall(test, closed);
holder.destroy();
answers = [file];
await new doozer.Client(url, { timeout: Infinity }).get("/a");

/** Answers requests for a lock as a case says, the last answer again and again. A session can do everything else. */
const left = []; // the places in the queue that were deleted
const queue = createServer(keepsConnections, async (request, response) => {
  let body = "";
  for await (const part of request) body += part;
  let told = { status: 200, session: "s", lease_ms: 60_000, rev: 9 };
  if (request.url.startsWith("/v1/locks/")) told = answers.length > 1 ? answers.shift() : answers[0];
  else if (request.url === "/v1/txn?durable=1") left.push(JSON.parse(body).steps[0].path);
  response.writeHead(told.status, { "Content-Type": "application/json", ETag: '"7"' }).end(JSON.stringify(told));
}).listen(0, "127.0.0.1");
await once(queue, "listening");

async function checkLock(test) {
  answers = [...test.answers];
  left.length = 0;
  const session = await new doozer.Client(`http://127.0.0.1:${queue.address().port}`).session();
  const take = () => session.lock("/jobs/x", 1000 * (test.timeout ?? Infinity));
  if (test.error) {
    assert.equal((await failure(take)).name, test.error, test.name);
  } else {
    const lock = await take();
    assert.equal(lock.token, test.token, test.name);
    await lock.release();
  }
  assert.deepEqual([answers.length, left], [1, ["/jobs/x/s-http"]], test.name);
  await session.close();
}

for (const test of cases.locks) await checkLock(test);
queue.close();
queue.closeAllConnections();
node.close();
node.closeAllConnections();
console.log("all is well");
