// A program whose mirrors internal/test/ext/clients/reports_test.go looks at. The arguments are a node, a directory, and a folder on disk.
// It answers each line of standard input with the same line, when it has done what that says.
import assert from "node:assert/strict";
import { existsSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "doozer-client";

const [url, dir, folder] = process.argv.slice(2);

/** Returns the port. The check of port 1 lasts until the test creates a file. */
function check(view) {
  const { text } = view.files.get(`${dir}/conf/port`);
  if (!/^\d+$/.test(text)) throw new RangeError(text);
  if (text === "1") {
    writeSync(1, "checking\n");
    while (!existsSync(`${folder}/gate`)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  }
  return Number(text);
}

const db = new Client(url, { timeout: 60_000 });
const settings = await db.mirror(`${dir}/conf/*`, { save: `${folder}/copy`, check });
const twins = [await db.mirror(`${dir}/conf/*`), await db.mirror(`${dir}/conf/*`)];
await db.register(`${dir}/www`, "a", "127.0.0.1:80");
await db.discover(`${dir}/www`);
const watching = new AbortController();
const changes = Array.fromAsync(db.watch(`${dir}/plain/*`, { signal: watching.signal }));
console.log("ready");

for await (const line of createInterface({ input: process.stdin })) {
  const [command, argument] = line.split(" ");
  if (command === "run") {
    while (settings.value !== Number(argument)) await sleep(10);
  } else {
    assert.equal(command, "close");
    twins.pop().close();
    watching.abort();
  }
  console.log(line);
}

await db.close();
assert.deepEqual(await changes, []);
