// Writes with a new client for each line of its input: the path of a client file, or nothing for the default.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { Client, Denied } from "doozer-client";

const options = { timeout: 60_000 };
const first = await Client.fromFile(undefined, options);
const mirror = await first.mirror("/web/**");
await assert.rejects(first.set("/other", "x"), Denied);
const session = await first.session({ lease: 600 });
await (await session.lock("/web/lock")).release();
await session.close();

for await (const path of createInterface({ input: process.stdin })) {
  try {
    const db = await Client.fromFile(path || undefined, options);
    const value = `${Math.random()}`.repeat(5000);
    await mirror.wait(await db.set("/web/typescript", value));
    assert.ok((await db.get("/web/typescript")).text === value);
    console.log("ok");
  } catch (why) {
    console.log(why.message);
  }
}
await mirror.close();
