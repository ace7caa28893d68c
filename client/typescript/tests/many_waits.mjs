// Checks that many waits on one signal cause no warning of a leak, and all end with the signal. The argument is the URL of a node.
import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { Client, SessionLost } from "doozer-client";
import { until } from "./fake_node.mjs";

process.on("warning", assert.ifError);
const db = new Client(process.argv[2], { timeout: 60_000 });
const [holder, waiter] = [await db.session({ lease: 600 }), await db.session({ lease: 600 })];
const paths = Array.from({ length: 20 }, (_, shard) => `/shards/${shard}`);
const locks = await Promise.all(paths.map((path) => holder.lock(path)));

const stop = new AbortController();
const waits = [
  ...locks.map((lock) => lock.waitLost()),
  ...paths.map((path) => assert.rejects(waiter.lock(path), SessionLost)),
  ...paths.map((path) => db.watch(`/quiet${path}`, { signal: stop.signal }).next()),
];
await until("all locks have a waiter", async () => (await db.walk("/shards/**")).files.length === 2 * paths.length);
stop.abort();
await waiter.close();
await holder.close();
await Promise.all(waits);
assert.deepEqual(getEventListeners(stop.signal, "abort"), []);
await db.close();
console.log("all is well");
