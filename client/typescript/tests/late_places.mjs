// Checks requests for locks that resume late. The arguments are the address of a pausingProxy, and "ids" if the node offers those.
import assert from "node:assert/strict";
import { Client, put, Unavailable } from "doozer-client";
import { until } from "./fake_node.mjs";

const [url, mode] = process.argv.slice(2);
const db = new Client(url, { timeout: 60_000 });
const session = await db.session({ lease: { days: 1 } });
const isFree = async () => (await db.list("/l")).length === 0;
const realNow = performance.now.bind(performance);
let skipped = 0;
performance.now = () => realNow() + skipped;

/** Sends a command to the proxy. */
async function control(command) {
  const answer = await fetch(`${url}/${command}`);
  assert.ok(answer.ok, command);
  return answer.text();
}

async function giveUp() {
  await control("keep-all/v1/locks/l");
  const failure = assert.rejects(session.lock("/l", 0), Unavailable);
  await until("the request is kept", () => control("kept"));
  skipped += 60_000;
  await failure;
}

async function repeatAndRelease() {
  await control("keep-one/v1/locks/l");
  await (await session.lock("/l")).release();
}

if (mode === "ids") {
  await giveUp();
  await until("the id is void", () => control("voided"));
  await control("resume");
  assert.ok(await isFree());
}
for (const abandon of [giveUp, repeatAndRelease]) {
  await abandon();
  await control("resume");
  await until("the place is gone", isFree);
}

if (mode === "ids") {
  const leadsWithOwnValue = async () => {
    const leadership = await session.campaign("/e", "new");
    assert.equal((await db.leader("/e")).text, "new");
    await leadership.release();
  };
  for (const command of ["resume", "resume-before/new"]) {
    await control("keep-one/v1/elections/e");
    await (await session.campaign("/e", "old")).release();
    await control(command);
    await leadsWithOwnValue();
  }
  await db.set(`/e/${session.name}-http`, "old"); // as by a request without an id
  await leadsWithOwnValue();
}

const first = await session.lock("/again");
await control("keep-one/v1/txn");
await first.release();
const second = await session.lock("/again");
await control("resume");
await db.commit(second.check, put("/done", ""));
await db.close();
console.log("all is well");
