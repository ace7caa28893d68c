// Checks the connections of short-lived clients without a CA. The arguments are a node, and a proxy for it whose CA the process trusts.
import assert from "node:assert/strict";
import { Client } from "doozer-client";
import { until } from "./fake_node.mjs";
import { Relay } from "./relay.mjs";
import { ignoreStalls } from "./stalls.mjs";

ignoreStalls();
const [, , plain, secure] = process.argv;
const options = { timeout: 600_000 };

// A client for each lock needs no connection of its own, whether the program closes it or not.
for (const node of [plain, secure]) {
  const relay = await new Relay().start(node);
  for (let i = 0; i < 40; i++) {
    const db = new Client(relay.url, options);
    db.nodes.choice.takeRedial = () => false; // on a busy machine, a late call would rightly dial
    const session = await db.session({ lease: 600 });
    await session.lock("/locks/report");
    await session.close();
    await db.list("/locks");
    if (i % 2) await db.close();
  }
  assert.ok(relay.accepted < 10, `40 clients have opened ${relay.accepted} connections`);
  relay.kill();
}

// The end of one session leaves the connection of another one to its client.
{
  const relay = await new Relay().start(plain);
  const db = new Client(relay.url, options);
  const [kept, ended] = [await db.session({ lease: 600 }), await db.session({ lease: 600 })];
  await kept.renew();
  await ended.close();
  const before = relay.accepted;
  await new Client(relay.url, options).list("/");
  assert.ok(relay.accepted > before, "another client has taken a connection");
  await db.close();
  relay.kill();
}

// A new client asks the next node while the nearest one is silent, and leaves no handshake there.
const [frozen, working] = [Object.assign(await new Relay().start(secure), { isFrozen: true }), await new Relay().start(secure)];
const db = new Client([frozen.url, working.url], options);
Object.assign(db.nodes.choice, { ring: [0, 1], first: 0, probe: async () => true });
let hasOverlapped = false;
working.server.once("connection", () => {
  hasOverlapped = frozen.sockets.size === 1;
});
await db.list("/");
assert.deepEqual([db.nodes.choice.first, hasOverlapped], [1, true]);
const answered = performance.now();
await until("the handshake has ended", () => frozen.sockets.size === 0);
assert.ok(performance.now() - answered < 5000, "the handshake has lasted until a timeout");
for (const relay of [frozen, working]) relay.kill();
console.log("all is well");
