// Holds a lock while two nodes stop. internal/test/ext/clients/hand_over_test.go has the arguments, and counts the requests.
import assert from "node:assert/strict";
import { Socket } from "node:net";
import { Client } from "doozer-client";
import { until } from "./fake_node.mjs";
import { ignoreStalls } from "./stalls.mjs";

ignoreStalls();
const [, , urls, ca, operator] = process.argv;
const operate = async (path) => (await fetch(operator + path)).text();

const db = new Client(urls, { ca, timeout: 600_000 });
const [{ choice }, session] = [db.nodes, await db.session()];
const lock = await session.lock("/lock");
choice.lookAround = () => undefined;
await session.renew();
await until("the lock is watched", () => session.guards.get(lock)?.isLive);
const [guard, [first, second, third]] = [session.guards.get(lock), choice.order()];
const renewer = Object.getOwnPropertySymbols(session).map((key) => session[key]).find((field) => field?.crowdDelay !== undefined);

// The program stalls while it probes the node that it tries first.
const { connect } = Socket.prototype;
Socket.prototype.connect = function (...given) {
  const socket = connect.apply(this, given);
  const isProbeOfFirst = !this.encrypted && urls.split(",")[choice.first].endsWith(`:${given.flat()[0].port}`);
  if (isProbeOfFirst) process.nextTick(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 40));
  return socket;
};

await operate(`/refuse/${first}`);
await session.renew();
assert.equal(choice.first, second, "the client has taken its own delay for the distance of a node");
assert.ok(guard.isLive, "the session reads its lock, although the stream works");
assert.ok(renewer.crowdDelay >= 120_000, "the hedge of a renewal ignores the size of the fleet");
await operate(`/leave/${first}`);
await until("the stream has moved", () => guard.heardWith === second);

choice.sentAwayAt = choice.calmUntil = -Infinity;
await operate(`/leave/${second}`);
await until("the client has left", () => choice.first !== second);
assert.ok(guard.isLive, "the session reads its lock, although the stream is about to reopen");
await until("the stream has moved again", () => guard.heardWith === third);
await session.renew();
assert.ok(lock.held);

const spare = new guard.constructor(guard.spec, choice, () => undefined); // no session reads a lock for this guard
choice.noteHandOver();
assert.ok(!spare.isLive, "the session trusts a watch that no stream has confirmed");
spare.takeState(undefined);
spare.takeGap();
spare.gapAt -= 3000;
spare.takeState(new Error("the node is silent"));
assert.ok(!spare.isLive, "the session trusts a stream that does not reopen");
await operate("/done");
await db.close();
console.log("all is well");
