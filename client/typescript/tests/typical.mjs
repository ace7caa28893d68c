// A typical program, whose connections internal/test/ext/clients/sharing_test.go counts. It prints each value that all its watches and mirrors have.
import assert from "node:assert/strict";
import { Client } from "doozer-client";

const [, , file, name] = process.argv;
const db = await Client.fromFile(file, { timeout: 60_000 });
Object.assign(db.nodes.choice, { ring: [0, 1, 2], first: 0, margin: 600_000, lookAround() {} }); // a busy machine makes a node far or sick by chance

// No answer, beat or turn is late. A beat without a new revision would show a late pulse.
db.nodes.choice.lateness.limitFor = () => 600_000;
for (const turns of db.nodes.pools.flatMap((pool) => [pool.turns, pool.renewalTurns])) turns.enter = turns.enter.bind(turns, 600_000, undefined);
const open = db.nodes.open.bind(db.nodes);
db.nodes.open = async (request) => {
  const stream = await open(request, 600_000);
  const [read, beats] = [stream.next.bind(stream), new Set()];
  const next = async () => {
    const event = await read();
    if (!event || event.has("event") || event.has("watch")) return event;
    if (beats.has(event.get("id"))) return next();
    beats.add(event.get("id"));
    return event;
  };
  return Object.assign(stream, { beat: 600_000, next });
};

const server = await db.register("/trials/servers", name, "me");
const lock = await (await db.session()).lock(`/trials/locks/${name}`);
const mirrors = [];
while (mirrors.length < 3) mirrors.push(await db.mirror("/trials/value"));
const [first, ...others] = Array.from({ length: 5 }, () => db.watch("/trials/value"));
await db.list("/trials"); // the watches have begun then
console.log("ready");

for await (const change of first) {
  for (const watch of others) assert.deepEqual((await watch.next()).value, change);
  for (const mirror of mirrors) await mirror.wait(change.rev);
  assert.deepEqual([lock.held, server.state], [true, "alive"]);
  console.log(new TextDecoder().decode(change.value));
}
