// Checks the connection of the renewals. See internal/test/ext/clients/renewal_connection_test.go, which has the arguments.
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "doozer-client";
import { until } from "./fake_node.mjs";

const [url, ca, plain] = process.argv.slice(2);
const connect = () => new Client(url, { ca, timeout: 600_000 });
const trace = () => undefined;

/** Makes one attempt, and returns its connection, or undefined after an outage. */
async function ask(db, method, path, { query, ...more } = {}) {
  const answer = await db.ask(method, path, query, { node: 0, ...more }).catch(() => undefined);
  return (await answer?.json())?.connection;
}
const renew = (db, more) => ask(db, "PUT", "/v1/sessions/s", more);

for (const isTraced of [false, true]) {
  if (isTraced) subscribe("http.client.request.start", trace);

  // A new session shares its connection with short calls at most. Afterwards no call takes or closes it.
  for (const firstCall of [{ query: { wait: 1 } }, { afresh: true }]) {
    const db = connect();
    const own = await ask(db, "POST", "/v1/sessions");
    assert.equal((await ask(db, "GET", "/a")) === own, !isTraced);
    assert.equal((await ask(db, "POST", "/a", { query: { wait: 1 }, headers: { Prefer: "wait=0" } })) === own, !isTraced);
    for (const call of [["/a", firstCall], ["/a"], ["/a", { afresh: true }], ["/refused"], ["/broken"]]) {
      assert.notEqual(await ask(db, "GET", ...call), own);
      assert.equal(await renew(db), own, call[0]);
    }
  }

  // A renewal leaves a node that is late or refuses it, and the calls keep their connection.
  const db = connect();
  const [own, ofCalls] = [await renew(db), await ask(db, "GET", "/a")];
  const hedged = await renew(db, { afresh: true });
  assert.deepEqual([new Set([own, ofCalls, hedged]).size, await renew(db), await ask(db, "GET", "/a")], [3, hedged, ofCalls]);
  assert.equal(await ask(db, "PUT", "/v1/sessions/refused"), undefined);
  assert.equal(await ask(db, "GET", "/a"), ofCalls);
  assert.notEqual(await renew(db), hedged);

  // Without a redial, a refused renewal moves to a working connection of the calls.
  const refused = connect();
  refused.nodes.choice.takeRedial = () => false;
  await ask(refused, "PUT", "/v1/sessions/refused");
  const working = await ask(refused, "GET", "/a");
  assert.equal(await renew(refused), working ?? "a connection");

  // A hedge that the lease demands takes a connection that has served a write since the late renewal.
  for (const [method, isEarly, takes] of [["PUT", false, true], ["PUT", true, false], ["GET", false, false]]) {
    const late = connect();
    const lateSince = performance.now();
    const used = await ask(late, method, "/a");
    assert.equal((await renew(late, { afresh: true, isEarly, lateSince })) === used, takes, `${method} ${isEarly}`);
    assert.equal((await ask(late, "GET", "/a")) === used, isTraced || !takes);
  }
}
unsubscribe("http.client.request.start", trace);

// A client with the default settings reserves a connection too, also while a tracer observes `fetch`.
for (const isTraced of [false, true]) {
  if (isTraced) subscribe("undici:request:create", trace);
  const db = new Client(plain, { timeout: 600_000 });
  const own = await renew(db);
  await sleep(0); // `fetch` frees a connection in its next turn.
  assert.notEqual(await ask(db, "GET", "/a"), own);
  assert.equal(await renew(db), own ?? "a connection");
}
unsubscribe("undici:request:create", trace);

// A renewal without a connection takes one that becomes free.
const calling = connect();
const only = await ask(calling, "GET", "/a"); // later handshakes hang
const db = connect();
const call = ask(db, "GET", "/starve");
await until("handshakes hang", async () => (await (await fetch(`${plain}/starves`)).json()).starves);
assert.equal(await renew(db), (await call) ?? "a connection");

// While answers are slow, so does a call whose dial is slow. Further calls do not dial.
Object.defineProperty(calling.nodes.choice.lateness, "slowest", { get: () => 60_000, set: trace });
const askTwice = () => Promise.all([ask(calling, "GET", "/a"), ask(calling, "GET", "/a")]);
assert.deepEqual(await askTwice(), [only, only]);
let dials = 0;
const { connect: dial } = Socket.prototype;
Socket.prototype.connect = function (...args) {
  dials++;
  return dial.apply(this, args);
};
assert.deepEqual([await askTwice(), dials], [[only, only], 0]);
console.log("all is well");
process.exit(); // the handshake still hangs
