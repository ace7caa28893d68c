// Checks `Client.discover`. The arguments are the table of instances and a node.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { Client, del, NoInstance, OldCopy, put } from "doozer-client";
import { until } from "./fake_node.mjs";

const table = JSON.parse(readFileSync(process.argv[2], "utf8"));
const connect = () => new Client(process.argv[3], { timeout: 60_000 });
let db = connect();
/** Closes the client, and replaces it. */
const reopen = () => db.close().then(() => (db = connect()));
const warnings = [];
console.warn = (text) => warnings.push(text);
const names = (instances) => instances.map(({ name }) => name);

const bytesOf = ({ value, hex }) => new Uint8Array(hex ? Buffer.from(hex, "hex") : Buffer.from(value));

async function parsesTheTable() {
  const rev = await db.commit(...table.values.map((row, at) => put(`/services/all/${at}`, bytesOf(row))));
  const service = await db.discover("/services/all");
  for (const [at, row] of table.values.entries()) {
    const found = service.instances.find(({ name }) => name === String(at));
    const told = warnings.filter((text) => text.includes(`/services/all/${at} out`));
    const { value, hex, error, ...fields } = row;
    const standby = row.priority > 0 || row.weight === 0;
    assert.deepEqual(found, error ? undefined : { name: String(at), meta: {}, ...fields, standby, warning: false, value: bytesOf(row), rev }, value ?? hex);
    assert.deepEqual(told.map((text) => text.includes(error)), error ? [true] : [], `${value ?? hex}: ${told}`);
  }
}

/** Runs a call while no request gets through. */
async function duringOutage(call) {
  const real = globalThis.fetch;
  globalThis.fetch = () => Promise.reject(new Error("the network is down"));
  return call().finally(() => (globalThis.fetch = real));
}

/** A saved copy has the fields from the node. One of release 1.11.0 has only raw values, and gives the same instances. */
async function readsBothKindsOfCopies() {
  await db.commit(...table.values.map((row, at) => put(`/services/raw/${at}`, bytesOf(row))));
  const { instances } = await db.discover("raw", { save: "raw.json" });
  await reopen();
  const saved = JSON.parse(readFileSync("raw.json", "utf8"));
  const startWith = async (change) => {
    await reopen();
    writeFileSync("raw.json", JSON.stringify({ ...saved, files: saved.files.map((file) => ({ ...file, ...change })) }));
    return duringOutage(() => db.discover("raw", { save: "raw.json", wait: 0 }));
  };
  const fieldsOf = (list) => list.map(({ value, ...fields }) => fields);
  assert.deepEqual(fieldsOf((await startWith({ value: "", base64: undefined })).instances), fieldsOf(instances), "the fields count, and not the values");
  assert.deepEqual((await startWith({ instance: { port: "damaged" } })).instances, instances);
  assert.deepEqual((await startWith({ instance: undefined })).instances, instances);
  await until("the copy has the fields again", () => JSON.parse(readFileSync("raw.json", "utf8")).files.every((file) => file.instance));
}

/** The fields of an instance in a saved copy keep the format in which they were released. */
async function readsStoredFields() {
  const files = JSON.parse(`[
    {"path":"/services/stored/a","rev":1,"value":"","instance":{"address":"h:80","host":"h","port":80,"priority":1,
      "weight":2,"tags":["eu"],"rank":2,"share":2,"meta":{"zone":"a"},"warning":true}},
    {"path":"/services/stored/b","rev":1,"value":"h:81","instance":{"unusable":"no address"}}]`);
  await db.discover("stored", { save: "stored.json" });
  await reopen();
  writeFileSync("stored.json", JSON.stringify({ ...JSON.parse(readFileSync("stored.json", "utf8")), files }));
  const { instances } = await duringOutage(() => db.discover("stored", { save: "stored.json", wait: 0 }));
  const fields = instances.map((i) => [i.name, i.address, i.host, i.port, i.priority, i.weight, i.tags, { ...i.meta }, i.warning]);
  assert.deepEqual(fields, [["a", "h:80", "h", 80, 1, 2, ["eu"], { zone: "a" }, true]]);
}

async function findsStandbys() {
  for (const [at, { case: name, files, active, standbys }] of table.services.entries()) {
    for (const [file, value] of Object.entries(files)) await db.set(`/services/s${at}/${file}`, value);
    const service = await db.discover(`/services/s${at}/`);
    assert.deepEqual(names(service.active), active, name);
    assert.deepEqual(names(service.instances.filter(({ standby }) => standby)), standbys, name);
    assert.deepEqual(names(service.instances), [...active, ...standbys].sort(), name);
  }
}

async function picksByWeight() {
  const random = Math.random;
  for (const [at, { case: name, files, except, tickets }] of table.picks.entries()) {
    for (const [file, value] of Object.entries(files)) assert.equal((await db.register(`p${at}`, file, value)).path, `/services/p${at}/${file}`);
    const service = await db.discover(`p${at}`);
    const failed = except.map((file) => service.instances.find((instance) => instance.name === file));
    for (const [ticket, want] of tickets.entries()) {
      for (const part of [0.01, 0.99]) {
        Math.random = () => (ticket + part) / tickets.length;
        assert.equal(service.pick(...failed).name, want, name);
      }
    }
    Math.random = random;
    if (tickets.length === 0) assert.throws(() => service.pick(...failed), (why) => why instanceof NoInstance && why.message.includes(`/services/p${at} `));
  }
}

async function followsChanges() {
  await db.set("/services/www/b", '{"host":"b","priority":1}');
  const service = await db.discover("/services/www");
  const updates = service.updates();
  const next = async () => (await updates.next()).value;
  assert.equal(await next(), service.instances);
  assert.deepEqual(names(service.active), ["b"]);

  await db.set("/services/www/a", "a:1");
  const [a, b] = await next();
  assert.deepEqual([a.standby, b.standby, names(service.active)], [false, true, ["a"]]);

  // An unusable value brings one warning, and no new list.
  const waiting = next();
  for (let i = 0; i < 2; i++) await db.set("/services/www/bad", "0.0.0.0:1");
  await db.set("/services/www/c", "c:1");
  assert.deepEqual(names(await waiting), ["a", "b", "c"]);
  assert.equal(service.instances[0], a, "an unchanged instance stays the same object");
  assert.equal(warnings.length, 1, String(warnings));

  // A slow loop gets only the latest list.
  await db.set("/services/www/d", "d:1");
  await db.commit(del("/services/www/a"), del("/services/www/c"), del("/services/www/d"));
  for await (const list of service.updates()) if (list.length === 1) break;
  assert.deepEqual((await next()).map(({ name, standby }) => [name, standby]), [["b", false]]);
  assert.throws(() => service.instances.pop(), TypeError);
}

async function endsItsLoops() {
  for (const end of [({ stop }) => stop.abort(), ({ service }) => service.close(), reopen, ({ updates }) => updates.return()]) {
    for (const isWaiting of [false, true]) {
      const [service, stop] = [await db.discover("/services/none"), new AbortController()];
      const updates = service.updates({ signal: stop.signal });
      assert.deepEqual((await updates.next()).value, []);
      const waiting = isWaiting ? updates.next() : undefined;
      await end({ service, stop, updates });
      assert.equal((await (waiting ?? updates.next())).done, true, String(end));
    }
  }
}

async function startsWithSavedCopy() {
  await db.set("/services/saved/a", "a:1");
  await db.discover("/services/saved", { save: "saved.json" });
  await reopen();

  const service = await duringOutage(() => db.discover("/services/saved", { save: "saved.json", wait: 0 }));
  assert.deepEqual(service.active.map(({ address }) => address), ["a:1"]);
  assert.ok(service.problem instanceof OldCopy);
  await db.set("/services/saved/b", "b:1");
  for await (const list of service.updates()) if (list.length === 2) break;
  assert.deepEqual([service.problem, service.age], [undefined, 0]);
}

async function keepsServersWhileRelisting() {
  await db.commit(put("/services/back/a", "a:1"), put("/services/back/b", "b:1"));
  await db.discover("back", { save: "back.json" });
  await reopen();
  await db.commit(del("/services/back/a"), del("/services/back/b"), put("/services/back/c", "c:1"));

  const real = globalThis.fetch;
  const id = (await db.get("/ctl/id")).text;
  let [phases, asked] = ["serving", 0];
  globalThis.fetch = async (url, init) => {
    if (!String(url).includes("/ctl/recovery/begun")) return real(url, init);
    asked++;
    const headers = new Headers((await real(String(url).replace("/ctl/recovery/begun", "/ctl/id"), init)).headers);
    const text = `${id} NEW 1 ${phases}`;
    headers.set("Content-Length", String(text.length));
    return new Response(text, { headers });
  };
  assert.deepEqual(names((await db.discover("back")).active), ["c"], "a caller without a list does not wait");
  const service = await db.discover("back", { save: "back.json", wait: 60_000 });
  await db.set("/services/back/a", "a:1");
  for (const before = asked; asked < before + 4; ) await new Promise((resolve) => setTimeout(resolve, 10));
  assert.deepEqual(names(service.active), ["a", "b"]);
  assert.match(service.problem.message, /registering again/);
  phases = "serving granting";
  for await (const list of service.updates()) if (names(list).join() === "a,c") break;
  globalThis.fetch = real;
}

for (const test of [parsesTheTable, readsBothKindsOfCopies, readsStoredFields, findsStandbys, picksByWeight, followsChanges, endsItsLoops, startsWithSavedCopy, keepsServersWhileRelisting]) {
  warnings.length = 0;
  await test();
  await reopen();
}
console.log("all is well");
