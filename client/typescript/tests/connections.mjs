// Checks how the client limits its requests and redials.
import assert from "node:assert/strict";
import { Client, Unavailable } from "doozer-client";
import { FakeNode, until } from "./fake_node.mjs";
import { ignoreStalls, skip } from "./stalls.mjs";

ignoreStalls();
const node = await new FakeNode().start();
const db = new Client(node.url, { timeout: 600_000 });
const answer = node.answer.bind(node);
const held = [];
node.answer = (url, response) => (url.endsWith("/slow") ? held.push(() => answer(url, response)) : answer(url, response));

// Reads wait for their turn, and neither renewals nor waits are behind them.
await db.get("/a"); // a new client would redial
const reads = Array.from({ length: 200 }, () => db.get("/slow"));
await until("the first reads arrive", () => held.length >= 32);
await db.ask("PUT", "/v1/sessions/s", {});
await db.ask("GET", "/v1/files/a", { wait: 1 });
await assert.rejects(db.nodes.ask({ method: "PUT", path: "/v1/files/b", timeout: 200, repeatable: false }), Unavailable);
assert.equal(held.length, 32);
node.answer = answer;
for (const send of held) send();
await Promise.all(reads);
assert.equal(node.count("/v1/files/b"), 0);

// Requests do not time out in a queue that moves, although all together take longer than the timeout.
held.length = 0;
node.answer = (url, response) => held.push(() => answer(url, response));
db.nodes.pools[0].requests.room = 1;
const burst = Promise.all(Array.from({ length: 8 }, () => db.get("/paced")));
for (let served = 0; served < 8; served++) {
  await until("the next read arrives", () => held.length > 0);
  skip(db.timeout / 5);
  held.pop()();
}
await burst;

// A write needs a ping also after a failure: another idle connection can lead to the dead machine.
skip(5000);
db.nodes.pools[0].noteAttempt(false);
assert.ok(db.nodes.pools[0].isStale);

// An aborted stream that nobody reads leaves no timer, which would keep the program from ending.
node.answer = answer;
const countTimers = () => process.getActiveResourcesInfo().filter((kind) => kind === "Timeout").length;
const open = (signal) => db.nodes.open({ path: "/v1/watch", timeout: db.timeout, repeatable: true, signal }, Infinity);
const [timers, stop] = [countTimers(), new AbortController()];
const aborted = await open(stop.signal);
node.beat();
assert.ok((await aborted.next()) && (await aborted.next()));
stop.abort();
assert.ok(countTimers() <= timers);

// Requests name the latest forced cluster that has answered, and earlier streams end.
const [earlier, named] = [await open(), []];
await earlier.next();
for (const forced of ["2", "1", "", "3", ""]) {
  node.answer = (url, response) => {
    named.push(response.req.headers["doozer-forced"]);
    answer(url, response.setHeader("Doozer-Forced", forced));
  };
  await db.get("/a");
}
node.beat();
assert.deepEqual([named, await earlier.next()], [[undefined, "2", "2", "2", "3"], undefined]);
earlier.close();

// Each request dials once, and their further dials have a common budget.
let dials = 0;
globalThis.fetch = () => {
  dials++;
  return Promise.reject(Object.assign(new Error("refused"), { code: "ECONNREFUSED" }));
};
const hasty = new Client(node.url, { timeout: 500 });
await Promise.all(Array.from({ length: 20 }, () => assert.rejects(hasty.get("/a"), Unavailable)));
assert.ok(dials <= 25, `${dials} dials`);
node.close();
console.log("all is well");
