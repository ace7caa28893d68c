// Uses the npm package etcd3 against the server at HOST:PORT. It ends with an error if an answer is wrong.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Etcd3, EtcdLockFailedError } from "etcd3";

const client = new Etcd3({ hosts: process.argv[2] });

async function keys() {
  await client.put("foo").value("bar");
  assert.equal(await client.get("foo").string(), "bar");
  assert.equal(await client.get("missing").string(), null);
  await client.put("fuu").value(7);
  assert.deepEqual(await client.getAll().prefix("f").strings(), { foo: "bar", fuu: "7" });
  assert.deepEqual(await client.getAll().prefix("f").sort("Key", "Descend").limit(1).keys(), ["fuu"]);
  assert.equal(await client.getAll().prefix("f").count(), 2);
  const space = client.namespace("space/");
  await space.put("foo").value("inside");
  assert.equal(await client.get("space/foo").string(), "inside");
  assert.equal((await client.delete().all()).deleted, "3");
}

async function transactions() {
  const put = (value) => client.if("txn", "Create", "==", 0).then(client.put("txn").value(value)).else(client.get("txn")).commit();
  assert.equal((await put("first")).succeeded, true);
  const second = await put("second");
  assert.equal(second.succeeded, false);
  assert.equal(second.responses[0].response_range.kvs[0].value.toString(), "first");

  await client.put("balance").value(0);
  const add = () => client.stm({ retries: 100 }).transact(async (tx) => tx.put("balance").value((await tx.get("balance").number()) + 1));
  await Promise.all(Array.from({ length: 10 }, add));
  assert.equal(await client.get("balance").number(), 10);
}

async function watches() {
  const watcher = await client.watch().prefix("watched/").create();
  const put = once(watcher, "put");
  await client.put("watched/a").value("1");
  assert.equal((await put)[0].value.toString(), "1");
  const deleted = once(watcher, "delete");
  await client.delete().key("watched/a");
  assert.equal((await deleted)[0].key.toString(), "watched/a");
  await watcher.cancel();
}

async function leases() {
  const lease = client.lease(60);
  await lease.put("leased").value("x");
  assert.equal((await client.get("leased").exec()).kvs[0].lease, await lease.grant());
  await lease.revoke();
  assert.equal(await client.get("leased").string(), null);
}

async function locks() {
  const lock = client.lock("resource").ttl(30);
  await lock.acquire();
  await assert.rejects(client.lock("resource").acquire(), EtcdLockFailedError);
  await lock.release();
  assert.equal(await client.lock("resource").do(() => "done"), "done");
}

async function elections() {
  const election = client.election("leader", 30);
  const first = election.campaign("a");
  await first.wait();
  assert.equal(await election.leader(), "a");
  const second = election.campaign("b");
  const elected = second.wait(); // wait() misses an election that has already happened
  const observer = await election.observe();
  const changed = new Promise((resolve) => observer.on("change", (leader) => leader === "b" && resolve()));
  await first.resign();
  await elected;
  await changed;
  assert.equal(await election.leader(), "b");
  await observer.cancel();
  await second.resign();
}

for (const part of [keys, transactions, watches, leases, locks, elections]) {
  await part();
  console.log(part.name);
}
client.close();
