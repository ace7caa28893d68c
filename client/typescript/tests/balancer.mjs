// Behind a load balancer, a client keeps the connections that work. See fakeBalancer in internal/test/ext/clients/balancer_test.go.
import assert from "node:assert/strict";
import dns from "node:dns";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "doozer-client";

const [, , url, ca] = process.argv;
const { lookup } = dns;
dns.lookup = (_, ...more) => lookup("127.0.0.1", ...more);

/** Returns the result of a call, during which its client keeps reading. */
async function whileReading(call) {
  const db = new Client(url, { ca, timeout: 30_000 });
  await db.get("/a");
  let hasEnded = false;
  const result = call(db).finally(() => (hasEnded = true));
  for (; !hasEnded; await sleep(50)) await db.get("/a");
  return result;
}

await whileReading((db) => db.get("/late"));

function writeStuck(db) {
  const { lateness } = db.nodes.choice;
  lateness.limitFor = (kind) => (kind === "write" ? 150 : 30_000); // on a slow machine, the write would follow the redial of a late read
  return db.set("/stuck", "x");
}
assert.equal(await whileReading(writeStuck), 2);

const refused = new Client(url, { ca, timeout: 30_000 });
refused.nodes.choice.lateness.noteLatency("read", 30_000, 0); // so a slow machine causes no hedge
await Promise.all([refused.get("/pair"), refused.get("/pair")]);
await refused.get("/refused");
console.log("all is well");
